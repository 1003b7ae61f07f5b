/* sluice: the command line. Arguments are read here, each noun has a file of its own. */
#include "client/cli/cli.h"
#include "client/cli/backup/store_handover.h"
#include "client/cli/existing.h"
#include "client/cli/help.h"
#include "client/cli/login/login.h"
#include "client/cli/access/quota.h"
#include "client/cli/account.h"
#include "client/cli/jobs/function.h"
#include "client/cli/kafka_terms.h"
#include "client/cli/migrate/commands.h"

#include <errno.h>
#include <locale.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/cli/access/provider.h"
#include "client/cli/access/role.h"
#include "client/cli/backup/store_points.h"
#include "client/cli/backup/store_verify.h"
#include "client/cli/cluster/bug_report.h"
#include "client/cli/cluster/recover.h"
#include "client/cli/dev/faults.h"
#include "client/cli/jobs/job_options.h"
#include "client/cli/jobs/log_group.h"
#include "client/cli/lookup.h"
#include "client/cli/selection.h"
#include "client/cli/streams/app_skip.h"
#include "client/cli/streams/stream_flags.h"
#include "client/cli/streams/transaction.h"
#include "client/cli/suggestion.h"
#include "client/cli/undo.h"
#include "proto/util/heap.h"
#include "proto/version.h"

