/* check_status.c: the cluster never reports itself as healthier than it is.
 *
 * A reply may repeat anything that was true at some time since DETECTION_MS before its request.
 * The shards may have been healthy between two samples, so the end of a process restarts that
 * delay. */
#include "tests/sim/operator/operator_impl.h"

/* silence-ms + 2 s (server/control/README.md), and one sample of the truth. */
enum { DETECTION_MS = 800 + 2000 + 100 };

static bool is_outdated(uint64_t true_at, uint64_t requested_at)
{
    return true_at != 0 && true_at + DETECTION_MS * MS < requested_at;
}

struct shard_counts {
    unsigned leaderless, under_replicated;
    unsigned unavailable; /* omits the children of an undecided reshard, whose parents serve */
    uint64_t example;     /* one of these groups */
};

static struct shard_counts count_unhealthy(const struct operation *op, uint64_t requested_at)
{
    const struct cluster_map *map = world_map(op->world);
    struct shard_counts counts = {0};
    for (unsigned i = 0; map != NULL && i < map->n_streams; i++) {
        for (unsigned k = 0; k < cluster_map_at(map, i)->n_shards; k++) {
            uint64_t group = cluster_map_at(map, i)->shards[k].group;
            bool leaderless = is_outdated(op->groups[group].led_at, requested_at);
            bool under = is_outdated(op->groups[group].replicated_at, requested_at);
            counts.leaderless += leaderless;
            counts.unavailable += leaderless && !cluster_map_at(map, i)->shards[k].coming;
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
    if (reply->n_nodes == 0) {
        operator_fail(op, ANOMALY_METADATA, "node %u reports that it leads an empty cluster",
                      reply->answering_node);
    }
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
    if (!is_outdated(max_u64(op->returned_at, op->ended_at), requested_at)) {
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

/* ---- cluster check ---- */

static void check_group_verdicts(struct operation *op, uint64_t requested_at, unsigned stop,
                                 const Sluice__ClusterCheckReply *reply, uint64_t group)
{
    const Sluice__ClusterCheckReply__Verdict yes = SLUICE__CLUSTER_CHECK_REPLY__VERDICT__YES;
    const struct group_truth *truth = &op->groups[group];
    for (unsigned id = 1; id < IDS_MAX; id++) {
        /* A stop concerns only the groups in which the node votes. */
        bool votes = is_outdated(truth->bystander_at[id], requested_at);
        bool claimed = reply->node_quorum == yes || (reply->stop == yes && id == stop && votes);
        if (claimed && is_outdated(truth->spares_node_at[id], requested_at)) {
            operator_fail(op, ANOMALY_METADATA,
                          "node %u's check reports that group %u can do without node %u",
                          reply->answering_node, (unsigned)group, id);
        }
    }
    for (unsigned zone = 0; zone < ZONES && reply->zone_quorum == yes; zone++) {
        if (is_outdated(truth->spares_zone_at[zone], requested_at)) {
            operator_fail(op, ANOMALY_METADATA,
                          "node %u's check reports that group %u can do without zone %c",
                          reply->answering_node, (unsigned)group, 'a' + zone);
        }
    }
}

static bool member_is_down(const struct operation *op, const struct cluster_map *map,
                           uint64_t requested_at)
{
    for (const struct map_node *n = map->nodes; n < map->nodes + map->n_nodes; n++) {
        if ((n->state == NODE_ALIVE || n->state == NODE_DEAD) &&
            is_outdated(op->running_at[n->id], requested_at)) {
            return true;
        }
    }
    return false;
}

void check_verdicts(struct operation *op, uint64_t requested_at, unsigned stop,
                    const Sluice__ClusterCheckReply *reply)
{
    const struct cluster_map *map = world_map(op->world);
    if (map == NULL || reply->status == SLUICE__CLUSTER_CHECK_REPLY__STATUS__UNKNOWN) {
        return;
    }
    truth_sample(op);
    if (op->ended_at + DETECTION_MS * MS >= requested_at) {
        return;
    }
    struct shard_counts truth = count_unhealthy(op, requested_at);
    Sluice__ClusterCheckReply__Status best = SLUICE__CLUSTER_CHECK_REPLY__STATUS__HEALTHY;
    if (truth.unavailable > 0) {
        best = SLUICE__CLUSTER_CHECK_REPLY__STATUS__UNAVAILABLE;
    } else if (truth.leaderless > 0 || truth.under_replicated > 0 ||
               member_is_down(op, map, requested_at)) {
        best = SLUICE__CLUSTER_CHECK_REPLY__STATUS__DEGRADED;
    }
    if (reply->status < best) {
        operator_fail(op, ANOMALY_METADATA,
                      "node %u's check has status %d instead of %d (group %u)",
                      reply->answering_node, reply->status, best, (unsigned)truth.example);
    }
    check_group_verdicts(op, requested_at, stop, reply, CONTROLLER_GROUP);
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        for (unsigned i = 0; i < s->n_shards; i++) {
            if (!s->shards[i].coming) { /* its parents serve until all its replicas have started */
                check_group_verdicts(op, requested_at, stop, reply, s->shards[i].group);
            }
        }
    }
}
