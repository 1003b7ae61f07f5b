/* Tests the outputs of a transformation against a simulated cluster: with and without keys, of
 * maximum size, very many from one record, and from aggregated records while the worker crashes.
 * Also tests deletion of the target. */
#include "client/lib/aggregate.h"
#include "client/transform/transform_impl.h"
#include "tests/unit/client/client_transform_fixture.h"

enum { RECORDS = 12, INSIDE = 7, MANY = 70000, MIB = 1 << 20, OUTPUTS_MAX = MANY + 10 };

struct transform_fixture {
    struct world *w;
    struct sluice_client *client;
    struct sim_host *host; /* simulated host of the worker */
    struct env *env;
    struct sluice_consumer *consumer;
    bool too_large; /* the oversized output was rejected with SLUICE_E_TOO_LARGE */
    int code;       /* code with which the worker ended; -1 while it runs */
    char message[300];
    unsigned put, calls;
    uint8_t seen[RECORDS * INSIDE + 2][OUTPUTS_MAX];
    uint64_t found;
};
static const struct hash128 highest = {.b = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
                                             0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}};

/* ---- transformation: inputs are "NUMBER", outputs are "NUMBER WHICH" ---- */

static int put_output(struct sluice_consumer_shard *s, unsigned number, unsigned which,
                      const struct hash128 *hash, size_t pad)
{
    char *data = xcalloc(1, 32 + pad);
    int n = snprintf(data, 32, "%u %u", number, which);
    struct sluice_record r = {.data = data, .data_len = pad > 0 ? pad : (size_t)n, .hash = hash};
    if (hash != NULL) {
        r.key = "fixed";
        r.key_len = 5;
    }
    int code = sluice_transform_put(s, &r);
    free(data);
    return code;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    struct transform_fixture *g = s->user;
    g->calls++;
    char text[16] = "";
    memcpy(text, r->data, r->data_len);
    unsigned number = (unsigned)strtoul(text, NULL, 10);
    if (number == RECORDS * INSIDE) { /* more outputs than fit in one batch */
        for (unsigned i = 0; i < MANY; i++) {
            CHECK(put_output(s, number, i, NULL, 0) == 0);
        }
        return 0;
    }
    if (number == RECORDS * INSIDE + 1) {
        /* an output of maximum size, and one that is a byte larger */
        CHECK(put_output(s, number, 0, NULL, MIB - r->key_len) == 0);
        int code = put_output(s, number, 1, NULL, MIB - r->key_len + 1);
        /* 0 if the target's size limit is not known yet */
        CHECK(code == 0 || code == SLUICE_E_TOO_LARGE);
        g->too_large = code != 0;
        return 0;
    }
    int code = put_output(s, number, 0, NULL, 0);
    return code != 0 ? code : put_output(s, number, 1, &highest, 0);
}

static void on_ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    (void)c;
    struct transform_fixture *g = user;
    g->code = code;
    snprintf(g->message, sizeof g->message, "%s", message);
}

static void worker_main(struct env *env, void *arg)
{
    struct transform_fixture *g = arg;
    struct sluice_client *client;
    struct sluice_transform *t;
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    const struct sluice_transform_options o = {
        .consumer = {.application = "maker",
                     .streams = "orders",
                     /* this limit alone would end calls in the middle of an aggregate */
                     .records_max = 3,
                     .ended = on_ended,
                     .user = g},
        .target = "made",
        .process = process};
    g->env = env;
    g->code = -1;
    CHECK(sluice_client_open(env, &co, &client) == 0);
    CHECK(transform_open(client, &o, &t, &g->consumer) == 0);
}

/* ---- the source ---- */

static void was_put(const struct sluice_put_result *r, void *user)
{
    CHECK(r->code == 0);
    ((struct transform_fixture *)user)->put++;
}

