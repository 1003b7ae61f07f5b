/* event.c: see event.h. Events are formatted without a JSON library, because a batch may have
 * 10,000 records and 6 MiB, and only the key and data need encoding. */
#include "client/worker/functions/event.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/common/extras_json.h"
#include "proto/aws_partition.h"
#include "proto/base.h"
#include "proto/base64.h"
#include "proto/crypt.h"
#include "proto/utf8.h"
#include "proto/util/calendar.h"
#include "proto/util/json_escape.h"
#include "proto/util/json_scan.h"
#include "proto/util/lower_bound.h"
#include "proto/util/strbuf.h"

#define ARN_STREAM "arn:%s:kinesis:%s:%s:stream/%s"

enum {
    RECORD_OVERHEAD = 503, /* bytes of a record in an event, not counting names, key and data */
    WINDOW_OVERHEAD = 400  /* bytes that a window adds to an event, not counting names and state */
};

void event_sequence(const struct event_source *s, const struct sluice_consumer_record *r,
                    char text[SEQNO_TEXT_MAX])
{
    const struct seqno q = {.shard_created_s = s->created_s,
                            .shard = s->shard,
                            .offset = r->offset,
                            .time_s = r->time_ms / 1000};
    seqno_format(&q, text);
}

/* ---- writing ---- */

static size_t names_size(const struct event_source *s)
{
    return strlen(s->account) * 2 + (strlen(s->region) + strlen(aws_partition(s->region))) * 2 +
           strlen(s->stream) + strlen(s->function) + (s->role != NULL ? strlen(s->role) : 0);
}

void event_format_key(struct strbuf *out, const void *key, size_t len)
{
    bool is_text = utf8_valid(key, len);
    /* The Kinesis API stores this key for a record that was put without one. */
    bool is_absent = len == 1 && *(const uint8_t *)key == 0xff;
    const struct json_style style = {
        .short_escapes = "", .escape_delete = true, .non_ascii = is_text ? NULL : "?"};
    strbuf_puts(out, "\"partitionKey\":");
    json_quote(byte_writer_strbuf(out), key, is_absent ? 0 : len, &style);
    if (!is_text && !is_absent) {
        strbuf_puts(out, ",\"partitionKeyBase64\":");
        json_add_base64(out, key, len);
    }
}

size_t event_record_size(const struct event_source *s, const struct sluice_consumer_record *r)
{
    struct strbuf counter = strbuf_fixed(NULL, 0);
    event_format_key(&counter, r->key, r->key_len);
    extras_json_add_member(&counter, r->extras);
    return RECORD_OVERHEAD + names_size(s) + base64_encoded_size(r->data_len) + counter.dropped;
}

static void put_record(struct strbuf *t, const struct event_source *s,
                       const struct sluice_consumer_record *r)
{
    char sequence[SEQNO_TEXT_MAX];
    event_sequence(s, r, sequence);
    strbuf_printf(t, "{\"kinesis\":{\"kinesisSchemaVersion\":\"1.0\",");
    event_format_key(t, r->key, r->key_len);
    extras_json_add_member(t, r->extras);
    strbuf_printf(t, ",\"sequenceNumber\":\"%s\",\"data\":\"", sequence);
    size_t encoded = base64_encoded_size(r->data_len);
    base64_encode(strbuf_reserve(t, encoded), r->data, r->data_len);
    strbuf_commit(t, encoded);
    strbuf_printf(t,
                  "\",\"approximateArrivalTimestamp\":%llu.%03u},\"eventSource\":\"aws:kinesis\","
                  "\"eventVersion\":\"1.0\",\"eventID\":\"shardId-%012u:%s\","
                  "\"eventName\":\"aws:kinesis:record\",",
                  (unsigned long long)(r->time_ms / 1000), (unsigned)(r->time_ms % 1000), s->shard,
                  sequence);
    strbuf_puts(t, "\"invokeIdentityArn\":\"");
    if (s->role != NULL) {
        strbuf_puts(t, s->role);
    } else {
        strbuf_printf(t, "arn:%s:iam::%s:role/%s", aws_partition(s->region), s->account,
                      s->function);
    }
    strbuf_printf(t, "\",\"awsRegion\":\"%s\",\"eventSourceARN\":\"" ARN_STREAM "\"}", s->region,
                  aws_partition(s->region), s->region, s->account, s->stream);
}

