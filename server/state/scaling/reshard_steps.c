/* reshard_steps.c: see reshard_steps.h. */
#include "server/state/scaling/reshard_steps.h"

#include <stdlib.h>

#include "proto/base.h"

/* An open shard, compared with the wanted boundaries. */
struct shard_fit {
    const struct map_shard *shard;
    bool starts_unwanted;         /* its first key is a boundary that has to go */
    const struct hash128 *inside; /* the wanted boundaries after its first key */
    unsigned n_inside;
};

struct step_list {
    struct reshard_step_plan *steps;
    unsigned n, max;
};

static struct shard_fit *compare_with_goal(const struct reshard_goal *goal)
{
    struct shard_fit *fits = xcalloc(goal->n_open, sizeof *fits);
    const struct hash128 *next = goal->boundaries;
    const struct hash128 *end = next + goal->n_boundaries;
    for (unsigned i = 0; i < goal->n_open; i++) {
        const struct map_shard *s = goal->open[i];
        bool wanted = next < end && hash_compare(next, &s->first) == 0;
        next += wanted;
        fits[i] = (struct shard_fit){s, i > 0 && !wanted, next, 0};
        for (; next < end && hash_compare(next, &s->last) <= 0; next++) {
            fits[i].n_inside++;
        }
    }
    return fits;
}

static void add_merge(struct step_list *list, const struct shard_fit *upper)
{
    list->steps[list->n++] = (struct reshard_step_plan){
        .parents = {upper[-1].shard->shard, upper->shard->shard}, .n_parents = 2};
}

static uint32_t newer_parent(const struct reshard_step_plan *merge)
{
    return (uint32_t)max_u64(merge->parents[0], merge->parents[1]);
}

static int compare_oldest_first(const void *a, const void *b)
{
    return (newer_parent(a) > newer_parent(b)) - (newer_parent(a) < newer_parent(b));
}

static bool is_mergeable(const struct shard_fit *fit)
{
    return fit->n_inside == 0 && reshard_is_possible(fit->shard);
}

/* If not all merges fit into the list, the oldest shards go first. Merging the children of earlier
 * rounds instead would add a generation with every round. */
static void plan_merges(const struct shard_fit *fits, unsigned n, struct step_list *out)
{
    struct step_list all = {.steps = xcalloc(n, sizeof *all.steps)};
    for (unsigned i = 1; i < n; i++) {
        if (fits[i].starts_unwanted && is_mergeable(&fits[i - 1]) && is_mergeable(&fits[i])) {
            add_merge(&all, &fits[i++]);
        }
    }
    qsort(all.steps, all.n, sizeof *all.steps, compare_oldest_first);
    for (unsigned i = 0; i < all.n && out->n < out->max; i++) {
        out->steps[out->n++] = all.steps[i];
    }
    free(all.steps);
}

/* Each shard reserves the spares for all its splits before a later shard gets one. Otherwise the
 * spares could run out before any two parts are ready to be merged. */
static void plan_splits(const struct shard_fit *fits, unsigned n, unsigned spares,
                        struct step_list *out)
{
    for (unsigned i = 0; i < n && spares > 0 && out->n < out->max; i++) {
        const struct shard_fit *fit = &fits[i];
        if (fit->n_inside > 0 && reshard_is_possible(fit->shard)) {
            out->steps[out->n++] =
                (struct reshard_step_plan){.parents = {fit->shard->shard},
                                           .n_parents = 1,
                                           .at = fit->inside[(fit->n_inside - 1) / 2]};
        }
        spares -= (unsigned)min_u64(spares, fit->n_inside);
    }
}

/* Returns the most spare shards that a wave from the first shard has in use at once, and sets
 * *first to the shard at which it first has that many. */
static unsigned count_needed_spares(const struct shard_fit *fits, unsigned n, unsigned *first)
{
    int in_use = 0, most = 0;
    *first = 0;
    for (unsigned i = 0; i < n; i++) {
        in_use += (int)fits[i].n_inside;
        if (in_use > most) {
            most = in_use;
            *first = i;
        }
        in_use -= fits[i].starts_unwanted;
    }
    return (unsigned)most;
}

/* Pairs that the wave passes before it needs all spares would have to be split again first. */
static void plan_early_merges(const struct shard_fit *fits, unsigned n, struct step_list *out)
{
    unsigned first, needed = count_needed_spares(fits, n, &first);
    uint64_t count = min_u64(needed + n / RESHARD_SHARDS_PER_SPARE, out->max);
    for (unsigned i = n; i-- > 1 && out->n < count && (out->n == 0 || i > first + 1);) {
        if (fits[i].starts_unwanted) {
            add_merge(out, &fits[i--]);
        }
    }
}

static bool is_at_rest(const struct reshard_goal *goal)
{
    for (unsigned i = 0; i < goal->n_open; i++) {
        if (!reshard_is_possible(goal->open[i])) {
            return false;
        }
    }
    return true;
}

unsigned reshard_steps(const struct reshard_goal *goal, struct reshard_step_plan *out, unsigned max)
{
    struct shard_fit *fits = compare_with_goal(goal);
    struct step_list list = {.steps = out, .max = max};
    plan_merges(fits, goal->n_open, &list);
    plan_splits(fits, goal->n_open, goal->spare_shards, &list);
    if (list.n == 0 && is_at_rest(goal)) {
        plan_early_merges(fits, goal->n_open, &list);
    }
    free(fits);
    return list.n;
}
