/* transform.c: see transform.h. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/common/extras_json.h"
#include "client/worker/delivery/records/transform.h"
#include "client/common/json_values.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/functions/event.h"
#include "client/worker/functions/functions.h"
#include "client/worker/functions/http.h"
#include "client/worker/worker.h"
#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/base64.h"
#include "proto/jobs/defaults.h"
#include "proto/seqno.h"
#include "proto/util/err.h"
#include "proto/util/lower_bound.h"

enum {
    /* timeout of a call over HTTP; an account's function has its own setting */
    TIMEOUT_MS = 300000,
    WAIT_MS = 60000 /* maximum wait for a free process of the function */
};

struct transform_function {
    /* function that is called over HTTP; NULL: a function of the account */
    struct http_function *http;
    char *account, *region, *name;
    bool source;
    struct transform_calls *calls;
    /* The most records in one call, since a response was too large. All shards share it. */
    atomic_size_t records_max;
};

/* ---- the request ---- */

static struct seqno record_seqno(const struct sink_batch *b, const struct sink_record *r)
{
    return (struct seqno){.shard_created_s = b->created_s,
                          .shard = b->shard,
                          .offset = r->offset,
                          .time_s = r->time_ms / 1000};
}

/* Formats a record's recordId from its sequence number and its index in an aggregate. It is the
 * same on every retry. */
static void record_id(const struct sink_batch *b, const struct sink_record *r, char out[96])
{
    struct seqno n = record_seqno(b, r);
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&n, sequence);
    struct strbuf id = strbuf_fixed(out, 96);
    strbuf_printf(&id, "%s.%u", sequence, r->sub);
    if (r->part > 0) {
        strbuf_printf(&id, "_%u", r->part);
    }
}

/* Returns an object with the members for the record's partition key. */
static json_t *key_json(const struct sink_record *r)
{
    struct strbuf text = {0};
    strbuf_putc(&text, '{');
    event_format_key(&text, r->key, r->key_len);
    strbuf_putc(&text, '}');
    json_t *o = json_loadb(text.data, text.len, JSON_ALLOW_NUL, NULL);
    strbuf_free(&text);
    return o;
}

static json_t *record_json(const struct sink_batch *b, const struct sink_record *r, bool source)
{
    char id[96], shard[32], sequence[SEQNO_TEXT_MAX];
    record_id(b, r, id);
    json_t *o = json_pack("{s:s, s:I, s:o}", "recordId", id, "approximateArrivalTimestamp",
                          (json_int_t)r->time_ms, "data", json_base64(r->data, r->len));
    if (source) {
        struct seqno n = record_seqno(b, r);
        seqno_format(&n, sequence);
        snprintf(shard, sizeof shard, "shardId-%012u", b->shard);
        json_t *metadata = json_pack("{s:s}", "shardId", shard);
        json_object_update_new(metadata, key_json(r));
        json_object_update_new(metadata,
                               json_pack("{s:I, s:s, s:I}", "approximateArrivalTimestamp",
                                         (json_int_t)r->time_ms, "sequenceNumber", sequence,
                                         "subsequenceNumber", (json_int_t)r->sub));
        extras_json_set_member(metadata, r->extras);
        json_object_set_new(o, "kinesisRecordMetadata", metadata);
    }
    return o;
}

char *transform_format_event(const struct sink_batch *b, const char *account, const char *region,
                             bool source)
{
    char id[96], arn[256];
    record_id(b, &b->v[0], id);
    snprintf(arn, sizeof arn, "arn:%s:firehose:%s:%s:deliverystream/%s", aws_partition(region),
             region, account, b->job);
    json_t *o = json_pack("{s:s, s:s, s:s}", "invocationId", id, "deliveryStreamArn", arn, "region",
                          region),
           *records = json_array();
    if (source) {
        snprintf(arn, sizeof arn, "arn:%s:kinesis:%s:%s:stream/%s", aws_partition(region), region,
                 account, b->stream);
        json_object_set_new(o, "sourceKinesisStreamArn", json_string(arn));
    }
    for (size_t i = 0; i < b->n; i++) {
        json_array_append_new(records, record_json(b, &b->v[i], source));
    }
    json_object_set_new(o, "records", records);
    char *text = json_dumps(o, JSON_COMPACT);
    json_decref(o);
    if (text == NULL) {
        memory_exhausted(NULL, 1 << 20);
    }
    return text;
}