static void put_window(struct strbuf *t, const struct event_source *s, const struct event_window *w)
{
    char start[CALENDAR_TEXT_MAX], end[CALENDAR_TEXT_MAX];
    strbuf_printf(t, ",\"window\":{\"start\":\"%s\",\"end\":\"%s\"},\"state\":",
                  calendar_format_iso(start, (int64_t)(w->start_ms / 1000)),
                  calendar_format_iso(end, (int64_t)(w->end_ms / 1000)));
    const char *state = w->state != NULL ? w->state : "{}";
    size_t len = w->state != NULL ? w->state_len : 2;
    strbuf_add(t, state, len);
    strbuf_printf(t,
                  ",\"shardId\":\"shardId-%012u\",\"eventSourceARN\":\"" ARN_STREAM
                  "\",\"isFinalInvokeForWindow\":%s,\"isWindowTerminatedEarly\":%s",
                  s->shard, aws_partition(s->region), s->region, s->account, s->stream,
                  w->final ? "true" : "false", w->early ? "true" : "false");
}

char *event_write(const struct event_source *s, const struct sluice_consumer_record *const *v,
                  size_t n, const struct event_window *window, size_t *len)
{
    size_t size = 32 + (window != NULL ? WINDOW_OVERHEAD + names_size(s) + window->state_len : 0);
    for (size_t i = 0; i < n; i++) {
        size += event_record_size(s, v[i]) + 1;
    }
    char *text = xmalloc(size);
    struct strbuf t = strbuf_fixed(text, size);
    strbuf_printf(&t, "{\"Records\":[");
    for (size_t i = 0; i < n; i++) {
        strbuf_printf(&t, "%s", i > 0 ? "," : "");
        put_record(&t, s, v[i]);
    }
    strbuf_printf(&t, "]");
    if (window != NULL) {
        put_window(&t, s, window);
    }
    strbuf_printf(&t, "}");
    sluice_assert(t.dropped == 0);
    *len = t.len;
    return text;
}

/* ---- reading ---- */

/* Returns the index of the record with the sequence number `id`, or q->n if it is not in the
 * batch. */
static size_t record_find(const struct event_batch *q, const char *id)
{
    struct seqno number;
    if (strlen(id) >= SEQNO_TEXT_MAX || !seqno_parse(id, &number)) {
        return q->n;
    }
    size_t from = LOWER_BOUND(i, q->n, q->v[i]->offset < number.offset);
    if (from == q->n) {
        return q->n;
    }
    char text[SEQNO_TEXT_MAX];
    event_sequence(q->source, q->v[from], text);
    return strcmp(text, id) == 0 ? from : q->n;
}

static void all_failed(struct event_result *a, const char *err)
{
    a->failed = 0;
    a->named = false;
    snprintf(a->err, sizeof a->err, "%s", err);
}

/* Reads batchItemFailures and keeps the earliest failed record. An identifier that matches no
 * record fails the whole batch. */
static void read_failures(const struct event_batch *q, const json_t *response,
                          struct event_result *out)
{
    const json_t *list = json_object_get(response, "batchItemFailures");
    if (list == NULL || json_is_null(list)) {
        return;
    }
    if (!json_is_array(list)) {
        all_failed(out, "batchItemFailures in its response is not a list");
        return;
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *id =
            json_string_value(json_object_get(json_array_get(list, i), "itemIdentifier"));
        size_t at = id != NULL ? record_find(q, id) : q->n;
        if (at == q->n) {
            all_failed(
                out,
                "an itemIdentifier in its batchItemFailures is not a sequence number of the batch");
            return;
        }
        if (at < out->failed) {
            out->failed = at;
            out->named = true;
            snprintf(out->err, sizeof out->err, "it could not process record %s", id);
        }
    }
}

/* Copies the response's "state" member verbatim, so that its numbers are not rounded. */
static void read_state(const char *object, const char *end, struct event_result *out)
{
    static const char name[] = "state";
    struct json_entries e = json_entries_begin(json_skip_space(object, end), end);
    while (json_entries_next(&e)) {
        const char *value = e.p;
        e.p = json_skip_value(value, end);
        if (e.name.n == strlen(name) && memcmp(e.name.p, name, e.name.n) == 0) {
            free(out->state);
            out->state_len = (size_t)(e.p - value);
            out->state = memcpy(xcalloc(out->state_len + 1, 1), value, out->state_len);
        }
    }
}

