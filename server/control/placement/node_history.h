/* node_history.h: what the controller remembers about the failures of nodes. README.md ("Nodes that
 * fail") has the rules. */
#ifndef SLUICE_CONTROL_NODE_HISTORY_H
#define SLUICE_CONTROL_NODE_HISTORY_H

#include "server/control/controller_impl.h"

/* Notes which nodes are DEAD. Every node does so for each map, since it may lead later. */
void node_history_observe_map(struct controller *c, const struct cluster_map *map);
/* Returns since when this node's maps have shown the node as DEAD, or UINT64_MAX. */
uint64_t node_history_dead_since_ms(const struct controller *c, uint32_t id);

/* Counts the failure that a report ends. `n` must still describe the time before that report. */
void node_history_count_return(struct controller *c, const struct actual_node *n);
/* Decides which nodes are unstable, and adds their notes. Call it once per pass. */
void node_history_evaluate(struct controller *c);
/* Returns true if the node keeps failing. `n` may be NULL. */
bool node_is_unstable(const struct controller *c, const struct actual_node *n);
/* Returns for how long an unstable node has kept failing, or 0 for any other node. */
uint64_t node_unstable_ms(const struct controller *c, const struct actual_node *n);

#endif
