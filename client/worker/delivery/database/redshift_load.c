/* redshift_load.c: see redshift_load.h. */
#include "client/worker/delivery/database/redshift_load.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/records/batch.h"
#include "client/worker/delivery/objects/compress.h"
#include "client/worker/delivery/records/document.h"
#include "client/worker/delivery/database/progress.h"
#include "client/worker/delivery/database/redshift_decimals.h"
#include "client/worker/delivery/receipts.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/crc32c.h"

enum {
    MARKER_KEY_SIZE = 256,
    POSITION_SIZE = 40,
    /* Each rejected row costs a load of the whole batch. The list of them must fit in a marker. */
    REJECTED_MAX = 25,
    REJECTED_LIST_SIZE = 1024
};

/* ---- progress markers ---- */

struct redshift_marker {
    bool loaded; /* this batch is loaded, or a later one, which means that the shard was lost */
    /* the batch's records that Redshift rejected, as " OFFSET.SUB " each */
    char rejected[REJECTED_LIST_SIZE];
    char scales[REJECTED_LIST_SIZE]; /* those that have refused records (redshift_decimals.h) */
    /* The latest batch, which a restore may have put ahead of this one. */
    struct delivery_progress progress;
    char progress_rejected[REJECTED_LIST_SIZE];
};

/* One call of write(). */
struct redshift_load {
    struct redshift_sink *r;
    struct sink_batch *b;
    struct database_session u;
    bool splits_documents;
    bool accepts_skips; /* the load is committed even if MAXERROR skips rows */
    char *key;          /* of the object that has the whole batch */
    char delivery[MARKER_KEY_SIZE], shard[MARKER_KEY_SIZE], rejected_shard[MARKER_KEY_SIZE];
    char scales_shard[MARKER_KEY_SIZE], scales[REJECTED_LIST_SIZE];
    char run_shard[MARKER_KEY_SIZE];
    char planned[24], upto[24], saved_upto[24];
    struct redshift_marker marker;
    struct receipts receipts;
    struct delivery_progress committed;        /* the marker's progress after the load */
    size_t rejected[REJECTED_MAX], n_rejected; /* indexes of records */
    /* the staged object, and for each record the number of its last line there; 0: not staged */
    char *staged_key;
    size_t *last_line, n_lines;
};

/* Runs a statement on the table of progress markers, whose name replaces the %s in `format`.
 * Returns the result, or NULL on failure. */
static PGresult *marker_query(struct database_session *u, const struct redshift_sink *r,
                              const char *format, int n, const char *const *values)
{
    char *sql = NULL;
    sluice_assert(asprintf(&sql, format, r->marker_table) > 0);
    PGresult *result = database_query(u, sql, n, values);
    free(sql);
    return result;
}

static bool marker_execute(struct database_session *u, const struct redshift_sink *r,
                           const char *format, int n, const char *const *values)
{
    PGresult *result = marker_query(u, r, format, n, values);
    PQclear(result);
    return result != NULL;
}

static void format_position(const struct sink_record *record, char out[POSITION_SIZE])
{
    snprintf(out, POSITION_SIZE, " %llu.%u ", (unsigned long long)record->offset, record->sub);
}

/* The rows of the rejected records and of the run count only if they are of the latest batch,
 * because an older worker does not write the run. That row has "SUB/RUN/FROM/TIME". */
static bool read_progress(struct redshift_load *l, struct redshift_marker *m)
{
    enum { SHARD, PLANNED, UPTO, OBJECT };
    const char *const key[] = {l->delivery, l->shard, l->rejected_shard, l->run_shard};
    PGresult *rows = marker_query(&l->u, l->r,
                                  "SELECT shard, planned_ms, upto, object FROM %s WHERE "
                                  "delivery = $1 AND shard IN ($2, $3, $4) ORDER BY length(shard)",
                                  4, key);
    struct delivery_progress *p = &m->progress;
    for (int i = 0; i < PQntuples(rows); i++) {
        const char *shard = PQgetvalue(rows, i, SHARD), *object = PQgetvalue(rows, i, OBJECT);
        uint64_t planned_ms = strtoull(PQgetvalue(rows, i, PLANNED), NULL, 10);
        if (strcmp(shard, l->shard) == 0) {
            p->planned_ms = planned_ms;
            p->upto.offset = strtoull(PQgetvalue(rows, i, UPTO), NULL, 10);
        } else if (planned_ms == p->planned_ms && strcmp(shard, l->run_shard) == 0) {
            p->upto.sub = (uint32_t)strtoul(object, NULL, 10);
            progress_parse_run(object, p);
        } else if (planned_ms == p->planned_ms) {
            snprintf(m->progress_rejected, sizeof m->progress_rejected, "%s ", object);
        }
    }
    PQclear(rows);
    return rows != NULL;
}

