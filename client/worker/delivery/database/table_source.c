/* table_source.c: see table_source.h. */
#include "client/worker/delivery/database/table_source.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/formats/json_members.h"
#include "client/worker/delivery/database/database.h"
#include "client/worker/delivery/database/table_clause.h"
#include "client/worker/delivery/database/table_marker.h"
#include "client/worker/delivery/database/table_mirror.h"
#include "client/worker/delivery/database/table_statement.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/job.h"
#include "proto/crc32c.h"
#include "proto/jobs/field.h"
#include "proto/message.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

#define KEY_COLUMN "partition_key"
#define KEY_COLUMN_ADVICE \
    SINK_ADVICE "ALTER TABLE %s ADD COLUMN IF NOT EXISTS " KEY_COLUMN \
                " text, ADD UNIQUE (" KEY_COLUMN ")' in the destination"
/* The constraint that marks a table which a mirror has created, and whose types nobody chose. */
#define CREATED_MARK "sluice_mirror"

static const char columns_query[] =
    "SELECT attname, atttypid::regtype, attrelid::regclass, EXISTS (SELECT FROM pg_index"
    " WHERE indrelid = attrelid AND indisunique AND indnkeyatts = 1 AND indkey[0] = attnum),"
    " EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND conname = '" CREATED_MARK "')"
    " FROM pg_attribute WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped";

enum column_field { COLUMN_NAME, COLUMN_TYPE, COLUMN_TABLE, COLUMN_IS_UNIQUE, COLUMN_IS_CREATED };

enum { FIELD_SIZE = 1024, COLUMN_SIZE = 64, NAME_PREFIX_BYTES = 54 };

/* Lists the columns of each plain unique key, the primary key first. */
static const char keys_query[] =
    "SELECT (SELECT string_agg(attname, ',' ORDER BY n) FROM unnest(indkey::int2[])"
    " WITH ORDINALITY k (num, n) JOIN pg_attribute ON attrelid = indrelid AND attnum = num"
    " WHERE n <= indnkeyatts) FROM pg_index WHERE indrelid = to_regclass($1) AND indisunique"
    " AND indisvalid AND indexprs IS NULL AND indpred IS NULL"
    " ORDER BY indisprimary DESC, indexrelid";

/* ---- the source ---- */

/* Sets *out to the stream's declared columns, which the caller frees, or to NULL. */
static bool fetch_declaration(struct database_session *u, const struct pg_source *source,
                              const struct sink_batch *b, Sluice__StreamColumns **out)
{
    *out = NULL;
    if (b == NULL || source->job == NULL || !job_source_is_compacted(source->job)) {
        return true;
    }
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)b->stream;
    m.columns = m.fresh = m.omit_closed = true;
    struct job_reply reply;
    int code = job_request(source->job, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    if (code != 0) {
        return database_fail(u, "58000", "cannot describe stream '%s': %s", b->stream,
                             reply.reason[0] != '\0' ? reply.reason : sluice_error_text(code));
    }
    const Sluice__StreamInfo *stream = ((Sluice__StreamReply *)reply.message)->stream;
    if (stream != NULL && stream->columns != NULL) {
        *out = message_clone(&stream->columns->base);
    }
    protobuf_c_message_free_unpacked(reply.message, NULL);
    return true;
}

static bool is_view(const Sluice__StreamColumns *declared)
{
    return declared != NULL && declared->table_key[0] != '\0';
}

/* Returns PostgreSQL's type for one of DuckDB's, in the catalog's spelling. jsonb holds any other
 * value unchanged. */
static const char *translate_type(const char *type)
{
    static const char *const types[][2] = {
        {"BOOLEAN", "boolean"},
        {"TINYINT", "smallint"},
        {"SMALLINT", "smallint"},
        {"INTEGER", "integer"},
        {"BIGINT", "bigint"},
        {"UTINYINT", "smallint"},
        {"USMALLINT", "integer"},
        {"UINTEGER", "bigint"},
        {"UBIGINT", "numeric"},
        {"HUGEINT", "numeric"},
        {"UHUGEINT", "numeric"},
        {"FLOAT", "double precision"},
        {"DOUBLE", "double precision"},
        {"VARCHAR", "text"},
        {"BLOB", "text"},
        {"UUID", "uuid"},
        {"DATE", "date"},
        {"TIME", "time without time zone"},
        {"INTERVAL", "interval"},
        {"TIMESTAMP", "timestamp without time zone"},
        {"TIMESTAMP WITH TIME ZONE", "timestamp with time zone"}};
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (strcmp(types[i][0], type) == 0) {
            return types[i][1];
        }
    }
    return str_has_prefix(type, "DECIMAL(") && strchr(type, '[') == NULL ? "numeric" : "jsonb";
}

