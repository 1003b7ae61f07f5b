/* The consumer's threads against a fake cluster: shards side by side, each one alone; checkpoints that are waited for; stopping gives everything back. */
#include "tests/unit/client/client_consumer_fixture.h"
#include "storage/env_uv_threads.h"

enum { SHARDS = 4, BATCHES = 20, PER_BATCH = 50 };

/* What a program's thread does, while this one plays the cluster. */
struct program {
    struct env *env;
    struct scene *scene;
    struct sluice_consumer_options options;
    uint32_t seen, beside; /* all records; shard 1 is processed while shard 0 is */
    struct env_msg over;
    uint64_t next[SHARDS];
    unsigned records, side_by_side, most_side_by_side, wrong, saved, initialized, lost;
    int busy[SHARDS];
    int started, stopped;
    struct sluice_consumer_stats stats;
    bool ended_itself;
};

static void set(uint32_t *word)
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
    struct program *p = s->user;
    s->state = &p->next[s->shard];
    p->next[s->shard] = checkpoint != NULL ? checkpoint->offset : 0;
    __atomic_add_fetch(&p->initialized, 1, __ATOMIC_SEQ_CST);
    return 0;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct program *p = s->user;
    uint64_t *next = s->state;
    unsigned beside = __atomic_add_fetch(&p->side_by_side, 1, __ATOMIC_SEQ_CST);
    unsigned most = __atomic_load_n(&p->most_side_by_side, __ATOMIC_SEQ_CST);
    while (beside > most &&
           !__atomic_compare_exchange_n(&p->most_side_by_side, &most, beside, false,
                                        __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
    }
    if (r->v[0].offset == 0 && s->shard == 0) {
        await_word(&p->beside);
    } else if (r->v[0].offset == 0 && s->shard == 1) {
        set(&p->beside);
    }
    bool wrong = __atomic_exchange_n(&p->busy[s->shard], 1, __ATOMIC_SEQ_CST) != 0;
    for (size_t i = 0; i < r->n; i++) {
        wrong = wrong || r->v[i].offset != (*next)++;
    }
    int code = sluice_consumer_checkpoint(s, &r->v[r->n - 1]);
    code = code != 0 ? code : sluice_consumer_note(s, next, sizeof *next);
    wrong = wrong || code != 0 || !sluice_consumer_holds(s) || s->created_s != 1000 + s->shard;
    __atomic_store_n(&p->busy[s->shard], 0, __ATOMIC_SEQ_CST);
    __atomic_sub_fetch(&p->side_by_side, 1, __ATOMIC_SEQ_CST);
    __atomic_add_fetch(&p->wrong, wrong, __ATOMIC_SEQ_CST);
    if (__atomic_add_fetch(&p->records, (unsigned)r->n, __ATOMIC_SEQ_CST) ==
        SHARDS * BATCHES * PER_BATCH) {
        set(&p->seen);
    }
    return 0;
}

static int lost(struct sluice_consumer_shard *s)
{
    struct program *p = s->user;
    bool wrong = sluice_consumer_checkpoint(s, NULL) != SLUICE_E_SUPERSEDED;
    __atomic_add_fetch(&p->wrong, wrong, __ATOMIC_SEQ_CST);
    __atomic_add_fetch(&p->lost, 1, __ATOMIC_SEQ_CST);
    return 0;
}

static void quiet(const char *text, void *user)
{
    (void)text;
    (void)user;
}

static void program_over_here(struct env_msg *m)
{
    env_stop(container_of(m, struct program, over)->scene->fake->env);
}

static void program_main(struct env *env, void *arg)
{
    struct program *p = arg;
    struct sluice_consumer_threads *t;
    p->started = sluice_consumer_start(&p->options, &t);
    if (p->started == 0) {
        await_word(&p->seen);
        sluice_consumer_threads_stats(t, &p->stats);
        p->stopped = sluice_consumer_stop(t);
    }
    env_post(p->scene->fake->env, &p->over, program_over_here);
    env_stop(env);
}

static void play(struct program *p, struct sluice_consumer_options o)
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
    o.lease_lost = lost;
    o.trouble = quiet;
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
    struct program p = {.scene = g};
    play(&p, (struct sluice_consumer_options){.streams = "s",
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
    assert_true(p.most_side_by_side > 1 && p.most_side_by_side <= 3);
    for (uint32_t s = 0; s < SHARDS; s++) {
        assert_int_equal(g->app.leases[s].offset, BATCHES * PER_BATCH);
        assert_memory_equal(g->app.leases[s].note, &p.next[s], sizeof p.next[s]);
        assert_int_equal(g->app.leases[s].worker[0], 0); /* given back */
    }
    assert_true(g->app.left >= 1); /* told again if the answer is late */
    scene_close(g);
}

static void test_what_cannot_work_is_told(void **state)
{
    (void)state;
    struct scene *g = scene_open(1, false);
    struct program p = {
        .scene = g,
    };
    play(&p, (struct sluice_consumer_options){.streams = "s,"});
    assert_int_equal(p.started, SLUICE_E_INVALID);
    g->app.refuse = SLUICE_E_DENIED;
    set(&p.seen);
    play(&p, (struct sluice_consumer_options){.streams = "s"});
    assert_int_equal(p.started, 0);
    assert_true(p.stopped == SLUICE_E_DENIED || p.stopped == 0); /* stopped before it was told */
    scene_close(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_shards_side_by_side),
        cmocka_unit_test(test_what_cannot_work_is_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