/* Puts RECORDS aggregates of INSIDE records each to the source stream, then two plain records. */
static void fill_source(struct transform_fixture *g)
{
    struct sluice_producer *p;
    struct aggregate_builder a;
    aggregate_builder_init(&a);
    CHECK(sluice_producer_open(g->client, "orders", NULL, &p) == 0);
    run_ms(g->w, 1000);
    for (unsigned i = 0; i < RECORDS + 2; i++) {
        char text[16], *data = text;
        size_t n = (size_t)snprintf(text, sizeof text, "%u", RECORDS * INSIDE + i - RECORDS);
        aggregate_builder_reset(&a);
        for (unsigned k = 0; k < INSIDE && i < RECORDS; k++) {
            char inside[16];
            int len = snprintf(inside, sizeof inside, "%u", i * INSIDE + k);
            const struct batch_record one = {.key = (const uint8_t *)inside,
                                             .key_len = (uint32_t)len,
                                             .data = (const uint8_t *)inside,
                                             .data_len = (uint32_t)len};
            CHECK(aggregate_builder_add(&a, &one) == 0);
        }
        if (i < RECORDS) {
            n = aggregate_builder_size(&a);
            data = xmalloc(n);
            aggregate_builder_write(&a, data);
        }
        const struct sluice_record r = {.key = "k", .key_len = 1, .data = data, .data_len = n};
        CHECK(sluice_producer_put(p, &r, was_put, g) == 0);
        if (data != text) {
            free(data);
        }
    }
    aggregate_builder_deinit(&a);
    run_ms(g->w, 2000);
    CHECK(g->put == RECORDS + 2);
    sluice_producer_close(p);
}

static void scene_open(struct transform_fixture *g, struct world *w)
{
    g->w = w;
    world_open(w, 3);
    const struct sluice_client_options co = {.endpoints = "n1:4570,n2:4570,n3:4570"};
    CHECK(sluice_client_open(w->env, &co, &g->client) == 0);
    stream_make(w, g->client, "orders", 1);
    stream_make(w, g->client, "made", 2);
    g->host = sim_host_add(w->sim, "worker");
}

static void start_worker(struct transform_fixture *g)
{
    CHECK(sim_process_start(g->host, worker_main, g) == 0);
}

/* ---- the target ---- */

static void found(struct sluice_reader *r, const struct sluice_records *batch, void *user)
{
    (void)r;
    struct transform_fixture *g = user;
    for (size_t i = 0; i < batch->n; i++) {
        const struct batch_record *v = &batch->v[i];
        unsigned number, which;
        char text[32] = "";
        memcpy(text, v->data, min_u64(v->data_len, sizeof text - 1));
        CHECK(sscanf(text, "%u %u", &number, &which) == 2);
        CHECK(g->seen[number][which]++ == 0);
        CHECK(v->has_hash == (which == 1 && number < RECORDS * INSIDE));
        g->found++;
    }
}

static void on_stream_changed(const struct sluice_result *r, void *user)
{
    CHECK(r->code == 0);
    *(bool *)user = true;
}

/* ---- test cases ---- */

STORY(all_that_may_be_put_is_there_once)
{
    static struct transform_fixture g;
    scene_open(&g, w);
    fill_source(&g);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.name = (char *)(uintptr_t) "made";
    bool done = false;
    /* Kill the worker between two outputs, or between an output and its checkpoint. */
    start_worker(&g);
    unsigned deaths = 0;
    for (; deaths < 8; deaths++) {
        unsigned before = g.calls;
        for (unsigned k = 0; k < 20000 && g.calls == before; k++) {
            run_ms(w, 1);
        }
        if (g.calls == before) {
            break; /* all records are processed */
        }
        run_ms(w, 5 * deaths);
        sim_process_crash(g.host, SIM_CRASH_KILL);
        if (deaths == 4) {
            CHECK(sluice_call(g.client, FRAME_STREAM_RESHARD, &split.base, NULL, on_stream_changed,
                              &done) == 0);
            run_ms(w, 3000);
        }
        start_worker(&g);
    }
    CHECK(deaths > 4);
    run_ms(w, 60000);
    CHECK(done && g.too_large);
    stream_read(w, g.client, "made", found, &g);
    CHECK(g.found == 2 * RECORDS * INSIDE + MANY + 1);
}

STORY(a_deleted_target_ends_it)
{
    static struct transform_fixture g;
    scene_open(&g, w);
    start_worker(&g);
    run_ms(w, 5000);
    bool gone = false;
    CHECK(sluice_stream_delete(g.client, "made", on_stream_changed, &gone) == 0);
    run_ms(w, 5000);
    CHECK(gone && g.code == -1);
    fill_source(&g);
    run_ms(w, 10000);
    CHECK(g.code == SLUICE_E_NOT_FOUND);
    CHECK(strstr(g.message, "cannot write to stream 'made': there is no stream 'made'") != NULL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_that_may_be_put_is_there_once),
        cmocka_unit_test(a_deleted_target_ends_it),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
