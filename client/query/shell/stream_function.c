/* stream_function.c: sluice_stream('orders'), the DuckDB table function that reads a stream.
 *
 * Each thread claims one shard after another. Only the columns that the statement needs are filled.
 * If a value does not fit an inferred column, the column is widened and the statement fails, so
 * that the caller can run it again. If it does not fit a declared column that the statement needs,
 * the statement fails. */
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/common/column_text.h"
#include "client/query/shell/columns.h"
#include "client/query/db/duckdb_api.h"
#include "client/query/shell/record_columns.h"
#include "client/query/shell/scan.h"
#include "client/query/shell/stream_decoding.h"
#include "client/query/shell/streams.h"
#include "client/query/shell/view_steps.h"
#include "client/query/db/vectors.h"
#include "proto/base.h"
#include "proto/record_extras.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum { THREADS_MAX = 16 };

/* Bind data: a snapshot of the table's columns for the duration of one statement. */
struct stream_bind_data {
    struct streams *streams;
    struct stream_table *table;
    const struct declared_columns *columns;
    struct declared_columns *inferred; /* owns `columns`, unless the table does */
    const struct metadata_column *metadata[METADATA_KINDS]; /* undeclared; they follow `columns` */
    size_t n_metadata;
    size_t n_hidden; /* the first of record_columns.h, which precede `columns` */
};

struct stream_scan_global {
    const struct stream_bind_data *bind_data;
    atomic_size_t next;
    uint64_t *wanted;  /* the indexes of the columns that the statement needs */
    size_t *wanted_at; /* index in the output chunk of each of them */
    size_t n_wanted;
    size_t n_skipped; /* further entries of both arrays, whose values are NULL */
    /* index in the output chunk of each metadata and built-in column; -1 if it is not needed */
    int64_t column[METADATA_KINDS + STREAM_COLUMNS + RECORD_COLUMNS];
    const int64_t *built_in; /* the part of `column` after the metadata columns */
};

struct stream_scan_local {
    const struct stream_bind_data *bind_data;
    struct sluice *handle;
    struct shard_reader *scan;
    struct stream_shard *shard;
    struct scan_end end;
    const struct scan_row *rows;
    int64_t n, at;
    struct record_reader *reader; /* opened with the first chunk */
    size_t next_row, n_rows;      /* of the record before `at` */
    bool failed;                  /* the needed columns could not be read from that record */
    uint32_t rows_at_offset;      /* rows so far of the aggregated or single record */
    bool has_warned;
    struct scan_decoder decoder; /* used if the table has formats */
    struct text_span data;       /* the JSON of the record before `at` */
};

/* global, because DuckDB's callbacks get no pointer to the function table */
static struct duckdb *api;

/* ---- columns ---- */

static void add_column(void *info, const char *name, int type)
{
    void *t = api->create_logical_type(type);
    api->bind_add_result_column(info, name, t);
    api->destroy_logical_type(&t);
}

static void add_metadata_columns(void *info, struct stream_bind_data *b)
{
    const Sluice__StreamColumns *own = b->columns->columns;
    for (size_t i = 0; i < METADATA_KINDS; i++) {
        const struct metadata_column *c = &metadata_columns[i];
        if ((b->streams->metadata >> i & 1) == 0 ||
            columns_contain(own->columns, own->n_columns, c->name)) {
            continue;
        }
        void *type = api->create_logical_type(c->type_id);
        if (strcmp(c->type, "JSON") == 0) {
            api->logical_type_set_alias(type, c->type);
        }
        api->bind_add_result_column(info, c->name, type);
        api->destroy_logical_type(&type);
        b->metadata[b->n_metadata++] = c;
    }
}

static void free_bind_data(void *p)
{
    struct stream_bind_data *b = p;
    declared_close(api, b->inferred);
    free(b);
}

