/* Calls of a function in the format that Firehose has for Lambda. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/delivery/transform.h"
#include "client/worker/functions/functions.h"
#include "client/worker/functions/http.h"
#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/base64.h"
#include "proto/jobs/defaults.h"
#include "proto/seqno.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum {
    TIMEOUT_MS = 300000, /* over HTTP; a function has its own */
    WAIT_MS = 60000      /* for a free process */
};

struct function {
    struct http_function *http; /* NULL: it is one of the account's */
    char *account, *region, *name;
    bool source;
};

/* ---- the request ------------------------------------------------------------------------------------ */

static struct seqno number(const struct sink_batch *b, const struct sink_record *r)
{
    return (struct seqno){.shard_created_s = b->created_s,
                          .shard = b->shard,
                          .offset = r->offset,
                          .time_s = r->time_ms / 1000};
}

/* The sequence number and the place in an aggregate: the same whenever the record comes again. */
static void record_id(const struct sink_batch *b, const struct sink_record *r, char out[96])
{
    struct seqno n = number(b, r);
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&n, sequence);
    snprintf(out, 96, "%s.%u", sequence, r->sub);
}

static json_t *record_json(const struct sink_batch *b, const struct sink_record *r, bool source)
{
    char id[96], shard[32], sequence[SEQNO_TEXT_MAX];
    record_id(b, r, id);
    size_t len = base64_encoded_size(r->len);
    char *data = xmalloc(len + 1);
    base64_encode(data, r->data, r->len);
    json_t *o = json_pack("{s:s, s:I, s:s#}", "recordId", id, "approximateArrivalTimestamp",
                          (json_int_t)r->time_ms, "data", data, (int)len);
    free(data);
    if (source) {
        struct seqno n = number(b, r);
        seqno_format(&n, sequence);
        snprintf(shard, sizeof shard, "shardId-%012u", b->shard);
        bool text = utf8_valid(r->key, r->key_len);
        json_object_set_new(o, "kinesisRecordMetadata",
                            json_pack("{s:s, s:s#, s:I, s:s, s:I}", "shardId", shard,
                                      "partitionKey", text ? (const char *)r->key : "",
                                      text ? (int)r->key_len : 0, "approximateArrivalTimestamp",
                                      (json_int_t)r->time_ms, "sequenceNumber", sequence,
                                      "subsequenceNumber", (json_int_t)r->sub));
    }
    return o;
}

char *transform_request(const struct sink_batch *b, const char *account, const char *region,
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

/* ---- the answer --------------------------------------------------------------------------------------- */

static void refuse(struct sink_record *r, const char *code, const char *message)
{
    r->fate = SINK_REFUSED;
    r->code = code;
    r->message = message;
}

/* Records are in order of their offsets. */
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
    uint32_t sub = (uint32_t)strtoul(dot + 1, NULL, 10);
    for (size_t from = 0, to = b->n; from < to;) {
        size_t middle = (from + to) / 2;
        struct sink_record *r = &b->v[middle];
        if (r->offset == n.offset && r->sub == sub) {
            return r;
        }
        bool before = r->offset != n.offset ? r->offset < n.offset : r->sub < sub;
        from = before ? middle + 1 : from;
        to = before ? to : middle;
    }
    return NULL;
}

static const char *kept(struct sink_batch *b, const char *text)
{
    size_t n = strlen(text) + 1;
    return memcpy(b->keep(b, n), text, n);
}

static void take_keys(struct sink_batch *b, struct sink_record *r, json_t *keys)
{
    size_t n = json_object_size(keys), i = 0;
    struct sink_key *v = b->keep(b, n * sizeof *v);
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
            v[i++] = (struct sink_key){.name = kept(b, name), .value = kept(b, text)};
        }
    }
    r->keys = v;
    r->n_keys = i;
}

static void take_record(struct sink_batch *b, struct sink_record *r, json_t *o)
{
    const char *result = json_string_value(json_object_get(o, "result"));
    json_t *data = json_object_get(o, "data");
    result = result != NULL ? result : "";
    if (strcmp(result, "Dropped") == 0) {
        r->fate = SINK_DROPPED;
    } else if (strcmp(result, "ProcessingFailed") == 0) {
        refuse(r, "Lambda.ProcessingFailedStatus",
               "the function says that it could not process it");
    } else if (strcmp(result, "Ok") != 0 || !json_is_string(data)) {
        refuse(r, "Lambda.JsonProcessingException",
               "the function gave neither Ok with data, nor Dropped, nor ProcessingFailed");
    } else {
        size_t len = json_string_length(data), n, bad;
        uint8_t *out = b->keep(b, len + 1);
        if (base64_decode(out, json_string_value(data), len, &n, &bad) != BASE64_OK) {
            refuse(r, "Lambda.JsonProcessingException", "the function's data are not base64");
            return;
        }
        r->fate = SINK_WRITTEN;
        r->data = out;
        r->len = n;
        take_keys(b, r, json_object_get(json_object_get(o, "metadata"), "partitionKeys"));
    }
}

