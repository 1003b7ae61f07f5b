/* Runs the planner against random clusters, whose copies take time and whose nodes fail and return.
 * SEEDS=n sets the number of clusters. */
#define MODEL_SHARDS 60000
#include "tests/unit/server/server_planner_fixture.h"

enum { SHARDS_MAX = 40, FAULT_ROUNDS = 30, ROUNDS_MAX = 3000 };

struct run {
    struct model *m;
    uint64_t random;
    struct planner_options options;
    bool calm; /* no more faults happen, and all copies from before have ended */
};

static unsigned random_below(struct run *r, unsigned below)
{
    r->random = r->random * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)((r->random >> 33) % below);
}

static void add_random_shard(struct run *r, uint64_t bytes_max, uint32_t load_max)
{
    struct model *m = r->m;
    struct planner_shard *s =
        add_shard(m, "", bytes_max / 64 * random_below(r, 9) * random_below(r, 9));
    s->wanted = (uint8_t)min_u64((unsigned[]){1, 2, 3, 3, 3, 5}[random_below(r, 6)], m->p.n_nodes);
    while (s->n_replicas < s->wanted) {
        unsigned node = random_below(r, 1 + random_below(r, m->p.n_nodes)); /* skewed */
        if (find_replica(s, node) == NULL) {
            add_replica(s, node);
        }
    }
    s->stream = m->p.n_shards / 7;
    s->leader = s->replicas[0].node;
    s->load = s->long_load = random_below(r, 3) == 0 ? random_below(r, load_max) : 0;
    s->pinned = random_below(r, 10) == 0;
    s->replicas_stay = random_below(r, 15) == 0;
}

static void make_cluster(struct run *r)
{
    struct model *m = r->m;
    m->p.n_nodes = m->p.n_shards = 0;
    unsigned zones = random_below(r, 5);
    for (unsigned n = 3 + random_below(r, 7); n > 0; n--) {
        add_nodes(m, (char[]){zones == 0 ? '-' : (char)('a' + random_below(r, zones)), '\0'});
    }
    uint64_t bytes_max = random_below(r, 4) * 10 * GIB;
    uint32_t load_max = 1 + random_below(r, 3) * 4000;
    for (unsigned n = random_below(r, SHARDS_MAX); n > 0; n--) {
        add_random_shard(r, bytes_max, load_max);
    }
    for (unsigned i = 0; i < m->p.n_nodes; i++) {
        m->disks[i] = bytes_on(m, i, true) + (1 + random_below(r, 12) * random_below(r, 12)) * GIB;
    }
}

static void inject_fault(struct run *r)
{
    struct model *m = r->m;
    struct planner_node *n = &m->p.nodes[random_below(r, m->p.n_nodes)];
    switch (random_below(r, 12)) {
    case 0:
        set_lost(n);
        break;
    case 1:
        set_draining(n);
        break;
    case 2:
        set_down(n);
        break;
    case 3:
        for (unsigned i = 0; i < m->p.n_nodes; i++) {
            if (m->p.nodes[i].zone == n->zone) {
                set_lost(&m->p.nodes[i]);
            }
        }
        break;
    default:
        set_healthy(n);
    }
}

static void remove_replica(struct planner_shard *s, unsigned node, unsigned heir)
{
    *find_replica(s, node) = s->replicas[s->n_replicas - 1];
    s->n_replicas--;
    s->leader = s->leader == node ? (uint8_t)heir : s->leader;
}

/* Returns how many of the shard's other replicas that stay and are not lost are in a zone. */
static unsigned count_in_zone(const struct model *m, struct planner_shard *s, unsigned node,
                              unsigned except)
{
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        unsigned other = s->replicas[i].node;
        bool replaced = false;
        for (unsigned k = 0; k < s->n_replicas; k++) {
            replaced |= s->replicas[k].replaces == other;
        }
        n += other != except && !replaced && !m->p.nodes[other].lost &&
             m->p.nodes[other].zone == m->p.nodes[node].zone;
    }
    return n;
}

