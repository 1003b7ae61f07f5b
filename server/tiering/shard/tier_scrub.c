/* tier_scrub.c: a leader checks that the store still has the shard's released records.
 *
 * A pass reads the index of each extent, and the pages above it, from the store again. The cache
 * logs and counts a missing or damaged object as it does for a reader. A lane checks one extent at
 * a time, and its shards take turns. */
#include "proto/base.h"
#include "server/tiering/shard/tier_impl.h"

enum {
    REQUESTS_PER_S = 2, /* of a node */
    PASS_HOURS = 24,
    OUTAGE_PAUSE_MS = 30000
};

void tier_scrub_stop(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    tier_waiter_cancel(&x->waiter);
    if (x->queued) {
        TAILQ_REMOVE(&s->lane->tier->scrubs, s->tier, scrub.queue);
        x->queued = false;
    }
}

static void enqueue(struct shard *s)
{
    TAILQ_INSERT_TAIL(&s->lane->tier->scrubs, s->tier, scrub.queue);
    s->tier->scrub.queued = true;
}

/* Moves past expired records, and wraps around. Returns false if the pass is complete. */
static bool find_next_offset(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    uint64_t first = s->state.first, released = s->state.manifest.released;
    if (max_u64(x->next, first) >= min_u64(x->end, released)) {
        x->next = 0;
        x->end = x->wrapped_end;
        x->wrapped_end = 0;
    }
    x->next = max_u64(x->next, first);
    return x->next < min_u64(x->end, released);
}

/* Checks the extent at the shard's position, and sends the shard to the back of the queue. */
static void check_extent(struct tier_waiter *w)
{
    struct shard_tier *t = container_of(w, struct shard_tier, scrub.waiter);
    struct shard_scrub *x = &t->scrub;
    struct shard *s = t->shard;
    struct lane *l = s->lane;
    if (!find_next_offset(s)) {
        tier_scrub_stop(s);
        return;
    }
    struct tier_path path;
    enum tier_status status = tier_locate(s, x->next, x->began_ms, w, &path);
    if (status == TIER_READY) {
        status = tier_cache_meta(s, &path.ref, x->began_ms, w, &path.meta);
    }
    uint64_t now = env_now_ms(l->env);
    if (status == TIER_WAITS) {
        uint64_t interval_ms = 1000000 / max_u64(lane_part(l, 1000 * (uint64_t)REQUESTS_PER_S), 1);
        l->tier->scrub_at_ms = max_u64(l->tier->scrub_at_ms, now) + interval_ms;
        return;
    }
    if (status == TIER_FAILED && t->code != SLUICE_E_CORRUPT) {
        l->tier->scrub_at_ms = now + OUTAGE_PAUSE_MS;
    } else {
        l->metrics.store_scrubbed_total++;
        x->next = path.end;
        if (status == TIER_FAILED) { /* an early pass keeps the alert firing until the repair */
            x->due_ms = now + tier_hour_ms(l) / 2;
        }
    }
    tier_scrub_stop(s);
    enqueue(s);
}

/* The position is only in memory. Starting at random keeps frequent restarts from checking the same
 * extents each time. */
static void begin_pass(struct shard *s)
{
    struct shard_scrub *x = &s->tier->scrub;
    struct env *env = s->lane->env;
    x->began_ms = env_now_ms(env);
    x->due_ms = x->began_ms + PASS_HOURS * tier_hour_ms(s->lane);
    x->end = s->state.manifest.released;
    x->next = x->wrapped_end = s->state.first + env_random_below(env, x->end - s->state.first);
    x->waiter.wake = check_extent;
}

void tier_scrub_review(struct shard *s)
{
    struct shard_scrub *x = &shard_tier(s)->scrub;
    if (!x->queued && s->state.first < s->state.manifest.released) {
        if (x->end == 0 && env_now_ms(s->lane->env) >= x->due_ms) {
            begin_pass(s);
        }
        if (x->end != 0) {
            enqueue(s);
        }
    }
    s->lane->metrics.store_shards_scrubbing += x->queued;
}

void tier_scrub_step(struct lane_tier *t)
{
    struct shard_tier *next = TAILQ_FIRST(&t->scrubs);
    if (next != NULL && !next->scrub.waiter.waiting && env_now_ms(t->lane->env) >= t->scrub_at_ms) {
        check_extent(&next->scrub.waiter);
    }
}
