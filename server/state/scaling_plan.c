/* scaling_plan.c: see scaling_plan.h. */
#include "server/state/scaling_plan.h"

#include <string.h>

#include "proto/base.h"

enum {
    /* Load from other keys that justifies splitting a shard with a hot key: normally, and while the
     * shard is throttling. Two splits isolate the key. */
    REST_PERMILLE = 300,
    REST_THROTTLED_PERMILLE = 20,
    /* At this multiple of its target, a stream has a shard for every key with this load. */
    SURPLUS_FACTOR = 8,
    HEAVY_KEY_PERMILLE = 1000 / (2 * SURPLUS_FACTOR),
    STEADY_KEY_MS = 120000,
    ABOVE_LIMIT_MS = 1500 /* observation time after which one full allowance is below the limit */
};

/* ---- capacity ---- */

static uint64_t shards_for(uint64_t load, uint64_t limit)
{
    return (load + limit - 1) / limit;
}

/* Returns the number of shards needed to carry a peak load. */
static uint64_t shards_for_peak(const struct write_limits *l, const struct scaling_peak *p)
{
    return max_u64(shards_for((uint64_t)p->kib_per_s << 10, l->bytes_per_s),
                   shards_for(p->records_per_s, l->records_per_s));
}

uint64_t scaling_warm_shards(struct write_limits limits, uint32_t mibps)
{
    return shards_for((uint64_t)mibps << 20, limits.bytes_per_s);
}

bool scaling_admits_partitions(const struct map_stream *s, uint32_t count, char err[ERR_MAX])
{
    uint32_t max = map_scaling_limits(s->scaling).max_shards;
    if (!s->on_demand || max == 0 || count <= max) {
        return true;
    }
    err_set(err, "stream %.64s cannot have %u partitions: raise its maximum of %u shards first",
            s->name, count, max);
    return false;
}

static uint64_t apply_maximum(const struct scaling_input *in, uint64_t count)
{
    return in->max_shards != 0 ? min_u64(count, in->max_shards) : count;
}

static uint64_t target_shard_count(const struct scaling_input *in)
{
    uint64_t count = max_u64(SCALING_SHARDS_MIN, scaling_warm_shards(in->limits, in->warm_mibps));
    count = max_u64(count, 2 * (uint64_t)in->demand.shards);
    for (unsigned i = 0; i < in->n_peaks; i++) {
        const struct scaling_peak *p = &in->peaks[i];
        if (p->day + SCALING_DAYS > in->today) {
            count = max_u64(count, 2 * shards_for_peak(&in->limits, p));
        }
    }
    return apply_maximum(in, count);
}

/* Returns the number of open shards once all reshards in progress finish. An undecided reshard
 * still lists its parents as open. */
static unsigned open_after_reshards(const struct scaling_input *in)
{
    unsigned n = in->n;
    for (unsigned i = 0; i < in->stream->n_reshards; i++) {
        const struct map_reshard *x = &in->stream->reshards[i];
        n += x->decided ? 0 : x->n_children - x->n_parents;
    }
    return n;
}

/* ---- splits ---- */

static bool can_reshard(const struct map_shard *s)
{
    return s->reshard == 0 && s->opened;
}

bool scaling_split_helps(const struct scaling_shard *x)
{
    bool throttled = x->full || x->throttled_ms > 0 || x->load_permille > 1000;
    return x->rest_permille >= (throttled ? REST_THROTTLED_PERMILLE : REST_PERMILLE) ||
           x->rest_permille * 100 >= (uint64_t)x->load_permille * (100 - SCALING_KEY_PERCENT);
}

static bool is_near_limit(const struct scaling_shard *x)
{
    return x->observed_ms >= SCALING_HOT_MS && x->load_permille > SCALING_HOT_PERCENT * 10;
}