/* Returns true if both types are on the way that a view's column widens, and `to` is further. */
static bool is_wider_type(const char *from, const char *to)
{
    static const char *const order[] = {"smallint",         "integer", "bigint",
                                        "double precision", "numeric", "text"};
    for (size_t i = 0; i < ARRAY_LEN(order); i++) {
        if (strcmp(order[i], from) == 0) {
            return str_in_list(to, order + i + 1, ARRAY_LEN(order) - i - 1);
        }
    }
    return false;
}

/* Returns true if a column of the type `from` can hold every value of the type `to`. */
static bool holds_type(const char *from, const char *to)
{
    return strcmp(from, to) == 0 || strcmp(from, "jsonb") == 0 || is_wider_type(to, from) ||
           (strcmp(from, "text") == 0 && strcmp(to, "jsonb") != 0);
}

/* Appends the change of a column's type. Each value gets the spelling that the view has written,
 * because the view does not write a row again if that stays the same. */
static void add_type_change(struct strbuf *sql, const char *quoted, const char *from,
                            const char *to)
{
    bool is_json = strcmp(to, "jsonb") == 0;
    strbuf_printf(sql, "ALTER %s TYPE %s", quoted, to);
    if (strcmp(from, "timestamp with time zone") == 0) {
        strbuf_printf(sql,
                      " USING %s(btrim(to_json(timezone($$UTC$$, %s))::text, chr(34)) || $$Z$$)",
                      is_json ? "to_jsonb" : "", quoted);
    } else if (is_json) {
        strbuf_printf(sql, " USING to_jsonb(%s)", quoted);
    } else if (strcmp(from, "double precision") == 0) { /* a direct cast keeps 15 digits */
        strbuf_printf(sql, " USING %s::text::%s", quoted, to);
    }
}

/* ---- names ---- */

/* Returns the top-level field that a declared column reads, or NULL. It may be in `buffer`. */
static const char *get_field(const Sluice__QueryColumn *c, char buffer[FIELD_SIZE])
{
    if (c->path[0] == '\0') {
        return c->name;
    }
    const char *name = str_has_prefix(c->path, "$.\"") ? c->path + 3 : "";
    size_t n = strcspn(name, "\"");
    snprintf(buffer, FIELD_SIZE, "%.*s", (int)n, name);
    return n < FIELD_SIZE && strcmp(name + n, "\"") == 0 ? buffer : NULL;
}

/* Returns the name of a field's column, which is in `buffer` if PostgreSQL refuses the field's. */
static const char *name_column(const Sluice__QueryColumn *c, const char *field,
                               char buffer[COLUMN_SIZE])
{
    size_t n = strlen(field);
    if (pg_is_valid_column_name(field)) {
        return strcasecmp(field, KEY_COLUMN) == 0 ? c->name : field;
    }
    if (n < COLUMN_SIZE) {
        snprintf(buffer, COLUMN_SIZE, "%.20s_2", field);
    } else {
        snprintf(buffer, COLUMN_SIZE, "%.*s_%08x", (int)utf8_cut(field, n, NAME_PREFIX_BYTES),
                 field, (unsigned)crc32c(0, field, n));
    }
    return buffer;
}

/* ---- columns ---- */

static int find_column(const PGresult *columns, const char *name)
{
    for (int row = 0; row < PQntuples(columns); row++) {
        if (strcasecmp(PQgetvalue(columns, row, COLUMN_NAME), name) == 0) {
            return row;
        }
    }
    return -1;
}

static void define_column(json_t *missing, const char *name, const char *type)
{
    struct strbuf sql = {0};
    pg_add_identifier(&sql, name);
    strbuf_printf(&sql, " %s", type);
    json_object_set_new_nocheck(missing, name, json_string_nocheck(sql.data));
    strbuf_free(&sql);
}