/* Returns true if the record was loaded before a restore moved the checkpoint back, or by another
 * worker's repair. */
static bool was_loaded_earlier(const struct redshift_load *l, size_t i, const char *position)
{
    return (l->b->planned_ms > l->marker.progress.planned_ms || l->b->repaired != NULL) &&
           progress_covers(&l->marker.progress, l->b, i) &&
           strstr(l->marker.progress_rejected, position) == NULL;
}

static bool read_marker(struct redshift_load *l, struct redshift_marker *m)
{
    const char *const row[] = {l->delivery, l->shard,          l->planned,     l->upto,
                               l->key,      l->rejected_shard, l->scales_shard};
    PGresult *rows =
        marker_query(&l->u, l->r,
                     "SELECT shard, object FROM %s WHERE delivery = $1 AND "
                     "((shard IN ($6, $7) AND planned_ms = $3) OR"
                     " (shard = $2 AND (object = $5 OR (planned_ms >= $3 AND upto >= $4))))",
                     7, row);
    *m = (struct redshift_marker){.loaded = false};
    for (int i = 0; i < PQntuples(rows); i++) {
        if (strcmp(PQgetvalue(rows, i, 0), l->shard) == 0) {
            m->loaded = true;
        } else if (strcmp(PQgetvalue(rows, i, 0), l->scales_shard) == 0) {
            snprintf(m->scales, sizeof m->scales, "%s", PQgetvalue(rows, i, 1));
        } else {
            /* the server may have trimmed the last space */
            snprintf(m->rejected, sizeof m->rejected, "%s ", PQgetvalue(rows, i, 1));
        }
    }
    PQclear(rows);
    return rows != NULL && read_progress(l, m);
}

static void format_marker_keys(struct redshift_load *l, const struct sink_batch *b,
                               uint64_t created_s, uint32_t shard)
{
    snprintf(l->delivery, MARKER_KEY_SIZE, "%.128s %s", b->job, l->r->job_id);
    snprintf(l->shard, MARKER_KEY_SIZE, "%.128s %llu %u", b->stream, (unsigned long long)created_s,
             shard);
    snprintf(l->rejected_shard, MARKER_KEY_SIZE, "%.200s rejected", l->shard);
    snprintf(l->scales_shard, MARKER_KEY_SIZE, "%.200s scales", l->shard);
    snprintf(l->run_shard, MARKER_KEY_SIZE, "%.200s run", l->shard);
}

/* A load would move the marker past lost records. Other shards need not precede this one. */
static bool check_receipt(struct redshift_load *l, const struct delivery_progress *marker)
{
    for (struct receipt *r = l->receipts.v; r < l->receipts.v + l->receipts.n; r++) {
        if (r->shard == l->b->shard && r->created_s == l->b->created_s) {
            receipt_set_found(r, l->r->destination, marker);
        }
    }
    return receipts_check_batch(&l->receipts, l->b, marker) ||
           database_fail(&l->u, "55000", RECEIPTS_LOST_FORMAT, l->r->table);
}

static bool replace_marker_row(struct redshift_load *l, const char *shard, const char *object)
{
    const char *const row[] = {l->delivery, shard, l->planned, l->saved_upto, object};
    return marker_execute(&l->u, l->r, "DELETE FROM %s WHERE delivery = $1 AND shard = $2", 2,
                          row) &&
           (object[0] == '\0' ||
            marker_execute(&l->u, l->r, "INSERT INTO %s VALUES ($1, $2, $3, $4, $5)", 5, row));
}

/* Adds the rejected records that follow the batch, so that the batches after it try them again. */
static void add_later_rejected(const struct redshift_load *l, struct strbuf *list)
{
    const struct sink_record *last = &l->b->v[l->b->n - 1];
    const struct record_position end = {last->offset, last->sub};
    char *rest = (char *)(uintptr_t)l->marker.progress_rejected, position[POSITION_SIZE];
    for (;;) {
        struct record_position at = {.offset = strtoull(rest, &rest, 10)};
        if (*rest != '.') {
            return;
        }
        at.sub = (uint32_t)strtoul(rest + 1, &rest, 10);
        if (record_position_compare(&at, &end) > 0) {
            format_position(&(struct sink_record){.offset = at.offset, .sub = at.sub}, position);
            strbuf_puts(list, position);
        }
    }
}

