/* Tests the delivery of one shard's records with a fake store, clock and cluster. No record is lost
 * or duplicated, whatever fails and whenever a worker crashes. */
#include "tests/unit/worker/worker_shard_fixture.h"

static void test_batches_end_by_size_or_time(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 500;
    worker_start(g);
    assert_int_equal(feed_records(g, 200), SHARD_DONE); /* 690 bytes are buffered */
    assert_int_equal(g->n_store, 0);
    /* 1,490 bytes in total, so the buffer fills during this call */
    assert_int_equal(feed_records(g, 200), SHARD_DONE);
    assert_int_equal(g->n_store, 1);
    assert_true(g->saved.offset < 400);
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_int_equal(status.records_in, g->saved.offset);
    assert_int_equal(status.records_out, g->saved.offset);
    g->ms += 59000;
    assert_int_equal(feed_records(g, 0), SHARD_DONE);
    assert_int_equal(g->n_store, 1);
    g->ms += 1000;
    assert_int_equal(feed_records(g, 0), SHARD_DONE);
    assert_int_equal(g->n_store, 2);
    assert_int_equal(g->saved.offset, 400);
    run_to_end(g);
    assert_stored_once(g);
    scene_close(g);
}

/* Workers crash between the write intent and the write, and between the write and the checkpoint.
 * Each successor writes the same object, although its settings, clock and available records
 * differ. */
static void test_a_successor_ends_the_batch_that_was_planned(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 800;
    worker_start(g);
    g->store_down = true;
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    assert_int_equal(g->note_len, 64);
    assert_int_equal(g->n_store, 0);
    worker_dies(g);
    g->store_down = false;
    g->fail_save = true;
    g->ms += 100000;
    g->delivery.buffer_bytes = 100;
    /* the batch is not written until its last record has arrived */
    assert_int_equal(feed_records(g, 150), SHARD_DONE);
    assert_int_equal(feed_records(g, 650), SHARD_RETRY);
    assert_int_equal(g->n_store, 1);
    worker_dies(g);
    g->fail_save = false;
    g->delivery.version = 2;
    run_to_end(g);
    assert_int_equal(g->rewritten, 1);
    assert_true(g->store[0].name[0] == '1' && g->store[1].name[0] == '2');
    assert_stored_once(g);
    scene_close(g);
}

/* A worker version that does not escape partition values leaves the last 8 bytes of the write
 * intent zero. Only the batch that it planned is written with verbatim values. */
static void test_a_plan_of_an_older_worker(void **state)
{
    (void)state;
    for (unsigned older = 0; older < 2; older++) {
        struct delivery_fixture *g = scene_open();
        g->n = 800;
        worker_start(g);
        g->fail_save = true;
        assert_int_equal(feed_records(g, 400), SHARD_RETRY);
        assert_int_equal(g->note[0], 1); /* the only format version that older workers read */
        memset(g->note + 56, 0, 8 * older);
        g->fail_save = false;
        worker_dies(g);
        run_to_end(g);
        assert_int_equal(g->rewritten, 1);
        assert_int_equal(g->verbatim_writes, older);
        assert_stored_once(g);
        scene_close(g);
    }
}

/* The prefix changes between the write and the checkpoint. The successor finishes the batch under
 * its original name. If that keeps failing, it switches to the new settings. */
static void test_settings_that_change_amid_a_batch(void **state)
{
    (void)state;
    for (int works = 1; works >= 0; works--) {
        struct delivery_fixture *g = scene_open();
        g->n = 800;
        worker_start(g);
        g->fail_save = works;
        g->store_down = !works;
        assert_int_equal(feed_records(g, 400), SHARD_RETRY);
        assert_int_equal(g->n_store, works);
        const struct delivery before = g->delivery;
        struct sink elsewhere = g->sink;
        elsewhere.write = write_elsewhere;
        g->earlier = &before;
        g->delivery.version = 2;
        g->delivery.to.sink = &elsewhere;
        g->fail_save = false;
        worker_dies(g);
        for (int i = 0; !works && i < 61; i++) {
            assert_int_equal(feed_records(g, 400), SHARD_RETRY);
        }
        g->store_down = false;
        run_to_end(g);
        assert_int_equal(g->rewritten, works);
        assert_int_equal(strncmp(g->store[0].name, "elsewhere/1", 11) == 0, !works);
        assert_int_equal(strncmp(g->store[1].name, "elsewhere/2", 11), 0);
        assert_stored_once(g);
        scene_close(g);
    }
}

