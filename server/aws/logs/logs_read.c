/* logs_read.c: GetLogEvents and FilterLogEvents. Their tokens and event ids are offsets. */
#include <inttypes.h>
#include <stdlib.h>

#include "server/aws/logs/logs_scan.h"

#define FORWARD "f/"
#define BACKWARD "b/"

enum { EVENTS_PER_PAGE = 10000, MARKERS_PER_REQUEST = 5000, OFFSET_DIGITS = 20 };

json_t *logs_format_position(const struct logs_request *q, const char *prefix, uint64_t offset)
{
    return json_sprintf("%s%036" PRIu64 "%0*" PRIu64, prefix, q->created_ms, OFFSET_DIGITS, offset);
}

/* Applies the input's nextToken, if there is one. It must be from this incarnation of the group. */
static bool apply_token(struct logs_request *q, struct logs_scan *s)
{
    const char *token = logs_get_string(q, "nextToken");
    size_t len = strlen(token);
    if (len == 0) {
        return true;
    }
    uint64_t offset = strtoull(token + len - min_u64(len, OFFSET_DIGITS), NULL, 10);
    s->backward = token[0] == BACKWARD[0];
    *(s->backward ? &s->to : &s->from) = offset;
    json_t *expected = logs_format_position(q, s->backward ? BACKWARD : FORWARD, offset);
    bool valid = json_equal(expected, json_object_get(q->input, "nextToken"));
    json_decref(expected);
    if (!valid) {
        logs_fail_token(q);
    }
    return valid;
}

static json_t *format_event(const struct scanned_event *e)
{
    return json_pack("{s:I, s:O*, s:I}", "timestamp", (json_int_t)e->time_ms, "message", e->message,
                     "ingestionTime", (json_int_t)e->ingestion_ms);
}

/* ---- GetLogEvents ---- */

static void reply_with_stream_events(struct logs_request *q)
{
    const struct logs_scan *s = q->state;
    json_t *events = json_array(), *token = json_object_get(q->input, "nextToken");
    for (size_t i = 0; i < s->n_events; i++) {
        json_array_append_new(events, format_event(&s->events[i]));
    }
    json_object_set_new(q->output, "events", events);
    json_object_set_new(q->output, "nextForwardToken",
                        logs_format_position(q, FORWARD, s->backward ? s->origin : s->from));
    json_object_set_new(q->output, "nextBackwardToken",
                        logs_format_position(q, BACKWARD, s->backward ? s->to : s->origin));
    if (token != NULL && s->n_events == 0 && s->from >= s->to) { /* this signals the end */
        json_object_set(q->output, s->backward ? "nextBackwardToken" : "nextForwardToken", token);
    }
    logs_reply(q);
}

static void on_stream_to_read(struct logs_request *q, const struct sluice_result *r)
{
    struct logs_scan *s = q->state;
    const Sluice__Item *item = logs_get_stream(q, r);
    if (item != NULL) {
        const Sluice__LogStreamItem stream = log_item_decode(item);
        s->from = max_u64(s->from, stream.first_offset);
        s->to = min_u64(s->to, stream.end_offset);
        logs_scan_run(q);
    }
}

static void get_events(struct logs_request *q)
{
    struct logs_scan *s = logs_scan_open(q);
    s->last_ms--; /* unlike FilterLogEvents, this operation excludes endTime */
    s->backward = !logs_get_boolean(q, "startFromHead");
    s->streams = json_pack("{s:n}", q->stream);
    s->done = reply_with_stream_events;
    if (s->streams == NULL) {
        logs_fail_native(q, SLUICE_E_MEMORY, "");
    } else if (apply_token(q, s)) {
        logs_load_stream(q, on_stream_to_read);
    }
}

/* ---- FilterLogEvents ---- */

static void reply_with_filtered_events(struct logs_request *q)
{
    const struct logs_scan *s = q->state;
    json_t *events = json_array();
    for (size_t i = 0; i < s->n_events; i++) {
        const struct scanned_event *e = &s->events[s->backward ? s->n_events - 1 - i : i];
        json_t *o = format_event(e);
        json_object_set(o, "logStreamName", e->stream);
        json_object_set_new(o, "eventId", logs_format_position(q, "", e->offset));
        json_array_append_new(events, o);
    }
    json_object_set_new(q->output, "events", events);
    json_object_set_new(q->output, "searchedLogStreams", json_array()); /* always empty in AWS */
    if (s->from < s->to) {
        json_object_set_new(q->output, "nextToken",
                            s->backward ? logs_format_position(q, BACKWARD, s->to)
                                        : logs_format_position(q, FORWARD, s->from));
    }
    logs_reply(q);
}

static void request_markers(struct logs_request *q, ProtobufCBinaryData after);

static void on_markers(struct logs_request *q, const struct sluice_result *r)
{
    const struct logs_scan *s = q->state;
    const Sluice__ItemsReply *m = logs_get_reply(q, r);
    if (m == NULL) {
        return;
    }
    for (size_t i = 0; i < m->n_items; i++) {
        const Sluice__Item *item = m->items[i];
        json_object_setn_new(s->deleted, (const char *)item->key.data + LOG_PREFIX_LEN,
                             item->key.len - LOG_PREFIX_LEN,
                             json_integer((json_int_t)log_item_decode(item).end_offset));
    }
    if (m->more && m->n_items > 0) {
        request_markers(q, m->items[m->n_items - 1]->key);
    } else {
        logs_scan_run(q);
    }
}

/* Reads the markers of deleted log streams. */
static void request_markers(struct logs_request *q, ProtobufCBinaryData after)
{
    const struct logs_scan *s = q->state;
    char prefix[LOG_ITEM_KEY_SIZE];
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.prefix = log_item_key(prefix, LOG_DELETED_PREFIX, s->prefix);
    m.after = after;
    m.limit = MARKERS_PER_REQUEST;
    logs_call_index(q, &m, on_markers);
}

static void filter_events(struct logs_request *q)
{
    const json_t *names = json_object_get(q->input, "logStreamNames");
    struct logs_scan *s = logs_scan_open(q);
    char err[ERR_MAX];
    s->backward = json_is_false(json_object_get(q->input, "startFromHead"));
    s->prefix = logs_get_string(q, "logStreamNamePrefix");
    s->deleted = json_object();
    s->streams = names != NULL ? json_object() : NULL;
    for (size_t i = 0; i < json_array_size(names); i++) {
        json_object_set_new(s->streams, json_string_value(json_array_get(names, i)), json_null());
    }
    s->pattern = filter_pattern_parse(logs_get_string(q, "filterPattern"), err);
    s->done = reply_with_filtered_events;
    if (s->pattern == NULL) {
        logs_fail_invalid(q, "Invalid filter pattern: %s", err);
    } else if (names != NULL && s->prefix[0] != '\0') {
        logs_fail_invalid(q, "Cannot specify both logStreamNames and logStreamNamePrefix.");
    } else if (apply_token(q, s)) {
        request_markers(q, (ProtobufCBinaryData){0});
    }
}

const struct logs_operation logs_filter_events = {filter_events, LOGS_ON_GROUP,
                                                  .limit_max = EVENTS_PER_PAGE},
                            logs_get_events = {get_events, LOGS_ON_STREAM,
                                               .limit_max = EVENTS_PER_PAGE};
