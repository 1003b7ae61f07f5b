/* A cluster fills, gains a node, loses one, and has streams deleted, while its input never stops.
 * The operator sees only `cluster check`, to which the alerts refer, and follows its remedies.
 *
 * - No put that fits is refused. It fits if three replicas of all records, with it, take at most
 *   FIT_PERCENT of the running nodes' space. The producer waits with those that do not.
 * - The check does not go on demanding space once the records take less than SPARE_PERCENT of the
 *   space without the largest node.
 * - Every replica has every acknowledged record.
 * - Once the input has ended, the nodes stop moving and rewriting records.
 *
 * A node's space is its disk, less the reserve and LANE_BYTES for each lane. The seed draws the
 * disks, the records, the lost node and the delays. SEEDS=n runs n seeds of each case, and
 * STEPS=1 prints how full the disks are at each step. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

enum { FIT_PERCENT = 80, SPARE_PERCENT = 75, RESERVE = MIB, LANE_BYTES = 2 * MIB };
enum { FOUNDERS = 4, MACHINES = 5, STREAMS = 8, SHARDS_MAX = 30, DELETIONS = 3 };
enum { DISK_MIB = 96, RECORD_MIN = 16 << 10, RECORD_MAX = 112 << 10 };
enum {
    MINUTE_MS = 60000,
    PUT_EVERY_MS = 1500,
    PUT_TIMEOUT_MS = 30000,
    CHECK_EVERY_MS = 20000,
    EFFECT_MS = 5 * MINUTE_MS,  /* for a remedy to take effect */
    SETTLE_MS = 20 * MINUTE_MS, /* after the last remedy, until nothing moves */
    END_MS = 600 * MINUTE_MS
};

struct test_stream {
    char name[16];
    uint8_t id[16];
    uint64_t bytes;
    struct test_shard {
        uint64_t group, records;
    } shards[SHARDS_MAX];
};

/* Each case runs in a process of its own. */
static struct {
    unsigned lanes, shards; /* of each node and of each stream */
    bool unequal;
    uint64_t disks[MACHINES];
    struct client *clients[MACHINES];
    struct test_stream streams[STREAMS];
    unsigned deletions, fullest_percent;
    uint64_t put_bytes;
    uint64_t delay_ms;  /* from a finding until the operator acts */
    uint64_t lacks_ms;  /* since when the check demands space; 0: it does not */
    uint64_t spares_ms; /* since when it has done so needlessly */
    uint64_t remedy_ms; /* when the operator last provided space */
    uint64_t loss_ms;   /* when a node fails; 0: not decided yet */
    unsigned lost;      /* that node's id; 0 before the loss */
    bool drained, removed;
} run = {.lanes = 1, .shards = 3};

static uint64_t draw(struct world *w, uint64_t from, uint64_t to)
{
    return from + env_random_below(w->env, to - from + 1);
}

static void log_step(struct world *w, const char *step)
{
    if (getenv("STEPS") == NULL) {
        return;
    }
    printf("%4llu min: %-14s disks", (unsigned long long)now_ms(w) / MINUTE_MS, step);
    for (unsigned i = 0; i < MACHINES; i++) {
        printf(" %3llu%%",
               (unsigned long long)(sim_disk_used(w->nodes[i].host) * 100 / run.disks[i]));
    }
    printf("\n");
}

/* ---- what fits ---- */

static uint64_t live_bytes(void)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < STREAMS; i++) {
        bytes += run.streams[i].bytes;
    }
    return bytes;
}

/* A node has at most one replica of a record, so it cannot use more space than `bytes`. */
static bool fits(const struct world *w, uint64_t bytes, unsigned percent, bool without_largest)
{
    uint64_t sum = 0, largest = 0;
    for (unsigned i = 0; i < MACHINES; i++) {
        uint64_t space = run.disks[i] - RESERVE - (uint64_t)run.lanes * LANE_BYTES;
        uint64_t usable = w->nodes[i].node != NULL ? min_u64(space, bytes * 100 / percent) : 0;
        sum += usable;
        largest = max_u64(largest, usable);
    }
    return 3 * bytes * 100 <= (sum - (without_largest ? largest : 0)) * percent + 300;
}

/* ---- records ---- */

/* Returns the size of a record, and fills `data` with it. */
static uint32_t make_record(const struct world *w, uint64_t group, uint64_t offset, uint8_t *data)
{
    uint64_t hash = (w->seed << 40 | group << 20 | offset) * 0x9e3779b97f4a7c15u;
    uint32_t size = RECORD_MIN + (uint32_t)(hash >> 32) % (RECORD_MAX - RECORD_MIN);
    memset(data, (int)(hash >> 56), size);
    put_u64(data, hash);
    return size;
}