static void bind_columns(void *info, size_t n_hidden)
{
    struct streams *s = api->bind_get_extra_info(info);
    void *value = api->bind_get_parameter(info, 0);
    char *name = api->get_varchar(value);
    struct stream_table *t = NULL;
    for (size_t i = 0; i < s->n_tables; i++) {
        t = strcmp(s->tables[i]->name, name) == 0 ? s->tables[i] : t;
    }
    api->free(name);
    api->destroy_value(&value);
    if (t == NULL) {
        api->bind_set_error(info, "there is no such stream");
        return;
    }
    struct stream_bind_data *b = xcalloc(1, sizeof *b);
    *b = (struct stream_bind_data){.streams = s, .table = t, .n_hidden = n_hidden};
    record_columns_bind(api, info, n_hidden);
    b->inferred = t->declared == NULL ? declared_infer(api, t) : NULL;
    b->columns = t->declared != NULL ? t->declared : b->inferred;
    char **names = columns_sql_names(b->columns->columns);
    for (size_t i = 0; names[i] != NULL; i++) {
        api->bind_add_result_column(info, names[i], b->columns->types[i].logical);
    }
    columns_free_names(names);
    add_metadata_columns(info, b);
    for (size_t i = 0; i < STREAM_COLUMNS; i++) {
        add_column(info, stream_columns[i],
                   i == STREAM_ARRIVAL_TIME ? DUCKDB_TIMESTAMP_TZ : DUCKDB_VARCHAR);
    }
    api->bind_set_bind_data(info, b, free_bind_data);
}

/* DuckDB reads the first column if it needs none, so that must be one that cannot fail. */
static void stream_bind(void *info)
{
    bind_columns(info, 1);
}

static void records_bind(void *info)
{
    bind_columns(info, RECORD_COLUMNS);
}

/* ---- scan state ---- */

static void free_global_state(void *p)
{
    struct stream_scan_global *a = p;
    free(a->wanted);
    free(a->wanted_at);
    free(a);
}

/* Records the declared columns that a scan needs, or skips those that the statement did not. */
static void apply_projection(struct stream_scan_global *a, struct declared_columns *declared)
{
    pthread_mutex_lock(&a->bind_data->streams->lock);
    declared->was_scanned = true;
    for (size_t i = a->n_wanted; i-- > 0;) {
        uint64_t column = a->wanted[i];
        size_t at = a->wanted_at[i];
        if (!declared->skips_unread) {
            declared->is_read[column] = true;
        } else if (!declared->is_read[column] &&
                   declared->format.columns[column].metadata == NULL) {
            size_t last = --a->n_wanted;
            a->wanted[i] = a->wanted[last];
            a->wanted_at[i] = a->wanted_at[last];
            a->wanted[last] = column;
            a->wanted_at[last] = at;
            a->n_skipped++;
        }
    }
    pthread_mutex_unlock(&a->bind_data->streams->lock);
}

static void init_global(void *info)
{
    const struct stream_bind_data *b = api->init_get_bind_data(info);
    struct stream_scan_global *a = xcalloc(1, sizeof *a);
    size_t n = api->init_get_column_count(info);
    size_t n_columns = b->columns->format.n;
    a->bind_data = b;
    a->built_in = a->column + b->n_metadata;
    a->wanted = xcalloc(n + 1, sizeof *a->wanted);
    a->wanted_at = xcalloc(n + 1, sizeof *a->wanted_at);
    memset(a->column, 0xff, sizeof a->column);
    for (size_t i = 0; i < n; i++) {
        uint64_t column = api->init_get_column_index(info, i);
        if (column < b->n_hidden) {
            a->column[b->n_metadata + STREAM_COLUMNS + column] = (int64_t)i;
            continue;
        }
        column -= b->n_hidden;
        if (column < n_columns) {
            a->wanted[a->n_wanted] = column;
            a->wanted_at[a->n_wanted++] = i;
        } else if (column - n_columns < ARRAY_LEN(a->column)) {
            /* otherwise DuckDB needs only the row count */
            a->column[column - n_columns] = (int64_t)i;
        }
    }
    if (b->inferred == NULL) {
        apply_projection(a, b->table->declared);
    }
    api->init_set_max_threads(info, min_u64(max_u64(b->table->n_shards, 1), THREADS_MAX));
    api->init_set_init_data(info, a, free_global_state);
}

