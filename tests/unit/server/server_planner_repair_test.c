/* Tests the planner's repairs, drains, cancellations and voters on small fixed clusters. */
#include "tests/unit/server/server_planner_fixture.h"

static void assert_only_move(const struct planner_plan *plan, enum planner_status status,
                             enum planner_cause cause)
{
    assert_int_equal(plan->n_moves, 1);
    assert_int_equal(plan->moves[0].status, status);
    assert_int_equal(plan->moves[0].cause, cause);
}

/* ---- repair ---- */

static void repair_stops_at_the_fill_limit(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    add_shards(m, 7, "012", 10 * GIB);
    add_shard(m, "3", 50 * GIB);
    set_lost(&m->p.nodes[0]);
    const struct planner_plan *plan = plan_of(m);
    assert_int_equal(count_moves(plan, PLANNER_START, PLANNER_NO_CAUSE), 3);
    assert_int_equal(count_moves(plan, PLANNER_BLOCKED, PLANNER_NO_SPACE), 4);
    assert_int_equal(repair_all(m), 3);
    assert_int_equal(percent_full(m, 3), 80);
}

static void a_copy_waits_for_space_that_is_being_reclaimed(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    add_shard(m, "012", 30 * GIB);
    add_shard(m, "3", 50 * GIB);
    set_lost(&m->p.nodes[0]);
    m->p.nodes[3].reclaimable = 25 * GIB;
    assert_only_move(plan_of(m), PLANNER_QUEUED, PLANNER_NO_CAUSE);
    m->p.nodes[3].reclaimable = 14 * GIB;
    assert_only_move(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE);
    /* This node is too empty to reclaim anything before the copy has begun. */
    m->shards[0].bytes = 60 * GIB;
    m->shards[1].bytes = 20 * GIB;
    m->p.nodes[3].reclaimable = 18 * GIB;
    assert_only_move(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE);
}

static void copies_in_flight_count_with_what_they_have_yet_to_write(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    add_shards(m, 3, "012", 30 * GIB);
    set_lost(&m->p.nodes[0]);
    begin_copy(&m->shards[0], 0, 3);
    m->shards[0].copying = 3;
    m->shards[0].copied = 29 * GIB;
    const struct planner_plan *plan = plan_of(m);
    assert_int_equal(count_moves(plan, PLANNER_RUNNING, PLANNER_NO_CAUSE), 1);
    assert_int_equal(count_moves(plan, PLANNER_START, PLANNER_NO_CAUSE), 1);
    assert_int_equal(count_moves(plan, PLANNER_BLOCKED, PLANNER_NO_SPACE), 1);
}

static void a_node_that_catches_up_keeps_the_space_for_it(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    add_shard(m, "012", 10 * GIB);
    struct planner_replica *lagging = find_replica(add_shard(m, "123", 40 * GIB), 3);
    set_lost(&m->p.nodes[0]);
    lagging->behind = true;
    assert_only_move(plan_of(m), PLANNER_BLOCKED, PLANNER_NO_SPACE);
    lagging->behind = false;
    assert_only_move(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE);
}

static void the_most_endangered_shard_gets_the_space(void **state)
{
    (void)state;
    struct model *m = new_model("------");
    add_shard(m, "01234", 10 * GIB);
    add_shard(m, "012", 20 * GIB);
    m->disks[3] = m->disks[4] = 12 * GIB;
    m->disks[5] = 30 * GIB;
    set_lost(&m->p.nodes[0]);
    const struct planner_plan *plan = plan_of(m);
    assert_int_equal(plan->n_moves, 2);
    assert_true(plan->moves[0].shard == 1 && plan->moves[0].status == PLANNER_START);
    assert_true(plan->moves[1].shard == 0 && plan->moves[1].cause == PLANNER_NO_SPACE);
}

