/* Tests the threaded consumer against a fake cluster: different shards are processed concurrently
 * and each shard serially, checkpoint calls block, and stopping releases all leases. */
#include "tests/unit/client/client_consumer_fixture.h"
#include "storage/os/env_uv_threads.h"

enum { SHARDS = 4, BATCHES = 20, PER_BATCH = 50 };

/* State of the application thread. The test's own thread runs the fake cluster. */
struct threaded_program {
    struct env *env;
    struct scene *scene;
    struct sluice_consumer_options options;
    /* wait words, set to 1 when all records are processed, and when shard 1 has started (shard 0
     * blocks until then) */
    uint32_t seen, shard1_started;
    struct env_msg shards_ended;
    uint64_t next[SHARDS];
    unsigned records, concurrent, max_concurrent, wrong, saved, initialized, lost;
    int busy[SHARDS];
    int started, stopped;
    struct sluice_consumer_stats stats;
    bool ended_itself;
};

static void signal_word(uint32_t *word)
{
    __atomic_store_n(word, 1, __ATOMIC_SEQ_CST);
    env_uv_word_wake(word);
}

static void await_word(const uint32_t *word)
{
    while (__atomic_load_n(word, __ATOMIC_SEQ_CST) == 0) {
        env_uv_word_wait(word, 0, UINT64_MAX);
    }
}

static int initialize(struct sluice_consumer_shard *s,
                      const struct sluice_consumer_position *checkpoint)
{
    struct threaded_program *p = s->user;
    s->state = &p->next[s->shard];
    p->next[s->shard] = checkpoint != NULL ? checkpoint->offset : 0;
    __atomic_add_fetch(&p->initialized, 1, __ATOMIC_SEQ_CST);
    return 0;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct threaded_program *p = s->user;
    uint64_t *next = s->state;
    unsigned running = __atomic_add_fetch(&p->concurrent, 1, __ATOMIC_SEQ_CST);
    unsigned most = __atomic_load_n(&p->max_concurrent, __ATOMIC_SEQ_CST);
    while (running > most && !__atomic_compare_exchange_n(&p->max_concurrent, &most, running, false,
                                                          __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
    }
    if (r->v[0].offset == 0 && s->shard == 0) {
        await_word(&p->shard1_started);
    } else if (r->v[0].offset == 0 && s->shard == 1) {
        signal_word(&p->shard1_started);
    }
    bool wrong = __atomic_exchange_n(&p->busy[s->shard], 1, __ATOMIC_SEQ_CST) != 0;
    for (size_t i = 0; i < r->n; i++) {
        wrong = wrong || r->v[i].offset != (*next)++;
    }
    int code = sluice_consumer_checkpoint(s, &r->v[r->n - 1]);
    code = code != 0 ? code : sluice_consumer_note(s, next, sizeof *next);
    wrong = wrong || code != 0 || !sluice_consumer_holds(s) || s->created_s != 1000 + s->shard;
    __atomic_store_n(&p->busy[s->shard], 0, __ATOMIC_SEQ_CST);
    __atomic_sub_fetch(&p->concurrent, 1, __ATOMIC_SEQ_CST);
    __atomic_add_fetch(&p->wrong, wrong, __ATOMIC_SEQ_CST);
    if (__atomic_add_fetch(&p->records, (unsigned)r->n, __ATOMIC_SEQ_CST) ==
        SHARDS * BATCHES * PER_BATCH) {
        signal_word(&p->seen);
    }
    return 0;
}

static int on_lease_lost(struct sluice_consumer_shard *s)
{
    struct threaded_program *p = s->user;
    bool wrong = sluice_consumer_checkpoint(s, NULL) != SLUICE_E_SUPERSEDED;
    __atomic_add_fetch(&p->wrong, wrong, __ATOMIC_SEQ_CST);
    __atomic_add_fetch(&p->lost, 1, __ATOMIC_SEQ_CST);
    return 0;
}

static void ignore_error(const char *text, void *user)
{
    (void)text;
    (void)user;
}

static void stop_cluster_loop(struct env_msg *m)
{
    env_stop(container_of(m, struct threaded_program, shards_ended)->scene->fake->env);
}

static void program_main(struct env *env, void *arg)
{
    struct threaded_program *p = arg;
    struct sluice_consumer_threads *t;
    p->started = sluice_consumer_start(&p->options, &t);
    if (p->started == 0) {
        await_word(&p->seen);
        sluice_consumer_threads_stats(t, &p->stats);
        p->stopped = sluice_consumer_stop(t);
    }
    env_post(p->scene->fake->env, &p->shards_ended, stop_cluster_loop);
    env_stop(env);
}

static void run_program(struct threaded_program *p, struct sluice_consumer_options o)
{
    struct fake *f = p->scene->fake;
    char endpoints[128];
    snprintf(endpoints, sizeof endpoints, "127.0.0.1:%u,127.0.0.1:%u,127.0.0.1:%u",
             f->nodes[0].port, f->nodes[1].port, f->nodes[2].port);
    const struct sluice_client_options co = {.endpoints = endpoints};
    o.client = &co;
    o.application = "billing";
    o.process_records = process;
    o.initialize = initialize;
    o.lease_lost = on_lease_lost;
    o.trouble = ignore_error;
    o.user = p;
    p->options = o;
    assert_int_equal(env_lane_start(f->env, "program", program_main, p, &p->env), 0);
    fake_finish(f);
    env_lane_join(p->env);
}

static void test_shards_side_by_side(void **state)
{
    (void)state;
    struct scene *g = scene_open(SHARDS, false);
    for (uint32_t s = 0; s < SHARDS; s++) {
        fake_fill(g->fake, s, BATCHES, PER_BATCH);
    }
    struct threaded_program p = {.scene = g};
    run_program(&p, (struct sluice_consumer_options){.streams = "s",
                                                     .threads = 3,
                                                     .records_max = 100,
                                                     .checkpoints = SLUICE_CONSUMER_MANUAL});
    assert_int_equal(p.started, 0);
    assert_int_equal(p.stopped, 0);
    assert_int_equal(p.wrong, 0);
    assert_int_equal(p.stats.leases, SHARDS);
    assert_true(p.stats.records > 0 && p.stats.checkpoints > 0);
    assert_int_equal(p.initialized, SHARDS);
    assert_int_equal(p.lost, SHARDS);
    assert_true(p.max_concurrent > 1 && p.max_concurrent <= 3);
    for (uint32_t s = 0; s < SHARDS; s++) {
        assert_int_equal(g->app.leases[s].offset, BATCHES * PER_BATCH);
        assert_memory_equal(g->app.leases[s].note, &p.next[s], sizeof p.next[s]);
        assert_int_equal(g->app.leases[s].worker[0], 0); /* the lease was released */
    }
    assert_true(g->app.left >= 1); /* the leave request is resent if its reply is late */
    scene_close(g);
}

static void test_errors_are_reported(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct threaded_program p = {
        .scene = g,
    };
    run_program(&p, (struct sluice_consumer_options){.streams = "s,"});
    assert_int_equal(p.started, SLUICE_E_INVALID);
    g->app.refuse = SLUICE_E_DENIED;
    signal_word(&p.seen);
    run_program(&p, (struct sluice_consumer_options){.streams = "s"});
    assert_int_equal(p.started, 0);
    /* 0 if the consumer was stopped before the error arrived */
    assert_true(p.stopped == SLUICE_E_DENIED || p.stopped == 0);
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shards_side_by_side),
        cmocka_unit_test(test_errors_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
