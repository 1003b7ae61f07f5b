/* Tests the consumer library against a fake cluster: at-least-once, in-order delivery across
 * changes of the shard's owner; checkpoints; and workers that fail, are slow or stop. */
#include "client/lib/aggregate.h"
#include "tests/unit/client/client_consumer_fixture.h"

/* ---- one worker ---- */

static void test_all_records_once_and_the_next_worker_goes_on(void **state)
{
    (void)state;
    struct scene *g = scene_open(4, false);
    for (uint32_t s = 0; s < 4; s++) {
        fake_fill(g->fake, s, 50, 7);
    }
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 10});
    await(g, all_saved);
    assert_int_equal(w->initialized, 4);
    assert_true(w->fresh);
    fake_fill(g->fake, 2, 1, 7); /* records that arrive later */
    await(g, all_seen);
    /* saves checkpoints, releases the leases and leaves the group */
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    assert_int_equal(w->code, 0);
    assert_true(all_saved(g));
    assert_int_equal(w->shutdown_requests, 4);
    assert_int_equal(w->lost, 4);
    assert_int_equal(w->errors, 0);
    assert_int_equal(g->app.left, 1);
    assert_int_equal(g->app.releases, 4);
    struct sluice_consumer_stats stats;
    sluice_consumer_stats(w->consumer, &stats);
    assert_int_equal(stats.records, 4 * 350 + 7);
    assert_int_equal(stats.lost, 0);
    worker_close(w);

    fake_fill(g->fake, 1, 3, 7);
    w = start_worker(g, 1, (struct sluice_consumer_options){0});
    await(g, all_seen);
    assert_false(w->fresh);
    assert_seen_once(g);
    scene_close(g);
}

static bool called_three_times(struct scene *g)
{
    return g->workers[0].calls >= 3;
}

static void test_a_function_that_fails_gets_the_same_records_again(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    g->workers[0].fail = 2;
    struct worker *w = start_worker(
        g, 0,
        (struct sluice_consumer_options){.records_max = 30, .checkpoints = SLUICE_CONSUMER_EACH});
    await(g, called_three_times);
    await(g, all_saved);
    assert_int_equal(w->calls, 2 + 4); /* two failed calls, then 30, 30, 30 and 10 records */
    assert_int_equal(w->max_records, 30);
    assert_int_equal(w->errors, 2);
    assert_non_null(strstr(w->last_error, "process_records failed"));
    assert_seen_once(g);
    scene_close(g);
}

static void test_a_function_that_cannot_yet_is_called_again_quietly(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 10);
    g->workers[0].fail = 3;
    g->workers[0].fail_with = SLUICE_CONSUMER_AGAIN;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_EACH});
    await(g, all_saved);
    assert_int_equal(w->calls, 4);
    assert_int_equal(w->errors, 0);
    assert_seen_once(g);
    scene_close(g);
}

static bool is_busy(struct scene *g)
{
    return g->workers[0].pending_shard != NULL;
}

static void test_a_function_may_end_later(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 10, 10);
    g->workers[0].later = true;
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){.records_max = 40});
    await(g, is_busy);
    assert_true(fake_run(g->fake, 50)); /* heartbeats continue, but there is no further callback */
    assert_int_equal(w->calls, 1);
    assert_int_equal(g->app.leases[0].checkpoints, 0);
    program_done(w, 0);
    await(g, is_busy);
    sluice_consumer_end(w->consumer); /* waits for the pending callback */
    assert_true(fake_run(g->fake, 50));
    assert_false(w->ended);
    program_done(w, 0);
    await(g, all_ended);
    assert_int_equal(g->app.leases[0].offset, 80);
    assert_int_equal(w->calls, 2);
    scene_close(g);
}

/* ---- manual checkpoints ---- */

static unsigned saves_done;
static int save_code;
static void on_saved(int code, void *user)
{
    (void)user;
    saves_done++;
    save_code = code;
}

/* Checkpoints record 33, and verifies that invalid checkpoints are rejected. */
static int save_middle(struct worker *w, struct sluice_consumer_shard *s,
                       const struct sluice_consumer_records *r)
{
    (void)w;
    struct sluice_consumer_record later = r->v[r->n - 1];
    later.offset++;
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &later, on_saved, NULL), SLUICE_E_INVALID);
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &r->v[33], on_saved, NULL), 0);
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &r->v[32], on_saved, NULL),
                     SLUICE_E_INVALID);
    /* the blocking call would deadlock the event loop */
    assert_int_equal(sluice_consumer_checkpoint(s, NULL), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(saves_done, 0);
    return 0;
}

