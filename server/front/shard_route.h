/* Chooses the node for a shard's request, from this lane's replicas, recent replies and the map. */
#ifndef SLUICE_FRONT_SHARD_ROUTE_H
#define SLUICE_FRONT_SHARD_ROUTE_H

#include <stdint.h>

struct lane;
struct map_shard;

enum { FRONT_LEADER_HINTS = 1024 };

/* A cache of leaders, indexed by Raft group. Zero it and set `lane`. */
struct front_router {
    struct lane *lane;
    struct front_leader_hint {
        uint64_t group, expires_ms;
        uint32_t node;
    } hints[FRONT_LEADER_HINTS];
};

/* Returns the shard in the lane's map, or NULL. */
const struct map_shard *front_find_shard(const struct lane *l, const uint8_t stream_id[16],
                                         uint32_t shard);
/* Returns the shard's most likely leader, or 0 if no replica is known. */
uint32_t front_router_leader(const struct front_router *r, const uint8_t stream_id[16],
                             uint32_t shard);
/* Returns another reachable node in this node's zone that has a replica of the shard, or 0. */
uint32_t front_find_replica_in_zone(const struct lane *l, const uint8_t stream_id[16],
                                    uint32_t shard);
/* Records that `node` leads the shard. */
void front_router_set_leader(struct front_router *r, const uint8_t stream_id[16], uint32_t shard,
                             uint32_t node);
/* Records that `node` failed without naming a leader, so that another replica is tried next. */
void front_router_avoid(struct front_router *r, const uint8_t stream_id[16], uint32_t shard,
                        uint32_t node);
/* Returns the node of each replica in turn, or 0 if the map has none. */
uint32_t front_find_replica(const struct lane *l, const uint8_t stream_id[16], uint32_t shard,
                            unsigned turn);

#endif
