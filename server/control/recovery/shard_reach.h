/* shard_reach.h: how far a shard's leaders have reported that they came. A recovery uses that for
 * trims, for void entries and to report a loss. It is only in the memory of the nodes that have led
 * the controller, because the loss of several nodes often ends that leadership, too. */
#ifndef SLUICE_RECOVERY_SHARD_REACH_H
#define SLUICE_RECOVERY_SHARD_REACH_H

#include "server/control/controller_impl.h"

/* Returns what this node knows of the group. Unknown fields are 0. */
Sluice__ShardReach shard_reach_get(const struct controller *c, uint64_t group);
/* Adds another node's knowledge. Returns true if that makes other entries void. */
bool shard_reach_merge(struct controller *c, const Sluice__ShardReach *other);

#endif
