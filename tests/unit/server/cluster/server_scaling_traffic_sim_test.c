/* Runs the patterns of scaling_traffic.h on three simulated nodes, and restarts the controller's
 * leader during each. PATTERN=name runs one of them. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/controller.h"
#include "tests/unit/server/scaling_traffic.h"

enum { PENDING_MAX = 1024, TIME_SCALE = 10 /* a cool-down in 90 s */ };

static struct {
    struct world *world;
    struct traffic_source traffic;
    struct client *clients[3];
    struct traffic_batch pending[3][PENDING_MAX]; /* by node and correlation */
} rig;

static void tune(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_records_per_s = SHARD_RATE;
    s->segment_max = 8 << 20;
    s->time_scale = TIME_SCALE;
}

static const struct map_stream *find_stream(void)
{
    return cluster_map_stream_by_id(rig.world->nodes[0].node->map, rig.world->stream_id);
}

static void send_batch(struct traffic_source *t, const struct traffic_batch *b)
{
    (void)t;
    struct world *w = rig.world;
    const struct map_shard *shard = find_stream()->open[b->shard];
    unsigned node = 0;
    for (unsigned i = 1; i < 3; i++) {
        const struct shard *s = shard_find(w->nodes[i].node->shared.lanes[0], shard->group);
        node = s != NULL && s->ready ? i : node;
    }
    struct batch_builder builder;
    batch_builder_init(&builder);
    for (unsigned i = 0; i < b->n; i++) {
        CHECK(batch_builder_add(&builder, "k", 1, "d", 1, &b->records[i].key, true) == 0);
    }
    const struct batch_identity id = {.stream_id = w->stream_id, .shard = shard->shard};
    void *data;
    size_t len;
    CHECK(batch_builder_finish(&builder, &id, false, &data, &len) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = shard->shard;
    uint64_t correlation = client_send(rig.clients[node], FRAME_PUT, &m, data, (uint32_t)len);
    rig.pending[node][correlation % PENDING_MAX] = *b;
    free(data);
    batch_builder_deinit(&builder);
}

static void settle_replies(void)
{
    for (unsigned node = 0; node < 3; node++) {
        struct client *c = rig.clients[node];
        for (; c->n_got > 0; c->n_got--) {
            const struct got *g = &c->got[c->n_got - 1];
            int code = decode(g).code;
            traffic_settle(&rig.traffic, &rig.pending[node][g->correlation % PENDING_MAX],
                           code == 0                    ? BATCH_ACCEPTED
                           : code == SLUICE_E_THROTTLED ? BATCH_THROTTLED
                                                        : BATCH_MISDIRECTED);
            free(g->message);
        }
    }
}

static void run_traffic(struct world *w, unsigned seconds)
{
    for (unsigned i = 0; i < 3; i++) {
        rig.clients[i] = dial(w, i);
        rig.clients[i]->n_got = 0;
    }
    for (unsigned ms = 0; ms < seconds * 1000; ms += TICK_MS) {
        const struct map_stream *s = find_stream();
        rig.traffic.n_shards = s->n_open;
        for (unsigned i = 0; i < s->n_open; i++) {
            rig.traffic.firsts[i] = s->open[i]->first;
        }
        traffic_tick(&rig.traffic);
        run_ms(w, TICK_MS);
        settle_replies();
    }
    run_ms(w, 1000);
    settle_replies();
}

static void run_pattern(struct world *w)
{
    const struct traffic_pattern *p = &rig.traffic.pattern;
    rig.world = w;
    rig.traffic.send = send_batch;
    rig.traffic.random = w->seed;
    w->tune = tune;
    world_open(w, 3);
    create_shards(w, 0, "s", 4, 3);
    struct client *c = dial(w, 0);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    CHECK(decode(client_await(c, client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0), 20000)).code ==
          0);
    run_ms(w, QUIET_S * 1000ull);
    run_traffic(w, 45 + p->settle_s);

    unsigned first = controller_leader_node(w->nodes[0].node->controller) - 1;
    node_down(w, first, SIM_CRASH_KILL);
    run_ms(w, 3000);
    node_up(w, first);
    run_ms(w, 5000);
    run_traffic(w, p->period_s + p->day_s != 0 ? 160 : 20);
    CHECK(traffic_report(&rig.traffic));
    for (unsigned s = 0; p->backfill > 0 && find_stream()->n_open > 4; s++) {
        CHECK(s < 3 * 3600 / TIME_SCALE);
        run_ms(w, 1000);
    }
}

static void every_pattern_is_served(void **state)
{
    (void)state;
    const char *only = getenv("PATTERN");
    unsigned failed = 0;
    for (size_t i = 0; i < ARRAY_LEN(traffic_patterns); i++) {
        struct traffic_pattern *p = &rig.traffic.pattern;
        *p = traffic_patterns[i];
        if (p->period_s > 60) { /* shortened, but on the same side of the cool-down */
            p->period_s = p->period_s == 3600 ? 150 : 75;
            p->settle_s = 4 * p->period_s;
        }
        p->day_s /= 4;
        p->backfill /= TIME_SCALE;
        if (only == NULL || strcmp(only, p->name) == 0) {
            failed += !story_holds(run_pattern, 1);
        }
    }
    assert_int_equal(failed, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_pattern_is_served)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
