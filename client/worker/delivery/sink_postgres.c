/* sink_postgres.c: inserts records as rows into a PostgreSQL table, exactly once.
 *
 * Each batch is one transaction:
 *
 * - Lock the shard's progress marker, a row in the table sluice_deliveries in the same schema. It
 *   holds the last record written and the records that were refused. Skip what is already written.
 * - COPY the records' JSON into a temporary table.
 * - INSERT from there, with PostgreSQL converting fields to columns. If a row causes an error,
 *   bisect the range and insert the last few rows one by one. That row is refused with the server's
 *   message.
 * - Update the marker and commit.
 *
 * A retry after a crash, or after a COMMIT without a response, therefore changes nothing. Rows
 * whose unique key already exists are skipped (ON CONFLICT DO NOTHING). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/document.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/delivery/table.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { MARKER_KEY_SIZE = 256, ROW_BY_ROW_MAX = 64 };

struct postgres_sink {
    struct database *database;
    Sluice__DeliveryTable *settings;
    char job_id[33];
};

static void postgres_close(void *sink)
{
    struct postgres_sink *p = sink;
    if (p->database != NULL) {
        database_close(p->database);
    }
    sluice__delivery_table__free_unpacked(p->settings, NULL);
    free(p);
}

static void *postgres_open(const struct sink_options *o, char err[ERR_MAX])
{
    static const uint8_t none[16];
    const Sluice__DeliveryTable *table = o->delivery->table;
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    if (c == NULL || table == NULL || table->name[0] == '\0') {
        err_set(err, c == NULL ? "there is no connection to PostgreSQL: sluice connection create"
                               : "the delivery names no table");
        return NULL;
    }
    struct postgres_sink *p = xcalloc(1, sizeof *p);
    size_t n = sluice__delivery_table__get_packed_size(table);
    uint8_t *bytes = xmalloc(n + 1);
    sluice__delivery_table__pack(table, bytes);
    p->settings = sluice__delivery_table__unpack(NULL, n, bytes);
    free(bytes);
    *hex_write(p->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    p->database = p->settings != NULL ? database_open(c, err) : NULL;
    if (p->database == NULL) {
        postgres_close(p);
        return NULL;
    }
    return p;
}

/* ---- progress markers ---- */

struct record_position {
    uint64_t offset;
    uint32_t sub;
};

struct progress_marker {
    char delivery[MARKER_KEY_SIZE], shard[MARKER_KEY_SIZE];
    uint64_t planned_ms;
    struct record_position upto;
    struct record_position *refused; /* positions of the refused records, sorted */
    size_t n_refused;
};

static int compare_positions(const void *a, const void *b)
{
    const struct record_position *x = a, *y = b;
    return x->offset != y->offset ? (x->offset < y->offset ? -1 : 1)
           : x->sub < y->sub      ? -1
                                  : x->sub > y->sub;
}

/* Returns true if the marker shows that the record is already written: by an earlier attempt at
 * this batch, or by a batch planned later, which means that this worker has lost the shard. */
static bool written_before(const struct progress_marker *m, const struct sink_batch *b,
                           const struct sink_record *r)
{
    const struct record_position at = {r->offset, r->sub};
    return b->planned_ms <= m->planned_ms && compare_positions(&at, &m->upto) <= 0 &&
           (m->n_refused == 0 ||
            bsearch(&at, m->refused, m->n_refused, sizeof at, compare_positions) == NULL);
}

/* Parses a list of OFFSET.SUB positions, such as "17.0 18.2", into m->refused and sorts it. */
static void parse_positions(struct progress_marker *m, const char *text)
{
    size_t capacity = strlen(text) / 4 + 1;
    m->refused = xcalloc(capacity, sizeof *m->refused);
    while (*text != '\0' && m->n_refused < capacity) {
        char *end;
        struct record_position *p = &m->refused[m->n_refused++];
        p->offset = strtoull(text, &end, 10);
        p->sub = *end == '.' ? (uint32_t)strtoul(end + 1, &end, 10) : 0;
        text = *end == ' ' ? end + 1 : "";
    }
    qsort(m->refused, m->n_refused, sizeof *m->refused, compare_positions);
}