/* A new table stores the partition key, because a primary key of the view's own columns could hold
 * neither NULL nor a key that was hashed. */
static bool add_columns(struct database_session *u, const char *name, const PGresult *columns,
                        const Sluice__StreamColumns *declared)
{
    json_t *missing = json_object();
    bool is_new = PQntuples(columns) == 0;
    int key = find_column(columns, KEY_COLUMN);
    bool has_plain_key = key >= 0 && PQgetvalue(columns, key, COLUMN_IS_UNIQUE)[0] == 'f';
    for (size_t i = 0; i < declared->n_columns; i++) {
        const Sluice__QueryColumn *c = declared->columns[i];
        char field_buffer[FIELD_SIZE], buffer[COLUMN_SIZE];
        const char *field = get_field(c, field_buffer);
        if (field == NULL || (has_plain_key && strcasecmp(field, KEY_COLUMN) == 0)) {
            continue;
        }
        const char *column = name_column(c, field, buffer);
        if (pg_is_valid_column_name(column) && strcmp(column, KEY_COLUMN) != 0 &&
            find_column(columns, column) < 0) {
            define_column(missing, column, translate_type(c->type));
        }
    }
    if (is_new) {
        define_column(missing, KEY_COLUMN,
                      "text CONSTRAINT " CREATED_MARK " CHECK (" KEY_COLUMN " IS NOT NULL)");
    }
    bool ok = json_object_size(missing) == 0 ||
              pg_mirror_add_columns(u, name, missing, is_new ? KEY_COLUMN : NULL);
    json_decref(missing);
    return ok;
}

/* Returns the type that a column needs for values of the type `to`, or NULL if it keeps its own. */
static const char *choose_type(const PGresult *columns, int row, const char *to)
{
    const char *from = PQgetvalue(columns, row, COLUMN_TYPE);
    if (is_wider_type(from, to)) {
        return to;
    }
    if (PQgetvalue(columns, row, COLUMN_IS_CREATED)[0] == 'f' || holds_type(from, to)) {
        return NULL;
    }
    return strcmp(to, "jsonb") == 0 ? to : "text"; /* the stream still has the earlier values */
}

/* A table of the form that add_columns() creates follows the view's types. */
static bool widen_columns(struct database_session *u, const PGresult *columns,
                          const Sluice__StreamColumns *declared)
{
    struct strbuf sql = {0};
    for (size_t i = 0; i < declared->n_columns && find_column(columns, KEY_COLUMN) >= 0; i++) {
        const Sluice__QueryColumn *c = declared->columns[i];
        char field_buffer[FIELD_SIZE], buffer[COLUMN_SIZE];
        const char *field = get_field(c, field_buffer);
        int row = field != NULL ? find_column(columns, name_column(c, field, buffer)) : -1;
        const char *type = row >= 0 ? choose_type(columns, row, translate_type(c->type)) : NULL;
        if (type == NULL) {
            continue;
        }
        if (sql.len == 0) {
            strbuf_printf(&sql, "ALTER TABLE %s ", PQgetvalue(columns, 0, COLUMN_TABLE));
        } else {
            strbuf_puts(&sql, ", ");
        }
        struct strbuf quoted = {0};
        pg_add_identifier(&quoted, PQgetvalue(columns, row, COLUMN_NAME));
        add_type_change(&sql, quoted.data, PQgetvalue(columns, row, COLUMN_TYPE), type);
        strbuf_free(&quoted);
    }
    u->statement_ms = sql.len > 0 ? PG_REWRITE_TIMEOUT_MS : u->statement_ms;
    bool ok = sql.len == 0 || (database_execute(u, "BEGIN") &&
                               database_execute(u, "SET LOCAL lock_timeout = '5s'") &&
                               database_execute(u, sql.data) && database_execute(u, "COMMIT"));
    if (!ok && !u->lost) {
        const struct database_session failed = *u;
        database_fail(u, failed.state,
                      "cannot widen a column: %.100s" SINK_ADVICE "%s' in the destination",
                      failed.error, sql.data);
    }
    strbuf_free(&sql);
    return ok;
}

