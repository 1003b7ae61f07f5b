/* Declarations that the files of this directory share. */
#ifndef SLUICE_CONTROL_PLACEMENT_IMPL_H
#define SLUICE_CONTROL_PLACEMENT_IMPL_H

#include "server/control/placement/placement.h"
#include "server/state/balance_plan.h"

/* Returns true if the node's keys are closed, or its disk is or recently was slow or full. */
bool unfit_to_lead(const struct controller *c, uint32_t node);

/* Starts balancing now, even with `rebalance = false`, and continues until the load is even. */
void balance_ask(struct controller *c);

/* The input of the balance planner. */
struct balance_view {
    const struct cluster_map *map; /* borrowed */
    struct balance_node nodes[NODES_MAX];
    struct balance_shard *shards; /* the caller frees it */
    struct balance_input in;      /* points into the view */
    struct balance_state state;
};
void balance_look(struct controller *c, const struct cluster_map *map, unsigned unwell,
                  struct balance_view *v);

#endif
