/* placement_view.h: describes the cluster to the planner (server/placement/planner.h), from the map
 * and the nodes' reports. Only for the controller's leader. */
#ifndef SLUICE_CONTROL_PLACEMENT_VIEW_H
#define SLUICE_CONTROL_PLACEMENT_VIEW_H

#include "server/control/controller_impl.h"
#include "server/placement/planner.h"

/* Returns a prepared planner. Its nodes have the indexes of map->nodes, and it omits streams
 * that are being deleted. It takes time in proportion to the replicas. */
struct planner_cluster *placement_view_build(const struct controller *c,
                                             const struct cluster_map *map);
void placement_view_free(struct planner_cluster *p);
/* Updates the node's steady capacity after a report. The free space and the journals are measured
 * at different moments, and balance must not take their jitter for a reason to move a replica. */
void placement_view_follow_capacity(const struct controller *c, struct actual_node *a);

/* Returns the nodes and totals, without shards, that the steps of the current pass of the
 * reconciler share, so that each sees the choices of the others. It is valid until the pass
 * ends. */
struct planner_cluster *placement_view_of_pass(struct controller *c);
/* Describes one shard, for planner_choose_addition() and planner_choose_drop(). */
void placement_view_shard(const struct controller *c, const struct planner_cluster *p,
                          const struct map_shard *s, struct planner_shard *out);

#endif