const struct cli_command *const cli_commands[] = {
    &cli_stream_create,
    &cli_stream_update,
    &cli_stream_list,
    &cli_stream_describe,
    &cli_stream_delete,
    &cli_stream_tag,
    &cli_stream_policy,
    &cli_stream_columns,
    &cli_stream_formats,
    &cli_stream_encrypt,
    &cli_stream_explain,
    &cli_stream_metrics,
    &cli_stream_trim,
    &cli_put_command,
    &cli_produce_command,
    &cli_get_command,
    &cli_tail_command,
    &cli_consume_command,
    &cli_transform_command,
    &cli_sql_command,
    &cli_shard_list,
    &cli_shard_heat,
    &cli_shard_split,
    &cli_shard_merge,
    &cli_shard_transfer,
    &cli_consumer_register,
    &cli_consumer_list,
    &cli_consumer_remove,
    &cli_app_list,
    &cli_app_describe,
    &cli_app_leases,
    &cli_app_lag,
    &cli_app_tables,
    &cli_app_items,
    &cli_app_reset,
    &cli_app_skip_lost,
    &cli_app_streams,
    &cli_app_delete,
    &cli_group_list,
    &cli_group_describe,
    &cli_group_lag,
    &cli_group_reset,
    &cli_group_delete,
    &cli_transaction_list,
    &cli_transaction_describe,
    &cli_transaction_abort,
    &cli_migrate_copy,
    &cli_migrate_groups,
    &cli_migrate_verify,
    &cli_migrate_finish,
    &cli_migrate_acls,
    &cli_delivery_create,
    &cli_delivery_list,
    &cli_delivery_describe,
    &cli_delivery_update,
    &cli_delivery_pause,
    &cli_delivery_resume,
    &cli_delivery_delete,
    &cli_delivery_logs,
    &cli_delivery_skip,
    &cli_delivery_resync,
    &cli_delivery_test,
    &cli_function_create,
    &cli_function_list,
    &cli_function_describe,
    &cli_function_update,
    &cli_function_invoke,
    &cli_function_pause,
    &cli_function_resume,
    &cli_function_delete,
    &cli_function_logs,
    &cli_function_version_publish,
    &cli_function_version_list,
    &cli_function_version_delete,
    &cli_function_alias_create,
    &cli_function_alias_update,
    &cli_function_alias_list,
    &cli_function_alias_delete,
    &cli_function_permission_add,
    &cli_function_permission_list,
    &cli_function_permission_remove,
    &cli_function_layer_publish,
    &cli_function_layer_list,
    &cli_function_layer_delete,
    &cli_mapping_create,
    &cli_mapping_list,
    &cli_mapping_describe,
    &cli_mapping_update,
    &cli_mapping_pause,
    &cli_mapping_resume,
    &cli_mapping_delete,
    &cli_mapping_logs,
    &cli_mapping_skip,
    &cli_query_create,
    &cli_query_list,
    &cli_query_describe,
    &cli_query_update,
    &cli_query_pause,
    &cli_query_resume,
    &cli_query_resync,
    &cli_query_acknowledge,
    &cli_query_delete,
    &cli_query_logs,
    &cli_dead_letter_list,
    &cli_dead_letter_show,
    &cli_dead_letter_replay,
    &cli_logs_create,
    &cli_logs_list,
    &cli_logs_describe,
    &cli_logs_update,
    &cli_logs_delete,
    &cli_logs_tail,
    &cli_connection_create,
    &cli_connection_list,
    &cli_connection_describe,
    &cli_connection_update,
    &cli_connection_delete,
    &cli_connection_test,
    &cli_key_create,
    &cli_key_list,
    &cli_key_describe,
    &cli_key_enable,
    &cli_key_disable,
    &cli_key_rotate,
    &cli_key_renew,
    &cli_key_rotation,
    &cli_key_delete,
    &cli_key_cancel,
    &cli_key_import,
    &cli_key_drop,
    &cli_key_alias,
    &cli_cert_authority,
    &cli_cert_node,
    &cli_cert_user,
    &cli_cert_revoke,
    &cli_cert_show,
    &cli_user_create,
    &cli_user_list,
    &cli_user_describe,
    &cli_user_delete,
    &cli_user_enable,
    &cli_user_disable,
    &cli_user_clear_acls,
    &cli_user_key_create,
    &cli_user_key_list,
    &cli_user_key_delete,
    &cli_user_key_enable,
    &cli_user_key_disable,
    &cli_user_password_delete,
    &cli_quota_set,
    &cli_quota_delete,
    &cli_quota_list,
    &cli_quota_usage,
    &cli_role_create,
    &cli_role_update,
    &cli_role_list,
    &cli_role_describe,
    &cli_role_delete,
    &cli_role_attach,
    &cli_role_detach,
    &cli_role_policy,
    &cli_role_assume,
    &cli_provider_create,
    &cli_provider_update,
    &cli_provider_list,
    &cli_provider_describe,
    &cli_provider_delete,
    &cli_policy_set,
    &cli_policy_list,
    &cli_policy_show,
    &cli_policy_delete,
    &cli_policy_attach,
    &cli_policy_detach,
    &cli_login_command,
    &cli_logout_command,
    &cli_audit_show,
    &cli_audit_verify,
    &cli_dev_command,
    &cli_dev_fault_command,
    &cli_cluster_status,
    &cli_cluster_check,
    &cli_cluster_rebalance,
    &cli_cluster_backup,
    &cli_cluster_restore,
    &cli_cluster_recover,
    &cli_cluster_config,
    &cli_cluster_config_set,
    &cli_cluster_config_unset,
    &cli_cluster_hold,
    &cli_cluster_release,
    &cli_cluster_report,
    &cli_node_list,
    &cli_node_add,
    &cli_node_drain,
    &cli_node_undrain,
    &cli_node_remove,
    &cli_store_set,
    &cli_store_describe,
    &cli_store_verify,
    &cli_store_points,
    &cli_store_pause,
    &cli_store_resume,
    &cli_store_exclude,
    &cli_store_include,
    &cli_store_point,
    &cli_store_take_over,
    &cli_store_keep_serving,
    &cli_store_hand_over,
    &cli_usage_command,
    &cli_top_command,
    &cli_health_command,
    &cli_bench_put,
    &cli_bench_read,
    &cli_bench_e2e,
    &cli_bench_push,
    &cli_bench_publish,
    &cli_bench_latency,
    &cli_bench_scale,
    &cli_bench_growth,
    &cli_bench_disk,
    &cli_bench_report,
    NULL,
};

/* ---- reading arguments ------------------------------------------------------------------------------------------------------ */

int cli_usage(const struct cli *c, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("sluice: ", stderr);
    vfprintf(stderr, format, args);
    va_end(args);
    if (c->command != NULL) {
        fprintf(stderr, "\nTry 'sluice help %s%s%s'.\n", c->command->noun, c->command->verb != NULL ? " " : "",
                c->command->verb != NULL ? c->command->verb : "");
    } else {
        fputs("\nTry 'sluice --help'.\n", stderr);
    }
    return CLI_USAGE;
}

