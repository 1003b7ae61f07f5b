/* Tests the balancer's choice of leader and replica moves: small fixed cases, then random clusters,
 * which must converge and never get worse. SEEDS=n sets the number of random clusters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/balance_plan.h"

enum { SHARDS = 120 };

struct balance_cluster {
    struct balance_node nodes[NODES_MAX];
    struct balance_shard shards[SHARDS];
    struct balance_input in;
};

static void add_nodes(struct balance_cluster *x, unsigned n)
{
    x->in = (struct balance_input){.nodes = x->nodes,
                                   .n_nodes = x->in.n_nodes,
                                   .shards = x->shards,
                                   .n_shards = x->in.n_shards};
    for (unsigned i = 0; i < n; i++) {
        unsigned at = x->in.n_nodes++;
        x->nodes[at] =
            (struct balance_node){.zone = at, .leads = true, .gives = true, .takes = true};
    }
}

/* Adds a shard with replicas on three consecutive nodes, starting at `leader` and wrapping at
 * `of`. */
static struct balance_shard *add_shard(struct balance_cluster *x, unsigned leader, unsigned of,
                                       uint32_t kib_per_s)
{
    struct balance_shard *s = &x->shards[x->in.n_shards++];
    *s = (struct balance_shard){.leader = (uint8_t)leader, .kib_per_s = kib_per_s, .n_nodes = 3};
    for (unsigned k = 0; k < 3; k++) {
        s->nodes[k] = (uint8_t)((leader + k) % of);
    }
    return s;
}

static unsigned replicas_on(const struct balance_cluster *x, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < x->in.n_shards; i++) {
        for (unsigned k = 0; k < x->shards[i].n_nodes; k++) {
            n += x->shards[i].nodes[k] == node;
        }
    }
    return n;
}

static unsigned led_by(const struct balance_cluster *x, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < x->in.n_shards; i++) {
        n += x->shards[i].leader == node;
    }
    return n;
}

static uint64_t load_on(const struct balance_cluster *x, unsigned node)
{
    uint64_t load = 0;
    for (unsigned i = 0; i < x->in.n_shards; i++) {
        load += x->shards[i].leader == node ? x->shards[i].kib_per_s : 0;
    }
    return load;
}

/* Returns the number of replica pairs, over all shards, that share a zone. */
static unsigned same_zone_pairs(const struct balance_cluster *x)
{
    unsigned pairs = 0;
    for (unsigned i = 0; i < x->in.n_shards; i++) {
        const struct balance_shard *s = &x->shards[i];
        for (unsigned a = 0; a < s->n_nodes; a++) {
            for (unsigned b = a + 1; b < s->n_nodes; b++) {
                assert_int_not_equal(s->nodes[a], s->nodes[b]);
                pairs += x->nodes[s->nodes[a]].zone == x->nodes[s->nodes[b]].zone;
            }
        }
    }
    return pairs;
}

typedef bool (*plan)(const struct balance_input *in, struct balance_move *out);

static unsigned settle(struct balance_cluster *x, plan next)
{
    struct balance_move move;
    unsigned moves = 0;
    while (next(&x->in, &move)) {
        balance_apply(x->shards, &move);
        assert_in_range(++moves, 1, 2000);
    }
    return moves;
}

static void leaders_without_load_go_by_their_number(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    for (unsigned i = 0; i < 9; i++) {
        add_shard(&x, 0, 3, 0);
    }
    assert_int_equal(settle(&x, balance_leader), 6);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(led_by(&x, i), 3);
    }
}

static void busy_shards_are_led_by_different_nodes(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    for (unsigned i = 0; i < 9; i++) {
        /* equal leader counts, but all load on one node */
        add_shard(&x, i % 3, 3, i % 3 == 0 ? 900 : 0);
    }
    assert_true(settle(&x, balance_leader) >= 2);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(load_on(&x, i), 900);
        assert_int_equal(led_by(&x, i), 3);
    }
}

/* After a split the load goes to the child shards, so moving the closed parent's leader would not
 * help. */
