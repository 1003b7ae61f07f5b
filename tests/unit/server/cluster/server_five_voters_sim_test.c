/* The number of the controller's voters while controller-nodes is not set. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

enum { GRACE_S = 40 };

static void open_default(struct world *w, const char *zones, unsigned nodes)
{
    setup.default_voters = true;
    setup.zones = zones;
    setup.replace_after_s = GRACE_S;
    open_cluster(w, nodes);
}

static unsigned count_voters(struct world *w)
{
    return (unsigned)__builtin_popcount(voters_now(w));
}

static void check_voters_stay(struct world *w, unsigned seconds)
{
    unsigned voters = voters_now(w);
    for (unsigned i = 0; i < 10 * seconds; i++) {
        run_ms(w, 100);
        CHECK(voters_now(w) == voters);
    }
}

static void await_voters(struct world *w, unsigned n)
{
    AWAIT(w, 20, count_voters(w) == n);
    run_ms(w, 10000); /* for the spread over zones */
    CHECK(count_voters(w) == n);
    check_voters_stay(w, 5);
}

static void check_every_zone_can_fail(struct world *w, unsigned voters)
{
    for (int zone = 'a'; zone <= 'c'; zone++) {
        await_voters(w, voters);
        for (unsigned i = 0; i < w->first; i++) {
            if (setup.zones[i] == zone) {
                node_down(w, i, SIM_CRASH_KILL);
            }
        }
        run_ms(w, 15000);
        CHECK(find_controller(w) != NO_NODE);
        for (unsigned i = 0; i < w->first; i++) {
            if (setup.zones[i] == zone) {
                node_up(w, i);
            }
        }
        run_ms(w, 5000);
    }
}

SEEDED(four_nodes_have_three_voters)
{
    open_default(w, NULL, 4);
    await_voters(w, 3);
}

SEEDED(three_voters_that_are_set_stay_three)
{
    open_cluster(w, 5);
    await_voters(w, 3);
}

SEEDED(five_nodes_have_three_voters_below_level_18)
{
    setup.level = 17;
    open_default(w, NULL, 5);
    await_voters(w, 3);
}

SEEDED(two_zones_have_five_voters)
{
    open_default(w, "aaabb", 5);
    await_voters(w, 5);
}

SEEDED(five_voters_survive_any_zone)
{
    open_default(w, "aaabbc", 6);
    check_every_zone_can_fail(w, 5);
}

SEEDED(a_zone_with_most_nodes_leaves_three_voters)
{
    open_default(w, "aaaabc", 6);
    check_every_zone_can_fail(w, 3);
}

SEEDED(voters_that_are_down_keep_their_votes_until_they_count_as_lost)
{
    open_default(w, NULL, 5);
    await_voters(w, 5);
    node_down(w, 0, SIM_CRASH_KILL);
    node_down(w, 1, SIM_CRASH_KILL);
    check_voters_stay(w, GRACE_S - 10);
    AWAIT(w, 30, voters_now(w) == 0x1c);
    node_down(w, 2, SIM_CRASH_KILL);
    check_voters_stay(w, 2 * GRACE_S); /* never fewer than three */
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    await_voters(w, 5);
}

SEEDED(a_drained_node_gives_up_its_vote)
{
    open_default(w, NULL, 5);
    await_voters(w, 5);
    unsigned drained = find_controller(w);
    drain(w, drained);
    await_voters(w, 3);
    CHECK((voters_now(w) & 1u << drained) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(four_nodes_have_three_voters),
        cmocka_unit_test(three_voters_that_are_set_stay_three),
        cmocka_unit_test(five_nodes_have_three_voters_below_level_18),
        cmocka_unit_test(two_zones_have_five_voters),
        cmocka_unit_test(five_voters_survive_any_zone),
        cmocka_unit_test(a_zone_with_most_nodes_leaves_three_voters),
        cmocka_unit_test(voters_that_are_down_keep_their_votes_until_they_count_as_lost),
        cmocka_unit_test(a_drained_node_gives_up_its_vote),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