static PGresult *marker_query(struct database_session *u, const struct pg_table *t,
                              const char *format, int n, const char *const *values)
{
    char *sql = NULL;
    sluice_assert(asprintf(&sql, format, t->marker_table) > 0);
    PGresult *r = database_query(u, sql, n, values);
    free(sql);
    return r;
}

/* Locks the shard's progress marker, creating its row if necessary, and reads it into `m`. Returns
 * false on failure. */
static bool marker_lock(struct database_session *u, const struct pg_table *t,
                        struct progress_marker *m)
{
    const char *const key[] = {m->delivery, m->shard};
    PGresult *r = marker_query(
        u, t, "INSERT INTO %s (delivery, shard) VALUES ($1, $2) ON CONFLICT DO NOTHING", 2, key);
    if (r == NULL) {
        return false;
    }
    PQclear(r);
    r = marker_query(
        u, t,
        "SELECT planned_ms, upto, refused FROM %s WHERE delivery = $1 AND shard = $2 FOR UPDATE", 2,
        key);
    if (r == NULL || PQntuples(r) != 1) {
        PQclear(r);
        return false;
    }
    struct progress_marker upto = {.refused = NULL};
    m->planned_ms = strtoull(PQgetvalue(r, 0, 0), NULL, 10);
    parse_positions(&upto, PQgetvalue(r, 0, 1));
    m->upto = upto.n_refused > 0 ? upto.refused[0] : (struct record_position){0, 0};
    free(upto.refused);
    parse_positions(m, PQgetvalue(r, 0, 2));
    PQclear(r);
    return true;
}

/* Advances the shard's progress marker to the end of the batch. The batch's refused records replace
 * the stored list. Returns false on failure. */
static bool marker_save(struct database_session *u, const struct pg_table *t,
                        const struct progress_marker *m, const struct sink_batch *b)
{
    struct record_position last = {b->v[b->n - 1].offset, b->v[b->n - 1].sub};
    if (b->planned_ms <= m->planned_ms && compare_positions(&last, &m->upto) < 0) {
        last = m->upto;
    }
    char planned[24], upto[40], *refused = xstrdup("");
    size_t n = 0, capacity = 0;
    for (size_t i = 0; i < b->n; i++) {
        if (b->v[i].outcome == SINK_REFUSED) {
            if (n + 40 > capacity) {
                capacity = 2 * capacity + 256;
                refused = xrealloc(refused, capacity);
            }
            n += (size_t)snprintf(refused + n, capacity - n, "%s%llu.%u", n > 0 ? " " : "",
                                  (unsigned long long)b->v[i].offset, b->v[i].sub);
        }
    }
    snprintf(planned, sizeof planned, "%llu", (unsigned long long)b->planned_ms);
    snprintf(upto, sizeof upto, "%llu.%u", (unsigned long long)last.offset, last.sub);
    const char *const values[] = {m->delivery, m->shard, planned, upto, refused};
    PGresult *r = marker_query(u, t,
                               "UPDATE %s SET planned_ms = $3, upto = $4, refused = $5, written = "
                               "now() WHERE delivery = $1 AND shard = $2",
                               5, values);
    free(refused);
    PQclear(r);
    return r != NULL;
}

/* ---- rows ---- */

/* Returns true if the SQLSTATE blames a row's values, a constraint or a trigger, so that retrying
 * the row cannot help. */
static bool is_row_error(const char *state)
{
    static const char *const classes[] = {"22", "23", "44", "54", "P0"};
    for (size_t i = 0; i < ARRAY_LEN(classes); i++) {
        if (strncmp(state, classes[i], 2) == 0) {
            return true;
        }
    }
    return false;
}

struct postgres_batch {
    struct database_session *u;
    struct sink_batch *b;
    const struct pg_table *t;
    struct pg_row *rows;
    size_t n;
    uint8_t *fields; /* storage for the column bitmaps of all rows */
};

/* Inserts rows from..to-1 one by one, in a loop on the server, which stores each failing row's
 * error in the temporary table. Returns false on an error that no row caused. */
