/* See shard_lag.h. An aborted range can enclose other producers' records, so only the batches
 * reveal which offsets are aborted. They are read once, backward from the stable offset. The gaps
 * of a migration count as aborted: they include the source's transaction markers. */
#include "server/shard/shard_lag.h"

#include "proto/batch_layout.h"
#include "server/shard/shard_committed.h"
#include "server/state/map/map_migration.h"

enum { SCAN_BATCHES_MAX = 1024 }; /* the next scan continues */

struct aborted_scan {
    struct shard_batches batches; /* its shard is pinned */
    uint64_t lowest;
    void (*done)(void *arg);
    void *arg;
    unsigned reads_left;
    bool waiting; /* for a callback of `batches` */
    bool running; /* run_scan() is on the stack */
};

static bool may_be_aborted(const struct shard *s, uint64_t offset)
{
    if (s->phase != SHARD_RUNNING || offset >= s->state.next || offset < shard_first_readable(s)) {
        return false;
    }
    const struct transactions *t = s->state.transactions;
    for (size_t i = 0; t != NULL && i < t->n_ranges; i++) {
        if (t->ranges[i].from <= offset && offset < t->ranges[i].to) {
            return true;
        }
    }
    const struct cluster_map *map = s->lane->map;
    return map != NULL &&
           map_stream_has_migration(cluster_map_stream_by_id(map, s->state.identity.stream_id));
}

static bool needs_read(const struct shard *s, uint64_t lowest)
{
    uint64_t from = s->aborted.last.from;
    return !s->aborted.complete && from > lowest && may_be_aborted(s, from - 1);
}

/* Loops instead of recursing, because a read can complete within its call. */
static void run_scan(struct shard_batches *b)
{
    struct aborted_scan *x = container_of(b, struct aborted_scan, batches);
    struct shard *s = b->shard;
    x->waiting = false;
    if (x->running) {
        return;
    }
    x->running = true;
    while (!x->waiting && x->reads_left > 0 && needs_read(s, x->lowest)) {
        uint64_t from = s->aborted.last.from;
        x->reads_left--;
        x->waiting = true;
        if (shard_batches_read(b, 0, from - 1, 1, from) == SHARD_BATCHES_NO_MEMORY) {
            x->waiting = false;
            break;
        }
    }
    x->running = false;
    if (!x->waiting) {
        shard_batches_end(b);
        s->aborted.scanning = false;
        if (x->done != NULL) {
            x->done(x->arg);
        }
        free(x);
        shard_unpin(s);
    }
}

static void on_scan_failed(struct shard_batches *b, int code, const char *err)
{
    (void)code;
    (void)err;
    container_of(b, struct aborted_scan, batches)->reads_left = 0;
    run_scan(b);
}

/* Returns the offset after the last record of a sparse batch, or UINT64_MAX if it is unreadable. */
static uint64_t find_end_of_records(struct lane *l, const uint8_t *batch)
{
    struct batch_reader reader;
    struct batch_record r = {0};
    const char *err;
    bool ok = batch_reader_open_verified(&reader, batch, get_u32(batch + POS_TOTAL_LEN),
                                         &l->scratch, &l->scratch_size, &err) == 0;
    for (uint32_t i = 0; ok && i < reader.header.record_count; i++) {
        ok = batch_reader_next(&reader, &r) == 1;
    }
    return ok ? r.offset + 1 : UINT64_MAX;
}

static void on_scan_read(struct shard_batches *b)
{
    struct shard_aborted *a = &b->shard->aborted;
    const char *err;
    int code = shard_batches_code(b, &err);
    if (code != 0) {
        on_scan_failed(b, code, err);
        return;
    }
    const uint8_t *batch = b->read->iov[0].iov_base;
    a->complete = get_u32(batch + POS_RECORD_COUNT) > 0;
    if (!a->complete) {
        a->last.from = get_u64(batch + POS_FIRST_OFFSET);
    } else if (batch_is_sparse(batch)) {
        a->last.from = min_u64(a->last.from, find_end_of_records(b->shard->lane, batch));
    }
    if (a->last.from <= a->earlier.to) {
        a->last.from = a->earlier.from;
        a->earlier = (struct aborted_run){0};
    }
    shard_batches_end(b);
    run_scan(b);
}

bool shard_scan_aborted(struct shard *s, uint64_t offset, void (*done)(void *arg), void *arg)
{
    struct shard_aborted *a = &s->aborted;
    uint64_t lowest = max_u64(offset, shard_first_readable(s));
    if (a->scanning || !may_be_aborted(s, lowest)) {
        return false;
    }
    uint64_t stable = shard_stable_offset(s);
    if (a->last.to < stable) {
        *a = (struct shard_aborted){.earlier = a->last.from < a->last.to ? a->last : a->earlier,
                                    .last = {stable, stable}};
    } else if (a->last.to > stable) { /* a restore has cut the shard */
        *a = (struct shard_aborted){.last = {stable, stable}};
    }
    struct aborted_scan *x = xmalloc(sizeof *x);
    *x = (struct aborted_scan){
        .batches = {.shard = s, .room = run_scan, .refused = on_scan_failed, .done = on_scan_read},
        .lowest = lowest,
        .done = done,
        .arg = arg,
        .reads_left = SCAN_BATCHES_MAX};
    x->batches.accepts = BATCH_ACCEPTS_SPARSE | BATCH_ACCEPTS_ZSTD | BATCH_ACCEPTS_KAFKA;
    a->scanning = true;
    shard_pin(s);
    run_scan(&x->batches);
    return true;
}

static uint64_t count_rest(struct aborted_run run, uint64_t offset)
{
    return run.from <= offset && offset < run.to ? run.to - offset : 0;
}

uint64_t shard_discount_aborted(const struct shard *s, uint64_t offset, uint64_t *millis_behind)
{
    if (!may_be_aborted(s, offset)) {
        return 0;
    }
    uint64_t n = count_rest(s->aborted.earlier, offset) + count_rest(s->aborted.last, offset);
    *millis_behind = n > 0 ? shard_millis_behind(s, offset + n) : *millis_behind;
    return n;
}
