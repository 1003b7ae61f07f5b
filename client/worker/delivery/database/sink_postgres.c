/* sink_postgres.c: writes the documents of records as rows of a PostgreSQL table, exactly once.
 *
 * Each batch is one transaction:
 *
 * - Lock the shard's progress marker (table_marker.h), and skip what is already written.
 * - Compare it with its receipt (table_receipts.h).
 * - Copy new records straight into the table while that is possible (table_copy.h).
 * - Turn the other records into rows (table_rows.h).
 * - Insert, update or delete them in their order (table_insert.h).
 * - Update the marker and commit. Then store the receipt.
 *
 * A retry after a crash, or after a COMMIT without a response, therefore changes nothing. Only the
 * refused records are tried again, to recover their reasons. */
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/database/database.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/delivery/database/table_copy.h"
#include "client/worker/delivery/database/table_insert.h"
#include "client/worker/delivery/database/table_keys.h"
#include "client/worker/delivery/database/table_marker.h"
#include "client/worker/delivery/database/table_mirror.h"
#include "client/worker/delivery/database/table_receipts.h"
#include "client/worker/delivery/database/table_source.h"
#include "client/worker/delivery/database/table_statement.h"
#include "client/worker/delivery/database/table_truncate.h"
#include "client/worker/delivery/database/table_types.h"
#include "proto/base.h"
#include "proto/message.h"
#include "proto/util/err.h"

/* A rejected COPY wastes work and leaves an error in the server's log, so these many batches after
 * it do not try one. */
enum { COPY_PAUSE_BATCHES = 16 };

static const char undefined_table[] = "42P01";

/* What a delivery does with its table. */
struct postgres_mode {
    bool takes_changes;
    bool deletes;
    bool keeps_first;     /* as in struct pg_table */
    bool mirrors, alters; /* see table_mirror.h */
    struct pg_source source;
};

struct postgres_sink {
    struct postgres_mode mode;
    struct database *database;
    Sluice__DeliveryTable *settings;
    char job_id[33];
    uint32_t destination;  /* as in struct receipt */
    atomic_int copy_pause; /* batches until COPY is tried again */
};

/* One call of write(). */
struct postgres_call {
    struct postgres_sink *sink;
    struct pg_receipts receipts;
    struct delivery_progress saved; /* the marker that the transaction has written */
};

static struct postgres_mode choose_mode(const Sluice__Delivery *d)
{
    bool mirrors =
        delivery_reads_changes(d) && delivery_mirrors(d) && d->table->upsert_key[0] == '\0';
    return (struct postgres_mode){
        .takes_changes = delivery_reads_changes(d),
        .deletes = delivery_applies_deletes(d),
        .keeps_first = d->mode == SLUICE__DELIVERY__MODE__APPEND || delivery_is_from_aws(d),
        .mirrors = mirrors,
        .alters = mirrors && d->table->n_columns == 0 && d->table->key_column[0] == '\0' &&
                  !delivery_transforms(d),
        .source = {.is_mirror = delivery_mirrors(d), .transforms = delivery_transforms(d)}};
}

static bool describe_table(struct database_session *u, const Sluice__DeliveryTable *settings,
                           struct postgres_mode mode, const struct sink_batch *b,
                           struct pg_table *out)
{
    if (mode.mirrors) {
        return pg_mirror_describe(u, settings, mode.alters, mode.source.job_id, b, out);
    }
    if (mode.deletes && !mode.takes_changes) {
        return pg_source_describe(u, settings, &mode.source, b, out);
    }
    bool ok = pg_table_describe(u, settings, mode.takes_changes, out);
    out->keeps_first = mode.keeps_first;
    return ok;
}