static void a_closed_shard_does_not_move_for_its_load(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    for (unsigned i = 0; i < 9; i++) {
        add_shard(&x, i % 3, 3, i % 3 == 0 ? 900 : 0)->closed = i % 3 == 0;
    }
    assert_int_equal(settle(&x, balance_leader), 0);
}

static void no_leader_moves_for_a_small_gain(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    add_shard(&x, 0, 3, 1000);
    add_shard(&x, 0, 3, 100);
    add_shard(&x, 1, 3, 1000);
    add_shard(&x, 2, 3, 900);
    assert_int_equal(settle(&x, balance_leader), 0);
    x.shards[3].kib_per_s = 300; /* now the gain is large enough */
    assert_int_equal(settle(&x, balance_leader), 1);
    assert_int_equal(x.shards[1].leader, 2);
}

static void nodes_that_had_better_not_lead_get_nothing(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    for (unsigned i = 0; i < 6; i++) {
        add_shard(&x, 0, 3, 500);
    }
    x.nodes[1].leads = false;
    x.shards[0].leader_stays = x.shards[1].leader_stays = true;
    settle(&x, balance_leader);
    assert_int_equal(led_by(&x, 0), 3);
    assert_int_equal(led_by(&x, 1), 0);
    assert_int_equal(led_by(&x, 2), 3);
    assert_true(x.shards[0].leader == 0 && x.shards[1].leader == 0);
}

static void a_new_node_gets_its_share_of_each_stream(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 3);
    for (unsigned i = 0; i < 16; i++) {
        add_shard(&x, i % 3, 3, 0)->stream = i / 8;
    }
    assert_int_equal(settle(&x, balance_replica), 0); /* every node holds every shard */
    add_nodes(&x, 1);
    assert_in_range(settle(&x, balance_replica), 10, 12);
    unsigned of_first = 0;
    for (unsigned i = 0; i < 8; i++) {
        for (unsigned k = 0; k < 3; k++) {
            of_first += x.shards[i].nodes[k] == 3;
        }
    }
    assert_in_range(of_first, 5, 6);
}

static void a_third_zone_gets_a_replica_of_each_shard(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 4);
    for (unsigned i = 0; i < 4; i++) {
        x.nodes[i].zone = i % 2;
    }
    for (unsigned i = 0; i < 8; i++) {
        add_shard(&x, i % 4, 4, 0);
    }
    assert_int_equal(settle(&x, balance_replica), 0);
    assert_int_equal(same_zone_pairs(&x), 8);
    add_nodes(&x, 1);
    settle(&x, balance_replica);
    assert_int_equal(same_zone_pairs(&x), 0);
    assert_int_equal(replicas_on(&x, 4), 8);
}

static void a_node_with_little_room_holds_fewer(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 4);
    for (unsigned i = 0; i < 40; i++) {
        add_shard(&x, i % 4, 4, 0);
    }
    assert_int_equal(settle(&x, balance_replica), 0);
    x.nodes[1].low_on_space = true;
    settle(&x, balance_replica);
    assert_in_range(replicas_on(&x, 1), 22, 27); /* down from 30 */
    x.nodes[1].takes = false;
    assert_int_equal(settle(&x, balance_replica), 0);
}

/* ---- reasons to hold back a move ---- */

