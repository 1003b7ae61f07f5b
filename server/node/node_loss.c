/* node_loss.c: reports acknowledged records that are missing at the end of a journal
 * (recovered.missing_to), and losses that the operator has accepted.
 *
 * The node's replicas on that lane stop voting and rejoin, which needs a majority without them. If
 * there is none, because another node is also down or damaged, they wait until the nodes that have
 * the records return or the operator accepts the loss. */
#include <stdio.h>

#include "proto/util/err.h"
#include "server/node/node_impl.h"

/* Returns the offset from which records of the shard may be missing. */
static uint64_t known_end(const struct recovered_group *g)
{
    uint64_t end = max_u64(g->trim, g->runs_end);
    for (size_t i = g->n_entries; i > 0; i--) {
        if (g->entries[i - 1].b > 0) {
            end = max_u64(end, g->entries[i - 1].a + g->entries[i - 1].b);
            break;
        }
    }
    return g->n_batches > 0
               ? max_u64(end, g->batches[g->n_batches - 1].a + g->batches[g->n_batches - 1].b)
               : end;
}

static void log_affected_shards(struct node *n, const struct lane *l)
{
    for (size_t i = 0; i < l->recovered->n_groups; i++) {
        const struct recovered_group *g = &l->recovered->groups[i];
        if (g->group != CONTROLLER_GROUP && g->group != 0 && !g->removed &&
            (g->lost || l->recovered->given_up)) {
            log_warn(&n->shared.log,
                     l->recovered->given_up ? "records were lost" : "records may be missing",
                     "lane=%u group=%llu from_offset=%llu", l->number, (unsigned long long)g->group,
                     (unsigned long long)known_end(g));
        }
    }
}

static void log_accepted_loss(struct node *n, const struct lane *l)
{
    char lane[32], detail[128];
    unsigned long long from = l->recovered->missing_from, to = l->recovered->missing_to;
    snprintf(lane, sizeof lane, "lane-%u", l->number);
    snprintf(detail, sizeof detail, "journal positions %llu to %llu", from, to);
    log_warn(&n->shared.log,
             "the loss of acknowledged records was accepted by the setting accept-loss",
             "lane=%u from=%llu to=%llu", l->number, from, to);
    audit_write(n->shared.audit,
                &(struct audit_event){.action = "sluice:AcceptLoss",
                                      .resource = lane,
                                      .detail = detail,
                                      .outcome = AUDIT_DONE,
                                      .reason = "setting accept-loss"},
                NULL, NULL);
}

void node_report_losses(struct node *n)
{
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        const struct lane *l = n->shared.lanes[i];
        const struct recovered *r = l->recovered;
        if (r->given_up) {
            log_accepted_loss(n, l);
            log_affected_shards(n, l);
        } else if (r->missing_to != 0) {
            log_error(&n->shared.log, "acknowledged records are missing at the end of a journal",
                      "lane=%u from=%llu to=%llu todo=\"start the nodes that have the other "
                      "copies; the replicas of this lane are then rebuilt automatically. If those "
                      "copies are permanently lost, start this node with --accept-loss %u:%llu to "
                      "continue without the missing records\"",
                      i, (unsigned long long)r->missing_from, (unsigned long long)r->missing_to, i,
                      (unsigned long long)r->missing_to);
            log_affected_shards(n, l);
        }
    }
}

bool node_misses_records(const struct node *n, char err[ERR_MAX])
{
    for (unsigned i = 0; i < n->shared.n_lanes && n->lanes_opened == n->shared.n_lanes; i++) {
        const struct recovered *r = n->shared.lanes[i]->recovered;
        if (r->missing_to != 0 && !r->given_up) {
            err_set(err,
                    "acknowledged records are missing at the end of lane %u's journal: start the "
                    "nodes that have them, or continue without them with --accept-loss %u:%llu",
                    i, i, (unsigned long long)r->missing_to);
            return true;
        }
    }
    return false;
}
