/* Tests that on-demand streams scale with their load, on simulated nodes with real limits. Writers
 * send each shard the keys in its range. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/controller.h"
#include "server/state/controller_entry.h"

static void tune(struct settings *s, unsigned node)
{
    (void)node;
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->segment_max = 8 << 20;
}

static void tune_fast(struct settings *s, unsigned node)
{
    tune(s, node);
    s->time_scale = 10000; /* a day in 9 s */
}

static void tune_low(struct settings *s, unsigned node)
{
    tune(s, node);
    s->shard_records_per_s = 250;
}

static void tune_unsaved(struct settings *s, unsigned node)
{
    tune(s, node);
    s->saved_capacity_s = 0;
}

static const struct cluster_map *newest_map(struct world *w)
{
    const struct cluster_map *newest = NULL;
    for (unsigned i = 0; i < w->first; i++) {
        const struct cluster_map *m = w->nodes[i].node != NULL ? w->nodes[i].node->map : NULL;
        newest = m != NULL && (newest == NULL || m->version > newest->version) ? m : newest;
    }
    return newest;
}

static const struct map_stream *stream_now(struct world *w)
{
    return cluster_map_stream_by_id(newest_map(w), w->stream_id);
}

static void create(struct world *w, unsigned shards, bool on_demand)
{
    struct client *c = dial(w, 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"s";
    m.shards = shards;
    m.replicas = 3;
    m.on_demand = on_demand;
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
    Sluice__StreamReply *r = sluice__stream_reply__unpack(NULL, g->len, g->message);
    memcpy(w->stream_id, r->stream->id.data, 16);
    sluice__stream_reply__free_unpacked(r, NULL);
    env_conn_close(&c->conn);
    for (unsigned k = 0; k < 200 && newest_map(w)->level < FEATURE_LEVEL_SCALING; k++) {
        run_ms(w, 50);
    }
}

static void create_on_demand(struct world *w)
{
    create(w, 4, true);
}

/* Returns the node that leads a group, or NO_NODE. */
static unsigned leader_of(struct world *w, uint64_t group)
{
    for (unsigned i = 0; i < w->first; i++) {
        struct node *n = w->nodes[i].node;
        const struct shard *s =
            n != NULL && n->shared.lanes[0]->serving ? shard_find(n->shared.lanes[0], group) : NULL;
        if (s != NULL && s->phase == SHARD_RUNNING && s->ready) {
            return i;
        }
    }
    return NO_NODE;
}

/* A write load in records per second, over evenly spread keys and on a single key, with counts of
 * accepted and throttled batches. */
struct scaling_load {
    unsigned even, single;
    uint64_t put, throttled;
};
enum { KEYS = 4096, ROUND_MS = 100 };

static int in_order(const void *a, const void *b)
{
    return hash_compare(a, b);
}

static const struct hash128 *sorted_keys(void)
{
    static struct hash128 all[KEYS];
    static bool made;
    for (uint32_t i = 0; !made && i < KEYS; i++) {
        hash_key_of(&i, sizeof i, &all[i]);
    }
    if (!made) {
        qsort(all, KEYS, sizeof all[0], in_order);
        made = true;
    }
    return all;
}

static void put_round(struct world *w, struct client **clients, const struct scaling_load *load,
                      const struct map_shard *s, unsigned round)
{
    unsigned to = leader_of(w, s->group);
    if (to == NO_NODE) {
        return;
    }
    struct batch_builder b;
    batch_builder_init(&b);
    unsigned n = 0;
    unsigned every = load->even > 0 ? KEYS * 1000 / ROUND_MS / load->even : 0;
    for (unsigned i = 0; i < KEYS && every > 0; i++) {
        const struct hash128 *key = &sorted_keys()[i];
        if ((i + round) % every == 0 && hash_compare(key, &s->first) >= 0 &&
            hash_compare(key, &s->last) <= 0) {
            CHECK(batch_builder_add(&b, "k", 1, "data", 4, key, true) == 0);
            n++;
        }
    }
    const struct hash128 *single = &sorted_keys()[KEYS / 3];
    bool has_single = hash_compare(single, &s->first) >= 0 && hash_compare(single, &s->last) <= 0;
    for (unsigned i = 0; has_single && i < load->single * ROUND_MS / 1000; i++) {
        CHECK(batch_builder_add(&b, "noisy", 5, "data", 4, single, true) == 0);
        n++;
    }
    if (n > 0) {
        struct batch_identity id = {.stream_id = w->stream_id, .shard = s->shard};
        void *batch;
        size_t len;
        CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
        Sluice__Put m = SLUICE__PUT__INIT;
        m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
        m.shard = s->shard;
        client_send(clients[to], FRAME_PUT, &m, batch, (uint32_t)len);
        free(batch);
    }
    batch_builder_deinit(&b);
}

static void count_replies(struct client *c, struct scaling_load *load)
{
    for (unsigned i = 0; i < c->n_got; i++) {
        int code = decode(&c->got[i]).code;
        load->put += code == 0;
        load->throttled += code == SLUICE_E_THROTTLED;
        free(c->got[i].message);
    }
    c->n_got = 0;
}

static void write_for(struct world *w, struct scaling_load *load, uint64_t ms)
{
    static unsigned round;
    struct client *clients[NODES];
    load->put = load->throttled = 0;
    for (unsigned i = 0; i < w->first; i++) {
        clients[i] = dial(w, i);
        count_replies(clients[i], load);
    }
    for (uint64_t t = 0; t < ms; t += ROUND_MS) {
        const struct map_stream *s = stream_now(w);
        round++;
        for (unsigned i = 0; i < s->n_open; i++) {
            put_round(w, clients, load, s->open[i], round);
        }
        run_ms(w, ROUND_MS);
        for (unsigned i = 0; i < w->first; i++) {
            // NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): w->first does not change
            count_replies(clients[i], load);
        }
    }
    for (unsigned i = 0; i < w->first; i++) {
        env_conn_close(&clients[i]->conn);
    }
}

/* ---- load reports and metrics ---- */

static Sluice__StreamLoadReply *describe_load(struct world *w)
{
    struct client *c = dial(w, 0);
    Sluice__StreamLoad m = SLUICE__STREAM_LOAD__INIT;
    m.name = (char *)"s";
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_LOAD, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_LOAD_REPLY);
    Sluice__StreamLoadReply *r = sluice__stream_load_reply__unpack(NULL, g->len, g->message);
    env_conn_close(&c->conn);
    return r;
}