/* The store refuses records and the backup is down. The repair removes the backup. */
static void test_failed_records_survive_the_removal_of_their_backup(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 400;
    g->delivery.failures = (struct delivery_target){&g->other, g};
    g->delivery.failures_separate = g->backup_down = true;
    g->refuse_every = 1;
    worker_start(g);
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    const struct delivery before = g->delivery;
    g->earlier = &before;
    g->delivery.version = 2;
    g->delivery.failures = (struct delivery_target){0};
    g->delivery.failures_separate = false;
    worker_dies(g);
    enum shard_result result = SHARD_RETRY;
    for (int i = 0; i < 100 && result == SHARD_RETRY; i++) {
        result = feed_records(g, 400);
    }
    assert_int_equal(result, SHARD_RESTART);
    g->refuse_every = 0;
    worker_dies(g);
    run_to_end(g);
    assert_int_equal(g->counted.records_out, 400);
    assert_int_equal(g->counted.records_failed, 0);
    scene_close(g);
}

static void test_a_store_that_comes_back(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 600;
    g->again_every = 7;
    worker_start(g);
    g->lease_over = true;
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    assert_int_equal(g->note_len, 0);
    assert_int_equal(g->writes, 0);
    g->lease_over = false;
    g->store_down = true;
    for (int i = 0; i < 500; i++) {
        /* retries continue past retry_ms, because there is no failure destination */
        assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    }
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.state, SLUICE__JOB_STATE__STATE__STUCK);
    assert_string_equal(status.reason,
                        "cannot write: the store is away; waiting at record "
                        "49610756384790827419890419256589692047175861010675269634.0 of shard 0");
    assert_false(status.stuck_refused);
    assert_int_equal(status.retries, 500);
    assert_non_null(strstr(g->log, "the store is away; will retry"));
    /* the error is logged only once */
    assert_null(strstr(strstr(g->log, "the store is away") + 1, "the store is away"));
    /* closing clears the STUCK state together with its reason */
    delivery_shard_close(g->shard, &status);
    assert_int_equal(status.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_string_equal(status.reason, "");
    worker_start(g);
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    g->ms = 45 * 60000; /* 45 minutes into the stream's retention of one hour */
    delivery_shard_get_state(g->shard, &status);
    assert_string_equal(status.reason,
                        "cannot write: the store is away; waiting at record "
                        "49610756384790827419890419256589692047175861010675269634.0 of shard 0; "
                        "the oldest pending record expires in 15 minutes");
    g->store_down = false;
    run_to_end(g);
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_string_equal(status.reason, "");
    assert_int_equal(status.records_out, 600);
    scene_close(g);
}

static void test_every_record_to_the_backup(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 700;
    g->delivery.backup_all = (struct delivery_target){&g->other, g};
    worker_start(g);
    run_to_end(g);
    assert_stored_once(g);
    unsigned seen[RECORDS] = {0};
    count_records(g->backup, g->n_backup, seen);
    for (size_t i = 0; i < g->n; i++) {
        assert_int_equal(seen[i], 1);
    }
    scene_close(g);
}

static void test_a_shard_that_ends(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 50;
    worker_start(g);
    assert_int_equal(feed_records(g, 50), SHARD_DONE);
    g->store_down = true;
    assert_int_equal(delivery_shard_finish(g->shard), SHARD_RETRY);
    assert_false(g->ended);
    g->store_down = false;
    assert_int_equal(delivery_shard_finish(g->shard), SHARD_DONE);
    assert_true(g->ended);
    assert_stored_once(g);
    scene_close(g);
}

