/* Tests replicas that lag under full load. They catch up from the log, and puts wait for a replica
 * that is only moderately slow. Other replicas catch up from snapshots while the load continues. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/health/health.h"

enum { DEPTH = 32, RECORD = 16000, LAG = 2 << 20 };

static void small_memory(struct settings *s, unsigned node)
{
    (void)node;
    s->in_flight = 128 << 10;
    s->snapshot_bytes = 256 << 10;
    s->trailing_bytes = 128 << 10;
    s->replica_lag = LAG;
    s->memory = 256 << 20;
    /* small flushes, so that the sync time determines a disk's throughput */
    s->flush_max = 64 << 10;
}

static void set_sync(struct world *w, unsigned node, uint64_t ms)
{
    sim_host_set_disk(w->nodes[node].host, &(struct sim_disk){.sync_ns = {ms * MS, ms * MS},
                                                              .write_ns = {10000, 50000},
                                                              .read_ns = {10000, 50000}});
}

struct put_load {
    struct client *c;
    uint64_t acked, refused, longest_ms, last_ms;
    unsigned open;
};

static void discard_replies(struct client *c)
{
    for (unsigned i = 0; i < c->n_got; i++) {
        free(c->got[i].message);
    }
    c->n_got = 0;
}

/* Keeps DEPTH single-record batches in flight for `ms`. Returns how many were acknowledged in that
 * time. */
static uint64_t load_for(struct put_load *l, uint64_t ms)
{
    struct world *w = l->c->w;
    uint64_t before = l->acked;
    l->last_ms = now_ms(w);
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 1)) {
        for (unsigned i = 0; i < l->c->n_got; i++) {
            int code = decode(&l->c->got[i]).code;
            l->acked += code == 0;
            l->refused += code != 0;
            l->open--;
            l->longest_ms = max_u64(l->longest_ms, now_ms(w) - l->last_ms);
            l->last_ms = now_ms(w);
        }
        discard_replies(l->c);
        for (; l->open < DEPTH; l->open++) {
            put_send(l->c, NULL, 0, 1, RECORD);
        }
    }
    return l->acked - before;
}

static struct groups_stats stats_of(struct world *w, unsigned node)
{
    struct groups_stats s;
    groups_stats(shard_on(w, node)->lane->groups, &s);
    return s;
}

/* Starts three nodes with 5 ms syncs and puts load on the leader. Sets *follower to another
 * node. */
static struct put_load start_load(struct world *w, unsigned *follower)
{
    w->tune = small_memory;
    world_open(w, 3);
    for (unsigned i = 0; i < 3; i++) {
        set_sync(w, i, 5);
    }
    create_stream(w, 0, "orders", 3);
    unsigned l = leader(w);
    *follower = (l + 1) % 3;
    struct put_load load = {.c = dial(w, l)};
    discard_replies(load.c);
    load_for(&load, 1000);
    CHECK(load.acked > 100);
    return load;
}

/* Returns how many acknowledged records a node is missing. */
static uint64_t missing_records(struct world *w, const struct put_load *l, unsigned node)
{
    uint64_t has = shard_on(w, node)->state.next;
    return has < l->acked ? l->acked - has : 0;
}

/* Returns the number of under-replicated shards according to the controller's leader. */
static uint64_t under_replicated(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        struct controller_stats s = {0};
        if (w->nodes[i].node != NULL) {
            controller_stats(w->nodes[i].node->controller, &s);
        }
        if (s.is_leader) {
            struct health_stats health;
            health_get_stats(w->nodes[i].node->controller, &health);
            return health.under_replicated;
        }
    }
    CHECK(!"the controller has a leader");
    return 0;
}

STORY(a_short_pause_costs_no_snapshot)
{
    unsigned f;
    struct put_load l = start_load(w, &f);
    for (unsigned i = 0; i < 5; i++) {
        set_sync(w, f, 150);
        load_for(&l, 150);
        set_sync(w, f, 5);
        load_for(&l, 1000);
    }
    CHECK(missing_records(w, &l, f) * RECORD < LAG);
    run_ms(w, 500);
    CHECK(missing_records(w, &l, f) == 0);
    CHECK(stats_of(w, f).installs == 0 && stats_of(w, f).seeded_bytes == 0 && l.refused == 0);
}

/* When a follower's disk has about two thirds of the others' throughput, puts slow down to its
 * pace. */
STORY(puts_go_at_the_pace_of_the_slowest)
{
    unsigned f;
    struct put_load l = start_load(w, &f);
    uint64_t quick = load_for(&l, 3000);
    sim_host_set_disk(w->nodes[f].host, &(struct sim_disk){.sync_ns = {9 * MS, 9 * MS},
                                                           .write_ns = {10000, 50000},
                                                           .read_ns = {10000, 50000}});
    load_for(&l, 15000);
    uint64_t slowed = load_for(&l, 3000);
    CHECK(missing_records(w, &l, f) * RECORD < LAG + LAG / 2);
    CHECK(stats_of(w, f).installs == 0 && stats_of(w, leader(w)).given_up == 0 && l.refused == 0);
    CHECK(slowed > quick / 2 && slowed < quick);
}

/* A follower with a tenth of the throughput slows puts for only a few seconds. When its disk is
 * fast again, it catches up under load. */
STORY(a_slow_disk_slows_the_others_for_seconds_only)
{
    unsigned f;
    struct put_load l = start_load(w, &f);
    uint64_t quick = load_for(&l, 3000);
    set_sync(w, f, 200);
    load_for(&l, 20000);
    uint64_t after = load_for(&l, 3000);
    CHECK(stats_of(w, leader(w)).given_up == 1 && l.refused == 0);
    CHECK(after > quick - quick / 8);
    set_sync(w, f, 5);
    unsigned waited = 0;
    while (missing_records(w, &l, f) * RECORD > LAG && waited++ < 100) {
        load_for(&l, 1000);
    }
    CHECK(waited < 100);
}

/* A follower whose disk hangs delays puts by about a second. */
STORY(a_disk_that_hangs_stops_nobody)
{
    unsigned f;
    struct put_load l = start_load(w, &f);
    set_sync(w, f, 60000);
    l.longest_ms = 0;
    load_for(&l, 10000);
    CHECK(l.longest_ms < 1500 && l.refused == 0);
    CHECK(stats_of(w, leader(w)).given_up == 1);
}

/* A node that was down catches up while the shard is written at full speed. */
STORY(a_node_comes_back_under_full_load)
{
    unsigned f;
    struct put_load l = start_load(w, &f);
    node_down(w, f, SIM_CRASH_KILL);
    load_for(&l, 10000);
    node_up(w, f);
    load_for(&l, 3000);
    struct groups_stats s = stats_of(w, leader(w)); /* the replica is running but still lags */
    CHECK(under_replicated(w) == 1 && s.behind == 1 && s.lacks_bytes > 4 * LAG);
    unsigned waited = 0;
    while ((shard_on(w, f) == NULL || missing_records(w, &l, f) * RECORD > LAG) && waited++ < 60) {
        load_for(&l, 1000);
    }
    CHECK(waited < 60 && l.refused == 0);
    run_ms(w, 1000);
    s = stats_of(w, leader(w));
    CHECK(under_replicated(w) == 0 && s.behind == 0 && s.lacks_bytes == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_short_pause_costs_no_snapshot),
        cmocka_unit_test(puts_go_at_the_pace_of_the_slowest),
        cmocka_unit_test(a_slow_disk_slows_the_others_for_seconds_only),
        cmocka_unit_test(a_disk_that_hangs_stops_nobody),
        cmocka_unit_test(a_node_comes_back_under_full_load)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
