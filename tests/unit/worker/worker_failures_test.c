/* Tests delivery records that the sink or a transformation rejects. Each goes to the failure
 * destination with a reason, and counts against the memory limit. */
#include <malloc.h>

#include "tests/unit/worker/worker_shard_fixture.h"

/* Records that are rejected immediately, or still fail after retry_ms, go to the failure
 * destination with their reason. */
static void test_failures_have_a_place(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 300;
    g->refuse_every = 100;
    g->delivery.failures = (struct delivery_target){&g->other, g};
    g->delivery.failures_separate = true;
    worker_start(g);
    run_to_end(g);
    assert_int_equal(g->n_backup, 1);
    assert_non_null(strstr(g->backup[0].name, "http-endpoint-failed"));
    const char *line = g->backup[0].data;
    assert_non_null(
        strstr(line, "{\"attemptsMade\":1,\"arrivalTimestamp\":1700000000000,\"errorCode\":\"400\","
                     "\"errorMessage\":\"no \\\"such\\\" field\",\"attemptEndingTimestamp\":"));
    assert_non_null(strstr(line, "\"rawData\":\"MCw=\",")); /* base64 of "0," */
    assert_non_null(strstr(line, "\"rawData\":\"MTAwLA==\","));
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.records_failed, 3);
    assert_non_null(strstr(g->log, "wrote 3 records to the error output as http-endpoint-failed; "
                                   "first error: " WORKER_LOG_PRIVATE "no \"such\" field"));
    assert_int_equal(status.records_out, 297);
    g->store_down = true;
    g->n = 310;
    while (g->saved.offset < g->n) {
        feed_records(g, 10);
        g->ms += 61000;
    }
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.records_failed, 13);
    assert_true(status.retries >= 4);
    scene_close(g);
}

/* The sink rejects every record, with error lines larger than the records. The lines count against
 * the memory limit and are split over several objects. Memory use does not grow while the failure
 * destination is unavailable. */
static void test_failures_count_as_memory(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 900;
    g->refuse_every = 1;
    g->reason_bytes = 3000;
    g->delivery.buffer_bytes = 1 << 20;
    g->delivery.failures = (struct delivery_target){&g->other, g};
    g->budget.pool.limit = 2 << 20;
    g->backup_down = true;
    worker_start(g);
    assert_int_equal(feed_records(g, 900), SHARD_DONE);
    g->ms += 60000;
    assert_int_equal(feed_records(g, 0), SHARD_RETRY);
    assert_int_equal(g->uncounted, 0);
    assert_false(memory_try_reserve(&g->memory, 1)); /* other shards must wait for memory */
    size_t counted = atomic_load(&g->budget.pool.used), held = mallinfo2().uordblks;
    for (int i = 0; i < 50; i++) {
        assert_int_equal(feed_records(g, 0), SHARD_RETRY);
    }
    assert_int_equal(atomic_load(&g->budget.pool.used), counted);
    assert_true(mallinfo2().uordblks < held + (1 << 20));
    g->backup_down = false;
    run_to_end(g);
    assert_true(g->n_backup > 1);
    size_t lines = 0;
    for (size_t i = 0; i < g->n_backup; i++) {
        lines += g->backup[i].records;
    }
    assert_int_equal(lines, 900);
    scene_close(g);
}

/* ---- transformation ---- */

static unsigned failing_calls;

/* Transformation that drops odd offsets, rejects multiples of ten, and rewrites the others as
 * "<offset>". Fails entirely for the next `failing_calls` calls. */
static void transform_records(void *user, struct sink_batch *b)
{
    (void)user;
    bool fails = failing_calls > 0 && failing_calls-- > 0;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        if (fails) {
            r->outcome = SINK_RETRY;
            r->code = "Lambda.FunctionError";
            r->message = "out of order";
        } else if (r->offset % 2 == 1) {
            r->outcome = SINK_DROPPED;
        } else if (r->offset % 10 == 0) {
            r->outcome = SINK_REFUSED;
            r->code = "Lambda.ProcessingFailedStatus";
            r->message = "failed";
        } else {
            char *data = b->alloc_memory(b, 32);
            r->len = (size_t)snprintf(data, 32, "<%llu>", (unsigned long long)r->offset);
            r->data = data;
        }
    }
}

static void test_transformation(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 20;
    g->delivery.transform = (struct transform){
        .write = transform_records, .address = "http://f", .buffer_bytes = 10, .retries = 3};
    g->delivery.failures = (struct delivery_target){&g->other, g};
    failing_calls = 3;
    worker_start(g);
    run_to_end(g);
    assert_string_equal(g->store[0].data, "<2><4><6><8><12><14><16><18>");
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.records_dropped, 10);
    assert_int_equal(status.records_failed, 2);
    assert_non_null(strstr(g->backup[0].name, "processing-failed"));
    assert_non_null(strstr(g->backup[0].data, "\"lambdaArn\":\"http://f\""));

    g->n = 25;
    failing_calls = 4; /* fails the first attempt and all three retries */
    run_to_end(g);
    delivery_shard_get_state(g->shard, &status);
    assert_int_equal(status.records_failed, 2 + 3); /* the 3 records of one call */
    assert_non_null(strstr(g->backup[1].data, "{\"attemptsMade\":4,"));
    assert_non_null(strstr(g->backup[1].data, "\"errorMessage\":\"out of order\""));
    scene_close(g);
}

static bool refuses;

/* Transformation that puts each record in parentheses. Rejects the last record while `refuses` is
 * set. */
static void add_parentheses(void *user, struct sink_batch *b)
{
    (void)user;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        char *data = b->alloc_memory(b, r->len + 3);
        r->len = (size_t)snprintf(data, r->len + 3, "(%.*s)", (int)r->len, (const char *)r->data);
        r->data = data;
    }
    b->v[b->n - 1].outcome = refuses ? SINK_REFUSED : SINK_WRITTEN;
}

/* Without a failure destination, the transformation is retried with the original records. */
static void test_a_transformation_that_is_tried_again(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 5;
    g->delivery.transform =
        (struct transform){.write = add_parentheses, .address = "http://f", .buffer_bytes = 100};
    refuses = true;
    worker_start(g);
    assert_int_equal(feed_records(g, 5), SHARD_DONE);
    g->ms += 60000;
    assert_int_equal(feed_records(g, 0), SHARD_RETRY);
    assert_int_equal(feed_records(g, 0), SHARD_RETRY);
    refuses = false;
    run_to_end(g);
    assert_string_equal(g->store[0].data, "(0,)(1,)(2,)(3,)(4,)");
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failures_have_a_place),
        cmocka_unit_test(test_failures_count_as_memory),
        cmocka_unit_test(test_transformation),
        cmocka_unit_test(test_a_transformation_that_is_tried_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
