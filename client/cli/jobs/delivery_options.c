/* delivery_options.c: see delivery.h. */
#include "client/cli/jobs/delivery.h"

#include <stdlib.h>
#include <string.h>

#include "proto/job.h"
#include "proto/util/err.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define KIND(name) SLUICE__CONNECTION__KIND__##name
enum { HIDDEN = 1 }; /* in the place of a comma */

static char *keep(struct delivery_options *o, const char *text, size_t n)
{
    char *copy = xcalloc(1, n + 1);
    memcpy(copy, text, n);
    sluice_assert(o->n_text < ARRAY_LEN(o->text));
    return o->text[o->n_text++] = copy;
}

void delivery_options_free(struct delivery_options *o)
{
    for (size_t i = 0; i < o->n_text; i++) {
        free(o->text[i]);
    }
}

/* ---- where to ---- */

const char *delivery_target(const Sluice__Delivery *d, char out[256])
{
    const char *noun = connection_noun(d->to);
    if (d->to == KIND(S3) && d->objects != NULL) {
        snprintf(out, 256, "s3://%s/%s", d->objects->bucket, d->objects->prefix);
    } else if (d->to == KIND(OPENSEARCH) && d->index != NULL) {
        snprintf(out, 256, "%s:%s", noun, d->index->name);
    } else if (d->table != NULL) {
        snprintf(out, 256, "%s:%s", noun, d->table->name);
    } else {
        snprintf(out, 256, "%s", noun);
    }
    return out;
}

/* s3://bucket/prefix */
static bool take_objects(struct cli *c, struct delivery_options *o, const char *option,
                         const char *url, Sluice__DeliveryObjects *to)
{
    if (strncmp(url, "s3://", 5) != 0 || url[5] == '\0' || url[5] == '/') {
        cli_usage(c, "--%s: s3://BUCKET/PREFIX, not '%s'", option, url);
        return false;
    }
    const char *bucket = url + 5, *slash = strchr(bucket, '/');
    to->bucket = keep(o, bucket, slash != NULL ? (size_t)(slash - bucket) : strlen(bucket));
    to->prefix = TEXT(slash != NULL ? slash + 1 : "");
    return true;
}

static bool take_target(struct cli *c, struct delivery_options *o, const char *to)
{
    char noun[16];
    size_t n = strcspn(to, ":");
    const char *name = to[n] == ':' ? to + n + 1 : "";
    Sluice__Delivery *d = &o->delivery;
    snprintf(noun, sizeof noun, "%.*s", (int)(n < 15 ? n : 15), to);
    Sluice__Connection__Kind kind = connection_kind(noun);
    if (d->to != KIND(ANY) && kind != d->to) {
        cli_usage(c, "--to: a delivery to %s stays one; make another for '%s'",
                  connection_noun(d->to), to);
        return false;
    }
    d->to = kind;
    switch (kind) {
    case KIND(S3):
        d->objects = &o->objects;
        return take_objects(c, o, "to", to, &o->objects);
    case KIND(OPENSEARCH):
        d->index = &o->index;
        o->index.name = TEXT(name);
        return true;
    case KIND(POSTGRES):
    case KIND(REDSHIFT):
        d->table = &o->table;
        o->table.name = TEXT(name);
        return true;
    case KIND(HTTP):
        d->http = &o->http;
        return true;
    default:
        cli_usage(c,
                  "--to: s3://BUCKET/PREFIX, opensearch:INDEX, postgres:TABLE, redshift:TABLE or "
                  "http, not '%s'",
                  to);
        return false;
    }
}

/* ---- how ---- */

static int word(const char *const *words, size_t n, const char *text)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(words[i], text) == 0) {
            return (int)i;
        }
    }
    return -1;
}

static bool take_word(struct cli *c, const char *option, const char *const *words, size_t n,
                      const char *all, int *to)
{
    const char *text = cli_value(c, option);
    int found = text != NULL ? word(words, n, text) : *to;
    if (found < 0) {
        cli_usage(c, "--%s: %s, not '%s'", option, all, text);
        return false;
    }
    *to = found;
    return true;
}

/* day=.time[0:10],kind=.kind: a comma inside brackets, quotes or braces belongs to the query. */
static bool take_partitions(struct cli *c, struct delivery_options *o)
{
    const char *at = cli_value(c, "partition");
    size_t n = 0;
    for (; at != NULL && *at != '\0'; n++) {
        const char *equals = strchr(at, '='), *end = at;
        int depth = 0;
        for (bool quoted = false; *end != '\0' && (*end != ',' || depth > 0 || quoted); end++) {
            quoted = *end == '"' ? !quoted : quoted;
            depth += quoted                        ? 0
                     : strchr("([{", *end) != NULL ? 1
                     : strchr(")]}", *end) != NULL ? -1
                                                   : 0;
        }
        if (equals == NULL || equals == at || equals > end || n == 3) {
            cli_usage(c, "--partition: up to 3 of NAME=QUERY, separated by commas; a query is jq, "
                         "such as kind=.kind");
            return false;
        }
        sluice__delivery_objects__partition__init(&o->partitions[n]);
        o->partitions[n].name = keep(o, at, (size_t)(equals - at));
        o->partitions[n].query = keep(o, equals + 1, (size_t)(end - equals - 1));
        o->partition_list[n] = &o->partitions[n];
        at = *end == ',' ? end + 1 : end;
    }
    if (n > 0) {
        o->objects.partitions = o->partition_list;
        o->objects.n_partitions = n;
    }
    return true;
}

