/* cli.h: what the commands of `sluice` share: arguments, requests, output, exit status. One file per noun. */
#ifndef SLUICE_CLI_H
#define SLUICE_CLI_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "client/sluice.h"
#include "proto/base.h"
#include "proto/util/units.h"
#include "storage/env.h"
#include "storage/env_uv.h"

enum cli_exit { CLI_DONE = 0, CLI_FAILED = 1, CLI_USAGE = 2, CLI_UNKNOWN = 3, CLI_NO_LEADER = 4, CLI_INTERRUPTED = 130 };

/* ---- arguments ---- */

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* most options omit `count` */
enum cli_option_count { CLI_ONCE, CLI_REPEATABLE };
struct cli_option {
    const char *name; /* without the dashes */
    const char *arg;  /* "N"; NULL: a flag */
    const char *help;
    enum cli_option_count count; /* CLI_REPEATABLE: it takes several values; see cli_each_value() */
};
enum { CLI_OPTIONS_MAX = 56, CLI_WORDS_MAX = 64, CLI_GIVEN_MAX = 128 };

#define CLI_SECRET_VARIABLE "SLUICE_SECRET" /* the environment's, for `sluice connection` and backups */

struct cli;
struct cli_command {
    const char *noun, *verb;   /* verb NULL: the noun is the command; it may have two words, as "key create" */
    const char *words;         /* what stands beside options, for the help: "STREAM [FILE]". With "[-- " in it a program with its arguments may stand there */
    unsigned words_min, words_max;
    const char *summary;
    struct cli_option options[CLI_OPTIONS_MAX]; /* ended by a NULL name */
    int (*run)(struct cli *c);
};

struct cli {
    const struct cli_command *command;
    const char *values[CLI_OPTIONS_MAX]; /* "" for a flag that is set, NULL: absent */
    struct { int option; const char *value; } given[CLI_GIVEN_MAX]; /* in their order, for cli_each_value() */
    unsigned n_given;
    const char *words[CLI_WORDS_MAX];
    unsigned n_words;
    char *const *program;      /* ended by NULL; NULL: none was given */
    const char *endpoints;
    const char *access_key, *secret_key, *region, *authorities; /* of the AWS variables of the environment, or NULL */
    const char *s3_address;    /* of AWS_ENDPOINT_URL_S3, or NULL */
    const char *connection_secret; /* of CLI_SECRET_VARIABLE, or NULL */
    bool json, csv; /* csv: of cli_usage_command alone */
    struct env *env;
    struct sluice_client *client;
    bool closed;
};

/* An option's value, or NULL. */
const char *cli_value(const struct cli *c, const char *name);
/* All values of an option that may stand several times, in their order: from *at = 0 on, until NULL. */
const char *cli_each_value(const struct cli *c, const char *name, unsigned *at);
/* The command knows this option. */
bool cli_has(const struct cli *c, const char *name);
bool cli_flag(const struct cli *c, const char *name);
/* An option as a number in [min, max]: *out is set (to otherwise if it is absent). False: said on stderr, end with CLI_USAGE. */
bool cli_number(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min, uint64_t max, uint64_t *out);
/* Like cli_number(), for a size in bytes: "65536", "64KiB". */
bool cli_size(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min, uint64_t max, uint64_t *out);
/* Like cli_size(), but the limits, the result and a number without a suffix are in MiB. */
bool cli_size_in_mib(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min,
                     uint64_t max, uint64_t *out);
/* Like cli_number(), for a duration: "90s", "5m". The limits, the result and a number without a
 * suffix are in units of `unit_ms`. */
bool cli_duration_in(const struct cli *c, const char *name, uint64_t unit_ms, uint64_t otherwise,
                     uint64_t min, uint64_t max, uint64_t *out);
/* Parses --start, if it is given: oldest, latest or a time in the past. Prints a usage error and
 * returns false if it is invalid. */