static void start_move(struct run *r, const struct planner_move *move)
{
    struct model *m = r->m;
    struct planner_shard *s = &m->shards[move->shard];
    assert_true(m->p.nodes[move->to].fit && find_replica(s, move->to) == NULL);
    bool needed = move->reason >= PLANNER_REPAIR;
    if (!needed) {
        unsigned before = count_in_zone(m, s, move->from, move->from);
        unsigned after = count_in_zone(m, s, move->to, move->from);
        assert_true(move->reason == PLANNER_ZONES ? after < before : after <= before);
        assert_false(s->replicas_stay || (s->pinned && s->leader == move->from));
    }
    begin_copy(s, move->from, move->to);
    assert_in_range(percent_full(m, move->to), 0,
                    move->reason == PLANNER_ZONES ? PLANNER_FILL_TIGHT : PLANNER_FILL_LIMIT);
}

static void finish_move(struct planner_shard *s, const struct planner_move *move)
{
    *find_replica(s, move->to) =
        (struct planner_replica){.node = move->to, .replaces = PLANNER_NONE};
    if (move->from != PLANNER_NONE) {
        remove_replica(s, move->from, move->to);
    }
}

static void cancel_move(struct run *r, const struct planner_move *move)
{
    struct planner_shard *s = &r->m->shards[move->shard];
    /* Without faults, only another move can make a move pointless. */
    assert_true(!r->calm || move->cause == PLANNER_NOT_NEEDED);
    remove_replica(s, move->to, PLANNER_NONE);
    if (!r->options.cancel) {
        begin_copy(s, move->from, move->instead);
    }
}

/* Checks that each copy starts while its nodes are below the limit. */
static void check_budgets(const struct model *m, const struct planner_plan *plan, size_t first,
                          uint32_t limit_mib)
{
    uint32_t sent[NODES_MAX] = {0}, received[NODES_MAX] = {0};
    for (size_t i = 0; i < plan->n_moves; i++) {
        const struct planner_move *move = &plan->moves[i];
        const struct planner_shard *s = &m->shards[move->shard];
        if (move->status == PLANNER_START && i >= first) {
            assert_true(sent[s->sender] < limit_mib && received[move->to] < limit_mib);
        }
        if (move->status == PLANNER_START || move->status == PLANNER_RUNNING) {
            sent[s->sender] += planner_copy_cost_mib(s->bytes);
            received[move->to] += planner_copy_cost_mib(s->bytes);
        }
    }
}

/* Returns the number of leaders that have moved. */
static size_t balance_leaders(struct model *m)
{
    struct planner_plan plan = {0};
    static struct planner_shard shards[MODEL_SHARDS];
    struct planner_cluster p = *prepare(m);
    p.shards = memcpy(shards, m->shards, p.n_shards * sizeof *shards);
    planner_balance_leaders(&p, &plan);
    size_t n = plan.n_moves;
    for (const struct planner_move *move = plan.moves; n > 0 && move < plan.moves + n; move++) {
        assert_true(m->p.nodes[move->to].leads && !m->shards[move->shard].pinned);
        planner_apply(&m->p, move);
    }
    planner_plan_free(&plan);
    return n;
}

/* Returns the number of copies that have started. */
static size_t balance_replicas(struct run *r)
{
    struct planner_plan *plan = plan_with(r->m, r->options);
    if (count_moves(plan, PLANNER_START, PLANNER_NO_CAUSE) > 0) {
        return 0;
    }
    static struct planner_shard shards[MODEL_SHARDS];
    struct planner_cluster p = r->m->p;
    p.shards = memcpy(shards, r->m->shards, p.n_shards * sizeof *shards);
    const size_t first = plan->n_moves;
    planner_balance_replicas(&p, plan);
    check_budgets(r->m, plan, first, PLANNER_BALANCE_BUDGET_MIB);
    for (size_t i = first; i < plan->n_moves; i++) {
        start_move(r, &plan->moves[i]);
    }
    return plan->n_moves - first;
}

/* Takes one round as the controller does. Returns false if there is nothing left to do. */
static bool run_round(struct run *r)
{
    struct model *m = r->m;
    const struct planner_plan *plan = plan_with(m, r->options);
    unsigned running = count_moves(plan, PLANNER_RUNNING, PLANNER_NO_CAUSE);
    check_budgets(m, plan, 0, PLANNER_REPAIR_BUDGET_MIB);
    unsigned active = 0;
    for (size_t i = 0; i < plan->n_moves; i++) { /* cancellations come first */
        const struct planner_move *move = &plan->moves[i];
        active += move->status != PLANNER_BLOCKED;
        if (move->status == PLANNER_START) {
            start_move(r, move);
        } else if (move->status == PLANNER_CANCEL) {
            cancel_move(r, move);
        } else if (move->status == PLANNER_RUNNING && random_below(r, 3) == 0) {
            finish_move(&m->shards[move->shard], move);
        }
    }
    size_t balancing = balance_leaders(m);
    balancing += active == running ? balance_replicas(r) : 0;
    return active + balancing > 0;
}

