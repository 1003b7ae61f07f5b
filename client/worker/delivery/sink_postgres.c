/* sink_postgres.c: rows in a table of PostgreSQL, each exactly once.
 *
 * A batch is one transaction:
 *
 *   - lock the shard's row in sluice_deliveries, a small table beside the user's own. It says up to which
 *     record everything was written, and which records were refused. What was written is left out now;
 *   - COPY the records' JSON into a temporary table;
 *   - INSERT from there, PostgreSQL itself converting fields to columns. If that fails because of a row, halves
 *     are tried, and the last few rows singly: the row is refused with the server's reason;
 *   - save the shard's row, and commit.
 *
 * So a repetition after a crash, or after a COMMIT without an answer, changes nothing. Rows whose unique key
 * is there already are left out (ON CONFLICT DO NOTHING). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/document.h"
#include "client/worker/delivery/fate.h"
#include "client/worker/delivery/table.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { KEY = 256, SINGLY = 64 };

struct postgres {
    struct database *database;
    Sluice__DeliveryTable *settings;
    char job_id[33];
};

static void postgres_close(void *sink)
{
    struct postgres *p = sink;
    if (p->database != NULL) {
        database_close(p->database);
    }
    sluice__delivery_table__free_unpacked(p->settings, NULL);
    free(p);
}

static void *postgres_open(const struct sink_options *o, char why[ERR_MAX])
{
    static const uint8_t none[16];
    const Sluice__DeliveryTable *table = o->delivery->table;
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    if (c == NULL || table == NULL || table->name[0] == '\0') {
        err_set(why, c == NULL ? "there is no connection to PostgreSQL: sluice connection create"
                               : "the delivery names no table");
        return NULL;
    }
    struct postgres *p = xcalloc(1, sizeof *p);
    size_t n = sluice__delivery_table__get_packed_size(table);
    uint8_t *bytes = xmalloc(n + 1);
    sluice__delivery_table__pack(table, bytes);
    p->settings = sluice__delivery_table__unpack(NULL, n, bytes);
    free(bytes);
    *hex_write(p->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    p->database = p->settings != NULL ? database_open(c, why) : NULL;
    if (p->database == NULL) {
        postgres_close(p);
        return NULL;
    }
    return p;
}

/* ---- what was written before -------------------------------------------------------------------- */

struct place {
    uint64_t offset;
    uint32_t sub;
};

struct marks {
    char delivery[KEY], shard[KEY];
    uint64_t planned_ms;
    struct place upto;
    struct place *refused; /* in order */
    size_t n_refused;
};

static int place_compare(const void *a, const void *b)
{
    const struct place *x = a, *y = b;
    return x->offset != y->offset ? (x->offset < y->offset ? -1 : 1)
           : x->sub < y->sub      ? -1
                                  : x->sub > y->sub;
}

/* By this batch, or by one that was planned later: then this worker has lost the shard. */
static bool written_before(const struct marks *m, const struct sink_batch *b,
                           const struct sink_record *r)
{
    const struct place at = {r->offset, r->sub};
    return b->planned_ms <= m->planned_ms && place_compare(&at, &m->upto) <= 0 &&
           (m->n_refused == 0 ||
            bsearch(&at, m->refused, m->n_refused, sizeof at, place_compare) == NULL);
}

/* "17.0 18.2" */
static void read_refused(struct marks *m, const char *text)
{
    size_t room = strlen(text) / 4 + 1;
    m->refused = xcalloc(room, sizeof *m->refused);
    while (*text != '\0' && m->n_refused < room) {
        char *end;
        struct place *p = &m->refused[m->n_refused++];
        p->offset = strtoull(text, &end, 10);
        p->sub = *end == '.' ? (uint32_t)strtoul(end + 1, &end, 10) : 0;
        text = *end == ' ' ? end + 1 : "";
    }
    qsort(m->refused, m->n_refused, sizeof *m->refused, place_compare);
}

static PGresult *marks_do(struct database_use *u, const struct table *t, const char *format, int n,
                          const char *const *values)
{
    char *sql = NULL;
    sluice_assert(asprintf(&sql, format, t->marks) > 0);
    PGresult *r = database_do(u, sql, n, values);
    free(sql);
    return r;
}

