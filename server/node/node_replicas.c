/* See node_replicas.h. A group's replicas may be on different lanes, whose messages have no order,
 * so the one with the highest Raft id counts. */
#include "server/node/node_replicas.h"

#include <stdlib.h>

#include "server/node/node_impl.h"

static void free_status(struct replica_status *status)
{
    if (status != NULL) {
        free((void *)status->heat);
        free(status);
    }
}

static void report_change(struct node *n, uint64_t group)
{
    if (n->controller != NULL) {
        controller_replica_changed(n->controller, group);
    }
}

void node_replicas_put(struct node *n, struct replica_status *status)
{
    struct replica_status *known = id_table_get(&n->replicas, status->group);
    if (known != NULL && known->raft_id > status->raft_id) {
        free_status(status);
        return;
    }
    id_table_put(&n->replicas, status->group, status);
    free_status(known);
    report_change(n, status->group);
}

void node_replicas_remove(struct node *n, uint64_t group, uint64_t raft_id)
{
    const struct replica_status *known = id_table_get(&n->replicas, group);
    if (known != NULL && known->raft_id <= raft_id) {
        free_status(id_table_take(&n->replicas, group));
        report_change(n, group);
    }
}

void node_replicas_free(struct node *n)
{
    for (size_t i = 0; i < n->replicas.cap; i++) {
        free_status(n->replicas.slots[i].value);
    }
    id_table_deinit(&n->replicas);
}
