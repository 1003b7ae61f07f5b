/* sink_redshift.c: rows in a table of Amazon Redshift, which loads them from S3 by itself.
 *
 * A batch becomes an object of lines in the staging bucket. Then, in one transaction, Redshift COPYs it into
 * the table and notes that in sluice_loads, a small table beside it. So a batch that comes again is not
 * loaded again. Objects stay in the bucket, as Firehose leaves them; their names are those of sink_s3.c.
 *
 * A batch with a bad row is refused by Redshift as a whole (unless the options say MAXERROR): it is tried
 * again, and goes to the place for failures in the end. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/remote/s3.h"
#include "client/worker/delivery/database.h"
#include "client/worker/delivery/fate.h"
#include "client/worker/delivery/names.h"
#include "client/worker/delivery/pack.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define OPTIONS "FORMAT AS JSON 'auto ignorecase'"

enum { NAME_MAX_BYTES = 512, KEY = 256 };

struct redshift {
    struct database *database;
    struct s3 *s3;
    struct names *names;
    char *table, *marks; /* in quotes as SQL needs them */
    char *columns;       /* ' ("a", "b")', or "" */
    char *options;       /* what stands behind the object in COPY, without its credentials */
    char *bucket, *region;
    char *key_id, *secret; /* NULL if COPY uses an IAM role */
    Sluice__DeliveryObjects__Compression compression;
    char job_id[33];
};

/* ---- settings ----------------------------------------------------------------------------------- */

/* Adds a part of a name in quotes. As in SQL, one without quotes is in lower case. NULL: it is none. */
static const char *add_part(const char *p, char *out, size_t *n)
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

