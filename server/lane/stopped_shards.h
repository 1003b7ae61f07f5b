/* stopped_shards.h: lets any lane recognize a shard that lacks a majority, from its own links and
 * its map. Requests for such a shard fail at once instead of waiting for an election. The
 * controller has no part in this, so it works while the controller has no leader. */
#ifndef SLUICE_STOPPED_SHARDS_H
#define SLUICE_STOPPED_SHARDS_H

#include <stdbool.h>
#include <stdint.h>

struct lane;
struct map_shard;

/* Returns true if the node's link has been down for longer than it takes to find a relay. */
bool lane_node_is_down(const struct lane *l, uint32_t node);
/* Returns true if no set of voters that the shard may have has a majority that this node reaches.
 * It returns false if replicas on running nodes have lost their logs, which the map does not show.
 * `shard` is in the lane's map, or NULL. */
bool lane_shard_is_stopped(const struct lane *l, const struct map_shard *shard);

#endif
