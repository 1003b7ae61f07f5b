/* server_moves_fixture.h: a cluster with the default timing that gains and loses nodes, and a
 * steady load whose latency is measured. All times are simulated. tests/bench/large uses it too. */
#ifndef SERVER_MOVES_FIXTURE_H
#define SERVER_MOVES_FIXTURE_H

#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/control/controller_impl.h"
#undef node_up
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { REPLACE_AFTER_S = 10, STEP_MS = 250, QUIET_MS = 6000, DEADLINE_MS = 7200000 };

static unsigned founders; /* each case runs in a process of its own */

static inline void tune(struct settings *s, unsigned node)
{
    s->join = node >= founders;
    s->replace_after_s = REPLACE_AFTER_S;
    s->test_compare_all = false;
}

static inline struct controller *await_controller(struct world *w)
{
    for (uint64_t end = now_ms(w) + 60000;; run_ms(w, 10)) {
        CHECK(now_ms(w) < end);
        for (unsigned i = 0; i < w->n_hosts; i++) {
            const struct node *n = w->nodes[i].node;
            if (n != NULL && n->controller != NULL && controller_ready(n->controller)) {
                return n->controller;
            }
        }
    }
}

static inline void create_numbered_stream(struct client *c, unsigned number, unsigned shards)
{
    char name[16];
    snprintf(name, sizeof name, "s%u", number);
    uint8_t id[16] = {(uint8_t)number, (uint8_t)(number >> 8), 1};
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = name;
    m.shards = shards;
    m.replicas = 3;
    m.request_id = (ProtobufCBinaryData){.len = 16, .data = id};
    const struct got *g = client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 60000);
    CHECK(g != NULL && g->kind == FRAME_STREAM_CREATE_REPLY);
}

static inline void open_cluster(struct world *w, unsigned nodes, unsigned streams, unsigned shards)
{
    founders = nodes;
    w->tune = tune;
    world_open(w, nodes);
    struct client *c = dial(w, 0);
    for (unsigned i = 0; i < streams; i++) {
        create_numbered_stream(c, i, shards);
    }
    run_ms(w, 2000);
}

static inline void limit_ports(struct world *w, uint64_t bytes_per_s)
{
    for (unsigned i = 0; i < w->n_hosts; i++) {
        sim_host_set_port_rate(w->nodes[i].host, bytes_per_s);
    }
}

/* ---- puts ---- */

enum { PUTS_MAX = 256, PUT_EVERY_MS = 20, PUT_RETRY_MS = 20, LATENCY_MAX_MS = 5000 };

struct pending_put {
    uint64_t group; /* 0 if the slot is free */
    uint64_t began_ms, retry_ms, correlation;
    struct client *client; /* NULL until it is sent */
};

struct load {
    /* Zero means 1 KiB, every PUT_EVERY_MS, to all streams and shards. */
    unsigned bytes, every_ms, first_stream, first_shard, shards;
    struct client *clients[NODES];
    struct pending_put puts[PUTS_MAX];
    uint64_t turn, next_ms;
    unsigned latencies[LATENCY_MAX_MS + 1]; /* a histogram; it includes retries */
};

static inline uint64_t send_put(struct client *c, const struct map_shard *s, uint32_t bytes)
{
    static const uint8_t data[128 << 10];
    struct batch_builder b;
    batch_builder_init(&b);
    CHECK(bytes <= sizeof data && batch_builder_add(&b, "k", 1, data, bytes, &s->first, true) == 0);
    const struct batch_identity id = {.stream_id = s->stream->id, .shard = s->shard};
    void *batch;
    size_t len;
    CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)s->stream->id};
    m.shard = s->shard;
    uint64_t correlation = client_send(c, FRAME_PUT, &m, batch, (uint32_t)len);
    free(batch);
    batch_builder_deinit(&b);
    return correlation;
}

/* Returns the connection to the node that the controller takes for the leader, or NULL. */
static inline struct client *find_client(struct world *w, struct load *load, uint64_t group)
{
    uint32_t id = controller_shard_leader(await_controller(w), group);
    if (id == 0 || w->nodes[id - 1].node == NULL) {
        return NULL;
    }
    if (load->clients[id - 1] == NULL) {
        load->clients[id - 1] = dial(w, id - 1);
    }
    return load->clients[id - 1];
}

static inline void advance_put(struct world *w, struct load *load, struct pending_put *put)
{
    if (put->client == NULL) {
        put->client = now_ms(w) >= put->retry_ms ? find_client(w, load, put->group) : NULL;
        if (put->client != NULL) {
            put->correlation = send_put(
                put->client, cluster_map_shard_by_group(await_controller(w)->map, put->group),
                load->bytes != 0 ? load->bytes : 1024);
        }
        return;
    }
    const struct got *g = client_got(put->client, put->correlation);
    if (g != NULL && decode(g).code == 0) {
        load->latencies[min_u64(now_ms(w) - put->began_ms, LATENCY_MAX_MS)]++;
        put->group = 0;
    } else if (g != NULL || w->nodes[put->client->node].node == NULL) {
        put->client = NULL;
        put->retry_ms = now_ms(w) + PUT_RETRY_MS;
    }
}

static inline void forget_replies(struct client *c)
{
    while (c != NULL && c->n_got > 0) {
        free(c->got[--c->n_got].message);
    }
}

static inline void begin_put(struct world *w, struct load *load)
{
    const struct cluster_map *map = await_controller(w)->map;
    unsigned streams = map->n_streams - load->first_stream;
    const struct map_stream *s =
        cluster_map_at(map, load->first_stream + (unsigned)(load->turn % streams));
    unsigned shards = load->shards != 0 ? load->shards : s->n_shards;
    uint64_t shard = load->first_shard + load->turn / streams % shards;
    struct pending_put *put = &load->puts[load->turn % PUTS_MAX];
    load->latencies[LATENCY_MAX_MS] += put->group != 0; /* the previous one has timed out */
    *put = (struct pending_put){.group = s->shards[shard].group, .began_ms = now_ms(w)};
    load->turn++;
    load->next_ms = now_ms(w) + (load->every_ms != 0 ? load->every_ms : PUT_EVERY_MS);
}

