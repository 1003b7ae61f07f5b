/* Tests the limit on a consumer's memory use (see also client_consumer_test.c). */
#include "tests/unit/client/client_consumer_fixture.h"

enum { LARGE = 60000, LARGE_BATCHES = 20 };
static unsigned large;

static int process_large_records(struct worker *w, struct sluice_consumer_shard *s,
                                 const struct sluice_consumer_records *r)
{
    (void)s;
    struct sluice_consumer_stats stats;
    sluice_consumer_stats(w->consumer, &stats);
    assert_true(stats.buffered_bytes < 3 * LARGE);
    for (size_t i = 0; i < r->n; i++) {
        assert_int_equal(r->v[i].offset, large++);
        assert_int_equal(r->v[i].data_len, LARGE);
    }
    return 0;
}

static bool has_all_large(struct scene *g)
{
    (void)g;
    return large == LARGE_BATCHES;
}

/* A reply of a few KiB that decompresses to more than 1 MiB is delivered in several calls. */
static void test_decompressed_records_are_bounded(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    char *data = xcalloc(1, LARGE);
    for (unsigned i = 0; i < LARGE_BATCHES; i++) {
        struct batch_builder b;
        batch_builder_init(&b);
        const struct hash128 *hash = &g->fake->shards[0].first;
        assert_int_equal(batch_builder_add(&b, "k", 1, data, LARGE, hash, true), 0);
        const struct batch_identity id = {.stream_id = g->fake->stream_id};
        void *batch;
        size_t n;
        assert_int_equal(batch_builder_finish(&b, &id, true, &batch, &n), 0);
        assert_true(n < LARGE / 100);
        fake_append(g->fake, &g->fake->shards[0], batch, n, 1);
        free(batch);
        batch_builder_deinit(&b);
    }
    free(data);
    large = 0;
    g->workers[0].process = process_large_records;
    g->workers[0].takes_aggregates = true;
    start_worker(g, 0, (struct sluice_consumer_options){.prefetch_bytes = 1});
    await(g, has_all_large);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_decompressed_records_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