/* ---- the response ---- */

static void refuse_record(struct sink_record *r, const char *code, const char *message)
{
    r->outcome = SINK_REFUSED;
    r->code = code;
    r->message = message;
}

/* Finds a record by its recordId, with a binary search over the offsets. Returns NULL if it is not
 * in the batch. */
static struct sink_record *record_find(const struct sink_batch *b, const char *id)
{
    char sequence[SEQNO_TEXT_MAX];
    const char *dot = strrchr(id, '.');
    struct seqno n;
    if (dot == NULL || (size_t)(dot - id) >= sizeof sequence) {
        return NULL;
    }
    memcpy(sequence, id, (size_t)(dot - id));
    sequence[dot - id] = '\0';
    if (!seqno_parse(sequence, &n)) {
        return NULL;
    }
    char *end;
    uint32_t sub = (uint32_t)strtoul(dot + 1, &end, 10);
    uint32_t part = *end == '_' ? (uint32_t)strtoul(end + 1, NULL, 10) : 0;
    struct sink_record *v = b->v;
    size_t at = LOWER_BOUND(i, b->n,
                            v[i].offset != n.offset ? v[i].offset < n.offset
                            : v[i].sub != sub       ? v[i].sub < sub
                                                    : v[i].part < part);
    bool found = at < b->n && v[at].offset == n.offset && v[at].sub == sub && v[at].part == part;
    return found ? &v[at] : NULL;
}

static void apply_partition_keys(struct sink_batch *b, struct sink_record *r, json_t *keys)
{
    size_t n = json_object_size(keys), i = 0;
    struct sink_key *v = b->alloc_memory(b, (n + 1) * sizeof *v);
    const char *name;
    json_t *value;
    json_object_foreach(keys, name, value)
    {
        char number_text[32] = "";
        if (json_is_integer(value)) {
            snprintf(number_text, sizeof number_text, "%lld", (long long)json_integer_value(value));
        }
        const char *text = json_is_string(value) ? json_string_value(value) : number_text;
        if (text[0] != '\0') {
            v[i++] = (struct sink_key){.name = sink_copy_string(b, name),
                                       .value = sink_copy_string(b, text)};
        }
    }
    v[i] = (struct sink_key){0};
    r->keys = v;
}

static void apply_record_result(struct sink_batch *b, struct sink_record *r, json_t *o)
{
    const char *result = json_string_value(json_object_get(o, "result"));
    json_t *data = json_object_get(o, "data");
    result = result != NULL ? result : "";
    if (strcmp(result, "Dropped") == 0) {
        r->outcome = SINK_DROPPED;
    } else if (strcmp(result, "ProcessingFailed") == 0) {
        refuse_record(r, "Lambda.ProcessingFailedStatus",
                      "the function returned ProcessingFailed for the record");
    } else if (strcmp(result, "Ok") != 0 || !json_is_string(data)) {
        refuse_record(r, "Lambda.JsonProcessingException",
                      "the function's result is not Ok with data, Dropped or ProcessingFailed");
    } else {
        size_t len = json_string_length(data), n, bad;
        uint8_t *out = b->alloc_memory(b, len + 1);
        if (base64_decode(out, json_string_value(data), len, &n, &bad) != BASE64_OK) {
            refuse_record(r, "Lambda.JsonProcessingException",
                          "the function returned data that is not valid base64");
            return;
        }
        r->outcome = SINK_WRITTEN;
        r->data = out;
        r->len = n;
        json_t *metadata = json_object_get(o, "metadata");
        json_t *keys = json_object_get(metadata, "partitionKeys");
        json_t *routing = json_object_get(metadata, "otfMetadata"); /* the Iceberg sink checks it */
        json_object_update_missing(keys, routing);
        apply_partition_keys(b, r, json_is_object(keys) ? keys : routing);
    }
}

