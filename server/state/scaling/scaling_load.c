/* scaling_load.c: see scaling_load.h. */
#include "server/state/scaling/scaling_load.h"

#include <math.h>

#include "proto/util/lower_bound.h"
#include "server/state/scaling/hash_position.h"

#define WEIGHT_STEPS ((size_t)1 << 40) /* the resolution of the heaviest part's weight */
#define NEARLY_RIGHT 0.05              /* of a balanced shard's weight */

uint32_t scaling_load_demand(const struct scaling_shard *x, struct write_limits limits)
{
    if (x->overload_permille == 0) {
        return (uint32_t)min_u64(max_u64(x->accepted_bytes_per_s * 1000 / limits.bytes_per_s,
                                         x->accepted_records_per_s * 1000 / limits.records_per_s),
                                 SCALING_LIMIT_PERMILLE);
    }
    if (x->throttling) {
        return SCALING_LIMIT_PERMILLE;
    }
    uint64_t key = (uint64_t)x->overload_permille * x->key_permille / 1000;
    return (uint32_t)(x->overload_permille - key + min_u64(key, SCALING_LIMIT_PERMILLE));
}

double scaling_load_width(const struct scaling_shard *x)
{
    return ldexp((double)(hash_to_position(&x->shard->last) - hash_to_position(&x->shard->first)),
                 -128);
}

static struct hash128 clamp_split_point(const struct map_shard *s, hash_position at)
{
    hash_position first = hash_to_position(&s->first), last = hash_to_position(&s->last);
    return hash_at_position(at >= last || first == last ? last : at > first ? at : first + 1);
}

struct hash128 scaling_load_cut(const struct scaling_shard *x, double share)
{
    double parts = share * (x->n_cuts + 1);
    unsigned part = (unsigned)fmin(parts, x->n_cuts);
    hash_position from = hash_to_position(part > 0 ? &x->cuts[part - 1] : &x->shard->first);
    hash_position to = hash_to_position(part < x->n_cuts ? &x->cuts[part] : &x->shard->last);
    hash_position span = to > from ? to - from : 0;
    uint64_t fraction = (uint64_t)ldexp(parts - part, 32);
    return clamp_split_point(x->shard, from + (span >> 32) * fraction);
}

struct hash128 scaling_load_cut_by_width(const struct scaling_shard *x, unsigned part,
                                         unsigned parts)
{
    hash_position first = hash_to_position(&x->shard->first);
    hash_position span = hash_to_position(&x->shard->last) - first;
    return clamp_split_point(x->shard,
                             first + span / parts * part + (span % parts + 1) * part / parts);
}

/* Returns the parts that a shard needs so that none is heavier than `heaviest`. */
static unsigned count_parts(double weight, double heaviest, unsigned least, unsigned more_max)
{
    return (unsigned)fmin(fmax(ceil(weight / heaviest), least), (double)least + more_max);
}

static uint64_t count_all_parts(const double *weights, const unsigned *least, unsigned n,
                                double heaviest, unsigned more_max)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < n; i++) {
        sum += count_parts(weights[i], heaviest, least[i], more_max);
    }
    return sum;
}

void scaling_load_apportion(const double *weights, unsigned *parts, unsigned n, uint64_t total,
                            unsigned more_max)
{
    double step = 0;
    for (unsigned i = 0; i < n; i++) {
        step = fmax(step, weights[i] / (double)WEIGHT_STEPS);
    }
    if (step == 0 || count_all_parts(weights, parts, n, INFINITY, more_max) >= total) {
        return;
    }
    size_t steps = 1 + LOWER_BOUND(k, WEIGHT_STEPS,
                                   count_all_parts(weights, parts, n, step * (double)(k + 1),
                                                   more_max) > total);
    double heaviest = step * (double)steps;
    uint64_t left = total - count_all_parts(weights, parts, n, heaviest, more_max);
    /* The parts that are left go to shards whose parts are equally heavy. */
    for (unsigned i = 0; i < n; i++) {
        unsigned count = count_parts(weights[i], heaviest, parts[i], more_max);
        bool tied = left > 0 && steps > 1 &&
                    count_parts(weights[i], heaviest - step, parts[i], more_max) > count;
        left -= tied;
        parts[i] = count + tied;
    }
}

static double sum_weights(const double *weights, unsigned n)
{
    double sum = 0;
    for (unsigned i = 0; i < n; i++) {
        sum += weights[i];
    }
    return sum;
}

void scaling_load_group(const double *weights, unsigned n, unsigned count, bool *joined)
{
    double left = sum_weights(weights, n), group = 0;
    for (unsigned i = 0; i < n; i++) {
        /* `count` and `left` include the current group. */
        bool is_full = group + weights[i] / 2 > left / count;
        joined[i] = i > 0 && (count == 1 || (!is_full && n - i >= count));
        if (i > 0 && !joined[i]) {
            left -= group;
            group = 0;
            count--;
        }
        group += weights[i];
    }
}

unsigned scaling_load_balance(const struct scaling_shard *shards, const double *weights, unsigned n,
                              struct hash128 *out)
{
    double each = sum_weights(weights, n) / n, before = 0;
    unsigned found = 0, i = 0;
    for (unsigned k = 1; k < n; k++) {
        for (; i + 1 < n && before + weights[i] < each * (k + NEARLY_RIGHT); i++) {
            before += weights[i];
        }
        double into = each * k - before;
        struct hash128 at = into <= each * NEARLY_RIGHT
                                ? shards[i].shard->first
                                : scaling_load_cut(&shards[i], fmin(into / weights[i], 1));
        if (hash_compare(&at, found > 0 ? &out[found - 1] : &shards[0].shard->first) > 0) {
            out[found++] = at;
        }
    }
    return found;
}
