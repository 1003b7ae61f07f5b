/* See planner_lanes.h. */
#include "server/placement/planner_lanes.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/placement/planner_impl.h"

enum {
    CANDIDATES_PER_NODE = 4, /* placements that are compared for each shard */
    LEADER_WEIGHT = 8        /* of a leader's excess, relative to that of a replica */
};

/* Identifies the lane on which a node runs a group. */
struct lane_slot {
    unsigned node;
    uint64_t group;
};

static unsigned count_lanes(const struct planner_cluster *p, unsigned node)
{
    return p->nodes[node].lanes > 0 ? p->nodes[node].lanes : 1;
}

static void clear_counts(struct lane_counts *c, const struct planner_cluster *p)
{
    FOR_EACH_NODE(node, c->nodes) {
        c->of_node[node] = 0;
        memset(c->of_lane[node], 0, count_lanes(p, (unsigned)node) * sizeof(int));
    }
    c->nodes = 0;
}

static void add_count(struct lane_counts *c, const struct planner_cluster *p, struct lane_slot at,
                      int n)
{
    c->nodes |= planner_bit(at.node);
    c->of_node[at.node] += n;
    c->of_lane[at.node][at.group % count_lanes(p, at.node)] += n;
}

/* Returns by how much the lane's count exceeds the mean of its node's lanes. */
static double get_excess(const struct lane_counts *c, const struct planner_cluster *p,
                         struct lane_slot at)
{
    unsigned lanes = count_lanes(p, at.node);
    return c->of_lane[at.node][at.group % lanes] - (double)c->of_node[at.node] / lanes;
}

/* ---- moves ---- */

static void follow_stream(struct lane_counts *c, const struct planner_cluster *p, uint32_t first,
                          bool leaders)
{
    const uint32_t stream = p->shards[first].stream;
    if (first > 0 && p->shards[first - 1].stream == stream) {
        return;
    }
    clear_counts(c, p);
    for (uint32_t i = first; i < p->n_shards && p->shards[i].stream == stream; i++) {
        const struct planner_shard *s = &p->shards[i];
        FOR_EACH_NODE(node, leaders ? planner_set_of(s->leader) : planner_get_layout(s).staying) {
            add_count(c, p, (struct lane_slot){(unsigned)node, s->group}, s->anchor == NULL);
        }
    }
}

void lane_counts_follow_leaders(struct lane_counts *c, const struct planner_cluster *p,
                                uint32_t shard)
{
    follow_stream(c, p, shard, true);
}

void lane_counts_follow_replicas(struct lane_counts *c, const struct planner_cluster *p,
                                 uint32_t shard)
{
    follow_stream(c, p, shard, false);
}

void lane_counts_move(struct lane_counts *c, const struct planner_cluster *p,
                      const struct planner_move *move)
{
    add_count(c, p, (struct lane_slot){move->from, p->shards[move->shard].group}, -1);
    add_count(c, p, (struct lane_slot){move->to, p->shards[move->shard].group}, 1);
}

unsigned lane_counts_skew(const struct lane_counts *c, const struct planner_cluster *p,
                          const struct planner_move *move)
{
    const uint64_t group = p->shards[move->shard].group;
    return (unsigned)(get_excess(c, p, (struct lane_slot){move->from, group}) < -0.5) +
           (get_excess(c, p, (struct lane_slot){move->to, group}) > 0.5);
}

/* ---- new shards ---- */

uint32_t planner_turn(const struct planner_cluster *p, uint64_t group, unsigned n)
{
    uint64_t lanes = 1, nodes = max_u64(n, 1);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        lanes = max_u64(lanes, p->nodes[i].lanes);
    }
    uint64_t period = lanes; /* after which both the turns and the lanes repeat */
    while (period % nodes != 0) {
        period += lanes;
    }
    return (uint32_t)(period == nodes * lanes ? group : group + group / period);
}

struct spread {
    const struct planner_cluster *p;
    struct lane_counts leaders, replicas;
    unsigned width; /* replicas of each shard */
};

static double weigh_placement(const struct spread *s, const uint32_t *nodes, uint64_t group)
{
    double sum = LEADER_WEIGHT * get_excess(&s->leaders, s->p, (struct lane_slot){nodes[0], group});
    for (unsigned k = 0; k < s->width; k++) {
        sum += get_excess(&s->replicas, s->p, (struct lane_slot){nodes[k], group});
    }
    return sum;
}

/* Moves the best of the first `n` placements to the front, and counts it. */
static void take_best_placement(struct spread *s, uint32_t *placements, size_t n, uint64_t group)
{
    size_t best = 0;
    double least = weigh_placement(s, placements, group);
    for (size_t i = 1; i < n; i++) {
        double weight = weigh_placement(s, &placements[i * s->width], group);
        if (weight < least) {
            least = weight;
            best = i;
        }
    }
    uint32_t nodes[REPLICAS_MAX];
    const size_t size = s->width * sizeof *nodes;
    memcpy(nodes, &placements[best * s->width], size);
    memmove(&placements[s->width], placements, best * size);
    memcpy(placements, nodes, size);
    add_count(&s->leaders, s->p, (struct lane_slot){placements[0], group}, 1);
    for (unsigned k = 0; k < s->width; k++) {
        add_count(&s->replicas, s->p, (struct lane_slot){nodes[k], group}, 1);
    }
}

void planner_spread_over_lanes(const struct planner_cluster *p, unsigned n, unsigned replicas,
                               uint64_t first_group, uint32_t *placements)
{
    struct spread *s = xcalloc(1, sizeof *s);
    s->p = p;
    s->width = replicas;
    for (unsigned i = 0; i < n; i++) {
        take_best_placement(s, &placements[(size_t)i * replicas],
                            min_u64(n - i, (uint64_t)CANDIDATES_PER_NODE * p->n_nodes),
                            first_group + i);
    }
    free(s);
}