static bool postgres_deletes_by_key(const void *sink)
{
    return ((const struct postgres_sink *)sink)->mode.deletes;
}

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
        err_set(err, c == NULL ? "the PostgreSQL connection does not exist: create it with 'sluice "
                                 "connection create'"
                               : "the delivery specifies no table");
        return NULL;
    }
    struct postgres_sink *p = xcalloc(1, sizeof *p);
    p->mode = choose_mode(o->delivery);
    p->mode.source.job = o->job;
    p->mode.source.job_id = p->job_id;
    p->destination = receipt_hash_destination(c->name, table->name);
    p->settings = message_clone(&table->base);
    *hex_write(p->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    p->database = database_open_writer(c, err);
    if (p->database == NULL) {
        postgres_close(p);
        return NULL;
    }
    return p;
}

/* ---- a batch ---- */

/* Copies the first *copied records, if no earlier attempt wrote them. Returns false on failure. */
static bool copy_new_records(struct postgres_sink *p, struct database_session *u,
                             struct pg_rows *rows, const struct pg_marker *m, size_t *copied)
{
    *copied = 0;
    if (atomic_load(&p->copy_pause) > 0) {
        atomic_fetch_sub(&p->copy_pause, 1);
        return true;
    }
    size_t n = 0;
    while (n < rows->batch->n && pg_marker_get_outcome(m, rows->batch, n) == SINK_RETRY) {
        n++;
    }
    enum pg_copy_result result = pg_copy_records(u, rows, n, copied);
    if (result == PG_COPY_REJECTED) {
        atomic_store(&p->copy_pause, COPY_PAUSE_BATCHES);
    }
    return result != PG_COPY_FAILED;
}

/* Writes the records that the marker leaves to be written, and all from `repeat_from` on. Returns
 * false on failure. */
static bool write_records(struct postgres_sink *p, struct database_session *u, struct sink_batch *b,
                          struct pg_table *t, const struct pg_marker *m, size_t repeat_from)
{
    struct pg_rows rows;
    pg_rows_init(&rows, t, b);
    size_t copied = 0;
    struct source_position truncated = m->truncated;
    bool ok = (truncated.offset != 0 || copy_new_records(p, u, &rows, m, &copied)) &&
              (copied == b->n || pg_keys_load(u, t));
    sink_set_outcome(b, 0, b->n, SINK_WRITTEN, NULL, NULL);
    for (size_t i = copied; ok && i < b->n; i++) {
        enum sink_outcome known = pg_marker_get_outcome(m, b, i);
        bool writes = known == SINK_RETRY || i >= repeat_from;
        if (writes && pg_truncate_covers(&truncated, &b->v[i])) {
            continue; /* it counts as written, and then removed */
        }
        if (writes && sink_is_truncate(&b->v[i]) && b->v[i].decoding->position.offset != 0) {
            truncated = b->v[i].decoding->position;
        }
        if (writes) {
            pg_rows_add_record(&rows, i);
        } else if (known == SINK_DUPLICATE) {
            pg_mark_duplicate(b, i);
        }
    }
    ok = ok && pg_insert_rows(u, &rows);
    pg_rows_deinit(&rows);
    return ok;
}

/* Returns the first record that an earlier attempt wrote and that follows one which only this
 * attempt wrote. Returns b->n if there is none. */
static size_t find_overtaken(const struct sink_batch *b, const struct pg_marker *m)
{
    bool written_now = false;
    for (size_t i = 0; i < b->n; i++) {
        bool tried = pg_marker_get_outcome(m, b, i) == SINK_RETRY;
        if (written_now && !tried) {
            return i;
        }
        written_now = written_now || (tried && b->v[i].outcome == SINK_WRITTEN);
    }
    return b->n;
}

