/* existing.c: see existing.h. */
#include "client/cli/existing.h"

#include "proto/util/str.h"

bool cli_accepts_existing(const struct cli *c, int code, enum sluice_reason reason)
{
    int expected = c->command == &cli_consumer_register ? SLUICE_E_IN_USE : SLUICE_E_EXISTS;
    return code == expected && reason <= SLUICE_REASON_OTHER && cli_has(c, "if-not-exists") &&
           cli_flag(c, "if-not-exists");
}

int cli_report_existing(const struct cli *c)
{
    const struct cli_command *k = c->command;
    bool has_parent = k == &cli_consumer_register || strchr(k->verb, ' ') != NULL ||
                      str_has_prefix(k->words, "DIR ");
    const char *name = c->words[has_parent ? 1 : 0];
    if (c->json) {
        cli_print_json(json_pack("{s:s}", "exists", name));
    } else {
        fprintf(stderr, "%s %s: %s already exists, and was not changed\n", k->noun, k->verb, name);
    }
    return CLI_DONE;
}
