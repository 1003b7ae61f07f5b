/* reserve.h: capacity above the limits of the controller's state, for revoking access.
 *
 * Each tier may exceed a limit by one more eighth. Changes of a lower tier can therefore never use
 * up the capacity of a higher one. The leader chooses the tier, and the entry records it. */
#ifndef SLUICE_STATE_RESERVE_H
#define SLUICE_STATE_RESERVE_H

#include <stdint.h>

#include "proto/feature_levels.h"

enum reserve_tier {
    RESERVE_NONE = 0,
    RESERVE_POLICY = 1,        /* a change of policies that can restrict access */
    RESERVE_ADMINISTRATOR = 2, /* such a change by an administrator */
    /* Disabling, pausing and deleting, which add a few bytes per object at most. Also restoring. */
    RESERVE_ALL = 3
};

static inline uint64_t reserve_limit(uint64_t limit, enum reserve_tier tier)
{
    return limit + limit / 8 * tier;
}

/* Returns the part of a limit that users share (server/control/controller_pools.h). The rest is for
 * administrators. */
static inline uint64_t reserve_shared_limit(uint64_t limit)
{
    return limit - limit / 16;
}

/* Returns the highest tier that a feature level permits. */
static inline enum reserve_tier reserve_at_level(unsigned level)
{
    return level >= FEATURE_LEVEL_RESERVE ? RESERVE_ALL : RESERVE_NONE;
}

#endif
