/* Tests watermarks, the times before which no more rows are expected, while sources appear, end,
 * become idle, split and merge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/engine/watermark.h"

#define S INT64_C(1000000)

static const uint32_t orders[] = {0}, both[] = {0, 1}, steps[] = {BLOCK_PARTITIONS};
static const struct watermark_rule arrival = {.origins = orders, .n_origins = 1};
static const struct watermark_rule event = {
    .event_time = true, .delay_us = 2 * S, .origins = orders, .n_origins = 1};

/* Returns a source for this origin and shard that covers the i-th of n equal hash ranges. */
static struct block_source make_source(uint32_t origin, uint32_t shard, uint32_t i, uint32_t n)
{
    struct block_source s = {.origin = origin, .shard = shard, .at_end = true};
    hash_range(i, n, &s.first, &s.last);
    return s;
}

static int64_t report_progress(struct watermarks *w, struct block_source s, int64_t clock,
                               int64_t greatest)
{
    watermarks_feed(watermarks_source(w, &s), 0, clock, greatest);
    watermarks_settle(w);
    return w->of[0];
}

static void test_the_slowest_source_counts(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &arrival, 1);
    /* the other shards have not reported yet */
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 3), 10, 5), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 2, 2, 3), 30, 5), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 3), 20, 5), 10);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 3), 40, 5), 20);
    /* a restarted worker reports an earlier time */
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 3), 15, 5), 20);
    watermarks_deinit(&w);
}

static void test_a_split_shard_counts_until_both_parts_are_known(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &arrival, 1);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 1), 10, 5), 10);
    struct block_source parent = make_source(0, 0, 0, 1);
    parent.ended = true;
    assert_int_equal(report_progress(&w, parent, 20, 5), 20);
    assert_int_equal(report_progress(&w, make_source(0, 1, 0, 2), 90, 5), 20);
    assert_int_equal(report_progress(&w, make_source(0, 2, 1, 2), 80, 5), 80);
    assert_int_equal(w.n, 2);
    /* The two children are merged. */
    struct block_source first = make_source(0, 1, 0, 2), second = make_source(0, 2, 1, 2);
    first.ended = second.ended = true;
    assert_int_equal(report_progress(&w, first, 100, 5), 80);
    assert_int_equal(report_progress(&w, second, 110, 5), 100);
    assert_int_equal(report_progress(&w, make_source(0, 3, 0, 1), 200, 5), 200);
    assert_int_equal(w.n, 1);
    watermarks_deinit(&w);
}

static void test_a_shard_that_expired_before_its_end_was_read_holds_up_nobody(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &arrival, 1);
    report_progress(&w, make_source(0, 0, 0, 2), 10, 5);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 20, 5), 10);
    /* Shard 0 was split, and its first child was split again. Neither was read to its end. */
    assert_int_equal(report_progress(&w, make_source(0, 4, 0, 8), 90, 5), 10);
    assert_int_equal(report_progress(&w, make_source(0, 5, 1, 8), 80, 5), 10);
    assert_int_equal(report_progress(&w, make_source(0, 3, 1, 4), 70, 5), 20);
    assert_int_equal(w.n, 4);
    /* All shards are merged into one. */
    assert_int_equal(report_progress(&w, make_source(0, 6, 0, 1), 200, 5), 200);
    assert_int_equal(w.n, 1);
    watermarks_deinit(&w);
}

static void test_the_greatest_time_less_the_delay(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &event, 1);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 2), 100 * S, 50 * S), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 100 * S, 40 * S), 38 * S);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 101 * S, 30 * S), 38 * S);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 102 * S, 60 * S), 48 * S);
    watermarks_deinit(&w);
}

static void test_a_silent_source_holds_up_nobody(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &event, 1);
    report_progress(&w, make_source(0, 0, 0, 2), 100 * S, 50 * S);
    report_progress(&w, make_source(0, 1, 1, 2), 100 * S, 60 * S);
    assert_int_equal(w.of[0], 48 * S);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 2), 104 * S, BLOCK_NEVER), 48 * S);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 2), 105 * S, BLOCK_NEVER), 58 * S);
    /* When all sources are idle, the watermark advances with the clock, from the most advanced
     * source. */
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 110 * S, BLOCK_NEVER), 68 * S);
    /* A source with unread records is not idle, however old those records are. */
    struct block_source lagging = make_source(0, 0, 0, 2);
    lagging.at_end = false;
    assert_int_equal(report_progress(&w, lagging, 120 * S, BLOCK_NEVER), 68 * S);
    watermarks_deinit(&w);
}

static void test_an_empty_stream_holds_up_nobody(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &event, 1);
    /* this shard has never had a record */
    report_progress(&w, make_source(0, 0, 0, 2), 100 * S, BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 1, 1, 2), 100 * S, 60 * S), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 2), 105 * S, BLOCK_NEVER), 58 * S);
    watermarks_deinit(&w);
}

