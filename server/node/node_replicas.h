/* Lane 0's copy of the statuses of all the node's replicas, in node.replicas. */
#ifndef SLUICE_NODE_REPLICAS_H
#define SLUICE_NODE_REPLICAS_H

#include "server/control/controller.h"

struct node;

/* Takes over the status and its heat, which are allocated separately. */
void node_replicas_put(struct node *n, struct replica_status *status);
void node_replicas_remove(struct node *n, uint64_t group, uint64_t raft_id);
void node_replicas_free(struct node *n);

#endif