static void free_local_state(void *p)
{
    struct stream_scan_local *o = p;
    if (o->scan != NULL) {
        scan_close(o->scan);
    }
    if (o->handle != NULL) {
        streams_release_connection(o->bind_data->streams, o->handle);
    }
    record_reader_close(o->reader);
    scan_decoder_deinit(&o->decoder);
    free(o);
}

static void init_local(void *info)
{
    const struct stream_bind_data *b = api->init_get_bind_data(info);
    struct stream_scan_local *o = xcalloc(1, sizeof *o);
    o->bind_data = b;
    o->decoder = (struct scan_decoder){.streams = b->streams, .table = b->table};
    if (streams_acquire_connection(b->streams, &o->handle) != 0) {
        api->init_set_error(info, "no connection to the cluster");
    }
    api->init_set_init_data(info, o, free_local_state);
}

/* ---- rows ---- */

static bool open_scan(struct stream_scan_local *o, struct sluice_position from, char err[ERR_MAX])
{
    const struct stream_table *t = o->bind_data->table;
    const struct scan_options options = {.stream = t->name,
                                         .shard = o->shard->shard,
                                         .open = o->shard->open,
                                         .is_partial = o->bind_data->streams->follows,
                                         .until_ms = t->range.until_ms,
                                         .has_steps = t->has_steps,
                                         .end = o->end,
                                         .from = from};
    int code = scan_open(o->handle, &options, &o->scan);
    if (code != 0) {
        err_set(err, "stream %s, shard %u: %s", t->name, o->shard->shard, sluice_error_text(code));
    }
    return code == 0;
}

/* Continues the scan of a view's table, if compaction has replaced rows of its last step. */
static bool extend_scan(struct stream_scan_local *o, char err[ERR_MAX])
{
    const struct sluice_position from = {.kind = SLUICE_AT_OFFSET, .offset = o->end.offset};
    return view_steps_confirm_end(o->handle, o->bind_data->table, &o->end, err) &&
           (o->end.offset == from.offset || open_scan(o, from, err));
}

/* Claims the next shard in range and opens a scan on it. Returns false if none is left, or on
 * failure, which fills err. */
static bool next_shard(struct stream_scan_local *o, struct stream_scan_global *all,
                       char err[ERR_MAX])
{
    const struct stream_table *t = o->bind_data->table;
    size_t i = atomic_fetch_add(&all->next, 1);
    while (i < t->n_shards && (t->shards[i].is_omitted || (t->range.shard != UINT32_MAX &&
                                                           t->range.shard != t->shards[i].shard))) {
        i = atomic_fetch_add(&all->next, 1);
    }
    if (i >= t->n_shards) {
        return false;
    }
    o->shard = &t->shards[i];
    o->shard->reached = 0;
    const struct sluice_position from = {.kind = t->resumes && o->shard->next > 0 ? SLUICE_AT_OFFSET
                                                 : t->range.from_ms > 0           ? SLUICE_AT_TIME
                                                                        : SLUICE_TRIM_HORIZON,
                                         .time_ms = t->range.from_ms,
                                         .offset = o->shard->next};
    o->decoder.next_offset = from.kind == SLUICE_TRIM_HORIZON ? 0 : UINT64_MAX;
    if (t->has_steps &&
        !view_steps_find_end(o->bind_data->streams, o->handle, o->bind_data->table, &o->end, err)) {
        return false;
    }
    if (i + 1 < t->n_shards) { /* a restore has closed it, and the end is that of the last shard */
        o->end = (struct scan_end){.offset = UINT64_MAX, .step_ms = UINT64_MAX};
    }
    return open_scan(o, from, err);
}