/* Returns true if the shard is using up its saved allowance, so that it will soon throttle. */
static bool is_above_limit(const struct write_limits *l, const struct scaling_shard *x)
{
    return x->throttled_ms == 0 && x->observed_ms >= ABOVE_LIMIT_MS &&
           (x->accepted_bytes_per_s > l->bytes_per_s ||
            x->accepted_records_per_s > l->records_per_s);
}

static bool needs_split(const struct scaling_input *in, const struct scaling_shard *x)
{
    const struct scaling_demand *d = &in->demand;
    bool throttled = x->full || (d->split_after_ms != 0 && x->throttled_ms >= d->split_after_ms);
    bool hot = d->backlog ? is_above_limit(&in->limits, x) : is_near_limit(x);
    return (throttled || hot) && scaling_split_helps(x);
}

/* A hot key that keeps changing, such as a timestamp, would split one shard after another without
 * end. So a stream that is far above its target splits only for a heavy key that stays. */
static bool may_be_passing_key(const struct scaling_input *in, const struct scaling_plan *plan,
                               const struct scaling_shard *x)
{
    return in->n >= SURPLUS_FACTOR * plan->wanted &&
           x->load_permille >= x->rest_permille + HEAVY_KEY_PERMILLE &&
           !(x->full && x->throttled_ms >= STEADY_KEY_MS);
}

bool scaling_held_by_key(const struct scaling_shard *x)
{
    return (x->full || is_near_limit(x)) && x->key_permille > SCALING_KEY_PERCENT * 10 &&
           !scaling_split_helps(x);
}

/* Sets *at to the split point: the load's median key if useful, otherwise the middle of the range.
 * Returns false if the range is a single key. */
static bool find_split_point(const struct scaling_shard *x, struct hash128 *at)
{
    const struct map_shard *s = x->shard;
    if (hash_compare(&s->first, &s->last) == 0) {
        return false;
    }
    *at = x->half;
    if (!scaling_split_helps(x) || hash_compare(at, &s->first) <= 0 ||
        hash_compare(at, &s->last) > 0) {
        hash_middle(&s->first, &s->last, at);
    }
    return true;
}

static bool already_planned(const struct scaling_plan *out, const struct map_shard *s)
{
    for (unsigned i = 0; i < out->n_steps; i++) {
        const struct reshard_step_plan *p = &out->steps[i].plan;
        if (p->parents[0] == s->shard || (p->n_parents == 2 && p->parents[1] == s->shard)) {
            return true;
        }
    }
    return false;
}

static void range_width(const struct map_shard *s, struct hash128 *out)
{
    int borrow = 0;
    for (int i = 15; i >= 0; i--) {
        int d = s->last.b[i] - s->first.b[i] - borrow;
        borrow = d < 0;
        out->b[i] = (uint8_t)(d & 0xff);
    }
}

/* Returns true if a should be split before b: it has more load, or equal load and a wider range. */
static bool splits_before(const struct scaling_shard *a, const struct scaling_shard *b)
{
    uint32_t of_a = scaling_split_helps(a) ? a->load_permille : 0;
    uint32_t of_b = scaling_split_helps(b) ? b->load_permille : 0;
    struct hash128 width_a;
    struct hash128 width_b;
    range_width(a->shard, &width_a);
    range_width(b->shard, &width_b);
    return of_a != of_b ? of_a > of_b : hash_compare(&width_a, &width_b) > 0;
}

static const struct scaling_shard *next_to_split(const struct scaling_input *in,
                                                 const struct scaling_plan *out, bool hot_only)
{
    const struct scaling_shard *best = NULL;
    for (unsigned i = 0; i < in->n; i++) {
        const struct scaling_shard *x = &in->shards[i];
        struct hash128 at;
        if (can_reshard(x->shard) && !already_planned(out, x->shard) && find_split_point(x, &at) &&
            (!hot_only || (needs_split(in, x) && !may_be_passing_key(in, out, x))) &&
            (best == NULL || splits_before(x, best))) {
            best = x;
        }
    }
    return best;
}