/* Returns a connection without replies. */
static struct client *connect_to(struct world *w, unsigned node)
{
    if (run.clients[node] == NULL || run.clients[node]->ended) {
        run.clients[node] = dial(w, node);
    }
    struct client *c = run.clients[node];
    while (c->n_got > 0) {
        free(c->got[--c->n_got].message);
    }
    return c;
}

static struct answer try_put(struct world *w, const struct test_stream *s, unsigned shard,
                             const uint8_t *data, uint32_t size)
{
    static const uint8_t producer[16] = {1};
    w->group = s->shards[shard].group;
    if (leader(w) == NO_NODE) {
        return (struct answer){.code = SLUICE_E_NOT_LEADER};
    }
    struct client *c = connect_to(w, leader(w));
    const struct map_shard *m = cluster_map_shard_by_group(await_controller(w)->map, w->group);
    struct batch_builder b;
    batch_builder_init(&b);
    CHECK(batch_builder_add(&b, "k", 1, data, size, &m->first, true) == 0);
    const struct batch_identity id = {.stream_id = s->id,
                                      .shard = shard,
                                      .producer_id = producer,
                                      .producer_sequence = s->shards[shard].records};
    void *batch;
    size_t len;
    CHECK(batch_builder_finish(&b, &id, false, &batch, &len) == 0);
    Sluice__Put put = SLUICE__PUT__INIT;
    put.stream_id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)s->id};
    put.shard = shard;
    uint64_t correlation = client_send(c, FRAME_PUT, &put, batch, (uint32_t)len);
    free(batch);
    batch_builder_deinit(&b);
    return decode(client_await(c, correlation, 2000));
}

/* Puts one record if it fits. Some streams get more than others. */
static void produce(struct world *w)
{
    static uint8_t data[RECORD_MAX];
    struct test_stream *s = &run.streams[draw(w, 0, 3 * STREAMS / 2 - 1) % STREAMS];
    unsigned shard = (unsigned)draw(w, 0, run.shards - 1);
    uint32_t size = make_record(w, s->shards[shard].group, s->shards[shard].records, data);
    if (!fits(w, live_bytes() + size, FIT_PERCENT, false)) {
        return;
    }
    struct answer a;
    for (uint64_t end = now_ms(w) + PUT_TIMEOUT_MS;
         (a = try_put(w, s, shard, data, size)).code != 0; run_ms(w, 100)) {
        if (a.code == SLUICE_E_NO_SPACE) {
            log_step(w, "put refused");
        }
        CHECK(a.code != SLUICE_E_NO_SPACE && now_ms(w) < end);
    }
    CHECK(a.offset == s->shards[shard].records++);
    s->bytes += size;
    run.put_bytes += size;
}

static void verify_replica(struct world *w, const struct test_stream *s, unsigned shard,
                           unsigned node)
{
    static uint8_t data[RECORD_MAX];
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)s->id};
    m.shard = shard;
    m.wait_ms = 2000;
    while (m.offset < s->shards[shard].records) {
        struct client *c = connect_to(w, node);
        const struct got *g = client_await(c, client_send(c, FRAME_FETCH, &m, NULL, 0), 5000);
        CHECK(decode(g).code == 0 && g->payload_len > 0);
        for (size_t at = 0; at < g->payload_len; at += get_u32(g->payload + at + 4), m.offset++) {
            uint32_t size = make_record(w, s->shards[shard].group, m.offset, data);
            CHECK(memmem(g->payload + at, get_u32(g->payload + at + 4), data, size) != NULL);
        }
    }
}

static void verify_stream(struct world *w, const struct test_stream *s)
{
    for (unsigned shard = 0; shard < run.shards; shard++) {
        unsigned replicas = 0;
        w->group = s->shards[shard].group;
        for (unsigned node = 0; node < MACHINES; node++) {
            if (shard_on(w, node) != NULL) {
                verify_replica(w, s, shard, node);
                replicas++;
            }
        }
        CHECK(replicas == 3);
    }
}

