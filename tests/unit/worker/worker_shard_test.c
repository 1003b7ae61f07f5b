/* The way of a shard's records to a store, with a store, a clock and a cluster that a test plays: nothing is lost or there twice, whatever fails and whenever a worker dies. */
#include "tests/unit/worker/worker_shard_fixture.h"

static void test_batches_end_by_size_or_time(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 500;
    worker_start(g);
    assert_int_equal(give(g, 200), SHARD_DONE); /* 690 bytes */
    assert_int_equal(g->n_store, 0);
    assert_int_equal(give(g, 200), SHARD_DONE); /* 1490: the buffer is full on its way */
    assert_int_equal(g->n_store, 1);
    assert_true(g->saved.offset < 400);
    Sluice__JobState told;
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_int_equal(told.records_in, g->saved.offset);
    assert_int_equal(told.records_out, g->saved.offset);
    g->ms += 59000;
    assert_int_equal(give(g, 0), SHARD_DONE);
    assert_int_equal(g->n_store, 1);
    g->ms += 1000;
    assert_int_equal(give(g, 0), SHARD_DONE);
    assert_int_equal(g->n_store, 2);
    assert_int_equal(g->saved.offset, 400);
    run(g);
    all_there_once(g);
    scene_close(g);
}

/* Between plan and write, and between write and checkpoint: the successor writes the same object, though its own settings, the time and the records at hand are others. */
static void test_a_successor_ends_the_batch_that_was_planned(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 800;
    worker_start(g);
    g->away = true;
    assert_int_equal(give(g, 400), SHARD_AGAIN);
    assert_int_equal(g->note_len, 64);
    assert_int_equal(g->n_store, 0);
    worker_dies(g);
    g->away = false;
    g->fail_save = true;
    g->ms += 100000;
    g->delivery.buffer_bytes = 100;
    assert_int_equal(give(g, 150), SHARD_DONE); /* not due before its last record is there */
    assert_int_equal(give(g, 650), SHARD_AGAIN);
    assert_int_equal(g->n_store, 1);
    worker_dies(g);
    g->fail_save = false;
    g->delivery.version = 2;
    run(g);
    assert_int_equal(g->rewritten, 1);
    assert_true(g->store[0].name[0] == '1' && g->store[1].name[0] == '2');
    all_there_once(g);
    scene_close(g);
}

/* A version that does not escape partition values leaves the last 8 bytes of a plan zero. Only the
 * batch that it planned is written with verbatim values. */
static void test_a_plan_of_an_older_worker(void **state)
{
    (void)state;
    for (unsigned older = 0; older < 2; older++) {
        struct scene *g = scene_open();
        g->n = 800;
        worker_start(g);
        g->fail_save = true;
        assert_int_equal(give(g, 400), SHARD_AGAIN);
        assert_int_equal(g->note[0], 1); /* the only version that older workers read */
        memset(g->note + 56, 0, 8 * older);
        g->fail_save = false;
        worker_dies(g);
        run(g);
        assert_int_equal(g->rewritten, 1);
        assert_int_equal(g->verbatim_writes, older);
        all_there_once(g);
        scene_close(g);
    }
}

/* Somebody changes the prefix between write and checkpoint: the successor ends the batch under its first name. If that does not work, it goes on with what was changed. */
static void test_settings_that_change_amid_a_batch(void **state)
{
    (void)state;
    for (int works = 1; works >= 0; works--) {
        struct scene *g = scene_open();
        g->n = 800;
        worker_start(g);
        g->fail_save = works;
        g->away = !works;
        assert_int_equal(give(g, 400), SHARD_AGAIN);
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
            assert_int_equal(give(g, 400), SHARD_AGAIN);
        }
        g->away = false;
        run(g);
        assert_int_equal(g->rewritten, works);
        assert_int_equal(strncmp(g->store[0].name, "elsewhere/1", 11) == 0, !works);
        assert_int_equal(strncmp(g->store[1].name, "elsewhere/2", 11), 0);
        all_there_once(g);
        scene_close(g);
    }
}