static void a_lost_zone_is_rebuilt_only_into_spare_space(void **state)
{
    (void)state;
    struct model *m = new_model("abcabc");
    add_shards(m, 12, "012", 5 * GIB);
    add_shards(m, 12, "345", 5 * GIB);
    struct planner_rebuild estimate;
    planner_estimate_rebuild(prepare(m), planner_bit(0) | planner_bit(3), &estimate);
    assert_true(estimate.replicas == 24 && estimate.bytes == 120 * GIB);
    assert_true(estimate.without_space == 12 && estimate.missing_bytes == 60 * GIB);
    set_lost(&m->p.nodes[0]);
    set_lost(&m->p.nodes[3]);
    assert_int_equal(repair_all(m), 12);
    assert_int_equal(percent_full(m, 1), PLANNER_FILL_TEMPORARY);
    assert_int_equal(count_moves(plan_of(m), PLANNER_BLOCKED, PLANNER_ZONE_LOST), 12);

    set_healthy(&m->p.nodes[0]);
    set_healthy(&m->p.nodes[3]);
    assert_int_equal(repair_all(m), 12);
    assert_int_equal(all_pairs_in_zones(m), 0);
}

static void draining_a_lost_zone_releases_more_space(void **state)
{
    (void)state;
    struct model *m = new_model("abcb");
    add_shard(m, "012", 10 * GIB);
    add_shard(m, "3", 70 * GIB);
    set_lost(&m->p.nodes[0]);
    assert_only_move(plan_of(m), PLANNER_BLOCKED, PLANNER_ZONE_LOST);
    set_draining(&m->p.nodes[0]);
    assert_only_move(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE);
}

static void a_drain_waits_rather_than_crowd_a_zone(void **state)
{
    (void)state;
    struct model *m = new_model("abcab");
    add_shard(m, "012", 10 * GIB);
    add_shard(m, "3", 80 * GIB);
    set_draining(&m->p.nodes[0]);
    assert_only_move(plan_of(m), PLANNER_BLOCKED, PLANNER_NO_SPACE);
    set_lost(&m->p.nodes[0]); /* a third copy now matters more than its zone */
    assert_only_move(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE);
    assert_int_equal(plan_of(m)->moves[0].to, 4);
}

static void the_estimate_distinguishes_missing_nodes_from_missing_space(void **state)
{
    (void)state;
    struct model *m = new_model("---");
    add_shard(m, "012", GIB);
    add_shard(m, "01", GIB);
    struct planner_rebuild estimate;
    planner_estimate_rebuild(prepare(m), planner_bit(0), &estimate);
    assert_true(estimate.replicas == 2 && estimate.without_node == 1);
    assert_true(estimate.without_space == 0 && estimate.missing_bytes == 0);
}

static void replicas_of_unknown_size_are_copied_one_at_a_time(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    for (unsigned i = 0; i < 4; i++) {
        add_shard(m, "012", 0)->size_known = false;
    }
    set_lost(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), 1);
    assert_int_equal(count_moves(plan_of(m), PLANNER_QUEUED, PLANNER_NO_CAUSE), 3);
}

enum { LARGE_REPAIRS = PLANNER_REPAIR_BUDGET_MIB / PLANNER_COPY_MAX_MIB };

static void each_node_has_its_own_budgets(void **state)
{
    (void)state;
    struct model *m = new_model("abcabc"); /* a zone's other node is the only good target */
    add_shards(m, 20, "201", GIB);
    set_lost(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), LARGE_REPAIRS);
    add_shards(m, 20, "405", GIB); /* another sender, but the same target */
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), LARGE_REPAIRS);

    m = new_model("-------");
    add_shards(m, 40, "102", GIB); /* many targets, but one sender */
    set_lost(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), LARGE_REPAIRS);
    add_shards(m, 40, "201", GIB);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), 2 * LARGE_REPAIRS);
}

static void copies_that_could_overfill_a_disk_take_turns(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    m->disks[3] = 10 * GIB;
    add_shards(m, 8, "012", GIB);
    set_lost(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), 6);
    assert_int_equal(repair_all(m), 8);
}