static void note_omitted(const struct stream_bind_data *b, const char *warning)
{
    if (warning[0] != '\0') {
        pthread_mutex_lock(&b->streams->lock);
        err_set(b->table->omitted, "%s", warning);
        pthread_mutex_unlock(&b->streams->lock);
    }
}

/* Makes at least one unread row available, moving on to the next batch or shard as needed. Returns
 * false at the end, or on failure, which fills err. */
static bool more_rows(struct stream_scan_local *o, struct stream_scan_global *all,
                      char err[ERR_MAX])
{
    const char *scan_err;
    while (o->at == o->n) {
        if (o->scan == NULL && !next_shard(o, all, err)) {
            return false;
        }
        o->at = 0;
        o->n = scan_next(o->scan, &o->rows, &scan_err);
        if (o->n < 0) {
            err_set(err, "stream %s, shard %u: %s", o->bind_data->table->name, o->shard->shard,
                    scan_err);
            o->n = 0;
            return false;
        }
        if (o->n == 0) {
            o->shard->reached = scan_next_offset(o->scan);
            o->end = scan_get_end(o->scan);
            note_omitted(o->bind_data, scan_err);
            scan_close(o->scan);
            o->scan = NULL;
        }
        if (o->n == 0 && o->bind_data->table->has_steps && !extend_scan(o, err)) {
            return false;
        }
    }
    return true;
}

static const struct decoded_record *get_decoded(const struct stream_scan_local *o)
{
    return o->bind_data->table->decoding != NULL ? &o->decoder.record : NULL;
}

static void put_metadata(const struct stream_scan_local *o, const struct stream_scan_global *all,
                         void *chunk, uint64_t row, struct vector_record record)
{
    const struct scan_row *r = &o->rows[o->at - 1];
    struct batch_extras extras;
    extras_unpack(r->data + r->data_len, r->extras_len, &extras);
    record.extras = &extras;
    record_reader_store_metadata(o->reader, &record, row);
    for (size_t i = 0; i < o->bind_data->n_metadata; i++) {
        if (all->column[i] >= 0) {
            metadata_store(api, api->data_chunk_get_vector(chunk, (uint64_t)all->column[i]), row,
                           o->bind_data->metadata[i], &record);
        }
    }
}

static void put_stream_columns(const struct stream_scan_local *o,
                               const struct stream_scan_global *all, void *chunk, uint64_t row,
                               const struct scan_row *r)
{
    const struct vector_record record = {.key = r->key,
                                         .data = r->data,
                                         .key_len = r->key_len,
                                         .data_len = r->data_len,
                                         .shard = o->shard->shard,
                                         .offset = r->offset,
                                         .time_ms = r->time_ms,
                                         .shard_created_s = scan_shard_created_s(o->scan),
                                         .decoded = get_decoded(o)};
    const struct record_format *format = &o->bind_data->columns->format;
    if (o->bind_data->n_metadata > 0 || format->n_in_data < format->n) {
        put_metadata(o, all, chunk, row, record);
    }
    for (size_t i = 0; i < STREAM_COLUMNS; i++) {
        if (all->built_in[i] >= 0) {
            vector_stream_column(api, api->data_chunk_get_vector(chunk, (uint64_t)all->built_in[i]),
                                 row, (enum stream_column)i, &record);
        }
    }
}

static void put_skipped_columns(const struct stream_scan_global *all, void *chunk, uint64_t row)
{
    for (size_t i = all->n_wanted; i < all->n_wanted + all->n_skipped; i++) {
        cell_take(&all->bind_data->columns->types[all->wanted[i]], api,
                  api->data_chunk_get_vector(chunk, all->wanted_at[i]), row, &(const uint8_t){0});
    }
}

/* ---- records that do not fit ---- */

