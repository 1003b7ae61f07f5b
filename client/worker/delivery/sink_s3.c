/* Objects in S3: records that belong together, one behind another, compressed.
 *
 * Each object is made of the same records and has the same name whenever its batch is written, so a
 * repetition replaces it by itself. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/remote/s3.h"
#include "client/worker/delivery/fate.h"
#include "client/worker/delivery/names.h"
#include "client/worker/delivery/pack.h"
#include "client/worker/delivery/parquet_object.h"
#include "client/worker/delivery/partition.h"
#include "client/worker/delivery/sink.h"
#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"

struct idle {
    struct idle *next;
    struct partition *process;
};

struct place_s3 {
    struct s3 *s3;
    struct names *names;
    char *bucket;
    Sluice__DeliveryObjects__Compression compression;
    bool lines;
    struct parquet *parquet;              /* NULL: objects have records in a row */
    char *queries[PARTITION_QUERIES_MAX]; /* NULL: that part's value comes from a transformation */
    size_t n_queries;
    pthread_mutex_t lock;
    struct idle *idle; /* processes that evaluate queries, one for each thread that writes */
};

/* ---- settings --------------------------------------------------------------------------------------- */

static int queries_open(struct place_s3 *p, const Sluice__DeliveryObjects *o, char why[ERR_MAX])
{
    const struct names_part *parts;
    size_t n = names_parts(p->names, &parts);
    for (size_t i = 0; i < n; i++) {
        const char *query = NULL;
        for (size_t k = 0; k < o->n_partitions; k++) {
            query = strcmp(o->partitions[k]->name, parts[i].name) == 0 ? o->partitions[k]->query
                                                                       : query;
        }
        if (!parts[i].lambda && (query == NULL || p->n_queries == PARTITION_QUERIES_MAX)) {
            return err_code(-1, why,
                            query == NULL
                                ? "the prefix uses the partition '%.100s', which has no query"
                                : "'%.100s' is one partition too many",
                            parts[i].name);
        }
        if (!parts[i].lambda) {
            p->queries[p->n_queries++] = xstrdup(query);
        }
    }
    return 0;
}

static void s3_sink_close(void *sink)
{
    struct place_s3 *p = sink;
    for (struct idle *i = p->idle, *next; i != NULL; i = next) {
        next = i->next;
        partition_close(i->process);
        free(i);
    }
    for (size_t i = 0; i < p->n_queries; i++) {
        free(p->queries[i]);
    }
    if (p->names != NULL) {
        names_close(p->names);
    }
    if (p->parquet != NULL) {
        parquet_close(p->parquet);
    }
    if (p->s3 != NULL) {
        s3_close(p->s3);
    }
    pthread_mutex_destroy(&p->lock);
    free(p->bucket);
    free(p);
}

static void *s3_sink_open(const struct sink_options *o, char why[ERR_MAX])
{
    const Sluice__DeliveryObjects *objects = o->delivery->objects;
    const Sluice__Connection *c = sink_connection(o, o->delivery->connection);
    if (objects == NULL || objects->bucket[0] == '\0' || c == NULL) {
        err_set(why, c == NULL ? "there is no connection to S3: sluice connection create"
                               : "the delivery names no bucket");
        return NULL;
    }
    struct place_s3 *p = xcalloc(1, sizeof *p);
    pthread_mutex_init(&p->lock, NULL);
    p->bucket = xstrdup(objects->bucket);
    p->compression = objects->compression;
    p->lines = objects->format == SLUICE__DELIVERY_OBJECTS__FORMAT__LINES;
    p->parquet =
        objects->format == SLUICE__DELIVERY_OBJECTS__FORMAT__PARQUET ? parquet_open(objects) : NULL;
    p->names = names_open(objects, why);
    const char *wrong = "";
    const struct remote_options remote = fate_remote(c);
    if (p->names != NULL && queries_open(p, objects, why) == 0) {
        if (s3_open(&remote, &p->s3, &wrong) == 0) {
            return p;
        }
        err_set(why, "connection '%.60s': %.180s", c->name, wrong);
    }
    s3_sink_close(p);
    return NULL;
}

/* ---- which records belong together -------------------------------------------------------------------- */

struct member {
    struct sink_record *record;
    const char **values; /* of names_parts() */
    size_t n_values, order;
};

static struct partition *process_take(struct place_s3 *p)
{
    pthread_mutex_lock(&p->lock);
    struct idle *i = p->idle;
    p->idle = i != NULL ? i->next : NULL;
    pthread_mutex_unlock(&p->lock);
    struct partition *process =
        i != NULL ? i->process
                  : partition_open((const char *const *)p->queries, p->n_queries, NULL);
    free(i);
    return process;
}

