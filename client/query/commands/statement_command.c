/* statement_command.c: sluice-query statement: one statement that a node has sent to a worker (server/work).
 *
 * The standard input has a Work, packed, behind its length in four bytes, the lowest one first: the statement, its bounds,
 * the nodes, and a ticket to read streams. It stays open: the process ends with whoever holds its other end. The standard
 * output gets a StatementReply in the same form, and the rows behind it. Who runs it ends it if it takes too long.
 * Exit status 0; 1: the statement has a mistake or needs too much; 2: something else is amiss. The standard error says
 * what. SLUICE_CA names the nodes' authorities. */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/query/commands/command.h"
#include "client/query/engine/lockdown.h"
#include "client/query/shell/session.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/utf8.h"
#include "proto/util/err.h"
#include "storage/env_tls.h"
#include "storage/env_uv.h"

enum { WORK_MAX = 256 << 10, PORTS_MAX = 64, COLUMNS_BYTES = 64 << 10, THREADS = 4 };

static int complain(const char *why)
{
    char text[512];
    snprintf(text, sizeof text, "%s", why);
    utf8_tame(text, strlen(text), "\t\n"); /* it may quote a record */
    fprintf(stderr, "%s\n", text);
    return 1;
}

/* ---- what is asked ---- */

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

/* "host:port,host:port"; to be freed. */
static char *endpoints_of(const Sluice__Work *m)
{
    char *text;
    size_t n;
    FILE *out = open_memstream(&text, &n);
    sluice_assert(out != NULL);
    for (size_t i = 0; i < m->n_nodes; i++) {
        fprintf(out, "%s%s", i > 0 ? "," : "", m->nodes[i]);
    }
    fclose(out);
    return text;
}

struct ports {
    uint16_t v[PORTS_MAX];
    size_t n;
};

static void add_port(void *arg, const char *host, uint16_t port)
{
    struct ports *p = arg;
    (void)host;
    if (p->n < PORTS_MAX) {
        p->v[p->n++] = port;
    }
}

/* Files cannot be read later on, so that connections share what is read here. */
static bool open_tls(struct tls_context **out, char why[ERR_MAX])
{
    const char *ca = getenv("SLUICE_CA");
    struct env *env; /* stays, as the context does */
    char reason[256];
    *out = NULL;
    if (ca == NULL || ca[0] == '\0') {
        return true;
    }
    if (env_uv_open(&env) != 0 ||
        tls_context_open(env, out, &(struct tls_options){.authorities = ca}, reason) != 0) {
        return err_fail(why, "the authorities in %s cannot be used: %s", ca, reason);
    }
    return true;
}

/* ---- running ---- */

/* From here on the process reaches the nodes, and nothing else. DuckDB keeps nothing on disk, reads none of it, and cannot
 * be told otherwise. */
static bool close_up(struct session *s, const struct ports *p, bool open, char why[ERR_MAX])
{
    char threads[32];
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    snprintf(threads, sizeof threads, "SET threads = %ld",
             cores < 1         ? 1
             : cores > THREADS ? THREADS
                               : cores);
    if (!open && !lockdown_enter_connected(p->v, p->n, why)) {
        return false;
    }
    lockdown_end_with_caller();
    return duckdb_run(s->duckdb, threads, why) &&
           duckdb_run(s->duckdb, "SET temp_directory = ''", why) &&
           duckdb_run(s->duckdb, "SET enable_external_access = false", why) &&
           duckdb_run(s->duckdb, "SET lock_configuration = true", why);
}

struct columns {
    Sluice__StatementColumn **list;
    size_t n, bytes;
};

static char *copy(struct row_text t)
{
    char *text = xmalloc(t.n + 1);
    memcpy(text, t.p != NULL ? t.p : "", t.p != NULL ? t.n : 0);
    text[t.p != NULL ? t.n : 0] = '\0';
    return text;
}

static bool add_column(void *user, const struct row_text *values, size_t n)
{
    struct columns *c = user;
    c->bytes += n == 2 ? values[0].n + values[1].n + 16 : 0;
    if (n == 2 && c->bytes <= COLUMNS_BYTES) {
        c->list = xrealloc(c->list, (c->n + 1) * sizeof *c->list);
        c->list[c->n] = xmalloc(sizeof **c->list);
        sluice__statement_column__init(c->list[c->n]);
        c->list[c->n]->name = copy(values[0]);
        c->list[c->n++]->type = copy(values[1]);
    }
    return true;
}