static bool take_format(struct cli *c, struct delivery_options *o)
{
    static const char *const packings[] = {"none",   "gzip",          "zstd",
                                           "snappy", "hadoop-snappy", "zip"};
    static const char *const formats[] = {"as-is", "lines", "parquet"};
    Sluice__DeliveryObjects *to = &o->objects;
    int packing = (int)to->compression, format = (int)to->format;
    bool any = cli_flag(c, "gzip") || cli_value(c, "compression") != NULL ||
               cli_value(c, "format") != NULL || cli_value(c, "partition") != NULL ||
               cli_value(c, "error-prefix") != NULL;
    if (any && o->delivery.objects == NULL && o->delivery.to != KIND(HTTP)) {
        cli_usage(c,
                  "--gzip, --compression, --format, --partition and --error-prefix are for objects "
                  "in S3");
        return false;
    }
    if (cli_flag(c, "gzip") && cli_value(c, "compression") != NULL &&
        strcmp(cli_value(c, "compression"), "gzip") != 0) {
        cli_usage(c, "--gzip and --compression %s exclude each other", cli_value(c, "compression"));
        return false;
    }
    if (!take_word(c, "compression", packings, ARRAY_LEN(packings),
                   "none, gzip, zstd, snappy, hadoop-snappy or zip", &packing) ||
        !take_word(c, "format", formats, ARRAY_LEN(formats), "as-is, lines or parquet", &format)) {
        return false;
    }
    to->compression = cli_flag(c, "gzip") ? SLUICE__DELIVERY_OBJECTS__COMPRESSION__GZIP
                                          : (Sluice__DeliveryObjects__Compression)packing;
    to->format = (Sluice__DeliveryObjects__Format)format;
    o->http.gzip = o->http.gzip || cli_flag(c, "gzip");
    if (cli_value(c, "error-prefix") != NULL) {
        to->error_prefix = TEXT(cli_value(c, "error-prefix"));
    }
    return take_partitions(c, o);
}

static void take_old(struct delivery_options *o, const Sluice__Delivery *old)
{
    o->delivery = *old;
#define OWN(field) \
    if (old->field != NULL) { \
        o->field = *old->field; \
        o->delivery.field = &o->field; \
    }
    OWN(objects)
    OWN(backup)
    OWN(index)
    OWN(table)
    OWN(http)
    OWN(transform)
#undef OWN
}

/* The next of NAME=VALUE,...; the value is "" where it may be left out. False: there is none, or it was
 * refused, which *bad tells. */
static bool next_pair(struct cli *c, const char *option, char **list, bool alone, char **name,
                      char **value, bool *bad)
{
    char *pair = strsep(list, ",");
    if (pair == NULL) {
        return false;
    }
    *value = pair;
    *name = strsep(value, "=");
    *bad = (*name)[0] == '\0' || (*value == NULL && !alone);
    if (*bad) {
        cli_usage(c, "--%s: %s, separated by commas, not '%s'", option,
                  alone ? "NAME or NAME=FIELD" : "NAME=VALUE", pair);
        return false;
    }
    *value = *value != NULL ? *value : TEXT("");
    return true;
}

static bool too_many(struct cli *c, const char *option, size_t n)
{
    return n == DELIVERY_LIST_MAX &&
           cli_usage(c, "--%s: up to %d of them", option, DELIVERY_LIST_MAX) != 0;
}

/* "total:decimal(10,2)" has a comma that separates nothing. */
static void hide_commas(char *text, char from, char to)
{
    unsigned inside = 0;
    for (; *text != '\0'; text++) {
        inside += *text == '(';
        inside -= *text == ')' && inside > 0;
        *text = inside > 0 && *text == from ? to : *text;
    }
}

/* What stands behind the last colon of a column's name. */
static void take_type(Sluice__DeliveryColumn *column)
{
    char *colon = strrchr(column->name, ':');
    if (colon != NULL) {
        *colon = '\0';
        column->type = colon + 1;
        hide_commas(column->type, HIDDEN, ',');
    }
}

/* A connection, or function:NAME. */
static void take_transform(Sluice__DeliveryTransform *t, const char *text)
{
    const char *function;
    bool named = job_split(text, &function) == SLUICE__JOB_KIND__FUNCTION;
    t->connection = TEXT(named ? "" : text);
    t->function = TEXT(named ? function : "");
}

