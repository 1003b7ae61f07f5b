/* server_placement_fixture.h: up to six nodes with zones and small disks, and the means to observe
 * where the controller places replicas. SEEDS=n runs n seeds of each case, and SEED=n one. */
#ifndef SERVER_PLACEMENT_FIXTURE_H
#define SERVER_PLACEMENT_FIXTURE_H

#define CLUSTER_NODES 6
#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/control/controller_impl.h"
#undef node_up
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { RECORD_BYTES = 128 << 10, MIB = 1 << 20, REPLACE_AFTER_S = 8 };

/* Each case runs in a process of its own. */
static struct {
    const char *zones; /* a letter for each node, or NULL */
    unsigned level, voters, replace_after_s;
    bool no_rebalance, default_voters;
    void (*tune)(struct settings *s, unsigned node); /* further settings; may be NULL */
} setup;

static inline void tune(struct settings *s, unsigned node)
{
    if (setup.zones != NULL) {
        snprintf(s->zone, sizeof s->zone, "%c", setup.zones[node]);
    }
    s->replace_after_s = setup.replace_after_s != 0 ? setup.replace_after_s : REPLACE_AFTER_S;
    s->test_balance_ms = 1000;
    s->test_features = setup.level;
    if (!setup.default_voters) {
        s->controller_nodes = setup.voters != 0 ? setup.voters : 3;
    }
    s->rebalance = !setup.no_rebalance;
    s->segment_max = 256 << 10;
    s->cache = MIB;
    if (setup.tune != NULL) {
        setup.tune(s, node);
    }
}

static inline void open_cluster(struct world *w, unsigned nodes)
{
    w->tune = tune;
    world_open(w, nodes);
    run_ms(w, 1500);
}

static inline void set_disk(struct world *w, unsigned node, uint64_t capacity, uint64_t read_ms)
{
    sim_host_set_disk(w->nodes[node].host,
                      &(struct sim_disk){.sync_ns = {100000, 200000},
                                         .write_ns = {10000, 50000},
                                         .read_ns = {read_ms * MS + 10000, read_ms * MS + 50000},
                                         .capacity = capacity});
}

#define AWAIT(w, seconds, condition) \
    for (uint64_t end = now_ms(w) + (seconds)*1000ull; !(condition); run_ms(w, 50)) { \
        CHECK(now_ms(w) < end); \
    }

/* ---- observing ---- */

static inline unsigned find_controller(struct world *w)
{
    for (unsigned i = 0; i < NODES; i++) {
        const struct node *n = w->nodes[i].node;
        if (n != NULL && n->controller != NULL && controller_ready(n->controller)) {
            return i;
        }
    }
    return NO_NODE;
}

static inline struct controller *await_controller(struct world *w)
{
    AWAIT(w, 20, find_controller(w) != NO_NODE);
    return w->nodes[find_controller(w)].node->controller;
}

/* The result is valid until the world runs. */
static inline const struct map_stream *stream_now(struct world *w)
{
    return cluster_map_stream_by_id(await_controller(w)->map, w->stream_id);
}

static inline struct placement_stats moves_now(struct world *w)
{
    struct placement_stats stats;
    controller_placement_stats(await_controller(w), &stats);
    return stats;
}

static inline struct journal_usage reported_by(struct world *w, unsigned node)
{
    const struct actual_node *n = actual_node(await_controller(w), node + 1);
    CHECK(n != NULL);
    return n->journals;
}

/* Returns the nodes that vote in the group itself, as a bit mask. */
static inline unsigned voters_now(struct world *w)
{
    struct group_peer peers[NODES];
    unsigned voters = 0;
    for (unsigned n = group_peers(await_controller(w)->group, peers, NODES); n-- > 0;) {
        voters |= peers[n].voter ? 1u << (raft_id_node(peers[n].raft_id) - 1) : 0;
    }
    return voters;
}

static inline bool has_note(struct world *w, const char *text)
{
    const struct controller *c = await_controller(w);
    for (unsigned i = 0; i < c->rec.n_notes; i++) {
        if (strstr(c->rec.notes[i], text) != NULL) {
            return true;
        }
    }
    return false;
}

