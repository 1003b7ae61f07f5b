/* surge.h: short periods of many overlapping puts, without which leaders defer no follower. */
#ifndef SLUICE_SIM_SURGE_H
#define SLUICE_SIM_SURGE_H

#include "tests/sim/world.h"

/* Returns true if the run has surges and a page cache, which lead to the fast paths of replication
 * and of reading. A profile's low seeds lack them, so that those which mutants name keep their
 * runs. */
bool surge_is_enabled(const struct world_options *o);
/* Schedules the surges. Call it just before the faults begin; it may let some time pass. */
void surge_begin(struct world *w);
/* Returns the time until the next put of a surge, or 0 outside of one. All producers put at the
 * same moments. It also updates the result's count of deferred entries. */
uint64_t surge_next_put_ns(struct world *w);

#endif
