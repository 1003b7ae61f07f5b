/* Which connections' puts may wait for a shared flush. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/lane/put_source.h"

static struct put_source source;
static uint64_t now_ms;

static int reset_source(void **state)
{
    (void)state;
    source = (struct put_source){0};
    now_ms = 1000000;
    return 0;
}

/* Sends a put every gap_ms, or every waiting_gap_ms while puts wait. Returns the percentage of the
 * time in which they do. */
static uint64_t send_puts(uint64_t seconds, uint64_t gap_ms, uint64_t waiting_gap_ms, bool overlaps)
{
    uint64_t waited_ms = 0;
    for (uint64_t end_ms = now_ms + seconds * 1000; now_ms < end_ms;) {
        bool waits = put_source_note(&source, now_ms, 500, overlaps, 2);
        waited_ms += waits ? waiting_gap_ms : 0;
        now_ms += waits ? waiting_gap_ms : gap_ms;
    }
    return waited_ms / 10 / seconds;
}

static void test_a_client_that_awaits_each_reply_never_waits(void **state)
{
    (void)state;
    assert_int_equal(send_puts(10, 1, 3, false), 0);
    assert_int_equal(send_puts(10, 39, 41, false), 0);
}

static void test_rare_puts_wait_from_the_second_on(void **state)
{
    (void)state;
    assert_false(put_source_note(&source, now_ms, 500, false, 2));
    assert_true(put_source_note(&source, now_ms + 40, 500, false, 2));
    assert_false(put_source_note(&source, now_ms + 41, 500, false, 2));
    assert_false(put_source_note(&source, now_ms + 200, 500, false, 8));
    assert_true(put_source_note(&source, now_ms + 360, 500, false, 8));
}

static void test_a_steady_sender_waits_until_it_awaits_its_replies(void **state)
{
    (void)state;
    assert_in_range(send_puts(100, 1, 1, true), 98, 99);
    assert_in_range(send_puts(10, 1, 1, false), 0, 5);
}

static void test_a_sender_that_slows_down_is_tried_ever_more_rarely(void **state)
{
    (void)state;
    assert_in_range(send_puts(10, 2, 3, true), 4, 6);
    assert_int_equal(send_puts(600, 2, 3, true), 0);
    assert_in_range(send_puts(100, 2, 2, true), 39, 99);
    assert_in_range(send_puts(20, 1, 1, true), 98, 100);
}

/* Its first reference is too low, for example because it was still starting. */
static void test_the_reference_is_measured_again(void **state)
{
    (void)state;
    assert_in_range(send_puts(5, 3, 3, true), 90, 99);
    assert_in_range(send_puts(100, 1, 3, true), 24, 28);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_client_that_awaits_each_reply_never_waits, reset_source),
        cmocka_unit_test_setup(test_rare_puts_wait_from_the_second_on, reset_source),
        cmocka_unit_test_setup(test_a_steady_sender_waits_until_it_awaits_its_replies,
                               reset_source),
        cmocka_unit_test_setup(test_a_sender_that_slows_down_is_tried_ever_more_rarely,
                               reset_source),
        cmocka_unit_test_setup(test_the_reference_is_measured_again, reset_source),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
