/* Tests a consumer application against a simulated cluster while nodes crash, workers crash, stall
 * or are partitioned, clocks drift and shards are split. Every record is processed, per-key order
 * is preserved, and no shard is processed by two workers at once. */
#include "client/consumer/consumer.h"
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { WORKERS = 3, SHARDS = 64, KEYS = 40, RUNS = 6 };

struct consumer_sim;
struct consumer_sim_worker {
    struct consumer_sim *g;
    struct sim_host *host;
    unsigned at;
    struct env *env;
    struct sluice_client *client;
    struct sluice_consumer *consumer;
    bool ended;
    uint64_t next[SHARDS];
};

struct consumer_sim {
    struct world *w;
    struct consumer_sim_worker workers[WORKERS];
    struct consumer_sim_worker *holder[SHARDS]; /* worker that last initialized each shard */
    /* per key: number of records put, and number processed without a gap */
    uint32_t put[KEYS], seen[KEYS];
    uint64_t acked, submitted, processed, errors;
    struct sluice_client *client;
    struct sluice_producer *producer;
    struct env_timer timer;
    bool puts;
    uint32_t shards;
    struct sluice_consumer_options options;
};

/* ---- consumer callbacks ---- */

static int initialize(struct sluice_consumer_shard *s,
                      const struct sluice_consumer_position *checkpoint)
{
    struct consumer_sim_worker *me = s->user;
    CHECK(s->shard < SHARDS);
    me->g->holder[s->shard] = me;
    me->next[s->shard] = checkpoint != NULL ? checkpoint->offset : 0;
    return 0;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct consumer_sim_worker *me = s->user;
    struct consumer_sim *g = me->g;
    CHECK(g->holder[s->shard] == me);
    for (size_t i = 0; i < r->n; i++) {
        unsigned key, n;
        char text[32] = "";
        memcpy(text, r->v[i].data, r->v[i].data_len);
        CHECK(sscanf(text, "%u %u", &key, &n) == 2 && key < KEYS);
        CHECK(r->v[i].offset == me->next[s->shard]++);
        CHECK(n <= g->seen[key]); /* a redelivery or the next record, but never a gap */
        g->seen[key] += n == g->seen[key];
        g->processed++;
    }
    return 0;
}

static int on_lease_lost(struct sluice_consumer_shard *s)
{
    struct consumer_sim_worker *me = s->user;
    me->next[s->shard] = UINT64_MAX;
    return 0;
}

static void on_error(const char *text, void *user)
{
    struct consumer_sim_worker *me = user;
    me->g->errors++;
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%8.3f worker %u: %s\n", (double)sim_now_ns(me->g->w->sim) / 1e9, me->at,
                text);
    }
}

static void on_ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    struct consumer_sim_worker *me = user;
    if (code != 0) {
        fprintf(stderr, "worker %u: %s\n", me->at, message);
    }
    CHECK(code == 0 && c == me->consumer);
    me->ended = true;
}

static void worker_main(struct env *env, void *arg)
{
    struct consumer_sim_worker *me = arg;
    struct sluice_consumer_options o = me->g->options;
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    me->env = env;
    me->ended = false;
    o.application = "billing";
    o.streams = "orders";
    o.initialize = initialize;
    o.process_records = process;
    o.lease_lost = on_lease_lost;
    o.trouble = on_error;
    o.ended = on_ended;
    o.user = me;
    CHECK(sluice_client_open(env, &co, &me->client) == 0);
    CHECK(sluice_consumer_open(me->client, &o, &me->consumer) == 0);
}

static void worker_end(void *arg)
{
    sluice_consumer_end(((struct consumer_sim_worker *)arg)->consumer);
}

/* ---- records ---- */

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct consumer_sim *g = user;
    CHECK(r->code == 0);
    g->acked++;
}

static void put_some_keys(struct env_timer *t)
{
    struct consumer_sim *g = container_of(t, struct consumer_sim, timer);
    for (unsigned i = 0; i < 3 && g->puts; i++) {
        unsigned key = (unsigned)env_random_below(g->w->env, KEYS);
        char name[16], data[32];
        int name_len = snprintf(name, sizeof name, "key-%u", key),
            len = snprintf(data, sizeof data, "%u %u", key, g->put[key]);
        const struct sluice_record r = {
            .key = name, .key_len = (size_t)name_len, .data = data, .data_len = (size_t)len};
        int code = sluice_producer_put(g->producer, &r, put_done, g);
        CHECK(code == 0 || code == SLUICE_E_BUSY);
        g->put[key] += code == 0;
        g->submitted += code == 0;
    }
    env_timer_start_ms(t, 10);
}