/* Runs the world. Unless `load` is NULL, the shards get puts in turn, at a fixed rate. */
static inline void run_load(struct world *w, struct load *load, uint64_t ms)
{
    if (load == NULL) {
        run_ms(w, ms);
        return;
    }
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 1)) {
        if (now_ms(w) >= load->next_ms) {
            begin_put(w, load);
        }
        for (unsigned i = 0; i < PUTS_MAX; i++) {
            if (load->puts[i].group != 0 && load->puts[i].client == NULL) {
                advance_put(w, load, &load->puts[i]); /* dialing runs the world */
            }
        }
        for (unsigned i = 0; i < PUTS_MAX; i++) {
            if (load->puts[i].group != 0 && load->puts[i].client != NULL) {
                advance_put(w, load, &load->puts[i]);
            }
        }
        for (unsigned i = 0; i < NODES; i++) {
            forget_replies(load->clients[i]);
        }
    }
}

struct latency {
    unsigned p50_ms, p99_ms;
};

/* Returns the latency of the puts since the last call. */
static inline struct latency take_latency(struct load *load)
{
    uint64_t all = 0, below = 0;
    struct latency out = {0};
    for (unsigned ms = 0; ms <= LATENCY_MAX_MS; ms++) {
        all += load->latencies[ms];
    }
    for (unsigned ms = 0; below < all; below += load->latencies[ms++]) {
        out.p50_ms = below * 100 < all * 50 ? ms : out.p50_ms;
        out.p99_ms = below * 100 < all * 99 ? ms : out.p99_ms;
    }
    memset(load->latencies, 0, sizeof load->latencies);
    return out;
}

/* Puts so many records of 128 KiB into each shard of the first stream. */
static inline void store_records(struct world *w, unsigned records)
{
    struct load *load = xcalloc(1, sizeof *load);
    for (unsigned i = 0; i < records * cluster_map_at(await_controller(w)->map, 0)->n_shards; i++) {
        const struct map_stream *s = cluster_map_at(await_controller(w)->map, 0);
        uint64_t group = s->shards[i / records].group;
        struct client *c = find_client(w, load, group);
        CHECK(c != NULL);
        const struct map_shard *shard = cluster_map_shard_by_group(await_controller(w)->map, group);
        CHECK(decode(client_await(c, send_put(c, shard, 128 << 10), 5000)).code == 0);
        forget_replies(c);
    }
    free(load);
    run_ms(w, 2000);
}

/* ---- moves ---- */

struct census {
    unsigned replicas[NODES]; /* complete ones, including those that are leaving */
    unsigned joining[NODES], leaders[NODES];
    unsigned unsettled; /* shards that move, or whose leader is not the preferred one */
};

static inline struct census take_census(struct world *w)
{
    const struct controller *c = await_controller(w);
    struct census x = {0};
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        const struct map_stream *stream = cluster_map_at(c->map, i);
        for (const struct map_shard *s = stream->shards; s < stream->shards + stream->n_shards;
             s++) {
            for (unsigned k = 0; k < s->n_replicas; k++) {
                (s->replicas[k].joining ? x.joining : x.replicas)[s->replicas[k].node - 1]++;
            }
            uint32_t leader = controller_shard_leader(c, s->group);
            x.leaders[leader != 0 ? leader - 1 : 0] += leader != 0;
            x.unsettled += s->n_replicas != stream->replicas || leader != s->preferred_leader;
        }
    }
    return x;
}

static inline struct placement_stats moves_now(struct world *w)
{
    struct placement_stats stats;
    controller_placement_stats(await_controller(w), &stats);
    return stats;
}

/* Times are counted from the call of await_rest(). */
struct rest {
    uint64_t first_copy_ms, last_copy_ms; /* while a replica was joining */
    uint64_t last_change_ms;
    uint64_t moves;
    unsigned most_joining; /* on one node at a time */
    struct census end;
};

/* Runs until replicas have moved, and then nothing has changed for a while. */
static inline struct rest await_rest(struct world *w, struct load *load)
{
    const uint64_t begin = now_ms(w), started = moves_now(w).started;
    struct rest r = {.end = take_census(w)};
    while (r.first_copy_ms == 0 || now_ms(w) < begin + r.last_change_ms + QUIET_MS) {
        CHECK(now_ms(w) < begin + DEADLINE_MS);
        run_load(w, load, STEP_MS);
        const struct census x = take_census(w);
        uint64_t ms = now_ms(w) - begin;
        for (unsigned i = 0; i < NODES; i++) {
            if (x.joining[i] > 0) {
                r.first_copy_ms = r.first_copy_ms != 0 ? r.first_copy_ms : ms - STEP_MS / 2;
                r.last_copy_ms = ms + STEP_MS / 2;
                r.most_joining = (unsigned)max_u64(r.most_joining, x.joining[i]);
            }
        }
        if (x.unsettled > 0 || memcmp(&x, &r.end, sizeof x) != 0) {
            r.last_change_ms = ms;
        }
        r.end = x;
    }
    r.moves = moves_now(w).started - started;
    return r;
}

/* Kills a founder that does not lead the controller, whose counters are read. Returns it. */
static inline unsigned lose_node(struct world *w)
{
    unsigned node = founders - 1 - (await_controller(w)->self == founders);
    node_down(w, node, SIM_CRASH_KILL);
    return node;
}

#endif
