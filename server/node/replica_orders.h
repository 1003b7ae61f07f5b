/* replica_orders.h: the checks that a replica makes before it obeys an order of the controller that
 * changes its group's members. They run on the replica's lane, and return 0 or a SLUICE_E_ code. */
#ifndef SLUICE_NODE_REPLICA_ORDERS_H
#define SLUICE_NODE_REPLICA_ORDERS_H

#include "raft/group.h"
#include "server/lane/lane.h"

/* Calls group_change_checked() with this node's settings. */
int replica_order_change(struct lane *l, struct group *g, enum group_change_kind kind,
                         uint64_t raft_id, void (*done)(void *arg, int status), void *arg);
/* These serve the orders DENY_VOTER and CONTINUE_ALONE. `argument` is the order's raft_id. */
int replica_order_deny_voter(const struct group *g, uint64_t argument);
int replica_order_continue_alone(struct lane *l, struct group *g, uint64_t argument);
/* Serves the order DELETE. */
int replica_order_delete(struct lane *l, uint64_t group, uint64_t raft_id);

#endif