static void hold_reason_is_reported(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    add_nodes(&x, 4);
    for (unsigned i = 0; i < 8; i++) {
        add_shard(&x, i % 3, 3, 0);
    }
    static const struct {
        struct balance_state is;
        enum balance_hold leaders, replicas;
    } cases[] = {
        {{.off = false}, BALANCE_EVEN, BALANCE_FREE},
        {{.off = true}, BALANCE_EVEN, BALANCE_OFF},
        {{.off = true, .drains = 2}, BALANCE_EVEN, BALANCE_DRAINS},
        {{.off = true, .drains = 2, .dead = 3}, BALANCE_DEAD, BALANCE_DEAD},
        {{.unwell = true, .moving = 2}, BALANCE_EVEN, BALANCE_DEGRADED},
        {{.moving = 1}, BALANCE_EVEN, BALANCE_FREE},
        {{.moving = 2}, BALANCE_EVEN, BALANCE_BUSY},
        {{.replicas_wait_ms = 1}, BALANCE_EVEN, BALANCE_SETTLES},
        {{.leaders_wait_ms = 1}, BALANCE_EVEN, BALANCE_FREE},
    };
    struct balance_move move;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_int_equal(balance_next_leader(&x.in, &cases[i].is, &move), cases[i].leaders);
        assert_int_equal(balance_next_replica(&x.in, &cases[i].is, &move), cases[i].replicas);
    }
    x.shards[1].leader = x.shards[2].leader = 0; /* now a leader move is due as well */
    assert_int_equal(balance_next_leader(&x.in, &cases[0].is, &move), BALANCE_FREE);
    assert_int_equal(balance_next_leader(&x.in, &cases[8].is, &move), BALANCE_SETTLES);
}

/* The predicted moves are the ones that are later made, whatever delays them now. Nothing is
 * predicted while a node drains. */
static void what_is_foreseen_happens(void **state)
{
    (void)state;
    struct balance_cluster x = {0};
    struct balance_cluster later;
    add_nodes(&x, 4);
    for (unsigned i = 0; i < 8; i++) {
        add_shard(&x, i % 3, 3, 0);
    }
    struct balance_move moves[SHARDS];
    struct balance_move next;
    const struct balance_state busy = {.moving = 2, .off = true, .replicas_wait_ms = 5};
    const struct balance_state drains = {.drains = 1};
    assert_int_equal(balance_preview(&x.in, &drains, x.shards, moves, SHARDS), 0);
    later = x;
    later.in.shards = later.shards;
    later.in.nodes = later.nodes;
    assert_int_equal(balance_preview(&x.in, &busy, x.shards, moves, 2), 2);
    unsigned n = 2 + balance_preview(&x.in, &busy, x.shards, moves + 2, SHARDS - 2);
    assert_in_range(n, 5, 10);
    for (unsigned i = 0; i < n; i++) {
        assert_true(balance_leader(&later.in, &next) || balance_replica(&later.in, &next));
        assert_memory_equal(&next, &moves[i], sizeof next);
        balance_apply(later.shards, &next);
    }
    assert_false(balance_leader(&later.in, &next) || balance_replica(&later.in, &next));
}

/* ---- random clusters ---- */

static uint64_t random_below(uint64_t *seed, uint64_t below)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (*seed >> 33) % below;
}

static void make_random_cluster(struct balance_cluster *x, uint64_t *seed)
{
    memset(x, 0, sizeof *x);
    add_nodes(x, 3 + (unsigned)random_below(seed, 8));
    unsigned zones = 1 + (unsigned)random_below(seed, x->in.n_nodes);
    for (unsigned i = 0; i < x->in.n_nodes; i++) {
        struct balance_node *n = &x->nodes[i];
        n->zone = (unsigned)random_below(seed, zones);
        n->gives = random_below(seed, 8) != 0;
        n->takes = n->gives && random_below(seed, 8) != 0;
        n->leads = n->takes && random_below(seed, 8) != 0;
        n->low_on_space = random_below(seed, 8) == 0;
    }
    unsigned shards = (unsigned)random_below(seed, SHARDS);
    uint64_t busy = random_below(seed, 3) * 1000 + 1;
    for (unsigned i = 0; i < shards; i++) {
        struct balance_shard *s = add_shard(x, 0, 3, 0);
        unsigned at = (unsigned)random_below(seed, x->in.n_nodes);
        s->n_nodes = (uint8_t)(1 + random_below(seed, 3));
        for (unsigned k = 0; k < s->n_nodes; k++) {
            /* skewed, so that low-numbered nodes hold more */
            s->nodes[k] = (uint8_t)((at * at / x->in.n_nodes + k) % x->in.n_nodes);
        }
        s->stream = i / 7;
        s->leader = s->nodes[random_below(seed, s->n_nodes)];
        s->kib_per_s = (uint32_t)(random_below(seed, busy) * random_below(seed, busy) / busy);
        s->leader_stays = random_below(seed, 10) == 0;
        s->replicas_stay = random_below(seed, 10) == 0;
    }
}

