/* Builds inputs for the placement planner, and carries out its decisions at once. */
#ifndef SERVER_PLANNER_FIXTURE_H
#define SERVER_PLANNER_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/placement/planner.h"

#ifndef MODEL_SHARDS
#define MODEL_SHARDS 160
#endif
#define GIB (1ull << 30)

struct model {
    struct planner_cluster p;
    struct planner_shard shards[MODEL_SHARDS];
    uint64_t disks[NODES_MAX];
};

static const struct planner_options ALL_OPTIONS = {.cancel = true, .spread = true};

static inline void set_healthy(struct planner_node *n)
{
    n->member = n->up = n->fit = n->leads = n->settled = true;
    n->draining = n->lost = n->failing = n->full = false;
}

static inline void set_down(struct planner_node *n)
{
    n->up = n->fit = n->leads = n->settled = false;
}

static inline void set_lost(struct planner_node *n)
{
    set_down(n);
    n->lost = n->failing = true;
}

static inline void set_draining(struct planner_node *n)
{
    n->member = n->fit = n->leads = false;
    n->draining = true;
}

/* Adds a node with a disk of 100 GiB for each letter. The letter is its zone; '-' is none. */
static inline void add_nodes(struct model *m, const char *zones)
{
    for (; *zones != '\0'; zones++) {
        unsigned at = m->p.n_nodes++;
        unsigned zone = *zones == '-' ? at : NODES_MAX - 1 - (unsigned)(*zones - 'a');
        m->p.nodes[at] =
            (struct planner_node){.id = at + 1, .zone = (uint8_t)zone, .disk_known = true};
        set_healthy(&m->p.nodes[at]);
        m->disks[at] = 100 * GIB;
    }
}

/* Returns an empty cluster. It stays valid until the next call. */
static inline struct model *new_model(const char *zones)
{
    static struct model m;
    memset(&m, 0, sizeof m);
    m.p.shards = m.shards;
    add_nodes(&m, zones);
    return &m;
}

static inline struct planner_replica *add_replica(struct planner_shard *s, unsigned node)
{
    assert_true(s->n_replicas < REPLICAS_MAX);
    s->replicas[s->n_replicas] =
        (struct planner_replica){.node = (uint8_t)node, .replaces = PLANNER_NONE};
    return &s->replicas[s->n_replicas++];
}

/* Adds a shard with a replica on the node of each digit. The first one leads. */
static inline struct planner_shard *add_shard(struct model *m, const char *nodes, uint64_t bytes)
{
    assert_true(m->p.n_shards < MODEL_SHARDS);
    struct planner_shard *s = &m->shards[m->p.n_shards++];
    *s = (struct planner_shard){.group = m->p.n_shards,
                                .bytes = bytes,
                                .wanted = (uint8_t)strlen(nodes),
                                .leader = (uint8_t)(nodes[0] - '0'),
                                .copying = PLANNER_NONE,
                                .size_known = true,
                                .led = true};
    for (; *nodes != '\0'; nodes++) {
        add_replica(s, (unsigned)(*nodes - '0'));
    }
    return s;
}

static inline void add_shards(struct model *m, unsigned n, const char *nodes, uint64_t bytes)
{
    for (unsigned i = 0; i < n; i++) {
        add_shard(m, nodes, bytes);
    }
}

static inline struct planner_replica *begin_copy(struct planner_shard *s, unsigned from,
                                                 unsigned to)
{
    struct planner_replica *r = add_replica(s, to);
    r->role = PLANNER_JOINING;
    r->replaces = (uint8_t)from;
    return r;
}

static inline struct planner_replica *find_replica(struct planner_shard *s, unsigned node)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].node == node) {
            return &s->replicas[i];
        }
    }
    return NULL;
}

/* Returns the bytes on a node's disk. `finished` includes all of the copies in flight. */
static inline uint64_t bytes_on(struct model *m, unsigned node, bool finished)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < m->p.n_shards; i++) {
        struct planner_shard *s = &m->shards[i];
        const struct planner_replica *r = find_replica(s, node);
        if (r != NULL && (finished || r->role != PLANNER_JOINING)) {
            bytes += s->bytes;
        } else if (r != NULL && s->copying == node) {
            bytes += s->copied;
        }
    }
    return bytes;
}