static void open_stream(struct world *w, struct test_stream *s)
{
    static unsigned number;
    *s = (struct test_stream){0};
    snprintf(s->name, sizeof s->name, "%c-stream", 'a' + number++);
    create_shards(w, await_controller(w)->self - 1, s->name, run.shards, 3);
    memcpy(s->id, w->stream_id, sizeof s->id);
    AWAIT(w, 10, stream_now(w) != NULL);
    for (unsigned i = 0; i < run.shards; i++) {
        s->shards[i].group = stream_now(w)->shards[i].group;
    }
}

/* ---- the operator ---- */

static const Sluice__CheckFinding *find(const Sluice__ClusterCheckReply *r, const char *kind)
{
    for (size_t i = 0; i < r->n_findings; i++) {
        if (strcmp(r->findings[i]->kind, kind) == 0) {
            return r->findings[i];
        }
    }
    return NULL;
}

static bool advises(const Sluice__CheckFinding *f, const char *words)
{
    return f != NULL && strcasestr(f->remedy, words) != NULL;
}

/* Deleting a stream is the shortest retention. Its producers move to a new one. */
static void delete_stream(struct world *w)
{
    struct test_stream *s = &run.streams[run.deletions++ % STREAMS];
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = s->name;
    request(w, FRAME_STREAM_DELETE, &m);
    open_stream(w, s);
    log_step(w, "deleted");
}

static void provide_space(struct world *w, const Sluice__CheckFinding *f)
{
    if (w->first < MACHINES && advises(f, "add nodes")) {
        node_up(w, w->first++);
        run.loss_ms = now_ms(w) + draw(w, 30000, 15 * MINUTE_MS);
        log_step(w, "added a node");
    } else if (advises(f, "lower the retention")) {
        delete_stream(w);
    }
    run.remedy_ms = now_ms(w);
}

static void follow_advice_on_space(struct world *w, const Sluice__ClusterCheckReply *r)
{
    const Sluice__CheckFinding *f = find(r, "node_lacks_space");
    uint64_t now = now_ms(w);
    CHECK(find(r, "disk_full") == NULL);
    bool needless = f != NULL && fits(w, live_bytes(), SPARE_PERCENT, true);
    run.spares_ms = !needless ? 0 : run.spares_ms != 0 ? run.spares_ms : now;
    CHECK(!needless || now < run.spares_ms + EFFECT_MS);
    run.lacks_ms = f == NULL ? 0 : run.lacks_ms != 0 ? run.lacks_ms : now;
    if (f != NULL && now >= run.lacks_ms + run.delay_ms && now > run.remedy_ms + EFFECT_MS) {
        provide_space(w, f);
    }
}

/* The removal is refused until the drain has ended. */
static void follow_advice_on_loss(struct world *w, const Sluice__ClusterCheckReply *r)
{
    const Sluice__CheckFinding *f = find(r, "node_down");
    if (run.drained && !run.removed) {
        Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
        m.kind = SLUICE__NODE_CHANGE__KIND__REMOVE;
        m.node = run.lost;
        struct client *c = connect_to(w, await_controller(w)->self - 1);
        uint64_t correlation = client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0);
        run.removed = decode(client_await(c, correlation, 20000)).code == 0;
    } else if (advises(f, "drain and remove") && now_ms(w) >= run.loss_ms + run.delay_ms) {
        CHECK(f->n_nodes == 1 && f->nodes[0] == run.lost);
        drain(w, run.lost - 1);
        run.drained = true;
        run.remedy_ms = now_ms(w);
        log_step(w, "drained");
    }
}

/* Returns true if the cluster is healthy. */
static bool operate(struct world *w)
{
    const Sluice__ClusterCheck m = SLUICE__CLUSTER_CHECK__INIT;
    const struct got *g = request(w, FRAME_CLUSTER_CHECK, &m);
    Sluice__ClusterCheckReply *r = sluice__cluster_check_reply__unpack(NULL, g->len, g->message);
    bool healthy = r->status == SLUICE__CLUSTER_CHECK_REPLY__STATUS__HEALTHY;
    if (r->status != SLUICE__CLUSTER_CHECK_REPLY__STATUS__UNKNOWN) {
        follow_advice_on_loss(w, r);
        follow_advice_on_space(w, r);
    }
    sluice__cluster_check_reply__free_unpacked(r, NULL);
    return healthy;
}

/* ---- the schedule ---- */

static void tune_filling(struct settings *s, unsigned node)
{
    struct settings defaults;
    settings_defaults(&defaults);
    s->join = node >= FOUNDERS;
    s->lanes = run.lanes;
    s->disk_reserve = RESERVE;
    s->segment_max = MIB;
    s->pool_max = defaults.pool_max;
    s->snapshot_bytes = s->trailing_bytes = 256 << 10;
    s->test_balance_ms = defaults.test_balance_ms;
    s->test_compare_all = false;
}