static bool follow_declaration(struct database_session *u, const char *name, bool may_create,
                               const struct pg_source *source, const struct sink_batch *b,
                               const Sluice__StreamColumns *declared)
{
    PGresult *columns = database_query(u, columns_query, 1, &name);
    bool ok = columns != NULL;
    if (ok && PQntuples(columns) > 0) {
        ok = add_columns(u, name, columns, declared) &&
             (!is_view(declared) || widen_columns(u, columns, declared));
    } else if (ok && may_create) {
        ok = pg_marker_check_new_table(u, name, source->job_id, b) &&
             add_columns(u, name, columns, declared);
    }
    PQclear(columns);
    return ok;
}

/* Directs the fields whose columns have other names to those columns. */
static void index_renamed_columns(struct pg_table *t)
{
    for (size_t i = 0; i < t->declared->n_columns; i++) {
        const Sluice__QueryColumn *c = t->declared->columns[i];
        char field_buffer[FIELD_SIZE], buffer[COLUMN_SIZE];
        const char *field = get_field(c, field_buffer);
        const char *column = field != NULL ? name_column(c, field, buffer) : NULL;
        json_t *index = column != field ? json_object_get(t->by_name, column) : NULL;
        if (index != NULL) {
            json_object_set_nocheck(t->by_name, field, index);
        }
    }
}

/* ---- the key ---- */

/* Returns the number of names in `list` if `other` has them all, and otherwise 0. */
static size_t count_shared_names(const char *list, const char *other)
{
    size_t n = 0;
    for (const char *p = list; *p != '\0'; p += strcspn(p, ","), p += *p == ',', n++) {
        size_t len = strcspn(p, ",");
        const char *q = other;
        while (*q != '\0' && (strcspn(q, ",") != len || strncasecmp(p, q, len) != 0)) {
            q += strcspn(q, ",");
            q += *q == ',';
        }
        if (*q == '\0') {
            return 0;
        }
    }
    return n;
}

/* Prefers a column for the partition key, then the view's key, then the primary key. A wrong choice
 * changes no row, because each record's fields must match its partition key. */
static void choose_key(Sluice__DeliveryTable *own, const PGresult *keys, const char *view_key)
{
    struct strbuf names = {0};
    for (const char *p = view_key; *p != '\0'; p += *p == ',' && p[1] == ' ' ? 2 : 1) {
        strbuf_putc(&names, *p);
    }
    const char *chosen = PQntuples(keys) > 0 ? PQgetvalue(keys, 0, 0) : "";
    for (int row = 0; row < PQntuples(keys); row++) {
        const char *key = PQgetvalue(keys, row, 0);
        if (strcmp(key, KEY_COLUMN) == 0) {
            job_string_set(&own->key_column, key, strlen(key));
        } else if (names.len > 0 && count_shared_names(names.data, key) > 0 &&
                   count_shared_names(key, names.data) > 0) {
            chosen = names.data;
        }
    }
    job_string_set(&own->natural_key, chosen, own->key_column[0] != '\0' ? 0 : strlen(chosen));
    strbuf_free(&names);
}

/* Rows from before the key column was added would never be updated or deleted. */
static bool check_key(struct database_session *u, const struct pg_table *t,
                      const struct sink_batch *b)
{
    if (!t->deletes) {
        return database_fail(u, "42P10",
                             "a mirror needs a unique key to find its rows, and the table has "
                             "none. To insert each version of a row instead, use --mode "
                             "append" KEY_COLUMN_ADVICE,
                             t->name);
    }
    if (t->settings->key_column[0] == '\0' || b == NULL) {
        return true;
    }
    struct strbuf sql = {0};
    strbuf_printf(&sql, "SELECT FROM %s WHERE " KEY_COLUMN " IS NULL LIMIT 1", t->name);
    PGresult *r = database_query(u, sql.data, 0, NULL);
    bool ok = r != NULL &&
              (PQntuples(r) == 0 ||
               database_fail(u, "23502",
                             "table %s has rows without a " KEY_COLUMN ", which the mirror cannot "
                             "update" SINK_ADVICE "%s'",
                             t->name, sink_format_resync(b).text));
    PQclear(r);
    strbuf_free(&sql);
    return ok;
}