/* Locks the shard's row, which is made if there is none. */
static bool marks_lock(struct database_use *u, const struct table *t, struct marks *m)
{
    const char *const key[] = {m->delivery, m->shard};
    PGresult *r = marks_do(
        u, t, "INSERT INTO %s (delivery, shard) VALUES ($1, $2) ON CONFLICT DO NOTHING", 2, key);
    if (r == NULL) {
        return false;
    }
    PQclear(r);
    r = marks_do(
        u, t,
        "SELECT planned_ms, upto, refused FROM %s WHERE delivery = $1 AND shard = $2 FOR UPDATE", 2,
        key);
    if (r == NULL || PQntuples(r) != 1) {
        PQclear(r);
        return false;
    }
    struct marks upto = {.refused = NULL};
    m->planned_ms = strtoull(PQgetvalue(r, 0, 0), NULL, 10);
    read_refused(&upto, PQgetvalue(r, 0, 1));
    m->upto = upto.n_refused > 0 ? upto.refused[0] : (struct place){0, 0};
    free(upto.refused);
    read_refused(m, PQgetvalue(r, 0, 2));
    PQclear(r);
    return true;
}

/* The batch's own refusals take the place of those before. */
static bool marks_save(struct database_use *u, const struct table *t, const struct marks *m,
                       const struct sink_batch *b)
{
    struct place last = {b->v[b->n - 1].offset, b->v[b->n - 1].sub};
    if (b->planned_ms <= m->planned_ms && place_compare(&last, &m->upto) < 0) {
        last = m->upto;
    }
    char planned[24], upto[40], *refused = xstrdup("");
    size_t n = 0, room = 0;
    for (size_t i = 0; i < b->n; i++) {
        if (b->v[i].fate == SINK_REFUSED) {
            if (n + 40 > room) {
                room = 2 * room + 256;
                refused = xrealloc(refused, room);
            }
            n += (size_t)snprintf(refused + n, room - n, "%s%llu.%u", n > 0 ? " " : "",
                                  (unsigned long long)b->v[i].offset, b->v[i].sub);
        }
    }
    snprintf(planned, sizeof planned, "%llu", (unsigned long long)b->planned_ms);
    snprintf(upto, sizeof upto, "%llu.%u", (unsigned long long)last.offset, last.sub);
    const char *const values[] = {m->delivery, m->shard, planned, upto, refused};
    PGresult *r = marks_do(u, t,
                           "UPDATE %s SET planned_ms = $3, upto = $4, refused = $5, written = "
                           "now() WHERE delivery = $1 AND shard = $2",
                           5, values);
    free(refused);
    PQclear(r);
    return r != NULL;
}

/* ---- rows --------------------------------------------------------------------------------------- */

/* Errors of a row, of its values and of constraints and triggers: it will never fit. */
static bool is_of_a_row(const char *state)
{
    static const char *const classes[] = {"22", "23", "44", "54", "P0"};
    for (size_t i = 0; i < ARRAY_LEN(classes); i++) {
        if (strncmp(state, classes[i], 2) == 0) {
            return true;
        }
    }
    return false;
}

struct writing {
    struct database_use *u;
    struct sink_batch *b;
    const struct table *t;
    struct row *rows;
    size_t n;
    uint8_t *fields; /* of all rows */
};

/* Rows from..to-1 one by one, on the server: those that fail get their reason beside them. False: another
 * failure than of a row. */
static bool insert_singly(struct writing *w, const char *sql, size_t from, size_t to)
{
    static const char loop[] =
        "DECLARE i int; m text; d text; BEGIN FOR i IN %zu..%zu LOOP BEGIN"
        " EXECUTE %s USING i, i + 1;"
        " EXCEPTION WHEN data_exception OR integrity_constraint_violation OR program_limit_exceeded"
        " OR with_check_option_violation OR plpgsql_error THEN"
        " GET STACKED DIAGNOSTICS m = MESSAGE_TEXT, d = PG_EXCEPTION_DETAIL;"
        " UPDATE pg_temp.sluice_rows SET state = SQLSTATE, reason = concat_ws(': ', m, nullif(d, "
        "''))"
        " WHERE n = i; END; END LOOP; END";
    /* Both texts are literals: names of users in them end neither. */
    char *statement = PQescapeLiteral(w->u->c, sql, strlen(sql)), *body = NULL, *text = NULL;
    sluice_assert(asprintf(&body, loop, from, to - 1, statement != NULL ? statement : "NULL") > 0);
    char *quoted = PQescapeLiteral(w->u->c, body, strlen(body));
    sluice_assert(asprintf(&text, "DO %s", quoted != NULL ? quoted : "NULL") > 0);
    bool ok = database_run(w->u, text);
    PQfreemem(statement);
    PQfreemem(quoted);
    free(body);
    free(text);
    return ok;
}

