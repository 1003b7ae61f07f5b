/* Runs the patterns of scaling_traffic.h on three simulated nodes, and restarts the controller's
 * leader during each. The spike also runs with a dead node. PATTERN=name runs one of them. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/controller.h"
#include "tests/unit/server/scaling_traffic.h"

enum { PENDING_MAX = 8192, BYTES_PER_S = 10000, TIME_SCALE = 10 /* a cool-down in 90 s */ };

static struct {
    struct world *world;
    struct traffic_source traffic;
    bool node_dies; /* the last one, just before the traffic */
    struct client *clients[3];
    struct traffic_batch unsent[PENDING_MAX];
    unsigned n_unsent;
    struct traffic_batch pending[3][PENDING_MAX]; /* by node and correlation */
} rig;

static void tune(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_records_per_s = SHARD_RATE;
    s->shard_bytes_per_s = BYTES_PER_S;
    s->segment_max = 8 << 20;
    s->time_scale = rig.traffic.pattern.day_s != 0 ? TIME_SCALE : 1;
}

static unsigned count_live_nodes(void)
{
    return 3 - rig.node_dies;
}

static const struct map_stream *find_stream(void)
{
    return cluster_map_stream_by_id(rig.world->nodes[0].node->map, rig.world->stream_id);
}

static void queue_batch(struct traffic_source *t, const struct traffic_batch *b)
{
    (void)t;
    CHECK(rig.n_unsent < PENDING_MAX);
    rig.unsent[rig.n_unsent++] = *b;
}

static void send_batch(const struct traffic_source *t, const struct traffic_batch *b)
{
    static const char value[BYTES_PER_S * LARGE_PERCENT / 100 - 1];
    struct world *w = rig.world;
    const struct map_shard *shard = cluster_map_route(find_stream(), &b->records[0].key);
    unsigned node = 0;
    for (unsigned i = 1; i < count_live_nodes(); i++) {
        const struct shard *s = shard_find(w->nodes[i].node->shared.lanes[0], shard->group);
        node = s != NULL && s->ready ? i : node;
    }
    struct batch_builder builder;
    batch_builder_init(&builder);
    for (unsigned i = 0; i < b->n; i++) {
        CHECK(batch_builder_add(&builder, "k", 1, value, t->pattern.large ? sizeof value : 1,
                                &b->records[i].key, true) == 0);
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
    for (unsigned node = 0; node < count_live_nodes(); node++) {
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
    for (unsigned i = 0; i < count_live_nodes(); i++) {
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
        for (unsigned i = 0; i < rig.n_unsent; i++) {
            send_batch(&rig.traffic, &rig.unsent[i]);
            if (i % (GOT_MAX / 2) == GOT_MAX / 2 - 1) { /* a client keeps only so many replies */
                run_ms(w, TICK_MS);
                settle_replies();
            }
        }
        rig.n_unsent = 0;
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
    rig.traffic.send = queue_batch;
    rig.traffic.random = w->seed;
    rig.traffic.saves = true;
    w->tune = tune;
    world_open(w, 3);
    create_shards(w, 0, "s", 4, 3);
    struct client *c = dial(w, 0);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    m.set_max_shards = true;
    m.max_shards = p->max_shards;
    CHECK(decode(client_await(c, client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0), 20000)).code ==
          0);
    run_ms(w, QUIET_S * 1000ull);
    if (rig.node_dies) {
        node_down(w, 2, SIM_CRASH_KILL);
        run_ms(w, 3000);
    }
    run_traffic(w, 80);
    if (!rig.node_dies) {
        unsigned first = controller_leader_node(w->nodes[0].node->controller) - 1;
        node_down(w, first, SIM_CRASH_KILL);
        run_ms(w, 3000);
        node_up(w, first);
        run_ms(w, 5000);
    }
    run_traffic(w, p->key_s + p->max_shards != 0 ? 600 : 200);
    CHECK(traffic_report(&rig.traffic));
}

static void every_pattern_is_served(void **state)
{
    (void)state;
    const char *only = getenv("PATTERN");
    unsigned failed = 0;
    for (size_t i = 0; i < ARRAY_LEN(traffic_patterns); i++) {
        struct traffic_pattern *p = &rig.traffic.pattern;
        *p = traffic_patterns[i];
        p->day_s /= 4;
        if (only == NULL || strcmp(only, p->name) == 0) {
            failed += !story_holds(run_pattern, 1);
        }
    }
    assert_int_equal(failed, 0);
}

static void a_spike_is_served_with_a_dead_node(void **state)
{
    (void)state;
    rig.node_dies = true;
    rig.traffic.pattern = (struct traffic_pattern){"dead-node", 40, .rate = 40};
    assert_true(story_holds(run_pattern, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_pattern_is_served),
                                       cmocka_unit_test(a_spike_is_served_with_a_dead_node)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