const char *transform_apply_response(struct sink_batch *b, const char *body, size_t len)
{
    json_error_t parse_error;
    json_t *o = json_loadb(body, len, 0, &parse_error), *records = json_object_get(o, "records"),
           *one;
    if (!json_is_array(records)) {
        json_decref(o);
        return "the function's response is not JSON with a list of records";
    }
    for (size_t i = 0; i < b->n; i++) {
        refuse_record(&b->v[i], "Lambda.MissingRecordId",
                      "this record is missing from the function's response");
    }
    bool *seen = xcalloc(b->n, sizeof *seen);
    size_t i;
    json_array_foreach(records, i, one)
    {
        const char *id = json_string_value(json_object_get(one, "recordId"));
        struct sink_record *r = id != NULL ? record_find(b, id) : NULL;
        if (r != NULL && seen[r - b->v]) {
            refuse_record(r, "Lambda.DuplicatedRecordId",
                          "the function returned this record more than once");
        } else if (r != NULL) {
            seen[r - b->v] = true;
            r->code = r->message = NULL;
            apply_record_result(b, r, one);
        }
    }
    free(seen);
    json_decref(o);
    return NULL;
}

/* ---- the call ---- */

static void call_failed(struct sink_batch *b, const char *name, const char *code, const char *err)
{
    snprintf(b->error, sizeof b->error, "%.100s: %.140s", name, err);
    err = sink_copy_string(b, b->error);
    for (size_t i = 0; i < b->n; i++) {
        b->v[i].outcome = SINK_RETRY;
        b->v[i].code = code;
        b->v[i].message = err;
    }
}

static const char *firehose_error_code(const struct function_result *a)
{
    return a->timed_out                           ? "Lambda.FunctionTimedOut"
           : a->status == 429                     ? "Lambda.InvokeLimitExceeded"
           : a->status == 401 || a->status == 403 ? "Lambda.InvokeAccessDenied"
           : a->status == 404                     ? "Lambda.ResourceNotFound"
           : a->outcome == FUNCTION_UNAVAILABLE   ? "Lambda.FunctionUnreachable"
                                                  : "Lambda.FunctionError";
}

static bool is_withdrawn(void *user)
{
    return atomic_load(&((struct transform_calls *)user)->closed);
}

bool transform_calls_finish(struct transform_calls *calls)
{
    atomic_store(&calls->closed, true);
    if (atomic_load(&calls->running) > 0) {
        return false;
    }
    uint64_t ended_ms = atomic_load(&calls->ended_ms);
    return ended_ms == 0 || worker_now_ms() >= ended_ms + JOB_CANCEL_MS;
}

/* Lowers the limit after a call with n records was too large, and raises it again once twice as
 * many records are likely to fit. */
static void adjust_records_max(struct transform_function *f, size_t n,
                               const struct function_result *a)
{
    if (a->too_large) {
        atomic_store(&f->records_max, max_u64(n / 2, 1));
    } else if (a->outcome == FUNCTION_RETURNED && a->len < FUNCTION_PAYLOAD_MAX / 3) {
        atomic_compare_exchange_strong(&f->records_max, &n, 2 * n);
    }
}

/* Passes all records of the batch to the function. Returns false, and leaves them unchanged, if
 * they are too many for one call. */
