/* check_placement.c: no copy overfills a disk, and every replica ends up where it should be. */
#include <inttypes.h>

#include "proto/util/err.h"
#include "tests/sim/operator/operator_impl.h"

/* Half of the mean, which even the smallest shard of the ballast exceeds. */
enum { BALLAST_SHARD_BYTES_MIN = BALLAST_RECORDS * BALLAST_RECORD_BYTES / BALLAST_SHARDS / 2 };

void check_new_copies(struct operation *op, const struct cluster_map *map)
{
    const struct map_stream *s = cluster_map_stream(map, "000000000000", BALLAST_STREAM);
    for (unsigned i = 0; s != NULL && i < s->n_shards; i++) {
        const struct map_shard *m = &s->shards[i];
        uint32_t *seen = &op->groups[m->group].generation;
        for (const struct map_replica *r = m->replicas; r < m->replicas + m->n_replicas; r++) {
            const struct world_node *n = op->members[r->node];
            if (r->joining && r->generation > *seen && n != NULL &&
                sim_disk_used(n->host) + BALLAST_SHARD_BYTES_MIN > n->disk_bytes) {
                operator_fail(op, ANOMALY_LIVENESS,
                              "group %" PRIu64 " is copied to node %u, which has %" PRIu64
                              " KiB free",
                              m->group, r->node, (n->disk_bytes - sim_disk_used(n->host)) >> 10);
            }
        }
        *seen = (uint32_t)max_u64(*seen, m->generation);
    }
}

/* Returns false and fills `err` unless all these replicas run, and have exactly these voters. */
static bool replicas_agree(const struct operation *op, uint64_t group,
                           const struct map_replica *replicas, unsigned n, char err[ERR_MAX])
{
    for (unsigned i = 0; i < n; i++) {
        const struct world_node *machine = op->members[replicas[i].node];
        const struct group *g = machine != NULL ? truth_replica(machine, group) : NULL;
        struct group_peer peers[2 * IDS_MAX];
        unsigned n_peers = g != NULL ? group_peers(g, peers, ARRAY_LEN(peers)) : 0;
        unsigned voters = 0, listed = 0;
        for (unsigned k = 0; k < n_peers; k++) {
            voters += peers[k].voter;
            for (const struct map_replica *r = replicas; r < replicas + n; r++) {
                listed +=
                    peers[k].voter && peers[k].raft_id == raft_id_make(r->node, r->generation);
            }
        }
        if (voters != n || listed != n) {
            return err_fail(err, "node %u to have the voters of group %u", replicas[i].node,
                            (unsigned)group);
        }
    }
    return true;
}

static bool group_converged(const struct operation *op, uint64_t group,
                            const struct map_replica *replicas, unsigned n, unsigned wanted,
                            char err[ERR_MAX])
{
    if (n != wanted) {
        return err_fail(err, "group %u to have %u replicas, not %u", (unsigned)group, wanted, n);
    }
    if (!replicas_agree(op, group, replicas, n, err)) {
        return false;
    }
    unsigned zones = 0;
    for (unsigned i = 0; i < n; i++) {
        zones |= 1u << machine_zone(op->members[replicas[i].node]);
    }
    return (unsigned)__builtin_popcount(zones) == min_u64(n, ZONES) ||
           err_fail(err, "group %u to be spread over the zones", (unsigned)group);
}

/* The controller has five voters if it can place them with at most two in a zone, or if no choice
 * of voters survives the loss of a zone. */
static unsigned count_wanted_voters(const struct operation *op, const struct cluster_map *map)
{
    unsigned in_zone[ZONES] = {0}, nodes = 0, seats = 0, zones = 0;
    for (unsigned id = 0; id < IDS_MAX; id++) {
        if (op->members[id] != NULL) {
            unsigned n = ++in_zone[machine_zone(op->members[id])];
            nodes++;
            seats += n <= 2;
            zones += n == 1;
        }
    }
    bool five = nodes >= 5 && (seats >= 5 || zones < ZONES);
    return five && map->level >= FEATURE_LEVEL_RECOVERY ? 5 : 3;
}

/* Returns false and fills `err` with what is still awaited. */
static bool has_converged(const struct operation *op, char err[ERR_MAX])
{
    const struct cluster_map *map = world_map(op->world);
    if (map == NULL) {
        return err_fail(err, "a map");
    }
    FOR_EACH_MACHINE(op, n)
    {
        if (n->node != NULL && node_disk_full(n->node)) {
            return err_fail(err, "free space on node %u", n->number);
        }
    }
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        unsigned wanted = action_wanted_replicas(op, s->name);
        for (const struct map_shard *m = s->shards; m < s->shards + s->n_shards; m++) {
            if (!group_converged(op, m->group, m->replicas, m->n_replicas, wanted, err)) {
                return false;
            }
        }
    }
    return group_converged(op, CONTROLLER_GROUP, map->controller, map->n_controller_voters,
                           count_wanted_voters(op, map), err);
}

void check_convergence(struct operation *op)
{
    char awaited[ERR_MAX] = "";
    AWAIT(op, STEP_SECONDS, awaited, has_converged(op, awaited))
    operator_await_health(op);
}