/* Stores a warning about the table's records, unless it has one. */
__attribute__((format(printf, 2, 3))) static void warn_once(struct stream_scan_local *o,
                                                            const char *format, ...)
{
    if (o->has_warned) {
        return;
    }
    struct stream_table *t = o->bind_data->table;
    va_list args;
    va_start(args, format);
    pthread_mutex_lock(&o->bind_data->streams->lock);
    if (t->misfit[0] == '\0') {
        vsnprintf(t->misfit, sizeof t->misfit, format, args);
    }
    pthread_mutex_unlock(&o->bind_data->streams->lock);
    va_end(args);
    o->has_warned = true;
}

/* Returns true if the record starts like a JSON object or an array of them, unlike a log line. */
static bool resembles_json(struct text_span data)
{
    const char *end = data.p + data.n;
    const char *p = json_skip_space(json_skip_byte_order_mark(data.p, end), end);
    if (p < end && *p == '[') {
        p = json_skip_space(p + 1, end);
    }
    return p < end && *p == '{';
}

/* Widens the inferred columns for the record. Returns true if the statement must be run again. */
static bool widen_columns(const struct stream_bind_data *b, struct text_span data)
{
    pthread_mutex_lock(&b->streams->lock);
    b->table->widened |= fields_infer(&b->table->fields, data.p, data.n, false);
    bool widened = b->table->widened;
    pthread_mutex_unlock(&b->streams->lock);
    return widened;
}

static void handle_notices(struct stream_scan_local *o)
{
    const struct stream_bind_data *b = o->bind_data;
    const struct record_notices *notices = record_reader_notices(o->reader);
    if (notices->unknown_member) {
        pthread_mutex_lock(&b->streams->lock);
        b->table->has_other_members = true;
        fields_infer(&b->table->other_fields, o->data.p, o->data.n, true);
        pthread_mutex_unlock(&b->streams->lock);
    }
    if (notices->duplicate_column != NULL) {
        warn_once(o,
                  "records in which the member of column %.60s occurs twice. The last value is "
                  "used",
                  notices->duplicate_column);
    }
    if (notices->similar_column != NULL) {
        warn_once(o,
                  "members whose names differ only in case. Column %.60s reads one spelling, and "
                  "%.60s_2 the next. A declared column reads them all",
                  notices->similar_column, notices->similar_column);
    }
    if (notices->truncated_column != NULL) {
        warn_once(o,
                  "times that column %.60s truncates to microseconds. data->>'NAME' has all digits",
                  notices->truncated_column);
    }
    if (notices->outgrown_column != NULL) {
        warn_once(o,
                  "nested fields that the schema of column %.60s lacks. They are omitted; "
                  "data->'NAME' has the whole value",
                  notices->outgrown_column);
    }
    if (notices->text_column != NULL) {
        warn_once(o,
                  "numbers or Booleans in column %.60s, which is VARCHAR because no other type "
                  "was found for all its values. They are read as strings",
                  notices->text_column);
    }
}

/* Returns true if the record has a number or Boolean in a column that only had nulls so far. */
static bool reveals_type(const struct stream_scan_local *o)
{
    const struct stream_bind_data *b = o->bind_data;
    const char *name = record_reader_notices(o->reader)->text_column;
    if (name == NULL || b->inferred == NULL) {
        return false;
    }
    pthread_mutex_lock(&b->streams->lock);
    const struct field *f = fields_find(&b->table->fields, (struct text_span){name, strlen(name)});
    bool is_unknown = f != NULL && f->type == FIELD_UNKNOWN;
    pthread_mutex_unlock(&b->streams->lock);
    return is_unknown;
}