/* Adds the records that have failed before the load, as far as they fit. */
static void add_failed_records(const struct sink_batch *b, struct strbuf *list)
{
    char position[POSITION_SIZE];
    for (size_t i = 0; i < b->n_failed && list->len + POSITION_SIZE < REJECTED_LIST_SIZE; i++) {
        const struct sink_record *r = &b->failed[i].record;
        bool has_other_part = false;
        for (size_t k = 0; k < b->n; k++) {
            has_other_part |= b->v[k].offset == r->offset && b->v[k].sub == r->sub;
        }
        format_position(r, position);
        strbuf_puts(list, has_other_part ? " " : position);
    }
}

static bool save_marker(struct redshift_load *l)
{
    char position[POSITION_SIZE], list[REJECTED_LIST_SIZE] = "";
    memcpy(l->saved_upto, l->upto, sizeof l->upto);
    l->committed = l->marker.progress;
    if (!l->marker.loaded) {
        const struct delivery_progress next = progress_advance(&l->marker.progress, l->b, false);
        char run[PROGRESS_TEXT_SIZE], run_row[POSITION_SIZE + PROGRESS_TEXT_SIZE];
        l->committed = next;
        progress_format_run(&next, run);
        snprintf(run_row, sizeof run_row, "%u%s", next.upto.sub, run);
        snprintf(l->saved_upto, sizeof l->saved_upto, "%llu", (unsigned long long)next.upto.offset);
        struct strbuf out = strbuf_fixed(list, sizeof list);
        for (size_t i = 0; i < l->n_rejected; i++) {
            format_position(&l->b->v[l->rejected[i]], position);
            strbuf_puts(&out, position);
        }
        if (progress_covers(&l->marker.progress, l->b, l->b->n - 1)) {
            add_later_rejected(l, &out);
        } else {
            add_failed_records(l->b, &out);
        }
        return replace_marker_row(l, l->shard, l->key) &&
               (next.run == 0 || replace_marker_row(l, l->run_shard, run_row)) &&
               replace_marker_row(l, l->rejected_shard, list) &&
               (l->scales[0] == '\0' || replace_marker_row(l, l->scales_shard, l->scales));
    }
    /* Only records that were rejected before have been loaded now. */
    memcpy(list, l->marker.rejected, sizeof list);
    for (size_t i = 0; i < l->b->n; i++) {
        format_position(&l->b->v[i], position);
        char *at = l->last_line[i] > 0 ? strstr(list, position) : NULL;
        if (at != NULL) {
            memset(at, ' ', strlen(position));
        }
    }
    return l->n_lines == 0 || replace_marker_row(l, l->rejected_shard, list);
}

/* ---- staging ---- */

/* Adds a record to the object, and returns the number of its lines. */
static size_t add_lines(const struct redshift_load *l, const struct sink_record *record,
                        struct compressor *out, struct strbuf *scratch)
{
    size_t lines = 0;
    if (l->splits_documents) {
        struct document_iterator it = document_iterate(record->data, record->len);
        for (struct json_slice d; document_next(&it, &d); lines++) {
            char *line = strbuf_reserve(scratch, d.len + 1);
            line[document_copy(line, d.text, d.len)] = '\n';
            compressor_add(out, line, d.len + 1);
        }
        return lines;
    }
    const char *text = record->data;
    for (size_t i = 0; i + 1 < record->len; i++) {
        lines += text[i] == '\n';
    }
    compressor_add(out, text, record->len);
    if (record->len == 0 || text[record->len - 1] != '\n') {
        compressor_add(out, "\n", 1);
    }
    return lines + 1;
}

/* Sets last_line to 1 for the records that are still to be loaded, and names their object. Returns
 * an upper limit of its size, or 0 if there are no such records. */
