/* leader_hints.c: see leader_hints.h. */
#include "server/lane/leader_hints.h"

#include <stdlib.h>

#include "proto/util/lower_bound.h"
#include "raft/group.h"
#include "raft/links_timing.h"
#include "server/lane/lane.h"

static int compare_group(const void *key, const void *hint)
{
    uint64_t wanted = *(const uint64_t *)key;
    uint64_t group = *(const uint64_t *)hint >> LEADER_HINT_NODE_BITS;
    return (wanted > group) - (wanted < group);
}

uint32_t leader_hints_find(const struct leader_hints *h, uint64_t group)
{
    const uint64_t *hint =
        h != NULL ? bsearch(&group, h->hints, h->n, sizeof h->hints[0], compare_group) : NULL;
    return hint != NULL ? (uint32_t)(*hint & ((1u << LEADER_HINT_NODE_BITS) - 1)) : 0;
}

uint32_t lane_shard_leader(const struct lane *l, const struct map_shard *shard)
{
    uint32_t node = leader_hints_find(l->leaders, shard->group);
    return cluster_map_replica(shard, node) != NULL ? node : cluster_map_node_with(l->map, shard);
}

bool lane_replica_lags(const struct lane *l, const struct map_shard *shard, uint32_t node)
{
    const struct leader_hints *h = l->out_of_sync;
    uint64_t hint = shard->group << LEADER_HINT_NODE_BITS | node;
    size_t n = h != NULL ? h->n : 0, at = LOWER_BOUND(i, n, h->hints[i] < hint);
    bool listed = at < n && h->hints[at] == hint;
    return (listed || links_node_is(groups_links(l->groups), node, LINK_STARTING)) &&
           node != lane_shard_leader(l, shard);
}
