/* The pace that the lanes of a node derive from their common load. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "raft/flush_budget.h"

static struct flush_budget node;
static struct flush_share lanes[FLUSH_BUDGET_LANES];
static uint64_t now_ms;

static int reset_node(void **state)
{
    (void)state;
    memset(&node, 0, sizeof node);
    for (unsigned i = 0; i < FLUSH_BUDGET_LANES; i++) {
        lanes[i] = (struct flush_share){.node = &node, .lane = i};
    }
    now_ms = 100000;
    return 0;
}

/* For a second, the last lane appends every millisecond, and `others` lanes every `gap_ms`. Returns
 * the last lane's pace. */
static unsigned run_lanes(unsigned others, unsigned gap_ms)
{
    for (uint64_t end_ms = now_ms + 1000; now_ms < end_ms; now_ms++) {
        for (unsigned i = 0; i < others && now_ms % gap_ms == 0; i++) {
            flush_share_note_entry(&lanes[i], now_ms);
        }
        flush_share_note_entry(&lanes[FLUSH_BUDGET_LANES - 1], now_ms);
    }
    return flush_share_pace_ms(&lanes[FLUSH_BUDGET_LANES - 1]);
}

static void the_pace_grows_with_the_busy_lanes_within_limits(void **state)
{
    (void)state;
    static const unsigned paces[] = {2, 3, 4, 5, 7, 8, 9, 10};
    for (unsigned others = 0; others < sizeof paces / sizeof *paces; others++) {
        assert_int_equal(run_lanes(others, 1), paces[others]);
    }
    assert_int_equal(run_lanes(FLUSH_BUDGET_LANES - 1, 1), 10);
}

static void quiet_lanes_take_only_what_they_use(void **state)
{
    (void)state;
    assert_int_equal(run_lanes(30, 100), 2);
    assert_int_equal(run_lanes(31, 100), 3);
}

static void lanes_that_fall_silent_return_their_share(void **state)
{
    (void)state;
    assert_int_equal(run_lanes(7, 1), 10);
    assert_int_equal(run_lanes(0, 1), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_pace_grows_with_the_busy_lanes_within_limits, reset_node),
        cmocka_unit_test_setup(quiet_lanes_take_only_what_they_use, reset_node),
        cmocka_unit_test_setup(lanes_that_fall_silent_return_their_share, reset_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