/* ---- simulated cluster ---- */

static void on_created(const struct sluice_result *r, void *user)
{
    CHECK(r->code == 0);
    *(bool *)user = true;
}

static bool worker_up(const struct consumer_sim_worker *me)
{
    return sim_process_up(me->host);
}
static void worker_start(struct consumer_sim_worker *me)
{
    CHECK(sim_process_start(me->host, worker_main, me) == 0);
}

static void scene_open(struct consumer_sim *g, struct world *w)
{
    g->w = w;
    world_open(w, 3);
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &co, &g->client) == 0);
    bool there = false;
    CHECK(sluice_stream_create(g->client, "orders", 4, 0, 3, on_created, &there) == 0);
    for (unsigned i = 0; i < 200 && !there; i++) {
        run_ms(w, 100);
    }
    CHECK(there);
    const struct sluice_producer_options po = {.delivery_timeout_ms = UINT64_MAX};
    CHECK(sluice_producer_open(g->client, "orders", &po, &g->producer) == 0);
    g->puts = true;
    g->shards = 4;
    env_timer_init(w->env, &g->timer, put_some_keys);
    env_timer_start_ms(&g->timer, 0);
    for (unsigned i = 0; i < WORKERS; i++) {
        char name[8];
        snprintf(name, sizeof name, "w%u", i);
        g->workers[i] =
            (struct consumer_sim_worker){.g = g, .host = sim_host_add(w->sim, name), .at = i};
        worker_start(&g->workers[i]);
    }
}

static bool all_processed(const struct consumer_sim *g)
{
    for (unsigned k = 0; k < KEYS; k++) {
        if (g->seen[k] < g->put[k]) {
            return false;
        }
    }
    return true;
}

static void await_all(struct consumer_sim *g)
{
    g->puts = false;
    /* A consumer can receive a record before its producer receives the acknowledgment. */
    for (unsigned i = 0; i < 1200 && !(all_processed(g) && g->acked == g->submitted); i++) {
        run_ms(g->w, 100);
    }
    CHECK(all_processed(g) && g->acked == g->submitted);
}

static void end_all(struct consumer_sim *g)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        if (worker_up(&g->workers[i])) {
            sim_call(g->workers[i].env, sim_now_ns(g->w->sim), worker_end, &g->workers[i]);
        }
    }
    run_ms(g->w, 20000);
    for (unsigned i = 0; i < WORKERS; i++) {
        CHECK(!worker_up(&g->workers[i]) || g->workers[i].ended);
    }
}

static void cut_worker(struct consumer_sim *g, unsigned i, bool cut_off_now)
{
    for (unsigned n = 0; n < 3; n++) {
        sim_cut(g->w->sim, g->workers[i].host, g->w->nodes[n].host, cut_off_now);
        sim_cut(g->w->sim, g->w->nodes[n].host, g->workers[i].host, cut_off_now);
    }
}

/* ---- test cases ---- */

STORY(shards_are_shared_and_nothing_comes_twice)
{
    struct consumer_sim g = {0};
    scene_open(&g, w);
    run_ms(w, 20000);
    for (unsigned i = 0; i < WORKERS; i++) {
        struct sluice_consumer_stats stats;
        sluice_consumer_stats(g.workers[i].consumer, &stats);
        CHECK(stats.leases == 1 || stats.leases == 2);
        CHECK(stats.workers == WORKERS);
    }
    await_all(&g);
    CHECK(g.processed == g.submitted); /* no duplicates, even though shards were rebalanced */
    CHECK(g.errors == 0);
    uint64_t before = g.processed;
    end_all(&g);
    sim_process_crash(g.workers[0].host, SIM_CRASH_KILL);
    /* one worker takes over all shards and resumes from the others' checkpoints */
    worker_start(&g.workers[0]);
    run_ms(w, 5000);
    CHECK(g.processed == before);
    g.puts = true;
    run_ms(w, 5000);
    await_all(&g);
    CHECK(g.processed == g.submitted);
}

