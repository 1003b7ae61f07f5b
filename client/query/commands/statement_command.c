/* statement_command.c: sluice-query statement, which runs one SQL statement that a node has sent to
 * a worker (server/work).
 *
 * Standard input carries a four-byte little-endian length and a packed Work: the statement, its
 * limits, the nodes, and a ticket to read streams. The input stays open, and the process exits when
 * the caller closes it. Standard output carries a StatementReply in the same framing, followed by
 * the rows. The caller enforces the timeout.
 *
 * The exit status is 0, 1 if the statement is invalid or exceeds a limit, or 2 for any other
 * failure. Standard error has the reason. SLUICE_CA names the CA certificates of the nodes. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/common/clock.h"
#include "client/query/commands/command.h"
#include "client/query/engine/lockdown.h"
#include "client/query/shell/rewrite.h"
#include "client/query/shell/session.h"
#include "client/query/shell/translate.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/utf8.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"
#include "proto/version.h"
#include "storage/env_tls.h"
#include "storage/env_uv.h"

enum { WORK_MAX = 256 << 10, PORTS_MAX = 64, COLUMNS_BYTES = 64 << 10, THREADS = 4 };

static int print_error(const char *err)
{
    char text[512];
    snprintf(text, sizeof text, "%s", err);
    utf8_tame(text, strlen(text), "\t\n"); /* the message may quote a record */
    fprintf(stderr, "%s\n", text);
    return 1;
}

/* ---- the request ---- */

static Sluice__Work *read_work(void)
{
    uint8_t head[4];
    size_t n = fread(head, 1, sizeof head, stdin) == sizeof head ? get_u32(head) : 0;
    if (n == 0 || n > WORK_MAX) {
        return NULL;
    }
    uint8_t *packed = xmalloc(n);
    Sluice__Work *m =
        fread(packed, 1, n, stdin) == n ? sluice__work__unpack(NULL, n, packed) : NULL;
    free(packed);
    return m;
}

/* Returns the nodes' addresses as "host:port,host:port". The caller frees the result. */
static char *join_endpoints(const Sluice__Work *m)
{
    struct strbuf out = {0};
    for (size_t i = 0; i < m->n_nodes; i++) {
        strbuf_printf(&out, "%s%s", i > 0 ? "," : "", m->nodes[i]);
    }
    return strbuf_detach(&out);
}

struct port_list {
    uint16_t v[PORTS_MAX];
    size_t n;
};

static void add_port(void *arg, const char *host, uint16_t port)
{
    struct port_list *p = arg;
    (void)host;
    if (p->n < PORTS_MAX) {
        p->v[p->n++] = port;
    }
}

/* Loads the CA certificates of SLUICE_CA into a TLS context that all connections share, because the
 * sandbox forbids reading files later. Sets *out to NULL if SLUICE_CA is not set. Returns false on
 * error. */
static bool open_tls(struct tls_context **out, char err[ERR_MAX])
{
    const char *ca = getenv("SLUICE_CA");
    struct env *env; /* never freed, like the TLS context */
    char reason[256];
    *out = NULL;
    if (ca == NULL || ca[0] == '\0') {
        return true;
    }
    if (env_uv_open(&env) != 0 ||
        tls_context_open(env, out, &(struct tls_options){.authorities = ca}, reason) != 0) {
        return err_fail(err, "cannot use the CA certificates in %s: %s", ca, reason);
    }
    return true;
}

/* ---- running ---- */

/* Restricts the process to connections to the nodes' ports, disables DuckDB's temporary files and
 * file access, and locks its configuration. Returns false on error. */
static bool enter_sandbox(struct sql_session *s, const char *statement, const struct port_list *p,
                          bool unprotected, char err[ERR_MAX])
{
    char threads[32];
    char *translated = translate_draft(statement);
    long cores = rewrite_needs_one_thread(translated) ? 1 : sysconf(_SC_NPROCESSORS_ONLN);
    free(translated);
    snprintf(threads, sizeof threads, "SET threads = %ld",
             cores < 1         ? 1
             : cores > THREADS ? THREADS
                               : cores);
    if (!unprotected && !lockdown_enter_connected(p->v, p->n, err)) {
        return false;
    }
    lockdown_end_with_caller();
    return duckdb_run(s->duckdb, threads, err) &&
           duckdb_run(s->duckdb, "SET temp_directory = ''", err) &&
           duckdb_run(s->duckdb, "SET enable_external_access = false", err) &&
           duckdb_run(s->duckdb, "SET lock_configuration = true", err);
}

struct result_columns {
    Sluice__StatementColumn **list;
    size_t n, bytes;
};

static char *copy_value(struct row_text t)
{
    char *text = xmalloc(t.n + 1);
    memcpy(text, t.p != NULL ? t.p : "", t.p != NULL ? t.n : 0);
    text[t.p != NULL ? t.n : 0] = '\0';
    return text;
}

static bool add_column(void *user, const struct row_text *values, size_t n)
{
    struct result_columns *c = user;
    c->bytes += n == 2 ? values[0].n + values[1].n + 16 : 0;
    if (n == 2 && c->bytes <= COLUMNS_BYTES) {
        c->list = xrealloc(c->list, (c->n + 1) * sizeof *c->list);
        c->list[c->n] = xmalloc(sizeof **c->list);
        sluice__statement_column__init(c->list[c->n]);
        c->list[c->n]->name = copy_value(values[0]);
        c->list[c->n++]->type = copy_value(values[1]);
    }
    return true;
}