static bool insert_singly(struct postgres_batch *w, const char *sql, size_t from, size_t to)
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
    /* The statement and the loop body are both quoted as literals, so user-supplied names cannot
     * terminate them. */
    char *statement = PQescapeLiteral(w->u->c, sql, strlen(sql)), *body = NULL, *text = NULL;
    sluice_assert(asprintf(&body, loop, from, to - 1, statement != NULL ? statement : "NULL") > 0);
    char *quoted = PQescapeLiteral(w->u->c, body, strlen(body));
    sluice_assert(asprintf(&text, "DO %s", quoted != NULL ? quoted : "NULL") > 0);
    bool ok = database_execute(w->u, text);
    PQfreemem(statement);
    PQfreemem(quoted);
    free(body);
    free(text);
    return ok;
}

/* Inserts rows from..to-1, which have the same columns. If a row fails, bisects the range, and
 * inserts small ranges row by row. Returns false on an error that no row caused. */
static bool insert_range(struct postgres_batch *w, const char *sql, size_t from, size_t to)
{
    char first[24], end[24];
    const char *const range[] = {first, end};
    snprintf(first, sizeof first, "%zu", from);
    snprintf(end, sizeof end, "%zu", to);
    if (!database_execute(w->u, "SAVEPOINT sluice")) {
        return false;
    }
    PGresult *r = database_query(w->u, sql, 2, range);
    PQclear(r);
    if (r != NULL) {
        return database_execute(w->u, "RELEASE SAVEPOINT sluice");
    }
    if (!is_row_error(w->u->state) || !database_execute(w->u, "ROLLBACK TO SAVEPOINT sluice") ||
        !database_execute(w->u, "RELEASE SAVEPOINT sluice")) {
        return false;
    }
    size_t half = from + (to - from) / 2;
    return to - from <= ROW_BY_ROW_MAX
               ? insert_singly(w, sql, from, to)
               : insert_range(w, sql, from, half) && insert_range(w, sql, half, to);
}

static bool read_refusals(struct postgres_batch *w)
{
    PGresult *r = database_query(
        w->u, "SELECT n, state, reason FROM pg_temp.sluice_rows WHERE state IS NOT NULL", 0, NULL);
    for (int i = 0; r != NULL && i < PQntuples(r); i++) {
        size_t row = strtoul(PQgetvalue(r, i, 0), NULL, 10);
        sluice_assert(row < w->n);
        sink_set_outcome(w->b, w->rows[row].record, 1, SINK_REFUSED,
                         sink_format_message(w->b, "%s", PQgetvalue(r, i, 1)),
                         sink_format_message(w->b, "%s", PQgetvalue(r, i, 2)));
    }
    PQclear(r);
    return r != NULL;
}

/* Sets a bit in `fields` for each column for which the document has a value. Returns false if there
 * is none. */
static bool find_fields(const struct pg_table *t, json_t *document, uint8_t *fields)
{
    bool any = false;
    for (size_t i = 0; i < t->n; i++) {
        const struct pg_column *c = &t->v[i];
        if (c->path != NULL ? document_field(document, c->path) != NULL
                            : json_object_get(document, c->name) != NULL) {
            fields[i / 8] |= (uint8_t)(1 << i % 8);
            any = true;
        }
    }
    return any;
}

static void make_rows(struct postgres_batch *w, const struct progress_marker *m)
{
    size_t bytes = (w->t->n + 7) / 8;
    w->rows = xcalloc(w->b->n, sizeof *w->rows);
    w->fields = xcalloc(w->b->n, bytes);
    for (size_t i = 0; i < w->b->n; i++) {
        struct pg_row *row = &w->rows[w->n];
        *row = (struct pg_row){.record = i, .fields = w->fields + w->n * bytes};
        if (written_before(m, w->b, &w->b->v[i])) {
            continue;
        }
        json_t *document = document_read(&w->b->v[i], &row->text, &row->len);
        if (document == NULL) {
            sink_set_outcome(w->b, i, 1, SINK_REFUSED, "NoDocument",
                             "the record is no JSON object");
        } else if (!find_fields(w->t, document, row->fields)) {
            sink_set_outcome(w->b, i, 1, SINK_REFUSED, "NoColumns",
                             "no field of the record is a column of the table");
        } else {
            w->n++;
        }
        json_decref(document);
    }
    table_sort(w->t, w->rows, w->n);
}