static bool call_function(struct transform_function *f, struct sink_batch *b)
{
    char *event = transform_format_event(b, f->account, f->region, f->source);
    const struct function_call c = {.account = f->account,
                                    .name = f->name,
                                    .event = event,
                                    .len = strlen(event),
                                    .wait_ms = WAIT_MS,
                                    .withdrawn = is_withdrawn,
                                    .user = f->calls};
    struct function_result a;
    atomic_fetch_add(&f->calls->running, 1);
    if (f->http != NULL) {
        http_function_call(f->http, &c, TIMEOUT_MS, &a);
    } else {
        function_call(&c, &a);
    }
    if (a.outcome == FUNCTION_RETURNED) {
        atomic_store(&f->calls->ended_ms, worker_now_ms());
    }
    atomic_fetch_sub(&f->calls->running, 1);
    b->interrupted = a.outcome == FUNCTION_INTERRUPTED;
    adjust_records_max(f, b->n, &a);
    bool fits = !a.too_large || b->n == 1;
    if (fits && a.outcome != FUNCTION_RETURNED) {
        call_failed(b, f->name, firehose_error_code(&a),
                    a.outcome != FUNCTION_FAILED || a.payload == NULL ? a.err : (char *)a.payload);
        b->v[0].outcome = a.too_large ? SINK_REFUSED : SINK_RETRY;
        b->retry_after_ms = a.retry_after_ms;
    } else if (fits) {
        const char *err = transform_apply_response(b, (const char *)a.payload, a.len);
        if (err != NULL) {
            call_failed(b, f->name, "Lambda.JsonProcessingException", err);
        }
    }
    function_result_free(&a);
    free(event);
    return fits;
}

/* Transforms the batch in as many calls as the limit on a response requires. */
static void transform_batch(void *user, struct sink_batch *b)
{
    struct transform_function *f = user;
    struct sink_record *all = b->v;
    const struct sink_record *failed = NULL;
    size_t n = b->n;
    for (size_t done = 0; done < n && failed == NULL;) {
        b->v = all + done;
        b->n = min_u64(n - done, atomic_load(&f->records_max));
        if (done > 0 && b->cancel != NULL && atomic_load(b->cancel)) {
            call_failed(b, f->name, "Lambda.FunctionUnreachable", "the delivery is stopping");
            b->interrupted = true;
        } else if (!call_function(f, b)) {
            continue;
        }
        failed = b->v[0].outcome == SINK_RETRY ? b->v : NULL;
        done += b->n;
    }
    b->v = all;
    b->n = n;
    for (size_t i = 0; i < n && failed != NULL; i++) {
        all[i].outcome = SINK_RETRY;
        all[i].code = failed->code;
        all[i].message = failed->message;
    }
}

int delivery_transform_open(const struct transform_options *o, struct transform *out,
                            char err[ERR_MAX])
{
    const Sluice__Connection *c = o->connection;
    struct http_function *http = NULL;
    if (c != NULL && http_function_open(c, &http, err) != 0) {
        return -1;
    }
    struct transform_function *f = xcalloc(1, sizeof *f);
    *f = (struct transform_function){.http = http,
                                     .account = xstrdup(o->account),
                                     .region = xstrdup(o->region),
                                     .name = xstrdup(c != NULL ? c->name : o->transform->function),
                                     .source = o->source,
                                     .calls = o->calls,
                                     .records_max = SIZE_MAX};
    *out = (struct transform){
        .write = transform_batch,
        .function = f,
        .address = f->name,
        .buffer_bytes = o->transform->buffer_bytes != 0 ? o->transform->buffer_bytes
                                                        : DELIVERY_DEFAULT_TRANSFORM_BYTES,
        .retries = o->transform->retries != 0 ? o->transform->retries
                                              : DELIVERY_DEFAULT_TRANSFORM_RETRIES};
    return 0;
}

void delivery_transform_close(struct transform *t)
{
    struct transform_function *f = t->function;
    if (f != NULL) {
        http_function_close(f->http);
        free(f->account);
        free(f->region);
        free(f->name);
        free(f);
    }
}