static void open_filling_cluster(struct world *w)
{
    setup.tune = tune_filling;
    setup.replace_after_s = 120;
    open_cluster(w, FOUNDERS);
    for (unsigned i = 0; i < MACHINES; i++) {
        run.disks[i] = (run.unequal ? draw(w, DISK_MIB * 2 / 3, DISK_MIB * 4 / 3) : DISK_MIB) * MIB;
        set_disk(w, i, run.disks[i], 0);
    }
    for (unsigned i = 0; i < STREAMS; i++) {
        open_stream(w, &run.streams[i]);
    }
    run.delay_ms = draw(w, 2, 16) * MINUTE_MS;
}

static void run_input(struct world *w)
{
    for (uint64_t end = now_ms(w) + CHECK_EVERY_MS; now_ms(w) < end; run_ms(w, PUT_EVERY_MS)) {
        if (run.lost == 0 && run.loss_ms != 0 && now_ms(w) >= run.loss_ms) {
            run.lost = (unsigned)draw(w, 1, MACHINES);
            node_down(w, run.lost - 1, SIM_CRASH_POWER);
            log_step(w, "lost a node");
        }
        produce(w);
        for (unsigned i = 0; i < MACHINES; i++) {
            uint64_t percent = sim_disk_used(w->nodes[i].host) * 100 / run.disks[i];
            run.fullest_percent = (unsigned)max_u64(run.fullest_percent, percent);
        }
    }
}

struct activity {
    uint64_t generations; /* of the shards; each new replica adds one */
    uint64_t written_bytes, carried_bytes;
};

static struct activity measure_activity(struct world *w)
{
    struct activity x = {0};
    const struct cluster_map *map = await_controller(w)->map;
    for (unsigned i = 0; i < STREAMS * run.shards; i++) {
        uint64_t group = run.streams[i / run.shards].shards[i % run.shards].group;
        x.generations += cluster_map_shard_by_group(map, group)->generation;
    }
    for (unsigned i = 0; i < MACHINES * run.lanes; i++) {
        const struct node *n = w->nodes[i / run.lanes].node;
        struct journal_stats stats = {0};
        if (n != NULL) {
            journal_stats(n->shared.lanes[i % run.lanes]->journal, &stats);
        }
        x.written_bytes += stats.bytes_payload;
        x.carried_bytes += stats.carried_bytes;
    }
    return x;
}

static void check_settles(struct world *w)
{
    enum { IDLE_BYTES_MAX = MIB }; /* the controller stores metrics */
    const struct activity before = measure_activity(w);
    run_ms(w, 3ull * EFFECT_MS);
    const struct activity after = measure_activity(w);
    log_step(w, "settled");
    printf("seed %llu: %llu MiB put, %llu MiB carried, %u deletions, fullest disk %u%%\n",
           (unsigned long long)w->seed, (unsigned long long)run.put_bytes / MIB,
           (unsigned long long)after.carried_bytes / MIB, run.deletions, run.fullest_percent);
    CHECK(fflush(stdout) == 0);
    CHECK(after.generations == before.generations);
    CHECK(after.written_bytes - before.written_bytes < IDLE_BYTES_MAX);
}

static void fill_and_operate(struct world *w)
{
    open_filling_cluster(w);
    while (run.deletions < DELETIONS || !run.drained) {
        CHECK(now_ms(w) < END_MS);
        run_input(w);
        operate(w);
    }
    while (!operate(w) || !run.removed || now_ms(w) < run.remedy_ms + SETTLE_MS) {
        CHECK(now_ms(w) < END_MS);
        run_ms(w, CHECK_EVERY_MS);
    }
    check_settles(w);
    for (unsigned i = 0; i < STREAMS; i++) {
        verify_stream(w, &run.streams[i]);
    }
}

SEEDED(one_lane)
{
    run.unequal = w->seed % 2 == 0;
    fill_and_operate(w);
}

SEEDED(four_lanes)
{
    run.unequal = w->seed % 2 == 1;
    run.lanes = 4;
    fill_and_operate(w);
}

SEEDED(ten_times_the_shards)
{
    run.unequal = w->seed % 2 == 1;
    run.lanes = 2;
    run.shards *= 10;
    fill_and_operate(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_lane),
        cmocka_unit_test(four_lanes),
        cmocka_unit_test(ten_times_the_shards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