static void process_give(struct place_s3 *p, struct partition *process)
{
    struct idle *i = xmalloc(sizeof *i);
    i->process = process;
    pthread_mutex_lock(&p->lock);
    i->next = p->idle;
    p->idle = i;
    pthread_mutex_unlock(&p->lock);
}

static char *kept(struct sink_batch *b, const char *text)
{
    size_t n = strlen(text) + 1;
    return memcpy(b->keep(b, n), text, n);
}

static void refuse(struct sink_batch *b, struct sink_record *r, const char *why, bool broken)
{
    r->fate = broken ? SINK_AGAIN : SINK_REFUSED;
    r->code = "DynamicPartitioning.MetadataExtractionFailed";
    r->message = kept(b, why);
}

/* Values by queries, in the order of the parts that want them. */
static void ask_queries(struct place_s3 *p, struct sink_batch *b, struct partition_values *out)
{
    struct partition_text *texts = xmalloc(b->n * sizeof *texts);
    for (size_t i = 0; i < b->n; i++) {
        texts[i] = (struct partition_text){b->v[i].data, b->v[i].len};
    }
    struct partition *process = process_take(p);
    partition_ask(process, texts, b->n, out);
    process_give(p, process);
    free(texts);
}

static const char *key_of(const struct sink_record *r, const char *name)
{
    for (size_t i = 0; i < r->n_keys; i++) {
        if (strcmp(r->keys[i].name, name) == 0) {
            return r->keys[i].value;
        }
    }
    return NULL;
}

/* Members with the values that sort them. Records without such values are refused. Returns how many. */
static size_t members(struct place_s3 *p, struct sink_batch *b, struct member *out)
{
    const struct names_part *parts;
    size_t n_parts = b->failure == NULL ? names_parts(p->names, &parts) : 0, n = 0;
    struct partition_values *values = NULL;
    if (n_parts > 0 && p->n_queries > 0) {
        values = xcalloc(b->n, sizeof *values);
        ask_queries(p, b, values);
    }
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        if (values != NULL && values[i].v == NULL) {
            refuse(b, r, values[i].why, values[i].broken);
            continue;
        }
        struct member m = {.record = r, .n_values = n_parts, .order = i};
        m.values = n_parts > 0 ? b->keep(b, n_parts * sizeof *m.values) : NULL;
        for (size_t k = 0, query = 0; k < n_parts && r->fate == SINK_WRITTEN; k++) {
            m.values[k] = parts[k].lambda  ? key_of(r, parts[k].name)
                          : values != NULL ? kept(b, values[i].v[query++])
                                           : NULL;
            if (m.values[k] == NULL) {
                refuse(b, r, "the transformation gave no value for a partition", false);
            }
        }
        if (r->fate == SINK_WRITTEN) {
            out[n++] = m;
        }
    }
    if (values != NULL) {
        partition_values_free(values, b->n, p->n_queries);
        free(values);
    }
    return n;
}

static int compare_values(const struct member *a, const struct member *b)
{
    int d = 0;
    for (size_t i = 0; i < a->n_values && d == 0; i++) {
        d = strcmp(a->values[i], b->values[i]);
    }
    return d;
}

static int compare(const void *a, const void *b)
{
    const struct member *x = a, *y = b;
    int d = compare_values(x, y);
    return d != 0 ? d : (x->order > y->order) - (x->order < y->order);
}

/* ---- one object ------------------------------------------------------------------------------------------- */

static bool line_ends(const struct sink_record *r)
{
    return r->len > 0 && ((const char *)r->data)[r->len - 1] == '\n';
}

/* What stands in an object of records in a row. */
static void add_content(const struct place_s3 *p, const struct member *v, size_t n,
                        const char *name, uint8_t **data, size_t *len)
{
    size_t total = 0;
    for (size_t i = 0; i < n; i++) {
        total += v[i].record->len + (p->lines && !line_ends(v[i].record));
    }
    struct pack *pack = pack_open(p->compression, total, name);
    for (size_t i = 0; i < n; i++) {
        pack_add(pack, v[i].record->data, v[i].record->len);
        if (p->lines && !line_ends(v[i].record)) {
            pack_add(pack, "\n", 1);
        }
    }
    pack_close(pack, data, len);
}

static void tell(struct sink_batch *b, const struct member *v, size_t n, enum sink_fate fate,
                 const char *code, const char *message)
{
    code = kept(b, code);
    message = kept(b, message);
    for (size_t i = 0; i < n; i++) {
        v[i].record->fate = fate;
        v[i].record->code = code;
        v[i].record->message = message;
    }
}

/* False: there is nothing to write, or not now; each record has its fate. */
static bool make_parquet(struct place_s3 *p, struct sink_batch *b, const struct member *v, size_t n,
                         uint8_t **data, size_t *len)
{
    struct sink_record **records = xcalloc(n, sizeof *records);
    for (size_t i = 0; i < n; i++) {
        records[i] = v[i].record;
    }
    bool ok = parquet_make(p->parquet, b, records, n, data, len);
    free(records);
    if (!ok) {
        tell(b, v, n, SINK_AGAIN, "DataFormatConversion.InternalError", b->trouble);
    }
    return ok && *data != NULL;
}

