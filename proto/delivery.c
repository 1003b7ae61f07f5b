/* delivery.c: what a delivery may be told to do (job.h). */
#include "proto/job.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/util/err.h"

enum {
    BUFFER_LEAST = 1 << 20,
    BUFFER_MOST = 128 << 20,
    BUFFER_MS_MOST = 900000,
    RETRY_MS_MOST = 7200000,
    PREFIX_MAX = 1024,
    PARTITIONS_MAX = 50,
    COLUMNS_MAX = 500,
    ATTRIBUTES_MAX = 50,
    TRANSFORM_MOST = 6 << 20
};

/* ---- objects ---- */

/* As S3 has them: 3 to 63 of a-z 0-9 . -, with a letter or digit at both ends. */
static bool bucket_ok(const char *what, const char *name, char why[ERR_MAX])
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789.-";
    size_t n = strlen(name);
    bool ok = n >= 3 && n <= 63 && strspn(name, allowed) == n && strchr(".-", name[0]) == NULL &&
              strchr(".-", name[n - 1]) == NULL && strstr(name, "..") == NULL;
    return ok ||
           err_fail(
               why,
               "%s '%.64s' is no name of a bucket: it has 3 to 63 characters of a-z 0-9 . - and "
               "begins and ends with a letter or digit",
               what, name);
}

static bool named_partition(const Sluice__DeliveryObjects *o, const char *name, size_t n)
{
    for (size_t i = 0; i < o->n_partitions; i++) {
        if (strlen(o->partitions[i]->name) == n && memcmp(o->partitions[i]->name, name, n) == 0) {
            return true;
        }
    }
    return false;
}

/* ICU leaves out letters without a meaning, where Java refuses them. */
bool delivery_time_ok(const char *p, size_t len)
{
    bool quoted = false;
    for (size_t i = 0; i < len; i++) {
        if (p[i] == '\'') {
            quoted = !quoted;
        } else if (!quoted && (strchr("[]{}#", p[i]) != NULL ||
                               (((p[i] | 32) >= 'a' && (p[i] | 32) <= 'z') &&
                                strchr("GuyDMLdQqYwWEecFahKkHmsSAVvzOXxZ", p[i]) == NULL))) {
            return false;
        }
    }
    return len > 0 && !quoted;
}

/* What stands in !{...}. */
static bool expression_ok(const Sluice__DeliveryObjects *o, const char *what, bool errors,
                          const char *text, size_t n, char why[ERR_MAX])
{
    static const char time[] = "timestamp:", query[] = "partitionKeyFromQuery:",
                      lambda[] = "partitionKeyFromLambda:", firehose[] = "firehose:";
    if (n > strlen(time) && strncmp(text, time, strlen(time)) == 0) {
        const char *pattern = text + strlen(time);
        size_t len = n - strlen(time);
        return delivery_time_ok(pattern, len) ||
               err_fail(why, "%s: '%.*s' is no pattern of a time, such as yyyy/MM/dd", what,
                        (int)(len > 64 ? 64 : len), pattern);
    }
    if (n > strlen(firehose) && strncmp(text, firehose, strlen(firehose)) == 0) {
        const char *of = text + strlen(firehose);
        size_t left = n - strlen(firehose);
        bool type =
            left == strlen("error-output-type") && strncmp(of, "error-output-type", left) == 0;
        bool random = left == strlen("random-string") && strncmp(of, "random-string", left) == 0;
        if (type && !errors) {
            return err_fail(why, "%s: !{firehose:error-output-type} is for the error prefix", what);
        }
        return type || random ||
               err_fail(why, "%s: of firehose there are error-output-type and random-string", what);
    }
    bool by_query = n > strlen(query) && strncmp(text, query, strlen(query)) == 0;
    if ((by_query || (n > strlen(lambda) && strncmp(text, lambda, strlen(lambda)) == 0)) &&
        errors) {
        return err_fail(why, "%s cannot have partition keys: a failed record may have none", what);
    }
    if (by_query) {
        const char *key = text + strlen(query);
        int left = (int)(n - strlen(query));
        return named_partition(o, key, (size_t)left) ||
               err_fail(why, "%s: there is no partition key '%.*s'", what, left > 64 ? 64 : left,
                        key);
    }
    if (n > strlen(lambda) && strncmp(text, lambda, strlen(lambda)) == 0) {
        return true;
    }
    return err_fail(
        why,
        "%s: !{%.*s} is unknown; there are !{timestamp:...}, !{partitionKeyFromQuery:...}, "
        "!{partitionKeyFromLambda:...} and !{firehose:...}",
        what, (int)(n > 40 ? 40 : n), text);
}

static bool prefix_ok(const Sluice__DeliveryObjects *o, const char *what, bool errors,
                      const char *prefix, char why[ERR_MAX])
{
    if (!job_text_ok(what, prefix, PREFIX_MAX, why)) {
        return false;
    }
    for (const char *at = strstr(prefix, "!{"); at != NULL; at = strstr(at, "!{")) {
        const char *end = strchr(at, '}');
        if (end == NULL) {
            return err_fail(why, "%s: '!{' without '}'", what);
        }
        if (!expression_ok(o, what, errors, at + 2, (size_t)(end - at - 2), why)) {
            return false;
        }
        at = end;
    }
    return !errors || strstr(prefix, "!{timestamp:") == NULL ||
           strstr(prefix, "!{firehose:error-output-type}") != NULL ||
           err_fail(why, "%s: a time needs !{firehose:error-output-type} beside it", what);
}