static inline unsigned replicas_on(struct world *w, unsigned node)
{
    const struct map_stream *s = stream_now(w);
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        n += cluster_map_replica(&s->shards[i], node + 1) != NULL;
    }
    return n;
}

/* Returns true if every shard has three replicas at rest, on running nodes and in three zones. */
static inline bool is_whole(struct world *w)
{
    const struct map_stream *s = stream_now(w);
    for (unsigned i = 0; i < s->n_shards; i++) {
        unsigned zones = 0;
        for (unsigned k = 0; k < s->shards[i].n_replicas; k++) {
            const struct map_replica *r = &s->shards[i].replicas[k];
            unsigned node = r->node - 1;
            if (!r->joining && !r->leaving && w->nodes[node].node != NULL) {
                zones |= 1u << (setup.zones != NULL ? (unsigned)(setup.zones[node] - 'a') : node);
            }
        }
        if (s->shards[i].n_replicas != 3 || __builtin_popcount(zones) != 3) {
            return false;
        }
    }
    return true;
}

/* ---- requests ---- */

static inline const struct got *request(struct world *w, uint8_t kind, const void *m)
{
    struct client *c = dial(w, await_controller(w)->self - 1);
    const struct got *g = client_await(c, client_send(c, kind, m, NULL, 0), 20000);
    CHECK(g != NULL && g->kind != FRAME_ERROR);
    env_conn_close(&c->conn);
    return g;
}

static inline void drain(struct world *w, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__DRAIN;
    m.node = node + 1;
    request(w, FRAME_NODE_CHANGE, &m);
}

/* The reply is never freed. */
static inline const Sluice__RebalanceReply *rebalance(struct world *w, bool dry_run)
{
    Sluice__Rebalance m = SLUICE__REBALANCE__INIT;
    m.dry_run = dry_run;
    const struct got *g = request(w, FRAME_REBALANCE, &m);
    return sluice__rebalance_reply__unpack(NULL, g->len, g->message);
}

/* Returns the node that leads the shard and accepts records, or NO_NODE. */
static inline unsigned leader_of(struct world *w, unsigned shard)
{
    w->group = stream_now(w)->shards[shard].group;
    return leader(w);
}

/* Puts records until `n` are acknowledged. A leader may change meanwhile. */
static inline void put_records(struct world *w, unsigned shard, unsigned n, uint32_t bytes)
{
    static const uint8_t data[RECORD_BYTES];
    for (unsigned failures = 0; n > 0;) {
        AWAIT(w, 20, leader_of(w, shard) != NO_NODE);
        struct client *c = dial(w, leader_of(w, shard));
        struct batch_builder b;
        batch_builder_init(&b);
        CHECK(batch_builder_add(&b, "k", 1, data, bytes, &stream_now(w)->shards[shard].first,
                                true) == 0);
        const struct batch_identity id = {.stream_id = w->stream_id, .shard = shard};
        void *batch;
        size_t len;
        CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
        Sluice__Put m = SLUICE__PUT__INIT;
        m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
        m.shard = shard;
        while (n > 0 &&
               decode(client_await(c, client_send(c, FRAME_PUT, &m, batch, (uint32_t)len), 5000))
                       .code == 0) {
            n--;
        }
        failures += n > 0;
        CHECK(failures < 5);
        free(batch);
        batch_builder_deinit(&b);
        env_conn_close(&c->conn);
    }
}

static inline void fill_shards(struct world *w, unsigned shards, unsigned records)
{
    create_shards(w, 0, "s", shards, 3);
    run_ms(w, 500);
    for (unsigned i = 0; i < shards; i++) {
        put_records(w, i, records, RECORD_BYTES);
    }
    run_ms(w, 3000);
}

static inline void run_seeds(void (*test_case)(struct world *w))
{
    const char *only = getenv("SEED"), *more = getenv("SEEDS");
    uint64_t first = only != NULL ? strtoull(only, NULL, 10) : 1;
    for (uint64_t seed = first; seed <= (more != NULL ? strtoull(more, NULL, 10) : first); seed++) {
        if (!story_holds(test_case, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

#define SEEDED(name) \
    static void name##_case(struct world *w); \
    static void name(void **state) \
    { \
        (void)state; \
        run_seeds(name##_case); \
    } \
    static void name##_case(struct world *w)

#endif