static void test_a_stream_without_any_row_holds_up_others_as_far_as_it_was_read(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &event, 1);
    report_progress(&w, make_source(0, 0, 0, 1), 100 * S, BLOCK_NEVER);
    assert_false(w.quiet[0]);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 1), 106 * S, BLOCK_NEVER),
                     BLOCK_NEVER);
    assert_true(w.quiet[0]);
    assert_int_equal(w.free[0], 104 * S);
    watermarks_deinit(&w);
}

static void test_parts_without_rows_go_on_where_the_split_shard_stood(void **state)
{
    (void)state;
    struct watermarks w;
    watermarks_init(&w, &event, 1);
    struct block_source low = make_source(0, 0, 0, 2), high = make_source(0, 1, 1, 2);
    report_progress(&w, low, 100 * S, 50 * S);
    report_progress(&w, high, 100 * S, 60 * S);
    assert_false(w.quiet[0]);
    low.ended = high.ended = true;
    report_progress(&w, low, 101 * S, BLOCK_NEVER);
    report_progress(&w, high, 101 * S, BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(0, 2, 0, 1), 102 * S, BLOCK_NEVER), 48 * S);
    assert_int_equal(w.n, 1);
    assert_int_equal(report_progress(&w, make_source(0, 2, 0, 1), 112 * S, BLOCK_NEVER), 58 * S);
    watermarks_deinit(&w);
}

static void test_rows_of_two_streams(void **state)
{
    (void)state;
    const struct watermark_rule rule = {.origins = both, .n_origins = 2};
    struct watermarks w;
    watermarks_init(&w, &rule, 1);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 1), 10, 5), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(1, 0, 0, 1), 7, 5), 7);
    /* The stream was deleted and recreated. */
    struct block_source recreated = make_source(1, 0, 0, 1);
    recreated.stream[0] = 1;
    assert_int_equal(report_progress(&w, recreated, 9, 5), 9);
    assert_int_equal(w.n, 2);
    watermarks_deinit(&w);
}

static void test_further_steps(void **state)
{
    (void)state;
    const struct watermark_rule rule = {.origins = steps, .n_origins = 1};
    struct watermarks w;
    watermarks_init(&w, &rule, 1);
    assert_int_equal(report_progress(&w, make_source(BLOCK_PARTITIONS, 0, 0, 2), 10, 5),
                     BLOCK_NEVER);
    assert_int_equal(report_progress(&w, make_source(BLOCK_PARTITIONS, 1, 1, 2), 20, 5), 10);
    watermarks_deinit(&w);
}

static void test_saved_and_loaded(void **state)
{
    (void)state;
    struct watermarks w, back;
    struct out_buffer saved = {0}, again = {0};
    watermarks_init(&w, &event, 1);
    watermarks_init(&back, &event, 1);
    report_progress(&w, make_source(0, 0, 0, 2), 100 * S, 50 * S);
    report_progress(&w, make_source(0, 1, 1, 2), 100 * S, 60 * S);
    watermarks_save(&w, &saved);
    struct cursor c = {.p = saved.data, .left = saved.len};
    watermarks_load(&back, &c);
    assert_true(!c.bad && c.left == 0);
    watermarks_save(&back, &again);
    assert_int_equal(again.len, saved.len);
    assert_memory_equal(again.data, saved.data, saved.len);
    assert_int_equal(report_progress(&back, make_source(0, 0, 0, 2), 101 * S, 70 * S),
                     report_progress(&w, make_source(0, 0, 0, 2), 101 * S, 70 * S));
    for (size_t n = 0; n < saved.len; n++) { /* every truncation is detected */
        struct watermarks cut;
        watermarks_init(&cut, &event, 1);
        c = (struct cursor){.p = saved.data, .left = n};
        watermarks_load(&cut, &c);
        assert_true(c.bad);
        watermarks_deinit(&cut);
    }
    out_free(&saved);
    out_free(&again);
    watermarks_deinit(&w);
    watermarks_deinit(&back);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_slowest_source_counts),
        cmocka_unit_test(test_a_split_shard_counts_until_both_parts_are_known),
        cmocka_unit_test(test_a_shard_that_expired_before_its_end_was_read_holds_up_nobody),
        cmocka_unit_test(test_the_greatest_time_less_the_delay),
        cmocka_unit_test(test_a_silent_source_holds_up_nobody),
        cmocka_unit_test(test_an_empty_stream_holds_up_nobody),
        cmocka_unit_test(test_a_stream_without_any_row_holds_up_others_as_far_as_it_was_read),
        cmocka_unit_test(test_parts_without_rows_go_on_where_the_split_shard_stood),
        cmocka_unit_test(test_rows_of_two_streams),
        cmocka_unit_test(test_further_steps),
        cmocka_unit_test(test_saved_and_loaded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
