/* Single choices: the nodes of new shards, the target or source of a move, and a leader. */
#include "proto/base.h"
#include "proto/util/hash_bytes.h"
#include "server/placement/planner_impl.h"
#include "server/placement/planner_lanes.h"

/* How well a node suits a new replica. The fields are compared in order, and lower is better. */
struct node_rank {
    unsigned fault; /* enum node_fault */
    unsigned in_zone;
    bool apart; /* from the shard's anchor, or from attached shards, which would not fit */
    bool above_limit;
    bool relayed; /* its link to another replica has failed */
    unsigned of_stream;
    double cost;
};

enum node_fault { FAULT_NONE, FAULT_FULL, FAULT_UNFIT, FAULT_DOWN, FAULT_LOST };

/* Costs that differ by a small part of one replica's count as equal, so that nodes take turns. */
static double cost_tolerance(const struct planner_scale *scale)
{
    return 0.02 / (scale->count * scale->count);
}

/* Returns a negative number if `a` is better by the fields before the cost, or 0 if they tie. */
static int compare_ranks(const struct node_rank *a, const struct node_rank *b)
{
    return a->fault != b->fault               ? (int)a->fault - (int)b->fault
           : a->in_zone != b->in_zone         ? (int)a->in_zone - (int)b->in_zone
           : a->apart != b->apart             ? a->apart - b->apart
           : a->above_limit != b->above_limit ? a->above_limit - b->above_limit
           : a->relayed != b->relayed         ? a->relayed - b->relayed
                                              : (int)a->of_stream - (int)b->of_stream;
}

struct best_node {
    unsigned node;
    struct node_rank rank;
};

/* Completes the node's rank, and keeps the node if it is the best so far. */
static void consider_node(const struct planner_cluster *p, const struct planner_search *search,
                          unsigned node, struct node_rank rank, struct best_node *best)
{
    rank.in_zone = planner_count_in_zone(p, search->others, node);
    rank.relayed = (p->nodes[node].unreachable & search->others) != 0;
    int order = best->node == PLANNER_NONE ? -1 : compare_ranks(&rank, &best->rank);
    if (order > 0) {
        return;
    }
    struct planner_level level = planner_get_level(p, search->scale, node);
    rank.cost = planner_sum(planner_cost_to_add(search->scale, &level, search->shard));
    if (order < 0 || rank.cost < best->rank.cost - cost_tolerance(search->scale)) {
        *best = (struct best_node){.node = node, .rank = rank};
    }
}

/* Returns the nodes that come before the one whose turn it is. */
static uint64_t nodes_before_turn(const struct planner_cluster *p, uint64_t rotation)
{
    return p->n_nodes > 0 ? planner_bit((unsigned)(rotation % p->n_nodes)) - 1 : 0;
}

static bool separates_unit(const struct planner_cluster *p, const struct planner_search *search,
                           unsigned node)
{
    const struct planner_shard *s = search->shard;
    return s->attached > 0 ? !planner_admits(p, node, planner_unit_bytes(s), search->fill_limit)
                           : s->anchor != NULL && (search->preferred & planner_bit(node)) == 0;
}

unsigned planner_find_target(const struct planner_cluster *p, const struct planner_search *search)
{
    struct best_node best = {.node = PLANNER_NONE};
    uint64_t before = nodes_before_turn(p, planner_turn(p, search->shard->group, p->n_nodes));
    uint64_t bytes = search->shard->bytes + search->shard->excess;
    uint64_t parts[] = {search->candidates & ~before, search->candidates & before};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        FOR_EACH_NODE(node, parts[i]) {
            if (planner_admits(p, (unsigned)node, bytes, search->fill_limit)) {
                const struct node_rank rank = {.apart = separates_unit(p, search, (unsigned)node)};
                consider_node(p, search, (unsigned)node, rank, &best);
            }
        }
    }
    return best.node;
}

/* ---- leaders ---- */

static unsigned choose_leader_in(struct planner_cluster *p, const uint8_t *nodes, unsigned n,
                                 uint64_t group)
{
    const uint64_t rotation = planner_turn(p, group, n);
    unsigned best = PLANNER_NONE;
    uint64_t best_rank = UINT64_MAX;
    for (unsigned k = 0; k < n; k++) {
        unsigned node = nodes[(k + rotation) % n];
        const struct planner_node *candidate = &p->nodes[node];
        uint64_t faults = candidate->expected ? 0 : (uint64_t)!candidate->leads + !candidate->up;
        uint64_t rank = faults << 32 | p->totals[node].leaders;
        if (rank < best_rank) {
            best = node;
            best_rank = rank;
        }
    }
    if (best != PLANNER_NONE) {
        p->totals[best].leaders++;
    }
    return best;
}

unsigned planner_choose_leader(struct planner_cluster *p, uint64_t candidates, uint64_t group)
{
    uint8_t nodes[NODES_MAX];
    unsigned n = 0;
    FOR_EACH_NODE(node, candidates) {
        nodes[n++] = (uint8_t)node;
    }
    return choose_leader_in(p, nodes, n, group);
}

/* ---- new shards ---- */

static struct node_rank rank_for_new_shards(const struct planner_cluster *p, unsigned node)
{
    const struct planner_node *n = &p->nodes[node];
    if (n->expected) {
        return (struct node_rank){.fault = FAULT_NONE};
    }
    bool full = n->full || !planner_fits(p, node, 0, PLANNER_FILL_CANCEL);
    return (struct node_rank){.fault = n->lost   ? FAULT_LOST
                                       : !n->up  ? FAULT_DOWN
                                       : !n->fit ? FAULT_UNFIT
                                       : full    ? FAULT_FULL
                                                 : FAULT_NONE,
                              .above_limit = !planner_fits(p, node, 0, PLANNER_FILL_LIMIT)};
}

