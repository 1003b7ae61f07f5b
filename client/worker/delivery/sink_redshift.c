/* sink_redshift.c: delivers records to a table of Amazon Redshift, which loads them from S3.
 *
 * A batch is written to the staging bucket as an object with one record per line. One transaction
 * then COPYs the object into the table and stores a progress marker in the table sluice_loads in
 * the same schema, so a retried batch is not loaded twice. As with Firehose, objects stay in the
 * bucket. They are named as in sink_s3.c.
 *
 * Redshift rejects a whole batch for one bad row, unless the options specify MAXERROR. Such a batch
 * is retried, and finally goes to the failure target. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/remote/s3.h"
#include "client/worker/delivery/database.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/delivery/object_names.h"
#include "client/worker/delivery/compress.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define DEFAULT_COPY_OPTIONS "FORMAT AS JSON 'auto ignorecase'"

enum { NAME_MAX_BYTES = 512, MARKER_KEY_SIZE = 256 };

struct redshift_sink {
    struct database *database;
    struct s3 *s3;
    struct object_names *names;
    /* quoted SQL names of the destination table and of the table of progress markers */
    char *table, *marker_table;
    char *columns; /* column list for COPY, such as ' ("a", "b")', or "" */
    char *options; /* the options at the end of the COPY statement, without credentials */
    char *bucket, *region;
    /* access key that COPY uses to read the staging bucket; NULL if it uses an IAM role */
    char *key_id, *secret;
    Sluice__DeliveryObjects__Compression compression;
    char job_id[33];
};

/* ---- settings ---- */

/* Parses the SQL identifier at `p` and appends it to `out` in quotes. As in SQL, an unquoted
 * identifier is folded to lower case. Returns the position after it, or NULL if it is invalid. */
static const char *quote_identifier(const char *p, char *out, size_t *n)
{
    const char *from = p;
    out[(*n)++] = '"';
    if (*p == '"') {
        for (p++; *p != '"' || p[1] == '"'; p++) {
            if (*p == '\0') {
                return NULL;
            }
            out[(*n)++] = *p;
            if (*p == '"') {
                out[(*n)++] = *p++;
            }
        }
        p++;
    } else {
        for (; isalnum((unsigned char)*p) || *p == '_' || *p == '$' || (*p & 0x80) != 0; p++) {
            out[(*n)++] = (char)tolower((unsigned char)*p);
        }
    }
    out[(*n)++] = '"';
    return p > from ? p : NULL;
}

/* Parses table, schema.table or database.schema.table, and sets the quoted names of the table and
 * of its marker table. Returns false if the name is invalid. */
static bool parse_table_name(struct redshift_sink *r, const char *name)
{
    size_t len = strlen(name), n = 0, last = 0;
    if (len == 0 || len > NAME_MAX_BYTES) {
        return false;
    }
    r->table = xcalloc(2 * len + 16, 1);
    r->marker_table = xcalloc(2 * len + 32, 1);
    for (const char *p = name; (p = quote_identifier(p, r->table, &n)) != NULL; p++) {
        if (*p == '\0') {
            snprintf(r->marker_table, 2 * len + 32, "%.*s\"sluice_loads\"", (int)last, r->table);
            return true;
        }
        if (*p != '.') {
            return false;
        }
        r->table[n++] = '.';
        last = n;
    }
    return false;
}

static char *format_column_list(const Sluice__DeliveryTable *t)
{
    size_t capacity = 8, n = 0;
    for (size_t i = 0; i < t->n_columns; i++) {
        capacity += 2 * strlen(t->columns[i]->name) + 4;
    }
    char *out = xcalloc(capacity, 1);
    for (size_t i = 0; i < t->n_columns; i++) {
        n += (size_t)snprintf(out + n, capacity - n, i == 0 ? " (\"" : ", \"");
        for (const char *p = t->columns[i]->name; *p != '\0'; p++) {
            if (*p == '"') {
                out[n++] = '"';
            }
            out[n++] = *p;
        }
        out[n++] = '"';
    }
    if (n > 0) {
        out[n] = ')';
    }
    return out;
}

/* Returns the options for COPY, which the caller frees. Adds the compression keyword unless they
 * already contain it, as settings from AWS do. */
static char *format_copy_options(const char *own, Sluice__DeliveryObjects__Compression compression)
{
    const char *word = compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP   ? "GZIP"
                       : compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD ? "ZSTD"
                                                                                    : "";
    char *out = NULL;
    own = own[0] != '\0' ? own : DEFAULT_COPY_OPTIONS;
    sluice_assert(asprintf(&out, "%s %s", strcasestr(own, word) == NULL ? word : "", own) > 0);
    return out;
}