static void plan_splits(const struct scaling_input *in, struct scaling_plan *out, uint64_t up_to,
                        bool hot_only)
{
    unsigned n = open_after_reshards(in);
    while (out->n_steps < SCALING_STEPS_MAX && n + out->n_steps < up_to) {
        const struct scaling_shard *x = next_to_split(in, out, hot_only);
        if (x == NULL) {
            return;
        }
        struct scaling_step *step = &out->steps[out->n_steps];
        *step = (struct scaling_step){.plan = {.parents = {x->shard->shard}, .n_parents = 1},
                                      .reason = hot_only ? SCALING_HOT_SHARD : SCALING_CAPACITY};
        find_split_point(x, &step->plan.at);
        out->n_steps++;
    }
}

/* ---- merges ---- */

/* If the load has returned after earlier merges, the cool-down outlasts its period. */
static bool is_cool_down_over(const struct scaling_input *in, uint64_t elapsed_ms)
{
    uint64_t period_ms = in->period_ms;
    return elapsed_ms * in->scale >= SCALING_COOL_MS &&
           (period_ms * in->scale > SCALING_PERIOD_MAX_MS || elapsed_ms >= period_ms * 3 / 2);
}

static bool is_cold(const struct scaling_input *in, const struct scaling_shard *x)
{
    bool observed = x->known && is_cool_down_over(in, x->observed_ms);
    return observed && (x->busy_ago_ms == 0 || is_cool_down_over(in, x->busy_ago_ms));
}

static void plan_merges(const struct scaling_input *in, struct scaling_plan *out)
{
    unsigned n = open_after_reshards(in);
    bool forced = n > apply_maximum(in, n);
    if (!forced && !is_cool_down_over(in, in->since_split_ms)) {
        return;
    }
    unsigned down_to = forced ? in->max_shards : out->wanted;
    while (out->n_steps < SCALING_STEPS_MAX && n > down_to + out->n_steps &&
           in->closed + 2 * (out->n_steps + 1) <= in->closed_max) {
        uint32_t least = forced ? UINT32_MAX : SCALING_COLD_PERCENT * 10;
        const struct scaling_shard *best = NULL;
        for (unsigned i = 0; i + 1 < in->n; i++) {
            const struct scaling_shard *a = &in->shards[i];
            const struct scaling_shard *b = &in->shards[i + 1];
            uint32_t load = a->load_permille + b->load_permille;
            if (load < least && can_reshard(a->shard) && can_reshard(b->shard) &&
                (forced || (is_cold(in, a) && is_cold(in, b))) && !already_planned(out, a->shard) &&
                !already_planned(out, b->shard)) {
                least = load;
                best = a;
            }
        }
        if (best == NULL) {
            return;
        }
        out->steps[out->n_steps++] = (struct scaling_step){
            .plan = {.parents = {best[0].shard->shard, best[1].shard->shard}, .n_parents = 2},
            .reason = forced ? SCALING_MAXIMUM : SCALING_COLD};
    }
}

void scaling_plan(const struct scaling_input *in, struct scaling_plan *out)
{
    memset(out, 0, sizeof *out);
    uint64_t shards = target_shard_count(in);
    out->capacity = shards * in->limits.bytes_per_s;
    out->wanted = (uint32_t)min_u64(shards, in->shards_max);
    for (unsigned i = 0; i < in->n; i++) {
        out->hot_keys += scaling_held_by_key(&in->shards[i]);
    }
    if (in->splits_paused) {
        uint64_t warm = scaling_warm_shards(in->limits, in->warm_mibps);
        plan_splits(in, out, min_u64(warm, out->wanted), false);
    } else {
        plan_splits(in, out, apply_maximum(in, in->shards_max), true);
        plan_splits(in, out, out->wanted, false);
    }
    if (out->n_steps == 0 && !in->merges_paused) {
        plan_merges(in, out);
    }
}
