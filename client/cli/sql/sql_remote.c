/* sluice sql --remote: a worker of the cluster runs the statement, so that no engine is needed
 * here. */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/sql/sql.h"
#include "proto/crc32c.h"

enum {
    SECONDS = 30,
    SECONDS_MAX = 300,
    ROWS = 10000,
    ROWS_MAX = 1000000,
    MEMORY_MIB = 256,
    MEMORY_MIB_MIN = 64,
    MEMORY_MIB_MAX = 1024,
    /* added to the timeout, for dispatch to a worker and transfer of the reply */
    MARGIN_MS = 20000,
    BUSY_MS = 30000, /* longest wait for a free worker */
    RETRY_MS = 500
};

struct remote_statement {
    struct cli *cli;
    int code, status;
    bool done;
};

static bool parse_format(const struct cli *c, Sluice__Statement__Format *out)
{
    static const char *const names[] = {[SLUICE__STATEMENT__FORMAT__JSON] = "json",
                                        [SLUICE__STATEMENT__FORMAT__CSV] = "csv",
                                        [SLUICE__STATEMENT__FORMAT__TABLE] = "table",
                                        [SLUICE__STATEMENT__FORMAT__LIST] = "list"};
    const char *wanted = c->json ? "json" : cli_value(c, "format");
    wanted = wanted != NULL ? wanted : "table";
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (strcmp(names[i], wanted) == 0) {
            *out = (Sluice__Statement__Format)i;
            return true;
        }
    }
    cli_usage(c, "unknown format '%s': expected table, list, csv or json", wanted);
    return false;
}

/* Warns on stderr if the result was truncated or if values did not fit their columns. */
static void print_result_warnings(const Sluice__StatementReply *m)
{
    if (m->cut == SLUICE__STATEMENT_REPLY__CUT__ROWS) {
        fprintf(stderr, "sluice: the result was truncated at %llu rows; raise --rows to see more\n",
                (unsigned long long)m->rows);
    }
    if (m->misfit[0] != '\0') {
        fprintf(stderr, "sluice: %s\n", m->misfit);
    }
}

static void on_reply(const struct sluice_result *r, void *user)
{
    struct remote_statement *a = user;
    const Sluice__StatementReply *m = (const Sluice__StatementReply *)r->reply;
    a->code = r->code;
    if (r->code == 0 && m->crc != crc32c(0, r->payload, r->payload_len)) {
        a->status = cli_error("the result was corrupted in transit. Run the statement again");
    } else if (r->code == 0 && m->cut == SLUICE__STATEMENT_REPLY__CUT__BYTES) {
        a->status = cli_error("sql: the result exceeds the limit of 6 MiB. Select fewer rows or "
                              "columns, or run the statement without --remote");
    } else if (r->code == 0 && m->cut != SLUICE__STATEMENT_REPLY__CUT__WHOLE &&
               cli_value(a->cli, "rows") == NULL) {
        a->status = cli_error("sql: the result has more than %d rows. Raise that limit with "
                              "--rows, or run the statement without --remote",
                              ROWS);
    } else if (r->code == 0) {
        bool written = cli_write(STDOUT_FILENO, r->payload, r->payload_len);
        print_result_warnings(m);
        a->status = written ? CLI_DONE : cli_error("the result is incomplete: %s", strerror(errno));
    } else if ((r->code == SLUICE_E_INVALID || r->code == SLUICE_E_REFUSED) &&
               r->message[0] != '\0') {
        /* an error in the statement itself */
        a->status = cli_error("sql: %s", r->message);
    } else if (r->code != SLUICE_E_BUSY) {
        a->status = cli_failed(a->cli, "sql", r->code, r->outcome, r->message, r->hint);
    }
    a->done = true;
    env_stop(a->cli->env);
}

static int send_statement(struct remote_statement *a, const Sluice__Statement *m)
{
    const struct sluice_call_options o = {
        .timeout_ms = m->time_ms + MARGIN_MS, .once = true, .patient = true, .no_busy_wait = true};
    a->done = false;
    int code = sluice_call(a->cli->client, FRAME_STATEMENT, &m->base, &o, on_reply, a);
    while (code == 0 && !a->done) {
        env_uv_run(a->cli->env);
    }
    return code;
}

static int run_statement(struct cli *c, const Sluice__Statement *m)
{
    struct remote_statement a = {.cli = c};
    int code = send_statement(&a, m);
    for (unsigned waited = 0; code == 0 && a.code == SLUICE_E_BUSY; waited += RETRY_MS) {
        if (waited == 0) {
            fprintf(stderr,
                    "sluice: all workers are at their statement limit; waiting for up to %d s\n",
                    BUSY_MS / 1000);
        }
        if (waited >= BUSY_MS) {
            return cli_error("sql: all workers have been busy for %d s", BUSY_MS / 1000);
        }
        cli_sleep(c, RETRY_MS);
        code = send_statement(&a, m);
    }
    return code == 0 ? a.status : cli_error("%s", sluice_error_text(code));
}

int sql_remote(struct cli *c)
{
    static const char *const local[] = {"to", "file", "follow"};
    uint64_t seconds, rows, memory;
    Sluice__Statement m = SLUICE__STATEMENT__INIT;
    for (size_t i = 0; i < ARRAY_LEN(local); i++) {
        if (cli_value(c, local[i]) != NULL) {
            return cli_usage(
                c, "--%s requires the local SQL engine, and cannot be combined with --remote",
                local[i]);
        }
    }
    if (c->n_words != 1) {
        return cli_usage(c, "--remote requires exactly one statement as an argument");
    }
    if (!parse_format(c, &m.format) ||
        !cli_duration_in(c, "timeout", UNITS_SECOND_MS, SECONDS, 1, SECONDS_MAX, &seconds) ||
        !cli_number(c, "rows", ROWS, 1, ROWS_MAX, &rows) ||
        !cli_size_in_mib(c, "memory", MEMORY_MIB, MEMORY_MIB_MIN, MEMORY_MIB_MAX, &memory)) {
        return CLI_USAGE;
    }
    m.text = (char *)(uintptr_t)c->words[0];
    m.time_ms = (uint32_t)seconds * 1000;
    m.rows = (uint32_t)rows;
    m.memory_mib = (uint32_t)memory;
    return cli_open(c) ? run_statement(c, &m) : CLI_FAILED;
}