static bool partitions_ok(const Sluice__DeliveryObjects *o, char why[ERR_MAX])
{
    if (o->n_partitions > PARTITIONS_MAX) {
        return err_fail(why, "there are %zu partition keys; at most %d are taken", o->n_partitions,
                        PARTITIONS_MAX);
    }
    for (size_t i = 0; i < o->n_partitions; i++) {
        const Sluice__DeliveryObjects__Partition *p = o->partitions[i];
        if (p->name[0] == '\0' || strpbrk(p->name, "{}!:/") != NULL || p->query[0] == '\0') {
            return err_fail(why, "a partition key has a name without { } ! : / and a query");
        }
        if (!job_text_ok("a partition key's name", p->name, 64, why) ||
            !job_text_ok("a partition key's query", p->query, 512, why)) {
            return false;
        }
    }
    return true;
}

const char *delivery_column_type(const char *type)
{
    static const char *const types[][2] = {
        {"", "VARCHAR"},      {"string", "VARCHAR"},      {"varchar", "VARCHAR"},
        {"text", "VARCHAR"},  {"int", "INTEGER"},         {"integer", "INTEGER"},
        {"bigint", "BIGINT"}, {"long", "BIGINT"},         {"smallint", "SMALLINT"},
        {"double", "DOUBLE"}, {"float", "FLOAT"},         {"boolean", "BOOLEAN"},
        {"bool", "BOOLEAN"},  {"timestamp", "TIMESTAMP"}, {"date", "DATE"},
        {"json", "JSON"},
    };
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (strcasecmp(types[i][0], type) == 0) {
            return types[i][1];
        }
    }
    unsigned p, s;
    char rest;
    return sscanf(type, "decimal(%2u,%2u)%c", &p, &s, &rest) == 2 && p >= 1 && p <= 38 && s <= p
               ? type
               : NULL;
}

static bool columns_ok(Sluice__DeliveryColumn *const *columns, size_t n, char why[ERR_MAX])
{
    if (n > COLUMNS_MAX) {
        return err_fail(why, "there are %zu columns; at most %d are taken", n, COLUMNS_MAX);
    }
    for (size_t i = 0; i < n; i++) {
        if (columns[i]->name[0] == '\0') {
            return err_fail(why, "column %zu has no name", i + 1);
        }
        if (!job_text_ok("a column's name", columns[i]->name, 128, why) ||
            !job_text_ok("a column's type", columns[i]->type, 64, why) ||
            !job_text_ok("a column's path", columns[i]->path, 512, why)) {
            return false;
        }
        for (size_t k = 0; k < i; k++) {
            if (strcmp(columns[k]->name, columns[i]->name) == 0) {
                return err_fail(why, "there are two columns '%.64s'", columns[i]->name);
            }
        }
    }
    return true;
}

static bool types_ok(const Sluice__DeliveryObjects *o, char why[ERR_MAX])
{
    for (size_t i = 0; i < o->n_columns; i++) {
        if (delivery_column_type(o->columns[i]->type) == NULL) {
            return err_fail(
                why,
                "column '%.64s' has the unknown type '%.64s'; there are string, int, bigint, "
                "double, boolean, timestamp, date, json and decimal(P,S)",
                o->columns[i]->name, o->columns[i]->type);
        }
    }
    return true;
}

/* of: "" or "backup ", before the names of the settings. */
static bool objects_ok(const Sluice__DeliveryObjects *o, const char *of, char why[ERR_MAX])
{
    char bucket[32], prefix[32], error_prefix[32];
    snprintf(bucket, sizeof bucket, "%sbucket", of);
    snprintf(prefix, sizeof prefix, "%sprefix", of);
    snprintf(error_prefix, sizeof error_prefix, "%serror prefix", of);
    if ((unsigned)o->compression > SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZIP) {
        return err_fail(why, "%scompression: none, gzip, zstd, snappy, hadoop-snappy or zip", of);
    }
    if ((unsigned)o->format > SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET) {
        return err_fail(why, "%sformat: as-is, lines or parquet", of);
    }
    if (o->format == SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET &&
        o->compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZIP) {
        return err_fail(why, "Parquet has no compression zip");
    }
    if (strchr(o->extension, '/') != NULL || (o->extension[0] != '\0' && o->extension[0] != '.')) {
        return err_fail(why, "the extension begins with a dot and has no slash: .json.gz");
    }
    return bucket_ok(bucket, o->bucket, why) && partitions_ok(o, why) &&
           prefix_ok(o, prefix, false, o->prefix, why) &&
           prefix_ok(o, error_prefix, true, o->error_prefix, why) &&
           job_text_ok("the extension", o->extension, 128, why) &&
           job_text_ok("the time zone", o->time_zone, 64, why) &&
           columns_ok(o->columns, o->n_columns, why) && types_ok(o, why);
}

