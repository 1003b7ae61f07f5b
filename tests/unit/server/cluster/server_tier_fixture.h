/* server_tier_fixture.h: three simulated nodes with an object store, and one shard that is kept for
 * 100 hours. An hour lasts 10 s, extents are small, and a page has four references. */
#ifndef SERVER_TIER_FIXTURE_H
#define SERVER_TIER_FIXTURE_H

#include "server_cluster_fixture.h"

#include "server/state/map/replica_count.h"
#include "server/tiering/store/lane_store.h"
#include "server/tiering/sim/object_store_sim.h"

enum {
    HOUR_MS = 10000,
    RETENTION_HOURS = 100,
    RECORDS = 3, /* in a batch */
    RECORD_BYTES = 300,
    LONE_START_MS = 300000, /* after its node's start, a sole replica does not trust its clock */
    BATCHES_MAX = 4000,
    OBJECTS_MAX = 4000
};

/* Each story runs in a process of its own. */
static struct {
    struct world *world;
    struct object_sim *store;
    bool plain;
    unsigned level; /* the highest feature level of nodes that start; 0: the newest */
    uint64_t batches, times_ms[BATCHES_MAX]; /* acknowledged so far */
    struct object_entry objects[OBJECTS_MAX];
} tier;

static inline void tier_tune(struct settings *s, unsigned node)
{
    if (tier.store == NULL) {
        tier.store = object_sim_new(tier.world->sim, tier.world->seed);
    }
    s->time_scale = 3600000 / HOUR_MS;
    s->store_extent = 8192;
    s->store_cache = 1 << 20;
    s->snapshot_bytes = s->trailing_bytes = 16384;
    s->encryption = !tier.plain;
    s->test_page_refs = 4;
    s->test_features = tier.level;
    s->test_store_open = object_sim_open;
    s->test_store_arg = object_sim_client(tier.store, node);
}

/* Sends a request on a new connection, and returns the reply. Like the library, it repeats the
 * request while the cluster watches a store's owner. */
static inline const struct got *ask(struct world *w, unsigned node, uint8_t kind, const void *m)
{
    bool may_watch = kind == FRAME_STORE_RESTORE || kind == FRAME_STORE_CHANGE;
    for (uint64_t until_ms = now_ms(w) + 30000;; run_ms(w, 200)) {
        struct client *c = dial(w, node);
        const struct got *g = client_await(c, client_send(c, kind, m, NULL, 0), 30000);
        env_conn_close(&c->conn);
        if (!may_watch || g == NULL || decode(g).code != SLUICE_E_CONFLICT ||
            now_ms(w) >= until_ms) {
            return g;
        }
    }
}

static inline void change_store(struct world *w, Sluice__StoreChange__Change change)
{
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = change;
    m.url = (char *)"s3://bucket/prefix";
    m.stream = (char *)"s";
    m.set_local_hours = true;
    m.local_hours = 1;
    m.plain = tier.plain;
    CHECK(decode(ask(w, await_leader(w, NO_NODE), FRAME_STORE_CHANGE, &m)).code == 0);
}

static inline void set_retention(struct world *w, uint32_t hours)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.retention_hours = hours;
    CHECK(decode(ask(w, await_leader(w, NO_NODE), FRAME_STREAM_UPDATE, &m)).code == 0);
}

static inline void set_replicas(struct world *w, uint32_t replicas)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.replicas = replicas;
    CHECK(decode(ask(w, await_leader(w, NO_NODE), FRAME_STREAM_UPDATE, &m)).code == 0);
}

/* Returns true if every stream has this many replicas, by the map of every node. */
static inline bool all_have_replicas(struct world *w, uint32_t replicas)
{
    for (unsigned node = 0; node < w->first; node++) {
        const struct cluster_map *map = w->nodes[node].node->map;
        for (unsigned at = 0; at < map->n_streams; at++) {
            const struct map_stream *s = cluster_map_at(map, at);
            if (s->replicas != replicas || replica_count_pending_shards(s) > 0) {
                return false;
            }
        }
    }
    return true;
}

static inline void tier_open(struct world *w)
{
    tier.world = w;
    w->tune = tier_tune;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    set_retention(w, RETENTION_HOURS);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
}

static inline struct shard *leading_shard(struct world *w)
{
    return shard_on(w, await_leader(w, NO_NODE));
}

static inline struct lane_metrics *metrics_of(struct world *w, unsigned node)
{
    return &w->nodes[node].node->shared.lanes[0]->metrics;
}

static inline uint64_t end_offset(void)
{
    return tier.batches * RECORDS;
}