static size_t select_records(struct redshift_load *l)
{
    size_t size = 0;
    uint32_t selection = 0;
    bool whole = !l->marker.loaded;
    for (size_t i = 0; i < l->b->n; i++) {
        const struct sink_record *record = &l->b->v[i];
        char position[POSITION_SIZE];
        format_position(record, position);
        l->last_line[i] = record->outcome == SINK_WRITTEN &&
                          (l->marker.loaded ? strstr(l->marker.rejected, position) != NULL
                                            : !was_loaded_earlier(l, i, position));
        if (l->last_line[i] > 0) {
            size += record->len + (l->splits_documents ? record->len / 2 : 0) + 1;
            selection = crc32c(selection, position, strlen(position));
        }
        whole = whole && l->last_line[i] > 0;
    }
    /* Different contents need different keys. COPY loads every object that begins with its key, so
     * they must differ before the end. */
    const char *slash = strrchr(l->key, '/'), *name = slash != NULL ? slash + 1 : l->key;
    struct strbuf key = {0};
    strbuf_add(&key, l->key, (size_t)(name - l->key));
    if (!whole) {
        strbuf_printf(&key, "part-%08x-", selection);
    }
    strbuf_puts(&key, name);
    free(l->staged_key);
    l->staged_key = strbuf_detach(&key);
    return size;
}

/* Uploads the records that are still to be loaded, if any. Returns false after setting every
 * record's outcome to SINK_RETRY. */
static bool stage_object(struct redshift_load *l)
{
    struct sink_batch *b = l->b;
    size_t size = select_records(l);
    l->n_lines = 0;
    if (size == 0) {
        return true;
    }
    struct compressor *p = compressor_open(l->r->compression, size, "");
    struct strbuf scratch = {0};
    for (size_t i = 0; i < b->n; i++) {
        if (l->last_line[i] > 0) {
            l->n_lines += add_lines(l, &b->v[i], p, &scratch);
            l->last_line[i] = l->n_lines;
        }
    }
    strbuf_free(&scratch);
    uint8_t *data;
    struct s3_object object = {.bucket = l->r->bucket, .key = l->staged_key, .cancel = b->cancel};
    struct s3_error refusal = {.code = ""};
    compressor_close(p, &data, &object.len);
    object.data = data;
    int e = s3_put(l->r->s3, &object, &refusal);
    free(data);
    if (e != 0) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, sink_format_message(b, "%s", refusal.code),
                         sink_format_message(b, "staging in bucket '%s': %s: %s", l->r->bucket,
                                             refusal.code, refusal.message));
    }
    return e == 0;
}

/* ---- loading ---- */

/* Writes the keyword and the value as an SQL literal. Returns false if that cannot be quoted. */
static bool write_clause(FILE *sql, PGconn *c, const char *keyword, const char *value)
{
    char *literal = PQescapeLiteral(c, value, strlen(value));
    if (literal != NULL) {
        fprintf(sql, " %s %s", keyword, literal);
        explicit_bzero(literal, strlen(literal));
    }
    PQfreemem(literal);
    return literal != NULL;
}

/* A server's error may quote the statement, and is shown to users who may not read the secret. The
 * message may be cut in the middle of the secret, so its first characters are searched for. */
static void redact_secret(char *message, const char *secret)
{
    enum { MATCH = 4 };
    size_t n = strnlen(secret, MATCH);
    char *at = n > 0 ? memmem(message, strlen(message), secret, n) : NULL;
    if (at != NULL) {
        memset(at, '*', n);
        explicit_bzero(at + n, strlen(at + n));
    }
}

/* Runs COPY for the staged object. The extended protocol allows only one statement, so the user's
 * options cannot inject another. Returns false on failure. */
static bool run_copy(struct redshift_sink *r, struct database_session *u, const char *key)
{
    char *path = NULL;
    sluice_assert(asprintf(&path, "s3://%s/%s", r->bucket, key) > 0);
    /* A fixed buffer leaves no copy of the secret behind. Quoting at most doubles a value. */
    size_t size = 160 + strlen(r->table) + strlen(r->columns) + strlen(r->options) +
                  2 * (strlen(path) + strlen(r->region)) +
                  (r->secret != NULL ? 2 * (strlen(r->key_id) + strlen(r->secret)) : 0) +
                  (r->session_token != NULL ? 2 * strlen(r->session_token) : 0);
    char *sql = xcalloc(1, size);
    FILE *out = fmemopen(sql, size, "w");
    sluice_assert(out != NULL);
    setbuf(out, NULL);
    fprintf(out, "COPY %s%s", r->table, r->columns);
    bool ok =
        write_clause(out, u->c, "FROM", path) &&
        (r->secret == NULL || (write_clause(out, u->c, "ACCESS_KEY_ID", r->key_id) &&
                               write_clause(out, u->c, "SECRET_ACCESS_KEY", r->secret))) &&
        (r->session_token == NULL || write_clause(out, u->c, "SESSION_TOKEN", r->session_token)) &&
        (r->region[0] == '\0' || write_clause(out, u->c, "REGION", r->region));
    fprintf(out, " %s", r->options);
    fclose(out);
    ok = ok && database_execute(u, sql);
    if (!ok && r->secret != NULL) {
        redact_secret(u->error, r->secret);
    }
    if (!ok && r->session_token != NULL) {
        redact_secret(u->error, r->session_token);
    }
    explicit_bzero(sql, size);
    free(sql);
    free(path);
    return ok;
}