static void redshift_close(void *sink)
{
    struct redshift_sink *r = sink;
    if (r->database != NULL) {
        database_close(r->database);
    }
    if (r->names != NULL) {
        object_names_close(r->names);
    }
    s3_close(r->s3);
    if (r->secret != NULL) {
        explicit_bzero(r->secret, strlen(r->secret));
    }
    char *const strings[] = {r->table,  r->marker_table, r->columns, r->options,
                             r->bucket, r->key_id,       r->secret,  r->region};
    for (size_t i = 0; i < ARRAY_LEN(strings); i++) {
        free(strings[i]);
    }
    free(r);
}

static const char *validate_settings(const struct sink_options *o)
{
    const Sluice__Delivery *d = o->delivery;
    if (sink_connection(o, d->connection) == NULL) {
        return "there is no connection to Redshift: sluice connection create";
    }
    if (sink_connection(o, d->staging_connection) == NULL || d->objects == NULL ||
        d->objects->bucket[0] == '\0') {
        return "Redshift loads from S3: the delivery needs a connection and a bucket for that";
    }
    switch (d->objects->compression) {
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__NONE:
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP:
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD:
        return d->table == NULL ? "the delivery names no table" : NULL;
    default:
        return "Redshift reads objects that are not compressed, or by gzip or Zstandard";
    }
}

static void *redshift_open(const struct sink_options *o, char err[ERR_MAX])
{
    static const uint8_t none[16];
    const char *problem = validate_settings(o);
    if (problem != NULL) {
        err_set(err, "%s", problem);
        return NULL;
    }
    const Sluice__Delivery *d = o->delivery;
    const Sluice__Connection *staging = sink_connection(o, d->staging_connection);
    const struct remote_options remote = sink_remote_options(staging);
    const struct object_partition_key *parts;
    struct redshift_sink *r = xcalloc(1, sizeof *r);
    r->columns = format_column_list(d->table);
    r->options = format_copy_options(d->table->copy_options, d->objects->compression);
    r->bucket = xstrdup(d->objects->bucket);
    if (delivery_sends_staging_key(d)) {
        r->key_id = xstrdup(staging->user);
        r->secret = xstrdup(staging->secret);
    }
    r->region = xstrdup(staging->region);
    r->compression = d->objects->compression;
    *hex_write(r->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    if (!parse_table_name(r, d->table->name)) {
        err_set(err, "'%.100s' is no name of a table: schema.table, with quotes as in SQL",
                d->table->name);
    } else if ((r->names = object_names_open(d->objects, err)) == NULL) {
        ; /* object_names_open() has filled `err` */
    } else if (object_names_partition_keys(r->names, &parts) > 0) {
        err_set(err, "the prefix of staged objects cannot depend on records");
    } else if (s3_open(&remote, &r->s3, &problem) != 0) {
        err_set(err, "connection '%.60s': %.150s", staging->name, problem);
    } else if ((r->database = database_open(sink_connection(o, d->connection), err)) != NULL) {
        return r;
    }
    redshift_close(r);
    return NULL;
}

/* ---- staging ---- */

/* Uploads the batch to the staging bucket. Returns the object's key, which the caller frees, or
 * NULL after setting every record's outcome to SINK_RETRY. */
static char *stage_object(struct redshift_sink *r, struct sink_batch *b)
{
    struct object_name_input name = {.batch = b, .first = &b->v[0], .oldest_ms = b->v[0].time_ms};
    size_t total = 0;
    for (size_t i = 0; i < b->n; i++) {
        const struct sink_record *record = &b->v[i];
        name.oldest_ms = min_u64(name.oldest_ms, record->time_ms);
        total += record->len +
                 (record->len == 0 || ((const char *)record->data)[record->len - 1] != '\n');
    }
    char err[ERR_MAX] = "", *key = object_names_make_key(r->names, &name, err);
    if (key == NULL) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "Staging", sink_format_message(b, "%s", err));
        return NULL;
    }
    struct compressor *p = compressor_open(r->compression, total, "");
    for (size_t i = 0; i < b->n; i++) {
        const struct sink_record *record = &b->v[i];
        compressor_add(p, record->data, record->len);
        if (record->len == 0 || ((const char *)record->data)[record->len - 1] != '\n') {
            compressor_add(p, "\n", 1);
        }
    }
    uint8_t *data;
    struct s3_object object = {.bucket = r->bucket, .key = key, .cancel = b->cancel};
    struct s3_error refusal = {.code = ""};
    compressor_close(p, &data, &object.len);
    object.data = data;
    int e = s3_put(r->s3, &object, &refusal);
    free(data);
    if (e != 0) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, sink_format_message(b, "%s", refusal.code),
                         sink_format_message(b, "staging in bucket '%s': %s: %s", r->bucket,
                                             refusal.code, refusal.message));
        free(key);
        return NULL;
    }
    return key;
}

