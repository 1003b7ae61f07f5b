/* Tests the reader and the consumer against a fake cluster whose shards have sparse batches. Each
 * record's data and timestamp are its offset. */
#include "client/consumer/consumer_host.h"
#include "proto/compaction.h"
#include "tests/unit/client/client_consumer_fixture.h"

/* Appends a batch with an offset for each character: 'x' has a record, and '.' is absent. */
static void append_batch(struct fake *f, uint32_t shard, const char *offsets)
{
    struct fake_shard *s = &f->shards[shard];
    struct batch_header like = {.shard = shard, .time_ms = f->clock_ms++};
    struct batch_builder b;
    memcpy(like.stream_id, f->stream_id, sizeof like.stream_id);
    batch_builder_init(&b);
    batch_builder_begin_range(&b, s->end);
    for (const char *p = offsets; *p != '\0'; p++, s->end++) {
        char data[24];
        const struct batch_extras x = {.has_timestamp = true, .timestamp_ms = (int64_t)s->end};
        const struct batch_record r = {
            .offset = s->end,
            .key = (const uint8_t *)"k",
            .key_len = 1,
            .data = (const uint8_t *)data,
            .data_len = (uint32_t)snprintf(data, sizeof data, "%llu", (unsigned long long)s->end)};
        assert_true(*p == '.' || batch_builder_add_at(&b, &r, &x) == 0);
    }
    void *out;
    size_t *len = &s->batches[s->n_batches].len;
    assert_int_equal(batch_builder_finish_range(&b, &like, s->end, BATCH_ZSTD, &out, len), 0);
    s->batches[s->n_batches++].data = out;
    s->sparse = true;
    batch_builder_deinit(&b);
}

/* Fills shard 0 with the offsets 0 to 19. */
static void fill_with_gaps(struct fake *f)
{
    append_batch(f, 0, "..");
    append_batch(f, 0, ".xx.x..");
    append_batch(f, 0, "xx");
    append_batch(f, 0, "..");
    append_batch(f, 0, "x.x.");
    append_batch(f, 0, "...");
}

/* The offsets that the program has received. A bar follows each call. */
static char received[256];

static void note_record(uint64_t offset, const void *data, size_t len, const struct batch_extras *x)
{
    char text[24];
    int n = snprintf(text, sizeof text, "%llu", (unsigned long long)offset);
    assert_int_equal(len, n);
    assert_memory_equal(data, text, len);
    assert_int_equal(x->timestamp_ms, offset);
    size_t at = strlen(received);
    snprintf(received + at, sizeof received - at, "%s ", text);
}

static void end_call(void)
{
    received[strlen(received) - 1] = '|';
}

/* ---- the reader ---- */

struct gap_reading {
    bool pauses, paused, ended;
    struct sluice_read_end end;
    uint64_t caught_up_at;
    char message[256];
};

static void on_records(struct sluice_reader *r, const struct sluice_records *b, void *user)
{
    struct gap_reading *g = user;
    assert_false(g->paused);
    for (size_t i = 0; i < b->n; i++) {
        note_record(b->v[i].offset, b->v[i].data, b->v[i].data_len, sluice_record_extras(b, i));
    }
    end_call();
    g->paused = g->pauses;
    sluice_reader_pause(r, g->paused);
}

static void on_ended(struct sluice_reader *r, const struct sluice_read_end *end, void *user)
{
    (void)r;
    struct gap_reading *g = user;
    g->ended = true;
    g->end = *end;
    snprintf(g->message, sizeof g->message, "%s", end->message);
}

static void on_caught_up(struct sluice_reader *r, uint64_t next_offset, void *user)
{
    (void)r;
    ((struct gap_reading *)user)->caught_up_at = next_offset;
}

static struct sluice_reader *open_reader(struct scene *s, struct gap_reading *g,
                                         struct sluice_position from, bool follows)
{
    const struct sluice_reader_options o = {.no_follow = !follows,
                                            .max_bytes = 300,
                                            .wait_ms = 20,
                                            .records = on_records,
                                            .ended = on_ended,
                                            .caught_up = on_caught_up,
                                            .user = g};
    struct sluice_reader *r;
    received[0] = '\0';
    assert_int_equal(sluice_reader_open(s->client, "s", 0, &from, &o, &r), 0);
    return r;
}

static struct gap_reading read_shard(struct scene *s, struct sluice_position from, bool pauses)
{
    struct gap_reading g = {.pauses = pauses};
    struct sluice_reader *r = open_reader(s, &g, from, false);
    while (!g.ended) {
        fake_until(s->fake, g.ended || g.paused);
        g.paused = false;
        sluice_reader_pause(r, false);
    }
    sluice_reader_close(r);
    return g;
}

