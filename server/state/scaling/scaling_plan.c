/* scaling_plan.c: see scaling_plan.h. */
#include "server/state/scaling/scaling_plan.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/state/controller_entry.h"
#include "server/state/map/partition_chains.h"
#include "server/state/reshard_plan.h"

enum {
    COLD_PERMILLE = 500,  /* neighbors with less load than this together are cold */
    LIGHT_PERMILLE = 700, /* a merge or a move in favor of an overloaded shard aims below this */
    /* Load from other keys that justifies splitting a shard with a hot key: normally, and if the
     * shard is about to throttle. Two splits isolate the key. */
    REST_PERMILLE = 300,
    REST_URGENT_PERMILLE = 1,
    SATURATED_MAX_PERMILLE = 1500, /* more load of a throttling shard may be retries */
    URGENT_S = 20,                 /* covers a split during which the controller's leader fails */
    MOVE_AFTER_S = 60,          /* the overload at which a stream at its maximum moves boundaries */
    SURPLUS_PARTS = 16,         /* the measured demand may vary by one such part without a change */
    PERIOD_MAX_MS = 3 * 3600000 /* bursts that are further apart are unrelated */
};
/* A move has to take this much off the overloaded shard, and have a shard with this much unused
 * capacity. Smaller differences may be errors of the samples. */
#define MOVE_GAIN 0.1
#define MOVE_UNUSED_PERMILLE 150

