/* sink_redshift.c: delivers records to a table of Amazon Redshift, which loads them from S3
 * (redshift_load.h). */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/delivery/database/redshift_load.h"
#include "client/worker/delivery/receipts.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/s3_connection.h"
#include "proto/base.h"
#include "proto/jobs/s3_auth.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define DEFAULT_COPY_OPTIONS "FORMAT AS JSON 'auto ignorecase'"

enum { NAME_MAX_BYTES = 512 };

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
        size_t token_len = r->session_token != NULL ? 1 + strlen(r->session_token) : 0;
        explicit_bzero(r->secret, strlen(r->secret) + token_len);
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
        return "the Redshift connection does not exist: create it with 'sluice connection create'";
    }
    if (sink_connection(o, d->staging_connection) == NULL || d->objects == NULL ||
        d->objects->bucket[0] == '\0') {
        return "Redshift loads from S3: the delivery needs a staging connection and a bucket";
    }
    if (s3_auth_get(sink_connection(o, d->staging_connection)) == S3_AUTH_WORKER &&
        delivery_sends_staging_key(d)) {
        return "the worker's credentials are never sent to Redshift: specify an IAM_ROLE in the "
               "COPY options";
    }
    switch (d->objects->compression) {
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__NONE:
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP:
    case SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZSTD:
        return d->table == NULL ? "the delivery specifies no table" : NULL;
    default:
        return "Redshift can load only uncompressed, gzip or Zstandard objects";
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
    const struct object_partition_key *parts;
    struct redshift_sink *r = xcalloc(1, sizeof *r);
    r->columns = format_column_list(d->table);
    r->options = format_copy_options(d->table->copy_options, d->objects->compression);
    r->loads_documents =
        strcasestr(r->options, "JSON") != NULL && strcasestr(r->options, "'auto") != NULL;
    r->ignores_case = strcasestr(r->options, "ignorecase") != NULL;
    r->rounds_decimals = strcasestr(r->options, "ROUNDEC") != NULL;
    r->skips_errors = strcasestr(r->options, "MAXERROR") != NULL;
    r->bucket = xstrdup(d->objects->bucket);
    if (delivery_sends_staging_key(d)) {
        r->key_id = xstrdup(staging->user);
        r->secret = s3_connection_copy_secret(staging, &r->session_token);
    }
    r->region = xstrdup(staging->region);
    r->compression = d->objects->compression;
    r->job = o->job;
    r->destination =
        receipt_hash_destination(sink_connection(o, d->connection)->name, d->table->name);
    *hex_write(r->job_id, o->job_id != NULL ? o->job_id : none, 16) = '\0';
    if (!parse_table_name(r, d->table->name)) {
        err_set(err, "invalid table name '%.100s': expected schema.table, quoted as in SQL",
                d->table->name);
    } else if ((r->names = object_names_open(d->objects, err)) == NULL) {
        ; /* object_names_open() has filled `err` */
    } else if (object_names_partition_keys(r->names, &parts) > 0) {
        err_set(err, "the prefix of staged objects cannot depend on records");
    } else if ((r->s3 = s3_connection_open(staging, r->bucket, o->s3_role, 0, err)) == NULL) {
        ; /* s3_connection_open() has filled `err` */
    } else if ((r->database = database_open(sink_connection(o, d->connection), err)) != NULL) {
        return r;
    }
    redshift_close(r);
    return NULL;
}

/* ---- testing ---- */

static bool check_table(struct database_session *u, const Sluice__Delivery *d)
{
    const char *const name = d->table->name;
    PGresult *r = database_query(u, "SELECT has_table_privilege($1::text, 'INSERT')", 1, &name);
    bool ok = r != NULL && ((PQntuples(r) > 0 && PQgetvalue(r, 0, 0)[0] == 't') ||
                            database_fail(u, "42501", "the user needs INSERT on '%.150s'", name));
    PQclear(r);
    return ok;
}

static enum sink_test_result redshift_test(const struct sink_options *o, const atomic_bool *cancel,
                                           char message[ERR_MAX])
{
    return database_test(o, cancel, check_table, message);
}

const struct sink sink_redshift = {.kind = SLUICE__CONNECTION__KIND__REDSHIFT,
                                   .open = redshift_open,
                                   .write = redshift_write,
                                   .close = redshift_close,
                                   .compare_receipts = redshift_compare_receipts,
                                   .bills_idle_checks = true,
                                   .test = redshift_test,
                                   .failure = "redshift-failed"};
