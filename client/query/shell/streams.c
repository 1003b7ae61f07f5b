/* streams.c: see streams.h. */
#include "client/query/shell/streams.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/common/view_table.h"
#include "client/lib/held_shards.h"
#include "client/query/db/open_numbers.h"
#include "client/query/shell/columns.h"
#include "client/query/shell/record_columns.h"
#include "client/query/shell/scan.h"
#include "client/query/shell/stream_decoding.h"
#include "client/query/shell/view_failures.h"
#include "client/query/db/field_functions.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/compaction.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/err.h"

/* number of records, over all shards, from which columns are inferred */
enum { SAMPLE_RECORDS = 1000 };
enum { REQUEST_TIMEOUT_MS = 30000 };

static const struct stream_range everything = {.until_ms = UINT64_MAX, .shard = UINT32_MAX};

static bool widen_nested_field(void *user, uint32_t number, struct text_span value)
{
    struct streams *s = user;
    pthread_mutex_lock(&s->lock);
    bool widened = number <= s->n_numbered && field_add_json(s->numbered[number - 1], value);
    s->nested_widened |= widened;
    pthread_mutex_unlock(&s->lock);
    return widened;
}

uint32_t streams_number_field(struct streams *s, struct field *f)
{
    if (f->number == 0) {
        s->numbered = xrealloc(s->numbered, (s->n_numbered + 1) * sizeof(struct field *));
        s->numbered[s->n_numbered++] = f;
        f->number = (uint32_t)s->n_numbered;
    }
    return f->number;
}

bool streams_open(struct streams *s, struct duckdb *d, const struct sluice_client_options *client,
                  char err[ERR_MAX])
{
    *s = (struct streams){.duckdb = d, .client = *client};
    pthread_mutex_init(&s->lock, NULL);
    pthread_mutex_init(&s->cut_lock, NULL);
    field_functions_watch(d, widen_nested_field, s);
    if (!stream_function_register(s) || !columns_function_register(s)) {
        return err_fail(err, "cannot register the stream table function with DuckDB");
    }
    return true;
}

static void free_table(struct streams *s, struct stream_table *t)
{
    declared_close(s->duckdb, t->declared);
    fields_free(&t->fields);
    fields_free(&t->json_columns);
    fields_free(&t->other_fields);
    stream_decoding_close(s, t->decoding);
    free(t->shards);
    free(t);
}

void streams_close(struct streams *s)
{
    for (size_t i = 0; i < s->n_idle; i++) {
        sluice_disconnect(s->idle[i]);
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        free_table(s, s->tables[i]);
    }
    for (size_t i = 0; i < s->n_retired; i++) {
        fields_free(&s->retired[i]);
    }
    free(s->retired);
    free(s->numbered);
    free(s->tables);
    pthread_mutex_destroy(&s->lock);
    pthread_mutex_destroy(&s->cut_lock);
}

int streams_acquire_connection(struct streams *s, struct sluice **out)
{
    pthread_mutex_lock(&s->lock);
    *out = s->n_idle > 0 ? s->idle[--s->n_idle] : NULL;
    pthread_mutex_unlock(&s->lock);
    return *out != NULL ? 0 : sluice_connect_with(&s->client, out);
}

void streams_release_connection(struct streams *s, struct sluice *handle)
{
    pthread_mutex_lock(&s->lock);
    bool has_space = s->n_idle < ARRAY_LEN(s->idle);
    if (has_space) {
        s->idle[s->n_idle++] = handle;
    }
    pthread_mutex_unlock(&s->lock);
    if (!has_space) {
        sluice_disconnect(handle);
    }
}

int streams_request(struct streams *s, enum frame_kind kind, const ProtobufCMessage *m,
                    ProtobufCMessage **reply, char err[ERR_MAX])
{
    struct sluice *handle;
    const struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    *reply = NULL;
    s->outcome = SLUICE_REJECTED;
    int code = streams_acquire_connection(s, &handle);
    if (code != 0) {
        return err_code(code, err, "%s", sluice_error_text(code));
    }
    code = sluice_request(handle, kind, m, &o, reply);
    s->outcome = sluice_last_outcome(handle);
    if (code != 0) {
        const char *message = sluice_message(handle);
        err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
    }
    streams_release_connection(s, handle);
    return code;
}

/* ---- stream metadata ---- */