/* What is no query has none. */
static struct columns describe(struct session *s, const char *text)
{
    struct columns c = {NULL, 0, 0};
    char *query = statement_bare(text), why[ERR_MAX];
    char *tree = sql_tree(s->duckdb, query);
    if (tree != NULL) {
        struct sql sql;
        sql_begin(&sql);
        fprintf(sql.out, "SELECT column_name, column_type FROM (DESCRIBE %s\n)", query);
        fclose(sql.out);
        rows_run(s->duckdb, sql.text, &(struct rows_sink){.row = add_column, .user = &c}, why);
        free(sql.text);
    }
    free(tree);
    free(query);
    return c;
}

static void explain(const Sluice__Statement *m, char why[ERR_MAX])
{
    if (strstr(why, "Out of Memory Error") != NULL) {
        err_set(why,
                "the statement needs more than %u MiB of memory: ask for less at once, or allow it "
                "more",
                m->memory_mib);
    }
}

static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* ---- the answer ---- */

static bool write_answer(Sluice__StatementReply *m, const char *rows, size_t n)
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

static int run(struct session *s, const Sluice__Statement *m)
{
    static const enum output_format formats[] = {OUTPUT_JSON, OUTPUT_CSV, OUTPUT_TABLE,
                                                 OUTPUT_LIST};
    struct bounds bounds = {.rows_max = m->rows, .bytes_max = m->bytes};
    char why[ERR_MAX] = "", *rows = NULL;
    size_t n = 0;
    const char *end = statement_end(m->text);
    if (statement_empty(m->text) || (end != NULL && !statement_empty(end))) {
        return complain("one statement is taken at a time");
    }
    FILE *to = open_memstream(&rows, &n);
    sluice_assert(to != NULL);
    s->format = formats[m->format];
    s->bounds = &bounds;
    uint64_t from_ms = now_ms();
    bool ok = session_run(s, m->text, to, why);
    s->bounds = NULL;
    fclose(to);
    if (!ok) {
        explain(m, why);
        return complain(why);
    }
    Sluice__StatementReply reply = SLUICE__STATEMENT_REPLY__INIT;
    n = bounds_end(&bounds, s->format, rows, n);
    struct columns c = describe(s, m->text);
    if (c.bytes > COLUMNS_BYTES) {
        return complain("the result has too many columns: their names and types take more than "
                        "64 KiB");
    }
    reply.columns = c.list;
    reply.n_columns = c.n;
    reply.rows = bounds.rows;
    reply.cut = (Sluice__StatementReply__Cut)bounds.cut;
    reply.took_ms = now_ms() - from_ms;
    reply.read_records = atomic_load(&s->streams.read_records);
    reply.read_bytes = atomic_load(&s->streams.read_bytes);
    streams_misfits(&s->streams, why);
    utf8_tame(why, strlen(why), "");
    reply.misfit = why;
    return write_answer(&reply, rows, n) ? 0 : 1;
}

int command_statement(bool open)
{
    char why[ERR_MAX] = "";
    struct tls_context *tls;
    struct ports ports = {.n = 0};
    struct session s;
    Sluice__Work *m = read_work();
    if (m == NULL || m->statement == NULL || m->n_nodes == 0 ||
        (unsigned)m->statement->format > SLUICE__STATEMENT__FORMAT__LIST) {
        return 2 * complain("sluice-query statement is for sluice-worker, which gives it its work");
    }
    struct sluice_client_options client = {.endpoints = endpoints_of(m),
                                           .agent = "sluice-query/" SLUICE_VERSION,
                                           .account = m->account[0] != '\0' ? m->account : NULL};
    if (m->access_key[0] != '\0') {
        client.access_key = m->access_key;
        client.secret_key = m->secret_key;
    }
    sluice_endpoints_each(client.endpoints, add_port, &ports);
    if (!open_tls(&tls, why)) {
        return 2 * complain(why);
    }
    client.tls = tls;
    const struct session_options o = {
        .client = &client, .memory_max = (uint64_t)m->statement->memory_mib << 20, .threads = 1};
    if (!session_open(&s, &o, why) || !close_up(&s, &ports, open, why)) {
        return 2 * complain(why);
    }
    int status = run(&s, m->statement);
    fflush(stderr);
    _exit(status); /* DuckDB's threads may be in the middle of a shard */
}