/* Begins a transaction, and writes the batch and its marker in it. Returns false on failure. */
static bool write_uncommitted(struct postgres_call *c, struct database_session *u,
                              struct sink_batch *b, struct pg_table *t)
{
    struct postgres_sink *p = c->sink;
    struct pg_marker m = {0};
    struct source_position truncated = {0};
    bool may_truncate = p->mode.takes_changes && p->mode.deletes;
    bool ok = database_execute(u, "BEGIN") &&
              database_execute(u, "SET CONSTRAINTS ALL IMMEDIATE") &&
              (!may_truncate || pg_truncate_lock(u, t, p->job_id, b, &truncated)) &&
              pg_marker_lock(u, t, p->job_id, b, &m) &&
              pg_receipts_check_batch(u, t, &c->receipts, b, &m);
    m.truncated = truncated;
    ok = ok && (m.refused.n == 0 || database_execute(u, "SAVEPOINT sluice_batch")) &&
         write_records(p, u, b, t, &m, b->n);
    /* A change that was refused before may succeed now. It must not win over later ones, so those
     * are then repeated. */
    size_t overtaken = ok && t->keeps_order ? find_overtaken(b, &m) : b->n;
    if (overtaken < b->n) {
        ok = database_execute(u, "ROLLBACK TO SAVEPOINT sluice_batch") &&
             write_records(p, u, b, t, &m, overtaken);
    }
    ok = ok && (!may_truncate || pg_truncate_save(u, &m, b)) && pg_marker_save(u, &m, b, &c->saved);
    pg_marker_free(&m);
    return ok;
}

/* Undoes the transaction if a record was refused, and writes only the records up to that one. An
 * earlier one may then be refused, if only a later change of its key had hidden its fault. Returns
 * false on failure. */
static bool stop_at_refusal(struct postgres_call *c, struct database_session *u,
                            struct sink_batch *b, struct pg_table *t)
{
    size_t n = b->n;
    bool ok = true;
    for (size_t i = 0; ok && i + 1 < b->n;) {
        if (b->v[i++].outcome == SINK_REFUSED) {
            sink_set_outcome(b, i, n - i, SINK_RETRY, "EarlierRecordRefused", b->v[i - 1].message);
            b->n = i;
            i = 0;
            ok = database_execute(u, "ROLLBACK") && write_uncommitted(c, u, b, t);
        }
    }
    b->n = n;
    return ok;
}

/* Sets *widened if it has changed the table instead of writing the batch. */
static bool write_batch(struct postgres_call *c, struct database_session *u, struct sink_batch *b,
                        struct pg_table *t, bool *widened)
{
    const struct postgres_sink *p = c->sink;
    bool ok = pg_receipts_restore_start(u, t, &c->receipts, b) && write_uncommitted(c, u, b, t);
    if (!ok && strcmp(u->state, undefined_table) == 0) {
        ok = database_execute(u, "ROLLBACK") && pg_marker_create_table(u, t) &&
             write_uncommitted(c, u, b, t);
    }
    if (ok && t->keeps_order && b->retries_refused) {
        ok = stop_at_refusal(c, u, b, t);
    }
    ok = ok && pg_source_check_refusals(u, t, &p->mode.source, b);
    ok = ok && (!p->mode.alters || pg_types_widen(u, t, b, widened));
    return ok && (*widened || database_execute(u, "COMMIT"));
}

static bool save_receipt(const struct postgres_call *c, struct database_session *u,
                         const struct sink_batch *b)
{
    char err[ERR_MAX];
    return receipt_save_batch(c->receipts.loaded->job, c->sink->destination, b, &c->saved, err) ||
           database_fail(u, "58000", "%s", err);
}

static void write_in_session(struct postgres_call *c, struct sink_batch *b)
{
    struct postgres_sink *p = c->sink;
    struct database_session u;
    struct pg_table t;
    if (!database_begin(p->database, b->cancel, &u)) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "connection",
                         sink_format_message(b, "%s", u.error));
        return;
    }
    bool ok = true;
    for (bool widened = true; ok && widened;) {
        widened = false;
        if (describe_table(&u, p->settings, p->mode, b, &t)) {
            ok = write_batch(c, &u, b, &t, &widened);
            pg_table_free(&t);
        } else {
            ok = strcmp(u.state, DATABASE_STATE_NO_TABLE_YET) == 0; /* there is nothing to delete */
        }
    }
    if (ok && save_receipt(c, &u, b)) {
        sink_warn_of_duplicates(b);
    } else {
        sink_set_outcome(b, 0, b->n, SINK_RETRY,
                         u.state[0] != '\0' ? sink_format_message(b, "%s", u.state) : "connection",
                         sink_format_message(b, "%s", u.error));
    }
    if (!u.lost && PQtransactionStatus(u.c) != PQTRANS_IDLE) {
        database_execute(&u, "ROLLBACK");
    }
    database_end(&u);
}

