/* truth.c: samples the real state of processes, links and Raft groups. It relies on no report,
 * failure detector or status of the product. */
#include <inttypes.h>

#include "server/control/controller_impl.h"
#include "server/shard/shard.h"
#include "tests/sim/operator/operator_impl.h"
#include "tests/sim/operator/probes.h"

enum { SAMPLE_MS = 100, PEERS_MAX = 2 * IDS_MAX };

struct group *truth_replica(const struct world_node *n, uint64_t group)
{
    if (n->node == NULL || n->node->phase < NODE_PHASE_RUNNING ||
        n->node->phase > NODE_PHASE_STOPPING) {
        return NULL;
    }
    const struct node_shared *shared = &n->node->shared;
    for (unsigned i = 0; i < shared->n_lanes; i++) {
        const struct lane *l = shared->lanes[i];
        struct group *g = l->groups != NULL && !l->closing ? groups_find(l->groups, group) : NULL;
        if (g != NULL) {
            return g;
        }
    }
    return NULL;
}

/* Returns true if the machine runs the process that currently has its ID, and nothing stalls it. */
static bool machine_works(const struct world_node *n, const struct cluster_map *map)
{
    if (n->node == NULL || n->paused || n->copy || n->foreign) {
        return false;
    }
    const struct map_node *member = cluster_map_node(map, n->number);
    return member != NULL && member->state != NODE_REMOVED &&
           node_identity(n->node)->incarnation >= member->incarnation;
}

/* The working replicas of one group. */
struct replica_set {
    const struct world_node *machines[WORLD_NODES_MAX];
    const struct group *replicas[WORLD_NODES_MAX];
    unsigned n;
};

/* Omits the machine `stalled`, which may be NULL. */
static struct replica_set find_replicas(const struct operation *op, const struct cluster_map *map,
                                        uint64_t group, const struct world_node *stalled)
{
    struct replica_set set = {0};
    FOR_EACH_MACHINE(op, n)
    {
        const struct group *g =
            n != stalled && machine_works(n, map) ? truth_replica(n, group) : NULL;
        if (g != NULL) {
            set.machines[set.n] = n;
            set.replicas[set.n++] = g;
        }
    }
    return set;
}

/* Returns the positions in the set of those replicas that vote in g's configuration, as a bit mask.
 * *majority receives the number of votes that it takes. */
static unsigned find_voters(const struct replica_set *set, const struct group *g,
                            unsigned *majority)
{
    struct group_peer peers[PEERS_MAX];
    unsigned n_peers = group_peers(g, peers, PEERS_MAX), voters = 0, mask = 0;
    for (unsigned i = 0; i < n_peers; i++) {
        voters += peers[i].voter;
        for (unsigned k = 0; k < set->n && peers[i].voter; k++) {
            mask |= group_raft_id(set->replicas[k]) == peers[i].raft_id ? 1u << k : 0;
        }
    }
    *majority = voters / 2 + 1;
    return mask;
}

static bool all_connected(const struct replica_set *set, unsigned mask)
{
    for (unsigned i = 0; i < set->n; i++) {
        for (unsigned k = 0; k < set->n; k++) {
            if ((mask >> i & mask >> k & 1) != 0 &&
                sim_is_cut(set->machines[i]->host, set->machines[k]->host)) {
                return false;
            }
        }
    }
    return true;
}

/* Returns the replica with the highest term and then the highest commit index, or NULL. Of equals,
 * the leader wins. */
static const struct group *find_newest(const struct replica_set *set)
{
    const struct group *best = NULL;
    for (unsigned i = 0; i < set->n; i++) {
        const struct group *g = set->replicas[i];
        uint64_t progress = 2 * group_commit_index(g) + (group_role(g) == GROUP_LEADER);
        if (best == NULL || group_term(g) > group_term(best) ||
            (group_term(g) == group_term(best) && progress > 2 * group_commit_index(best))) {
            best = g;
        }
    }
    return best;
}

bool truth_has_majority(const struct operation *op, uint64_t group)
{
    const struct cluster_map *map = world_map(op->world);
    struct replica_set set =
        map != NULL ? find_replicas(op, map, group, op->hung) : (struct replica_set){0};
    if (set.n == 0) {
        return false;
    }
    unsigned majority, voters = find_voters(&set, find_newest(&set), &majority);
    for (unsigned i = 0; i < set.n; i++) {
        const struct node *node = set.machines[i]->node;
        voters &= node_disk_full(node) || node->phase == NODE_PHASE_STOPPING ? ~(1u << i) : ~0u;
    }
    for (unsigned subset = voters; subset != 0; subset = (subset - 1) & voters) {
        if ((unsigned)__builtin_popcount(subset) >= majority && all_connected(&set, subset)) {
            return true;
        }
    }
    return false;
}

/* ---- sampling ---- */

/* Quorums count Raft ids, so an id on two disks is a double vote (F5). */
static void check_raft_ids(struct operation *op, uint64_t group)
{
    uint64_t ids[IDS_MAX] = {0};
    FOR_EACH_MACHINE(op, n)
    {
        const struct group *g = n->copy || n->foreign ? NULL : truth_replica(n, group);
        if (g == NULL) {
            continue;
        }
        if (ids[n->number] == group_raft_id(g)) {
            operator_fail(op, ANOMALY_DIVERGED,
                          "two disks of node %u have replica %" PRIx64 " of group %" PRIu64,
                          n->number, group_raft_id(g), group);
        }
        ids[n->number] = group_raft_id(g);
    }
}