static unsigned weighted_replicas(const struct balance_cluster *x, unsigned node)
{
    unsigned all = 0;
    unsigned n = 0;
    for (unsigned i = 0; i < x->in.n_nodes; i++) {
        all += replicas_on(x, i);
        n += x->nodes[i].gives || x->nodes[i].takes;
    }
    return replicas_on(x, node) + (x->nodes[node].low_on_space ? 1 + (n > 0 ? all / n : 0) / 4 : 0);
}

static void check_leader_move(struct balance_cluster *x, const struct balance_move *m)
{
    struct balance_shard before = x->shards[m->shard];
    uint64_t most = load_on(x, m->from);
    unsigned number = led_by(x, m->from);
    assert_true(!before.leader_stays && before.leader == m->from);
    assert_true(x->nodes[m->from].leads && x->nodes[m->to].leads);
    balance_apply(x->shards, m);
    assert_memory_equal(before.nodes, x->shards[m->shard].nodes, sizeof before.nodes);
    if (m->reason == BALANCE_LOAD) { /* allow for the rounding of small loads */
        assert_true(load_on(x, m->to) < most + BALANCE_IDLE_KIB * x->in.n_shards);
    } else {
        assert_true(led_by(x, m->to) < number);
    }
}

static void check_replica_move(struct balance_cluster *x, const struct balance_move *m)
{
    const struct balance_shard *s = &x->shards[m->shard];
    unsigned pairs = same_zone_pairs(x);
    unsigned most = weighted_replicas(x, m->from);
    assert_true(!s->replicas_stay && x->nodes[m->from].gives && x->nodes[m->to].takes);
    balance_apply(x->shards, m);
    if (m->reason == BALANCE_ZONES) {
        assert_true(same_zone_pairs(x) < pairs);
    } else {
        assert_true(same_zone_pairs(x) <= pairs);
        assert_true(weighted_replicas(x, m->to) < most);
    }
}

static void any_cluster_comes_to_rest_and_is_no_worse(void **state)
{
    (void)state;
    const char *more = getenv("SEEDS");
    uint64_t seeds = more != NULL ? strtoull(more, NULL, 10) : 400;
    for (uint64_t i = 1; i <= seeds; i++) {
        uint64_t seed = i;
        static struct balance_cluster x;
        make_random_cluster(&x, &seed);
        struct balance_move m;
        unsigned moves = 0;
        while (balance_leader(&x.in, &m)) {
            check_leader_move(&x, &m);
            assert_in_range(++moves, 1, 10 * SHARDS);
        }
        for (moves = 0; balance_replica(&x.in, &m);) {
            check_replica_move(&x, &m);
            assert_in_range(++moves, 1, 10 * SHARDS);
        }
        /* Rebalancing the leaders after replica moves must not trigger further replica moves. */
        settle(&x, balance_leader);
        assert_false(balance_replica(&x.in, &m));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(leaders_without_load_go_by_their_number),
        cmocka_unit_test(busy_shards_are_led_by_different_nodes),
        cmocka_unit_test(a_closed_shard_does_not_move_for_its_load),
        cmocka_unit_test(no_leader_moves_for_a_small_gain),
        cmocka_unit_test(nodes_that_had_better_not_lead_get_nothing),
        cmocka_unit_test(a_new_node_gets_its_share_of_each_stream),
        cmocka_unit_test(a_third_zone_gets_a_replica_of_each_shard),
        cmocka_unit_test(a_node_with_little_room_holds_fewer),
        cmocka_unit_test(hold_reason_is_reported),
        cmocka_unit_test(what_is_foreseen_happens),
        cmocka_unit_test(any_cluster_comes_to_rest_and_is_no_worse),
    };
    cmocka_set_test_filter(getenv("TEST"));
    return cmocka_run_group_tests(tests, NULL, NULL);
}