bool cli_start_position(struct cli *c, Sluice__Position *start);
bool cli_parse_number(const char *text, uint64_t *out);
/* A time in one of MOMENT_FORMS (client/common/moment.h). May open the loop, for its clock. */
bool cli_parse_time(struct cli *c, const char *text, uint64_t *ms);
/* False: the time where an application shall begin lies in the future, which would pass over all records. Said on stderr. */
bool cli_time_is_past(struct cli *c, const char *option, uint64_t ms);
/* False: the name at this place of the command line is empty, as that of a variable that was not set. Said on stderr. */
bool cli_named(struct cli *c, int word, const char *what);
/* An option as a list of tags, KEY=VALUE,... or, without values, KEY,...; empty if it is absent (cli_tags_free). False: said on stderr, end with CLI_USAGE. */
struct cli_tags { size_t n; Sluice__Tag **list, *infos; char **keys, *text; };
bool cli_tags(struct cli *c, const char *option, bool values, struct cli_tags *out);
void cli_tags_free(struct cli_tags *t);

/* former.c: an option's name in an earlier release. A NULL verb matches every command of the noun.
 * If `value` is not NULL, the former option is a flag that stands for this value. */
struct cli_former_option {
    const char *noun, *verb, *name, *current, *value;
};
/* Returns NULL if the command has no former option with this name of `len` bytes. */
const struct cli_former_option *cli_former_find(const struct cli_command *k, const char *name,
                                                size_t len);
void cli_former_print_table(void); /* in Markdown */

#define CLI_USAGE_LINE "Usage: sluice [--endpoint HOST:PORT,...] [-o json|text] COMMAND ...\n"
/* overview.c: prints the command groups. */
void cli_help_overview(FILE *to);
/* Prints the commands of a group. Returns false if there is no such group. */
bool cli_help_group(const char *noun, FILE *to);

/* help.c: all commands; one; its usage alone; everything in Markdown, for the manual ("sluice help manual"). */
void cli_help_all(FILE *to);
void cli_help_command(const struct cli_command *k, FILE *to);
void cli_help_line(const struct cli_command *k, FILE *to); /* its name and what it does, as in a list */
void cli_help_usage(const struct cli_command *k, FILE *to);
void cli_help_manual(void);

