/* Declarations that the files of the planner share. */
#ifndef SLUICE_PLACEMENT_PLANNER_IMPL_H
#define SLUICE_PLACEMENT_PLANNER_IMPL_H

#include "server/placement/planner.h"

/* Runs a statement with `node` set to each member of a set, in ascending order. */
#define FOR_EACH_NODE(node, set) \
    for (uint64_t rest_##node = (set), node; \
         rest_##node != 0 && (node = (uint64_t)__builtin_ctzll(rest_##node), true); \
         rest_##node &= rest_##node - 1)

static inline unsigned planner_set_size(uint64_t set)
{
    return (unsigned)__builtin_popcountll(set);
}

/* Returns the set of one node, or the empty set for PLANNER_NONE. */
static inline uint64_t planner_set_of(unsigned node)
{
    return node != PLANNER_NONE ? planner_bit(node) : 0;
}

/* ---- planner.c: nodes, shards and space ---- */

struct planner_sets {
    uint64_t members, up, lost, draining;
    uint64_t takers; /* members that can take a replica now, given the space */
    uint64_t sound;  /* members without any fault: those that may lead */
};
struct planner_sets planner_classify_nodes(const struct planner_cluster *p);

/* The nodes of a shard's replicas. */
struct planner_layout {
    uint64_t holders; /* all of them */
    uint64_t staying; /* those that remain once the moves in flight have finished */
    uint64_t joining, empty;
};
struct planner_layout planner_get_layout(const struct planner_shard *s);
/* Returns true if the shard is healthy and at rest, so that a move that it does not need may
 * start. */
bool planner_is_movable(const struct planner_shard *s, const struct planner_layout *layout,
                        const struct planner_sets *sets);

/* Returns the nodes on which the shard's anchor stays, or the empty set if it has no anchor. */
static inline uint64_t planner_anchor_nodes(const struct planner_shard *s)
{
    return s->anchor != NULL ? planner_get_layout(s->anchor).staying : 0;
}

/* Returns the bytes that a move of one replica causes to be copied. */
static inline uint64_t planner_unit_bytes(const struct planner_shard *s)
{
    return s->bytes + s->attached;
}

/* Loads are rounded down to a multiple of this many KiB/s, so that noise moves nothing. */
enum { PLANNER_IDLE_KIB = 16 };
static inline uint64_t planner_round_load(uint32_t kib_per_s)
{
    return kib_per_s / PLANNER_IDLE_KIB * (uint64_t)PLANNER_IDLE_KIB;
}

/* Add a replica of the shard to a node's totals, or subtract it. */
void planner_count_replica(struct planner_cluster *p, const struct planner_shard *s, unsigned node);
void planner_uncount_replica(struct planner_cluster *p, const struct planner_shard *s,
                             unsigned node);
/* Returns the bytes that the joining replica on `node` has yet to copy. */
uint64_t planner_bytes_to_copy(const struct planner_shard *s, unsigned node);
/* Returns true if the node stays within `percent` of its capacity with `bytes` more. */
bool planner_fits(const struct planner_cluster *p, unsigned node, uint64_t bytes, unsigned percent);
/* Like planner_fits(), for a new copy. It leaves space for the node's replicas to catch up. */
bool planner_admits(const struct planner_cluster *p, unsigned node, uint64_t bytes,
                    unsigned percent);

/* Returns how many of the nodes in `set` are in the zone of `node`. */
static inline unsigned planner_count_in_zone(const struct planner_cluster *p, uint64_t set,
                                             unsigned node)
{
    return planner_set_size(set & p->zones[p->nodes[node].zone]);
}
/* Returns the nodes whose zones have more than `limit` of the nodes in `set`. */
uint64_t planner_crowded_nodes(const struct planner_cluster *p, uint64_t set, unsigned limit);

/* ---- planner_budget.c ---- */

/* Appends a move, and charges it to the budget if it is a copy that runs or starts. */
void planner_append_move(struct planner_plan *plan, const struct planner_cluster *p,
                         const struct planner_move *move);

/* ---- planner_cost.c: one measure of imbalance (README.md, "Balance") ---- */

/* The cluster's means, by which fill, load and count are compared. No move changes them. */
struct planner_scale {
    double fill_weight; /* per byte; 0 if a disk's size is unknown */
    double fill_band;
    double growth; /* bytes by which each replica is expected to grow */
    double load, count;
};
struct planner_scale planner_get_scale(const struct planner_cluster *p);

/* A node as the cost sees it. */
struct planner_level {
    double fill, fill_per_byte, load, count;
};
struct planner_level planner_get_level(const struct planner_cluster *p,
                                       const struct planner_scale *scale, unsigned node);

struct planner_cost {
    double fill, load, count;
};
/* Return how much the imbalance rises if a node gains a replica of the shard, and how much it falls
 * if the node loses one. */
struct planner_cost planner_cost_to_add(const struct planner_scale *scale,
                                        const struct planner_level *node,
                                        const struct planner_shard *s);
struct planner_cost planner_gain_to_remove(const struct planner_scale *scale,
                                           const struct planner_level *node,
                                           const struct planner_shard *s);
/* Returns the gain below which moving a replica of the shard is not worth the copy. */
double planner_price_of_move(const struct planner_scale *scale, const struct planner_shard *s);
/* Returns the part of the imbalance that a move reduces the most. */
enum planner_reason planner_main_reason(struct planner_cost gain, struct planner_cost cost);

static inline double planner_sum(struct planner_cost cost)
{
    return cost.fill + cost.load + cost.count;
}

/* ---- planner_choose.c ---- */

struct planner_search {
    const struct planner_scale *scale;
    const struct planner_shard *shard;
    uint64_t others;     /* the shard's replicas that count for zone spread */
    uint64_t candidates; /* possible targets */
    uint64_t preferred;  /* the anchor's nodes, which win among equally good zones */
    unsigned fill_limit;
};
/* Returns the best candidate that has the space, or PLANNER_NONE. */
unsigned planner_find_target(const struct planner_cluster *p, const struct planner_search *search);
/* Returns the candidate whose replica of the shard is best removed. `holders` count for zones. */
unsigned planner_find_source(const struct planner_cluster *p, const struct planner_scale *scale,
                             const struct planner_shard *s, uint64_t holders, uint64_t candidates);

#endif