static inline unsigned percent_full(struct model *m, unsigned node)
{
    return (unsigned)((bytes_on(m, node, true) * 100 + m->disks[node] - 1) / m->disks[node]);
}

/* Derives the nodes' reports from their replicas. */
static inline struct planner_cluster *prepare(struct model *m)
{
    for (unsigned i = 0; i < m->p.n_nodes; i++) {
        struct planner_node *n = &m->p.nodes[i];
        n->stored = bytes_on(m, i, false);
        n->available = m->disks[i] - min_u64(m->disks[i], n->stored);
    }
    for (struct planner_shard *s = m->shards; s < m->shards + m->p.n_shards; s++) {
        s->sender = s->leader;
        for (unsigned i = 0; i < s->n_replicas; i++) {
            if (s->sender == PLANNER_NONE || !m->p.nodes[s->sender].up) {
                s->sender = s->replicas[i].node;
            }
        }
    }
    planner_prepare(&m->p);
    return &m->p;
}

static inline unsigned replicas_on(struct model *m, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < m->p.n_shards; i++) {
        n += find_replica(&m->shards[i], node) != NULL;
    }
    return n;
}

/* Returns the number of pairs of a shard's replicas that share a zone. */
static inline unsigned pairs_in_zones(const struct model *m, const struct planner_shard *s)
{
    unsigned pairs = 0;
    for (unsigned a = 0; a < s->n_replicas; a++) {
        for (unsigned b = a + 1; b < s->n_replicas; b++) {
            assert_int_not_equal(s->replicas[a].node, s->replicas[b].node);
            pairs += m->p.nodes[s->replicas[a].node].zone == m->p.nodes[s->replicas[b].node].zone;
        }
    }
    return pairs;
}

static inline unsigned all_pairs_in_zones(const struct model *m)
{
    unsigned pairs = 0;
    for (unsigned i = 0; i < m->p.n_shards; i++) {
        pairs += pairs_in_zones(m, &m->shards[i]);
    }
    return pairs;
}

/* Returns the current plan. It stays valid until the next call. */
static inline struct planner_plan *plan_with(struct model *m, struct planner_options options)
{
    static struct planner_plan plan;
    planner_plan_free(&plan);
    planner_repair(prepare(m), options, &plan);
    return &plan;
}

static inline struct planner_plan *plan_of(struct model *m)
{
    return plan_with(m, ALL_OPTIONS);
}

static inline unsigned count_moves(const struct planner_plan *plan, enum planner_status status,
                                   enum planner_cause cause)
{
    unsigned n = 0;
    for (size_t i = 0; i < plan->n_moves; i++) {
        n += plan->moves[i].status == status && plan->moves[i].cause == cause;
    }
    return n;
}

/* Repairs until no move can start. Returns the number of moves. */
static inline unsigned repair_all(struct model *m)
{
    for (unsigned moves = 0;;) {
        const struct planner_plan *plan = plan_of(m);
        if (count_moves(plan, PLANNER_START, PLANNER_NO_CAUSE) == 0) {
            return moves;
        }
        for (size_t i = 0; i < plan->n_moves; i++) {
            if (plan->moves[i].status == PLANNER_START) {
                planner_apply(&m->p, &plan->moves[i]);
                assert_in_range(++moves, 1, 10 * MODEL_SHARDS);
            }
        }
    }
}

/* Applies the moves of planner_balance_leader() or _replica() until there is none. */
static inline unsigned settle(struct model *m, bool (*next)(const struct planner_cluster *p,
                                                            struct planner_move *out))
{
    struct planner_move move;
    unsigned moves = 0;
    while (next(prepare(m), &move)) {
        planner_apply(&m->p, &move);
        assert_in_range(++moves, 1, 10 * MODEL_SHARDS);
    }
    return moves;
}

#endif