/* How many of the words a command's name has, if they begin with it; else 0. */
static int command_words(const struct cli_command *k, char **words, int n)
{
    if (n < 1 || strcmp(words[0], k->noun) != 0) {
        return 0;
    }
    int used = 1;
    for (const char *verb = k->verb; verb != NULL && *verb != '\0'; used++) {
        size_t len = strcspn(verb, " ");
        if (used == n || strlen(words[used]) != len || memcmp(words[used], verb, len) != 0) {
            return 0;
        }
        verb += len + strspn(verb + len, " ");
    }
    return used;
}

const struct cli_command *cli_command_find(char **words, int n, int *used)
{
    const struct cli_command *longest = NULL;
    *used = 0;
    for (const struct cli_command *const *k = cli_commands; *k != NULL; k++) {
        int length = command_words(*k, words, n);
        if (length > *used) {
            *used = length;
            longest = *k;
        }
    }
    return longest;
}

static int option_index(const struct cli_command *k, const char *name, size_t len)
{
    for (int i = 0; k->options[i].name != NULL; i++) {
        if (strlen(k->options[i].name) == len && strncmp(k->options[i].name, name, len) == 0) {
            return i;
        }
    }
    return -1;
}

const char *cli_value(const struct cli *c, const char *name)
{
    int i = option_index(c->command, name, strlen(name));
    sluice_assert(i >= 0);
    return c->values[i];
}

const char *cli_each_value(const struct cli *c, const char *name, unsigned *at)
{
    int i = option_index(c->command, name, strlen(name));
    while (*at < c->n_given) {
        unsigned k = (*at)++;
        if (c->given[k].option == i) {
            return c->given[k].value;
        }
    }
    return NULL;
}

bool cli_has(const struct cli *c, const char *name)
{
    return option_index(c->command, name, strlen(name)) >= 0;
}

bool cli_flag(const struct cli *c, const char *name)
{
    return cli_value(c, name) != NULL;
}

bool cli_parse_number(const char *text, uint64_t *out)
{
    char *end;
    errno = 0;
    unsigned long long v = strtoull(text, &end, 10);
    if (text[0] < '0' || text[0] > '9' || *end != '\0' || errno != 0) {
        return false;
    }
    *out = v;
    return true;
}

bool cli_number(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min, uint64_t max, uint64_t *out)
{
    const char *text = cli_value(c, name);
    *out = otherwise;
    if (text != NULL && (!cli_parse_number(text, out) || *out < min || *out > max)) {
        cli_usage(c, "--%s: expected a number from %llu to %llu, not '%s'", name,
                  (unsigned long long)min, (unsigned long long)max, text);
        return false;
    }
    return true;
}

/* An empty list is a variable that was not set rather than the wish for the default. */
static int take_endpoints(struct cli *c, const char *list)
{
    if (c->endpoints != getenv("SLUICE_ENDPOINTS") && strcmp(c->endpoints, list) != 0) {
        return cli_refuse_repeated(c, "endpoint");
    }
    c->endpoints = list;
    return list[0] != '\0' ? 0 : cli_usage(c, "--endpoint: expected HOST:PORT,..., not ''");
}

