/* logs_put.c: PutLogEvents. It stores the events as records, and then updates the index. */
#include "server/aws/logs/logs_request.h"

enum {
    UPLOAD_BYTES_MAX = 1 << 20,
    EVENT_OVERHEAD = 26, /* bytes that AWS counts for each event */
    AGE_MAX_MS = 14 * LOG_DAY_MS,
    AHEAD_MAX_MS = BATCH_TIMESTAMP_AHEAD_MS - 10000, /* the shard's leader has another clock */
    BATCH_BYTES = 8 << 20, /* holds any request, so that it is stored atomically */
    INDEX_ATTEMPTS_MAX = 100
};

struct logs_upload {
    const json_t *events;
    size_t next, completed, end; /* positions in `events` */
    struct sluice_producer *producer;
    Sluice__LogStreamItem stream;
    uint64_t version; /* of the stream's item */
    unsigned index_attempts;
    int code;
    char err[ERR_MAX];
};

static int64_t get_event_time(const json_t *events, size_t i)
{
    const json_t *time = json_object_get(json_array_get(events, i), "timestamp");
    return json_is_integer(time) ? json_integer_value(time) : -1;
}

static bool check_events(struct logs_request *q, const json_t *events)
{
    size_t bytes = 0;
    for (size_t i = 0; i < json_array_size(events); i++) {
        size_t len = json_string_length(json_object_get(json_array_get(events, i), "message"));
        bytes += len + EVENT_OVERHEAD;
        if (len == 0 || get_event_time(events, i) < 0) {
            logs_fail_invalid(q, "Log event %zu needs a timestamp and a non-empty message.", i + 1);
            return false;
        }
        if (i > 0 && get_event_time(events, i) < get_event_time(events, i - 1)) {
            logs_fail_invalid(
                q, "Log events in a single PutLogEvents request must be in chronological order.");
            return false;
        }
    }
    if (bytes > UPLOAD_BYTES_MAX) {
        logs_fail_invalid(q, "Upload too large: %zu bytes exceeds limit of %d", bytes,
                          UPLOAD_BYTES_MAX);
    }
    return bytes <= UPLOAD_BYTES_MAX;
}

static size_t count_events_before(const json_t *events, int64_t time_ms)
{
    size_t n = 0;
    while (n < json_array_size(events) && get_event_time(events, n) < time_ms) {
        n++;
    }
    return n;
}

/* Selects the events whose times are acceptable, and names the others in the response. */
static void select_events(struct logs_request *q, struct logs_upload *u)
{
    int64_t now = (int64_t)env_wall_ms(q->call->k->env);
    int64_t retention_ms = (int64_t)q->retention_days * LOG_DAY_MS;
    size_t old = count_events_before(u->events, now - AGE_MAX_MS);
    size_t expired = retention_ms != 0 ? count_events_before(u->events, now - retention_ms) : 0;
    u->next = u->completed = max_u64(old, expired);
    u->end = count_events_before(u->events, now + AHEAD_MAX_MS);
    size_t n = json_array_size(u->events), rejected = n - (u->end - u->next);
    if (rejected > 0) {
        q->call->k->metrics.log_events_rejected_total += rejected;
        json_object_set_new(q->output, "rejectedLogEventsInfo",
                            json_pack("{s:o*, s:o*, s:o*}", "tooOldLogEventEndIndex",
                                      old > 0 ? json_integer((json_int_t)old) : NULL,
                                      "expiredLogEventEndIndex",
                                      expired > 0 ? json_integer((json_int_t)expired) : NULL,
                                      "tooNewLogEventStartIndex",
                                      u->end < n ? json_integer((json_int_t)u->end) : NULL));
    }
}

/* ---- the index ---- */

static void reply_to_upload(struct logs_request *q)
{
    const struct logs_upload *u = q->state;
    json_object_set_new(q->output, "nextSequenceToken",
                        logs_format_position(q, "", u->stream.end_offset));
    logs_reply(q);
}

static void update_index(struct logs_request *q);

static void on_index_updated(struct logs_request *q, const struct sluice_result *r)
{
    struct logs_upload *u = q->state;
    const Sluice__ItemsReply *m = (const Sluice__ItemsReply *)r->reply;
    if (r->code != 0 || ++u->index_attempts > INDEX_ATTEMPTS_MAX) {
        err_set(u->err, "The events were stored, but the log stream could not be updated: %s",
                sluice_error_text(r->code != 0 ? r->code : SLUICE_E_CONFLICT));
        logs_fail_native(q, SLUICE_E_UNKNOWN_OUTCOME, u->err);
    } else if (m->conflict && m->n_items > 0 && m->items[0]->version != 0) {
        Sluice__LogStreamItem current = log_item_decode(m->items[0]);
        if (current.created_ms != u->stream.created_ms) { /* it was deleted and created again */
            reply_to_upload(q);
            return;
        }
        log_item_merge(&u->stream, &current);
        u->version = m->items[0]->version;
        update_index(q);
    } else {
        reply_to_upload(q);
    }
}

