/* leader_hints.h: lets any lane name a shard's leader without a request, for Kafka's metadata.
 *
 * The map has each shard's preferred leader. If a node has a Kafka port, the controller's replica
 * sends every lane the list of shards that another node leads. The list lags by about 100 ms for
 * shards with a replica on this node, and by about a second for others.
 *
 * A second list has the replicas that are out of sync. It lags by up to three seconds, which
 * LINK_STARTING bridges for a node that has restarted. */
#ifndef SLUICE_LEADER_HINTS_H
#define SLUICE_LEADER_HINTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lane;
struct map_shard;

enum { LEADER_HINT_NODE_BITS = 16 };
struct leader_hints {
    size_t n;
    uint64_t hints[]; /* group << LEADER_HINT_NODE_BITS | node, in ascending order */
};

/* Returns the node that the list has for the group, or 0. The list may be NULL. */
uint32_t leader_hints_find(const struct leader_hints *h, uint64_t group);
/* Returns the id of the node that probably leads a shard of the lane's map, or else of a node with
 * a replica, a live one if possible. That node need not have a Kafka port. */
uint32_t lane_shard_leader(const struct lane *l, const struct map_shard *shard);
/* Returns true if the node's replica is known to lag behind the shard's leader. */
bool lane_replica_lags(const struct lane *l, const struct map_shard *shard, uint32_t node);

#endif