/* Inserts rows from..to-1, which have the same fields: together, or in halves if one of them fails, and few of
 * them singly. False: another failure than of a row. */
static bool insert(struct writing *w, const char *sql, size_t from, size_t to)
{
    char first[24], behind[24];
    const char *const range[] = {first, behind};
    snprintf(first, sizeof first, "%zu", from);
    snprintf(behind, sizeof behind, "%zu", to);
    if (!database_run(w->u, "SAVEPOINT sluice")) {
        return false;
    }
    PGresult *r = database_do(w->u, sql, 2, range);
    PQclear(r);
    if (r != NULL) {
        return database_run(w->u, "RELEASE SAVEPOINT sluice");
    }
    if (!is_of_a_row(w->u->state) || !database_run(w->u, "ROLLBACK TO SAVEPOINT sluice") ||
        !database_run(w->u, "RELEASE SAVEPOINT sluice")) {
        return false;
    }
    size_t half = from + (to - from) / 2;
    return to - from <= SINGLY ? insert_singly(w, sql, from, to)
                               : insert(w, sql, from, half) && insert(w, sql, half, to);
}

static bool read_refusals(struct writing *w)
{
    PGresult *r = database_do(
        w->u, "SELECT n, state, reason FROM pg_temp.sluice_rows WHERE state IS NOT NULL", 0, NULL);
    for (int i = 0; r != NULL && i < PQntuples(r); i++) {
        size_t row = strtoul(PQgetvalue(r, i, 0), NULL, 10);
        sluice_assert(row < w->n);
        fate_tell(w->b, w->rows[row].record, 1, SINK_REFUSED,
                  fate_text(w->b, "%s", PQgetvalue(r, i, 1)),
                  fate_text(w->b, "%s", PQgetvalue(r, i, 2)));
    }
    PQclear(r);
    return r != NULL;
}

/* Which columns the record has something for. False: for none. */
static bool find_fields(const struct table *t, json_t *document, uint8_t *fields)
{
    bool any = false;
    for (size_t i = 0; i < t->n; i++) {
        const struct column *c = &t->v[i];
        if (c->path != NULL ? document_field(document, c->path) != NULL
                            : json_object_get(document, c->name) != NULL) {
            fields[i / 8] |= (uint8_t)(1 << i % 8);
            any = true;
        }
    }
    return any;
}

static void make_rows(struct writing *w, const struct marks *m)
{
    size_t bytes = (w->t->n + 7) / 8;
    w->rows = xcalloc(w->b->n, sizeof *w->rows);
    w->fields = xcalloc(w->b->n, bytes);
    for (size_t i = 0; i < w->b->n; i++) {
        struct row *row = &w->rows[w->n];
        *row = (struct row){.record = i, .fields = w->fields + w->n * bytes};
        if (written_before(m, w->b, &w->b->v[i])) {
            continue;
        }
        json_t *document = document_read(&w->b->v[i], &row->text, &row->len);
        if (document == NULL) {
            fate_tell(w->b, i, 1, SINK_REFUSED, "NoDocument", "the record is no JSON object");
        } else if (!find_fields(w->t, document, row->fields)) {
            fate_tell(w->b, i, 1, SINK_REFUSED, "NoColumns",
                      "no field of the record is a column of the table");
        } else {
            w->n++;
        }
        json_decref(document);
    }
    table_sort(w->t, w->rows, w->n);
}