void event_result_parse(const struct event_batch *q, const char *payload, size_t len,
                        struct event_result *out)
{
    *out = (struct event_result){.failed = q->n};
    if (!q->partial && !q->window) {
        return;
    }
    json_error_t error;
    json_t *response =
        len > 0 ? json_loadb(payload, len,
                             JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &error)
                : json_null();
    if (response == NULL) {
        char err[sizeof out->err];
        snprintf(err, sizeof err, "its response is not valid JSON: %.100s", error.text);
        all_failed(out, err);
        return;
    }
    if (q->partial) {
        read_failures(q, response, out);
    }
    if (q->window && out->failed > 0) {
        if (json_is_object(response)) {
            read_state(payload, payload + len, out);
        }
        if (out->state == NULL) {
            all_failed(out, "its response has no state, which is required with tumbling windows");
        }
    }
    json_decref(response);
}

/* ---- discarded batches ---- */

/* Derives a request id, a version 8 (custom) UUID, from the job's id and two sequence numbers. */
static void request_id(const uint8_t job_id[16], const char *first, const char *last, char out[37])
{
    const struct crypt_bytes parts[] = {{job_id, 16}, crypt_text(first), crypt_text(last)};
    uint8_t hash[CRYPT_HASH];
    crypt_hash(parts, ARRAY_LEN(parts), hash);
    hash[6] = (uint8_t)(0x80 | (hash[6] & 0x0f));
    hash[8] = (uint8_t)(0x80 | (hash[8] & 0x3f));
    static const uint8_t groups[] = {4, 2, 2, 2, 6};
    const uint8_t *from = hash;
    for (size_t i = 0; i < ARRAY_LEN(groups); i++) {
        out = hex_write(out, from, groups[i]);
        from += groups[i];
        *out++ = '-';
    }
    out[-1] = '\0';
}

const char *event_condition_name(enum event_condition c)
{
    return c == EVENT_AGE_EXCEEDED ? "RecordAgeExceeded" : "RetryAttemptsExhausted";
}

static json_t *response_context(const struct event_failure *f)
{
    json_t *version = f->published != 0 ? json_sprintf("%llu", (unsigned long long)f->published)
                                        : json_string("$LATEST");
    return json_pack("{s:i, s:o, s:s?}", "statusCode", 200, "executedVersion", version,
                     "functionError", f->error);
}

char *event_failure_write(const struct event_source *s, const uint8_t job_id[16],
                          const struct event_failure *f)
{
    char id[37], first[SEQNO_TEXT_MAX], last[SEQNO_TEXT_MAX], arn[512], stream[512], shard[32],
        now[CALENDAR_TEXT_MAX], first_time[CALENDAR_TEXT_MAX], last_time[CALENDAR_TEXT_MAX];
    event_sequence(s, &f->first, first);
    event_sequence(s, &f->last, last);
    request_id(job_id, first, last, id);
    snprintf(arn, sizeof arn, "arn:%s:lambda:%s:%s:function:%s", aws_partition(s->region),
             s->region, s->account, s->function);
    snprintf(stream, sizeof stream, ARN_STREAM, aws_partition(s->region), s->region, s->account,
             s->stream);
    snprintf(shard, sizeof shard, "shardId-%012u", s->shard);
    /* For records that are too old, Lambda reports at least one call, and never a response. */
    json_t *o = json_pack("{s:{s:s, s:s, s:s, s:I}}", "requestContext", "requestId", id,
                          "functionArn", arn, "condition", event_condition_name(f->condition),
                          "approximateInvokeCount", (json_int_t)max_u64(f->invokes, 1));
    if (f->invokes > 0 && f->condition != EVENT_AGE_EXCEEDED) {
        json_object_set_new(o, "responseContext", response_context(f));
    }
    json_object_set_new(o, "version", json_string("1.0"));
    json_object_set_new(o, "timestamp", json_string(calendar_format_iso_ms(now, f->now_ms)));
    json_object_set_new(o, "KinesisBatchInfo",
                        json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:s}", "shardId", shard,
                                  "startSequenceNumber", first, "endSequenceNumber", last,
                                  "approximateArrivalOfFirstRecord",
                                  calendar_format_iso_ms(first_time, f->first.time_ms),
                                  "approximateArrivalOfLastRecord",
                                  calendar_format_iso_ms(last_time, f->last.time_ms), "batchSize",
                                  (json_int_t)f->n, "streamArn", stream));
    char *text = json_dumps(o, JSON_COMPACT);
    json_decref(o);
    if (text == NULL) {
        memory_exhausted(NULL, 1 << 12);
    }
    return text;
}