static unsigned events_of(const Sluice__StreamLoadReply *r, Sluice__StreamEvent__Kind kind)
{
    unsigned n = 0;
    for (size_t i = 0; i < r->n_events; i++) {
        n += r->events[i]->kind == kind;
    }
    return n;
}

struct gathered_metrics {
    unsigned nodes;
    struct stream_stats stats;
    char *text;
};

static void collect_metrics(void *arg, const struct node_metrics *sum)
{
    struct gathered_metrics *m = arg;
    CHECK((sum->n_by_stream > 0) == sum->controller_leader);
    if (sum->controller_leader) {
        size_t len;
        m->stats = sum->by_stream[0];
        m->text = metrics_text(sum, &len);
    }
    m->nodes++;
}

static struct gathered_metrics gather_metrics(struct world *w)
{
    struct gathered_metrics m = {0};
    for (unsigned i = 0; i < w->first; i++) {
        node_metrics_gather(w->nodes[i].node, collect_metrics, &m);
    }
    run_ms(w, 100);
    CHECK(m.nodes == w->first && m.text != NULL);
    return m;
}

/* At twice the capacity of four shards, the stream soon has more shards, and never throttles. */
STORY(a_growing_load_gets_shards)
{
    w->tune = tune;
    world_open(w, 3);
    create_on_demand(w);
    CHECK(stream_now(w)->n_open == 4);
    struct scaling_load load = {.even = 8000};
    write_for(w, &load, 9000);
    CHECK(load.throttled == 0 && stream_now(w)->n_shards == 4);
    write_for(w, &load, 50000);
    CHECK(load.throttled == 0 && stream_now(w)->n_open == 8);
    write_for(w, &load, 30000);
    CHECK(load.throttled == 0 && load.put > 0);
    CHECK(stream_now(w)->n_open >= 16);
    CHECK(stream_now(w)->status == STREAM_ACTIVE);

    Sluice__StreamLoadReply *r = describe_load(w);
    CHECK(events_of(r, SLUICE__STREAM_EVENT__KIND__CAPACITY) > 0);
    CHECK(r->events[r->n_events - 1]->to == r->capacity_mibps);
    struct gathered_metrics m = gather_metrics(w);
    CHECK(m.stats.capacity == (uint64_t)r->capacity_mibps << 20 && m.stats.capacity >= 16 << 20);
    CHECK(m.stats.open == stream_now(w)->n_open && m.stats.overloaded == 0);
    CHECK(m.stats.closed == stream_now(w)->n_shards - m.stats.open && m.stats.closed > 0);
    CHECK(m.stats.records_per_s > 6000 && m.stats.records_per_s < 9000 && m.stats.hot_keys == 0);
    CHECK(m.stats.decided[SCALING_HOT_SHARD] + m.stats.decided[SCALING_CAPACITY] == m.stats.closed);
    char line[200];
    snprintf(line, sizeof line,
             "\nsluice_stream_shards{stream=\"s\",account=\"000000000000\",state=\"open\"} %u\n",
             stream_now(w)->n_open);
    CHECK(strstr(m.text, line) != NULL);
    sluice__stream_load_reply__free_unpacked(r, NULL);
}