/* Fills err for the current record, and returns false. */
static bool fail_at_misfit(struct stream_scan_local *o, const char *reason, char err[ERR_MAX])
{
    const struct stream_bind_data *b = o->bind_data;
    const char *advice = strstr(reason, RECORD_MISFIT_TEXT ". "); /* it is for queries */
    pthread_mutex_lock(&b->streams->lock);
    b->table->has_misfit = true;
    pthread_mutex_unlock(&b->streams->lock);
    return err_fail(
        err,
        "stream %s, shard %u, offset %llu: %.*s. Declare a type that holds the value with 'sluice "
        "stream columns %s', or read the field as TRY_CAST(try(data->>'FIELD') AS TYPE)",
        b->table->name, o->shard->shard, (unsigned long long)o->rows[o->at - 1].offset,
        advice != NULL ? (int)(advice - reason) + (int)strlen(RECORD_MISFIT_TEXT) : 300, reason,
        b->table->name);
}

/* Converts o->data to rows. Returns false and fills err if a value does not fit, or a column had to
 * be widened. */
static bool parse_record(struct stream_scan_local *o, char err[ERR_MAX])
{
    const struct stream_bind_data *b = o->bind_data;
    char reason[ERR_MAX];
    enum record_result result =
        record_reader_parse(o->reader, o->data.p, o->data.n, &o->n_rows, reason);
    o->next_row = 0;
    o->failed = result != RECORD_OK;
    if (((result == RECORD_MISMATCH && b->inferred != NULL) || reveals_type(o)) &&
        widen_columns(b, o->data)) {
        return err_fail(err,
                        "stream %s: a value does not fit the inferred type of its column. The type "
                        "is wider now: run the statement again in this shell, or declare the "
                        "columns with `sluice stream columns`",
                        b->table->name);
    }
    /* A view's table may still have replaced rows with the types of its earlier SQL. */
    if (result == RECORD_MISMATCH && !b->table->is_table) {
        return fail_at_misfit(o, reason, err);
    }
    if (result == RECORD_OK) {
        handle_notices(o);
    } else if (result == RECORD_MISMATCH || resembles_json(o->data)) {
        warn_once(o, "records that do not fit its %s columns, and count as empty: %.300s",
                  b->inferred != NULL ? "inferred" : "declared", reason);
    }
    return true;
}

/* ---- chunks ---- */

static bool in_range(const struct stream_range *range, struct text_span key)
{
    size_t n = strlen(range->key);
    return n == 0 || (key.n == n && memcmp(key.p, range->key, n) == 0);
}

/* Returns false and fills err if latest() must be rewritten to complete the decoded update. */
static bool check_unavailable(const struct stream_scan_local *o, char err[ERR_MAX])
{
    struct stream_table *t = o->bind_data->table;
    pthread_mutex_lock(&o->bind_data->streams->lock);
    bool is_new =
        stream_decoding_note_unavailable(t->decoding, &o->decoder.record) && t->reads_latest;
    t->widened |= is_new;
    pthread_mutex_unlock(&o->bind_data->streams->lock);
    return !is_new ||
           err_fail(err,
                    "stream %s has updates that lack a column's value: run the statement "
                    "again in this shell",
                    t->name);
}

static void check_key(struct stream_scan_local *o, const struct scan_row *r)
{
    const struct text_span key = {(const char *)r->key, r->key_len};
    if (o->bind_data->table->reads_latest && decoded_record_lacks_key(get_decoded(o), key)) {
        warn_once(o,
                  "records without a key, of which latest() keeps only one. " DECODED_KEY_ADVICE);
    }
}

/* Like read_record(), for a stream with formats. */
static bool read_decoded(struct stream_scan_local *o, const struct scan_row *r, char err[ERR_MAX])
{
    const struct stream_table *t = o->bind_data->table;
    const struct decoded_record *d = &o->decoder.record;
    if (!scan_decoder_read(&o->decoder, r, err)) {
        return false;
    }
    const struct text_span key = {(const char *)r->key, r->key_len};
    if (d->kind == DECODED_TRUNCATE && t->reads_latest) {
        warn_once(o, "a truncate event: " DECODED_TRUNCATE_REASON);
    }
    if (d->kind == DECODED_SKIPPED || !in_range(&t->range, d->key.n > 0 ? d->key : key)) {
        return true;
    }
    if (d->value.n > 0) {
        check_key(o, r);
        o->data = d->value;
        return (d->note.n == 0 || check_unavailable(o, err)) && parse_record(o, err);
    }
    record_reader_set_null(o->reader);
    o->next_row = 0;
    o->n_rows = 1;
    o->failed = d->kind == DECODED_FAILED;
    if (o->failed) {
        warn_once(o, "records that cannot be decoded, and count as empty: %.*s",
                  (int)utf8_cut(d->note.p, d->note.n, 300), d->note.p);
    }
    return true;
}