/* Returns the machine whose hung disk must have been noticed, or NULL. An idle node writes every
 * stall-ms / 2, and then waits for stall-ms. */
static const struct world_node *find_stalled(const struct operation *op)
{
    const struct world_node *n = op->hung;
    return n != NULL && operator_now(op) - op->hung_at > n->settings.stall_ms * 3 / 2 * MS ? n
                                                                                           : NULL;
}

static void sample_spares(struct group_truth *truth, const struct replica_set *set, unsigned voters,
                          unsigned majority, uint64_t now)
{
    unsigned on_node[IDS_MAX] = {0}, in_zone[ZONES] = {0};
    unsigned total = (unsigned)__builtin_popcount(voters);
    for (unsigned i = 0; i < set->n; i++) {
        on_node[set->machines[i]->number] += voters >> i & 1;
        in_zone[machine_zone(set->machines[i])] += voters >> i & 1;
    }
    for (unsigned id = 0; id < IDS_MAX; id++) {
        truth->bystander_at[id] = on_node[id] == 0 ? now : truth->bystander_at[id];
        truth->spares_node_at[id] =
            total - on_node[id] >= majority ? now : truth->spares_node_at[id];
    }
    for (unsigned z = 0; z < ZONES; z++) {
        truth->spares_zone_at[z] = total - in_zone[z] >= majority ? now : truth->spares_zone_at[z];
    }
}

static void sample_group(struct operation *op, const struct cluster_map *map, uint64_t group,
                         unsigned wanted)
{
    sluice_assert(group < GROUPS_MAX);
    struct group_truth *truth = &op->groups[group];
    uint64_t now = operator_now(op);
    struct replica_set set = find_replicas(op, map, group, find_stalled(op));
    if (truth->led_at == 0) { /* a new group has had no time to be anything else */
        truth->led_at = truth->replicated_at = now;
        sample_spares(truth, &set, 0, 0, now);
    }
    check_raft_ids(op, group);
    if (op->conditions.drawn) {
        traffic_sample(op, group);
    }
    /* A stalled node still leads the shards that no other node can take over. */
    struct replica_set running = find_replicas(op, map, group, NULL);
    for (unsigned i = 0; i < running.n; i++) {
        truth->led_at = group_role(running.replicas[i]) == GROUP_LEADER ? now : truth->led_at;
    }
    if (set.n == 0) {
        sample_spares(truth, &set, 0, 1, now); /* no running node votes, and none is a majority */
        return;
    }
    unsigned majority, voters = find_voters(&set, find_newest(&set), &majority);
    if ((unsigned)__builtin_popcount(voters) >= wanted) {
        truth->replicated_at = now;
    }
    sample_spares(truth, &set, voters, majority, now);
}

static uint64_t hash_fault_state(const struct operation *op)
{
    uint64_t hash = op->hung != NULL;
    FOR_EACH_MACHINE(op, n)
    {
        uint64_t word = op->processes[n - op->world->nodes];
        FOR_EACH_MACHINE(op, to)
        {
            word = word * 3 + sim_is_cut(n->host, to->host);
        }
        hash = hash * 0x9e3779b97f4a7c15u + word;
    }
    return hash;
}

static void sample_machine(struct operation *op, const struct world_node *n)
{
    size_t i = (size_t)(n - op->world->nodes);
    char reason[ERR_MAX];
    bool runs = n->node != NULL && !n->paused;
    uint64_t process = runs ? node_identity(n->node)->life : 0;
    if (process != op->processes[i]) {
        op->returned_at = runs ? operator_now(op) : op->returned_at;
        op->ended_at = op->processes[i] != 0 ? operator_now(op) : op->ended_at;
    }
    if (runs && !n->foreign) {
        op->running_at[n->number] = operator_now(op);
    } else if (!n->foreign) { /* a process can start and crash between two samples */
        op->running_at[n->number] = max_u64(op->running_at[n->number], n->crashed_at);
    }
    op->processes[i] = process;
    op->ready[i] = runs && node_ready(n->node, reason);
}

static unsigned count_joined(const struct cluster_map *map)
{
    unsigned count = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        count += map->nodes[i].state != NODE_JOINING;
    }
    return count;
}

void truth_sample(struct operation *op)
{
    const struct cluster_map *map = world_map(op->world);
    FOR_EACH_MACHINE(op, n)
    {
        sample_machine(op, n);
    }
    uint64_t now = operator_now(op), fault_state = hash_fault_state(op);
    if (fault_state != op->fault_state || !op->world->suspended) {
        op->fault_state = fault_state;
        op->disturbed_at = now;
    }
    if (map != NULL) {
        check_new_copies(op, map);
        sample_group(op, map, CONTROLLER_GROUP, 1);
        for (unsigned at = 0; at < map->n_streams; at++) {
            const struct map_stream *s = cluster_map_at(map, at);
            unsigned wanted = count_joined(map) > 1 ? action_wanted_replicas(op, s->name) : 1;
            for (unsigned i = 0; i < s->n_shards; i++) {
                sample_group(op, map, s->shards[i].group, wanted);
            }
        }
    }
    if (op->probes != NULL) {
        probes_check_progress(op->probes);
    }
}

void truth_sample_periodically(void *operation)
{
    struct operation *op = operation;
    truth_sample(op);
    sim_at(op->world->sim, operator_now(op) + SAMPLE_MS * MS, truth_sample_periodically, op);
}
