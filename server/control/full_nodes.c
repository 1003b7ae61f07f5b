/* See full_nodes.h. */
#include "server/control/full_nodes.h"

#include "server/control/controller_impl.h"
#include "server/lane/lane.h"

void full_nodes_fill_report(const struct controller *c, Sluice__Report *report)
{
    const struct id_table *replicas = c->o.replicas;
    if (replicas->n == 0 || !journal_spent(c->o.node->lanes[0]->journal)) {
        return;
    }
    report->held = xmalloc(2 * replicas->n * sizeof *report->held);
    for (size_t i = 0; i < replicas->cap; i++) {
        const struct replica_status *r = replicas->slots[i].value;
        if (r != NULL) {
            report->held[report->n_held++] = r->group;
            report->held[report->n_held++] = r->raft_id;
        }
    }
}

/* No later map brings a removed replica back, so the result is true even on a deposed leader. */
void full_nodes_fill_reply(const struct controller *c, const Sluice__Report *report,
                           Sluice__ReportReply *reply)
{
    if (report->n_held == 0 || c->map == NULL || c->map->version <= report->map_version) {
        return;
    }
    reply->removed = xmalloc(report->n_held * sizeof *reply->removed);
    for (size_t i = 0; i + 1 < report->n_held; i += 2) {
        uint64_t group = report->held[i], raft_id = report->held[i + 1];
        enum replica_verdict verdict =
            cluster_map_verdict(c->map, group, report->node, (uint32_t)raft_id, NULL);
        if (verdict == REPLICA_REMOVE || verdict == REPLICA_REPLACED) {
            reply->removed[reply->n_removed++] = group;
            reply->removed[reply->n_removed++] = raft_id;
        }
    }
}

/* A replica that remains is in the next report. */
static void ignore_outcome(void *arg, int code)
{
    (void)arg;
    (void)code;
}

void full_nodes_receive_reply(struct controller *c, const Sluice__ReportReply *reply)
{
    for (size_t i = 0; i + 1 < reply->n_removed; i += 2) {
        controller_order(c, c->self, reply->removed[i], SLUICE__REPLICA_ORDER__KIND__DELETE,
                         reply->removed[i + 1], ignore_outcome, NULL);
    }
}