/* What tables, Parquet and endpoints have of their own. */
static bool take_lists(struct cli *c, struct delivery_options *o)
{
    const char *columns = cli_value(c, "columns"), *attributes = cli_value(c, "attributes");
    char *name, *value, *list;
    size_t n = 0;
    bool bad = false;
    bool parquet = o->delivery.objects != NULL &&
                   o->delivery.objects->format == SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET;
    if ((columns != NULL && o->delivery.table == NULL && !parquet) ||
        (attributes != NULL && o->delivery.http == NULL)) {
        cli_usage(c, "--columns is for tables and Parquet, and --attributes for HTTP endpoints");
        return false;
    }
    if (columns != NULL) {
        list = keep(o, columns, strlen(columns));
        hide_commas(list, ',', HIDDEN);
        while (next_pair(c, "columns", &list, true, &name, &value, &bad)) {
            if (too_many(c, "columns", n)) {
                return false;
            }
            sluice__delivery_column__init(&o->columns[n]);
            o->columns[n].name = name;
            o->columns[n].path = value;
            if (parquet) {
                take_type(&o->columns[n]);
            }
            o->column_list[n] = &o->columns[n];
            n++;
        }
        *(parquet ? &o->objects.columns : &o->table.columns) = o->column_list;
        *(parquet ? &o->objects.n_columns : &o->table.n_columns) = n;
    }
    if (attributes != NULL && !bad) {
        list = keep(o, attributes, strlen(attributes));
        n = 0;
        while (next_pair(c, "attributes", &list, false, &name, &value, &bad)) {
            if (too_many(c, "attributes", n)) {
                return false;
            }
            sluice__tag__init(&o->attributes[n]);
            o->attributes[n].key = name;
            o->attributes[n].value = value;
            o->attribute_list[n] = &o->attributes[n];
            n++;
        }
        o->http.attributes = o->attribute_list;
        o->http.n_attributes = n;
    }
    return !bad;
}

static bool take_rest(struct cli *c, struct delivery_options *o)
{
    Sluice__Delivery *d = &o->delivery;
    static const char *const rotations[] = {"never", "hour", "day", "week", "month"};
    int rotation = (int)o->index.rotation;
    if (cli_value(c, "connection") != NULL) {
        d->connection = TEXT(cli_value(c, "connection"));
    }
    if (!take_word(c, "rotate", rotations, ARRAY_LEN(rotations), "never, hour, day, week or month",
                   &rotation)) {
        return false;
    }
    o->index.rotation = (Sluice__DeliveryIndex__Rotation)rotation;
    if (cli_value(c, "transform") != NULL) {
        d->transform = &o->transform;
        take_transform(&o->transform, cli_value(c, "transform"));
    }
    const char *backup = cli_value(c, "backup"), *staging = cli_value(c, "staging");
    if (backup != NULL) {
        d->backup = &o->backup;
        if (!take_objects(c, o, "backup", backup, &o->backup)) {
            return false;
        }
    }
    if (staging != NULL) {
        d->objects = &o->objects;
        if (!take_objects(c, o, "staging", staging, &o->objects)) {
            return false;
        }
    }
    if (cli_value(c, "backup-connection") != NULL) {
        d->backup_connection = TEXT(cli_value(c, "backup-connection"));
    }
    if (cli_value(c, "staging-connection") != NULL) {
        d->staging_connection = TEXT(cli_value(c, "staging-connection"));
    }
    if (cli_value(c, "id") != NULL) {
        o->index.id_path = TEXT(cli_value(c, "id"));
    }
    if (cli_value(c, "copy-options") != NULL) {
        o->table.copy_options = TEXT(cli_value(c, "copy-options"));
    }
    d->backup_all = d->backup_all || cli_flag(c, "backup-all");
    return cli_size(c, "buffer", d->buffer_bytes, 1 << 20, 128 << 20, &d->buffer_bytes) &&
           cli_job_time(c, "every", &d->buffer_ms) && cli_job_time(c, "retry", &d->retry_ms);
}

bool delivery_options_read(struct cli *c, const Sluice__Delivery *old, struct delivery_options *out)
{
    *out = (struct delivery_options){
        .delivery = SLUICE__DELIVERY__INIT,
        .objects = SLUICE__DELIVERY_OBJECTS__INIT,
        .backup = SLUICE__DELIVERY_OBJECTS__INIT,
        .index = SLUICE__DELIVERY_INDEX__INIT,
        .table = SLUICE__DELIVERY_TABLE__INIT,
        .http = SLUICE__DELIVERY_HTTP__INIT,
        .transform = SLUICE__DELIVERY_TRANSFORM__INIT,
        .start = SLUICE__POSITION__INIT,
    };
    const char *to = cli_value(c, "to");
    char why[ERR_MAX];
    if (old != NULL) {
        take_old(out, old);
    } else if (to == NULL) {
        cli_usage(c, "--to is needed: s3://BUCKET/PREFIX, opensearch:INDEX, postgres:TABLE, "
                     "redshift:TABLE or http");
        return false;
    }
    if ((to != NULL && !take_target(c, out, to)) || !take_rest(c, out) || !take_format(c, out) ||
        !take_lists(c, out) ||
        (old == NULL && !cli_job_start(c, &out->start, &out->delivery.start))) {
        return false;
    }
    if (!delivery_ok(&out->delivery, why)) {
        cli_usage(c, "%s", why);
        return false;
    }
    return true;
}