/* ---- the other destinations ---- */

static bool index_ok(const Sluice__DeliveryIndex *x, char why[ERR_MAX])
{
    if (x == NULL || x->name[0] == '\0') {
        return err_fail(why, "a delivery to OpenSearch needs the name of an index");
    }
    if ((unsigned)x->rotation > SLUICE__DELIVERY_INDEX__ROTATION__MONTH) {
        return err_fail(why, "rotation: never, hour, day, week or month");
    }
    for (const char *p = x->name; *p != '\0'; p++) {
        if (strchr(" \"*\\<|,>/?#:", *p) != NULL || (*p >= 'A' && *p <= 'Z')) {
            return err_fail(
                why,
                "index '%.64s': no capitals, blanks or any of \" * \\ < | , > / ? # :", x->name);
        }
    }
    if (strchr("-_+.", x->name[0]) != NULL) {
        return err_fail(why, "index '%.64s' must not begin with - _ + or .", x->name);
    }
    return job_text_ok("the index's name", x->name, 80, why) &&
           job_text_ok("the path of the id", x->id_path, 512, why);
}

static bool table_ok(const Sluice__DeliveryTable *t, char why[ERR_MAX])
{
    if (t == NULL || t->name[0] == '\0') {
        return err_fail(why, "a delivery to a database needs the name of a table");
    }
    return job_text_ok("the table's name", t->name, 512, why) &&
           job_text_ok("the options of COPY", t->copy_options, 2048, why) &&
           columns_ok(t->columns, t->n_columns, why);
}

static bool http_ok(const Sluice__DeliveryHttp *h, char why[ERR_MAX])
{
    if (h != NULL && h->n_attributes > ATTRIBUTES_MAX) {
        return err_fail(why, "there are %zu common attributes; at most %d are taken",
                        h->n_attributes, ATTRIBUTES_MAX);
    }
    for (size_t i = 0; h != NULL && i < h->n_attributes; i++) {
        if (!job_text_ok("an attribute's name", h->attributes[i]->key, 256, why) ||
            !job_text_ok("an attribute's value", h->attributes[i]->value, 1024, why)) {
            return false;
        }
    }
    return true;
}

static bool destination_ok(const Sluice__Delivery *d, char why[ERR_MAX])
{
    switch (d->to) {
    case SLUICE__CONNECTION__KIND__S3:
        return d->objects != NULL ? objects_ok(d->objects, "", why)
                                  : err_fail(why, "a delivery to S3 needs a bucket");
    case SLUICE__CONNECTION__KIND__OPENSEARCH:
        return index_ok(d->index, why);
    case SLUICE__CONNECTION__KIND__POSTGRES:
        return table_ok(d->table, why);
    case SLUICE__CONNECTION__KIND__REDSHIFT:
        return table_ok(d->table, why) &&
               (d->objects != NULL
                    ? objects_ok(d->objects, "staging ", why)
                    : err_fail(why, "a delivery to Redshift needs a bucket for staging"));
    case SLUICE__CONNECTION__KIND__HTTP:
        return http_ok(d->http, why);
    default:
        return err_fail(why, "a delivery goes to s3, opensearch, postgres, redshift or http");
    }
}

bool delivery_ok(const Sluice__Delivery *d, char why[ERR_MAX])
{
    if (!destination_ok(d, why) ||
        !job_range_ok("the buffer", d->buffer_bytes, BUFFER_LEAST, BUFFER_MOST, "bytes", why) ||
        !job_range_ok("the buffer's time", d->buffer_ms, 1, BUFFER_MS_MOST, "ms", why) ||
        !job_range_ok("the time for retries", d->retry_ms, 1, RETRY_MS_MOST, "ms", why)) {
        return false;
    }
    if (d->backup != NULL && !objects_ok(d->backup, "backup ", why)) {
        return false;
    }
    if (d->backup == NULL && (d->backup_all || d->backup_connection[0] != '\0')) {
        return err_fail(why, "a backup needs a bucket");
    }
    const Sluice__DeliveryTransform *t = d->transform;
    if (t != NULL &&
        (!job_range_ok("the buffer of the transformation", t->buffer_bytes, 1, TRANSFORM_MOST,
                       "bytes", why) ||
         !job_range_ok("the retries of the transformation", t->retries, 1, 300, "", why))) {
        return false;
    }
    Sluice__Position__Kind start = d->start != NULL ? d->start->kind : 0;
    if (start != SLUICE__POSITION__KIND__TRIM_HORIZON && start != SLUICE__POSITION__KIND__LATEST &&
        start != SLUICE__POSITION__KIND__AT_TIME) {
        return err_fail(why,
                        "a delivery starts at the oldest record, after the newest, or at a time");
    }
    return true;
}

bool delivery_sends_staging_key(const Sluice__Delivery *d)
{
    return d->to == SLUICE__CONNECTION__KIND__REDSHIFT &&
           (d->table == NULL || strcasestr(d->table->copy_options, "IAM_ROLE") == NULL);
}