/* ---- loading ---- */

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
    size_t size = 128 + strlen(r->table) + strlen(r->columns) + strlen(r->options) +
                  2 * (strlen(path) + strlen(r->region)) +
                  (r->secret != NULL ? 2 * (strlen(r->key_id) + strlen(r->secret)) : 0);
    char *sql = xcalloc(1, size);
    FILE *out = fmemopen(sql, size, "w");
    sluice_assert(out != NULL);
    setbuf(out, NULL);
    fprintf(out, "COPY %s%s", r->table, r->columns);
    bool ok = write_clause(out, u->c, "FROM", path) &&
              (r->secret == NULL || (write_clause(out, u->c, "ACCESS_KEY_ID", r->key_id) &&
                                     write_clause(out, u->c, "SECRET_ACCESS_KEY", r->secret))) &&
              (r->region[0] == '\0' || write_clause(out, u->c, "REGION", r->region));
    fprintf(out, " %s", r->options);
    fclose(out);
    ok = ok && database_execute(u, sql);
    if (!ok && r->secret != NULL) {
        redact_secret(u->error, r->secret);
    }
    explicit_bzero(sql, size);
    free(sql);
    free(path);
    return ok;
}

static bool load_object(struct redshift_sink *r, struct database_session *u,
                        const struct sink_batch *b, const char *key)
{
    char delivery[MARKER_KEY_SIZE], shard[MARKER_KEY_SIZE], planned[24], upto[24];
    const char *const row[] = {delivery, shard, planned, upto, key};
    snprintf(delivery, MARKER_KEY_SIZE, "%.128s %s", b->job, r->job_id);
    snprintf(shard, MARKER_KEY_SIZE, "%.128s %llu %u", b->stream, (unsigned long long)b->created_s,
             b->shard);
    snprintf(planned, sizeof planned, "%llu", (unsigned long long)b->planned_ms);
    snprintf(upto, sizeof upto, "%llu", (unsigned long long)b->v[b->n - 1].offset);
    if (!marker_execute(u, r,
                        "CREATE TABLE IF NOT EXISTS %s (delivery varchar(256), shard varchar(256), "
                        "planned_ms bigint, upto bigint, object varchar(1024))",
                        0, NULL) ||
        !database_execute(u, "BEGIN") || !marker_execute(u, r, "LOCK %s", 0, NULL)) {
        return false;
    }
    /* Skip the load if this object is already loaded, or if a later batch with later records is,
     * which means that this worker has lost the shard. */
    PGresult *before = marker_query(u, r,
                                    "SELECT 1 FROM %s WHERE delivery = $1 AND shard = $2 AND "
                                    "(object = $5 OR (planned_ms > $3 AND upto >= $4))",
                                    5, row);
    bool known = before != NULL && PQntuples(before) > 0;
    PQclear(before);
    if (before == NULL) {
        return false;
    }
    if (!known &&
        (!run_copy(r, u, key) ||
         !marker_execute(u, r, "DELETE FROM %s WHERE delivery = $1 AND shard = $2", 2, row) ||
         !marker_execute(u, r, "INSERT INTO %s VALUES ($1, $2, $3, $4, $5)", 5, row))) {
        return false;
    }
    return database_execute(u, "COMMIT");
}

/* Returns the message for a failed load. Looks it up in stl_load_errors, where Redshift keeps the
 * details of a failed COPY, and falls back to the session's error. */
static const char *describe_load_error(struct redshift_sink *r, struct database_session *u,
                                       struct sink_batch *b, const char *key)
{
    const char *first = sink_format_message(b, "%s", u->error);
    char *path = NULL;
    if (u->lost || !database_execute(u, "ROLLBACK")) {
        return first;
    }
    sluice_assert(asprintf(&path, "s3://%s/%s", r->bucket, key) > 0);
    const char *const object = path;
    PGresult *errors =
        database_query(u,
                       "SELECT trim(err_reason), trim(colname), line_number FROM stl_load_errors "
                       "WHERE trim(filename) = $1 ORDER BY starttime DESC LIMIT 1",
                       1, &object);
    if (errors != NULL && PQntuples(errors) > 0) {
        first = sink_format_message(b, "line %s, column '%s': %s", PQgetvalue(errors, 0, 2),
                                    PQgetvalue(errors, 0, 1), PQgetvalue(errors, 0, 0));
    }
    PQclear(errors);
    free(path);
    return first;
}

static void redshift_write(void *sink, struct sink_batch *b)
{
    struct redshift_sink *r = sink;
    struct database_session u;
    char *key = stage_object(r, b);
    if (key == NULL) {
        return;
    }
    if (!database_begin(r->database, b->cancel, &u)) {
        sink_set_outcome(b, 0, b->n, SINK_RETRY, "connection",
                         sink_format_message(b, "%s", u.error));
    } else {
        if (!load_object(r, &u, b, key)) {
            const char *code =
                u.state[0] != '\0' ? sink_format_message(b, "%s", u.state) : "connection";
            sink_set_outcome(b, 0, b->n, SINK_RETRY, code, describe_load_error(r, &u, b, key));
        }
        database_end(&u);
    }
    free(key);
}

const struct sink sink_redshift = {.kind = SLUICE__CONNECTION__KIND__REDSHIFT,
                                   .open = redshift_open,
                                   .write = redshift_write,
                                   .close = redshift_close,
                                   .failure = "redshift-failed"};