static void update_index(struct logs_request *q)
{
    const struct logs_upload *u = q->state;
    logs_write_stream(q, &u->stream, u->version, on_index_updated);
}

/* ---- records ---- */

static void close_upload(struct logs_request *q)
{
    const struct logs_upload *u = q->state;
    if (u->producer != NULL) {
        sluice_producer_close(u->producer);
    }
}

static void continue_if_stored(struct logs_request *q)
{
    const struct logs_upload *u = q->state;
    struct call *c = q->call;
    if (u->completed < u->end) {
        return;
    }
    call_hold(c);
    if (u->code != 0) {
        logs_fail_native(q, u->code, u->err);
    } else {
        update_index(q);
    }
    call_release(c);
}

static void on_event_stored(const struct sluice_put_result *r, void *user)
{
    struct logs_request *q = user;
    if (q->input == NULL) {
        return;
    }
    struct logs_upload *u = q->state;
    if (r->code == 0) {
        q->call->k->metrics.log_events_total++;
        log_item_add_event(&u->stream, r->offset, (uint64_t)get_event_time(u->events, u->completed),
                           r->time_ms);
    } else if (u->code == 0) {
        bool unknown = r->outcome == SLUICE_UNKNOWN;
        u->code = unknown ? SLUICE_E_UNKNOWN_OUTCOME : r->code;
        err_set(u->err, "%s", unknown ? "The events may or may not have been stored." : r->message);
    }
    u->completed++;
    continue_if_stored(q);
}

static void produce_events(struct sluice_producer *producer, void *user)
{
    struct logs_request *q = user;
    struct logs_upload *u = q->state;
    for (; u->next < u->end; u->next++) {
        const json_t *message = json_object_get(json_array_get(u->events, u->next), "message");
        const struct sluice_record record = {.key = q->stream,
                                             .key_len = strlen(q->stream),
                                             .data = json_string_value(message),
                                             .data_len = json_string_length(message)};
        const struct batch_extras time = {.has_timestamp = true,
                                          .timestamp_ms = get_event_time(u->events, u->next)};
        int code = sluice_producer_put_extras(producer, &record, &time, on_event_stored, q);
        logs_charge_quota(q, QUOTA_BYTES_IN, code == 0 ? record.data_len : 0);
        if (code != 0 && code != SLUICE_E_BUSY) {
            u->code = code;
            u->end = u->next;
            continue_if_stored(q);
        }
        if (code != 0) {
            return;
        }
    }
}

static void on_stream_to_write(struct logs_request *q, const struct sluice_result *r)
{
    struct logs_upload *u = q->state;
    const Sluice__Item *item = logs_get_stream(q, r);
    if (item == NULL) {
        return;
    }
    u->stream = log_item_decode(item);
    u->version = item->version;
    if (u->next == u->end) {
        reply_to_upload(q);
        return;
    }
    /* Short-lived idempotent producers would displace the workers' from the shard's table. */
    const struct sluice_producer_options o = {.not_idempotent = true,
                                              .stop_at_failure = true,
                                              .no_space_wait = true,
                                              .stream_id = q->events_id,
                                              .batch_bytes = BATCH_BYTES,
                                              .delivery_timeout_ms = CALL_NATIVE_MS,
                                              .writable = produce_events,
                                              .user = q};
    int code = front_producer_open(q->call->client, q->hidden.events.text, &o, &u->producer);
    if (code != 0) {
        logs_fail_native(q, code, "");
    } else {
        produce_events(u->producer, q);
    }
}

static void put_events(struct logs_request *q)
{
    struct logs_upload *u = q->state = xcalloc(1, sizeof *u);
    q->cleanup = close_upload;
    u->events = json_object_get(q->input, "logEvents");
    if (!check_events(q, u->events) || !logs_check_quota(q, QUOTA_BYTES_IN)) {
        return;
    }
    select_events(q, u);
    if (u->next < u->end &&
        get_event_time(u->events, u->end - 1) - get_event_time(u->events, u->next) > LOG_DAY_MS) {
        logs_fail_invalid(q, "The batch of log events in a single PutLogEvents request cannot "
                             "span more than 24 hours.");
        return;
    }
    logs_load_stream(q, on_stream_to_write);
}

const struct logs_operation logs_put_events = {put_events, LOGS_ON_STREAM, .required = "logEvents"};
