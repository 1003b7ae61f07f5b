/* planner_lanes.h: spreads a stream over the lanes of each node. See README.md, "Lanes". */
#ifndef SLUICE_PLACEMENT_PLANNER_LANES_H
#define SLUICE_PLACEMENT_PLANNER_LANES_H

#include "server/placement/planner.h"

/* One stream's leaders, or its replicas. Initially zero. */
struct lane_counts {
    uint64_t nodes; /* those with a count that is not zero */
    int of_node[NODES_MAX];
    int of_lane[NODES_MAX][LANES_MAX];
};

/* Recount if `shard` is the first of its stream, and otherwise change nothing. */
void lane_counts_follow_leaders(struct lane_counts *c, const struct planner_cluster *p,
                                uint32_t shard);
void lane_counts_follow_replicas(struct lane_counts *c, const struct planner_cluster *p,
                                 uint32_t shard);
/* Records a move within the counted stream. */
void lane_counts_move(struct lane_counts *c, const struct planner_cluster *p,
                      const struct planner_move *move);
/* Returns how many of the move's two nodes it would make less even: the source if the shard's lane
 * is already below its mean, and the target if it is above. */
unsigned lane_counts_skew(const struct lane_counts *c, const struct planner_cluster *p,
                          const struct planner_move *move);

/* Returns the turn of a new group among `n` equal nodes. It is the group's id, shifted so that a
 * node's turns do not keep falling on the same lanes. */
uint32_t planner_turn(const struct planner_cluster *p, uint64_t group, unsigned n);
/* Reorders the placements of `n` new shards with consecutive groups. Each has `replicas` node
 * indexes, the leader first. */
void planner_spread_over_lanes(const struct planner_cluster *p, unsigned n, unsigned replicas,
                               uint64_t first_group, uint32_t *placements);

#endif
