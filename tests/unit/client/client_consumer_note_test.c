/* Tests checkpoint notes, failed checkpoints and idle callbacks. See also
 * client_consumer_test.c. */
#include "client/consumer/consumer_host.h"
#include "tests/unit/client/client_consumer_fixture.h"

static unsigned saves_done;
static int save_code;
static void on_saved(int code, void *user)
{
    (void)user;
    saves_done++;
    save_code = code;
}

static bool save_is_done(struct scene *g)
{
    (void)g;
    return saves_done > 0;
}

static bool all_saved_from_34(struct scene *g)
{
    return g->seen[0][33] == 0 && g->seen[0][34] > 0 &&
           g->app.leases[0].offset == g->fake->shards[0].end;
}

/* Checks that an oversized note is rejected, then checkpoints record 33 and saves a note with
 * it. */
static int write_note(struct worker *w, struct sluice_consumer_shard *s,
                      const struct sluice_consumer_records *r)
{
    char text[] = "file 7", long_text[SLUICE_CONSUMER_NOTE_MAX + 1] = "";
    assert_int_equal(sluice_consumer_note_begin(s, long_text, sizeof long_text, on_saved, NULL),
                     SLUICE_E_INVALID);
    assert_int_equal(sluice_consumer_checkpoint_begin(s, &r->v[33], NULL, NULL), 0);
    assert_int_equal(sluice_consumer_note_begin(s, text, strlen(text), on_saved, NULL), 0);
    memset(text, 0, sizeof text); /* the library must have copied the note */
    w->process = NULL;
    return 0;
}

static int write_long_note(struct worker *w, struct sluice_consumer_shard *s,
                           const struct sluice_consumer_records *r)
{
    (void)r;
    w->process = NULL;
    return sluice_consumer_note_begin(s, "no room", 7, on_saved, NULL);
}

static bool has_note(struct scene *g)
{
    return saves_done > 0 && g->app.leases[0].note_len > 0;
}

static void test_a_note_goes_to_the_next_worker_until_a_checkpoint_clears_it(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    saves_done = 0;
    g->workers[0].process = write_note;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, has_note);
    assert_int_equal(save_code, 0);
    assert_string_equal(w->note, "");
    assert_int_equal(g->app.leases[0].offset, 34);
    sluice_consumer_end(w->consumer);
    await(g, all_ended);
    worker_close(w);
    w = start_worker(g, 1, (struct sluice_consumer_options){.checkpoint_ms = 10});
    await(g, all_saved_from_34);
    assert_string_equal(w->note, "file 7");
    assert_int_equal(g->app.leases[0].note_len, 0);
    scene_close(g);
}

static void test_a_note_without_room_leaves_the_one_before(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct fake_lease *l = &g->app.leases[0];
    fake_fill(g->fake, 0, 1, 100);
    saves_done = 0;
    l->started = true;
    l->note_len = 1;
    l->note[0] = 'x';
    g->app.full = true;
    g->workers[0].process = write_long_note;
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, save_is_done);
    assert_int_equal(save_code, SLUICE_E_LIMIT);
    assert_non_null(strstr(w->last_error, "3 MiB"));
    assert_true(l->note_len == 1 && l->note[0] == 'x');
    scene_close(g);
}

static int save_all(struct worker *w, struct sluice_consumer_shard *s,
                    const struct sluice_consumer_records *r)
{
    (void)w;
    (void)r;
    return sluice_consumer_checkpoint_begin(s, NULL, on_saved, NULL);
}

static bool is_lost(struct scene *g)
{
    return g->workers[0].lost == 1;
}

/* Checkpoints fail until the shard is lost. A checkpoint that is requested afterwards must complete
 * without extra delay. */
static void test_a_shard_is_lost_while_checkpoints_fail(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct fake_lease *l = &g->app.leases[0];
    fake_fill(g->fake, 0, 1, 100);
    saves_done = 0;
    g->app.refuse_saves = SLUICE_E_DENIED;
    g->workers[0].process = save_all;
    start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, save_is_done);
    assert_int_equal(save_code, SLUICE_E_DENIED);
    /* another worker holds the shard until its lease expires */
    snprintf(l->worker, sizeof l->worker, "another");
    l->counter++;
    l->until_ns = env_now_ns(g->fake->env) + 400000000;
    await(g, is_lost);
    g->app.refuse_saves = 0;
    saves_done = 0;
    await(g, save_is_done);
    assert_int_equal(save_code, 0);
    scene_close(g);
}

static bool request_had_four_checkpoints(struct scene *g)
{
    return g->app.max_checkpoints_per_request == 4;
}

