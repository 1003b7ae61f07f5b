/* shard_timestamps.c: finds records by their producers' timestamps, which need not be in order.
 *
 * Each batch's header has an upper limit for all timestamps so far. That limit never falls, so a
 * binary search finds the first batch that can have a match, and a scan finds the record. Both
 * read like a fetch: within fetch-memory, and from the object store if necessary. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/batch_extras.h"
#include "server/shard/shard_committed.h"

enum {
    /* A scan continues past its first batch only if the limit comes from a trimmed record. */
    SCAN_BYTES_MAX = 32 << 20,
    SCAN_READ_BYTES = 256 << 10,
    BUSY_RETRY_MS = 1000
};

uint64_t shard_next_highest(const struct shard *s, const struct batch_header *h, uint64_t time_ms)
{
    uint64_t highest_ms = max_u64(h->max_timestamp_ms, 1);
    if (s->next_in_flight > s->state.first) {
        /* The log's time is at least the previous batch's arrival time. */
        uint64_t previous_ms = s->highest_in_flight != 0 ? s->highest_in_flight : s->time_in_flight;
        highest_ms = max_u64(highest_ms, previous_ms);
    }
    bool has_arrival_time = h->n_timestamps < h->record_count;
    return has_arrival_time && highest_ms <= time_ms ? 0 : highest_ms;
}

struct timestamp_search {
    struct shard_batches batches; /* its shard is pinned */
    struct request *request;
    int64_t wanted_ms;
    /* No record below `low` matches. The scan begins when `low` reaches `high`. */
    uint64_t low, high;
    uint64_t scanned_bytes;
    bool found;   /* at `low` */
    bool waiting; /* for a callback of `batches` */
    bool running; /* run_search() is on the stack */
    int code;
    const char *err;
};

static uint64_t search_end(const struct timestamp_search *x)
{
    return shard_visible_end(x->batches.shard, x->batches.uncommitted);
}

static void bisect_batch(struct timestamp_search *x, const struct batch_header *h)
{
    if ((h->highest_ms != 0 ? h->highest_ms : h->time_ms) >= (uint64_t)x->wanted_ms) {
        x->high = h->first_offset;
    } else {
        x->low = batch_header_end(h);
    }
}

static void scan_batch(struct timestamp_search *x, const struct batch_header *h, const void *batch)
{
    struct batch_extras_reader reader;
    batch_extras_open(&reader, h, batch);
    struct lane *l = x->batches.shard->lane;
    struct batch_reader records;
    bool sparse = (h->flags & BATCH_SPARSE) != 0; /* only its body has the offsets */
    if (sparse) {
        x->code = batch_reader_open_verified(&records, batch, h->total_len, &l->scratch,
                                             &l->scratch_size, &x->err);
    }
    for (uint32_t i = 0; i < h->record_count && x->code == 0; i++) {
        struct batch_extras extras;
        struct batch_record r;
        if (!batch_extras_next(&reader, &extras) ||
            (sparse && batch_reader_next(&records, &r) != 1)) {
            x->code = SLUICE_E_CORRUPT;
            return;
        }
        uint64_t offset = sparse ? r.offset : h->first_offset + i;
        int64_t timestamp_ms = batch_timestamp(h, &extras);
        if (offset >= x->low &&
            (timestamp_ms >= x->wanted_ms || x->scanned_bytes >= SCAN_BYTES_MAX)) {
            x->request->u.position.found_ms = timestamp_ms;
            x->low = offset;
            x->found = true;
            return;
        }
    }
    if (!x->batches.read->partial) { /* the match may be in the rest of a large batch */
        x->scanned_bytes += (uint64_t)h->total_len + h->record_count;
    }
    x->low = batch_header_end(h);
}

static void examine_batches(struct timestamp_search *x, const struct iovec *piece)
{
    struct batch_header h;
    for (size_t at = 0; at < piece->iov_len && !x->found && x->code == 0; at += h.total_len) {
        const uint8_t *batch = (const uint8_t *)piece->iov_base + at;
        if (batch_header_decode(&h, batch, piece->iov_len - at, false, &x->err) != 0) {
            x->code = SLUICE_E_CORRUPT;
            return;
        }
        if (x->low < x->high) {
            bisect_batch(x, &h);
        } else {
            scan_batch(x, &h, batch);
        }
    }
}