static void postgres_write(void *sink, struct sink_batch *b)
{
    struct postgres_sink *p = sink;
    struct receipts loaded = {.job = p->mode.source.job, .run = b->run};
    struct postgres_call c = {.sink = p, .receipts = {&loaded, p->job_id, p->destination}};
    char err[ERR_MAX];
    if (b->repaired != NULL || receipts_load_shard(&loaded, b->shard, b->created_s, err)) {
        write_in_session(&c, b);
    } else {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "58000", sink_format_message(b, "%s", err));
    }
    receipts_free(&loaded);
}

/* The marker prevents duplicates, and a new mode is often meant to get the batch going. */
static bool postgres_continues(const Sluice__Delivery *before, const Sluice__Delivery *now)
{
    Sluice__Delivery other = *before;
    other.mode = now->mode;
    return message_equals(&other.base, &now->base);
}

/* ---- changes of the source, and lost commits ---- */

/* Begins a session, and describes the table. A missing table has no columns. */
static bool begin_with_table(struct postgres_sink *p, const atomic_bool *cancel,
                             struct database_session *u, struct pg_table *t, char err[ERR_MAX])
{
    *t = (struct pg_table){0};
    if (!database_begin(p->database, cancel, u)) {
        return err_fail(err, "%s", u->error);
    }
    if (pg_table_describe(u, p->settings, p->mode.takes_changes, t) ||
        strcmp(u->state, undefined_table) == 0) {
        return true;
    }
    err_set(err, "%s", u->error);
    database_end(u);
    return false;
}

static json_t *postgres_list_columns(void *sink, const atomic_bool *cancel, char err[ERR_MAX])
{
    struct database_session u;
    struct pg_table t;
    if (!begin_with_table(sink, cancel, &u, &t, err)) {
        return NULL;
    }
    json_t *columns = t.n > 0 ? pg_types_list_columns(&t) : json_array();
    pg_table_free(&t);
    database_end(&u);
    return columns;
}

static bool postgres_empty(void *sink, const struct sink_batch *b, char err[ERR_MAX])
{
    struct postgres_sink *p = sink;
    struct database_session u;
    struct pg_table t;
    if (!begin_with_table(p, b->cancel, &u, &t, err)) {
        return false;
    }
    bool ok = t.n == 0 || pg_marker_empty_table(&u, &t, p->job_id, b) ||
              err_fail(err, "cannot empty table %s: %s", t.name, u.error);
    pg_table_free(&t);
    database_end(&u);
    return ok && receipts_save_run(p->mode.source.job, RECEIPTS_EMPTIED_KEY, b->run, err);
}

/* Fails on a standby. The database may be from before a mirror created its table. */
static bool locate_markers(const struct postgres_sink *p, struct database_session *u,
                           struct pg_table *t)
{
    if (!pg_receipts_check_primary(u)) {
        return false;
    }
    if (t->n == 0) {
        t->marker_table = pg_marker_name_table(u, p->settings->name);
    }
    return t->marker_table != NULL;
}

static bool postgres_list_markers(void *sink, const struct sink_batch *b, struct receipts *out,
                                  char err[ERR_MAX])
{
    struct postgres_sink *p = sink;
    struct database_session u;
    struct pg_table t;
    if (!begin_with_table(p, b->cancel, &u, &t, err)) {
        return false;
    }
    bool ok = (locate_markers(p, &u, &t) && (pg_marker_list_all(&u, &t, p->job_id, b, out) ||
                                             strcmp(u.state, undefined_table) == 0)) ||
              err_fail(err, "%s", u.error);
    pg_table_free(&t);
    database_end(&u);
    return ok;
}