/* Taken in turn, a node would share shards only with its neighbors, and so few nodes would send all
 * copies when it is lost. */
static void shuffle_nodes(uint8_t *order, unsigned n, uint32_t seed)
{
    for (unsigned i = 1; i < n; i++) {
        unsigned k = (unsigned)((hash_mix((uint64_t)seed << 8 | i) >> 32) % (i + 1));
        uint8_t node = order[i];
        order[i] = order[k];
        order[k] = node;
    }
}

static void place_shard(struct planner_cluster *p, struct planner_search search,
                        struct node_rank ranks[NODES_MAX], uint64_t group, uint32_t *out)
{
    const uint32_t rotation = planner_turn(p, group, p->n_nodes);
    unsigned replicas = search.shard->wanted;
    uint8_t chosen[REPLICAS_MAX];
    uint8_t order[NODES_MAX] = {0}; /* in which nodes win a tie */
    for (unsigned i = 0; i < p->n_nodes; i++) {
        order[i] = (uint8_t)(((uint64_t)rotation + i) % p->n_nodes);
    }
    for (unsigned k = 0; k < replicas; k++) {
        if (k == 1 && p->n_nodes >= 2 * replicas) { /* otherwise, all nodes are neighbors */
            shuffle_nodes(order, p->n_nodes, rotation);
        }
        struct best_node best = {.node = PLANNER_NONE};
        uint64_t free = search.candidates & ~search.others;
        for (unsigned i = 0; i < p->n_nodes; i++) {
            if ((free & planner_bit(order[i])) != 0) {
                consider_node(p, &search, order[i], ranks[order[i]], &best);
            }
        }
        sluice_assert(best.node != PLANNER_NONE);
        chosen[k] = (uint8_t)best.node;
        out[k] = best.node;
        search.others |= planner_bit(best.node);
        ranks[best.node].of_stream++;
        planner_count_replica(p, search.shard, best.node);
    }
    unsigned leader = choose_leader_in(p, chosen, replicas, group);
    for (unsigned k = 1; k < replicas; k++) {
        if (chosen[k] == leader) {
            out[k] = out[0];
            out[0] = leader;
        }
    }
}

bool planner_place(struct planner_cluster *p, unsigned n, unsigned replicas, uint64_t first_group,
                   uint32_t *out)
{
    sluice_assert(replicas <= REPLICAS_MAX);
    const struct planner_scale scale = planner_get_scale(p);
    const struct planner_shard empty = {.wanted = (uint8_t)replicas};
    const struct planner_search search = {
        .scale = &scale, .shard = &empty, .candidates = planner_classify_nodes(p).members};
    if (replicas == 0 || planner_set_size(search.candidates) < replicas) {
        return false;
    }
    struct node_rank ranks[NODES_MAX] = {0};
    for (unsigned i = 0; i < p->n_nodes; i++) {
        ranks[i] = rank_for_new_shards(p, i);
    }
    for (unsigned i = 0; i < n; i++) {
        place_shard(p, search, ranks, first_group + i, &out[(size_t)i * replicas]);
    }
    planner_spread_over_lanes(p, n, replicas, first_group, out);
    for (size_t i = 0; i < (size_t)n * replicas; i++) {
        out[i] = p->nodes[out[i]].id;
    }
    return true;
}

/* ---- sources ---- */

unsigned planner_find_source(const struct planner_cluster *p, const struct planner_scale *scale,
                             const struct planner_shard *s, uint64_t holders, uint64_t candidates)
{
    unsigned best = PLANNER_NONE;
    unsigned best_rank = 0;
    double best_gain = 0;
    FOR_EACH_NODE(node, candidates) {
        struct planner_level level = planner_get_level(p, scale, (unsigned)node);
        bool leads = node == s->leader;
        unsigned rank = 2 * planner_count_in_zone(p, holders, (unsigned)node);
        rank += !(leads && s->pinned);
        double gain = planner_sum(planner_gain_to_remove(scale, &level, s));
        gain -= leads ? cost_tolerance(scale) : 0;
        if (best == PLANNER_NONE || rank > best_rank || (rank == best_rank && gain > best_gain)) {
            best = (unsigned)node;
            best_rank = rank;
            best_gain = gain;
        }
    }
    return best;
}

unsigned planner_choose_drop(struct planner_cluster *p, const struct planner_shard *s)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].role == PLANNER_JOINING && s->replicas[i].replaces != PLANNER_NONE) {
            return PLANNER_NONE;
        }
    }
    const struct planner_layout layout = planner_get_layout(s);
    const struct planner_sets sets = planner_classify_nodes(p);
    const struct planner_scale scale = planner_get_scale(p);
    const uint64_t preferred[] = {
        layout.joining,          layout.empty, sets.lost, ~sets.up, sets.draining, ~sets.sound,
        ~planner_anchor_nodes(s)};
    for (size_t i = 0; i < ARRAY_LEN(preferred); i++) {
        unsigned node =
            planner_find_source(p, &scale, s, layout.staying, layout.staying & preferred[i]);
        if (node != PLANNER_NONE) {
            planner_uncount_replica(p, s, node);
            return node;
        }
    }
    return PLANNER_NONE;
}
