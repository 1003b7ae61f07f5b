/* Tests the budgets for moves in simulated clusters that gain and lose nodes. */
#define CLUSTER_NODES 5
#include "server/placement/planner.h"
#include "tests/unit/server/cluster/server_moves_fixture.h"

enum { PORT_BYTES_PER_S = 4 << 20 };

STORY(a_new_node_is_filled_within_its_budget_and_by_no_needless_move)
{
    open_cluster(w, 3, 4, 40);
    node_up(w, 3);
    const struct rest r = await_rest(w, NULL);
    CHECK(r.most_joining == PLANNER_BALANCE_BUDGET_MIB / PLANNER_COPY_MIN_MIB);
    CHECK(r.end.replicas[3] >= 114 && r.end.replicas[3] <= 120 && r.moves == r.end.replicas[3]);
    CHECK(r.end.leaders[3] == 40 && moves_now(w).cancelled == 0);
}

STORY(a_repair_goes_before_balance)
{
    open_cluster(w, 4, 1, 160);
    store_records(w, 1);
    limit_ports(w, PORT_BYTES_PER_S / 8);
    node_up(w, 4);
    while (take_census(w).joining[4] == 0) {
        run_ms(w, 50);
    }
    unsigned lost = lose_node(w);
    const uint64_t started = moves_now(w).started, died_ms = now_ms(w);
    const unsigned held = take_census(w).replicas[lost];
    for (uint64_t repairs = 0; repairs == 0; repairs = moves_now(w).started - started) {
        CHECK(now_ms(w) < died_ms + (REPLACE_AFTER_S + 2) * 1000ull);
        run_ms(w, 50);
    }
    for (struct census x; (x = take_census(w)).replicas[lost] > held / 2; run_ms(w, STEP_MS)) {
        CHECK(moves_now(w).started - started <= held && now_ms(w) < died_ms + 120000);
    }
    limit_ports(w, 0);
    const struct rest r = await_rest(w, NULL);
    CHECK(r.end.replicas[lost] == 0 && r.end.replicas[4] >= 114);
}

STORY(puts_do_not_wait_behind_copies)
{
    static struct load load;
    open_cluster(w, 3, 1, 48);
    store_records(w, 4);
    limit_ports(w, PORT_BYTES_PER_S);
    run_load(w, &load, 3000);
    const struct latency before = take_latency(&load);
    node_up(w, 3);
    while (take_census(w).joining[3] == 0) {
        run_ms(w, 50);
    }
    for (uint64_t end = now_ms(w) + 60000; take_census(w).replicas[3] < 28;) {
        CHECK(now_ms(w) < end);
        run_load(w, &load, STEP_MS);
    }
    const struct latency during = take_latency(&load);
    /* The copies keep the new node's port busy for over three seconds. */
    CHECK(during.p50_ms <= 2 * before.p50_ms && during.p99_ms <= 250);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_node_is_filled_within_its_budget_and_by_no_needless_move),
        cmocka_unit_test(a_repair_goes_before_balance),
        cmocka_unit_test(puts_do_not_wait_behind_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
