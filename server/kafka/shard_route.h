/* Chooses the node for a shard's request, from this lane's replicas, recent replies and the map. */
#ifndef SLUICE_KAFKA_SHARD_ROUTE_H
#define SLUICE_KAFKA_SHARD_ROUTE_H

#include <stdint.h>

struct lane;

enum { KAFKA_LEADER_HINTS = 1024 };

/* A cache of leaders, indexed by Raft group. Zero it and set `lane`. */
struct kafka_router {
    struct lane *lane;
    struct kafka_leader_hint {
        uint64_t group, expires_ms;
        uint32_t node;
    } hints[KAFKA_LEADER_HINTS];
};

/* Returns the shard's most likely leader, or 0 if no replica is known. */
uint32_t kafka_router_leader(const struct kafka_router *r, const uint8_t stream_id[16],
                             uint32_t shard);
/* Records that `node` leads the shard. */
void kafka_router_set_leader(struct kafka_router *r, const uint8_t stream_id[16], uint32_t shard,
                             uint32_t node);
/* Records that `node` failed without naming a leader, so that another replica is tried next. */
void kafka_router_avoid(struct kafka_router *r, const uint8_t stream_id[16], uint32_t shard,
                        uint32_t node);

#endif
