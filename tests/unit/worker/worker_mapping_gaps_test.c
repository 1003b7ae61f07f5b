/* Tests a mapping of a compacted stream: its old records, retries and absent offsets. */
#include "tests/unit/worker/worker_mapping_fixture.h"

#include "tests/unit/golden.h"

static bool never_expires(void *user)
{
    (void)user;
    return true;
}

/* Returns a mapping of a compacted stream that has been offered three records of two hours ago. */
static struct mapping_fixture *open_with_old_records(struct mapping m)
{
    struct mapping_fixture *g = fixture_open(m);
    g->world.never_expires = never_expires;
    restart_shard(g);
    feed_records(g, "a", 3);
    advance_clock(g, 2 * retention_ms(g));
    return g;
}

static void test_old_live_records_are_retried_for_a_retention_period(void **state)
{
    (void)state;
    struct mapping_fixture *g = open_with_old_records((struct mapping){0});
    complete_call(g, 0, FUNCTION_FAILED, "");
    advance_clock(g, retention_ms(g) - 1000);
    assert_int_equal(g->n_calls, 2);
    assert_null(strstr(get_state(g).reason, "expires"));
    complete_call(g, 0, FUNCTION_FAILED, "");
    assert_int_equal(get_state(g).records_failed, 0);
    advance_clock(g, 60000);
    assert_int_equal(get_state(g).records_failed, 3);
    fixture_close(g);
}

static void test_the_maximum_record_age_applies_to_live_records(void **state)
{
    (void)state;
    struct mapping_fixture *g = open_with_old_records((struct mapping){.age_ms = 60000});
    assert_int_equal(g->n_calls, 0);
    assert_int_equal(get_state(g).records_failed, 3);
    fixture_close(g);
}

static void test_a_failed_batch_is_retried_without_its_compacted_end(void **state)
{
    (void)state;
    struct mapping_fixture *g = fixture_open((struct mapping){0});
    feed_records(g, "a", 5);
    run_steps(g);
    complete_call(g, 0, FUNCTION_FAILED, "");
    restart_shard(g);
    feed_records(g, "a", 2);
    mapping_shard_idle(g->s, &(struct sluice_consumer_records){.absent = 3, .gap_end = 5});
    run_steps(g);
    assert_int_equal(g->calls[0].n, 2);
    complete_call(g, 0, FUNCTION_RETURNED, "{}");
    assert_done(g);
    assert_int_equal(g->saved.offset, 5);
    assert_int_equal(get_state(g).records_absent, 3);
    assert_int_equal(get_state(g).records_expired, 0);
    fixture_close(g);
}

static void test_the_golden_note_has_absent_offsets_counted(void **state)
{
    (void)state;
    uint8_t golden[64];
    size_t len = golden_read("mapping_note_absent", golden, sizeof golden);
    struct mapping_fixture *g = fixture_open((struct mapping){0});
    const struct sluice_consumer_records gap = {.absent = 7, .gap_end = 8};
    for (unsigned run = 0; run < 2; run++) {
        feed_records(g, "a", 1);
        mapping_shard_idle(g->s, &gap);
        run_steps(g);
        assert_int_equal(g->note_len, len);
        assert_memory_equal(g->note, golden, len);
        assert_int_equal(get_state(g).records_absent, run == 0 ? 7 : 0);
        restart_shard(g);
    }
    fixture_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_old_live_records_are_retried_for_a_retention_period),
        cmocka_unit_test(test_the_maximum_record_age_applies_to_live_records),
        cmocka_unit_test(test_a_failed_batch_is_retried_without_its_compacted_end),
        cmocka_unit_test(test_the_golden_note_has_absent_offsets_counted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