/* A stored delivery continues as before until the advice for it can be followed. */
static bool needs_all_fields(const struct pg_source *source)
{
    return source->is_mirror || (source->job != NULL && job_source_is_compacted(source->job) &&
                                 job_get_cluster_level(source->job) >= FEATURE_LEVEL_JOB_DEFAULTS);
}

bool pg_source_describe(struct database_session *u, const Sluice__DeliveryTable *settings,
                        const struct pg_source *source, const struct sink_batch *b,
                        struct pg_table *out)
{
    const char *name = settings->name;
    bool chooses_key = settings->natural_key[0] == '\0' && settings->key_column[0] == '\0';
    bool follows = settings->n_columns == 0 && needs_all_fields(source) &&
                   settings->extra_fields != SLUICE__DELIVERY_TABLE__EXTRA_FIELDS__REFUSE_FIELD;
    Sluice__StreamColumns *declared = NULL;
    bool ok = !source->is_mirror || fetch_declaration(u, source, b, &declared);
    if (declared != NULL && declared->n_columns > 0 && follows && !source->transforms) {
        ok = follow_declaration(u, name, chooses_key, source, b, declared);
    }
    Sluice__DeliveryTable *own = message_clone(&settings->base);
    if (ok && chooses_key) {
        PGresult *keys = database_query(u, keys_query, 1, &name);
        ok = keys != NULL;
        choose_key(own, keys, declared != NULL ? declared->table_key : "");
        PQclear(keys);
    }
    if (follows) {
        own->extra_fields = SLUICE__DELIVERY_TABLE__EXTRA_FIELDS__REFUSE_FIELD;
    }
    if (!ok || !pg_table_describe(u, own, false, out)) {
        sluice__delivery_table__free_unpacked(own, NULL);
        sluice__stream_columns__free_unpacked(declared, NULL);
        return b == NULL && follows && chooses_key && strcmp(u->state, "42P01") == 0 &&
               database_fail(u, DATABASE_STATE_NO_TABLE_YET,
                             "logged in; table '%.100s' does not exist, and will be created if "
                             "the source has declared columns",
                             name);
    }
    out->mirror_settings = own;
    out->declared = declared;
    out->chose_key = chooses_key;
    out->needs_all_fields = follows;
    if (declared != NULL && follows && !source->transforms) {
        index_renamed_columns(out);
    }
    ok = !chooses_key || check_key(u, out, b);
    if (!ok) {
        pg_table_free(out);
    }
    return ok;
}

/* ---- refused records ---- */

/* Appends the first field of the record that has a value but no column, as an identifier. Appends
 * nothing if there is none, or if no column could have its name. */
static void find_extra_field(const struct pg_table *t, const struct sink_record *r,
                             struct strbuf *out)
{
    struct strbuf name = {0}, folded = {0};
    struct document_iterator documents = document_iterate(r->data, r->len);
    for (struct json_slice document; out->len == 0 && document_next(&documents, &document);) {
        struct document_iterator it = document_enter(document);
        for (struct json_slice key, value;
             out->len == 0 && document_next_member(&it, &key, &value);) {
            bool exact;
            document_decode_string(key, &name);
            document_decode_string(key, &folded);
            if (value.text[0] != 'n' && name.len > 0 && pg_is_valid_column_name(name.data) &&
                strchr(name.data, '\'') == NULL &&
                pg_table_match_field(t, folded.data, folded.len, &exact) < 0) {
                pg_add_identifier(out, name.data);
            }
        }
    }
    strbuf_free(&name);
    strbuf_free(&folded);
}

static bool check_extra_field(struct database_session *u, const struct pg_table *t,
                              const struct pg_source *source, const struct sink_batch *b,
                              const struct sink_record *r)
{
    struct strbuf field = {0};
    find_extra_field(t, r, &field);
    bool ok = field.len == 0;
    if (!ok && source->is_mirror) {
        database_fail(u, "42703",
                      "the mirror has no column for field %s. To leave fields out, list the others "
                      "in --columns" SINK_ADVICE
                      "ALTER TABLE %s ADD COLUMN %s jsonb' in the destination",
                      field.data, t->name, field.data);
    } else if (!ok) {
        database_fail(u, "42703",
                      "table %s has no column for field %s. To leave fields out, list the others "
                      "in --columns" SINK_ADVICE "%s'",
                      t->name, field.data, sink_format_resync(b).text);
    }
    strbuf_free(&field);
    return ok;
}

