/* sluice sql: executes sluice-query, which contains the SQL engine (client/query). */
#include "client/cli/sql/query_program.h"
#include "client/cli/sql/sql.h"

enum { ARGUMENTS = 2 * CLI_OPTIONS_MAX + CLI_WORDS_MAX + 8 };
enum { MEMORY_MIB_MIN = 64, MEMORY_MIB_MAX = 1 << 20 }; /* the limits of sluice-query */

static int run_sql(struct cli *c)
{
    static const char *const passed[] = {"format", "to", "file", "follow"};
    const char *arguments[ARGUMENTS] = {"sluice-query", "sql"};
    char names[ARRAY_LEN(passed)][16];
    char memory[UNITS_TEXT_MAX];
    uint64_t memory_mib;
    unsigned n = 2;
    if (cli_flag(c, "remote")) {
        return sql_remote(c);
    }
    if (cli_value(c, "rows") != NULL || cli_value(c, "timeout") != NULL) {
        return cli_usage(c, "--rows and --timeout require --remote");
    }
    if (!cli_size_in_mib(c, "memory", 0, MEMORY_MIB_MIN, MEMORY_MIB_MAX, &memory_mib)) {
        return CLI_USAGE;
    }
    if (memory_mib != 0) {
        snprintf(memory, sizeof memory, "%llu", (unsigned long long)memory_mib);
        arguments[n++] = "--memory";
        arguments[n++] = memory;
    }
    for (size_t i = 0; i < ARRAY_LEN(passed); i++) {
        const char *value = cli_value(c, passed[i]);
        if (value != NULL) {
            snprintf(names[i], sizeof names[i], "--%s", passed[i]);
            arguments[n++] = names[i];
            if (value[0] != '\0') { /* an empty value means the option is a flag */
                arguments[n++] = value;
            }
        }
    }
    if (c->json) {
        arguments[n++] = "--format=json";
    }
    if (c->endpoints != NULL) {
        arguments[n++] = "--endpoints";
        arguments[n++] = c->endpoints;
    }
    arguments[n++] = "--";
    for (unsigned i = 0; i < c->n_words; i++) {
        arguments[n++] = c->words[i];
    }
    return query_program_exec(arguments);
}

const struct cli_command cli_sql_command = {
    "sql",
    NULL,
    "[STATEMENT]",
    0,
    1,
    "Query streams with SQL. Each stream is a table. Without STATEMENT, statements are read from "
    "standard input, interactively on a terminal. Requires the sluice-query package.",
    {{"format", "table|list|csv|json", "output format (default table)"},
     {"to", "FILE",
      "write the result to this file; the extension (.csv, .tsv, .json, .jsonl or .parquet) "
      "selects the format"},
     {"file", "FILE", "run the statements in this file first"},
     {"follow", NULL, "rerun a SELECT once per second as records arrive"},
     {"memory", "SIZE",
      "memory limit for statements (default: a quarter of the machine's or container's memory, "
      "up to 1GiB; 256MiB with --remote)"},
     {"remote", NULL, "run the statement on one of the cluster's workers, with your permissions"},
     {"rows", "N", "with --remote: print at most N rows (default: fail beyond 10000)"},
     {"timeout", "DURATION", "with --remote: time limit, up to 5m (default 30s)"}},
    run_sql};