static void test_a_reader_gets_runs_of_consecutive_offsets(void **state)
{
    (void)state;
    struct scene *s = scene_open(1, false);
    fill_with_gaps(s->fake);
    for (int pauses = 0; pauses < 2; pauses++) {
        struct gap_reading g = read_shard(s, (struct sluice_position){0}, pauses);
        assert_string_equal(received, "3 4|6|9 10|13|15|");
        assert_true(g.end.code == 0 && g.end.next_offset == 20 && g.message[0] == '\0');
    }
    read_shard(s, (struct sluice_position){.kind = SLUICE_AT_OFFSET, .offset = 5}, false);
    assert_string_equal(received, "6|9 10|13|15|");
    s->fake->shards[0].open = false;
    assert_true(read_shard(s, (struct sluice_position){0}, false).end.closed);
    scene_close(s);
}

static void test_offsets_that_no_batch_covers_are_still_damage(void **state)
{
    (void)state;
    struct scene *s = scene_open(1, false);
    fill_with_gaps(s->fake);
    s->fake->shards[0].gap_at = 11;
    assert_int_equal(read_shard(s, (struct sluice_position){0}, false).end.code, SLUICE_E_CORRUPT);
    assert_null(strstr(received, "13"));
    scene_close(s);
}

static void test_a_shard_that_compaction_removes_ends_its_reader(void **state)
{
    (void)state;
    for (uint32_t level = 14; level <= 15; level++) {
        struct scene *s = scene_open(2, false);
        struct gap_reading g = {0};
        s->fake->compacted_at_level = level;
        fill_with_gaps(s->fake);
        struct sluice_reader *r = open_reader(s, &g, (struct sluice_position){0}, true);
        fake_until(s->fake, g.caught_up_at == 20);
        for (unsigned i = 0; i < FAKE_NODES; i++) {
            for (struct fake_conn *c = s->fake->nodes[i].conns; c != NULL; c = c->next) {
                memset(c->polls, 0, sizeof c->polls);
                fake_conn_close(c);
            }
        }
        s->fake->shards[0].exists = false;
        s->fake->shards[1].has_parent = true;
        s->fake->map_version++;
        fake_until(s->fake, g.ended);
        assert_int_equal(g.end.code, level == 15 ? 0 : SLUICE_E_EXPIRED);
        assert_true(level == 14 || (g.end.closed && g.end.n_children == 1));
        sluice_reader_close(r);
        scene_close(s);
    }
}

static void test_readers_warn_of_records_that_the_nodes_omit(void **state)
{
    (void)state;
    for (uint32_t level = 14; level <= 15; level++) {
        const char *warning = level == 14 ? COMPACTED_HIDDEN_WARNING : COMPACTED_ORPHANS_WARNING;
        struct scene *s = scene_open(1, false);
        fake_fill(s->fake, 0, 1, 5);
        s->fake->shards[0].horizon = 5;
        s->fake->compacted_at_level = level;
        s->fake->orphaned = level == 15;
        assert_string_equal(read_shard(s, (struct sluice_position){0}, false).message, warning);
        struct worker *w = start_worker(s, 0, (struct sluice_consumer_options){0});
        fake_until(s->fake, w->initialized == 1);
        assert_non_null(strstr(w->last_error, warning));
        scene_close(s);
    }
}

/* ---- the consumer ---- */

static uint64_t absent;
static struct sluice_consumer_shard *leased;
static struct sluice_consumer_record last_record;

static int process(struct worker *w, struct sluice_consumer_shard *s,
                   const struct sluice_consumer_records *r)
{
    (void)w;
    leased = s;
    absent += r->n == 0 ? r->absent : 0;
    for (size_t i = 0; i < r->n; i++) {
        note_record(r->v[i].offset, r->v[i].data, r->v[i].data_len, r->v[i].extras);
        absent += consumer_absent_before(r, i);
        last_record = r->v[i];
    }
    if (r->n > 0) {
        end_call();
    } else {
        last_record = consumer_record_before(r->gap_end);
    }
    return 0;
}

static struct worker *start_consumer(struct scene *s, struct sluice_consumer_options o)
{
    received[0] = '\0';
    absent = 0;
    leased = NULL;
    o.application = "c";
    o.checkpoint_ms = 5;
    struct worker *w = start_worker(s, 0, o);
    w->takes_aggregates = true;
    w->process = process;
    return w;
}