/* One argument; *i moves on by what was used. 0 or the exit status. */
static int take_global(struct cli *c, char **argv, int argc, int *i, bool *taken)
{
    const char *a = argv[*i];
    const char *value = NULL;
    *taken = true;
    if (strncmp(a, "--profile", 9) == 0 && (a[9] == '=' || a[9] == '\0')) {
        return cli_choose_profile(c, a[9] == '=' ? a + 10 : *i + 1 < argc ? argv[++*i] : "");
    }
    if (strncmp(a, "--endpoint=", 11) == 0) {
        return take_endpoints(c, a + 11);
    }
    bool endpoint = strcmp(a, "--endpoint") == 0, output = strcmp(a, "-o") == 0 || strcmp(a, "--output") == 0;
    if (endpoint || output) {
        if (*i + 1 >= argc) {
            return cli_usage(c, "%s requires a value", a);
        }
        value = argv[++*i];
    } else if (strncmp(a, "-o", 2) == 0 && a[2] != '\0') {
        output = true;
        value = a + 2;
    } else if (strncmp(a, "--output=", 9) == 0) {
        output = true;
        value = a + 9;
    }
    if (endpoint) {
        return take_endpoints(c, value);
    } else if (output) {
        if (strcmp(value, "json") != 0 && strcmp(value, "text") != 0 && strcmp(value, "table") != 0 && strcmp(value, "csv") != 0) {
            return cli_usage(c, "-o: expected json or text, not '%s'", value);
        }
        c->json = strcmp(value, "json") == 0;
        c->csv = strcmp(value, "csv") == 0;
    } else {
        *taken = false;
    }
    return 0;
}

/* "" or "; did you mean 'x'?" */
static const char *perhaps(const struct cli_nearest *n, char text[160])
{
    text[0] = '\0';
    if (n->name[0] != '\0') {
        snprintf(text, 160, "; did you mean '%s'?", n->name);
    }
    return text;
}

/* Returns the end of the error message for an unexpected argument. */
static const char *argument_advice(const struct cli_command *k)
{
    return strstr(k->words, "[-- ") != NULL ? "; put -- before the command to run"
                                            : cli_command_advice(k);
}

static int no_option(const struct cli *c, const char *name, size_t len)
{
    char wanted[64], text[160];
    struct cli_nearest near = {.wanted = wanted};
    snprintf(wanted, sizeof wanted, "--%.*s", (int)len, name);
    for (const struct cli_option *o = c->command->options; o->name != NULL; o++) {
        char known[64];
        snprintf(known, sizeof known, "--%s", o->name);
        if (cli_may_suggest_option(wanted + 2, o->name)) {
            cli_nearest_offer(&near, known);
        }
    }
    const char *equivalent = cli_option_for_kafka_term(c, wanted);
    if (equivalent != NULL) {
        snprintf(near.name, sizeof near.name, "%s", equivalent);
    }
    return cli_usage(c, "unknown option '--%.*s'%s", (int)len, name,
                     near.name[0] != '\0' ? perhaps(&near, text) : cli_command_advice(c->command));
}

static int no_command(const struct cli *c, char **words, int n)
{
    char wanted[128], text[160];
    struct cli_nearest near = {0};
    snprintf(wanted, sizeof wanted, "%s%s%s", words[0], n > 1 ? " " : "", n > 1 ? words[1] : "");
    const char *noun = cli_noun_for_kafka_term(words[0]);
    if (noun != NULL) {
        return cli_usage(c, "unknown command '%s'; see 'sluice help %s'", wanted, noun);
    }
    cli_suggest_command(words, n, &near);
    return cli_usage(c, "unknown command '%s'%s", wanted, perhaps(&near, text));
}

/* The shell does not expand the tilde in --dir=~/data, which would create a directory named "~". */
static bool is_unexpanded_home(const struct cli_option *o, const char *value)
{
    bool is_path = o->arg != NULL && (strcmp(o->arg, "FILE") == 0 || strcmp(o->arg, "DIR") == 0 ||
                                      strcmp(o->arg, "PATH") == 0);
    return is_path && value[0] == '~' && (value[1] == '/' || value[1] == '\0') &&
           access("~", F_OK) != 0;
}