static void copies_that_cannot_proceed_take_no_slot(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    for (unsigned i = 0; i < 2 * LARGE_REPAIRS; i++) {
        struct planner_shard *s = add_shard(m, "012", GIB);
        begin_copy(s, 0, 3)->stuck = true;
        s->led = i % 2 == 0;
    }
    add_shards(m, LARGE_REPAIRS + 1, "012", GIB);
    set_lost(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), LARGE_REPAIRS);
}

static void a_repair_does_not_wait_for_the_large_copies_of_a_drain(void **state)
{
    (void)state;
    struct model *m = new_model("------");
    add_shards(m, 10, "012", 2 * GIB);
    add_shards(m, 3, "345", 2 * GIB);
    set_draining(&m->p.nodes[0]);
    set_down(&m->p.nodes[5]);
    const struct planner_plan *plan = plan_of(m);
    for (size_t i = 0; i < plan->n_moves; i++) {
        if (plan->moves[i].status == PLANNER_START) {
            begin_copy(&m->shards[plan->moves[i].shard], 0, plan->moves[i].to);
        }
    }
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), 0);
    set_lost(&m->p.nodes[5]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE), 3);

    m = new_model("----");
    add_shards(m, 100, "012", 0);
    set_draining(&m->p.nodes[0]);
    assert_int_equal(count_moves(plan_of(m), PLANNER_START, PLANNER_NO_CAUSE),
                     PLANNER_DRAIN_BUDGET_MIB / PLANNER_COPY_MIN_MIB);
}

/* ---- zone spread ---- */

static void a_third_zone_gets_a_replica_of_each_shard(void **state)
{
    (void)state;
    struct model *m = new_model("abab");
    for (unsigned i = 0; i < 8; i++) {
        add_shard(m, (const char *[]){"012", "123", "230", "301"}[i % 4], 0);
    }
    assert_int_equal(plan_of(m)->n_moves, 0);
    add_nodes(m, "c");
    const struct planner_plan *held = plan_with(m, (struct planner_options){.cancel = true});
    assert_int_equal(count_moves(held, PLANNER_QUEUED, PLANNER_NO_CAUSE), 8);
    assert_int_equal(repair_all(m), 8);
    assert_int_equal(all_pairs_in_zones(m), 0);
    assert_int_equal(replicas_on(m, 4), 8);
}

static void two_full_zones_exchange_their_surplus(void **state)
{
    (void)state;
    struct model *m = new_model("aabcc");
    add_shard(m, "012", 5 * GIB);
    add_shard(m, "234", 5 * GIB);
    for (unsigned i = 0; i < 4; i++) {
        add_shard(m, (const char *[]){"0", "1", "3", "4"}[i], 80 * GIB);
    }
    assert_int_equal(repair_all(m), 2);
    assert_int_equal(all_pairs_in_zones(m), 0);
}

/* ---- cancelling ---- */

/* Node 0 of three replicas is lost, and its replica is being copied to node 3. */
static struct model *begin_repair(const char *zones)
{
    struct model *m = new_model(zones);
    begin_copy(add_shard(m, "012", 10 * GIB), 0, 3);
    set_lost(&m->p.nodes[0]);
    assert_only_move(plan_of(m), PLANNER_RUNNING, PLANNER_NO_CAUSE);
    return m;
}

static void a_repair_is_cancelled_when_its_source_has_returned(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct model *m = begin_repair(i == 0 ? "abcb" : "----");
        set_healthy(&m->p.nodes[0]);
        m->p.nodes[0].settled = false;
        assert_only_move(plan_of(m), PLANNER_RUNNING, PLANNER_NO_CAUSE);
        m->p.nodes[0].settled = true;
        assert_only_move(plan_of(m), PLANNER_CANCEL, PLANNER_NOT_NEEDED);
        assert_only_move(plan_with(m, (struct planner_options){0}), PLANNER_RUNNING,
                         PLANNER_NO_CAUSE);
        find_replica(&m->shards[0], 3)->finishing = true;
        assert_only_move(plan_of(m), PLANNER_RUNNING, PLANNER_NO_CAUSE);
    }
}