static bool save_is_done(struct scene *g)
{
    (void)g;
    return saves_done > 0;
}

static bool seen_from(struct scene *g, uint64_t from)
{
    for (uint64_t i = from; i < g->fake->shards[0].end; i++) {
        if (g->seen[0][i] == 0) {
            return false;
        }
    }
    return from == 0 || g->seen[0][from - 1] == 0;
}
static bool all_seen_from_34(struct scene *g)
{
    return seen_from(g, 34);
}
static bool all_seen_from_100(struct scene *g)
{
    return seen_from(g, 100);
}

static void test_the_program_saves(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    saves_done = 0;
    g->workers[0].process = save_middle;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, save_is_done);
    assert_int_equal(save_code, 0);
    assert_int_equal(g->app.leases[0].offset, 34);
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    assert_int_equal(g->app.leases[0].offset, 34); /* no automatic checkpoint at shutdown */
    worker_close(w);
    start_worker(g, 1, (struct sluice_consumer_options){0});
    await(g, all_seen_from_34);
    scene_close(g);
}

/* Checkpoints the first 34 records, discards the shard's state and requests a restart. */
static int checkpoint_and_restart(struct worker *w, struct sluice_consumer_shard *s,
                                  const struct sluice_consumer_records *r)
{
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &r->v[33], NULL, NULL), 0);
    w->process = NULL;
    w->holds[s->shard] = false;
    s->state = NULL;
    return SLUICE_CONSUMER_RESTART;
}

static void test_a_program_that_lost_its_state(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    g->workers[0].process = checkpoint_and_restart;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, all_seen_from_34);
    assert_int_equal(w->initialized, 2);
    assert_false(w->fresh);
    assert_int_equal(w->lost, 0);
    scene_close(g);
}

static bool lost_one(struct scene *g)
{
    return g->workers[0].lost == 1;
}

static int restart_keeping_state(struct worker *w, struct sluice_consumer_shard *s,
                                 const struct sluice_consumer_records *r)
{
    (void)w;
    (void)s;
    (void)r;
    return SLUICE_CONSUMER_RESTART;
}

static bool restarted(struct scene *g)
{
    return g->workers[0].calls > 0;
}

/* An application that has set `state` still gets lease_lost, so that it can free the state. */
static void test_a_shard_is_lost_before_its_restart(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    g->workers[0].process = restart_keeping_state;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, restarted);
    g->app.leases[0].only = "w1";
    g->app.leases[0].worker[0] = 0;
    await(g, lost_one);
    assert_int_equal(w->initialized, 1);
    scene_close(g);
}

/* ---- aggregates ---- */

/* Stores one batch of three records: "first", an aggregate of a0 to a4, and "last". */
static void fill_aggregate(struct scene *g)
{
    struct aggregate_builder a;
    struct batch_builder b;
    aggregate_builder_init(&a);
    batch_builder_init(&b);
    for (unsigned i = 0; i < 5; i++) {
        char text[3] = {'a', (char)('0' + i)};
        const struct batch_record r = {.key = (const uint8_t *)"k",
                                       .data = (const uint8_t *)text,
                                       .key_len = 1,
                                       .data_len = 2};
        assert_int_equal(aggregate_builder_add(&a, &r), 0);
    }
    size_t n = aggregate_builder_size(&a);
    uint8_t *packed = xmalloc(n);
    aggregate_builder_write(&a, packed);
    const struct hash128 *hash = &g->fake->shards[0].first;
    assert_int_equal(batch_builder_add(&b, "k", 1, "first", 5, hash, true), 0);
    assert_int_equal(batch_builder_add(&b, "k", 1, packed, n, hash, true), 0);
    assert_int_equal(batch_builder_add(&b, "k", 1, "last", 4, hash, true), 0);
    const struct batch_identity id = {.stream_id = g->fake->stream_id};
    void *data;
    assert_int_equal(batch_builder_finish(&b, &id, true, &data, &n), 0);
    fake_append(g->fake, &g->fake->shards[0], data, n, 3);
    free(data);
    free(packed);
    batch_builder_deinit(&b);
    aggregate_builder_deinit(&a);
}

static char received[200]; /* received records, each as "data offset sub/subs, " */

