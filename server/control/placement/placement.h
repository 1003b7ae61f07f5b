/* Placement: repairs, drains and balances replicas and leaderships, on the controller's leader. */
#ifndef SLUICE_CONTROL_PLACEMENT_H
#define SLUICE_CONTROL_PLACEMENT_H

#include "server/control/controller_impl.h"

/* Takes the next step that brings a shard's replicas and leader to their desired state. */
void reconcile_shard(struct controller *c, const struct map_shard *s, struct placement_node *nodes,
                     unsigned n_nodes);
/* Periodically moves a leadership or a replica to a less loaded node. `unwell` is the number of
 * shards that lack a leader or replicas. */
void reconcile_balance(struct controller *c, const struct cluster_map *map, unsigned unwell);
/* Serves REBALANCE. */
void call_rebalance(struct call *call);
/* Returns true if a REBALANCE request is only a preview. */
bool rebalance_looks(const void *message, size_t len);

/* Marks the nodes whose reports show closed keys, or a slow or full disk. */
void fitness_judge(struct controller *c);
/* Transfers the controller's leadership to another voter if this node is unfit. */
void fitness_move_controller(struct controller *c, const struct cluster_map *map,
                             const struct group_peer *peers, unsigned n_peers);

/* Returns true if new replicas may be placed on the node. */
bool node_takes_replicas(const struct controller *c, const struct map_node *n);
/* Returns the number of replicas left on a draining node. Sets `reason` to what the drain waits for
 * and the remedy, or to "". */
unsigned drain_look(const struct controller *c, const struct cluster_map *map, uint32_t node,
                    char reason[ERR_MAX]);

#endif
