/* Tests watermarks, the times before which no more rows are expected, while sources appear, end,
 * become idle, split and merge. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/engine/watermark.h"
#include "tests/unit/golden.h"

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

/* Passes a block to the only feed, and returns its watermark. */
static int64_t report_block(struct watermarks *w, struct block_source s, int64_t clock,
                            struct block_times times)
{
    const struct block_feed feed = {.clock = clock, .times = times};
    watermarks_update(w, watermarks_source(w, &s), &feed);
    watermarks_advance(w);
    return w->feeds[0].watermark;
}

static int64_t report_progress(struct watermarks *w, struct block_source s, int64_t clock,
                               int64_t greatest)
{
    const struct block_times times = {.greatest = greatest};
    return report_block(w, s, clock, times);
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
    assert_int_equal(w.feeds[0].watermark, 48 * S);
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
    assert_false(w.feeds[0].idle);
    assert_int_equal(report_progress(&w, make_source(0, 0, 0, 1), 106 * S, BLOCK_NEVER),
                     BLOCK_NEVER);
    assert_true(w.feeds[0].idle);
    assert_int_equal(w.feeds[0].idle_until, 104 * S);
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
    assert_false(w.feeds[0].idle);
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

/* ---- version 2 ---- */

static const struct watermark_rule in_order = {
    .mode = WATERMARK_IN_ORDER, .event_time = true, .origins = orders, .n_origins = 1};

/* Reports one row. This function and the next use seconds, and return -1 for no watermark. */
static int64_t report_row(struct watermarks *w, struct block_source s, int64_t arrived,
                          int64_t time)
{
    const struct block_times times = {.greatest = (time < arrived ? time : arrived) * S,
                                      .newest = arrived * S,
                                      .ahead = time * S};
    int64_t watermark = report_block(w, s, arrived * S, times);
    return watermark == BLOCK_NEVER ? -1 : watermark / S;
}

static int64_t report_clock(struct watermarks *w, struct block_source s, int64_t clock)
{
    int64_t watermark = report_block(w, s, clock * S, BLOCK_NO_TIMES);
    return watermark == BLOCK_NEVER ? -1 : watermark / S;
}

static void test_time_does_not_advance_during_a_pause(void **state)
{
    (void)state;
    const struct block_source a = make_source(0, 0, 0, 2), b = make_source(0, 1, 1, 2);
    struct watermarks w;
    watermarks_init(&w, &in_order, 1);
    assert_int_equal(report_row(&w, a, 1000, 10), -1);
    assert_int_equal(report_clock(&w, b, 1004), -1);
    assert_int_equal(report_clock(&w, b, 1005), 10);
    report_clock(&w, a, 90000);
    assert_int_equal(report_clock(&w, b, 90000), 10);
    assert_false(w.feeds[0].idle);
    /* The quiet shard may still have a row at 11 that arrived just before this one. */
    assert_int_equal(report_row(&w, a, 90001, 50), 10);
    assert_int_equal(report_clock(&w, b, 90005), 10);
    assert_int_equal(report_clock(&w, b, 90006), 50);
    watermarks_deinit(&w);
}

static void test_an_empty_shard_follows_one_that_catches_up(void **state)
{
    (void)state;
    struct block_source lagging = make_source(0, 0, 0, 2);
    lagging.at_end = false;
    struct watermarks w;
    watermarks_init(&w, &in_order, 1);
    report_clock(&w, make_source(0, 1, 1, 2), 90000);
    for (int64_t i = 0; i < 1000; i++) {
        assert_int_equal(report_row(&w, lagging, 1000 + i, i), i);
    }
    watermarks_deinit(&w);
}

static void test_a_quiet_shard_that_lags_holds_up_the_others(void **state)
{
    (void)state;
    const struct block_source fast = make_source(0, 0, 0, 2), slow = make_source(0, 1, 1, 2);
    struct watermarks w;
    watermarks_init(&w, &in_order, 1);
    report_row(&w, slow, 1000, 0);
    for (int64_t i = 1; i <= 5000; i++) { /* far more than the history holds */
        assert_int_equal(report_row(&w, fast, 1000 + i, i), 0);
    }
    for (int64_t i = 100; i <= 5000; i += 100) {
        assert_in_range(report_clock(&w, slow, 1000 + i), i > 400 ? i - 400 : 0, i - 5);
    }
    assert_int_equal(report_clock(&w, slow, 6005), 5000);
    watermarks_deinit(&w);
}

static void test_a_quiet_stream_does_not_follow_another_stream(void **state)
{
    (void)state;
    const struct watermark_rule rule = {
        .mode = WATERMARK_IN_ORDER, .event_time = true, .origins = both, .n_origins = 2};
    struct watermarks w;
    watermarks_init(&w, &rule, 1);
    report_row(&w, make_source(0, 0, 0, 1), 1000, 10);
    assert_int_equal(report_row(&w, make_source(1, 0, 0, 1), 1000, 900), 10);
    assert_int_equal(report_clock(&w, make_source(0, 0, 0, 1), 2000), 10);
    watermarks_deinit(&w);
}

static void test_a_row_counts_only_up_to_its_arrival(void **state)
{
    (void)state;
    const struct block_source only = make_source(0, 0, 0, 1);
    struct watermarks w;
    watermarks_init(&w, &in_order, 1);
    assert_int_equal(report_row(&w, only, 1000, 8200), 1000);
    assert_int_equal(report_row(&w, only, 1001, 1001), 1001);
    assert_int_equal(report_clock(&w, only, 9000), 1001); /* the stray row is forgotten */
    assert_int_equal(report_row(&w, only, 9000, 9030), 9000);
    assert_int_equal(report_clock(&w, only, 9029), 9000);
    assert_int_equal(report_clock(&w, only, 9040), 9030);
    watermarks_deinit(&w);
}

static void test_splits_and_merges_keep_the_progress(void **state)
{
    (void)state;
    struct block_source parent = make_source(0, 0, 0, 1), merged = make_source(0, 3, 0, 1);
    struct block_source low = make_source(0, 1, 0, 2), high = make_source(0, 2, 1, 2);
    struct watermarks w;
    watermarks_init(&w, &in_order, 1);
    parent.ended = true;
    assert_int_equal(report_row(&w, parent, 1000, 10), 10);
    assert_int_equal(report_row(&w, low, 1100, 110), 10); /* `high` may have earlier rows */
    assert_int_equal(report_row(&w, high, 1001, 11), 11);
    assert_int_equal(report_clock(&w, high, 1104), 11);
    /* `high` is closed at 1200, and follows `low` while that is still being read. */
    high.ended = true;
    assert_int_equal(report_clock(&w, high, 1200), 110);
    low.ended = true;
    assert_int_equal(report_row(&w, low, 1190, 200), 200);
    assert_int_equal(report_clock(&w, merged, 5000), 200);
    assert_int_equal(w.n, 1);
    assert_int_equal(report_row(&w, merged, 5001, 201), 201);
    watermarks_deinit(&w);
}

static void test_closing_when_idle_advances_with_the_clock(void **state)
{
    (void)state;
    struct watermark_rule rule = in_order;
    rule.mode = WATERMARK_CLOSE_WHEN_IDLE;
    struct watermarks w;
    watermarks_init(&w, &rule, 1);
    assert_int_equal(report_row(&w, make_source(0, 0, 0, 1), 1000, 10), 10);
    assert_int_equal(report_clock(&w, make_source(0, 0, 0, 1), 1004), 10);
    assert_int_equal(report_clock(&w, make_source(0, 0, 0, 1), 1040), 50);
    assert_int_equal(report_row(&w, make_source(0, 0, 0, 1), 1041, 8200), 1041);
    watermarks_deinit(&w);
}

static void test_closing_when_idle_waits_for_the_next_poll_of_an_idle_shard(void **state)
{
    (void)state;
    struct watermark_rule rule = in_order;
    rule.mode = WATERMARK_CLOSE_WHEN_IDLE;
    rule.awaits_idle_shards = true;
    for (int held = 0; held < 2; held++) {
        struct block_source idle = make_source(0, 0, 0, 2), busy = make_source(0, 1, 1, 2);
        struct watermarks w;
        watermarks_init(&w, &rule, 1);
        report_row(&w, idle, 1000, 10);
        report_row(&w, busy, 1008, 20);
        assert_int_equal(report_clock(&w, idle, 1010), 20);
        /* A transaction may have written to the idle shard at 1011 (X7). */
        assert_int_equal(report_row(&w, busy, 1012, 500), 20);
        idle.at_end = !held;
        assert_int_equal(report_clock(&w, idle, held ? 1011 : 1013), held ? 20 : 500);
        watermarks_deinit(&w);
    }
}

static void test_rows_of_partitions_count_when_the_clock_passes_them(void **state)
{
    (void)state;
    struct watermark_rule rule = in_order;
    rule.origins = steps;
    const struct block_source a = make_source(BLOCK_PARTITIONS, 0, 0, 2),
                              b = make_source(BLOCK_PARTITIONS, 1, 1, 2);
    struct watermarks w;
    watermarks_init(&w, &rule, 1);
    report_clock(&w, b, 1000);
    /* A join emits the rows of a fast shard, while a slow one keeps its clock at 1000. */
    const struct block_times fast = {.greatest = 500 * S, .newest = 1500 * S, .ahead = 500 * S};
    report_block(&w, a, 1000 * S, fast);
    assert_int_equal(report_clock(&w, b, 9000), -1);
    assert_int_equal(report_row(&w, a, 1010, 10), 10);
    assert_int_equal(report_clock(&w, a, 9000), 500);
    watermarks_deinit(&w);
}

static void test_the_history_is_saved(void **state)
{
    (void)state;
    struct watermarks w, back;
    struct out_buffer saved = {0};
    watermarks_init(&w, &in_order, 1);
    watermarks_init(&back, &in_order, 1);
    report_row(&w, make_source(0, 1, 1, 2), 1000, 0);
    report_row(&w, make_source(0, 0, 0, 2), 1010, 10);
    report_row(&w, make_source(0, 0, 0, 2), 1020, 2000);
    watermarks_save(&w, &saved);
    struct cursor c = {.p = saved.data, .left = saved.len};
    watermarks_load(&back, &c);
    assert_true(!c.bad && c.left == 0);
    assert_int_equal(report_clock(&back, make_source(0, 1, 1, 2), 1020), 10);
    assert_int_equal(report_clock(&back, make_source(0, 1, 1, 2), 3000), 1020);
    assert_int_equal(report_clock(&back, make_source(0, 0, 0, 2), 3000), 2000);
    out_free(&saved);
    watermarks_deinit(&w);
    watermarks_deinit(&back);
}

static void test_a_probe_counts_once_its_rows_have_passed_the_steps(void **state)
{
    (void)state;
    const struct plan_time_bound bounds[] = {{.probe = 1, .lag_us = 5}, {.lag_us = 120}};
    const struct watermark_rule rules[] = {{.mode = WATERMARK_IN_ORDER,
                                            .event_time = true,
                                            .origins = steps,
                                            .n_origins = 1,
                                            .bounds = bounds,
                                            .n_bounds = 2},
                                           {.mode = WATERMARK_IN_ORDER,
                                            .event_time = true,
                                            .origins = orders,
                                            .n_origins = 1,
                                            .is_gated = true}};
    const struct block_source shard = make_source(0, 0, 0, 1);
    const struct block_source partition = make_source(BLOCK_PARTITIONS, 0, 0, 1);
    struct watermarks w;
    watermarks_init(&w, rules, 2);
    for (int64_t i = 1; i <= 2; i++) {
        const struct block_feed probe = {
            .number = 1, .clock = 100 * i, .times = {10 + 30 * i, 100 * i, 10 + 30 * i}};
        watermarks_update(&w, watermarks_source(&w, &shard), &probe);
        watermarks_advance(&w);
    }
    uint8_t golden[64];
    size_t len = golden_read("query_watermark_gate", golden, sizeof golden);
    struct out_buffer saved = {0};
    watermarks_save(&w, &saved);
    assert_memory_equal(saved.data + saved.len - len, golden, len);
    watermarks_deinit(&w);
    watermarks_init(&w, rules, 2);
    watermarks_load(&w, &(struct cursor){.p = saved.data, .left = saved.len});
    assert_int_equal(report_progress(&w, partition, 100, 99), BLOCK_NEVER);
    assert_int_equal(report_progress(&w, partition, 130, 99), 10);
    assert_int_equal(report_progress(&w, partition, 200, 99), 35);
    assert_int_equal(report_progress(&w, partition, 201, 99), 65);
    watermarks_deinit(&w);
    out_free(&saved);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_slowest_source_counts),
        cmocka_unit_test(test_a_probe_counts_once_its_rows_have_passed_the_steps),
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
        cmocka_unit_test(test_time_does_not_advance_during_a_pause),
        cmocka_unit_test(test_an_empty_shard_follows_one_that_catches_up),
        cmocka_unit_test(test_a_quiet_shard_that_lags_holds_up_the_others),
        cmocka_unit_test(test_a_quiet_stream_does_not_follow_another_stream),
        cmocka_unit_test(test_a_row_counts_only_up_to_its_arrival),
        cmocka_unit_test(test_splits_and_merges_keep_the_progress),
        cmocka_unit_test(test_closing_when_idle_advances_with_the_clock),
        cmocka_unit_test(test_rows_of_partitions_count_when_the_clock_passes_them),
        cmocka_unit_test(test_the_history_is_saved),
        cmocka_unit_test(test_closing_when_idle_waits_for_the_next_poll_of_an_idle_shard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