/* Appends the records to `received`, and checkpoints the position after a2. */
static int log_and_checkpoint(struct worker *w, struct sluice_consumer_shard *s,
                              const struct sluice_consumer_records *r)
{
    (void)w;
    for (size_t i = 0; i < r->n; i++) {
        const struct sluice_consumer_record *one = &r->v[i];
        size_t at = strlen(received);
        snprintf(received + at, sizeof received - at, "%.*s %llu %u/%u, ", (int)one->data_len,
                 (const char *)one->data, (unsigned long long)one->offset, one->sub, one->subs);
        if (memcmp(one->data, "a2", 2) == 0) {
            assert_int_equal(sluice_consumer_checkpoint_begin(s, one, on_saved, NULL), 0);
        }
    }
    return 0;
}

static bool has_last(struct scene *g)
{
    (void)g;
    return strstr(received, "last") != NULL;
}

static void test_aggregates_are_taken_apart_and_saved_in_the_middle(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    const struct sluice_consumer_options o = {.checkpoints = SLUICE_CONSUMER_MANUAL,
                                              .records_max = 4};
    fill_aggregate(g);
    for (unsigned i = 0; i < WORKERS; i++) {
        g->workers[i].process = log_and_checkpoint;
        g->workers[i].takes_aggregates = true;
    }
    received[0] = '\0';
    saves_done = 0;
    struct worker *w = start_worker(g, 0, o);
    await(g, has_last);
    assert_string_equal(
        received, "first 0 0/1, a0 1 0/5, a1 1 1/5, a2 1 2/5, a3 1 3/5, a4 1 4/5, last 2 0/1, ");
    await(g, save_is_done);
    assert_int_equal(save_code, 0);
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    worker_close(w);
    assert_int_equal(g->app.leases[0].offset, 1);
    assert_int_equal(g->app.leases[0].sub, 3);
    received[0] = '\0';
    w = start_worker(g, 1, o);
    await(g, has_last);
    assert_string_equal(received, "a3 1 3/5, a4 1 4/5, last 2 0/1, ");
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    worker_close(w);
    received[0] = '\0';
    /* a worker with keep_aggregates receives the whole partly processed aggregate */
    start_worker(g, 2,
                 (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL,
                                                  .keep_aggregates = true});
    await(g, has_last);
    assert_non_null(strstr(received, " 1 0/1, last 2 0/1, "));
    scene_close(g);
}

/* ---- losing and handing over shards ---- */

static void test_a_shard_that_another_worker_took(void **state)
{
    (void)state;
    struct scene *g = scene_open(2, false);
    fake_fill(g->fake, 0, 10, 10);
    fake_fill(g->fake, 1, 10, 10);
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 5});
    await(g, all_saved);
    g->app.leases[1].only = "w1"; /* as if w0 had missed its heartbeats */
    g->app.leases[1].worker[0] = 0;
    struct worker *other = start_worker(g, 1, (struct sluice_consumer_options){.checkpoint_ms = 5});
    fake_fill(g->fake, 1, 10, 10);
    await(g, lost_one);
    await(g, all_saved);
    assert_true(w->holds[0] && !w->holds[1]);
    assert_int_equal(w->shutdown_requests, 0);
    assert_int_equal(other->initialized, 1);
    struct sluice_consumer_stats stats;
    sluice_consumer_stats(w->consumer, &stats);
    assert_int_equal(stats.lost, 1);
    scene_close(g);
}

static bool other_has(struct scene *g)
{
    return g->workers[1].initialized == 1;
}

static void test_a_shard_that_another_worker_shall_have(void **state)
{
    (void)state;
    struct scene *g = scene_open(2, false);
    fake_fill(g->fake, 1, 10, 10);
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 60000});
    await(g, all_seen);
    assert_int_equal(g->app.leases[1].offset, 0);
    g->app.leases[1].only = "w1";
    g->app.leases[1].wanted = true;
    start_worker(g, 1, (struct sluice_consumer_options){0});
    await(g, other_has);
    assert_int_equal(w->shutdown_requests, 1);
    assert_int_equal(w->lost, 1);
    assert_true(w->holds[0]);
    fake_fill(g->fake, 1, 10, 10);
    await(g, all_seen);
    assert_seen_once(g); /* the checkpoint was saved before the handover */
    scene_close(g);
}

/* ---- lease expiry ---- */

static uint64_t slept_ns;
static const struct env_ops *real_ops;
static uint64_t boot_after_sleep(struct env *env)
{
    return real_ops->boot_ns(env) + slept_ns;
}

static bool one_more_sync(struct scene *g)
{
    return g->app.syncs > 0;
}

/* No records are delivered if the lease expired while the machine was suspended, although the
 * monotonic clock did not advance. */