static void break_target(struct model *m, enum planner_cause cause)
{
    if (cause == PLANNER_TARGET_FULL) {
        add_shard(m, "3", 86 * GIB);
    } else if (cause == PLANNER_TARGET_FAILING) {
        set_lost(&m->p.nodes[3]);
    } else if (cause == PLANNER_TARGET_DRAINS) {
        set_draining(&m->p.nodes[3]);
    } else {
        find_replica(&m->shards[0], 3)->stuck = true;
    }
}

static void a_copy_that_cannot_finish_gets_another_target(void **state)
{
    (void)state;
    for (enum planner_cause cause = PLANNER_TARGET_FULL; cause < PLANNER_CAUSES; cause++) {
        struct model *m = begin_repair("-----");
        break_target(m, cause);
        assert_only_move(plan_of(m), PLANNER_CANCEL, cause);
        const struct planner_plan *plan = plan_with(m, (struct planner_options){0});
        assert_only_move(plan, PLANNER_CANCEL, cause);
        assert_int_equal(plan->moves[0].instead, 4);
    }
}

static void without_another_target_only_a_harmful_copy_is_cancelled(void **state)
{
    (void)state;
    for (enum planner_cause cause = PLANNER_TARGET_FULL; cause < PLANNER_CAUSES; cause++) {
        struct model *m = begin_repair("----");
        break_target(m, cause);
        assert_only_move(plan_of(m),
                         cause == PLANNER_TARGET_FULL ? PLANNER_CANCEL : PLANNER_BLOCKED, cause);
        assert_only_move(plan_with(m, (struct planner_options){0}), PLANNER_BLOCKED, cause);
    }
}

static void a_copy_to_a_node_that_its_full_disk_has_stalled_is_cancelled(void **state)
{
    (void)state;
    struct model *m = begin_repair("----");
    m->p.nodes[3].full = true;
    m->p.nodes[3].up = m->p.nodes[3].fit = false;
    assert_only_move(plan_of(m), PLANNER_CANCEL, PLANNER_TARGET_FULL);
}

static void a_node_where_a_copy_failed_is_avoided(void **state)
{
    (void)state;
    struct model *m = new_model("----");
    struct planner_shard *s = add_shard(m, "01", GIB);
    s->wanted = 3;
    s->avoid = planner_bit(2);
    enum planner_cause cause;
    assert_int_equal(planner_choose_addition(prepare(m), s, &cause), 3);
    s->avoid |= planner_bit(3);
    assert_only_move(plan_of(m), PLANNER_BLOCKED, PLANNER_TARGET_UNFIT);
}

/* ---- voters ---- */

/* Node 0 leads. Sets of nodes have a digit for each. */
static const char *next_voters(struct model *m, const char *current, unsigned size)
{
    struct planner_voters v = {.size = size};
    for (unsigned i = 0; i < m->p.n_nodes; i++) {
        v.members |= planner_bit(i);
        v.current |= strchr(current, (int)('0' + i)) != NULL ? planner_bit(i) : 0;
        v.eligible |= m->p.nodes[i].member && !m->p.nodes[i].lost ? planner_bit(i) : 0;
        v.steady |= m->p.nodes[i].settled ? planner_bit(i) : 0;
    }
    uint64_t voters = planner_choose_voters(prepare(m), &v);
    static char digits[NODES_MAX + 1];
    size_t n = 0;
    for (unsigned i = 0; i < m->p.n_nodes; i++) {
        if ((voters & planner_bit(i)) != 0) {
            digits[n++] = (char)('0' + i);
        }
    }
    digits[n] = '\0';
    return digits;
}