/* With a quarter of the usual limit, shards fill up sooner and the stream gets more of them. */
STORY(a_lower_limit_gets_more_shards)
{
    w->tune = tune_low;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load load = {.even = 2000};
    write_for(w, &load, 90000);
    CHECK(load.throttled == 0 && load.put > 0);
    CHECK(stream_now(w)->n_open >= 16);
    Sluice__StreamLoadReply *r = describe_load(w);
    CHECK(r->wanted_shards >= 16 && r->wanted_shards <= 20);
    sluice__stream_load_reply__free_unpacked(r, NULL);
}

/* A single key at three times a shard's limit causes no split, because none would help. */
STORY(a_single_key_is_not_split_in_vain)
{
    w->tune = tune_unsaved;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load load = {.single = 3000};
    write_for(w, &load, 40000);
    CHECK(load.throttled > 0);
    CHECK(stream_now(w)->n_shards == 4);
    Sluice__StreamLoadReply *r = describe_load(w);
    CHECK(events_of(r, SLUICE__STREAM_EVENT__KIND__HOT_KEY) > 0);
    sluice__stream_load_reply__free_unpacked(r, NULL);
    struct gathered_metrics m = gather_metrics(w);
    CHECK(m.stats.hot_keys == 1 && m.stats.throttled_per_s > 500 && m.stats.overloaded == 1);
}

/* Returns the number of other keys in the hot key's shard. */
static unsigned neighbours(struct world *w)
{
    const struct map_shard *s = cluster_map_route(stream_now(w), &sorted_keys()[KEYS / 3]);
    unsigned n = 0;
    for (unsigned i = 0; i < KEYS; i++) {
        n += i != KEYS / 3 && hash_compare(&sorted_keys()[i], &s->first) >= 0 &&
             hash_compare(&sorted_keys()[i], &s->last) <= 0;
    }
    return n;
}

/* One key has six times its shard's limit. It is throttled when the saved capacity has run out,
 * but by then the other keys have been split off. */
STORY(a_hot_key_is_parted_from_its_neighbours_in_time)
{
    w->tune = tune_low;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load load = {.even = 100, .single = 1500};
    for (unsigned i = 0; load.throttled == 0; i++) {
        CHECK(i < 50);
        write_for(w, &load, 5000);
    }
    CHECK(neighbours(w) == 0 && stream_now(w)->n_open == 6);
}

/* Without saved capacity short bursts are throttled, but they still change no shard. */
STORY(bursts_split_nothing)
{
    w->tune = tune_unsaved;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load quiet = {.even = 400};
    struct scaling_load burst = {.even = 400, .single = 3000};
    for (unsigned i = 0; i < 5; i++) {
        write_for(w, &quiet, 27000);
        write_for(w, &burst, 1000);
        CHECK(burst.throttled > 0);
    }
    CHECK(stream_now(w)->n_shards == 4);
}