enum redshift_step { REDSHIFT_DONE, REDSHIFT_AGAIN };

/* Sets every record's outcome to SINK_RETRY, with the session's error. */
static enum redshift_step retry_batch(struct redshift_load *l)
{
    struct sink_batch *b = l->b;
    sink_set_outcome(b, 0, b->n, SINK_RETRY,
                     l->u.state[0] != '\0' ? sink_format_message(b, "%s", l->u.state)
                                           : "connection",
                     sink_format_message(b, "%s", l->u.error));
    return REDSHIFT_DONE;
}

enum load_error_field { LOAD_ERROR_LINE, LOAD_ERROR_COLUMN, LOAD_ERROR_REASON };

/* Returns the errors of the latest COPY from stl_load_errors, where Redshift keeps the details, or
 * NULL. Rolls back a transaction first. Keeps the session's error. */
static PGresult *query_load_errors(struct redshift_load *l)
{
    struct database_session lookup = l->u;
    PGresult *errors =
        PQtransactionStatus(lookup.c) == PQTRANS_IDLE || database_execute(&lookup, "ROLLBACK")
            ? database_query(&lookup,
                             "SELECT line_number, trim(colname), trim(err_reason) FROM "
                             "stl_load_errors WHERE query = pg_last_copy_id() AND "
                             "trim(filename) = left('s3://' || $1 || '/' || $2, 256) ORDER BY 1",
                             2, (const char *const[]){l->r->bucket, l->staged_key})
            : NULL;
    l->u.lost = lookup.lost;
    return errors;
}

/* Returns the index of the record that has the line of an error, or the batch's size. The search
 * starts at `from`. */
static size_t find_record(const struct redshift_load *l, const PGresult *errors, int row,
                          size_t from)
{
    long long line = strtoll(PQgetvalue(errors, row, LOAD_ERROR_LINE), NULL, 10);
    while (from < l->b->n && (line < 1 || l->last_line[from] < (size_t)line)) {
        from++;
    }
    return from;
}

/* Undoes the load, and refuses the records that it has rejected. Returns false if Redshift names no
 * record, or too many. */
static bool refuse_rejected_records(struct redshift_load *l)
{
    struct sink_batch *b = l->b;
    PGresult *errors = query_load_errors(l);
    size_t before = l->n_rejected, i = 0;
    for (int row = 0; row < PQntuples(errors) && (i = find_record(l, errors, row, i)) < b->n;
         row++) {
        if (b->v[i].outcome != SINK_WRITTEN) {
            continue;
        }
        bool full = l->n_rejected == REJECTED_MAX;
        database_fail(
            &l->u, "XX000", "%scolumn '%s': %s", full ? "too many records are rejected; " : "",
            PQgetvalue(errors, row, LOAD_ERROR_COLUMN), PQgetvalue(errors, row, LOAD_ERROR_REASON));
        if (full) {
            break;
        }
        l->rejected[l->n_rejected++] = i;
        sink_set_outcome(b, i, 1, SINK_REFUSED, "LoadError",
                         sink_format_message(b, "%s", l->u.error));
    }
    PQclear(errors);
    return l->n_rejected > before;
}

/* Sets *skipped to the number of lines that COPY has not loaded. Returns false on failure. */
static bool count_skipped_lines(struct redshift_load *l, size_t *skipped)
{
    PGresult *count = database_query(&l->u, "SELECT pg_last_copy_count()", 0, NULL);
    size_t loaded = PQntuples(count) > 0 ? strtoull(PQgetvalue(count, 0, 0), NULL, 10) : l->n_lines;
    *skipped = loaded < l->n_lines ? l->n_lines - loaded : 0;
    PQclear(count);
    return count != NULL;
}