static void finish_search(struct timestamp_search *x)
{
    struct shard *s = x->batches.shard;
    shard_batches_end(&x->batches);
    if (s->phase != SHARD_RUNNING) {
        shard_not_leader(s, x->request);
    } else if (x->code != 0) {
        request_error(x->request, x->code, x->err, 0, x->code == SLUICE_E_BUSY ? BUSY_RETRY_MS : 0);
    } else {
        shard_reply_position(s, x->request, x->low);
    }
    free(x);
    shard_unpin(s);
}

static void start_read(struct timestamp_search *x)
{
    bool bisecting = x->low < x->high;
    uint64_t offset = bisecting ? x->low + (x->high - x->low) / 2 : x->low;
    uint64_t bytes = bisecting || x->scanned_bytes == 0 ? 1 : SCAN_READ_BYTES;
    /* A step of the bisection needs one header, but a conversion can yield several batches. */
    uint64_t limit = bisecting ? offset + 1 : search_end(x);
    x->batches.accepts =
        BATCH_ACCEPTS_SPARSE | BATCH_ACCEPTS_ZSTD | (bisecting ? BATCH_ACCEPTS_KAFKA : 0);
    x->waiting = true;
    if (shard_batches_read(&x->batches, x->request->conn_id, offset, bytes, limit) ==
        SHARD_BATCHES_NO_MEMORY) {
        x->waiting = false;
        x->code = SLUICE_E_MEMORY;
    }
}

/* Loops instead of recursing, because a read can complete within its call. */
static void run_search(struct shard_batches *b)
{
    struct timestamp_search *x = container_of(b, struct timestamp_search, batches);
    const struct shard *s = b->shard;
    x->waiting = false;
    if (x->running) {
        return;
    }
    x->running = true;
    while (!x->waiting) {
        if (!x->found) {
            x->low = max_u64(x->low, shard_first_readable(s));
        }
        if (x->found || x->code != 0 || x->low >= search_end(x) || s->phase != SHARD_RUNNING) {
            finish_search(x);
            return;
        }
        start_read(x);
    }
    x->running = false;
}

static void on_read(struct shard_batches *b)
{
    struct timestamp_search *x = container_of(b, struct timestamp_search, batches);
    int code = shard_batches_code(b, &x->err);
    x->code = code == SLUICE_E_EXPIRED ? 0 : code; /* it continues at the new horizon */
    for (unsigned i = 0; code == 0 && i < b->read->n; i++) {
        examine_batches(x, &b->read->iov[i]);
    }
    shard_batches_end(b);
    run_search(b);
}

static void on_refused(struct shard_batches *b, int code, const char *err)
{
    struct timestamp_search *x = container_of(b, struct timestamp_search, batches);
    x->code = code;
    x->err = err;
    run_search(b);
}

static void on_leader_confirmed(struct group_fresh *g, int status)
{
    struct request *r = container_of(g, struct request, fresh);
    struct shard *s = r->shard_at;
    if (!shard_confirmed(s, r, status)) {
        return;
    }
    uint64_t end = shard_visible_end(s, r->uncommitted);
    if (r->u.position.time_ms >
        (s->state.highest_ms != 0 ? s->state.highest_ms : s->state.time_ms)) {
        shard_reply_position(s, r, end);
        return;
    }
    struct timestamp_search *x = xmalloc(sizeof *x);
    *x = (struct timestamp_search){
        .batches = {.shard = s, .room = run_search, .refused = on_refused, .done = on_read},
        .request = r,
        .wanted_ms = (int64_t)r->u.position.time_ms,
        .high = end};
    x->batches.uncommitted = r->uncommitted;
    x->batches.caller = r->caller;
    x->batches.is_search = true;
    shard_pin(s);
    run_search(&x->batches);
}

void shard_find_timestamp(struct shard *s, struct request *r)
{
    shard_confirm_leader(s, r, on_leader_confirmed);
}