/* Makes the record's rows the current ones, if it is in range. Returns false and fills err if the
 * statement cannot continue. */
static bool read_record(struct stream_scan_local *o, const struct scan_row *r, char err[ERR_MAX])
{
    const struct stream_table *t = o->bind_data->table;
    if (t->decoding != NULL) {
        return read_decoded(o, r, err);
    }
    check_key(o, r);
    o->data = (struct text_span){(const char *)r->data, r->data_len};
    return !in_range(&t->range, (struct text_span){(const char *)r->key, r->key_len}) ||
           parse_record(o, err);
}

static void fill_chunk(void *info, void *chunk)
{
    struct stream_scan_global *all = api->function_get_init_data(info);
    struct stream_scan_local *o = api->function_get_local_init_data(info);
    char err[ERR_MAX] = "";
    uint64_t row = 0, read = 0, bytes = 0;
    if (o->reader == NULL) {
        o->reader = record_reader_open(&o->bind_data->columns->format, all->wanted, all->wanted_at,
                                       all->n_wanted, false);
    }
    record_reader_begin_chunk(o->reader, api, chunk);
    while (row < DUCKDB_VECTOR && (o->next_row < o->n_rows || more_rows(o, all, err))) {
        if (o->next_row < o->n_rows) {
            const struct decoded_record *decoded = get_decoded(o);
            const struct record_columns_row current = {
                &o->rows[o->at - 1], o->shard->shard, o->rows_at_offset++, o->failed,
                decoded != NULL && decoded->kind == DECODED_TOMBSTONE};
            put_stream_columns(o, all, chunk, row, &o->rows[o->at - 1]);
            record_columns_write(api, chunk, row, all->built_in + STREAM_COLUMNS, &current);
            put_skipped_columns(all, chunk, row);
            record_reader_store(o->reader, o->next_row++, row++);
            continue;
        }
        const struct scan_row *r = &o->rows[o->at++];
        o->rows_at_offset = r->sub == 0 ? 0 : o->rows_at_offset;
        read++;
        bytes += r->key_len + r->data_len;
        if (!read_record(o, r, err)) {
            break;
        }
    }
    atomic_fetch_add(&o->bind_data->streams->read_records, read);
    atomic_fetch_add(&o->bind_data->streams->read_bytes, bytes);
    if (err[0] != '\0') {
        api->function_set_error(info, err);
    }
    api->data_chunk_set_size(chunk, row);
}

static bool register_function(struct streams *s, const char *name, void (*bind)(void *info))
{
    void *f = api->create_table_function(), *text = api->create_logical_type(DUCKDB_VARCHAR);
    api->table_function_set_name(f, name);
    api->table_function_add_parameter(f, text);
    api->table_function_set_extra_info(f, s, NULL);
    api->table_function_set_bind(f, bind);
    api->table_function_set_init(f, init_global);
    api->table_function_set_local_init(f, init_local);
    api->table_function_set_function(f, fill_chunk);
    api->table_function_supports_projection_pushdown(f, true);
    bool ok = api->register_table_function(api->connection, f) == 0;
    api->destroy_logical_type(&text);
    api->destroy_table_function(&f);
    return ok;
}

bool stream_function_register(struct streams *s)
{
    api = s->duckdb;
    return register_function(s, "sluice_stream", stream_bind) &&
           register_function(s, "sluice_records", records_bind);
}
