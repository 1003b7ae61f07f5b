/* Decides which replicas a lane's periodic work visits, so that idle ones cost almost nothing.
 *
 * - A replica whose status has changed is reported within milliseconds.
 * - A watched replica is reported every second, and has every step of retention. It is watched from
 *   any activity until it has been at rest for one such step.
 * - The others take turns in a sweep of limited size, which covers a small lane at each step.
 * - Only replicas of internal streams have applications, coordinators and compactors. */
#ifndef SLUICE_LANE_WALKS_H
#define SLUICE_LANE_WALKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/list.h"

/* What a replica means for its node's readiness. */
enum replica_standing {
    STANDING_READY,
    STANDING_BEHIND,      /* it has not caught up since the node started, or does not vote yet */
    STANDING_BEHIND_LATE, /* the same, but it came to a node that was already up */
    STANDING_LOST,        /* it is damaged, and no other node has the shard */
    STANDINGS
};

struct changed_replica {
    uint64_t group, raft_id;
};

struct lane_walks {
    struct changed_replica *changed;
    size_t n_changed, changed_capacity;
    bool all_changed;
    LIST_HEAD(, shard) watched, internal;
    size_t sweep_slot;             /* of lane.by_group */
    unsigned standings[STANDINGS]; /* as last reported; STANDING_READY is not counted */
};

struct shard_walks {
    LIST_ENTRY(shard) others_watched, others_internal;
    bool is_changed, is_watched, is_internal;
    bool is_active;  /* since the last step of retention */
    bool is_settled; /* its last status had nothing that changes without an event */
    enum replica_standing standing;
};

#define FOREACH_INTERNAL_SHARD(s, lane) \
    for (struct shard *s = LIST_FIRST(&(lane)->walks.internal); (s) != NULL; \
         (s) = LIST_NEXT(s, walks.others_internal))

#endif
