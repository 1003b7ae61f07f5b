/* Transformations at a whole cluster in a simulated world, while nodes die, workers die, stand still or are cut off, and both streams are split and merged: each output is in the target
 * once, and those of a key in the order of what they were made of. */
#include "client/consumer/consumer.h"
#include "client/transform/transform_impl.h"
#include "tests/unit/client/client_transform_fixture.h"

enum { WORKERS = 3, KEYS = 20, OUT_KEYS = 12, OUT_MAX = 3, TARGETS = 2 };
static const char *const targets[TARGETS] = {
    "copies", "seconds"}; /* the second output of a record goes to the other one */

struct scene;
struct worker {
    struct scene *g;
    struct sim_host *host;
    unsigned at;
    struct env *env;
    struct sluice_client *client;
    struct sluice_consumer *consumer;
    struct sluice_transform *transform;
    bool ended;
};

struct scene {
    struct world *w;
    struct worker workers[WORKERS];
    uint32_t put[KEYS]; /* so many of a key */
    uint64_t acked, asked, troubles;
    struct sluice_client *client;
    struct sluice_producer *producer;
    struct env_timer timer;
    bool puts;
    /* What is read of the target. */
    int64_t last[TARGETS][OUT_KEYS][KEYS];
    unsigned target; /* that is read now */
    uint64_t found, wrong;
};

/* ---- the program ---- */

static unsigned outputs_of(unsigned key, unsigned n)
{
    return (key + n) % (OUT_MAX + 1);
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    unsigned key, n;
    char text[32] = "";
    memcpy(text, r->data, r->data_len);
    CHECK(sscanf(text, "%u %u", &key, &n) == 2 && key < KEYS);
    for (unsigned i = 0; i < outputs_of(key, n); i++) {
        char name[16], data[48];
        int name_len = snprintf(name, sizeof name, "out-%u", (key + i) % OUT_KEYS),
            len = snprintf(data, sizeof data, "%u %u %u", key, n, i);
        const struct sluice_record one = {
            .key = name, .key_len = (size_t)name_len, .data = data, .data_len = (size_t)len};
        CHECK(sluice_transform_to(s, i == 1) == 0);
        CHECK(sluice_transform_put(s, &one) == 0);
    }
    return 0;
}

static void trouble(const char *text, void *user)
{
    struct worker *me = user;
    me->g->troubles++;
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%8.3f worker %u: %s\n", (double)sim_now_ns(me->g->w->sim) / 1e9, me->at,
                text);
    }
}

static void ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    struct worker *me = user;
    if (code != 0) {
        fprintf(stderr, "worker %u: %s\n", me->at, message);
    }
    CHECK(code == 0 && c == me->consumer);
    me->ended = true;
}

static void worker_main(struct env *env, void *arg)
{
    struct worker *me = arg;
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    const struct sluice_transform_options o = {.consumer = {.application = "copier",
                                                            .streams = "orders",
                                                            .trouble = trouble,
                                                            .ended = ended,
                                                            .user = me},
                                               .target = "copies,seconds",
                                               .process = process};
    me->env = env;
    me->ended = false;
    CHECK(sluice_client_open(env, &co, &me->client) == 0);
    CHECK(transform_open(me->client, &o, &me->transform, &me->consumer) == 0);
}

static void worker_end(void *arg)
{
    sluice_consumer_end(((struct worker *)arg)->consumer);
}

static void worker_start(struct worker *me)
{
    CHECK(sim_process_start(me->host, worker_main, me) == 0);
}

/* ---- records ---- */

static void put_done(const struct sluice_put_result *r, void *user)
{
    struct scene *g = user;
    CHECK(r->code == 0);
    g->acked++;
}

static void put_some_keys(struct env_timer *t)
{
    struct scene *g = container_of(t, struct scene, timer);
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
        g->asked += code == 0;
    }
    env_timer_start_ms(t, 10);
}

/* ---- what the target has ---- */

static void found(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    struct scene *g = user;
    for (size_t i = 0; i < batch->n; i++) {
        unsigned key, n, at;
        char text[48] = "";
        memcpy(text, batch->v[i].data, batch->v[i].data_len);
        CHECK(sscanf(text, "%u %u %u", &key, &n, &at) == 3 && key < KEYS);
        CHECK((at == 1) == (g->target == 1));
        int64_t *last = &g->last[g->target][(key + at) % OUT_KEYS][key],
                now = (int64_t)n * OUT_MAX + at;
        if (now <= *last) {
            g->wrong++;
            fprintf(stderr, "shard %u: '%s' comes again or too late\n", batch->shard, text);
        }
        *last = now;
        g->found++;
    }
}

static uint64_t expected(const struct scene *g)
{
    uint64_t all = 0;
    for (unsigned key = 0; key < KEYS; key++) {
        for (unsigned n = 0; n < g->put[key]; n++) {
            all += outputs_of(key, n);
        }
    }
    return all;
}

static void look(struct scene *g)
{
    memset(g->last, -1, sizeof g->last);
    g->found = g->wrong = 0;
    for (g->target = 0; g->target < TARGETS; g->target++) {
        stream_read(g->w, g->client, targets[g->target], found, g);
    }
}

