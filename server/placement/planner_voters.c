/* Chooses the controller's voters, so that no zone has more of them than it must. */
#include "proto/base.h"
#include "server/placement/planner_impl.h"

/* Returns the candidate that should join `voters`: one that is up, then one in the zone with the
 * fewest of them, then a healthy one, then the first. Returns PLANNER_NONE if there is none. */
static unsigned choose_new_voter(const struct planner_cluster *p, uint64_t voters,
                                 uint64_t candidates)
{
    unsigned best = PLANNER_NONE;
    unsigned best_rank = UINT32_MAX;
    FOR_EACH_NODE(node, candidates) {
        const struct planner_node *n = &p->nodes[node];
        unsigned rank = (unsigned)!n->up << 16 |
                        planner_count_in_zone(p, voters, (unsigned)node) << 8 |
                        (unsigned)!n->leads << 1 | ((n->unreachable & voters) != 0);
        if (rank < best_rank) {
            best = (unsigned)node;
            best_rank = rank;
        }
    }
    return best;
}

/* Returns the voter that is needed least: one that is down, then one in the zone with the most of
 * them, then the last. It is never the leader. Returns PLANNER_NONE if there is none. */
static unsigned choose_spare_voter(const struct planner_cluster *p, uint64_t voters,
                                   unsigned leader)
{
    unsigned best = PLANNER_NONE;
    unsigned best_rank = 0;
    FOR_EACH_NODE(node, voters & ~planner_set_of(leader)) {
        const struct planner_node *n = &p->nodes[node];
        unsigned rank = (unsigned)!n->up << 16 |
                        planner_count_in_zone(p, voters, (unsigned)node) << 8 | !n->leads;
        if (rank >= best_rank) {
            best = (unsigned)node;
            best_rank = rank;
        }
    }
    return best;
}

static uint64_t improve_spread(const struct planner_cluster *p, const struct planner_voters *v)
{
    unsigned out = choose_spare_voter(p, v->current, v->leader);
    if (out == PLANNER_NONE || (v->current & ~planner_classify_nodes(p).up) != 0) {
        return v->current;
    }
    uint64_t others = v->current & ~planner_bit(out);
    unsigned in = choose_new_voter(p, others, v->steady & v->eligible & ~v->current);
    bool helps = in != PLANNER_NONE &&
                 planner_count_in_zone(p, others, in) < planner_count_in_zone(p, others, out);
    return helps ? others | planner_bit(in) : v->current;
}

unsigned planner_count_voters(const struct planner_cluster *p)
{
    uint64_t remaining = 0;
    unsigned zones = 0, seats = 0; /* a zone may have two of five voters */
    for (unsigned i = 0; i < p->n_nodes; i++) {
        if (p->nodes[i].member && !p->nodes[i].lost) {
            unsigned neighbors = planner_count_in_zone(p, remaining, i);
            zones += neighbors == 0;
            seats += neighbors < 2;
            remaining |= planner_bit(i);
        }
    }
    return planner_set_size(remaining) >= 5 && (zones < 3 || seats >= 5) ? 5 : 3;
}

/* Returns the number of voters to have. It is odd, unless the current number is kept. */
static unsigned choose_voter_count(const struct planner_voters *v)
{
    unsigned size = (unsigned)min_u64(v->size, max_u64(planner_set_size(v->eligible), 1));
    size -= size % 2 == 0;
    /* Nodes that are down may return, and a smaller group would survive fewer failures then. */
    bool absent = (v->members & ~v->eligible) != 0;
    return absent ? (unsigned)max_u64(size, planner_set_size(v->current)) : size;
}

uint64_t planner_choose_voters(const struct planner_cluster *p, const struct planner_voters *v)
{
    unsigned size = choose_voter_count(v);
    if (size % 2 == 0) {
        return v->current;
    }
    uint64_t voters = v->current & v->eligible;
    while (planner_set_size(voters) > size) {
        voters &= ~planner_set_of(choose_spare_voter(p, voters, v->leader));
    }
    /* A voter that is not eligible stays while no other node can take its place. */
    const uint64_t sources[] = {v->eligible & planner_classify_nodes(p).up, v->current};
    for (size_t i = 0; i < ARRAY_LEN(sources); i++) {
        while (planner_set_size(voters) < size && (sources[i] & ~voters) != 0) {
            voters |= planner_set_of(choose_new_voter(p, voters, sources[i] & ~voters));
        }
    }
    if (planner_set_size(voters) != size) {
        return v->current;
    }
    return voters != v->current ? voters : improve_spread(p, v);
}