/* Copies the rows' JSON into the temporary table, in COPY's text format. Returns false on
 * failure. */
static bool copy_rows(struct postgres_batch *w)
{
    size_t capacity = 0, len = 0;
    for (size_t i = 0; i < w->n; i++) {
        capacity += 2 * w->rows[i].len + 24;
    }
    char *data = xmalloc(++capacity);
    for (size_t i = 0; i < w->n; i++) {
        len += (size_t)snprintf(data + len, capacity - len, "%zu\t", i);
        for (size_t k = 0; k < w->rows[i].len; k++) {
            char c = w->rows[i].text[k];
            if (c == '\n' || c == '\r' || c == '\t') {
                c = ' '; /* valid JSON has these characters only between tokens */
            } else if (c == '\\') {
                data[len++] = '\\';
            }
            data[len++] = c;
        }
        data[len++] = '\n';
    }
    bool ok =
        database_execute(w->u, "CREATE TEMPORARY TABLE IF NOT EXISTS sluice_rows (n int PRIMARY "
                               "KEY, doc text, state text, reason text) ON COMMIT DELETE ROWS") &&
        database_copy(w->u, "COPY pg_temp.sluice_rows (n, doc) FROM STDIN", data, len);
    free(data);
    return ok;
}

static bool insert_all(struct postgres_batch *w)
{
    size_t bytes = (w->t->n + 7) / 8;
    bool ok = true;
    for (size_t from = 0, to; from < w->n && ok; from = to) {
        for (to = from + 1;
             to < w->n && memcmp(w->rows[from].fields, w->rows[to].fields, bytes) == 0;) {
            to++;
        }
        char *sql = table_insert(w->t, w->u->c, w->rows[from].fields);
        ok = insert_range(w, sql, from, to);
        free(sql);
    }
    return ok && read_refusals(w);
}

/* ---- a batch ---- */

static bool write_batch(struct postgres_sink *p, struct database_session *u, struct sink_batch *b,
                        const struct pg_table *t)
{
    struct progress_marker m = {.n_refused = 0};
    struct postgres_batch w = {.u = u, .b = b, .t = t};
    snprintf(m.delivery, MARKER_KEY_SIZE, "%.128s %s", b->job, p->job_id);
    snprintf(m.shard, MARKER_KEY_SIZE, "%.128s %llu %u", b->stream,
             (unsigned long long)b->created_s, b->shard);
    bool ok = database_execute(u, "BEGIN") &&
              database_execute(u, "SET CONSTRAINTS ALL IMMEDIATE") && marker_lock(u, t, &m);
    if (ok) {
        make_rows(&w, &m);
        ok = (w.n == 0 || (copy_rows(&w) && insert_all(&w))) && marker_save(u, t, &m, b) &&
             database_execute(u, "COMMIT");
    }
    free(m.refused);
    free(w.rows);
    free(w.fields);
    return ok;
}

static void postgres_write(void *sink, struct sink_batch *b)
{
    static const char undefined_table[] = "42P01";
    struct postgres_sink *p = sink;
    struct database_session u;
    struct pg_table t;
    if (!database_begin(p->database, b->cancel, &u)) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "connection",
                         sink_format_message(b, "%s", u.error));
        return;
    }
    bool ok = pg_table_describe(&u, p->settings, &t);
    if (ok) {
        ok = write_batch(p, &u, b, &t);
        if (!ok && strcmp(u.state, undefined_table) == 0 && database_execute(&u, "ROLLBACK")) {
            PGresult *r =
                marker_query(&u, &t,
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
        sink_set_outcome(b, 0, b->n, SINK_RETRY,
                         u.state[0] != '\0' ? sink_format_message(b, "%s", u.state) : "connection",
                         sink_format_message(b, "%s", u.error));
    }
    if (!u.lost && PQtransactionStatus(u.c) != PQTRANS_IDLE) {
        database_execute(&u, "ROLLBACK");
    }
    database_end(&u);
}

const struct sink sink_postgres = {.kind = SLUICE__CONNECTION__KIND__POSTGRES,
                                   .open = postgres_open,
                                   .write = postgres_write,
                                   .close = postgres_close,
                                   .failure = "postgres-failed"};