const char *transform_answer(struct sink_batch *b, const char *body, size_t len)
{
    json_error_t wrong;
    json_t *o = json_loadb(body, len, 0, &wrong), *records = json_object_get(o, "records"), *one;
    if (!json_is_array(records)) {
        json_decref(o);
        return "the function's answer is not JSON with a list of records";
    }
    for (size_t i = 0; i < b->n; i++) {
        refuse(&b->v[i], "Lambda.MissingRecordId", "the function's answer lacks this record");
    }
    bool *seen = xcalloc(b->n, sizeof *seen);
    size_t i;
    json_array_foreach(records, i, one)
    {
        const char *id = json_string_value(json_object_get(one, "recordId"));
        struct sink_record *r = id != NULL ? record_find(b, id) : NULL;
        if (r != NULL && seen[r - b->v]) {
            refuse(r, "Lambda.DuplicatedRecordId", "the function gave this record several times");
        } else if (r != NULL) {
            seen[r - b->v] = true;
            r->code = r->message = NULL;
            take_record(b, r, one);
        }
    }
    free(seen);
    json_decref(o);
    return NULL;
}

/* ---- the call -------------------------------------------------------------------------------------------- */

static void call_failed(struct sink_batch *b, const char *name, const char *code, const char *why)
{
    snprintf(b->trouble, sizeof b->trouble, "%.100s: %.140s", name, why);
    why = kept(b, b->trouble);
    for (size_t i = 0; i < b->n; i++) {
        b->v[i].fate = SINK_AGAIN;
        b->v[i].code = code;
        b->v[i].message = why;
    }
}

static const char *code_of(const struct function_answer *a)
{
    return a->late                                ? "Lambda.FunctionTimedOut"
           : a->status == 429                     ? "Lambda.InvokeLimitExceeded"
           : a->status == 401 || a->status == 403 ? "Lambda.InvokeAccessDenied"
           : a->status == 404                     ? "Lambda.ResourceNotFound"
           : a->outcome == FUNCTION_AWAY          ? "Lambda.FunctionUnreachable"
                                                  : "Lambda.FunctionError";
}

static bool is_cancelled(void *user)
{
    const atomic_bool *cancel = user;
    return cancel != NULL && atomic_load(cancel);
}

static void call(void *user, struct sink_batch *b)
{
    struct function *f = user;
    char *event = transform_request(b, f->account, f->region, f->source);
    const struct function_call c = {.account = f->account,
                                    .name = f->name,
                                    .event = event,
                                    .len = strlen(event),
                                    .wait_ms = WAIT_MS,
                                    .cancelled = is_cancelled,
                                    .user = (void *)(uintptr_t)b->cancel};
    struct function_answer a;
    if (f->http != NULL) {
        http_function_call(f->http, &c, TIMEOUT_MS, &a);
    } else {
        function_call(&c, &a);
    }
    if (a.outcome != FUNCTION_ANSWERED) {
        call_failed(b, f->name, code_of(&a),
                    a.outcome == FUNCTION_AWAY || a.payload == NULL ? a.why : (char *)a.payload);
        b->retry_after_ms = a.retry_after_ms;
    } else {
        const char *why = transform_answer(b, (const char *)a.payload, a.len);
        if (why != NULL) {
            call_failed(b, f->name, "Lambda.JsonProcessingException", why);
        }
    }
    function_answer_free(&a);
    free(event);
}

int delivery_transform_open(const struct transform_options *o, struct transform *out,
                            char why[ERR_MAX])
{
    const Sluice__Connection *c = o->connection;
    struct http_function *http = NULL;
    if (c != NULL && http_function_open(c, &http, why) != 0) {
        return -1;
    }
    struct function *f = xcalloc(1, sizeof *f);
    *f = (struct function){.http = http,
                           .account = xstrdup(o->account),
                           .region = xstrdup(o->region),
                           .name = xstrdup(c != NULL ? c->name : o->transform->function),
                           .source = o->source};
    *out = (struct transform){
        .write = call,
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
    struct function *f = t->function;
    if (f != NULL) {
        http_function_close(f->http);
        free(f->account);
        free(f->region);
        free(f->name);
        free(f);
    }
}