/* The refusals keep each checkpoint pending, however late the other shards' records arrive. */
static void test_pending_checkpoints_share_one_request(void **state)
{
    (void)state;
    struct scene *g = scene_open(4, false);
    for (uint32_t s = 0; s < 4; s++) {
        fake_fill(g->fake, s, 50, 7);
    }
    g->app.refuse_saves = SLUICE_E_DENIED;
    start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 10});
    await(g, request_had_four_checkpoints);
    g->app.refuse_saves = 0;
    await(g, all_saved);
    assert_seen_once(g);
    scene_close(g);
}

static struct sluice_consumer_shard *processed;
static int process_deferred(struct worker *w, struct sluice_consumer_shard *s,
                            const struct sluice_consumer_records *r)
{
    processed = s;
    w->next[s->shard] += r->n;
    return 0;
}

static bool all_taken(struct scene *g)
{
    return g->workers[0].next[0] == 100;
}

static bool note_is_saved(struct scene *g)
{
    return saves_done > 0 && g->app.leases[0].note_len == 5;
}

/* The application accepts the records in the callback, but processes and checkpoints them after the
 * callback has returned. */
static void test_what_is_done_between_two_calls_is_saved(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    saves_done = 0;
    g->workers[0].process = process_deferred;
    start_worker(g, 0, (struct sluice_consumer_options){.checkpoints = SLUICE_CONSUMER_MANUAL});
    await(g, all_taken);
    assert_int_equal(g->app.leases[0].offset, 0);
    const struct sluice_consumer_record last = {.offset = 49, .subs = 1},
                                        beyond = {.offset = 100, .subs = 1};
    assert_int_equal(sluice_consumer_checkpoint_begin(processed, &beyond, NULL, NULL),
                     SLUICE_E_INVALID);
    assert_int_equal(sluice_consumer_checkpoint_begin(processed, &last, NULL, NULL), 0);
    assert_int_equal(sluice_consumer_note_begin(processed, "lanes", 5, on_saved, NULL), 0);
    await(g, note_is_saved);
    assert_int_equal(g->app.leases[0].offset, 50);
    scene_close(g);
}

static bool has_two_errors(struct scene *g)
{
    return g->workers[0].errors >= 2;
}

static void test_a_stalled_callback_is_reported(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    g->workers[0].later = true;
    struct worker *w = start_worker(g, 0, (struct sluice_consumer_options){.patience_ms = 30});
    await(g, has_two_errors);
    assert_non_null(
        strstr(w->last_error, "stream 's', shard 0: process_records has been running for"));
    w->later = false;
    program_done(w, 0);
    await(g, all_saved);
    scene_close(g);
}

static bool idle_three_times(struct scene *g)
{
    return g->workers[0].idle >= 3;
}

static void test_a_program_hears_that_nothing_comes(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct worker *w =
        start_worker(g, 0, (struct sluice_consumer_options){.idle_ms = 20, .checkpoint_ms = 10});
    await(g, idle_three_times);
    fake_fill(g->fake, 0, 1, 100);
    await(g, all_saved);
    w->idle = 0;
    await(g, idle_three_times);
    assert_int_equal(w->errors, 0);
    scene_close(g);
}

static int count_records(struct worker *w, struct sluice_consumer_shard *s,
                         const struct sluice_consumer_records *r)
{
    Sluice__JobState counts = SLUICE__JOB_STATE__INIT;
    counts.records_in = r->n;
    consumer_add_counts(s, &counts);
    w->next[s->shard] += r->n;
    return 0;
}

static bool is_saved_to_end(struct scene *g)
{
    return g->app.leases[0].offset == g->fake->shards[0].end;
}

/* A new leader can return a released lease to its former holder. The cluster ignores counts that
 * are lower than those it already has from that holder. */
static void test_counts_continue_when_a_lease_returns(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    fake_fill(g->fake, 0, 1, 100);
    g->app.leases[0].records_in = 500;
    g->workers[0].process = count_records;
    start_worker(g, 0, (struct sluice_consumer_options){.checkpoint_ms = 10});
    await(g, is_saved_to_end);
    assert_int_equal(g->app.leases[0].records_in, 600);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_what_is_done_between_two_calls_is_saved),
        cmocka_unit_test(test_a_note_goes_to_the_next_worker_until_a_checkpoint_clears_it),
        cmocka_unit_test(test_a_note_without_room_leaves_the_one_before),
        cmocka_unit_test(test_a_shard_is_lost_while_checkpoints_fail),
        cmocka_unit_test(test_pending_checkpoints_share_one_request),
        cmocka_unit_test(test_a_stalled_callback_is_reported),
        cmocka_unit_test(test_a_program_hears_that_nothing_comes),
        cmocka_unit_test(test_counts_continue_when_a_lease_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
