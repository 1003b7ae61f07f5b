/* job_help.c: derives flags, the reference page and completion from the descriptors
 * (job_options.h). */
#include "client/cli/jobs/job_options.h"

#include <string.h>

#include "client/cli/existing.h"
#include "proto/jobs/destination.h"
#include "proto/util/array.h"

static const struct command_pair {
    struct cli_command *create, *update;
    const struct job_descriptor *descriptor; /* NULL for connections */
} pairs[] = {
    {&cli_delivery_create, &cli_delivery_update, &delivery_descriptor},
    {&cli_function_create, &cli_function_update, &function_descriptor},
    {&cli_mapping_create, &cli_mapping_update, &mapping_descriptor},
    {&cli_query_create, &cli_query_update, &query_descriptor},
    {&cli_connection_create, &cli_connection_update, NULL},
};

static const struct command_pair *find_pair(const char *noun)
{
    size_t i = ARRAY_INDEX_OF(pairs, ARRAY_LEN(pairs), .create->noun, noun);
    return i < ARRAY_LEN(pairs) ? &pairs[i] : NULL;
}

bool cli_job_has_descriptor(const struct cli_command *k)
{
    const struct command_pair *p = find_pair(k->noun);
    return p != NULL && (k == p->create || k == p->update);
}

static const struct job_option *get_own_options(const struct command_pair *p)
{
    return p->descriptor != NULL ? p->descriptor->options : connection_options;
}

/* Returns destination i if the pair's kind has destinations, otherwise NULL. */
static const struct job_destination *get_destination(const struct command_pair *p, size_t i)
{
    return p->descriptor == &delivery_descriptor ? destination_get(i) : NULL;
}

/* ---- flags ---- */

/* Writes the help of a flag of destinations. Those with the same help share one sentence. */
static void write_destination_help(const char *flag, struct strbuf *out)
{
    const struct job_option *pending = NULL;
    for (size_t i = 0; destination_get(i) != NULL; i++) {
        const struct job_option *o = job_option_find(destination_get(i)->options, flag);
        if (o == NULL) {
            continue;
        }
        if (pending != NULL && strcmp(pending->help, o->help) != 0) {
            strbuf_puts(out, ": ");
            job_option_write_help(pending, out);
            strbuf_puts(out, ". ");
        } else if (pending != NULL) {
            strbuf_puts(out, ", ");
        }
        strbuf_puts(out, destination_get(i)->noun);
        pending = o;
    }
    if (pending != NULL) {
        strbuf_puts(out, ": ");
        job_option_write_help(pending, out);
    }
}

static void add_flags(struct cli_command *k, const struct job_option *options, bool creating,
                      bool of_destination)
{
    for (const struct job_option *o = options; o->name != NULL; o++) {
        size_t i = 0;
        while (k->options[i].name != NULL && strcmp(k->options[i].name, o->name) != 0) {
            i++;
        }
        if (k->options[i].name != NULL || !job_option_is_flag(o, creating)) {
            continue;
        }
        struct strbuf help = {0};
        if (of_destination) {
            write_destination_help(o->name, &help);
        } else {
            job_option_write_help(o, &help);
        }
        sluice_assert(i + 1 < CLI_OPTIONS_MAX);
        k->options[i] =
            (struct cli_option){o->name, o->arg, strbuf_detach(&help),
                                (o->flags & JOB_OPTION_REPEATED) != 0 ? CLI_REPEATABLE : CLI_ONCE};
    }
}

void cli_job_define_options(void)
{
    for (const struct command_pair *p = pairs; p < pairs + ARRAY_LEN(pairs); p++) {
        p->create->options[0] = (struct cli_option)CLI_IF_NOT_EXISTS_OPTION;
        add_flags(p->create, get_own_options(p), true, false);
        add_flags(p->update, get_own_options(p), false, false);
        for (size_t i = 0; get_destination(p, i) != NULL; i++) {
            add_flags(p->create, get_destination(p, i)->options, true, true);
            add_flags(p->update, get_destination(p, i)->options, false, true);
        }
    }
}

/* ---- the reference page ---- */

static void print_reference_row(const struct job_option *o)
{
    struct strbuf help = {0};
    job_option_write_help(o, &help);
    if ((o->flags & JOB_OPTION_API_ONLY) != 0) {
        printf("| %s (API only)", o->name);
    } else {
        printf("| `--%s%s%s`", o->name, o->arg != NULL ? " " : "", o->arg != NULL ? o->arg : "");
    }
    printf(" | %s%s%s%s | `%s` |\n", help.data,
           (o->flags & JOB_OPTION_REQUIRED) != 0 ? ". Required" : "",
           (o->flags & JOB_OPTION_CREATE_ONLY) != 0 ? ". Only with `create`" : "",
           (o->flags & JOB_OPTION_UPDATE_ONLY) != 0 ? ". Only with `update`" : "", o->field);
    strbuf_free(&help);
}

/* `first` precedes the options; it may be NULL. */
static void print_reference_table(const struct job_option *first, const struct job_option *options)
{
    puts("| Option | Description | API field |\n|---|---|---|");
    if (first != NULL) {
        print_reference_row(first);
    }
    for (const struct job_option *o = options; o->name != NULL; o++) {
        print_reference_row(o);
    }
    putchar('\n');
}

static void print_permissions(const struct job_descriptor *d)
{
    printf("### Permissions for a %s\n\nThe resource ARN is "
           "`arn:aws:%s:REGION:ACCOUNT:%sNAME`.\n\n| Operation | Action |\n|---|---|\n",
           d->noun, d->arn_service, d->arn_type);
    for (enum job_operation op = 0; op < JOB_OP_COUNT; op++) {
        const struct job_permission *p = &d->permissions[op];
        if (p->action == NULL) {
            continue;
        }
        printf("| %s | `%s`", job_operation_name(op), p->action);
        if (p->alternative != NULL) {
            printf(" or `%s`", p->alternative);
        }
        puts(p->on_all ? " on `*` |" : " |");
    }
    putchar('\n');
}

void cli_job_print_reference(void)
{
    for (const struct command_pair *p = pairs; p < pairs + ARRAY_LEN(pairs); p++) {
        const struct job_destination *d;
        printf("## %s\n\n", p->create->noun);
        print_reference_table(NULL, get_own_options(p));
        for (size_t i = 0; (d = get_destination(p, i)) != NULL; i++) {
            printf("### To %s\n\n", d->title);
            print_reference_table(&d->target, d->options);
        }
        if (p->descriptor != NULL) {
            print_permissions(p->descriptor);
        }
    }
}

/* ---- completion ---- */

bool cli_job_offer_values(const struct cli_command *k, const char *name)
{
    const struct command_pair *p = find_pair(k->noun);
    if (p == NULL || !cli_job_has_descriptor(k)) {
        return false;
    }
    const struct job_option *o = job_option_find(get_own_options(p), name);
    const struct job_destination *d;
    for (size_t i = 0; o == NULL && (d = get_destination(p, i)) != NULL; i++) {
        o = job_option_find(d->options, name);
    }
    if (o == NULL) {
        return false;
    }
    if (o->refers_to != NULL) {
        bool is_path = strcmp(o->refers_to, "file") == 0 || strcmp(o->refers_to, "directory") == 0;
        printf(is_path ? "<%s>\n" : "!%s list\n", o->refers_to);
    }
    for (size_t i = 0; job_option_get_word(o, i) != NULL; i++) {
        puts(job_option_get_word(o, i));
    }
    return true;
}