STORY(a_dead_workers_shards_go_on_elsewhere)
{
    struct consumer_sim g = {0};
    scene_open(&g, w);
    run_ms(w, 10000);
    sim_process_crash(g.workers[1].host, SIM_CRASH_KILL);
    run_ms(w, 10000); /* the guaranteed failover time */
    for (unsigned s = 0; s < 4; s++) {
        CHECK(g.holder[s] != NULL && g.holder[s] != &g.workers[1]);
    }
    await_all(&g);
    /* only records after the last checkpoint are repeated; one is saved every second */
    CHECK(g.processed - g.submitted < 2 * 300);
}

static void on_resharded(const struct sluice_result *r, void *user)
{
    struct consumer_sim *g = user;
    g->shards += r->code == 0 ? 2 : 0;
}

static void inject_fault(struct consumer_sim *g)
{
    struct world *w = g->w;
    struct consumer_sim_worker *me = &g->workers[sim_random(w->sim) % WORKERS];
    unsigned node = (unsigned)(sim_random(w->sim) % 3);
    uint64_t ms = 100 + sim_random(w->sim) % 12000;
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    switch (sim_random(w->sim) % 6) {
    case 0:
        sim_process_crash(me->host, SIM_CRASH_KILL);
        run_ms(w, ms);
        worker_start(me);
        break;
    case 1:
        sim_process_pause(me->host, true);
        run_ms(w, ms);
        sim_process_pause(me->host, false);
        break;
    case 2:
        cut_worker(g, me->at, true);
        run_ms(w, ms);
        cut_worker(g, me->at, false);
        break;
    case 3:
        node_down(w, node, SIM_CRASH_KILL);
        run_ms(w, ms);
        node_up(w, node);
        break;
    case 4:
        /* clock drift of up to 5 % */
        sim_host_set_clock(me->host, (int64_t)(sim_random(w->sim) % 100000) - 50000,
                           (int)(sim_random(w->sim) % 100000) - 50000);
        break;
    default: /* splits a random shard, which may already be closed */
        m.name = (char *)(uintptr_t) "orders";
        m.shard = (uint32_t)(sim_random(w->sim) % g->shards);
        CHECK(sluice_call(g->client, FRAME_STREAM_RESHARD, &m.base,
                          &(struct sluice_call_options){.timeout_ms = 5000}, on_resharded, g) == 0);
        run_ms(w, ms);
        break;
    }
    run_ms(w, sim_random(w->sim) % 3000);
}

static void run_with_faults(struct world *w, struct sluice_consumer_options o)
{
    struct consumer_sim g = {.options = o};
    scene_open(&g, w);
    for (unsigned i = 0; i < 12; i++) {
        inject_fault(&g);
    }
    run_ms(w, 10000);
    await_all(&g);
    end_all(&g);
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%llu records, %llu processed, %u shards, %llu troubles\n",
                (unsigned long long)g.submitted, (unsigned long long)g.processed, g.shards,
                (unsigned long long)g.errors);
    }
}

static void faults_and_fetches(struct world *w)
{
    run_with_faults(w, (struct sluice_consumer_options){0});
}
static void faults_and_pushes(struct world *w)
{
    run_with_faults(w, (struct sluice_consumer_options){.push = true});
}

/* SEEDS=n runs seeds 1 to n, SEED=n runs one seed, and VERBOSE=1 prints the nodes' logs. */
static void test_faults(void **state)
{
    (void)state;
    const char *one = getenv("SEED"), *many = getenv("SEEDS");
    uint64_t first = one != NULL ? strtoull(one, NULL, 10) : 1,
             last = one != NULL    ? first
                    : many != NULL ? strtoull(many, NULL, 10)
                                   : 4;
    for (uint64_t seed = first; seed <= last; seed++) {
        bool good = story_holds(seed % 2 == 0 ? faults_and_pushes : faults_and_fetches, seed);
        if (!good) {
            fprintf(stderr, "seed %llu fails\n", (unsigned long long)seed);
        }
        assert_true(good);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shards_are_shared_and_nothing_comes_twice),
        cmocka_unit_test(a_dead_workers_shards_go_on_elsewhere),
        cmocka_unit_test(test_faults),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
