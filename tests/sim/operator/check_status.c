/* check_status.c: the cluster never reports itself as healthier than it is.
 *
 * A reply may repeat anything that was true at some time since DETECTION_MS before its request. */
#include "tests/sim/operator/operator_impl.h"

/* silence-ms + 2 s (server/control/README.md), and one sample of the truth. */
enum { DETECTION_MS = 800 + 2000 + 100 };

static bool is_outdated(uint64_t true_at, uint64_t requested_at)
{
    return true_at != 0 && true_at + DETECTION_MS * MS < requested_at;
}

struct shard_counts {
    unsigned leaderless, under_replicated;
    uint64_t example; /* one of these groups */
};

static struct shard_counts count_unhealthy(const struct operation *op, uint64_t requested_at)
{
    const struct cluster_map *map = world_map(op->world);
    struct shard_counts counts = {0};
    for (unsigned i = 0; map != NULL && i < map->n_streams; i++) {
        for (unsigned k = 0; k < map->streams[i].n_shards; k++) {
            uint64_t group = map->streams[i].shards[k].group;
            bool leaderless = is_outdated(op->groups[group].led_at, requested_at);
            bool under = is_outdated(op->groups[group].replicated_at, requested_at);
            counts.leaderless += leaderless;
            counts.under_replicated += under;
            counts.example = leaderless || under ? group : counts.example;
        }
    }
    return counts;
}

void check_status_reply(struct operation *op, uint64_t requested_at,
                        const Sluice__ClusterStatusReply *reply)
{
    truth_sample(op);
    for (size_t i = 0; i < reply->n_nodes; i++) {
        const Sluice__NodeInfo *node = reply->nodes[i];
        if (node->state == SLUICE__NODE_INFO__STATE__ALIVE &&
            is_outdated(op->running_at[node->id], requested_at)) {
            operator_fail(op, ANOMALY_METADATA,
                          "node %u reports node %u as alive, which last ran at %.1f s",
                          reply->answering_node, node->id, (double)op->running_at[node->id] / 1e9);
        }
    }
    /* A node counts as alive as soon as it connects, which is before its replicas run. */
    if (!is_outdated(op->returned_at, requested_at)) {
        return;
    }
    struct shard_counts truth = count_unhealthy(op, requested_at);
    if (reply->shards_without_leader < truth.leaderless ||
        reply->under_replicated < truth.under_replicated) {
        operator_fail(op, ANOMALY_METADATA,
                      "node %u reports %u shards without a leader and %u under-replicated, but "
                      "there are %u and %u, such as group %u",
                      reply->answering_node, reply->shards_without_leader, reply->under_replicated,
                      truth.leaderless, truth.under_replicated, (unsigned)truth.example);
    }
}