static int take_option(struct cli *c, char **argv, int argc, int *i)
{
    const char *name = argv[*i] + 2;
    size_t len = strcspn(name, "=");
    const struct cli_former_option *former = cli_former_find(c->command, name, len);
    int at = former != NULL ? option_index(c->command, former->current, strlen(former->current))
                            : option_index(c->command, name, len);
    if (at < 0) {
        return no_option(c, name, len);
    }
    const char *implied = former != NULL ? former->value : NULL;
    bool flag = c->command->options[at].arg == NULL || implied != NULL;
    if (flag && name[len] == '=') {
        return cli_usage(c, "--%.*s does not take a value", (int)len, name);
    }
    if (!flag && name[len] != '=' && *i + 1 >= argc) {
        return cli_usage(c, "--%s requires a value", name);
    }
    const char *flag_value = implied != NULL ? implied : "", *previous = c->values[at];
    c->values[at] = flag ? flag_value : name[len] == '=' ? name + len + 1 : argv[++*i];
    if (previous != NULL && strcmp(previous, c->values[at]) != 0 &&
        c->command->options[at].count != CLI_REPEATABLE) {
        return cli_refuse_repeated(c, c->command->options[at].name);
    }
    if (is_unexpanded_home(&c->command->options[at], c->values[at])) {
        return cli_usage(c, "--%.*s: the shell did not expand '~' in '%s'; write $HOME instead",
                         (int)len, name, c->values[at]);
    }
    if (c->n_given == CLI_GIVEN_MAX) {
        return cli_usage(c, "too many options (the limit is %d)", CLI_GIVEN_MAX);
    }
    c->given[c->n_given].option = at;
    c->given[c->n_given++].value = c->values[at];
    return 0;
}

static int help(char **words, int n)
{
    int used;
    if (n == 0) {
        cli_help_overview(stdout);
        return CLI_DONE;
    }
    if (n == 1 && strcmp(words[0], "manual") == 0) {
        cli_help_manual();
        return CLI_DONE;
    }
    if (n == 1 && strcmp(words[0], "man") == 0) {
        cli_help_man();
        return CLI_DONE;
    }
    if (n == 1 && strcmp(words[0], "job-options") == 0) {
        cli_job_print_reference();
        return CLI_DONE;
    }
    const struct cli_command *k = cli_command_find(words, n, &used);
    if (k != NULL) {
        cli_help_command(k, stdout);
        if (k == &cli_dev_command) {
            puts("\nSee also:");
            cli_help_line(&cli_dev_fault_command, stdout);
        }
        return CLI_DONE;
    }
    return cli_help_group(words[0], stdout) ? CLI_DONE : no_command(&(struct cli){0}, words, n);
}

/* A variable that is there but empty is taken for absent. */
static const char *variable(const char *name, const char *or_name)
{
    const char *text = getenv(name);
    return text != NULL && text[0] != '\0' ? text : or_name != NULL ? variable(or_name, NULL) : NULL;
}

/* A closed pipe is not reported: it is normal with a reader such as `head`. */
static int report_output_error(void)
{
    return errno == EPIPE ? CLI_FAILED : cli_error("cannot write the output: %s", strerror(errno));
}

/* Flushes help or version text. Returns the exit status; a reader may stop early. */
static int finish_help(int status)
{
    bool written = (fflush(stdout) == 0 && !ferror(stdout)) || errno == EPIPE;
    return written || status != CLI_DONE ? status : report_output_error();
}

static int print_version(void)
{
    puts("sluice " SLUICE_VERSION);
    return finish_help(CLI_DONE);
}