/* Returns the names and types of the statement's result columns, or an empty list if it is not a
 * query. */
static struct result_columns describe_columns(struct sql_session *s, const char *text)
{
    struct result_columns c = {NULL, 0, 0};
    char *query = statement_bare(text), err[ERR_MAX];
    char *tree = sql_tree(s->duckdb, query);
    if (tree != NULL) {
        sql_rows(sql_statement("SELECT column_name, column_type FROM (DESCRIBE %s\n)", query),
                 s->duckdb, &(struct rows_sink){.row = add_column, .user = &c}, err);
    }
    free(tree);
    free(query);
    return c;
}

static void explain_out_of_memory(const Sluice__Statement *m, char err[ERR_MAX])
{
    if (strstr(err, "Out of Memory Error") != NULL) {
        err_set(err,
                "the statement needs more than %u MiB of memory: select less data, or raise its "
                "memory limit",
                m->memory_mib);
    }
}

/* ---- the reply ---- */

static bool write_reply(Sluice__StatementReply *m, const char *rows, size_t n)
{
    m->crc = crc32c(0, rows, n);
    size_t len = sluice__statement_reply__get_packed_size(m);
    uint8_t *packed = xmalloc(len + 4);
    put_u32(packed, (uint32_t)len);
    sluice__statement_reply__pack(m, packed + 4);
    bool ok = fwrite(packed, 1, len + 4, stdout) == len + 4 && fwrite(rows, 1, n, stdout) == n &&
              fflush(stdout) == 0;
    free(packed);
    return ok;
}

static int run_statement(struct sql_session *s, const Sluice__Statement *m)
{
    static const enum output_format formats[] = {OUTPUT_JSON, OUTPUT_CSV, OUTPUT_TABLE,
                                                 OUTPUT_LIST};
    struct result_limit bounds = {.rows_max = m->rows, .bytes_max = m->bytes};
    char err[ERR_MAX] = "", *rows = NULL;
    size_t n = 0;
    const char *end = statement_end(m->text);
    if (statement_empty(m->text) || (end != NULL && !statement_empty(end))) {
        return print_error("only one statement can be run at a time");
    }
    FILE *to = open_memstream(&rows, &n);
    sluice_assert(to != NULL);
    s->format = formats[m->format];
    s->limit = &bounds;
    uint64_t from_ms = clock_monotonic_ms();
    bool ok = session_run(s, m->text, to, err);
    s->limit = NULL;
    fclose(to);
    if (!ok) {
        explain_out_of_memory(m, err);
        return print_error(err);
    }
    Sluice__StatementReply reply = SLUICE__STATEMENT_REPLY__INIT;
    n = result_limit_length(&bounds, s->format, rows, n);
    struct result_columns c = describe_columns(s, s->executed);
    if (c.bytes > COLUMNS_BYTES) {
        return print_error("the result has too many columns: their names and types take more than "
                           "64 KiB");
    }
    reply.columns = c.list;
    reply.n_columns = c.n;
    reply.rows = bounds.rows;
    reply.cut = (Sluice__StatementReply__Cut)bounds.cut;
    reply.took_ms = clock_monotonic_ms() - from_ms;
    reply.read_records = atomic_load(&s->streams.read_records);
    reply.read_bytes = atomic_load(&s->streams.read_bytes);
    streams_get_mismatch(&s->streams, err);
    utf8_tame(err, strlen(err), "");
    reply.misfit = err;
    return write_reply(&reply, rows, n) ? 0 : 1;
}

int command_statement(bool unprotected)
{
    char err[ERR_MAX] = "";
    struct tls_context *tls;
    struct port_list ports = {.n = 0};
    struct sql_session s;
    Sluice__Work *m = read_work();
    if (m == NULL || m->statement == NULL || m->n_nodes == 0 ||
        (unsigned)m->statement->format > SLUICE__STATEMENT__FORMAT__LIST) {
        return 2 * print_error(
                       "the command 'statement' is for sluice-worker, which supplies its input");
    }
    struct sluice_client_options client = {.endpoints = join_endpoints(m),
                                           .agent = "sluice-query/" SLUICE_VERSION,
                                           .account = m->account[0] != '\0' ? m->account : NULL};
    if (m->access_key[0] != '\0') {
        client.access_key = m->access_key;
        client.secret_key = m->secret_key;
    }
    sluice_endpoints_each(client.endpoints, add_port, &ports);
    if (!open_tls(&tls, err)) {
        return 2 * print_error(err);
    }
    client.tls = tls;
    const struct session_options o = {
        .client = &client, .memory_max = (uint64_t)m->statement->memory_mib << 20, .threads = 1};
    if (!session_open(&s, &o, err) ||
        !enter_sandbox(&s, m->statement->text, &ports, unprotected, err)) {
        return 2 * print_error(err);
    }
    int status = run_statement(&s, m->statement);
    fflush(stderr);
    _exit(status); /* skip exit handlers: DuckDB's threads may still be scanning a shard */
}