static void test_a_store_that_comes_back(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 600;
    g->again_every = 7;
    worker_start(g);
    g->lease_over = true;
    assert_int_equal(give(g, 400), SHARD_AGAIN);
    assert_int_equal(g->note_len, 0);
    assert_int_equal(g->writes, 0);
    g->lease_over = false;
    g->away = true;
    for (int i = 0; i < 500; i++) { /* longer than retry_ms: there is no other place */
        assert_int_equal(give(g, 400), SHARD_AGAIN);
    }
    Sluice__JobState told;
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.state, SLUICE__JOB_STATE__STATE__STUCK);
    assert_string_equal(told.reason, "cannot write: the store is away");
    assert_int_equal(told.retries, 500);
    assert_non_null(strstr(g->log, "the store is away; it is tried again"));
    assert_null(
        strstr(strstr(g->log, "the store is away") + 1, "the store is away")); /* told once */
    delivery_shard_close(g->shard, &told); /* nobody is stuck without a reason */
    assert_int_equal(told.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_string_equal(told.reason, "");
    worker_start(g);
    assert_int_equal(give(g, 400), SHARD_AGAIN);
    g->ms = 45 * 60000; /* of an hour that the stream keeps them */
    delivery_shard_tell(g->shard, &told);
    assert_string_equal(told.reason,
                        "cannot write: the store is away; the oldest record that waits "
                        "expires in 15 minutes");
    g->away = false;
    run(g);
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.state, SLUICE__JOB_STATE__STATE__WAITING);
    assert_string_equal(told.reason, "");
    assert_int_equal(told.records_out, 600);
    scene_close(g);
}

static void test_every_record_to_the_backup(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 700;
    g->delivery.everything = (struct place){&g->other, g};
    worker_start(g);
    run(g);
    all_there_once(g);
    unsigned seen[RECORDS] = {0};
    count(g->backup, g->n_backup, seen);
    for (size_t i = 0; i < g->n; i++) {
        assert_int_equal(seen[i], 1);
    }
    scene_close(g);
}

static void test_a_shard_that_ends(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 50;
    worker_start(g);
    assert_int_equal(give(g, 50), SHARD_DONE);
    g->away = true;
    assert_int_equal(delivery_shard_finish(g->shard), SHARD_AGAIN);
    assert_false(g->ended);
    g->away = false;
    assert_int_equal(delivery_shard_finish(g->shard), SHARD_DONE);
    assert_true(g->ended);
    all_there_once(g);
    scene_close(g);
}

static void test_records_that_expired(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 900;
    worker_start(g);
    g->away = true;
    assert_int_equal(give(g, 400), SHARD_AGAIN);
    g->away = false;
    g->first_kept = 100; /* of the planned batch a part is gone, then all of it */
    worker_dies(g);
    g->fail_save = true;
    assert_int_equal(give(g, 400), SHARD_AGAIN);
    g->fail_save = false;
    g->first_kept = 500;
    worker_dies(g);
    run(g);
    Sluice__JobState told;
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.records_expired, 500);
    assert_non_null(
        strstr(g->log, "500 records expired before they were delivered, offsets 0 to 499"));
    scene_close(g);
}

/* Whoever is refused memory waits; whoever cannot write gives it back. */
static void test_memory_is_bounded(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 900;
    g->memory.max = 100000;
    g->delivery.buffer_bytes = 1 << 20;
    worker_start(g);
    assert_int_equal(give(g, 900), SHARD_DONE); /* smaller batches than wanted */
    assert_int_equal(g->n_store, 1);
    g->ms += MEMORY_SHORT_MS;
    g->n = 1000;
    assert_int_equal(give(g, 100), SHARD_DONE);
    g->away = true;
    g->ms += 60000;
    assert_int_equal(give(g, 0), SHARD_AGAIN);
    assert_false(memory_take(&g->memory, 99000)); /* another shard */
    memory_wait(&g->memory, g->ms);
    assert_int_equal(give(g, 0), SHARD_ANEW);
    worker_dies(g);
    assert_true(memory_take(&g->memory, 99000));
    assert_int_equal(give(g, 100), SHARD_AGAIN);
    memory_give(&g->memory, 99000);
    g->away = false;
    run(g);
    all_there_once(g);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batches_end_by_size_or_time),
        cmocka_unit_test(test_a_successor_ends_the_batch_that_was_planned),
        cmocka_unit_test(test_a_plan_of_an_older_worker),
        cmocka_unit_test(test_settings_that_change_amid_a_batch),
        cmocka_unit_test(test_a_store_that_comes_back),
        cmocka_unit_test(test_every_record_to_the_backup),
        cmocka_unit_test(test_a_shard_that_ends),
        cmocka_unit_test(test_records_that_expired),
        cmocka_unit_test(test_memory_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