static void a_failed_voter_is_replaced_within_its_zone(void **state)
{
    (void)state;
    struct model *m = new_model("abcabc");
    set_down(&m->p.nodes[1]);
    assert_string_equal(next_voters(m, "012", 3), "012");
    set_lost(&m->p.nodes[1]);
    assert_string_equal(next_voters(m, "012", 3), "024");
    set_healthy(&m->p.nodes[1]);
    assert_string_equal(next_voters(m, "024", 3), "024");
}

static void voters_are_spread_one_at_a_time(void **state)
{
    (void)state;
    struct model *m = new_model("aaabc");
    assert_string_equal(next_voters(m, "012", 3), "013");
    assert_string_equal(next_voters(m, "013", 3), "034");
    assert_string_equal(next_voters(m, "034", 3), "034");
    assert_string_equal(next_voters(m, "0", 3), "034");
    assert_string_equal(next_voters(m, "01234", 3), "034");
    m->p.nodes[4].settled = false;
    assert_string_equal(next_voters(m, "013", 3), "013");
    m->p.nodes[4].settled = true;
    set_down(&m->p.nodes[3]); /* no healthy voter leaves while another one is down */
    assert_string_equal(next_voters(m, "013", 3), "013");
}

static void voters_do_not_shrink_while_nodes_are_away(void **state)
{
    (void)state;
    struct model *m = new_model("------");
    set_lost(&m->p.nodes[3]);
    set_lost(&m->p.nodes[4]);
    assert_string_equal(next_voters(m, "01234", 5), "01235");
    assert_string_equal(next_voters(m, "01235", 5), "01235");
    m = new_model("---");
    set_draining(&m->p.nodes[0]);
    assert_string_equal(next_voters(m, "012", 3), "012");
    assert_string_equal(next_voters(m, "0", 1), "1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repair_stops_at_the_fill_limit),
        cmocka_unit_test(a_copy_waits_for_space_that_is_being_reclaimed),
        cmocka_unit_test(copies_in_flight_count_with_what_they_have_yet_to_write),
        cmocka_unit_test(a_node_that_catches_up_keeps_the_space_for_it),
        cmocka_unit_test(the_most_endangered_shard_gets_the_space),
        cmocka_unit_test(a_lost_zone_is_rebuilt_only_into_spare_space),
        cmocka_unit_test(draining_a_lost_zone_releases_more_space),
        cmocka_unit_test(a_drain_waits_rather_than_crowd_a_zone),
        cmocka_unit_test(the_estimate_distinguishes_missing_nodes_from_missing_space),
        cmocka_unit_test(replicas_of_unknown_size_are_copied_one_at_a_time),
        cmocka_unit_test(each_node_has_its_own_budgets),
        cmocka_unit_test(copies_that_could_overfill_a_disk_take_turns),
        cmocka_unit_test(copies_that_cannot_proceed_take_no_slot),
        cmocka_unit_test(a_repair_does_not_wait_for_the_large_copies_of_a_drain),
        cmocka_unit_test(a_third_zone_gets_a_replica_of_each_shard),
        cmocka_unit_test(two_full_zones_exchange_their_surplus),
        cmocka_unit_test(a_repair_is_cancelled_when_its_source_has_returned),
        cmocka_unit_test(a_copy_that_cannot_finish_gets_another_target),
        cmocka_unit_test(without_another_target_only_a_harmful_copy_is_cancelled),
        cmocka_unit_test(a_copy_to_a_node_that_its_full_disk_has_stalled_is_cancelled),
        cmocka_unit_test(a_node_where_a_copy_failed_is_avoided),
        cmocka_unit_test(a_failed_voter_is_replaced_within_its_zone),
        cmocka_unit_test(voters_are_spread_one_at_a_time),
        cmocka_unit_test(voters_do_not_shrink_while_nodes_are_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
