/* reshard_steps.h: plans the splits and merges that lead from a stream's boundaries to the wanted
 * ones. A boundary is the first hash key of a shard other than the first. No I/O.
 *
 * Every step adds a wanted boundary or removes an unwanted one, so every plan ends. A shard is
 * split before its parts are merged with their neighbors. No shard on the way is then wider than an
 * old or a wanted one, and the generations are as few as binary steps allow.
 *
 * That order needs spare shards. If there are few, the work moves through the hash keys as a wave,
 * which takes more rounds but no more generations. If there are none, pairs at the far end are
 * merged first, and are wider than wanted until the wave reaches them. */
#ifndef SLUICE_RESHARD_STEPS_H
#define SLUICE_RESHARD_STEPS_H

#include "server/state/cluster_map.h"

struct reshard_step_plan {
    uint32_t parents[PARENTS_MAX];
    unsigned n_parents;
    struct hash128 at; /* of a split: the first key of the upper child */
};

struct reshard_goal {
    const struct map_shard *const *open; /* sorted by their first keys */
    unsigned n_open;
    const struct hash128 *boundaries; /* the wanted ones, ascending */
    unsigned n_boundaries;
    unsigned spare_shards; /* the number of splits that may begin before a merge has finished */
};

enum { RESHARD_SHARDS_PER_SPARE = 32 }; /* a wave gets one more spare shard for so many */

/* Stores at most `max` steps that can begin now, and returns their number. No shard is in two of
 * them, or in a reshard in progress. Returns 0 if the goal is reached, or reshards must finish. */
unsigned reshard_steps(const struct reshard_goal *goal, struct reshard_step_plan *out,
                       unsigned max);

/* Returns true if the shard can be the parent of a new reshard. */
static inline bool reshard_is_possible(const struct map_shard *s)
{
    return s->reshard == 0 && s->opened;
}

#endif