/* Until all is there. */
static void await_all(struct scene *g)
{
    g->puts = false;
    for (unsigned i = 0; i < 30 && (g->acked < g->asked || g->found < expected(g)); i++) {
        run_ms(g->w, 2000);
        look(g);
    }
    CHECK(g->acked == g->asked);
    CHECK(g->found == expected(g));
    CHECK(g->wrong == 0);
}

/* ---- the world ---- */

static void scene_open(struct scene *g, struct world *w)
{
    g->w = w;
    world_open(w, 3);
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &co, &g->client) == 0);
    stream_make(w, g->client, "orders", 3);
    stream_make(w, g->client, "copies", 3);
    stream_make(w, g->client, "seconds", 1);
    const struct sluice_producer_options po = {.delivery_timeout_ms = UINT64_MAX};
    CHECK(sluice_producer_open(g->client, "orders", &po, &g->producer) == 0);
    g->puts = true;
    env_timer_init(w->env, &g->timer, put_some_keys);
    env_timer_start_ms(&g->timer, 0);
    for (unsigned i = 0; i < WORKERS; i++) {
        char name[8];
        snprintf(name, sizeof name, "w%u", i);
        g->workers[i] = (struct worker){.g = g, .host = sim_host_add(w->sim, name), .at = i};
        worker_start(&g->workers[i]);
    }
}

static void end_all(struct scene *g)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        if (sim_process_up(g->workers[i].host)) {
            sim_call(g->workers[i].env, sim_now_ns(g->w->sim), worker_end, &g->workers[i]);
        }
    }
    run_ms(g->w, 20000);
    for (unsigned i = 0; i < WORKERS; i++) {
        CHECK(!sim_process_up(g->workers[i].host) || g->workers[i].ended);
    }
}

static void cut_worker(struct scene *g, unsigned i, bool cut_off_now)
{
    for (unsigned n = 0; n < 3; n++) {
        sim_cut(g->w->sim, g->workers[i].host, g->w->nodes[n].host, cut_off_now);
        sim_cut(g->w->sim, g->w->nodes[n].host, g->workers[i].host, cut_off_now);
    }
}

/* ---- stories ---- */

STORY(each_output_is_there_once)
{
    struct scene g = {0};
    scene_open(&g, w);
    run_ms(w, 15000);
    await_all(&g);
    CHECK(g.troubles == 0);
    end_all(&g);
}

static void resharded(const struct sluice_result *r, void *user)
{
    (void)r;
    (void)user;
}

/* Another number of shards, or a split of a shard that is open, if chance will have it. */
static void reshard(struct scene *g, const char *stream)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)(uintptr_t)stream;
    if (sim_random(g->w->sim) % 3 > 0) {
        m.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
        m.target = 2 + (uint32_t)(sim_random(g->w->sim) % 4);
    } else {
        m.shard = (uint32_t)(sim_random(g->w->sim) % 12);
    }
    CHECK(sluice_call(g->client, FRAME_STREAM_RESHARD, &m.base,
                      &(struct sluice_call_options){.timeout_ms = 5000}, resharded, g) == 0);
}

static void one_fault(struct scene *g)
{
    struct world *w = g->w;
    struct worker *me = &g->workers[sim_random(w->sim) % WORKERS];
    unsigned node = (unsigned)(sim_random(w->sim) % 3);
    uint64_t ms = 100 + sim_random(w->sim) % 12000;
    switch (sim_random(w->sim) % 8) {
    case 0:
    case 1:
        sim_process_crash(me->host, SIM_CRASH_KILL);
        run_ms(w, ms);
        worker_start(me);
        break;
    case 2:
        sim_process_pause(me->host, true);
        run_ms(w, ms);
        sim_process_pause(me->host, false);
        break;
    case 3:
        cut_worker(g, me->at, true);
        run_ms(w, ms);
        cut_worker(g, me->at, false);
        break;
    case 4:
        node_down(w, node, SIM_CRASH_KILL);
        run_ms(w, ms);
        node_up(w, node);
        break;
    case 5:
        reshard(g, "orders");
        run_ms(w, ms);
        break;
    default:
        reshard(g, "copies");
        run_ms(w, ms);
        break;
    }
    run_ms(w, sim_random(w->sim) % 2000);
}

static void faults(struct world *w)
{
    struct scene g = {0};
    scene_open(&g, w);
    run_ms(w, 3000);
    for (unsigned i = 0; i < 14; i++) {
        one_fault(&g);
    }
    run_ms(w, 10000);
    await_all(&g);
    end_all(&g);
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%llu records, %llu outputs, %llu troubles\n", (unsigned long long)g.asked,
                (unsigned long long)g.found, (unsigned long long)g.troubles);
    }
}

/* SEEDS=n plays more worlds, SEED=n one, VERBOSE=1 shows the nodes' logs. */
static void test_faults(void **state)
{
    (void)state;
    const char *one = getenv("SEED"), *many = getenv("SEEDS");
    uint64_t first = one != NULL ? strtoull(one, NULL, 10) : 1,
             last = one != NULL    ? first
                    : many != NULL ? strtoull(many, NULL, 10)
                                   : 3;
    for (uint64_t seed = first; seed <= last; seed++) {
        bool good = story_holds(faults, seed);
        if (!good) {
            fprintf(stderr, "seed %llu fails\n", (unsigned long long)seed);
        }
        assert_true(good);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_output_is_there_once),
        cmocka_unit_test(test_faults),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
