/* A stream's leaders and replicas are spread over the lanes of each node. */
#define MODEL_SHARDS 1000
#include "tests/unit/server/server_planner_fixture.h"

enum { REPLICAS = 3, FIRST_GROUP = 7 };

static void add_nodes_with_lanes(struct model *m, unsigned n, unsigned lanes)
{
    while (n-- > 0) {
        add_nodes(m, "-");
        m->p.nodes[m->p.n_nodes - 1].lanes = (uint8_t)lanes;
    }
}

static struct model *new_cluster(unsigned nodes, unsigned lanes)
{
    struct model *m = new_model("");
    add_nodes_with_lanes(m, nodes, lanes);
    return m;
}

static void create_stream(struct model *m, unsigned shards)
{
    static uint32_t ids[MODEL_SHARDS][REPLICAS];
    const uint32_t first = m->p.n_shards;
    assert_true(planner_place(prepare(m), shards, REPLICAS, FIRST_GROUP + first, ids[0]));
    for (unsigned i = 0; i < shards; i++) {
        struct planner_shard *s = add_shard(m, "", 0);
        s->group = FIRST_GROUP + first + i;
        s->stream = first;
        s->wanted = REPLICAS;
        s->leader = (uint8_t)(ids[i][0] - 1);
        for (unsigned k = 0; k < REPLICAS; k++) {
            add_replica(s, ids[i][k] - 1);
        }
    }
}

/* Checks that no lane has more than its node's mean plus `margin`, or 1.5 times that mean. */
static void check_lanes(struct model *m, bool leaders, unsigned margin)
{
    for (unsigned node = 0; node < m->p.n_nodes; node++) {
        unsigned lanes = m->p.nodes[node].lanes, counts[LANES_MAX] = {0}, total = 0;
        for (struct planner_shard *s = m->shards; s < m->shards + m->p.n_shards; s++) {
            bool has = leaders ? s->leader == node : find_replica(s, node) != NULL;
            counts[s->group % lanes] += has;
            total += has;
        }
        for (unsigned lane = 0; lane < lanes; lane++) {
            assert_in_range(counts[lane] * lanes, 0,
                            max_u64(total + margin * lanes, total + total / 2));
        }
    }
}

static void a_new_stream_is_spread_for_any_numbers_of_nodes_and_lanes(void **state)
{
    (void)state;
    static const unsigned widths[] = {12, 48, 100, 500};
    for (unsigned nodes = REPLICAS; nodes <= 24; nodes += 1 + nodes / 12) {
        for (unsigned lanes = 2; lanes <= LANES_MAX; lanes += 1 + lanes / 12) {
            for (size_t i = 0; i < ARRAY_LEN(widths); i++) {
                struct model *m = new_cluster(nodes, lanes);
                create_stream(m, widths[i]);
                check_lanes(m, true, 2);
                check_lanes(m, false, 4);
            }
        }
    }
}

static void each_node_is_spread_over_its_own_number_of_lanes(void **state)
{
    (void)state;
    struct model *m = new_cluster(1, 1);
    add_nodes_with_lanes(m, 2, 6);
    add_nodes_with_lanes(m, 2, 10);
    add_nodes_with_lanes(m, 1, 24);
    create_stream(m, 360);
    check_lanes(m, true, 2);
    check_lanes(m, false, 2);
}

static void with_one_lane_the_nodes_lead_in_turn(void **state)
{
    (void)state;
    struct model *m = new_cluster(3, 1);
    create_stream(m, 48);
    for (unsigned i = 3; i < 48; i++) {
        assert_int_equal(m->shards[i].leader, m->shards[i - 3].leader);
    }
}

/* The children of splits are placed like small streams. */
static void small_streams_are_spread_together(void **state)
{
    (void)state;
    for (unsigned nodes = 3; nodes <= 4; nodes++) {
        for (unsigned lanes = 2; lanes <= 24; lanes++) {
            for (unsigned width = 1; width <= 2; width++) {
                struct model *m = new_cluster(nodes, lanes);
                while (m->p.n_shards < 288) {
                    create_stream(m, width);
                }
                check_lanes(m, true, nodes == REPLICAS ? 2 : 6);
            }
        }
    }
}

/* Carries out one plan for balance. Returns false if it is empty. */
static bool balance_once(struct model *m)
{
    static struct planner_shard shards[MODEL_SHARDS];
    struct planner_plan *plan = plan_of(m);
    struct planner_cluster p = m->p;
    p.shards = memcpy(shards, m->shards, p.n_shards * sizeof *shards);
    planner_balance_leaders(&p, plan);
    planner_balance_replicas(&p, plan);
    for (size_t i = 0; i < plan->n_moves; i++) {
        planner_apply(&m->p, &plan->moves[i]);
    }
    return plan->n_moves > 0;
}

static void added_nodes_use_all_their_lanes(void **state)
{
    (void)state;
    static const unsigned added[] = {1, 3, 6}, lanes[] = {3, 6, 8, 12, 24};
    for (size_t i = 0; i < ARRAY_LEN(added) * ARRAY_LEN(lanes); i++) {
        struct model *m = new_cluster(3, lanes[i % ARRAY_LEN(lanes)]);
        create_stream(m, 432);
        add_nodes_with_lanes(m, added[i / ARRAY_LEN(lanes)], m->p.nodes[0].lanes);
        for (unsigned plans = 0; balance_once(m); plans++) {
            assert_in_range(plans, 0, 100);
        }
        assert_true(replicas_on(m, 3) > 432 * REPLICAS / m->p.n_nodes * 9 / 10);
        check_lanes(m, true, 3);
        check_lanes(m, false, 3);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_stream_is_spread_for_any_numbers_of_nodes_and_lanes),
        cmocka_unit_test(each_node_is_spread_over_its_own_number_of_lanes),
        cmocka_unit_test(with_one_lane_the_nodes_lead_in_turn),
        cmocka_unit_test(small_streams_are_spread_together),
        cmocka_unit_test(added_nodes_use_all_their_lanes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