/* Returns true if the column may have refused the value because the view's `type` is wider. */
static bool is_too_narrow(const struct pg_column *c, const char *type, struct text_span value,
                          const char *message)
{
    int64_t number;
    if (is_wider_type(c->type, type)) {
        return !(member_read_integer(value, &number) &&
                 (strcmp(c->type, "bigint") == 0 || number == (int16_t)number));
    }
    char column[COLUMN_SIZE + 16];
    snprintf(column, sizeof column, "column '%s'", c->name);
    bool is_inferred = strcmp(c->type, "boolean") == 0 || is_wider_type(c->type, "text") ||
                       strcmp(c->type, "timestamp with time zone") == 0;
    return is_inferred && (strcmp(type, "text") == 0 || strcmp(type, "jsonb") == 0) &&
           (strstr(message, column) != NULL || strstr(message, c->type) != NULL);
}

/* Fails if the record has a value of the view's type that a narrower column cannot hold. */
static bool check_types(struct database_session *u, const struct pg_table *t,
                        const struct sink_record *r)
{
    for (size_t i = 0; i < t->declared->n_columns; i++) {
        const Sluice__QueryColumn *c = t->declared->columns[i];
        char buffer[FIELD_SIZE];
        const char *field = get_field(c, buffer), *type = translate_type(c->type);
        if (field == NULL) {
            continue;
        }
        const struct text_span value = member_find((struct text_span){r->data, r->len}, field);
        char *name = xstrdup(field);
        bool exact;
        int k = pg_table_match_field(t, name, strlen(name), &exact);
        free(name);
        if (k >= 0 && !member_is_null(value) && is_too_narrow(&t->v[k], type, value, r->message)) {
            struct strbuf change = {0};
            add_type_change(&change, t->v[k].quoted, t->v[k].type, type);
            database_fail(u, "42804", "%.120s" SINK_ADVICE "ALTER TABLE %s %s' in the destination",
                          r->message, t->name, change.data);
            strbuf_free(&change);
            return false;
        }
    }
    return true;
}

static bool misfits_key(const struct sink_record *r)
{
    return strcmp(r->code, "InvalidKey") == 0 || strcmp(r->code, "KeyMismatch") == 0 ||
           strstr(r->message, PG_KEY_MISFIT) != NULL || strstr(r->message, PG_KEY_ADVICE) != NULL;
}

/* Only in a view is every record known to have the key that the others have. */
static bool check_record_key(struct database_session *u, const struct pg_table *t,
                             struct sink_batch *b, struct sink_record *r)
{
    if (!t->chose_key || t->settings->natural_key[0] == '\0' || !misfits_key(r) ||
        batch_key_is_null(r->key, r->key_len) || !(is_view(t->declared) || b->retries_refused)) {
        return true;
    }
    r->message = sink_format_message(
        b, "the table's key (%.80s) does not match the partition key \"%.*s\"" KEY_COLUMN_ADVICE,
        t->settings->natural_key, (int)min_u64(r->key_len, 60), (const char *)r->key, t->name);
    return !is_view(t->declared) || database_fail(u, "42P10", "%s", r->message);
}

bool pg_source_check_refusals(struct database_session *u, const struct pg_table *t,
                              const struct pg_source *source, struct sink_batch *b)
{
    bool ok = true;
    for (struct sink_record *r = b->v; ok && r < b->v + b->n; r++) {
        if (r->outcome != SINK_REFUSED) {
            continue;
        }
        if (strcmp(r->code, "ExtraField") == 0 || strcmp(r->code, "NoColumns") == 0) {
            ok = !t->needs_all_fields || check_extra_field(u, t, source, b, r);
        } else if (misfits_key(r)) {
            ok = check_record_key(u, t, b, r);
        } else if (is_view(t->declared) && !source->transforms && !str_has_prefix(r->code, "23")) {
            ok = check_types(u, t, r);
        }
    }
    return ok;
}
