/* check_traffic.c: without faults, a machine keeps most of the bytes that it receives. */
#include <inttypes.h>
#include <stdio.h>

#include "raft/group_impl.h"
#include "raft/links_impl.h"
#include "tests/sim/operator/operator_impl.h"

enum {
    RECEIVED_PERCENT_MAX = 110,
    /* Heartbeats, reports, maps and the requests of the probes are not stored. */
    NODE_BYTES_PER_S = 24 << 10,
    REPLICA_BYTES_PER_S = 512,
    IN_FLIGHT_BYTES = 1 << 20 /* once, and for each replica that is still being moved */
};

uint64_t traffic_stored_bytes(const struct world_node *n, uint64_t group)
{
    const struct group *g = truth_replica(n, group);
    return g != NULL && g->batches != NULL ? batch_log_bytes(g->batches) : 0;
}

static void reset_machine(struct operation *op, const struct world_node *n)
{
    op->traffic[n - op->world->nodes] = (struct machine_traffic){
        .since = operator_now(op), .received_before = sim_host_received_bytes(n->host)};
}

/* A relay receives records only to pass them on, so its measurement starts when it has stopped. */
static void reset_relays(struct operation *op, const struct links *links)
{
    for (uint32_t id = 1; id < IDS_MAX; id++) {
        uint32_t relay = links_relay_of(links, id);
        FOR_EACH_MACHINE(op, n)
        {
            if (relay != 0 && n->number == relay) {
                reset_machine(op, n);
            }
        }
    }
}

void traffic_sample(struct operation *op, uint64_t group)
{
    uint64_t now = operator_now(op);
    FOR_EACH_MACHINE(op, n)
    {
        struct machine_traffic *traffic = &op->traffic[n - op->world->nodes];
        struct replica_size *size = &op->groups[group].sizes[n - op->world->nodes];
        const struct group *g = truth_replica(n, group);
        if (g != NULL) {
            /* A restarted replica loads what it had, so only a new maximum counts. */
            uint64_t before = size->raft_id == group_raft_id(g) ? size->bytes : 0;
            size->raft_id = group_raft_id(g);
            size->bytes = max_u64(before, traffic_stored_bytes(n, group));
            traffic->kept += size->bytes - before;
            traffic->replica_ns += size->sampled_at != 0 ? now - size->sampled_at : 0;
        }
        if (g != NULL && group == CONTROLLER_GROUP) {
            reset_relays(op, groups_links(g->gs));
        }
        size->sampled_at = now;
    }
}

void traffic_reset(struct operation *op)
{
    FOR_EACH_MACHINE(op, n)
    {
        reset_machine(op, n);
    }
}

static uint64_t count_joining(const struct operation *op, const struct world_node *n)
{
    const struct cluster_map *map = world_map(op->world);
    uint64_t count = 0;
    for (unsigned i = 0; map != NULL && i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
            for (unsigned k = 0; k < m->n_replicas; k++) {
                count += m->replicas[k].node == n->number && m->replicas[k].joining;
            }
        }
    }
    return count;
}

void check_traffic(struct operation *op)
{
    if (!op->conditions.drawn || op->large_state) { /* only records count as kept */
        return;
    }
    truth_sample(op);
    FOR_EACH_MACHINE(op, n)
    {
        const struct machine_traffic *t = &op->traffic[n - op->world->nodes];
        uint64_t elapsed = operator_now(op) - t->since;
        uint64_t received = sim_host_received_bytes(n->host) - t->received_before;
        uint64_t limit =
            t->kept * RECEIVED_PERCENT_MAX / 100 + (1 + count_joining(op, n)) * IN_FLIGHT_BYTES +
            (elapsed * NODE_BYTES_PER_S + t->replica_ns * REPLICA_BYTES_PER_S) / SECOND;
        char summary[ERR_MAX];
        snprintf(summary, sizeof summary,
                 "%s received %" PRIu64 " KiB in %.1f s, and kept %" PRIu64
                 " KiB, which allows %" PRIu64 " KiB",
                 sim_host_name(n->host), received >> 10, (double)elapsed / SECOND, t->kept >> 10,
                 limit >> 10);
        if (received > limit) {
            operator_fail(op, ANOMALY_LIVENESS, "%s", summary);
        } else if (received > 0) {
            operator_log(op, "%s", summary);
        }
    }
}
