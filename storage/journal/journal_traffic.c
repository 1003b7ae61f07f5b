/* journal_traffic.c: sizes segments and the pool by the traffic, so that a quiet lane holds little
 * disk space beyond its records.
 *
 * A second is dense if new records make up half of its written bytes. Only dense seconds count as
 * a burst. The others write mostly padding, and their segments are carried and reused at once. */
#include "storage/journal/journal_impl.h"

enum {
    BURST_MS = 60000, /* the pool should take the dense traffic of this time */
    DIRECTORY_BYTES_MIN = 2 << 20,
    MEMORY_MS = 1800000, /* time constant with which a burst is forgotten */
    WINDOW_MS = 30000,   /* segments shrink at most this often */
    SEGMENTS_PER_WINDOW = 2,
    FAST_FILL_MS = 4000,  /* a segment that fills faster is followed by a larger one */
    JOURNAL_DIVISOR = 32, /* segments grow with the journal, which limits their number */
    BUSY_BYTES = 4 << 20  /* of new records per tick */
};

/* Returns segment_first, doubled as often as the traffic and the journal's size justify. */
static uint64_t wanted_size(const struct journal *j)
{
    uint64_t total = 0;
    for (size_t i = 0; i < j->n_segments; i++) {
        total += j->segments[i]->tail;
    }
    uint64_t limit = max_u64(j->traffic.last_window_bytes / SEGMENTS_PER_WINDOW,
                             max_u64(j->traffic.burst, total / JOURNAL_DIVISOR));
    uint64_t size = j->o.segment_first;
    while (2 * size <= limit) {
        size *= 2;
    }
    return min_u64(size, j->o.segment_max);
}

/* Returns true if the active segment's directory, `times` as large, would exceed its memory. The
 * other half of index_bytes is for the previous segment's directory and the run cache. */
static bool exceeds_index_memory(const struct journal *j, uint64_t times)
{
    return j->o.index_bytes != 0 && times * j->active->n_dir * sizeof(struct jf_dirent) >
                                        max_u64(j->o.index_bytes / 2, DIRECTORY_BYTES_MIN);
}

void traffic_note_seal(struct journal *j)
{
    uint64_t now = env_now_ms(j->env);
    bool fast = now - j->traffic.sealed_ms < FAST_FILL_MS && j->carry == NULL;
    if (exceeds_index_memory(j, 1)) {
        j->planned_size = max_u64(j->planned_size / 2, j->o.segment_first);
    } else if ((fast || wanted_size(j) > j->planned_size) && !exceeds_index_memory(j, 2)) {
        j->planned_size = min_u64(2 * j->planned_size, j->o.segment_max);
    }
    j->traffic.sealed_ms = now;
}

static uint64_t decay(uint64_t value, uint64_t ms, uint64_t time_constant_ms)
{
    return value - value * ms / time_constant_ms;
}

static void measure_tick(struct journal *j, uint64_t now)
{
    struct journal_traffic *t = &j->traffic;
    uint64_t ms = min_u64(now - t->tick_ms, BURST_MS);
    uint64_t carried = j->stats.carried_bytes - t->carried;
    uint64_t written = j->stats.bytes_written - t->written;
    uint64_t payload = j->stats.bytes_payload - t->payload;
    payload -= min_u64(payload, carried);
    t->busy = payload >= BUSY_BYTES;
    t->level = decay(t->level, ms, BURST_MS) + (t->busy || 2 * payload >= written ? written : 0);
    t->burst = max_u64(decay(t->burst, ms, MEMORY_MS), t->level);
    t->window_bytes += written - min_u64(written, carried);
    t->tick_ms = now;
    t->carried = j->stats.carried_bytes;
    t->written = j->stats.bytes_written;
    t->payload = j->stats.bytes_payload;
}

void traffic_seal(struct journal *j)
{
    if (j->active->n_dir > 0 && j->spare_state != SPARE_RUNNING) {
        j->traffic.sealed_ms = env_now_ms(j->env) - FAST_FILL_MS; /* it has not filled */
        segment_begin(j, 0);
        segment_put_manifest(j);
    }
}

/* Ends an active segment that was sized for more traffic or space, so that it can be carried or
 * packed, or for larger records, so that its directory can be freed. */
static void seal_oversized(struct journal *j)
{
    const struct segment *s = j->active;
    bool oversized = (s->allocated > j->planned_size || exceeds_index_memory(j, 1)) &&
                     j->head == NULL && journal_space(j);
    if (oversized || space_needs_seal(j)) {
        traffic_seal(j);
    }
}

void traffic_tick(struct journal *j)
{
    struct journal_traffic *t = &j->traffic;
    uint64_t now = env_now_ms(j->env);
    measure_tick(j, now);
    if (now - t->window_ms >= WINDOW_MS) {
        t->last_window_bytes = t->window_bytes;
        t->window_bytes = 0;
        t->window_ms = now;
        t->quiet = t->last_window_bytes < (uint64_t)BUSY_BYTES * (WINDOW_MS / 1000);
        if (t->quiet && !t->busy) {
            j->planned_size = min_u64(j->planned_size, wanted_size(j));
        }
    }
    t->quiet = t->quiet && !t->busy;
    if (t->quiet && j->served) {
        pool_release(j);
        spare_shrink(j);
        seal_oversized(j);
        segment_release_slack(j);
    } else if (j->served && (exceeds_index_memory(j, 1) || space_needs_seal(j))) {
        seal_oversized(j);
    }
}