static bool postgres_compare_receipts(void *sink, const struct sink_batch *b, struct receipts *all,
                                      char err[ERR_MAX])
{
    struct postgres_sink *p = sink;
    const struct pg_receipts r = {all, p->job_id, p->destination};
    struct database_session u;
    struct pg_table t;
    if (!begin_with_table(p, b->cancel, &u, &t, err)) {
        return false;
    }
    bool ok = locate_markers(p, &u, &t) &&
              (pg_receipts_compare(&u, &t, &r, b) || strcmp(u.state, undefined_table) == 0);
    bool is_lost = false;
    for (size_t i = 0; i < all->n; i++) {
        is_lost |= all->v[i].is_lost;
    }
    ok = (ok && (!is_lost || t.n == 0 || pg_receipts_restore_start(&u, &t, &r, b))) ||
         err_fail(err, "%s", u.error);
    pg_table_free(&t);
    database_end(&u);
    return ok;
}

/* ---- testing ---- */

/* Checks the privileges for the temporary tables and for the markers. */
static bool check_privileges(struct database_session *u, const struct pg_table *t)
{
    static const char sql[] =
        "SELECT CASE WHEN NOT has_database_privilege(current_database(), 'TEMPORARY')"
        " THEN 'TEMPORARY on the database'"
        " WHEN m IS NULL AND NOT has_schema_privilege(relnamespace, 'CREATE')"
        " THEN 'CREATE on the schema, for ' || $2"
        " WHEN NOT (has_table_privilege(m, 'SELECT') AND has_table_privilege(m, 'INSERT')"
        " AND has_table_privilege(m, 'UPDATE')) THEN 'SELECT, INSERT and UPDATE on ' || $2 END"
        " FROM pg_class, to_regclass($2::text) m WHERE oid = to_regclass($1)";
    const char *const names[] = {t->name, t->marker_table};
    PGresult *r = database_query(u, sql, 2, names);
    bool ok = r != NULL && (PQntuples(r) == 0 || PQgetisnull(r, 0, 0) ||
                            database_fail(u, "42501", "the user needs %s", PQgetvalue(r, 0, 0)));
    PQclear(r);
    return ok;
}

static bool run_probe(struct database_session *u, const struct pg_table *t, enum pg_probe kind)
{
    char *probe = pg_statement_probe(t, kind);
    bool ok = database_execute(u, probe);
    free(probe);
    return ok;
}

static bool check_table(struct database_session *u, const Sluice__Delivery *d)
{
    struct pg_table t;
    if (!describe_table(u, d->table, choose_mode(d), NULL, &t)) {
        return false;
    }
    bool ok = pg_keys_load(u, &t) && run_probe(u, &t, PG_PROBE_INSERT) &&
              (!t.emulates_upsert || run_probe(u, &t, PG_PROBE_UPDATE)) &&
              (!t.deletes || run_probe(u, &t, PG_PROBE_DELETE)) && check_privileges(u, &t);
    pg_table_free(&t);
    return ok;
}

static enum sink_test_result postgres_test(const struct sink_options *o, const atomic_bool *cancel,
                                           char message[ERR_MAX])
{
    return database_test(o, cancel, check_table, message);
}

const struct sink sink_postgres = {.kind = SLUICE__CONNECTION__KIND__POSTGRES,
                                   .open = postgres_open,
                                   .write = postgres_write,
                                   .close = postgres_close,
                                   .deletes_by_key = postgres_deletes_by_key,
                                   .list_columns = postgres_list_columns,
                                   .empty = postgres_empty,
                                   .compare_receipts = postgres_compare_receipts,
                                   .list_markers = postgres_list_markers,
                                   .continues = postgres_continues,
                                   .test = postgres_test,
                                   .failure = "postgres-failed",
                                   .reserved_field = "id",
                                   .orders_truncates = true,
                                   .takes_json_as_string = true};