static void test_nothing_is_given_after_the_lease_has_run_out(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct env_ops ops = *g->fake->env->ops;
    real_ops = g->fake->env->ops;
    slept_ns = 0;
    ops.boot_ns = boot_after_sleep;
    g->fake->env->ops = &ops;
    fake_fill(g->fake, 0, 1, 10);
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){0});
    await(g, all_seen);
    g->app.mute = true;
    slept_ns = 1800 * 1000000ull; /* the lease of 2,000 ms minus its 10 % safety margin */
    fake_fill(g->fake, 0, 1, 10);
    assert_true(fake_run(g->fake, 100));
    assert_int_equal(w->next[0], 10);
    assert_int_equal(w->lost, 0); /* the worker has no evidence of another owner */
    g->app.mute = false;
    g->app.syncs = 0;
    await(g, one_more_sync);
    await(g, all_seen);
    assert_int_equal(w->initialized, 1); /* the worker kept the lease */
    assert_seen_once(g);
    scene_close(g);
    g = NULL;
}

static bool reset_seen(struct scene *g)
{
    return g->workers[0].initialized == 2;
}

static void test_a_reset_restarts_the_shard(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 10);
    start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 5});
    await(g, all_saved);
    g->app.run++;
    memset(g->app.leases, 0, sizeof g->app.leases);
    memset(g->seen, 0, sizeof g->seen);
    await(g, reset_seen);
    await(g, all_seen);
    assert_int_equal(g->workers[0].lost, 1);
    scene_close(g);
}

/* ---- closed shards ---- */

static void split_shard(struct scene *g, uint32_t parent, uint32_t child)
{
    struct fake_shard *p = &g->fake->shards[parent];
    p->open = false;
    p->n_children = 2;
    for (uint32_t i = 0; i < 2; i++) {
        struct fake_shard *s = &g->fake->shards[child + i];
        *s = (struct fake_shard){.id = child + i,
                                 .exists = true,
                                 .open = true,
                                 .leader = 1 + i,
                                 .term = 1,
                                 .has_parent = true,
                                 .parent = parent,
                                 .first = p->first,
                                 .last = p->last};
        p->children[i] = child + i;
    }
    g->fake->map_version++;
}

static bool all_of_children_seen(struct scene *g)
{
    for (uint64_t i = 0; i < 100; i++) {
        if (g->seen[1][i] == 0 || g->seen[2][i] == 0) {
            return false;
        }
    }
    return true;
}

static void test_children_begin_when_their_parent_is_done(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 10, 10);
    split_shard(g, 0, 1);
    fake_fill(g->fake, 1, 10, 10);
    fake_fill(g->fake, 2, 10, 10);
    struct worker *w = start_worker(
        g, 0,
        (struct sluice_consumer_options){.start = {.kind = SLUICE_LATEST}, .records_max = 10});
    (void)w;
    await(g, all_of_children_seen);
    assert_true(g->app.leases[0].ended);
    assert_int_equal(w->shards_ended, 1);
    assert_int_equal(g->seen[0][0], 0); /* the parent was started at LATEST */
    scene_close(g);
}

static unsigned refusals;
static int save_at_last(struct sluice_consumer_shard *s)
{
    if (refusals++ == 0) {
        return 0; /* omits the required checkpoint */
    }
    assert_int_equal(sluice_consumer_checkpoint_begin(s, NULL, NULL, NULL), 0);
    return program_shard_ended(s);
}

static bool first_ended(struct scene *g)
{
    return g->app.leases[0].ended;
}

static void test_the_program_saves_the_end(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 10, 10);
    split_shard(g, 0, 1);
    refusals = 0;
    struct worker *w =
        start_worker(g, 0,
                     (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL,
                                                      .shard_ended = save_at_last});
    await(g, first_ended);
    assert_int_equal(refusals, 2);
    assert_int_equal(w->errors, 1);
    assert_non_null(strstr(w->last_error, "did not checkpoint"));
    scene_close(g);
}

/* ---- start position ---- */

static bool first_initialized(struct scene *g)
{
    return g->workers[0].initialized == 1;
}

static void test_latest_is_fixed_before_anything_is_given(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 10, 10);
    struct worker *w =
        start_worker(g, 0,
                     (struct sluice_consumer_options){.start = {.kind = SLUICE_LATEST},
                                                      .checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, first_initialized);
    assert_true(w->fresh);
    assert_true(g->app.leases[0].started);
    assert_int_equal(g->app.leases[0].offset, 100);
    worker_close(w); /* simulates a crash */
    fake_fill(g->fake, 0, 1, 10);
    g->app.leases[0].worker[0] = 0;
    start_worker(g, 1, (struct sluice_consumer_options){.start = {.kind = SLUICE_LATEST}});
    await(g, all_seen_from_100);
    scene_close(g);
}