/* table, schema.table or database.schema.table. False: something else. */
static bool take_table(struct redshift *r, const char *name)
{
    size_t len = strlen(name), n = 0, last = 0;
    if (len == 0 || len > NAME_MAX_BYTES) {
        return false;
    }
    r->table = xcalloc(2 * len + 16, 1);
    r->marks = xcalloc(2 * len + 32, 1);
    for (const char *p = name; (p = add_part(p, r->table, &n)) != NULL; p++) {
        if (*p == '\0') {
            snprintf(r->marks, 2 * len + 32, "%.*s\"sluice_loads\"", (int)last, r->table);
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

static char *name_columns(const Sluice__DeliveryTable *t)
{
    size_t room = 8, n = 0;
    for (size_t i = 0; i < t->n_columns; i++) {
        room += 2 * strlen(t->columns[i]->name) + 4;
    }
    char *out = xcalloc(room, 1);
    for (size_t i = 0; i < t->n_columns; i++) {
        n += (size_t)snprintf(out + n, room - n, i == 0 ? " (\"" : ", \"");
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

/* The compression is told once: settings that come from AWS have it among the options. */
static char *write_options(const char *own, Sluice__DeliveryObjects__Compression compression)
{
    const char *word = compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP   ? "GZIP"
                       : compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD ? "ZSTD"
                                                                                    : "";
    char *out = NULL;
    own = own[0] != '\0' ? own : OPTIONS;
    sluice_assert(asprintf(&out, "%s %s", strcasestr(own, word) == NULL ? word : "", own) > 0);
    return out;
}

static void redshift_close(void *sink)
{
    struct redshift *r = sink;
    if (r->database != NULL) {
        database_close(r->database);
    }
    if (r->names != NULL) {
        names_close(r->names);
    }
    s3_close(r->s3);
    if (r->secret != NULL) {
        explicit_bzero(r->secret, strlen(r->secret));
    }
    char *const texts[] = {r->table,  r->marks,  r->columns, r->options,
                           r->bucket, r->key_id, r->secret,  r->region};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        free(texts[i]);
    }
    free(r);
}

static const char *what_is_wrong(const struct sink_options *o)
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

static void *redshift_open(const struct sink_options *o, char why[ERR_MAX])
{
    static const uint8_t none[16];
    const char *wrong = what_is_wrong(o);
    if (wrong != NULL) {
        err_set(why, "%s", wrong);
        return NULL;
    }
    const Sluice__Delivery *d = o->delivery;
    const Sluice__Connection *staging = sink_connection(o, d->staging_connection);
    const struct remote_options remote = fate_remote(staging);
    const struct names_part *parts;
    struct redshift *r = xcalloc(1, sizeof *r);
    r->columns = name_columns(d->table);
    r->options = write_options(d->table->copy_options, d->objects->compression);
    r->bucket = xstrdup(d->objects->bucket);
    if (delivery_sends_staging_key(d)) {
        r->key_id = xstrdup(staging->user);
        r->secret = xstrdup(staging->secret);
    }
    r->region = xstrdup(staging->region);
    r->compression = d->objects->compression;
    *hex_write(r->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    if (!take_table(r, d->table->name)) {
        err_set(why, "'%.100s' is no name of a table: schema.table, with quotes as in SQL",
                d->table->name);
    } else if ((r->names = names_open(d->objects, why)) == NULL) {
        ; /* it said why */
    } else if (names_parts(r->names, &parts) > 0) {
        err_set(why, "the prefix of staged objects cannot depend on records");
    } else if (s3_open(&remote, &r->s3, &wrong) != 0) {
        err_set(why, "connection '%.60s': %.150s", staging->name, wrong);
    } else if ((r->database = database_open(sink_connection(o, d->connection), why)) != NULL) {
        return r;
    }
    redshift_close(r);
    return NULL;
}

/* ---- the object --------------------------------------------------------------------------------- */

/* Its key, to be freed; NULL: the records have been told why not. */
static char *stage(struct redshift *r, struct sink_batch *b)
{
    struct names_object name = {.batch = b, .first = &b->v[0], .oldest_ms = b->v[0].time_ms};
    size_t total = 0;
    for (size_t i = 0; i < b->n; i++) {
        const struct sink_record *record = &b->v[i];
        name.oldest_ms = min_u64(name.oldest_ms, record->time_ms);
        total += record->len +
                 (record->len == 0 || ((const char *)record->data)[record->len - 1] != '\n');
    }
    char why[ERR_MAX] = "", *key = names_make(r->names, &name, why);
    if (key == NULL) {
        fate_tell(b, 0, b->n, SINK_AGAIN, "Staging", fate_text(b, "%s", why));
        return NULL;
    }
    struct pack *p = pack_open(r->compression, total, "");
    for (size_t i = 0; i < b->n; i++) {
        const struct sink_record *record = &b->v[i];
        pack_add(p, record->data, record->len);
        if (record->len == 0 || ((const char *)record->data)[record->len - 1] != '\n') {
            pack_add(p, "\n", 1);
        }
    }
    uint8_t *data;
    struct s3_object object = {.bucket = r->bucket, .key = key, .cancel = b->cancel};
    struct s3_why refusal = {.code = ""};
    pack_close(p, &data, &object.len);
    object.data = data;
    int e = s3_put(r->s3, &object, &refusal);
    free(data);
    if (e != 0) {
        fate_tell(b, 0, b->n, SINK_AGAIN, fate_text(b, "%s", refusal.code),
                  fate_text(b, "staging in bucket '%s': %s: %s", r->bucket, refusal.code,
                            refusal.message));
        free(key);
        return NULL;
    }
    return key;
}

/* ---- loading ------------------------------------------------------------------------------------ */

/* format: with %s for the table of marks */
static PGresult *marks_do(struct database_use *u, const struct redshift *r, const char *format,
                          int n, const char *const *values)
{
    char *sql = NULL;
    sluice_assert(asprintf(&sql, format, r->marks) > 0);
    PGresult *result = database_do(u, sql, n, values);
    free(sql);
    return result;
}

static bool marks_run(struct database_use *u, const struct redshift *r, const char *format, int n,
                      const char *const *values)
{
    PGresult *result = marks_do(u, r, format, n, values);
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

/* One statement by the extended protocol: options of users cannot begin another one. */
static bool copy(struct redshift *r, struct database_use *u, const char *key)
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
    ok = ok && database_run(u, sql);
    if (!ok && r->secret != NULL) {
        redact_secret(u->trouble, r->secret);
    }
    explicit_bzero(sql, size);
    free(sql);
    free(path);
    return ok;
}

static bool load(struct redshift *r, struct database_use *u, const struct sink_batch *b,
                 const char *key)
{
    char delivery[KEY], shard[KEY], planned[24], upto[24];
    const char *const row[] = {delivery, shard, planned, upto, key};
    snprintf(delivery, KEY, "%.128s %s", b->job, r->job_id);
    snprintf(shard, KEY, "%.128s %llu %u", b->stream, (unsigned long long)b->created_s, b->shard);
    snprintf(planned, sizeof planned, "%llu", (unsigned long long)b->planned_ms);
    snprintf(upto, sizeof upto, "%llu", (unsigned long long)b->v[b->n - 1].offset);
    if (!marks_run(u, r,
                   "CREATE TABLE IF NOT EXISTS %s (delivery varchar(256), shard varchar(256), "
                   "planned_ms bigint, upto bigint, object varchar(1024))",
                   0, NULL) ||
        !database_run(u, "BEGIN") || !marks_run(u, r, "LOCK %s", 0, NULL)) {
        return false;
    }
    /* This very object, or a later one with later records: then this worker has lost the shard. */
    PGresult *before = marks_do(u, r,
                                "SELECT 1 FROM %s WHERE delivery = $1 AND shard = $2 AND "
                                "(object = $5 OR (planned_ms > $3 AND upto >= $4))",
                                5, row);
    bool known = before != NULL && PQntuples(before) > 0;
    PQclear(before);
    if (before == NULL) {
        return false;
    }
    if (!known && (!copy(r, u, key) ||
                   !marks_run(u, r, "DELETE FROM %s WHERE delivery = $1 AND shard = $2", 2, row) ||
                   !marks_run(u, r, "INSERT INTO %s VALUES ($1, $2, $3, $4, $5)", 5, row))) {
        return false;
    }
    return database_run(u, "COMMIT");
}

/* Redshift keeps the reason of a failed COPY in a table of its own. */
static const char *reason(struct redshift *r, struct database_use *u, struct sink_batch *b,
                          const char *key)
{
    const char *first = fate_text(b, "%s", u->trouble);
    char *path = NULL;
    if (u->lost || !database_run(u, "ROLLBACK")) {
        return first;
    }
    sluice_assert(asprintf(&path, "s3://%s/%s", r->bucket, key) > 0);
    const char *const object = path;
    PGresult *why =
        database_do(u,
                    "SELECT trim(err_reason), trim(colname), line_number FROM stl_load_errors "
                    "WHERE trim(filename) = $1 ORDER BY starttime DESC LIMIT 1",
                    1, &object);
    if (why != NULL && PQntuples(why) > 0) {
        first = fate_text(b, "line %s, column '%s': %s", PQgetvalue(why, 0, 2),
                          PQgetvalue(why, 0, 1), PQgetvalue(why, 0, 0));
    }
    PQclear(why);
    free(path);
    return first;
}

static void redshift_write(void *sink, struct sink_batch *b)
{
    struct redshift *r = sink;
    struct database_use u;
    char *key = stage(r, b);
    if (key == NULL) {
        return;
    }
    if (!database_begin(r->database, b->cancel, &u)) {
        fate_tell(b, 0, b->n, SINK_AGAIN, "connection", fate_text(b, "%s", u.trouble));
    } else {
        if (!load(r, &u, b, key)) {
            const char *code = u.state[0] != '\0' ? fate_text(b, "%s", u.state) : "connection";
            fate_tell(b, 0, b->n, SINK_AGAIN, code, reason(r, &u, b, key));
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