/* A plan that is being made. The arrays have an element for each open shard. */
struct scaling_draft {
    const struct scaling_input *in;
    uint32_t shards_max; /* the lower of the stream's maximum and its quota */
    double *weights;
    unsigned *parts; /* into how many shards it should be divided in the end */
    bool *joined;    /* it should be merged with the previous shard */
    struct hash128 *boundaries;
    unsigned n_boundaries;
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

/* Returns the shards that the stream gets regardless of its load, without delay. */
static uint64_t count_promised_shards(const struct scaling_input *in)
{
    return max_u64(in->splits_paused ? 0 : SCALING_SHARDS_MIN,
                   scaling_warm_shards(in->limits, in->warm_mibps));
}

static uint64_t count_capacity_shards(const struct scaling_input *in, uint32_t demand)
{
    uint64_t count = max_u64(max_u64(SCALING_SHARDS_MIN, count_promised_shards(in)), 2ull * demand);
    for (unsigned i = 0; i < in->n_peaks; i++) {
        const struct scaling_peak *p = &in->peaks[i];
        if (p->day + SCALING_DAYS > in->today) {
            count = max_u64(count, 2 * shards_for_peak(&in->limits, p));
        }
    }
    return count;
}

uint32_t scaling_current_demand(const struct scaling_input *in)
{
    uint64_t permille = 0;
    for (unsigned i = 0; i < in->n; i++) {
        permille += scaling_load_demand(&in->shards[i], in->limits);
    }
    return (uint32_t)min_u64(shards_for(permille, SCALING_LIMIT_PERMILLE), STREAM_SHARDS_MAX);
}

bool scaling_is_cool_down_over(const struct scaling_input *in, uint64_t elapsed_ms)
{
    uint64_t period_ms = in->period_ms;
    return elapsed_ms * in->scale >= SCALING_COOL_MS &&
           (period_ms * in->scale > PERIOD_MAX_MS || elapsed_ms >= period_ms * 3 / 2);
}

/* ---- single shards ---- */

/* Returns true if the shard's saved capacity is about to run out. */
static bool is_urgent(const struct scaling_input *in, const struct scaling_shard *x)
{
    uint64_t load = max_u64(max_u64(x->overload_permille, x->load_permille), 1000);
    return x->overload_permille != 0 &&
           (x->throttling || x->overload_s + URGENT_S * (load - 1000) / 1000 + 1 >= in->saved_s);
}

/* Returns false if most of the shard's load is one key's or Kafka's, and the rest is small. */
static bool is_divisible(const struct scaling_shard *x, bool urgent)
{
    return x->rest_permille >= (urgent ? REST_URGENT_PERMILLE : REST_PERMILLE) ||
           x->rest_permille * 2ull > x->load_permille;
}

static bool needs_split(const struct scaling_input *in, const struct scaling_shard *x)
{
    return x->overload_permille != 0 && is_divisible(x, is_urgent(in, x));
}

bool scaling_held_by_key(const struct scaling_shard *x)
{
    return (x->overload_permille != 0 || x->load_permille > LIGHT_PERMILLE) &&
           x->key_permille > SCALING_KEY_PERMILLE && !is_divisible(x, x->throttling);
}

/* Returns true if consumers have had time to follow the reshard that created the shard, or if it
 * cannot wait any longer. */
static bool is_due(const struct scaling_input *in, const struct scaling_shard *x)
{
    return x->shard->n_parents == 0 || x->observed_ms * in->scale >= SCALING_SPACING_MS ||
           is_urgent(in, x);
}

static bool has_one_key(const struct scaling_shard *x)
{
    return hash_compare(&x->shard->first, &x->shard->last) == 0;
}

static double divisible_load(const struct scaling_input *in, const struct scaling_shard *x)
{
    return is_divisible(x, false) ? scaling_load_demand(x, in->limits) : 0;
}

/* Sets the weights to the loads that the shards would have if `count` shards were half full. The
 * load that is missing for that is taken to be spread evenly over the hash keys. */
static void weigh_shards(struct scaling_draft *d, uint64_t count)
{
    const struct scaling_input *in = d->in;
    double missing = (double)count * SCALING_LIMIT_PERMILLE / 2;
    for (unsigned i = 0; i < in->n; i++) {
        d->weights[i] = divisible_load(in, &in->shards[i]);
        missing -= d->weights[i];
    }
    for (unsigned i = 0; i < in->n; i++) {
        d->weights[i] += fmax(missing, 1) * scaling_load_width(&in->shards[i]);
    }
}

/* ---- splits ---- */

/* Divides the shards into at most shards_max parts: first the overloaded ones in two, and then all
 * by their weights, until there are `count` parts. Returns the number of overloaded shards. */
static unsigned apportion_parts(struct scaling_draft *d, uint64_t count)
{
    const struct scaling_input *in = d->in;
    unsigned overloaded = 0;
    for (unsigned i = 0; i < in->n; i++) {
        const struct scaling_shard *x = &in->shards[i];
        bool splits = !in->splits_paused && needs_split(in, x);
        d->parts[i] = 1;
        d->weights[i] = splits ? fmax(x->overload_permille, x->load_permille) : 0;
        overloaded += splits;
    }
    if (overloaded > 0) {
        scaling_load_apportion(d->weights, d->parts, in->n, d->shards_max, 1);
    }
    weigh_shards(d, count);
    scaling_load_apportion(d->weights, d->parts, in->n, count, STREAM_SHARDS_MAX);
    return overloaded;
}

/* Only the next generation's boundary is chosen, because its children measure the load better. A
 * load is halved, so that the saved capacity of both children lasts equally long if it rises. */
static struct hash128 choose_split_point(const struct scaling_draft *d, unsigned i)
{
    const struct scaling_shard *x = &d->in->shards[i];
    bool by_load = needs_split(d->in, x) || 2 * divisible_load(d->in, x) >= d->weights[i];
    unsigned parts = by_load ? 2 : d->parts[i];
    return by_load && x->n_cuts > 0 ? scaling_load_cut(x, 0.5)
                                    : scaling_load_cut_by_width(x, parts / 2, parts);
}

static void list_boundaries(struct scaling_draft *d, bool spaced)
{
    for (unsigned i = 0; i < d->in->n; i++) {
        const struct scaling_shard *x = &d->in->shards[i];
        if (i > 0 && !d->joined[i]) {
            d->boundaries[d->n_boundaries++] = x->shard->first;
        }
        bool merges = d->joined[i] || (i + 1 < d->in->n && d->joined[i + 1]);
        if (d->parts[i] > 1 && !merges && !has_one_key(x) && reshard_is_possible(x->shard) &&
            (!spaced || is_due(d->in, x))) {
            d->boundaries[d->n_boundaries++] = choose_split_point(d, i);
        }
    }
}

/* ---- merges and moves ---- */

static bool is_cold(const struct scaling_input *in, const struct scaling_shard *x)
{
    return x->known && scaling_is_cool_down_over(in, x->observed_ms);
}

static void join_cold_shards(struct scaling_draft *d, uint32_t count)
{
    const struct scaling_input *in = d->in;
    weigh_shards(d, count);
    for (unsigned i = 0; i < in->n; i++) {
        d->weights[i] = fmax(d->weights[i], scaling_load_demand(&in->shards[i], in->limits));
    }
    scaling_load_group(d->weights, in->n, count, d->joined);
    for (unsigned i = 1; i < in->n; i++) {
        const struct scaling_shard *a = &in->shards[i - 1], *b = &in->shards[i];
        d->joined[i] = d->joined[i] && is_cold(in, a) && is_cold(in, b) &&
                       a->load_permille + b->load_permille < COLD_PERMILLE;
    }
}

/* The load of a younger shard may be a single burst. */
static bool is_measured(const struct scaling_shard *x)
{
    return x->known && x->observed_ms >= OVERLOAD_LASTING_S * 1000ull;
}

static bool can_join(const struct scaling_draft *d, unsigned i)
{
    const struct scaling_shard *x = &d->in->shards[i];
    return is_measured(x) && x->overload_permille == 0 && !d->joined[i] &&
           (i + 1 == d->in->n || !d->joined[i + 1]);
}

/* Joins up to `count` of the lightest pairs. Returns false if there is none. */
static bool join_light_shards(struct scaling_draft *d, unsigned count)
{
    const struct scaling_shard *shards = d->in->shards;
    for (unsigned found = 0; found < min_u64(count, SCALING_STEPS_MAX); found++) {
        unsigned best = 0, least = LIGHT_PERMILLE;
        for (unsigned i = 1; i < d->in->n; i++) {
            unsigned load = shards[i - 1].load_permille + shards[i].load_permille;
            if (load < least && can_join(d, i - 1) && can_join(d, i)) {
                least = load;
                best = i;
            }
        }
        if (best == 0) {
            return found > 0;
        }
        d->joined[best] = true;
    }
    return true;
}

/* Returns true if the boundaries of a stream at its maximum should change for this shard. The
 * other shards' averages have caught up with a new load by then. */
static bool needs_relief(const struct scaling_input *in, const struct scaling_shard *x)
{
    return needs_split(in, x) && is_measured(x) && is_due(in, x) &&
           (is_urgent(in, x) || (uint64_t)x->overload_s * in->scale >= MOVE_AFTER_S);
}

/* Returns the shard's weight in a move, or a negative one if its boundaries should stay. */
static double weigh_for_move(const struct scaling_input *in, const struct scaling_shard *x)
{
    bool is_fixed = !is_measured(x) || (x->load_permille > COLD_PERMILLE &&
                                        x->rest_permille * 2ull <= x->load_permille);
    if (is_fixed) {
        return -1;
    }
    bool saturated = x->throttling && x->overload_permille != 0;
    return saturated ? fmin(fmax(x->load_permille, SCALING_LIMIT_PERMILLE), SATURATED_MAX_PERMILLE)
                     : scaling_load_demand(x, in->limits);
}

/* Balances the fewest shards around shard `hot` that can share its load. Returns false, without a
 * change, if that would gain little. */
static bool balance_neighbors(struct scaling_draft *d, unsigned hot)
{
    const struct scaling_input *in = d->in;
    const double *w = d->weights;
    unsigned from = hot, to = hot + 1;
    double sum = w[hot], least = w[hot];
    while (sum > (double)(to - from) * LIGHT_PERMILLE) {
        bool lower = from > 0 && w[from - 1] >= 0, upper = to < in->n && w[to] >= 0;
        if (!lower && !upper) {
            break;
        }
        double added = lower && (!upper || w[from - 1] <= w[to]) ? w[--from] : w[to++];
        sum += added;
        least = fmin(least, added);
    }
    if (sum / (to - from) > w[hot] * (1 - MOVE_GAIN) ||
        least > SCALING_LIMIT_PERMILLE - MOVE_UNUSED_PERMILLE) {
        return false;
    }
    for (unsigned i = 1; i <= from; i++) {
        d->boundaries[d->n_boundaries++] = in->shards[i].shard->first;
    }
    d->n_boundaries += scaling_load_balance(in->shards + from, w + from, to - from,
                                            d->boundaries + d->n_boundaries);
    for (unsigned i = to; i < in->n; i++) {
        d->boundaries[d->n_boundaries++] = in->shards[i].shard->first;
    }
    return true;
}

/* Makes room for the overloaded shards of a stream at its maximum. Returns true if it has listed
 * the boundaries of a move. */
static bool relieve_at_maximum(struct scaling_draft *d)
{
    const struct scaling_input *in = d->in;
    unsigned waiting = 0, hot = 0;
    double heaviest = 0;
    for (unsigned i = 0; i < in->n; i++) {
        d->weights[i] = weigh_for_move(in, &in->shards[i]);
        if (needs_relief(in, &in->shards[i])) {
            waiting++;
            hot = d->weights[i] > heaviest ? i : hot;
            heaviest = fmax(heaviest, d->weights[i]);
        }
    }
    return waiting > 0 && !join_light_shards(d, waiting) && heaviest > 0 &&
           balance_neighbors(d, hot);
}

/* ---- the plan ---- */

static unsigned count_due_splits(const struct scaling_input *in)
{
    unsigned n = 0;
    for (unsigned i = 0; i < in->n; i++) {
        n += needs_split(in, &in->shards[i]) && is_due(in, &in->shards[i]);
    }
    return n;
}

/* Lists the wanted boundaries. Returns true if they are a move, and sets *reason to that of the
 * merges. */
static bool choose_boundaries(struct scaling_draft *d, uint32_t wanted, enum scaling_reason *reason)
{
    const struct scaling_input *in = d->in;
    bool may_merge = !in->merges_paused && in->stream->n_reshards == 0;
    if (may_merge && in->n > apply_maximum(in, in->n)) {
        *reason = SCALING_MAXIMUM;
        weigh_shards(d, in->max_shards);
        scaling_load_group(d->weights, in->n, in->max_shards, d->joined);
        list_boundaries(d, false);
        return true;
    }
    may_merge = may_merge && !in->splits_paused;
    /* The capacity outlasts the demand, but splits end with it. */
    uint32_t current = scaling_current_demand(in);
    uint32_t demand = current + current / SURPLUS_PARTS >= in->demand ? in->demand : current;
    uint64_t promised = min_u64(count_promised_shards(in), d->shards_max);
    uint64_t count =
        in->splits_paused ? promised : min_u64(count_capacity_shards(in, demand), d->shards_max);
    unsigned overloaded = apportion_parts(d, count);
    *reason = SCALING_COLD;
    /* At a quota, the shard that a merge frees might not be available for the split. */
    if (may_merge && overloaded > 0 && in->n == in->max_shards && in->n < in->shards_max) {
        if (relieve_at_maximum(d)) {
            *reason = SCALING_HOT_SHARD;
            return true;
        }
    } else if (may_merge && overloaded > 0 && in->n >= wanted + max_u64(wanted / 4, 2)) {
        /* A hot key that keeps changing would otherwise add shards without end. */
        join_light_shards(d, count_due_splits(in));
    } else if (may_merge && overloaded == 0 && in->n > wanted + wanted / SURPLUS_PARTS &&
               scaling_is_cool_down_over(in, in->since_split_ms)) {
        join_cold_shards(d, wanted);
    }
    list_boundaries(d, in->n >= promised);
    return false;
}

static unsigned count_spare_shards(const struct scaling_draft *d)
{
    const struct scaling_input *in = d->in;
    uint64_t open = in->n + reshard_pending_splits(in->stream);
    uint64_t spare = d->shards_max - min_u64(open, d->shards_max);
    return (unsigned)min_u64(spare, partition_chains_splits_allowed(in->stream, d->shards_max));
}

static const struct scaling_shard *find_shard(const struct scaling_input *in, uint32_t number)
{
    const struct scaling_shard *x = in->shards;
    while (x->shard->shard != number) {
        x++;
    }
    return x;
}

static void plan_steps(const struct scaling_draft *d, bool is_move, enum scaling_reason reason,
                       struct scaling_plan *out)
{
    const struct scaling_input *in = d->in;
    const struct map_shard **open = xcalloc(in->n, sizeof(void *));
    for (unsigned i = 0; i < in->n; i++) {
        open[i] = in->shards[i].shard;
    }
    const struct reshard_goal goal = {open, in->n, d->boundaries, d->n_boundaries,
                                      count_spare_shards(d)};
    struct reshard_step_plan steps[SCALING_STEPS_MAX];
    unsigned n = reshard_steps(&goal, steps, SCALING_STEPS_MAX), closed = in->closed;
    for (unsigned i = 0; i < n; i++) {
        if (steps[i].n_parents == 1) {
            bool hot = is_move || needs_split(in, find_shard(in, steps[i].parents[0]));
            out->steps[out->n_steps++] =
                (struct scaling_step){steps[i], hot ? SCALING_HOT_SHARD : SCALING_CAPACITY};
        } else if (closed + 2 <= in->closed_max) {
            closed += 2;
            out->steps[out->n_steps++] = (struct scaling_step){steps[i], reason};
        }
    }
    free(open);
}

void scaling_plan(const struct scaling_input *in, struct scaling_plan *out)
{
    uint64_t needed = count_capacity_shards(in, in->demand), shards = apply_maximum(in, needed);
    *out = (struct scaling_plan){.capacity = shards * in->limits.bytes_per_s,
                                 .needed = (uint32_t)min_u64(needed, UINT32_MAX),
                                 .wanted = (uint32_t)min_u64(shards, in->shards_max)};
    struct scaling_draft d = {.in = in,
                              .shards_max = (uint32_t)apply_maximum(in, in->shards_max),
                              .weights = xcalloc(in->n, sizeof *d.weights),
                              .parts = xcalloc(in->n, sizeof *d.parts),
                              .joined = xcalloc(in->n, sizeof *d.joined),
                              .boundaries =
                                  xcalloc(max_u64(2ull * in->n, in->move.n), sizeof *d.boundaries)};
    enum scaling_reason reason = in->move.reason;
    bool is_move = in->move.boundaries != NULL && in->move.shards_max == d.shards_max &&
                   !in->merges_paused && (!in->splits_paused || reason == SCALING_MAXIMUM);
    if (is_move) {
        d.n_boundaries = in->move.n;
        memcpy(d.boundaries, in->move.boundaries, in->move.n * sizeof *d.boundaries);
    } else {
        is_move = choose_boundaries(&d, out->wanted, &reason);
    }
    plan_steps(&d, is_move, reason, out);
    if (is_move && out->n_steps + in->stream->n_reshards > 0) {
        out->move = (struct scaling_move){d.boundaries, d.n_boundaries, d.shards_max, reason};
    } else {
        free(d.boundaries);
    }
    free(d.weights);
    free(d.parts);
    free(d.joined);
}