/* Whatever remains blocked for lack of space fits on no node that could take it. */
static void check_blocked(struct model *m, const struct planner_move *move)
{
    struct planner_shard *s = &m->shards[move->shard];
    assert_int_equal(move->status, PLANNER_BLOCKED);
    if (move->to != PLANNER_NONE || move->reason != PLANNER_REPAIR) {
        return;
    }
    uint64_t limit = move->cause == PLANNER_ZONE_LOST ? PLANNER_FILL_TEMPORARY : PLANNER_FILL_LIMIT;
    for (unsigned i = 0; i < m->p.n_nodes; i++) {
        assert_true(!m->p.nodes[i].fit || find_replica(s, i) != NULL ||
                    (bytes_on(m, i, true) + s->bytes) * 100 > m->disks[i] * limit);
    }
}

static void check_fixed_point(struct run *r)
{
    struct model *m = r->m;
    static struct planner_shard before[SHARDS_MAX];
    memcpy(before, m->shards, sizeof before);
    assert_false(run_round(r));
    assert_memory_equal(before, m->shards, sizeof before);
    const struct planner_plan *plan = plan_with(m, r->options);
    for (size_t i = 0; i < plan->n_moves; i++) {
        check_blocked(m, &plan->moves[i]);
    }
}

static void come_to_rest(struct run *r)
{
    for (unsigned round = 0; run_round(r); round++) {
        assert_in_range(round, 0, ROUNDS_MAX);
    }
    check_fixed_point(r);
}

static uint64_t count_seeds(void)
{
    const char *more = getenv("SEEDS");
    return more != NULL ? strtoull(more, NULL, 10) : 300;
}

static void any_cluster_comes_to_rest_after_faults(void **state)
{
    (void)state;
    struct model *m = new_model("");
    for (uint64_t seed = 1; seed <= count_seeds(); seed++) {
        struct run r = {
            .m = m, .random = seed, .options = {.cancel = seed % 4 != 0, .spread = true}};
        make_cluster(&r);
        for (unsigned round = 0; round < FAULT_ROUNDS; round++) {
            inject_fault(&r);
            run_round(&r);
        }
        come_to_rest(&r);
        for (unsigned i = 0; i < m->p.n_nodes; i++) {
            set_healthy(&m->p.nodes[i]);
        }
        come_to_rest(&r);
    }
}

static void a_healthy_cluster_comes_to_rest_with_no_worse_spread(void **state)
{
    (void)state;
    struct model *m = new_model("");
    for (uint64_t seed = 1; seed <= count_seeds(); seed++) {
        struct run r = {.m = m, .random = ~seed, .options = ALL_OPTIONS, .calm = true};
        make_cluster(&r);
        unsigned pairs = all_pairs_in_zones(m);
        come_to_rest(&r);
        assert_in_range(all_pairs_in_zones(m), 0, pairs);
    }
}

static void voters_end_up_spread_as_far_as_possible(void **state)
{
    (void)state;
    struct model *m = new_model("");
    for (uint64_t seed = 1; seed <= count_seeds(); seed++) {
        struct run r = {.m = m, .random = seed};
        make_cluster(&r);
        uint64_t all = planner_bit(m->p.n_nodes) - 1;
        struct planner_voters v = {.members = all,
                                   .current = random_below(&r, (unsigned)all) | 1,
                                   .eligible = all,
                                   .steady = all,
                                   .size = 1 + 2 * random_below(&r, 3)};
        for (unsigned round = 0; round < 6; round++) {
            v.current = planner_choose_voters(prepare(m), &v);
            assert_true((v.current & 1) != 0 && __builtin_parityll(v.current));
        }
        assert_int_equal(planner_choose_voters(&m->p, &v), v.current);
        for (unsigned a = 0; a < NODES_MAX; a++) {
            for (unsigned b = 0; b < NODES_MAX; b++) {
                assert_true((m->p.zones[b] & ~v.current) == 0 ||
                            __builtin_popcountll(m->p.zones[a] & v.current) <=
                                __builtin_popcountll(m->p.zones[b] & v.current) + 1);
            }
        }
    }
}

