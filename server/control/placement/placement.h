/* Placement: carries out the planner's decisions (server/placement/planner.h), on the controller's
 * leader. */
#ifndef SLUICE_CONTROL_PLACEMENT_H
#define SLUICE_CONTROL_PLACEMENT_H

#include "server/control/controller_impl.h"

/* A pass of the reconciler calls the reconcile_*() functions between these two. */
void placement_begin_pass(struct controller *c, const struct cluster_map *map);
void placement_end_pass(struct controller *c);
/* Discards the last plan, when this node becomes the leader. */
void placement_forget_plan(struct controller *c);
void placement_close(struct controller *c);

/* Returns the number of voters that the controller should have if there are enough nodes. */
unsigned voters_count_wanted(const struct controller *c, const struct cluster_map *map);
/* Proposes other voters for the controller, if the planner chooses some. */
void reconcile_voters(struct controller *c, const struct cluster_map *map,
                      const struct group_peer *peers, unsigned n_peers);
/* Has the node's vote in the controller withdrawn, so that it can be switched off once it is
 * removed. Returns false if the removal may proceed. Otherwise the call waits, or was refused. */
bool voters_delay_removal(struct call *call, uint32_t node);
/* Makes a plan if one is due: starts and cancels the moves for repair, drains, zone spread and
 * balance. Notes what is blocked. */
void reconcile_moves(struct controller *c);
/* Takes the next step that brings a shard's members and leader in line with the map. */
void reconcile_shard(struct controller *c, const struct map_shard *s);
/* Returns true if the shard has no leader, and lacks a majority because its replicas are lost,
 * damaged, or on nodes that have been down for a minute. */
bool placement_shard_is_lost(const struct controller *c, const struct map_shard *s);

/* Records the size in a replica's report, and the progress of a copy. */
void placement_record_size(struct controller *c, struct actual_group *a,
                           const Sluice__ReplicaReport *r);

/* Serve REBALANCE and TRANSFER. */
void call_rebalance(struct call *call);
void lead_transfer(struct call *call);
/* Returns true if a REBALANCE request is only a preview. */
bool rebalance_looks(const void *message, size_t len);

/* Transfers the controller's leadership to another voter if this node is unfit. */
void fitness_move_controller(struct controller *c, const struct cluster_map *map,
                             const struct group_peer *peers, unsigned n_peers);

/* Returns true if new replicas may be placed on the node. */
bool node_takes_replicas(const struct controller *c, const struct map_node *n);
/* Returns the number of replicas left on a draining node. Sets `reason` to what the drain waits for
 * and the remedy, or to "". */
unsigned drain_look(const struct controller *c, const struct cluster_map *map, uint32_t node,
                    char reason[ERR_MAX]);
/* Returns true if the node is draining and has no replicas left. */
bool drain_is_empty(const struct controller *c, const struct cluster_map *map, uint32_t node);
/* Returns true if the controller would lose its majority without the nodes whose drain is empty. */
bool drain_holds_majority(const struct controller *c, const struct cluster_map *map,
                          const struct group_peer *peers, unsigned n_peers);
/* Adds the status note for a draining node without replicas. Scripts stop the node once it is
 * "drained", so the note says that only when the controller can do without it. */
void drain_note_empty(struct controller *c, const struct cluster_map *map, uint32_t node,
                      const struct group_peer *peers, unsigned n_peers);

#endif
