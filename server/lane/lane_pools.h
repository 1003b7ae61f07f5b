/* lane_pools.h: admission to the shared pools in lane.pools. */
#ifndef SLUICE_LANE_POOLS_H
#define SLUICE_LANE_POOLS_H

#include "server/access/tenant.h"
#include "server/lane/lane.h"

/* Returns the limit of a pool of which one user can hold `n`, a configured or documented number. */
uint64_t lane_pool_limit(const struct lane *l, uint64_t n);
/* Returns true if the caller may take `n` more, from their share or as an administrator. Evaluates
 * policies only if the reserve makes a difference. */
bool lane_pool_admits(const struct lane *l, const struct fair_pool *pool,
                      const struct caller *caller, uint64_t n);

#endif