static void test_records_that_were_deleted_unread_are_counted(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 10, 10);
    g->fake->shards[0].horizon = 50;
    g->app.leases[0].started = true;
    g->app.leases[0].offset = 20;
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){0});
    await(g, all_seen);
    assert_int_equal(w->expired, 30);
    scene_close(g);
}

/* ---- errors and pushed records ---- */

static bool upgrade_error_is_reported(struct scene *g)
{
    return strstr(g->workers[2].last_error, "upgraded") != NULL;
}

static bool has_a_shard(struct scene *g)
{
    return g->workers[2].initialized > 0;
}

static void test_errors(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct sluice_consumer *c;
    const struct sluice_consumer_options bad[] = {
        {.streams = "s", .process_records = program_process},
        {.application = "a", .process_records = program_process},
        {.application = "a", .streams = "s"},
        {.application = "@a", .streams = "s", .process_records = program_process},
        {.application = "a", .streams = "s,,t", .process_records = program_process},
        {.application = "a", .streams = "s,s", .process_records = program_process},
        {.application = "a", .streams = "s", .process_records = program_process, .lease_ms = 100},
        {.application = "a",
         .streams = "s",
         .process_records = program_process,
         .leases_max = 1001},
        {.application = "a",
         .streams = "s",
         .process_records = program_process,
         .start = {.kind = SLUICE_AT_SEQUENCE, .sequence = "1"}},
    };
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        assert_int_equal(sluice_consumer_open(g->client, &bad[i], &c), SLUICE_E_INVALID);
    }
    g->fake->exists = false;
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){0});
    await(g, all_ended);
    assert_int_equal(w->code, SLUICE_E_NOT_FOUND);
    assert_string_equal(
        w->message, "stream 's': there is no such stream; 'sluice stream list' lists the streams");
    g->fake->exists = true;
    worker_close(w);
    g->app.refuse = SLUICE_E_DENIED;
    w = start_worker(g, 1, (struct sluice_consumer_options){0});
    await(g, all_ended);
    assert_int_equal(w->code, SLUICE_E_DENIED);
    worker_close(w);
    g->app.refuse = SLUICE_E_NOT_SUPPORTED; /* a temporary error: some nodes are not upgraded yet */
    w = start_worker(g, 2, (struct sluice_consumer_options){0});
    await(g, upgrade_error_is_reported);
    assert_false(w->ended);
    g->app.refuse = 0;
    await(g, has_a_shard);
    scene_close(g); /* closes a running consumer */
}

static void test_pushed_records(void **state)
{
    (void)state;
    struct scene *g = scene_open(2, true);
    fake_fill(g->fake, 0, 100, 10);
    fake_fill(g->fake, 1, 100, 10);
    g->push->consumer_id = 0; /* the push consumer is not registered yet */
    struct worker *w = start_worker(
        g, 0,
        (struct sluice_consumer_options){
            .application = "c", .push = true, .prefetch_bytes = 1, .checkpoint_ms = 5});
    await(g, all_saved);
    fake_fill(g->fake, 1, 100, 10);
    await(g, all_saved);
    assert_true(g->push->credit_most <= 64 << 10);
    assert_int_equal(
        g->fake->nodes[0].fetches + g->fake->nodes[1].fetches + g->fake->nodes[2].fetches, 0);
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    assert_seen_once(g);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_records_once_and_the_next_worker_goes_on),
        cmocka_unit_test(test_a_function_that_fails_gets_the_same_records_again),
        cmocka_unit_test(test_a_function_that_cannot_yet_is_called_again_quietly),
        cmocka_unit_test(test_a_function_may_end_later),
        cmocka_unit_test(test_the_program_saves),
        cmocka_unit_test(test_a_program_that_lost_its_state),
        cmocka_unit_test(test_a_shard_is_lost_before_its_restart),
        cmocka_unit_test(test_aggregates_are_taken_apart_and_saved_in_the_middle),
        cmocka_unit_test(test_a_shard_that_another_worker_took),
        cmocka_unit_test(test_a_shard_that_another_worker_shall_have),
        cmocka_unit_test(test_nothing_is_given_after_the_lease_has_run_out),
        cmocka_unit_test(test_a_reset_restarts_the_shard),
        cmocka_unit_test(test_children_begin_when_their_parent_is_done),
        cmocka_unit_test(test_the_program_saves_the_end),
        cmocka_unit_test(test_latest_is_fixed_before_anything_is_given),
        cmocka_unit_test(test_records_that_were_deleted_unread_are_counted),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_pushed_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