/* Counts the records that a committed load has skipped as filtered. If Redshift does not name them,
 * other records stand in for them, which keeps the counts right. */
static void drop_skipped_records(struct redshift_load *l, size_t skipped)
{
    static const char reason[] = "MAXERROR made Redshift skip the record";
    struct sink_batch *b = l->b;
    PGresult *errors = query_load_errors(l);
    size_t i = 0, left = PQntuples(errors) > 0 ? 0 : skipped;
    for (int row = 0; row < PQntuples(errors) && (i = find_record(l, errors, row, i)) < b->n;
         row++) {
        sink_set_outcome(b, i, 1, SINK_DROPPED, "LoadError", reason);
    }
    for (i = 0; i < b->n && left > 0; i++) {
        if (l->last_line[i] > 0) {
            sink_set_outcome(b, i, 1, SINK_DROPPED, "LoadError", reason);
            left--;
        }
    }
    PQclear(errors);
    b->warning[0] = '\0'; /* only this one leads to the records */
    sink_warn(b, "MAXERROR made Redshift skip %zu of %zu lines of s3://%s/%s", skipped, l->n_lines,
              l->r->bucket, l->staged_key);
}

/* Stages and loads the records that l->marker leaves to be loaded. The upload precedes the lock,
 * which all shards share, so the marker is read again afterwards. */
static enum redshift_step load_records(struct redshift_load *l)
{
    struct database_session *u = &l->u;
    struct redshift_marker locked;
    if (!stage_object(l)) {
        return REDSHIFT_DONE;
    }
    if (!database_execute(u, "BEGIN") || !marker_execute(u, l->r, "LOCK %s", 0, NULL) ||
        !read_marker(l, &locked)) {
        return retry_batch(l);
    }
    if (locked.loaded != l->marker.loaded || strcmp(locked.rejected, l->marker.rejected) != 0 ||
        locked.progress.planned_ms != l->marker.progress.planned_ms) {
        database_fail(u, "40001", "another worker is loading the same records");
        return retry_batch(l);
    }
    if (l->n_lines > 0 && !run_copy(l->r, u, l->staged_key)) {
        return refuse_rejected_records(l) ? REDSHIFT_AGAIN : retry_batch(l);
    }
    size_t skipped = 0;
    if (l->n_lines > 0 && l->r->skips_errors && !count_skipped_lines(l, &skipped)) {
        return retry_batch(l);
    }
    if (skipped > 0 && !l->accepts_skips) {
        l->accepts_skips = !refuse_rejected_records(l);
        return u->lost ? retry_batch(l) : REDSHIFT_AGAIN;
    }
    if (!save_marker(l) || !database_execute(u, "COMMIT")) {
        return retry_batch(l);
    }
    if (skipped > 0) {
        drop_skipped_records(l, skipped);
    }
    char err[ERR_MAX];
    if (!receipt_save_batch(l->r->job, l->r->destination, l->b, &l->committed, err)) {
        database_fail(u, "58000", "%s", err);
        return retry_batch(l);
    }
    return REDSHIFT_DONE;
}

/* As an empty line, a tombstone would be one of the few rows that Redshift may reject. */
static void exclude_tombstones(struct sink_batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        if (sink_is_tombstone(&b->v[i]) && !sink_drop_tombstone(b, i)) {
            sink_set_outcome(b, i, 1, SINK_REFUSED, "NoDocument",
                             "the record is empty, and Redshift cannot apply delete records");
        }
    }
}

static void refuse_invalid_records(struct sink_batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        char err[ERR_MAX];
        if (b->v[i].outcome == SINK_WRITTEN && document_count(&b->v[i], err) == 0) {
            sink_set_outcome(b, i, 1, SINK_REFUSED, "NoDocument",
                             sink_format_message(b, "%s", err));
        }
    }
}

/* Refuses the records whose decimals COPY would truncate. Returns false, after setting the
 * outcomes, if the batch is not to be loaded now. */
