/* logs_scan.c: see logs_scan.h. Shards are read only forward, so a backward scan reads windows of
 * records, and shrinks a window until one fetch covers it. */
#include "server/aws/logs/logs_scan.h"

#include <stdlib.h>

#include "proto/util/array.h"

enum {
    PAGE_BYTES = 1 << 20,
    EVENT_OVERHEAD = 26,
    FETCH_BYTES = 256 << 10,
    WINDOW_MAX = 8192,
    /* A unit of cost is about one byte that is read or matched. */
    RECORD_COST = 64,
    TURN_COST = 4 << 20,
    PAGE_COST = 64 << 20
};

/* Frees the events from position `from` up to `to`. */
static void remove_events(struct logs_scan *s, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        json_decref(s->events[i].stream);
        json_decref(s->events[i].message);
    }
    if (from < to) {
        memmove(&s->events[from], &s->events[to], (s->n_events - to) * sizeof *s->events);
        s->n_events -= to - from;
    }
}

static void close_scan(struct logs_request *q)
{
    struct logs_scan *s = q->state;
    remove_events(s, 0, s->n_events);
    free(s->events);
    json_decref(s->streams);
    json_decref(s->deleted);
    filter_pattern_free(s->pattern);
}

struct logs_scan *logs_scan_open(struct logs_request *q)
{
    struct logs_scan *s = q->state = xcalloc(1, sizeof *s);
    q->cleanup = close_scan;
    s->to = UINT64_MAX;
    s->prefix = "";
    s->limit = logs_get_limit(q);
    s->window = (uint32_t)min_u64(s->limit, WINDOW_MAX);
    s->first_ms = logs_get_integer(q, "startTime", 0);
    s->last_ms = logs_get_integer(q, "endTime", INT64_MAX);
    return s;
}

/* ---- records ---- */

static bool stream_is_wanted(const struct logs_scan *s, const struct batch_record *r)
{
    const char *name = (const char *)r->key;
    size_t prefix_len = strlen(s->prefix);
    return r->key_len >= prefix_len && memcmp(name, s->prefix, prefix_len) == 0 &&
           (s->streams == NULL || json_object_getn(s->streams, name, r->key_len) != NULL) &&
           r->offset >=
               (uint64_t)json_integer_value(json_object_getn(s->deleted, name, r->key_len));
}

/* Appends the record's event if it matches. Returns 0, or LIMIT if matching it is too costly. */
static int scan_record(struct logs_scan *s, const struct batch_record *r, int64_t time_ms,
                       uint64_t ingestion_ms)
{
    s->cost += RECORD_COST + r->key_len + r->data_len;
    if (time_ms < s->first_ms || time_ms > s->last_ms || !stream_is_wanted(s, r)) {
        return 0;
    }
    enum pattern_result match =
        s->pattern != NULL
            ? filter_pattern_match(s->pattern, (const char *)r->data, r->data_len, &s->cost)
            : PATTERN_MATCHES;
    if (match != PATTERN_MATCHES) {
        return match == PATTERN_DIFFERS ? 0 : SLUICE_E_LIMIT;
    }
    ARRAY_GROW(s->events, s->n_events, s->capacity, 16);
    s->events[s->n_events++] = (struct scanned_event){
        r->offset, ingestion_ms, time_ms, json_stringn((const char *)r->key, r->key_len),
        json_stringn((const char *)r->data, r->data_len)};
    return 0;
}

/* Scans the fetched records until the turn's cost is used up. Advances *next past them. */
static int scan_fetched(struct logs_scan *s, const struct sluice_fetched *f, uint64_t *next)
{
    const uint64_t cost_max = s->cost + TURN_COST;
    void *scratch = NULL;
    size_t scratch_size = 0;
    int code = 0;
    for (size_t at = 0; at < f->len && code == 0 && s->cost < cost_max;) {
        struct batch_header h;
        struct batch_reader reader;
        if (batch_header_decode(&h, f->data + at, f->len - at, false, NULL) != 0 ||
            batch_reader_open_verified(&reader, f->data + at, h.total_len, &scratch, &scratch_size,
                                       NULL) != 0) {
            code = SLUICE_E_CORRUPT;
            break;
        }
        struct batch_extras_reader extras;
        batch_extras_open(&extras, &h, f->data + at);
        for (uint32_t i = 0; i < h.record_count && code == 0 && s->cost < cost_max; i++) {
            struct batch_record r;
            struct batch_extras x;
            if (batch_reader_next(&reader, &r) != 1 || !batch_extras_next(&extras, &x)) {
                code = SLUICE_E_CORRUPT;
            } else if (r.offset >= *next && r.offset < s->to) {
                code = scan_record(s, &r, batch_timestamp(&h, &x), h.time_ms);
                *next = r.offset + 1;
            }
        }
        at += h.total_len;
    }
    free(scratch);
    return code;
}

/* ---- pages ---- */

/* Counts an event toward the page, which has `n` so far. Returns false if it does not fit. */
static bool admit_event(struct logs_scan *s, const struct scanned_event *e, size_t n)
{
    s->bytes += json_string_length(e->message) + json_string_length(e->stream) + EVENT_OVERHEAD;
    s->full = n == s->limit || (n > 0 && s->bytes > PAGE_BYTES);
    return !s->full;
}