enum { AT_ONCE = 10000 };

static struct planner_cluster *place_shards(struct model *m, unsigned shards, unsigned per_stream,
                                            uint64_t bytes)
{
    static uint32_t nodes[AT_ONCE * 3];
    struct planner_cluster *p = prepare(m);
    while (p->n_shards < shards) {
        assert_true(planner_place(p, per_stream, 3, p->n_shards, nodes));
        for (unsigned i = 0; i < per_stream * 3; i++) {
            struct planner_shard *s =
                i % 3 == 0 ? add_shard(m, "", bytes) : &m->shards[p->n_shards - 1];
            add_replica(s, nodes[i] - 1);
            s->stream = (p->n_shards - 1) / per_stream;
            s->wanted = 3;
            s->leader = s->replicas[0].node;
        }
    }
    return p;
}

/* Adds a node to an even cluster. Every copy must go to it, and be needed for its share. */
static void check_expansion(unsigned nodes, unsigned shards, unsigned per_stream, bool one_lost)
{
    struct run r = {.m = new_model(""), .options = ALL_OPTIONS};
    struct model *m = r.m;
    for (unsigned i = 0; i < nodes; i++) {
        add_nodes(m, "-");
    }
    place_shards(m, shards, per_stream, 0);
    if (one_lost) {
        set_lost(&m->p.nodes[0]);
        repair_all(m);
    }
    add_nodes(m, "-");
    unsigned copies = 0, rounds = 0, leaders = 0;
    for (size_t n; (n = balance_replicas(&r)) > 0; copies += (unsigned)n, rounds++) {
        const struct planner_plan *plan = plan_of(m);
        assert_int_equal(count_moves(plan, PLANNER_RUNNING, PLANNER_NO_CAUSE), n);
        for (size_t i = 0; i < n; i++) {
            assert_int_equal(plan->moves[i].to, nodes);
            finish_move(&m->shards[plan->moves[i].shard], &plan->moves[i]);
        }
    }
    unsigned up = nodes + 1 - one_lost, share = 3 * shards / up;
    assert_in_range(copies, share * 94 / 100, share);
    assert_in_range(rounds, 1, copies / (PLANNER_BALANCE_BUDGET_MIB / PLANNER_COPY_MIN_MIB) + 4);
    for (size_t n; (n = balance_leaders(m)) > 0;) {
        leaders += (unsigned)n;
        assert_in_range(leaders, 0, 2 * shards / up);
    }
    assert_in_range(m->p.totals[nodes].leaders, shards / up - 1, shards / up + 1);
}

static void a_new_node_gets_its_share_by_the_fewest_moves(void **state)
{
    (void)state;
    check_expansion(3, 400, 50, false);
    check_expansion(3, 4000, 1, false);
    check_expansion(3, 4000, 4000, false);
    check_expansion(10, 4000, 100, true);
    check_expansion(21, 4000, 2, false);
}

static void the_largest_cluster_is_placed_and_repaired(void **state)
{
    (void)state;
    struct model *m = new_model("");
    for (unsigned i = 0; i < NODES_MAX; i++) {
        add_nodes(m, (char[]){(char)('a' + i % 4), '\0'});
    }
    struct planner_cluster *p = place_shards(m, MODEL_SHARDS, AT_ONCE, GIB / 64);
    struct planner_move move;
    assert_int_equal(all_pairs_in_zones(m), 0);
    assert_int_equal(plan_of(m)->n_moves, 0);
    assert_false(planner_balance_replica(p, &move));
    struct planner_rebuild estimate;
    planner_estimate_rebuild(p, p->zones[p->nodes[0].zone], &estimate);
    assert_in_range(estimate.replicas, 44900, 45100);
    assert_int_equal(estimate.without_space + estimate.without_node, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_cluster_comes_to_rest_after_faults),
        cmocka_unit_test(a_healthy_cluster_comes_to_rest_with_no_worse_spread),
        cmocka_unit_test(voters_end_up_spread_as_far_as_possible),
        cmocka_unit_test(a_new_node_gets_its_share_by_the_fewest_moves),
        cmocka_unit_test(the_largest_cluster_is_placed_and_repaired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