int streams_describe(struct streams *s, const char *name, Sluice__StreamReply **reply,
                     char err[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)name;
    m.columns = true;
    int code = streams_request(s, FRAME_STREAM_DESCRIBE, &m.base, (ProtobufCMessage **)reply, err);
    m.columns = false; /* they need a permission of their own */
    return code == SLUICE_E_DENIED
               ? streams_request(s, FRAME_STREAM_DESCRIBE, &m.base, (ProtobufCMessage **)reply, err)
               : code;
}

static void format_stream_error(struct sluice *handle, const char *name, int code,
                                char err[ERR_MAX])
{
    const char *message = sluice_message(handle);
    err_set(err, "stream %s: %s", name, message[0] != '\0' ? message : sluice_error_text(code));
}

static bool apply_source_format(const struct streams *s, const Sluice__StreamInfo *info,
                                Sluice__RecordFormats **out, char err[ERR_MAX])
{
    return record_formats_apply(info->formats, s->source_format != NULL ? s->source_format : "",
                                out, err);
}

void streams_get_formats(struct streams *s, const char *name, Sluice__RecordFormats **formats)
{
    Sluice__RecordFormats *current;
    Sluice__StreamReply *reply;
    char ignored[ERR_MAX];
    if (streams_describe(s, name, &reply, ignored) == 0) {
        if (apply_source_format(s, reply->stream, &current, ignored)) {
            protobuf_c_message_free_unpacked((ProtobufCMessage *)*formats, NULL);
            *formats = current;
        }
        sluice__stream_reply__free_unpacked(reply, NULL);
    }
}

/* Updates the table's formats from `info`, and discards the columns that came from other ones.
 * Returns false and fills err if the overriding words are invalid. */
static bool update_formats(struct streams *s, struct stream_table *t,
                           const Sluice__StreamInfo *info, char err[ERR_MAX])
{
    Sluice__RecordFormats *formats;
    if (!apply_source_format(s, info, &formats, err)) {
        return false;
    }
    if (record_formats_equal(formats, t->decoding != NULL ? t->decoding->formats : NULL)) {
        protobuf_c_message_free_unpacked((ProtobufCMessage *)formats, NULL);
        return true;
    }
    stream_decoding_close(s, t->decoding);
    t->decoding = formats != NULL ? stream_decoding_open(formats) : NULL;
    if (t->fields.v != NULL) {
        s->retired = xrealloc(s->retired, (s->n_retired + 1) * sizeof *s->retired);
        s->retired[s->n_retired++] = t->fields;
    }
    t->fields = (struct fields){0};
    t->sampled = t->has_records = t->view_is_current = false;
    return true;
}

/* Updates the table's declared columns from `info`, since they may have changed after the last
 * statement. Returns false and fills err if they are invalid. */
static bool update_declared(struct streams *s, struct stream_table *t, Sluice__StreamInfo *info,
                            char err[ERR_MAX])
{
    Sluice__StreamColumns *declaration = s->ignore_declared ? NULL : info->columns;
    bool is_table = declaration != NULL && declaration->table_key[0] != '\0';
    t->view_is_current &= t->is_table == is_table;
    t->is_table = is_table;
    if (declaration != NULL) {
        columns_add_change(declaration, t);
    }
    if (columns_same(declaration, t->declared != NULL ? t->declared->columns : NULL)) {
        return true;
    }
    char reason[ERR_MAX];
    info->columns = NULL;
    declared_close(s->duckdb, t->declared);
    t->declared = declaration != NULL ? declared_open(s->duckdb, declaration, reason) : NULL;
    t->view_is_current = false;
    if (declaration != NULL && t->declared == NULL) {
        return err_fail(err, "stream %s: %.300s", t->name, reason);
    }
    return true;
}

/* Refreshes the table's shards and declared columns from the cluster. Returns 0, or a SLUICE_E_
 * code with the reason in err. */