/* After 30 days without load, in accelerated time, the stream has four shards again. */
STORY(an_idle_stream_shrinks)
{
    w->tune = tune_fast;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load load = {.even = 6000};
    write_for(w, &load, 15000);
    CHECK(stream_now(w)->n_open > 8);
    for (unsigned t = 0; t < 600 && stream_now(w)->n_open > 4; t++) {
        run_ms(w, 1000);
    }
    CHECK(stream_now(w)->n_open == 4);
}

static void tune_quick(struct settings *s, unsigned node)
{
    tune(s, node);
    s->time_scale = 100; /* a cool-down in 9 s, a day in a quarter of an hour */
}

/* A provisioned stream that becomes on-demand keeps its shards during the cool-down. It then
 * shrinks to the capacity for its 30-day peak, although it is idle now. */
STORY(a_provisioned_stream_becomes_on_demand)
{
    w->tune = tune_quick;
    world_open(w, 3);
    create(w, 12, false);
    struct scaling_load load = {.even = 2600};
    write_for(w, &load, 20000);
    run_ms(w, 200000);
    CHECK(stream_now(w)->n_open == 12);

    struct client *c = dial(w, 0);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_UPDATE_REPLY);
    run_ms(w, 6000);
    CHECK(stream_now(w)->on_demand && stream_now(w)->n_open == 12);
    run_ms(w, 60000);
    CHECK(stream_now(w)->n_open == 6);
}

static int limit_stream(struct world *w, uint32_t max_shards, bool reset_peak)
{
    struct client *c = dial(w, 0);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.set_max_shards = true;
    m.max_shards = max_shards;
    m.reset_peak = reset_peak;
    return decode(client_await(c, client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0), 20000)).code;
}

STORY(a_maximum_holds_under_load_and_a_peak_can_be_reset)
{
    w->tune = tune_quick;
    world_open(w, 3);
    create_on_demand(w);
    CHECK(limit_stream(w, STREAM_SHARDS_MAX + 1, false) == SLUICE_E_INVALID);
    CHECK(limit_stream(w, 6, false) == 0);
    struct scaling_load load = {.even = 8000};
    write_for(w, &load, 20000);
    CHECK(stream_now(w)->n_open == 6 && stream_now(w)->n_shards == 8);
    CHECK(limit_stream(w, 3, false) == 0);
    unsigned first = controller_leader_node(w->nodes[0].node->controller) - 1;
    node_down(w, first, SIM_CRASH_KILL);
    node_up(w, first);
    run_ms(w, 3000);
    write_for(w, &load, 10000);
    CHECK(stream_now(w)->n_open == 3 && gather_metrics(w).stats.max_shards == 3);
    CHECK(limit_stream(w, 0, false) == 0);
    run_ms(w, 90000);
    CHECK(stream_now(w)->n_open >= 8 && describe_load(w)->n_peaks > 0);
    CHECK(limit_stream(w, 0, true) == 0);
    run_ms(w, 60000);
    CHECK(stream_now(w)->n_open == 4 && describe_load(w)->n_peaks == 0);
}

/* If the controller's leader dies during splits, the next leader continues them. */
STORY(a_new_leader_goes_on)
{
    w->tune = tune;
    world_open(w, 3);
    create_on_demand(w);
    struct scaling_load load = {.even = 8000};
    write_for(w, &load, 11000);
    unsigned first = controller_leader_node(w->nodes[0].node->controller) - 1;
    node_down(w, first, SIM_CRASH_KILL);
    run_ms(w, 3000);
    node_up(w, first);
    run_ms(w, 5000);
    write_for(w, &load, 30000);
    CHECK(load.throttled == 0 && stream_now(w)->n_open >= 8 && stream_now(w)->n_reshards == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_growing_load_gets_shards),
        cmocka_unit_test(a_lower_limit_gets_more_shards),
        cmocka_unit_test(a_single_key_is_not_split_in_vain),
        cmocka_unit_test(a_hot_key_is_parted_from_its_neighbours_in_time),
        cmocka_unit_test(bursts_split_nothing),
        cmocka_unit_test(an_idle_stream_shrinks),
        cmocka_unit_test(a_provisioned_stream_becomes_on_demand),
        cmocka_unit_test(a_maximum_holds_under_load_and_a_peak_can_be_reset),
        cmocka_unit_test(a_new_leader_goes_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
