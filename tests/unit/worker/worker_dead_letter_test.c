/* Tests dead letters and their format, and the skips and counts of a delivery's shard. */
#include "client/cli/jobs/dead_letter_parts.h"
#include "tests/unit/worker/worker_shard_fixture.h"

static void assert_counts_add_up(const struct delivery_fixture *g)
{
    const Sluice__JobState *c = &g->counted;
    assert_int_equal(c->records_in + c->records_expired, g->n);
    assert_int_equal(c->records_in, c->records_out + c->records_dropped + c->records_duplicate +
                                        c->records_failed + c->records_skipped);
}

static enum shard_result flush_batch(struct delivery_fixture *g)
{
    feed_records(g, g->n);
    g->ms += g->delivery.buffer_ms;
    return feed_records(g, 0);
}

static void test_checkpoint_waits_for_dead_letters(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 9;
    g->refuse_every = 4;
    g->delivery.dead_letter = "dead";
    g->dead_letters_down = true;
    worker_start(g);
    assert_int_equal(flush_batch(g), SHARD_RETRY);
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    assert_string_equal(status.reason, "cannot write failed records: no such stream");
    assert_int_equal(status.records_failed + g->saved.offset, 0);
    worker_dies(g);
    g->dead_letters_down = false;
    run_to_end(g);
    assert_string_equal(g->dead_letters.data, "0,:400 4,:400 8,:400 ");
    assert_int_equal(g->counted.records_failed, 3);
    assert_counts_add_up(g);
    scene_close(g);
}

static void test_outage_reaches_dead_letters_after_retry_time(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 2;
    g->store_down = true;
    g->delivery.dead_letter = "dead";
    worker_start(g);
    assert_int_equal(flush_batch(g), SHARD_RETRY);
    assert_int_equal(g->dead_letters.len, 0);
    g->ms += g->delivery.retry_ms;
    assert_int_equal(feed_records(g, 0), SHARD_DONE);
    assert_string_equal(g->dead_letters.data, "0,:http-endpoint-failed 1,:http-endpoint-failed ");
    assert_counts_add_up(g);
    scene_close(g);
}

static void test_repeated_batches_count_once(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 50;
    g->first_kept = 7;
    g->again_every = 3;
    g->fail_save = true;
    worker_start(g);
    for (int crashes = 0; crashes < 3; crashes++) {
        for (int attempts = 0; attempts < 4; attempts++) {
            flush_batch(g);
        }
        g->writes = 0;
        worker_dies(g);
    }
    flush_batch(g);
    flush_batch(g);
    g->fail_save = false;
    run_to_end(g);
    assert_int_equal(g->counted.records_expired, 7);
    assert_counts_add_up(g);
    scene_close(g);
}

static void test_skip_passes_the_named_record(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 5;
    g->refuse_every = 100;
    worker_start(g);
    assert_int_equal(flush_batch(g), SHARD_RETRY);
    Sluice__JobState status;
    delivery_shard_get_state(g->shard, &status);
    char sequence[SEQNO_TEXT_MAX];
    seqno_format(&(struct seqno){.shard_created_s = 1600000000, .time_s = 1700000000}, sequence);
    assert_true(status.stuck_refused);
    assert_string_equal(status.stuck_record->sequence_number, sequence);
    assert_non_null(strstr(status.reason, sequence));
    assert_non_null(strstr(status.reason, "no \"such\" field"));

    Sluice__JobRecord skip = SLUICE__JOB_RECORD__INIT, *skips[] = {&skip};
    skip.sequence_number = sequence;
    skip.sub_sequence_number = 1;
    g->delivery.skips = skips;
    g->delivery.n_skips = 1;
    worker_dies(g);
    assert_int_equal(flush_batch(g), SHARD_RETRY);
    skip.sub_sequence_number = 0;
    worker_dies(g);
    run_to_end(g);
    assert_int_equal(g->counted.records_out, 4);
    assert_string_equal(g->store[0].data, "1,2,3,4,");
    assert_int_equal(g->counted.records_skipped, 1);
    assert_non_null(strstr(g->log, "sluice get orders --shard 0 --start "));
    assert_counts_add_up(g);
    scene_close(g);
}