int main(int argc, char **argv)
{
    struct cli c = {.endpoints = getenv("SLUICE_ENDPOINTS"), .access_key = variable("AWS_ACCESS_KEY_ID", NULL), .secret_key = variable("AWS_SECRET_ACCESS_KEY", NULL), .connection_secret = variable(CLI_SECRET_VARIABLE, NULL),
                    .s3_address = variable("AWS_ENDPOINT_URL_S3", NULL),
                    .region = variable("AWS_REGION", "AWS_DEFAULT_REGION"), .authorities = variable("AWS_CA_BUNDLE", NULL)};
    signal(SIGPIPE, SIG_IGN); /* a broken pipe is an error of the write that meets it */
    setlocale(LC_CTYPE, "C.UTF-8"); /* libarchive refuses names that the locale lacks */
    heap_keep_buffers();
    cli_standard_streams();
    cli_job_define_options();
    stream_flags_define();
    if (argc >= 3 && strcmp(argv[1], "help") == 0 && strcmp(argv[2], "complete") == 0) {
        cli_help_complete(argv + 3, argc - 3);
        return finish_help(CLI_DONE);
    }
    char *words[CLI_WORDS_MAX + 3];
    int n_words = 0;
    bool wants_help = false, only_words = false;
    /* The command's words come first among the non-options; its options may stand anywhere behind them, global ones anywhere. */
    for (int i = 1; i < argc; i++) {
        bool taken = false;
        int status = only_words ? 0 : take_global(&c, argv, argc, &i, &taken);
        if (status != 0) {
            return status;
        }
        if (taken) {
            continue;
        }
        if (!only_words && strcmp(argv[i], "--") == 0 && c.command != NULL && strstr(c.command->words, "[-- ") != NULL && i + 1 < argc) {
            c.program = argv + i + 1;
            break;
        } else if (!only_words && strcmp(argv[i], "--") == 0) {
            if (c.command == &cli_dev_command && cli_value(&c, "faults") != NULL) {
                return cli_usage(&c, "a command must follow --");
            }
            only_words = true;
        } else if (!only_words && (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)) {
            wants_help = true;
        } else if (!only_words && strcmp(argv[i], "--all") == 0 &&
                   (n_words == 0 ? wants_help : n_words == 1 && strcmp(words[0], "help") == 0)) {
            cli_help_all(stdout);
            return finish_help(CLI_DONE);
        } else if (!only_words && strcmp(argv[i], "--version") == 0) {
            return print_version();
        } else if (!only_words && argv[i][0] == '-' && argv[i][1] != '\0') {
            if (c.command == NULL && n_words > 1 && strcmp(words[0], "help") != 0) {
                return no_command(&c, words, n_words);
            }
            if (c.command == NULL) {
                return cli_usage(&c, "unknown option '%s'", argv[i]);
            }
            if (strncmp(argv[i], "--", 2) != 0) {
                const char *meant = cli_option_for_kafka_term(&c, argv[i]);
                if (meant != NULL) {
                    return cli_usage(&c, "unknown option '%s'; did you mean '%s'?", argv[i], meant);
                }
                return cli_usage(&c, "unknown option '%s'%s", argv[i], argument_advice(c.command));
            }
            status = take_option(&c, argv, argc, &i);
            if (status != 0) {
                return status;
            }
        } else if (n_words == (int)ARRAY_LEN(words)) {
            return cli_usage(&c, "too many arguments: '%s'%s", argv[i],
                             cli_command_advice(c.command));
        } else {
            words[n_words++] = argv[i];
            int used;
            if (c.n_given == 0 && strcmp(words[0], "help") != 0) { /* a longer name may follow */
                c.command = cli_command_find(words, n_words, &used);
            }
        }
    }
    if (n_words > 0 && strcmp(words[0], "help") == 0) {
        return finish_help(help(words + 1, n_words - 1));
    }
    if (n_words == 1 && strcmp(words[0], "version") == 0) {
        return print_version();
    }
    if (wants_help || n_words == 0) {
        if (!wants_help) {
            cli_help_overview(stderr);
            return CLI_USAGE;
        }
        return finish_help(help(words, n_words));
    }
    if (c.command == NULL) {
        bool group = n_words == 1 && cli_help_group(words[0], stderr);
        return group ? CLI_USAGE : no_command(&c, words, n_words);
    }
    if (c.csv && c.command != &cli_usage_command) {
        return cli_usage(&c, "-o csv is supported only by 'sluice usage'");
    }
    int skip = command_words(c.command, words, n_words);
    for (int i = skip; i < n_words; i++) {
        if (c.n_words == c.command->words_max) {
            return cli_usage(&c, "too many arguments: '%s'%s", words[i], argument_advice(c.command));
        }
        c.words[c.n_words++] = words[i];
    }
    if (c.n_words < c.command->words_min) {
        return cli_usage(&c, "missing argument: expected %s%s", c.command->words,
                         cli_command_advice(c.command));
    }
    if (cli_check_account(&c) != CLI_DONE) {
        return CLI_USAGE;
    }
    if (!cli_select_cluster(&c)) {
        return CLI_FAILED;
    }
    int status = c.command->run(&c);
    status = status == CLI_EXISTS ? cli_report_existing(&c) : status;
    cli_close(&c);
    if (fflush(stdout) != 0 && status == CLI_DONE) {
        return report_output_error();
    }
    return status;
}