static bool refuse_inexact_records(struct redshift_load *l)
{
    struct sink_batch *b = l->b;
    json_t *scales = NULL;
    if (l->marker.loaded) {
        scales = json_loads(l->marker.scales, 0, NULL);
    } else if (l->r->loads_documents && !l->r->rounds_decimals &&
               (scales = redshift_read_scales(l->r, &l->u)) == NULL) {
        /* COPY may still work, and reports a missing table or a lost connection itself */
        sink_warn(b, "decimals may be truncated: cannot read their scales: %s", l->u.error);
    }
    json_t *used = redshift_check_decimals(l->r, scales, b, l->accepts_skips && !l->marker.loaded);
    size_t len = json_object_size(used) > 0
                     ? json_dumpb(used, l->scales, sizeof l->scales - 1, JSON_COMPACT)
                     : 0;
    json_decref(used);
    json_decref(scales);
    /* A refused record that is retried must be loaded once the user has corrected the cause. */
    bool waits = len >= sizeof l->scales || (len > 0 && b->retries_refused && !l->marker.loaded);
    for (size_t i = 0; waits && i < b->n; i++) {
        if (b->v[i].outcome == SINK_WRITTEN) {
            sink_set_outcome(b, i, 1, SINK_RETRY, "InexactValue",
                             "not loaded, because other records have inexact decimals");
        }
    }
    return !waits;
}

static void load_batch(struct redshift_load *l)
{
    struct sink_batch *b = l->b;
    format_marker_keys(l, b, b->created_s, b->shard);
    snprintf(l->planned, sizeof l->planned, "%llu", (unsigned long long)b->planned_ms);
    snprintf(l->upto, sizeof l->upto, "%llu", (unsigned long long)b->v[b->n - 1].offset);
    if (!marker_execute(&l->u, l->r,
                        "CREATE TABLE IF NOT EXISTS %s (delivery varchar(256), shard varchar(256), "
                        "planned_ms bigint, upto bigint, object varchar(1024))",
                        0, NULL) ||
        !read_marker(l, &l->marker) || !check_receipt(l, &l->marker.progress)) {
        retry_batch(l);
        return;
    }
    receipts_continue_stopped_run(&l->receipts, b, &l->marker.progress);
    /* MAXERROR asks not to stop at a bad record, which a refusal without a failure target would. */
    l->accepts_skips = l->r->skips_errors && b->retries_refused;
    l->splits_documents = l->r->loads_documents && !l->accepts_skips;
    exclude_tombstones(b);
    if (l->splits_documents) {
        refuse_invalid_records(b);
    }
    if (!refuse_inexact_records(l)) {
        return;
    }
    l->last_line = xcalloc(b->n, sizeof *l->last_line);
    while (load_records(l) == REDSHIFT_AGAIN) {
    }
    free(l->last_line);
    free(l->staged_key);
}

void redshift_write(void *sink, struct sink_batch *b)
{
    struct redshift_load l = {.r = sink, .b = b};
    l.receipts = (struct receipts){.job = l.r->job, .run = b->run};
    struct object_name_input name = {.batch = b, .first = &b->v[0], .oldest_ms = b->v[0].time_ms};
    for (size_t i = 0; i < b->n; i++) {
        name.oldest_ms = min_u64(name.oldest_ms, b->v[i].time_ms);
    }
    char err[ERR_MAX] = "";
    l.key = object_names_make_key(l.r->names, &name, err);
    if (l.key == NULL) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "Staging", sink_format_message(b, "%s", err));
    } else if (b->repaired == NULL &&
               !receipts_load_shard(&l.receipts, b->shard, b->created_s, err)) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "58000", sink_format_message(b, "%s", err));
    } else if (!database_begin(l.r->database, b->cancel, &l.u)) {
        retry_batch(&l);
    } else {
        load_batch(&l);
        database_end(&l.u);
    }
    receipts_free(&l.receipts);
    free(l.key);
}

bool redshift_compare_receipts(void *sink, const struct sink_batch *b, struct receipts *all,
                               char err[ERR_MAX])
{
    struct redshift_load l = {.r = sink};
    if (!database_begin(l.r->database, b->cancel, &l.u)) {
        return err_fail(err, "%s", l.u.error);
    }
    bool ok = true;
    for (struct receipt *r = all->v; ok && r < all->v + all->n; r++) {
        struct redshift_marker m = {.loaded = false};
        format_marker_keys(&l, b, r->created_s, r->shard);
        /* The database may be from before the first load, which creates the table of markers. */
        ok = read_progress(&l, &m) || strcmp(l.u.state, "42P01") == 0 ||
             err_fail(err, "%s", l.u.error);
        receipt_set_found(r, l.r->destination, &m.progress);
    }
    database_end(&l.u);
    return ok;
}