/* Rewrites records as "<DATA>", and fails as a whole on the record at offset 13. */
static void crash_on_13(void *user, struct sink_batch *b)
{
    (void)user;
    bool crashes = b->v[0].offset <= 13 && b->v[b->n - 1].offset >= 13;
    for (size_t i = 0; i < b->n; i++) {
        struct sink_record *r = &b->v[i];
        char *data = b->alloc_memory(b, r->len + 3);
        r->len = (size_t)snprintf(data, r->len + 3, "<%.*s>", (int)r->len, (const char *)r->data);
        r->data = data;
        r->outcome = crashes ? SINK_RETRY : SINK_WRITTEN;
        r->code = crashes ? "Lambda.FunctionError" : NULL;
    }
}

static void test_dead_letters_have_original_bytes(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 40;
    g->refuse_every = 30;
    g->delivery.dead_letter = "dead";
    g->delivery.transform =
        (struct transform){.write = crash_on_13, .address = "f", .buffer_bytes = 900, .retries = 2};
    worker_start(g);
    run_to_end(g);
    assert_string_equal(g->dead_letters.data, "0,:400 13,:Lambda.FunctionError 30,:400 ");
    assert_int_equal(g->counted.records_out, 37);
    assert_counts_add_up(g);
    scene_close(g);
}

static void write_duplicates(void *sink, struct sink_batch *b)
{
    (void)sink;
    b->v[1].outcome = SINK_DUPLICATE;
    b->v[2].outcome = SINK_DROPPED;
}

static void test_duplicates_are_final(void **state)
{
    (void)state;
    struct delivery_fixture *g = scene_open();
    g->n = 5;
    g->sink.write = write_duplicates;
    worker_start(g);
    assert_int_equal(flush_batch(g), SHARD_DONE);
    assert_int_equal(g->counted.records_duplicate, 1);
    assert_int_equal(g->counted.records_dropped, 1);
    assert_counts_add_up(g);
    scene_close(g);
}

/* ---- the format ---- */

static const struct dead_letter letter = {.stream = "orders",
                                          .shard = 3,
                                          .shard_created_s = 1600000000,
                                          .record = {.key = "k\xff",
                                                     .key_len = 2,
                                                     .data = "ab\0\377efgh",
                                                     .data_len = 8,
                                                     .offset = 5,
                                                     .sub = 2,
                                                     .time_ms = 1700000000123},
                                          .code = "22P02",
                                          .message = "caf\xe9 \"x\"",
                                          .attempts = 4};

static struct failed_letter *add_part(struct dead_letter_parts *parts, size_t offset, size_t len)
{
    struct strbuf json = {0};
    dead_letter_format(&letter, "delivery:logs", 1700000001000, offset, len, &json);
    struct failed_letter *l = dead_letter_parts_add(parts, json.data, json.len);
    strbuf_free(&json);
    return l;
}

static void test_parts_join_once(void **state)
{
    (void)state;
    struct dead_letter_parts parts = {0};
    assert_null(dead_letter_parts_add(&parts, "{\"dead_letter\":1}", 17));
    assert_null(add_part(&parts, 0, 3));
    assert_null(add_part(&parts, 0, 5)); /* another worker starts again, with larger parts */
    struct failed_letter *l = add_part(&parts, 5, 3);
    assert_int_equal(l->data.len, 8);
    assert_memory_equal(l->data.data, letter.record.data, 8);
    assert_string_equal(l->key.data, "k\xff");
    assert_string_equal(l->message, "caf? \"x\"");
    assert_string_equal(l->job, "delivery:logs");
    assert_string_equal(strchr(l->record, '.'), ".2");
    failed_letter_free(l);
    assert_null(add_part(&parts, 0, 8));
    dead_letter_parts_close(&parts);
    assert_int_equal(parts.foreign, 1);
    assert_int_equal(parts.incomplete, 0);
}

static void test_missing_part_is_reported(void **state)
{
    (void)state;
    struct dead_letter_parts parts = {0};
    assert_null(add_part(&parts, 3, 5));
    dead_letter_parts_close(&parts);
    assert_int_equal(parts.incomplete, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_checkpoint_waits_for_dead_letters),
        cmocka_unit_test(test_outage_reaches_dead_letters_after_retry_time),
        cmocka_unit_test(test_repeated_batches_count_once),
        cmocka_unit_test(test_skip_passes_the_named_record),
        cmocka_unit_test(test_dead_letters_have_original_bytes),
        cmocka_unit_test(test_duplicates_are_final),
        cmocka_unit_test(test_parts_join_once),
        cmocka_unit_test(test_missing_part_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
