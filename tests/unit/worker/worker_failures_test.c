/* Records on their way to a store that are refused, there or by a transformation: each has a place, a reason and its part of the memory. */
#include <malloc.h>

#include "tests/unit/worker/worker_shard_fixture.h"

/* Refused at once, or after retry_ms: each goes to the place for failures with its reason. */
static void test_failures_have_a_place(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 300;
    g->refuse_every = 100;
    g->delivery.failures = (struct place){&g->other, g};
    g->delivery.failures_apart = true;
    worker_start(g);
    run(g);
    assert_int_equal(g->n_backup, 1);
    assert_non_null(strstr(g->backup[0].name, "http-endpoint-failed"));
    const char *line = g->backup[0].data;
    assert_non_null(
        strstr(line, "{\"attemptsMade\":1,\"arrivalTimestamp\":1700000000000,\"errorCode\":\"400\","
                     "\"errorMessage\":\"no \\\"such\\\" field\",\"attemptEndingTimestamp\":"));
    assert_non_null(strstr(line, "\"rawData\":\"MCw=\",")); /* "0," */
    assert_non_null(strstr(line, "\"rawData\":\"MTAwLA==\","));
    Sluice__JobState told;
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.records_failed, 3);
    assert_non_null(strstr(g->log, "3 records went to the place for failures as "
                                   "http-endpoint-failed; of the first one: no \"such\" field"));
    assert_int_equal(told.records_out, 297);
    g->away = true;
    g->n = 310;
    while (g->saved.offset < g->n) {
        give(g, 10);
        g->ms += 61000;
    }
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.records_failed, 13);
    assert_true(told.retries >= 4);
    scene_close(g);
}

/* A store that refuses everything: reasons and lines are larger than the records. They count, several objects take them, and a place that is away makes them no more. */
static void test_failures_count_as_memory(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 900;
    g->refuse_every = 1;
    g->reason_bytes = 3000;
    g->delivery.buffer_bytes = 1 << 20;
    g->delivery.failures = (struct place){&g->other, g};
    g->memory.max = 2 << 20;
    g->other_away = true;
    worker_start(g);
    assert_int_equal(give(g, 900), SHARD_DONE);
    g->ms += 60000;
    assert_int_equal(give(g, 0), SHARD_AGAIN);
    assert_int_equal(g->uncounted, 0);
    assert_false(memory_take(&g->memory, 1)); /* the others wait */
    size_t counted = atomic_load(&g->memory.used), held = mallinfo2().uordblks;
    for (int i = 0; i < 50; i++) {
        assert_int_equal(give(g, 0), SHARD_AGAIN);
    }
    assert_int_equal(atomic_load(&g->memory.used), counted);
    assert_true(mallinfo2().uordblks < held + (1 << 20));
    g->other_away = false;
    run(g);
    assert_true(g->n_backup > 1);
    size_t lines = 0;
    for (size_t i = 0; i < g->n_backup; i++) {
        lines += g->backup[i].records;
    }
    assert_int_equal(lines, 900);
    scene_close(g);
}

/* ---- transformation ------------------------------------------------------------------------------- */

static unsigned function_fails;

/* Leaves out odd numbers, refuses tens, and makes a text of the others. */
static void function(void *user, struct sink_batch *b)
{
    (void)user;
    bool fails = function_fails > 0 && function_fails-- > 0;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        if (fails) {
            r->fate = SINK_AGAIN;
            r->code = "Lambda.FunctionError";
            r->message = "out of order";
        } else if (r->offset % 2 == 1) {
            r->fate = SINK_DROPPED;
        } else if (r->offset % 10 == 0) {
            r->fate = SINK_REFUSED;
            r->code = "Lambda.ProcessingFailedStatus";
            r->message = "failed";
        } else {
            char *data = b->keep(b, 32);
            r->len = (size_t)snprintf(data, 32, "<%llu>", (unsigned long long)r->offset);
            r->data = data;
        }
    }
}

static void test_transformation(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 20;
    g->delivery.transform = (struct transform){
        .write = function, .address = "http://f", .buffer_bytes = 10, .retries = 3};
    g->delivery.failures = (struct place){&g->other, g};
    function_fails = 3;
    worker_start(g);
    run(g);
    assert_string_equal(g->store[0].data, "<2><4><6><8><12><14><16><18>");
    Sluice__JobState told;
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.records_dropped, 10);
    assert_int_equal(told.records_failed, 2);
    assert_non_null(strstr(g->backup[0].name, "processing-failed"));
    assert_non_null(strstr(g->backup[0].data, "\"lambdaArn\":\"http://f\""));

    g->n = 25;
    function_fails = 4; /* once more than it is tried again */
    run(g);
    delivery_shard_tell(g->shard, &told);
    assert_int_equal(told.records_failed, 2 + 3); /* a call's portion */
    assert_non_null(strstr(g->backup[1].data, "{\"attemptsMade\":4,"));
    assert_non_null(strstr(g->backup[1].data, "\"errorMessage\":\"out of order\""));
    scene_close(g);
}

static bool refuses;

/* Puts brackets around each record, and refuses the last one at first. */
static void brackets(void *user, struct sink_batch *b)
{
    (void)user;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        char *data = b->keep(b, r->len + 3);
        r->len = (size_t)snprintf(data, r->len + 3, "(%.*s)", (int)r->len, (const char *)r->data);
        r->data = data;
    }
    b->v[b->n - 1].fate = refuses ? SINK_REFUSED : SINK_WRITTEN;
}

/* Without a place for failures the function is called again, with the records as they came. */
static void test_a_transformation_that_is_tried_again(void **state)
{
    (void)state;
    struct scene *g = scene_open();
    g->n = 5;
    g->delivery.transform =
        (struct transform){.write = brackets, .address = "http://f", .buffer_bytes = 100};
    refuses = true;
    worker_start(g);
    assert_int_equal(give(g, 5), SHARD_DONE);
    g->ms += 60000;
    assert_int_equal(give(g, 0), SHARD_AGAIN);
    assert_int_equal(give(g, 0), SHARD_AGAIN);
    refuses = false;
    run(g);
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