/* Puts batches, one every `pause_ms`. Returns the longest latency in milliseconds. */
static inline uint64_t put_batches(struct world *w, unsigned n, uint64_t pause_ms)
{
    static const struct producer producer = {.id = {1}};
    struct client *c = NULL;
    uint64_t longest = 0;
    for (unsigned done = 0, failures = 0; done < n;) {
        c = c != NULL && c->n_got < GOT_MAX ? c : dial(w, await_leader(w, NO_NODE));
        uint64_t began = now_ms(w);
        uint64_t request = put_send(c, &producer, tier.batches, RECORDS, RECORD_BYTES);
        struct answer a = decode(client_await(c, request, 5000));
        longest = max_u64(longest, now_ms(w) - began);
        if (a.code == 0) {
            CHECK(a.offset == end_offset() && tier.batches < BATCHES_MAX);
            tier.times_ms[tier.batches++] = a.time_ms;
            done++;
        } else {
            CHECK(++failures < 20);
            c = NULL;
        }
        run_ms(w, a.code == 0 ? pause_ms : 200);
    }
    return longest;
}

static inline void await_released(struct world *w, uint64_t offset)
{
    for (unsigned i = 0; leading_shard(w)->state.manifest.released < offset; i++) {
        CHECK(i < 150);
        run_ms(w, 1000);
    }
    CHECK(await_agreement(w, 20000));
}

/* Checks that the reply has the batches that were put, from the one that contains `offset`. */
static inline void check_records(const struct got *g, uint64_t offset, uint64_t next)
{
    void *scratch = NULL;
    size_t scratch_size = 0;
    offset -= offset % RECORDS;
    for (size_t at = 0; at < g->payload_len; at += get_u32(g->payload + at + 4)) {
        struct batch_reader reader;
        struct batch_record record;
        CHECK(batch_reader_open(&reader, g->payload + at, get_u32(g->payload + at + 4), &scratch,
                                &scratch_size, NULL) == 0);
        CHECK(reader.header.time_ms == tier.times_ms[offset / RECORDS]);
        for (; batch_reader_next(&reader, &record) == 1; offset++) {
            CHECK(record.offset == offset && record.data_len == RECORD_BYTES);
            CHECK(record.data[0] == (offset / RECORDS & 0x7f));
        }
    }
    CHECK(offset == next);
    free(scratch);
}

/* Reads from `offset` until the end or an error, and returns the offset that it reached. */
static inline uint64_t read_from(struct world *w, unsigned node, uint64_t offset, int *code)
{
    struct client *c = NULL;
    for (*code = 0; offset < end_offset() && *code == 0;) {
        c = c != NULL && c->n_got < GOT_MAX ? c : dial(w, node);
        const struct got *g = client_await(c, fetch_send(c, offset, 0), 20000);
        struct answer a = decode(g);
        *code = a.code;
        if (a.code == 0) {
            CHECK(a.next > offset);
            check_records(g, offset, a.next);
            offset = a.next;
        }
    }
    return offset;
}

static inline void check_all_readable(struct world *w, unsigned node, uint64_t from)
{
    int code;
    CHECK(read_from(w, node, from, &code) == end_offset());
}

static inline struct answer position_at(struct world *w, unsigned node, uint64_t time_ms)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.kind = SLUICE__POSITION__KIND__AT_TIME;
    m.time_ms = time_ms;
    return decode(ask(w, node, FRAME_POSITION, &m));
}

static inline size_t list_extents(void)
{
    size_t n = object_sim_list(tier.store, STORE_EXTENTS, tier.objects, OBJECTS_MAX);
    CHECK(n <= OBJECTS_MAX);
    return n;
}

static inline struct object_ref ref_of(const char *name)
{
    struct object_ref ref;
    CHECK(object_ref_parse_name(&ref, strrchr(name, '/') + 1));
    ref.level = strstr(name, ".page") != NULL;
    return ref;
}

/* Returns the name of an extent or page that has the offset, valid until the next listing. */
static inline const char *object_with(uint64_t offset, bool page)
{
    for (size_t i = 0, n = list_extents(); i < n; i++) {
        struct object_ref ref = ref_of(tier.objects[i].name);
        if (ref.from <= offset && offset < ref.to && ref.level == page) {
            return tier.objects[i].name;
        }
    }
    CHECK(!"the store has the object");
    return NULL;
}

/* Restarts a node, which also empties its cache. */
static inline void restart(struct world *w, unsigned node, enum sim_crash how)
{
    node_down(w, node, how);
    node_up(w, node);
    run_ms(w, 3000);
}

static inline void set_faults(const struct object_sim_faults *faults)
{
    object_sim_set_faults(tier.store, OBJECT_SIM_ALL, faults);
}

#endif