/* Keeps the oldest events from position `first` on that fit the page. */
static void advance_forward(struct logs_scan *s, size_t first, uint64_t next)
{
    size_t i = first;
    while (i < s->n_events && admit_event(s, &s->events[i], i)) {
        i++;
    }
    s->from = i < s->n_events ? s->events[i].offset : next;
    remove_events(s, i, s->n_events);
}

/* Keeps the newest events from position `first` on that fit the page. */
static void advance_backward(struct logs_scan *s, size_t first, uint64_t start, uint64_t next)
{
    if (next < s->to) {
        remove_events(s, first, s->n_events);
        s->window = (uint32_t)max_u64((next - start) / 2, 1);
        return;
    }
    size_t i = s->n_events;
    while (i > first && admit_event(s, &s->events[i - 1], first + s->n_events - i)) {
        i--;
    }
    s->to = i > first ? s->events[i - 1].offset + 1 : min_u64(start, s->to);
    s->window = (uint32_t)min_u64(2 * (uint64_t)s->window, WINDOW_MAX);
    remove_events(s, first, i);
}

static int compare_events(const void *a, const void *b)
{
    const struct scanned_event *x = a, *y = b;
    int order = (x->time_ms > y->time_ms) - (x->time_ms < y->time_ms);
    return order != 0 ? order : (x->offset > y->offset) - (x->offset < y->offset);
}

static void fetch_next(struct logs_request *q);

static void process_fetched(struct logs_request *q, const struct sluice_fetched *f)
{
    struct logs_scan *s = q->state;
    size_t first = s->n_events;
    uint64_t next = f->offset;
    logs_charge_quota(q, QUOTA_BYTES_OUT, f->len);
    int code = scan_fetched(s, f, &next);
    if (code == SLUICE_E_LIMIT) {
        logs_fail_invalid(q, "The filter pattern needs too many steps for a message. Simplify it.");
        return;
    }
    if (code != 0 || (next == f->offset && next < s->to)) {
        logs_fail_native(q, code != 0 ? code : SLUICE_E_STALE, "");
        return;
    }
    if (s->backward) {
        advance_backward(s, first, f->offset, next);
    } else {
        advance_forward(s, first, next);
    }
    s->from = max_u64(s->from, f->first_offset);
    fetch_next(q);
}

static void on_fetched(struct sluice_fetched *f, void *user)
{
    struct logs_request *q = user;
    if (q->input != NULL && f->code != 0) {
        logs_fail_native(q, f->code, f->message);
    } else if (q->input != NULL) {
        process_fetched(q, f);
    }
    call_release(q->call);
}

static void fetch_next(struct logs_request *q)
{
    struct logs_scan *s = q->state;
    bool progressed = s->origin != (s->backward ? s->to : s->from);
    if (s->from >= s->to || s->full || (s->cost >= PAGE_COST && progressed)) {
        if (s->n_events > 0) {
            qsort(s->events, s->n_events, sizeof *s->events, compare_events);
        }
        s->done(q);
        return;
    }
    uint32_t n = (uint32_t)min_u64(s->to - s->from, s->backward ? s->window : WINDOW_MAX);
    const struct sluice_fetch_options o = {.offset = s->backward ? s->to - n : s->from,
                                           .from_horizon = true,
                                           .stream_id = q->events_id,
                                           .max_bytes = FETCH_BYTES,
                                           .max_records = n,
                                           .timeout_ms = CALL_NATIVE_MS,
                                           .fresh = true,
                                           .extras = true};
    int code = front_fetch(q->call->client, q->hidden.events.text, 0, &o, on_fetched, q, NULL);
    if (code == 0) {
        call_hold(q->call);
    } else {
        logs_fail_native(q, code, "");
    }
}

static void begin_at(struct logs_request *q, uint64_t offset)
{
    struct logs_scan *s = q->state;
    s->from = max_u64(s->from, min_u64(offset, s->to));
    s->origin = s->backward ? s->to : s->from;
    fetch_next(q);
}

static void on_start_time_found(struct logs_request *q, const struct sluice_result *r)
{
    const Sluice__PositionReply *m = logs_get_reply(q, r);
    if (m != NULL) {
        begin_at(q, m->offset);
    }
}

static void on_range_found(struct logs_request *q, const struct sluice_result *r)
{
    struct logs_scan *s = q->state;
    const Sluice__PositionReply *range = logs_get_reply(q, r);
    if (range == NULL) {
        return;
    }
    s->to = min_u64(s->to, range->end_offset);
    if (s->first_ms == 0) {
        begin_at(q, range->first_offset);
        return;
    }
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.kind = SLUICE__POSITION__KIND__AT_TIMESTAMP;
    m.time_ms = (uint64_t)s->first_ms;
    logs_call_position(q, &m, on_start_time_found);
}

void logs_scan_run(struct logs_request *q)
{
    if (!logs_check_quota(q, QUOTA_BYTES_OUT)) {
        return;
    }
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.kind = SLUICE__POSITION__KIND__LATEST; /* only this kind confirms the leader */
    logs_call_position(q, &m, on_range_found);
}
