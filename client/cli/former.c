/* former.c: the names that options had in earlier releases. They keep working, but the help and
 * the completion show only the current names. */
#include "client/cli/cli.h"

static const struct cli_former_option former_options[] = {
    {"get", NULL, "from", "start", NULL},
    {"tail", NULL, "from", "start", NULL},
    {"get", NULL, "all-shards", "search", "all"},
    {"tail", NULL, "all-shards", "search", "all"},
    {"consume", NULL, "from", "start", NULL},
    {"transform", NULL, "from", "start", NULL},
    {"app", "reset", "to", "start", NULL},
    {"stream", "create", "on-demand", "mode", "on-demand"},
    {"stream", "create", "retention-hours", "retention", NULL},
    {"stream", "update", "retention-hours", "retention", NULL},
    {"stream", "metrics", "from", "since", NULL},
    {"stream", "metrics", "to", "until", NULL},
    {"usage", NULL, "from", "since", NULL},
    {"usage", NULL, "to", "until", NULL},
    {"bench", NULL, "seconds", "duration", NULL},
};

const struct cli_former_option *cli_former_find(const struct cli_command *k, const char *name,
                                                size_t len)
{
    for (size_t i = 0; i < ARRAY_LEN(former_options); i++) {
        const struct cli_former_option *f = &former_options[i];
        if (strcmp(f->noun, k->noun) == 0 && (f->verb == NULL || strcmp(f->verb, k->verb) == 0) &&
            strlen(f->name) == len && strncmp(f->name, name, len) == 0) {
            return f;
        }
    }
    return NULL;
}

void cli_former_print_table(void)
{
    puts("| Command | Former option | Current option |\n|---|---|---|");
    for (size_t i = 0; i < ARRAY_LEN(former_options); i++) {
        const struct cli_former_option *f = &former_options[i];
        printf("| `%s%s%s` | `--%s` | `--%s%s%s` |\n", f->noun, f->verb != NULL ? " " : "",
               f->verb != NULL ? f->verb : "", f->name, f->current, f->value != NULL ? " " : "",
               f->value != NULL ? f->value : "");
    }
}
