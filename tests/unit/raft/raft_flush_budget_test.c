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

static void each_busy_lane_adds_a_millisecond_within_limits(void **state)
{
    (void)state;
    assert_int_equal(run_lanes(0, 1), 2);
    for (unsigned busy = 2; busy <= 8; busy++) {
        assert_int_equal(run_lanes(busy - 1, 1), busy);
    }
    assert_int_equal(run_lanes(FLUSH_BUDGET_LANES - 1, 1), 8);
}

static void quiet_lanes_take_only_what_they_use(void **state)
{
    (void)state;
    assert_int_equal(run_lanes(50, 100), 2);
    assert_int_equal(run_lanes(51, 100), 3);
}

static void lanes_that_fall_silent_return_their_share(void **state)
{
    (void)state;
    assert_int_equal(run_lanes(7, 1), 8);
    assert_int_equal(run_lanes(0, 1), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(each_busy_lane_adds_a_millisecond_within_limits, reset_node),
        cmocka_unit_test_setup(quiet_lanes_take_only_what_they_use, reset_node),
        cmocka_unit_test_setup(lanes_that_fall_silent_return_their_share, reset_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