/* "sluice: ..." and, for usage, where to read on. Returns the status. */
int cli_usage(const struct cli *c, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Prints that an option has two different values. Returns CLI_USAGE. */
int cli_refuse_repeated(const struct cli *c, const char *name);
int cli_error(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* The text in a file, "-" the standard input, as UTF-8, without a byte order mark and the ends of lines at its end; malloc'ed. NULL: it cannot be read, is no text or longer than so many KiB, as was said on stderr. */
char *cli_read_text(const char *file, unsigned kib);

/* secret.c: a secret from the file that the option names ("-": standard input), the variable CLI_SECRET_VARIABLE, or typed at the terminal behind the prompt (NULL: nobody is asked);
 * malloc'ed, "" if there is none. NULL: said on stderr. */
char *cli_secret(struct cli *c, const char *option, const char *prompt);

/* Standard input and output may be non-blocking, as another program left them: these wait, and the streams of stdio do after cli_standard_streams(). */
ssize_t cli_read(int fd, void *data, size_t n);
bool cli_write(int fd, const void *data, size_t n); /* all of it. False: errno tells */
void cli_standard_streams(void);

/* ---- requests ---- */

/* Opens the loop alone; true, or said on stderr. */
bool cli_open_loop(struct cli *c);
/* Opens the loop and the client; true, or said on stderr. */
bool cli_open(struct cli *c);
void cli_close(struct cli *c);
/* Sends and waits. 0 and *reply (cli_free), or the exit status, with the reason told on stderr. */
int cli_request(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o, void *reply_out);
/* The same after cli_open(), silent: an error code, its text in message (may be NULL). */
int cli_ask(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o, void *reply_out,
            char *message_out, size_t message_size);
void cli_free(void *message);
/* Tells of a failed request; returns the exit status. */
int cli_failed(struct cli *c, const char *what, int code, enum sluice_outcome outcome, const char *message, const char *hint);
/* What SLUICE_E_NOT_FOUND means for this command: which thing does not exist, and the nearest name that does. message: what came with the code. */
enum { CLI_MISSING_MAX = 400 };
const char *cli_missing(struct cli *c, const char *message, char text[CLI_MISSING_MAX]);
/* The nearest of the names that are offered; name is "" if none is near. */
struct cli_nearest { const char *wanted; char name[129]; unsigned distance; bool there; /* the very same was offered */ };
void cli_nearest_offer(struct cli_nearest *n, const char *name);
/* Runs the loop for a while. */
void cli_sleep(struct cli *c, unsigned ms);
/* Describes a stream: 0 and *reply (cli_free), or the exit status. */
int cli_describe(struct cli *c, const char *stream, Sluice__StreamReply **reply);
/* Asks the leader of each shard where the shard begins and ends and sets that in the map; CLI_NO_OFFSET if it does not answer within 2 s. */
#define CLI_NO_OFFSET UINT64_MAX
void cli_ask_ends(struct cli *c, Sluice__StreamInfo *s);
/* How many records the shards hold by these numbers. False: of some it is not known. */
bool cli_records(const Sluice__StreamInfo *s, uint64_t *n);
/* Asks for a split, a merge or another number of shards, and waits until it is over unless no_wait. Returns the exit status; on CLI_DONE *reply (cli_free) is the
 * stream as it is then. */
int cli_reshard(struct cli *c, const Sluice__StreamReshard *m, bool no_wait, Sluice__StreamReply **reply);
/* Waits until the stream is active and every shard has a leader. False: not within ms. */
bool cli_wait_active(struct cli *c, const char *stream, unsigned ms);

/* ---- output ---- */

void cli_print_json(json_t *j); /* one line on stdout; takes j */
/* Decimal text of a 128-bit field, "" if it is none. */
void cli_hash_text(const ProtobufCBinaryData *d, char text[40]);
/* Up to 16 bytes in hexadecimal. */
void cli_hex(const ProtobufCBinaryData *d, char text[33]);
/* The id of a key as AWS writes it: 8-4-4-4-12 digits; "" if it is none. */
void cli_uuid(const ProtobufCBinaryData *id, char text[37]);
json_t *cli_ids(const uint32_t *ids, size_t n);
/* "2026-01-31T12:00:00Z" */
void cli_time_text(uint64_t ms, char text[32]);
json_t *cli_tags_json(Sluice__Tag *const *tags, size_t n);
/* Columns: rows of cells, padded to the widest. The first row is the heading. */
enum { CLI_COLUMNS_MAX = 16 };
struct cli_table { char **cells; unsigned columns; size_t n; };
/* Returns a table with its heading. */
struct cli_table cli_table_begin(const char *const *titles, unsigned columns);
void cli_table_cell(struct cli_table *t, const char *format, ...) __attribute__((format(printf, 2, 3)));
void cli_table_print(struct cli_table *t, FILE *to); /* and frees */
void cli_table_free(struct cli_table *t);
/* A list in the form asked for: as JSON or as a table; takes both. CLI_DONE. */
int cli_print_list(struct cli *c, json_t *all, struct cli_table *t);
/* Prints the collected list if `status` is CLI_DONE. Frees `all` and the table either way. Returns
 * the exit status. */
int cli_finish_list(struct cli *c, int status, json_t *all, struct cli_table *t);
/* "12.3 MB", "1,234" into a buffer that the caller gives. */
const char *cli_bytes(double n, char out[32]);

/* ---- commands ---- */

extern const struct cli_command cli_put_command, cli_produce_command, cli_get_command, cli_tail_command, cli_consume_command, cli_transform_command, cli_sql_command, cli_top_command, cli_health_command, cli_usage_command;
extern struct cli_command cli_stream_create, cli_stream_update; /* stream_flags_define() adds options */
extern const struct cli_command cli_stream_list, cli_stream_describe, cli_stream_delete, cli_stream_tag, cli_stream_policy, cli_stream_columns, cli_stream_encrypt, cli_stream_explain, cli_stream_metrics;
extern const struct cli_command cli_stream_trim, cli_stream_formats;
extern const struct cli_command cli_app_list, cli_app_describe, cli_app_leases, cli_app_lag, cli_app_tables, cli_app_items, cli_app_reset, cli_app_streams, cli_app_delete;
extern const struct cli_command cli_group_list, cli_group_describe, cli_group_lag, cli_group_reset,
    cli_group_delete;
/* cli_job_define_options() fills in the options of these commands. */
extern struct cli_command cli_connection_create, cli_connection_update, cli_delivery_create,
    cli_delivery_update, cli_function_create, cli_function_update, cli_mapping_create,
    cli_mapping_update, cli_query_create, cli_query_update;
extern const struct cli_command cli_connection_list, cli_connection_describe, cli_connection_delete;
extern const struct cli_command cli_connection_test, cli_delivery_test;
extern const struct cli_command cli_delivery_list, cli_delivery_describe, cli_delivery_pause, cli_delivery_resume, cli_delivery_delete, cli_delivery_logs;
extern const struct cli_command cli_function_list, cli_function_describe, cli_function_invoke, cli_function_pause, cli_function_resume, cli_function_delete, cli_function_logs;
extern const struct cli_command cli_mapping_list, cli_mapping_describe, cli_mapping_pause, cli_mapping_resume, cli_mapping_delete, cli_mapping_logs;
extern const struct cli_command cli_mapping_skip;
extern const struct cli_command cli_query_list, cli_query_describe, cli_query_pause, cli_query_resume, cli_query_delete, cli_query_logs;
extern const struct cli_command cli_delivery_resync, cli_query_resync, cli_query_acknowledge;
extern const struct cli_command cli_delivery_skip, cli_dead_letter_list, cli_dead_letter_show,
    cli_dead_letter_replay;
extern const struct cli_command cli_consumer_register, cli_consumer_list, cli_consumer_remove;
extern const struct cli_command cli_key_create, cli_key_list, cli_key_describe, cli_key_enable, cli_key_disable, cli_key_rotate, cli_key_renew, cli_key_rotation, cli_key_delete, cli_key_cancel, cli_key_import,
    cli_key_drop, cli_key_alias;
extern const struct cli_command cli_cert_authority, cli_cert_node, cli_cert_user, cli_cert_revoke, cli_cert_show;
extern const struct cli_command cli_user_clear_acls;
extern const struct cli_command cli_user_create, cli_user_list, cli_user_describe, cli_user_delete, cli_user_enable, cli_user_disable, cli_user_key_create, cli_user_key_list, cli_user_key_delete,
    cli_user_key_enable, cli_user_key_disable, cli_user_password_delete;
extern const struct cli_command cli_policy_set, cli_policy_list, cli_policy_show, cli_policy_delete, cli_policy_attach, cli_policy_detach;
extern const struct cli_command cli_audit_verify, cli_audit_show;
extern const struct cli_command cli_shard_list, cli_shard_heat, cli_shard_split, cli_shard_merge, cli_shard_transfer, cli_cluster_status, cli_cluster_rebalance, cli_cluster_backup, cli_cluster_restore;
extern const struct cli_command cli_cluster_config, cli_cluster_config_set, cli_cluster_config_unset;
extern const struct cli_command cli_cluster_hold, cli_cluster_release;
extern const struct cli_command cli_cluster_check;
extern const struct cli_command cli_store_set, cli_store_describe, cli_store_pause,
    cli_store_resume, cli_store_exclude, cli_store_include, cli_store_take_over,
    cli_store_keep_serving;
extern const struct cli_command cli_dev_command;
extern const struct cli_command cli_node_list, cli_node_drain, cli_node_undrain, cli_node_remove, cli_node_add;
extern const struct cli_command cli_bench_put, cli_bench_read, cli_bench_e2e, cli_bench_push, cli_bench_latency, cli_bench_publish, cli_bench_scale, cli_bench_growth, cli_bench_disk, cli_bench_report;
extern const struct cli_command *const cli_commands[]; /* ended by NULL */

#endif