/* As COPY's text format has them. */
static bool copy_rows(struct writing *w)
{
    size_t room = 0, len = 0;
    for (size_t i = 0; i < w->n; i++) {
        room += 2 * w->rows[i].len + 24;
    }
    char *data = xmalloc(++room);
    for (size_t i = 0; i < w->n; i++) {
        len += (size_t)snprintf(data + len, room - len, "%zu\t", i);
        for (size_t k = 0; k < w->rows[i].len; k++) {
            char c = w->rows[i].text[k];
            if (c == '\n' || c == '\r' || c == '\t') {
                c = ' '; /* in JSON they stand between its parts only */
            } else if (c == '\\') {
                data[len++] = '\\';
            }
            data[len++] = c;
        }
        data[len++] = '\n';
    }
    bool ok = database_run(w->u, "CREATE TEMPORARY TABLE IF NOT EXISTS sluice_rows (n int PRIMARY "
                                 "KEY, doc text, state text, reason text) ON COMMIT DELETE ROWS") &&
              database_copy(w->u, "COPY pg_temp.sluice_rows (n, doc) FROM STDIN", data, len);
    free(data);
    return ok;
}

static bool insert_all(struct writing *w)
{
    size_t bytes = (w->t->n + 7) / 8;
    bool ok = true;
    for (size_t from = 0, to; from < w->n && ok; from = to) {
        for (to = from + 1;
             to < w->n && memcmp(w->rows[from].fields, w->rows[to].fields, bytes) == 0;) {
            to++;
        }
        char *sql = table_insert(w->t, w->u->c, w->rows[from].fields);
        ok = insert(w, sql, from, to);
        free(sql);
    }
    return ok && read_refusals(w);
}

/* ---- a batch ------------------------------------------------------------------------------------ */

static bool write_batch(struct postgres *p, struct database_use *u, struct sink_batch *b,
                        const struct table *t)
{
    struct marks m = {.n_refused = 0};
    struct writing w = {.u = u, .b = b, .t = t};
    snprintf(m.delivery, KEY, "%.128s %s", b->job, p->job_id);
    snprintf(m.shard, KEY, "%.128s %llu %u", b->stream, (unsigned long long)b->created_s, b->shard);
    bool ok = database_run(u, "BEGIN") && database_run(u, "SET CONSTRAINTS ALL IMMEDIATE") &&
              marks_lock(u, t, &m);
    if (ok) {
        make_rows(&w, &m);
        ok = (w.n == 0 || (copy_rows(&w) && insert_all(&w))) && marks_save(u, t, &m, b) &&
             database_run(u, "COMMIT");
    }
    free(m.refused);
    free(w.rows);
    free(w.fields);
    return ok;
}

static void postgres_write(void *sink, struct sink_batch *b)
{
    static const char undefined_table[] = "42P01";
    struct postgres *p = sink;
    struct database_use u;
    struct table t;
    if (!database_begin(p->database, b->cancel, &u)) {
        fate_tell(b, 0, b->n, SINK_AGAIN, "connection", fate_text(b, "%s", u.trouble));
        return;
    }
    bool ok = table_look(&u, p->settings, &t);
    if (ok) {
        ok = write_batch(p, &u, b, &t);
        if (!ok && strcmp(u.state, undefined_table) == 0 && database_run(&u, "ROLLBACK")) {
            PGresult *r =
                marks_do(&u, &t,
                         "CREATE TABLE IF NOT EXISTS %s (delivery text, shard text, planned_ms "
                         "bigint NOT NULL DEFAULT 0, upto text NOT NULL DEFAULT '',"
                         " refused text NOT NULL DEFAULT '', written timestamptz, PRIMARY KEY "
                         "(delivery, shard))",
                         0, NULL);
            PQclear(r);
            ok = r != NULL && write_batch(p, &u, b, &t);
        }
        table_free(&t);
    }
    if (!ok) {
        fate_tell(b, 0, b->n, SINK_AGAIN,
                  u.state[0] != '\0' ? fate_text(b, "%s", u.state) : "connection",
                  fate_text(b, "%s", u.trouble));
    }
    if (!u.lost && PQtransactionStatus(u.c) != PQTRANS_IDLE) {
        database_run(&u, "ROLLBACK");
    }
    database_end(&u);
}

const struct sink sink_postgres = {.kind = SLUICE__CONNECTION__KIND__POSTGRES,
                                   .open = postgres_open,
                                   .write = postgres_write,
                                   .close = postgres_close,
                                   .failure = "postgres-failed"};