static int refresh_stream_info(struct streams *s, struct sluice *handle, struct stream_table *t,
                               char err[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = t->name;
    m.columns = true;
    ProtobufCMessage *reply;
    int code = sluice_request(handle, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    if (code != 0) {
        format_stream_error(handle, t->name, code, err);
        return code;
    }
    Sluice__StreamInfo *info = ((Sluice__StreamReply *)reply)->stream;
    struct stream_shard *now = xcalloc(info->n_shards + 1, sizeof *now);
    held_shards_find(sluice_handle(handle), sluice_env(handle), (Sluice__StreamReply *)reply);
    t->is_held = s->follows && held_shards_omit_descendants(info);
    for (size_t i = 0; i < info->n_shards; i++) {
        const Sluice__ShardInfo *shard = info->shards[i];
        now[i] = (struct stream_shard){.shard = shard->shard,
                                       .open = shard->open || shard->unstable > 0,
                                       .is_omitted = shard->unstable == HELD_BY_ANCESTOR};
        for (size_t k = 0; k < t->n_shards; k++) {
            now[i].next = t->shards[k].shard == now[i].shard ? t->shards[k].next : now[i].next;
        }
    }
    free(t->shards);
    t->shards = now;
    t->n_shards = info->n_shards;
    t->has_steps = stream_is_owned_view(info) && info->n_shards > 0;
    t->has_end = false;
    s->cut_ms = 0;
    t->staleness[0] = '\0';
    t->has_gaps = compaction_leaves_gaps((Sluice__StreamReply *)reply);
    bool ok = update_formats(s, t, info, err) && update_declared(s, t, info, err);
    protobuf_c_message_free_unpacked(reply, NULL);
    return ok ? 0 : SLUICE_E_INTERNAL;
}

/* Sets *offset to the start of the shard's newest n records. Returns 0 or a SLUICE_E_ code. */
static int find_sample_offset(struct sluice *handle, const char *stream, uint32_t shard, uint64_t n,
                              uint64_t *offset)
{
    const struct sluice_call_options o = {.stream = stream, .shard = shard};
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.shard = shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    ProtobufCMessage *reply;
    int code = sluice_request(handle, FRAME_POSITION, &m.base, &o, &reply);
    if (code == 0) {
        const Sluice__PositionReply *r = (const Sluice__PositionReply *)reply;
        *offset = max_u64(r->first_offset, r->end_offset > n ? r->end_offset - n : 0);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return code;
}

/* Infers columns from n records. Returns false and fills err if a schema is unavailable. */
static bool sample_rows(struct scan_decoder *d, const struct scan_row *rows, int64_t n,
                        char err[ERR_MAX])
{
    struct stream_table *t = d->table;
    for (int64_t k = 0; k < n; k++) {
        struct text_span data = {(const char *)rows[k].data, rows[k].data_len};
        if (t->decoding != NULL) {
            if (!scan_decoder_sample(d, &rows[k], err)) {
                return false;
            }
            data = d->record.kind == DECODED_ROW ? d->record.value : (struct text_span){"", 0};
        }
        t->has_records |= data.n > 0;
        fields_infer(&t->fields, data.p, data.n, true);
    }
    return true;
}

/* Infers columns from one batch of each shard, which starts `each` records before its end. */
static int sample_shards(struct sluice *handle, struct scan_decoder *d, uint64_t each,
                         char err[ERR_MAX])
{
    const struct stream_table *t = d->table;
    for (size_t i = 0; i < t->n_shards; i++) {
        struct scan_options o = {.stream = t->name,
                                 .shard = t->shards[i].shard,
                                 .open = t->shards[i].open,
                                 .is_partial = true,
                                 .until_ms = UINT64_MAX,
                                 .from = {.kind = SLUICE_TRIM_HORIZON}};
        struct shard_reader *x;
        const struct scan_row *rows;
        const char *scan_err;
        int code = 0;
        if (each != UINT64_MAX) {
            o.from.kind = SLUICE_AT_OFFSET;
            code = find_sample_offset(handle, t->name, o.shard, each, &o.from.offset);
        }
        code = code == 0 ? scan_open(handle, &o, &x) : code;
        if (code != 0) {
            format_stream_error(handle, t->name, code, err);
            return code;
        }
        int64_t n = scan_next(x, &rows, &scan_err);
        bool ok = n >= 0 ? sample_rows(d, rows, n, err)
                         : err_fail(err, "stream %s: %s", t->name, scan_err);
        scan_close(x);
        if (!ok) {
            return SLUICE_E_INTERNAL;
        }
    }
    return 0;
}

static int sample_records(struct streams *s, struct sluice *handle, struct stream_table *t,
                          char err[ERR_MAX])
{
    struct scan_decoder d = {.streams = s, .table = t, .is_sample = true};
    char subject_err[ERR_MAX];
    bool is_described = t->decoding == NULL || scan_decoder_describe(&d, subject_err);
    int code = sample_shards(handle, &d, SAMPLE_RECORDS / max_u64(t->n_shards, 1) + 1, err);
    /* The newest offsets may all be absent, or have delete records, which are empty. */
    if (code == 0 && (!t->has_records || t->has_gaps)) {
        code = sample_shards(handle, &d, UINT64_MAX, err);
    }
    if (code == 0 && !is_described && !t->has_records) {
        atomic_store(&s->lacks_schema, true);
        code = err_code(SLUICE_E_INTERNAL, err, "%s", subject_err);
    }
    scan_decoder_deinit(&d);
    t->has_records |= t->decoding != NULL && t->decoding->has_schema;
    t->sampled |= code == 0;
    return code;
}

/* ---- views ---- */

static void clear_warnings(struct stream_table *t)
{
    t->misfit[0] = t->omitted[0] = '\0';
    t->has_other_members = false;
    fields_free(&t->other_fields);
}

static void write_current_rows(FILE *out, const struct stream_table *t, const char *records)
{
    const Sluice__StreamColumns *all = t->declared->columns;
    char **names = columns_sql_names(all);
    for (size_t i = 0; i < all->n_columns; i++) {
        sql_write(out, i == 0 ? "%I" : ", %I", names[i]);
    }
    columns_free_names(names);
    fputs(" FROM (", out);
    record_columns_write_newest(out, records);
    fprintf(out, ") WHERE " RECORD_STATE " = %d ORDER BY partition_key", RECORD_VALID);
}

bool streams_define_view(struct streams *s, const struct stream_table *t, const char *records,
                         char err[ERR_MAX])
{
    const Sluice__StreamColumns *own = t->is_table ? t->declared->columns : NULL;
    if (own != NULL && ARRAY_HAS(own->columns, own->n_columns, ->type, OPEN_NUMBER_TYPE) &&
        !open_numbers_register(s->duckdb)) { /* they are printed without trailing zeros */
        return err_fail(err, "cannot register the casts of decimals with DuckDB");
    }
    struct sql source;
    sql_begin(&source);
    sql_write(source.out, t->is_table ? "sluice_records(%L)" : "sluice_stream(%L)", t->name);
    fclose(source.out);
    struct sql *sql = sql_statement("CREATE OR REPLACE TEMP VIEW %I AS SELECT ", t->name);
    if (t->is_table) {
        write_current_rows(sql->out, t, records != NULL ? records : source.text);
    } else if (records != NULL) {
        fprintf(sql->out, "* EXCLUDE (" RECORD_COLUMN_NAMES ") FROM %s", records);
    } else {
        fprintf(sql->out, "* EXCLUDE (" RECORD_ARRIVAL ") FROM %s", source.text);
    }
    free(source.text);
    return sql_run(sql, s->duckdb, err);
}

static bool create_view(struct streams *s, struct stream_table *t, char err[ERR_MAX])
{
    t->view_is_current = streams_define_view(s, t, NULL, err);
    t->widened = false;
    clear_warnings(t); /* they are of an attempt with other columns */
    return t->view_is_current;
}

/* Drops the views of streams whose names differ from `name` only in case. View names are
 * case-insensitive, so such a view would be read instead of this stream. Returns false and fills
 * err on failure. */
static bool drop_conflicting_views(struct streams *s, const char *name, char err[ERR_MAX])
{
    bool ok = true;
    for (size_t i = 0; i < s->n_tables && ok; i++) {
        struct stream_table *t = s->tables[i];
        if (t->view_is_current && strcasecmp(t->name, name) == 0 && strcmp(t->name, name) != 0) {
            ok = sql_run(sql_statement("DROP VIEW IF EXISTS temp.%I", t->name), s->duckdb, err);
            t->view_is_current = false;
        }
    }
    return ok;
}

struct stream_table *streams_table(struct streams *s, const char *name, char err[ERR_MAX])
{
    struct stream_table *t = NULL;
    err[0] = '\0';
    if (!drop_conflicting_views(s, name, err)) {
        return NULL;
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        t = strcmp(s->tables[i]->name, name) == 0 ? s->tables[i] : t;
    }
    bool known = t != NULL;
    if (!known && strlen(name) >= sizeof t->name) {
        return NULL;
    }
    if (!known) {
        t = xcalloc(1, sizeof *t);
        snprintf(t->name, sizeof t->name, "%s", name);
    }
    struct sluice *handle;
    int code = streams_acquire_connection(s, &handle);
    if (code != 0) {
        err_set(err, "%s", sluice_error_text(code));
    } else {
        code = refresh_stream_info(s, handle, t, err);
        code = code == 0 && t->declared == NULL && !t->sampled ? sample_records(s, handle, t, err)
                                                               : code;
        streams_release_connection(s, handle);
    }
    if (!known && code != 0) {
        free_table(s, t);
        t = NULL;
    } else if (!known) {
        s->tables = xrealloc(s->tables, (s->n_tables + 1) * sizeof *s->tables);
        s->tables[s->n_tables++] = t;
    }
    if (code == SLUICE_E_NOT_FOUND || code == SLUICE_E_INVALID) {
        err[0] = '\0';
    }
    if (code != 0) {
        return NULL;
    }
    t->range = everything;
    t->used = true;
    clear_warnings(t);
    return t->view_is_current || create_view(s, t, err) ? t : NULL;
}

bool streams_refresh_views(struct streams *s, char err[ERR_MAX])
{
    bool renewed = s->nested_widened;
    s->nested_widened = false;
    for (size_t i = 0; i < s->n_tables; i++) {
        if (s->tables[i]->widened) {
            if (!create_view(s, s->tables[i], err)) {
                return false;
            }
            renewed = true;
        }
    }
    return renewed;
}

bool streams_set_metadata(struct streams *s, unsigned metadata, char err[ERR_MAX])
{
    bool changed = s->metadata != metadata;
    s->metadata = metadata;
    for (size_t i = 0; changed && i < s->n_tables; i++) {
        if (s->tables[i]->view_is_current && !create_view(s, s->tables[i], err)) {
            return false;
        }
    }
    return true;
}

bool streams_resample(struct streams *s)
{
    struct sluice *handle;
    char err[ERR_MAX];
    bool more = false;
    if (streams_acquire_connection(s, &handle) != 0) {
        return false;
    }
    for (size_t i = 0; i < s->n_tables; i++) {
        struct stream_table *t = s->tables[i];
        size_t before = t->fields.n;
        if (t->used && t->declared == NULL && t->kept[0] == '\0' &&
            sample_records(s, handle, t, err) == 0 && t->fields.n > before) {
            t->widened = more = true;
        }
        t->view_is_current &= t->decoding == NULL || t->kept[0] != '\0'; /* types may differ now */
    }
    streams_release_connection(s, handle);
    return more;
}

bool streams_add_found_members(struct streams *s)
{
    bool added = false;
    for (size_t i = 0; i < s->n_tables; i++) {
        struct stream_table *t = s->tables[i];
        if (t->used && t->kept[0] == '\0' && fields_merge_new(&t->fields, &t->other_fields)) {
            t->widened = added = true;
        }
    }
    return added;
}

/* Returns the name of a member that the last statement found and that is not a column, or "". */
static const char *find_other_member(const struct stream_table *t)
{
    for (size_t i = 0; i < t->other_fields.n; i++) {
        const char *name = t->other_fields.v[i].name;
        if (fields_find(&t->fields, (struct text_span){name, strlen(name)}) == NULL) {
            return name;
        }
    }
    return "";
}

void streams_get_mismatch(struct streams *s, char err[ERR_MAX])
{
    err[0] = '\0';
    view_failures_append(s, err);
    for (size_t i = 0; i < s->n_tables; i++) {
        const struct stream_table *t = s->tables[i];
        if (t->used && t->omitted[0] != '\0') {
            err_append(err, "%sstream %s is compacted: %s", err[0] != '\0' ? "\n" : "", t->name,
                       t->omitted);
        }
        if (t->used && t->staleness[0] != '\0') {
            err_append(err, "%sview %s %s. To see why, run 'sluice query describe %s'",
                       err[0] != '\0' ? "\n" : "", t->name, t->staleness, t->name);
        }
        if (t->used && t->is_held) {
            err_append(err, "%sstream %s: " HELD_SHARD_WARNING, err[0] != '\0' ? "\n" : "",
                       t->name);
        }
        if (t->used && t->misfit[0] != '\0') {
            err_append(err, "%sstream %s has %s", err[0] != '\0' ? "\n" : "", t->name, t->misfit);
        }
        if (t->used && t->has_other_members) {
            err_append(err,
                       "%sstream %s has members that are not among its inferred columns, such as "
                       "\"%.60s\". Read them with data->>'NAME', or declare the columns",
                       err[0] != '\0' ? "\n" : "", t->name, find_other_member(t));
        }
    }
    utf8_tame(err, strlen(err), "\n"); /* names and values come from records */
}

void streams_commit(struct streams *s)
{
    for (size_t i = 0; i < s->n_tables; i++) {
        for (size_t k = 0; k < s->tables[i]->n_shards; k++) {
            struct stream_shard *x = &s->tables[i]->shards[k];
            x->next = max_u64(x->next, x->reached);
        }
    }
}