static void test_records_that_expired(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 900;
    worker_start(g);
    g->store_down = true;
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    g->store_down = false;
    g->first_kept = 100; /* part of the planned batch expires, and later all of it */
    worker_dies(g);
    g->fail_save = true;
    assert_int_equal(feed_records(g, 400), SHARD_RETRY);
    g->fail_save = false;
    g->first_kept = 500;
    worker_dies(g);
    run_to_end(g);
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.records_expired, 500);
    assert_non_null(
        strstr(g->log, "500 records expired before they were delivered, offsets 0 to 499"));
    scene_close(g);
}

/* A shard that cannot get memory waits. A shard that cannot write releases its memory when others
 * are waiting. */
static void test_memory_is_bounded(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 900;
    g->budget.pool.limit = 100000;
    g->delivery.buffer_bytes = 1 << 20;
    worker_start(g);
    /* the memory limit forces a batch smaller than buffer_bytes */
    assert_int_equal(feed_records(g, 900), SHARD_DONE);
    assert_int_equal(g->n_store, 1);
    g->ms += MEMORY_PRESSURE_MS;
    g->n = 1000;
    assert_int_equal(feed_records(g, 100), SHARD_DONE);
    g->store_down = true;
    g->ms += 60000;
    assert_int_equal(feed_records(g, 0), SHARD_RETRY);
    assert_false(memory_try_reserve(&g->memory, 99000)); /* another shard requests memory */
    memory_signal_pressure(&g->memory, g->ms);
    assert_int_equal(feed_records(g, 0), SHARD_RESTART);
    worker_dies(g);
    assert_true(memory_try_reserve(&g->memory, 99000));
    assert_int_equal(feed_records(g, 100), SHARD_RETRY);
    memory_release(&g->memory, 99000);
    g->store_down = false;
    run_to_end(g);
    assert_stored_once(g);
    scene_close(g);
}

/* Writes that hang hold the whole budget. A shard still delivers from the spare part, and says why
 * it is stuck once that is gone too. */
static void test_hung_writes_do_not_starve_a_shard(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    Sluice__JobState report;
    g->n = 100;
    g->budget.spare.limit = 256 << 10;
    assert_true(memory_try_reserve(&g->memory, g->budget.pool.limit - g->budget.spare.limit));
    assert_true(memory_try_reserve_spare(&g->memory, g->budget.spare.limit));
    worker_start(g);
    assert_int_equal(feed_records(g, 100), SHARD_RETRY);
    g->ms += 10000;
    assert_int_equal(feed_records(g, 100), SHARD_RETRY);
    delivery_shard_get_state(g->shard, &report);
    assert_int_equal(report.state, SLUICE__JOB_STATE__STATE__STUCK);
    assert_non_null(strstr(report.reason, "waiting for memory"));
    memory_release_spare(&g->memory, g->budget.spare.limit);
    run_to_end(g);
    assert_stored_once(g);
    delivery_shard_get_state(g->shard, &report);
    assert_string_equal(report.reason, "");
    memory_release(&g->memory, g->budget.pool.limit - g->budget.spare.limit);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batches_end_by_size_or_time),
        cmocka_unit_test(test_a_successor_ends_the_batch_that_was_planned),
        cmocka_unit_test(test_a_plan_of_an_older_worker),
        cmocka_unit_test(test_settings_that_change_amid_a_batch),
        cmocka_unit_test(test_failed_records_survive_the_removal_of_their_backup),
        cmocka_unit_test(test_a_store_that_comes_back),
        cmocka_unit_test(test_every_record_to_the_backup),
        cmocka_unit_test(test_a_shard_that_ends),
        cmocka_unit_test(test_records_that_expired),
        cmocka_unit_test(test_memory_is_bounded),
        cmocka_unit_test(test_hung_writes_do_not_starve_a_shard),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