/* Returns true if the store's error code means that it will never accept this key. */
static bool is_key_error(const char *code)
{
    static const char *const codes[] = {
        "KeyTooLongError",         "KeyTooLong",          "InvalidURI", "InvalidObjectName",
        "XMinioInvalidObjectName", "XMinioParentIsObject"};
    for (size_t i = 0; i < ARRAY_LEN(codes); i++) {
        if (strcmp(code, codes[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Stores the object and sets the outcome of its records if that fails. A key that the store
 * rejects fails its records if their values are part of it; otherwise the settings are wrong.
 *
 * An older worker may have written its planned objects under verbatim keys, and only the same keys
 * replace them. If the store rejects such a key, that worker has not written it either, and the
 * object gets its escaped key. */
static void put_object(struct place_s3 *p, struct sink_batch *b, const struct member *v, size_t n,
                       struct s3_object o, struct names_object name)
{
    struct s3_why why = {0};
    int code = s3_put(p->s3, &o, &why);
    if (name.verbatim &&
        (code == SLUICE_E_INVALID || code == SLUICE_E_DENIED || code == SLUICE_E_NOT_FOUND)) {
        char err[ERR_MAX];
        name.verbatim = false;
        char *escaped = names_make(p->names, &name, err);
        if (escaped == NULL) {
            tell(b, v, n, SINK_REFUSED, "S3.KeyTooLongError", err);
            return;
        }
        if (strcmp(escaped, o.key) != 0) {
            o.key = escaped;
            code = s3_put(p->s3, &o, &why);
        }
        free(escaped);
    }
    if (code == 0) {
        return;
    }
    const char *message = why.message[0] != '\0' ? why.message : sluice_error_text(code);
    char named[80];
    snprintf(named, sizeof named, "S3.%s",
             why.code[0] != '\0' ? why.code : sluice_error_name(code));
    if (v[0].n_values > 0 && is_key_error(why.code)) {
        tell(b, v, n, SINK_REFUSED, named, message);
        return;
    }
    snprintf(b->trouble, sizeof b->trouble, "bucket '%.60s': %.180s", p->bucket, message);
    tell(b, v, n, SINK_AGAIN, named, message);
}

static void write_object(struct place_s3 *p, struct sink_batch *b, const struct member *v, size_t n)
{
    char wrong[ERR_MAX];
    uint64_t oldest = v[0].record->time_ms;
    for (size_t i = 1; i < n; i++) {
        oldest = min_u64(oldest, v[i].record->time_ms);
    }
    const struct names_object name = {.batch = b,
                                      .first = v[0].record,
                                      .oldest_ms = oldest,
                                      .values = v[0].values,
                                      .verbatim = b->verbatim_values};
    char *key = names_make(p->names, &name, wrong);
    if (key == NULL) {
        tell(b, v, n, SINK_REFUSED, "S3.KeyTooLongError", wrong);
        return;
    }
    const char *slash = strrchr(key, '/');
    char *file = xstrdup(slash != NULL ? slash + 1 : key);
    char *dot = strrchr(file, '.');
    if (p->compression == SLUICE__DELIVERY_OBJECTS__COMPRESSION__ZIP && dot != NULL) {
        *dot = '\0';
    }
    struct s3_object o = {.bucket = p->bucket, .key = key, .cancel = b->cancel};
    uint8_t *data;
    bool there = true;
    if (p->parquet != NULL &&
        b->failure == NULL) { /* failures are lines, whatever the records become */
        there = make_parquet(p, b, v, n, &data, &o.len);
    } else {
        add_content(p, v, n, file, &data, &o.len);
    }
    o.data = data;
    if (there) {
        put_object(p, b, v, n, o, name);
    }
    free(data);
    free(file);
    free(key);
}

static void s3_sink_write(void *sink, struct sink_batch *b)
{
    struct place_s3 *p = sink;
    struct member *v = xmalloc((b->n + 1) * sizeof *v);
    size_t n = members(p, b, v);
    if (n > 0 && v[0].n_values > 0) { /* else they are in order */
        qsort(v, n, sizeof *v, compare);
    }
    for (size_t i = 0, end; i < n; i = end) {
        for (end = i + 1; end < n && compare_values(&v[i], &v[end]) == 0; end++) {
        }
        write_object(p, b, v + i, end - i);
    }
    free(v);
}

const struct sink sink_s3 = {.kind = SLUICE__CONNECTION__KIND__S3,
                             .open = s3_sink_open,
                             .write = s3_sink_write,
                             .close = s3_sink_close,
                             .failure = "processing-failed"};