static void test_a_consumer_checkpoints_after_a_final_gap(void **state)
{
    (void)state;
    for (int run = 0; run < 3; run++) {
        bool push = run == 1;
        bool sparse = run == 2;
        struct scene *s = scene_open(1, push);
        fill_with_gaps(s->fake);
        struct worker *w = start_consumer(
            s, (struct sluice_consumer_options){.push = push, .sparse_batches = sparse});
        fake_until(s->fake, s->app.leases[0].offset == 20);
        assert_string_equal(received, sparse ? "3 4 6 9 10 13 15|" : "3 4|6|9 10|13|15|");
        assert_int_equal(w->expired + w->errors + w->idle, 0);
        append_batch(s->fake, 0, ".....");
        s->fake->shards[0].open = false;
        fake_until(s->fake, s->app.leases[0].ended);
        assert_int_equal(s->app.leases[0].offset, 25);
        scene_close(s);
    }
}

static int checkpoint_last_record(struct sluice_consumer_shard *s)
{
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &last_record, NULL, NULL), 0);
    return program_shard_ended(s);
}

static void test_a_manual_checkpoint_of_the_last_record_passes_the_gap_after_it(void **state)
{
    (void)state;
    struct scene *s = scene_open(1, false);
    const struct fake_lease *lease = &s->app.leases[0];
    fill_with_gaps(s->fake);
    start_consumer(s, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL,
                                                       .shard_ended = checkpoint_last_record});
    fake_until(s->fake, strstr(received, "15") != NULL);
    fake_run(s->fake, 20);
    assert_int_equal(lease->offset, 0);
    const struct sluice_consumer_record earlier = last_record;
    assert_int_equal(sluice_consumer_checkpoint_begin(leased, &earlier, NULL, NULL), 0);
    fake_until(s->fake, lease->offset == 20);

    append_batch(s->fake, 0, "..");
    fake_until(s->fake, lease->offset == 22);
    append_batch(s->fake, 0, "x..");
    fake_until(s->fake, last_record.offset == 22);
    assert_int_equal(sluice_consumer_checkpoint_begin(leased, &earlier, NULL, NULL), 0);
    fake_run(s->fake, 20);
    assert_int_equal(lease->offset, 22);

    s->fake->shards[0].open = false;
    fake_until(s->fake, lease->ended);
    assert_int_equal(lease->offset, 25);
    scene_close(s);
}

static void test_a_job_gets_each_absent_offset_once(void **state)
{
    (void)state;
    struct scene *s = scene_open(1, false);
    struct consumer_host host = {.reports_gaps = true};
    fill_with_gaps(s->fake);
    struct worker *w = start_consumer(
        s, (struct sluice_consumer_options){
               .checkpoints = SLUICE_CONSUMER_MANUAL, .sparse_batches = true, .records_max = 3});
    consumer_set_host(w->consumer, &host);
    fake_until(s->fake, w->idle == 1);
    assert_int_equal(absent, 13);
    assert_int_equal(s->app.leases[0].offset, 0);
    assert_int_equal(sluice_consumer_checkpoint_begin(leased, &last_record, NULL, NULL), 0);
    fake_until(s->fake, s->app.leases[0].offset == 20);
    append_batch(s->fake, 0, "..x");
    fake_until(s->fake, last_record.offset == 22);
    assert_int_equal(absent, 15);
    scene_close(s);
}

static unsigned idle_calls;

static int count_idle_call(struct worker *w, struct sluice_consumer_shard *s,
                           const struct sluice_consumer_records *r)
{
    (void)w, (void)s;
    idle_calls += r->gap_end == 0;
    absent += r->absent;
    return 0;
}

/* Without these calls, a producer that only aborts would keep a query's windows open. */
static void test_a_job_that_gets_only_gaps_is_idle(void **state)
{
    (void)state;
    struct scene *s = scene_open(1, false);
    struct consumer_host host = {.reports_gaps = true};
    struct worker *w = start_consumer(
        s, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL, .idle_ms = 200});
    w->process = count_idle_call;
    consumer_set_host(w->consumer, &host);
    for (uint64_t gaps = 1; idle_calls < 2; gaps++) {
        assert_true(gaps < 50);
        append_batch(s->fake, 0, ".");
        fake_until(s->fake, absent == gaps);
        fake_run(s->fake, 20);
    }
    scene_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_reader_gets_runs_of_consecutive_offsets),
        cmocka_unit_test(test_offsets_that_no_batch_covers_are_still_damage),
        cmocka_unit_test(test_a_shard_that_compaction_removes_ends_its_reader),
        cmocka_unit_test(test_readers_warn_of_records_that_the_nodes_omit),
        cmocka_unit_test(test_a_consumer_checkpoints_after_a_final_gap),
        cmocka_unit_test(test_a_manual_checkpoint_of_the_last_record_passes_the_gap_after_it),
        cmocka_unit_test(test_a_job_gets_each_absent_offset_once),
        cmocka_unit_test(test_a_job_that_gets_only_gaps_is_idle),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
