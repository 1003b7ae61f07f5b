/* Tests the last stable offset of a Fetch response whose reads reached different replicas. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/kafka/fetch/fetch_impl.h"

enum { LAGGING_STABLE = 40, RECORDS_END = 50, AHEAD_STABLE = 60 };

static void covers_the_committed_records_of_the_response(void **state)
{
    (void)state;
    struct fetch_partition p = {.encoder = {.len = 1, .next_offset = RECORDS_END}};
    p.hold.stable = LAGGING_STABLE;
    assert_int_equal(fetch_held_stable_offset(&p), RECORDS_END);
    p.hold.stable = AHEAD_STABLE;
    assert_int_equal(fetch_held_stable_offset(&p), AHEAD_STABLE);
}

static void is_not_raised_without_committed_records(void **state)
{
    (void)state;
    struct fetch_partition p = {.encoder = {.next_offset = RECORDS_END}};
    p.hold.stable = LAGGING_STABLE;
    assert_int_equal(fetch_held_stable_offset(&p), LAGGING_STABLE);
    p.encoder.len = 1;
    p.read.link.uncommitted = true;
    assert_int_equal(fetch_held_stable_offset(&p), LAGGING_STABLE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(covers_the_committed_records_of_the_response),
        cmocka_unit_test(is_not_raised_without_committed_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
