/* Tests the nodes' budgets for copies on ports of limited speed. The first stream holds the data to
 * copy, and the second one takes puts. All times are simulated. */
#define CLUSTER_NODES 10
#include "raft/links.h"
#include "tests/unit/server/cluster/server_moves_fixture.h"

enum { KIB = 1 << 10, MIB = 1 << 20, MBIT = 125000, AWAY = 2, PUT_EVERY = 8, LIVE_SHARDS = 12 };

static struct {
    unsigned nodes, lanes, lanes_away, old_shards, live_replicas;
    uint64_t port, old_bytes, copy_rate, seed_rate, replica_lag;
    bool long_logs; /* replicas then catch up from the leaders' logs, and otherwise by seeding */
} setup;
static struct load load;

static void tune_copies(struct settings *s, unsigned node)
{
    tune(s, node);
    s->lanes = max_u64(node == AWAY && setup.lanes_away != 0 ? setup.lanes_away : setup.lanes, 1);
    s->replace_after_s = setup.nodes > 3 ? 3 : 3600;
    s->copy_rate = setup.copy_rate;
    s->seed_rate = setup.seed_rate != 0 ? setup.seed_rate : s->seed_rate;
    s->replica_lag = setup.replica_lag != 0 ? setup.replica_lag : s->replica_lag;
    snprintf(s->limits, sizeof s->limits, "off");
    if (!setup.long_logs) {
        s->snapshot_bytes = 64 * KIB;
        s->trailing_bytes = 16 * KIB;
    }
}

static void open_streams(struct world *w, unsigned nodes)
{
    founders = setup.nodes = nodes;
    setup.old_shards = setup.old_shards != 0 ? setup.old_shards : 24;
    w->tune = tune_copies;
    world_open_hosts(w, nodes, nodes);
    create_numbered_stream(dial(w, 0), 0, setup.old_shards);
    create_shards(w, 0, "t", LIVE_SHARDS, setup.live_replicas != 0 ? setup.live_replicas : 3);
    run_ms(w, 3000);
    /* Each of three nodes receives every put, which thus takes 30% of its port. */
    load.bytes = (unsigned)(setup.port * 3 / 10 * PUT_EVERY / 1000);
    load.every_ms = PUT_EVERY;
    load.first_stream = 1;
}

/* A put is repeated if it is rejected, as when its shard's leadership is moving. */
static void store_old_data(struct world *w)
{
    uint64_t records = setup.old_bytes / setup.old_shards / (128ULL * KIB);
    const uint64_t deadline_ms = now_ms(w) + 200000;
    for (uint64_t i = 0; i < records * setup.old_shards;) {
        CHECK(now_ms(w) < deadline_ms);
        uint64_t group = cluster_map_at(await_controller(w)->map, 0)->shards[i / records].group;
        struct client *c = find_client(w, &load, group);
        const struct map_shard *s = cluster_map_shard_by_group(await_controller(w)->map, group);
        if (c != NULL && decode(client_await(c, send_put(c, s, 128 * KIB), 5000)).code == 0) {
            i++;
        } else {
            run_ms(w, 100);
        }
        forget_replies(c);
    }
    run_ms(w, 2000);
}

/* ---- measuring ---- */

struct totals {
    uint64_t sent, stored, discarded, by_latency, by_copy_rate, by_seed_rate;
};

static void add_totals(struct world *w, unsigned node, struct totals *t)
{
    const struct node *n = w->nodes[node].node;
    for (unsigned i = 0; n != NULL && i < n->shared.n_lanes; i++) {
        if (n->shared.lanes[i] == NULL || n->shared.lanes[i]->groups == NULL) {
            continue; /* the node is starting */
        }
        struct links_stats links;
        struct groups_stats groups;
        links_stats(groups_links(n->shared.lanes[i]->groups), &links);
        groups_stats(n->shared.lanes[i]->groups, &groups);
        t->sent += links.copy_bytes;
        t->by_latency += links.copy_limited_by_latency;
        t->by_copy_rate += links.copy_limited_by_copy_rate;
        t->by_seed_rate += links.copy_limited_by_seed_rate;
        t->stored += groups.seeded_bytes;
        t->discarded += groups.seed_discarded_bytes;
    }
}

static struct totals totals_of(struct world *w, unsigned node)
{
    struct totals t = {0};
    add_totals(w, node, &t);
    return t;
}

static struct totals all_totals(struct world *w)
{
    struct totals t = {0};
    for (unsigned i = 0; i < setup.nodes; i++) {
        add_totals(w, i, &t);
    }
    return t;
}

struct copy_result {
    uint64_t bytes_per_s;
    struct latency latency;
};

/* Measures from the first 1% of `bytes` until 90% have been sent. `puts` may be NULL. */
static struct copy_result measure_copy(struct world *w, struct load *puts, uint64_t bytes)
{
    const uint64_t before = all_totals(w).sent, deadline_ms = now_ms(w) + 200000;
    while (all_totals(w).sent - before < bytes / 100) {
        CHECK(now_ms(w) < deadline_ms);
        run_load(w, puts, 50);
    }
    take_latency(&load);
    const uint64_t begin_ms = now_ms(w), first = all_totals(w).sent;
    while (all_totals(w).sent - before < bytes / 10 * 9) {
        CHECK(now_ms(w) < deadline_ms);
        run_load(w, puts, 100);
    }
    struct copy_result r = {(all_totals(w).sent - first) * 1000 / (now_ms(w) - begin_ms),
                            take_latency(&load)};
    fprintf(stderr, "%.2f MiB/s for %.1f s, p50 %u ms, p99 %u ms\n", (double)r.bytes_per_s / MIB,
            (double)(now_ms(w) - begin_ms) / 1000, r.latency.p50_ms, r.latency.p99_ms);
    return r;
}

static void check_spare_rate(struct copy_result r, unsigned receivers)
{
    double share = (double)r.bytes_per_s / receivers / ((double)setup.port * 0.7);
    fprintf(stderr, "%.2f of the spare rate\n", share);
    CHECK(share >= 0.5);
}

static void check_goal(struct copy_result r, unsigned receivers)
{
    check_spare_rate(r, receivers);
    CHECK(r.latency.p50_ms <= 25 && r.latency.p99_ms <= 250);
}

/* ---- a repair: each of the three remaining nodes sends and receives ---- */

static void begin_repair(struct world *w, unsigned nodes)
{
    open_streams(w, nodes);
    store_old_data(w);
    limit_ports(w, setup.port);
    run_load(w, &load, 1500);
    lose_node(w);
}

static void check_repair(struct world *w, unsigned lanes, uint64_t mbit, unsigned seconds)
{
    setup.lanes = lanes;
    setup.port = mbit * MBIT;
    setup.old_bytes = setup.port * 2 * seconds;
    begin_repair(w, 4);
    check_goal(measure_copy(w, &load, setup.old_bytes * 3 / 4), 3);
    CHECK(all_totals(w).by_latency > 0 && all_totals(w).by_copy_rate == 0);
}

STORY(a_repair_at_10_mbit_with_one_lane)
{
    check_repair(w, 1, 10, 25);
}

STORY(a_repair_at_10_mbit_with_eight_lanes)
{
    check_repair(w, 8, 10, 25);
}

STORY(a_repair_at_100_mbit_with_one_lane)
{
    check_repair(w, 1, 100, 12);
}

STORY(a_repair_at_100_mbit_with_eight_lanes)
{
    check_repair(w, 8, 100, 12);
}

STORY(a_repair_from_the_logs)
{
    setup.long_logs = true;
    setup.old_shards = 48;
    check_repair(w, 2, 50, 12);
}

/* ---- a node returns: two sources fill its port ---- */

static void miss_old_data(struct world *w)
{
    open_streams(w, 3);
    node_down(w, AWAY, SIM_CRASH_KILL);
    run_ms(w, 8000); /* until the leaderships are balanced */
    store_old_data(w);
    limit_ports(w, setup.port);
}

/* Returns the node that leads the only shard with puts. */
static unsigned leader_of_puts(struct world *w)
{
    const struct controller *c = await_controller(w);
    return controller_shard_leader(c, cluster_map_at(c->map, 1)->shards[0].group) - 1;
}

/* The returning node is far away, so commits wait for the disk of the other source. */
STORY(a_source_that_only_follows_yields_to_the_puts)
{
    setup.old_bytes = 192ULL * MIB;
    miss_old_data(w);
    load.shards = 1;
    load.bytes = KIB;
    unsigned follower = 1 - leader_of_puts(w);
    const struct sim_disk disk = {.sync_ns = {1 * MS, 2 * MS}, .bytes_per_s = 10ULL * MIB};
    sim_host_set_disk(w->nodes[follower].host, &disk);
    sim_set_link(w->sim, w->nodes[1 - follower].host, w->nodes[AWAY].host, 0, 100 * MS);
    run_load(w, &load, 3000);
    node_up(w, AWAY);
    run_load(w, &load, 3000);
    take_latency(&load);
    uint64_t before = totals_of(w, follower).sent;
    run_load(w, &load, 6000);
    const struct totals t = totals_of(w, follower);
    const struct latency latency = take_latency(&load);
    fprintf(stderr, "%.2f MiB/s, p50 %u ms\n", (double)(t.sent - before) / 6 / MIB, latency.p50_ms);
    CHECK(t.by_latency == 1 && t.sent - before > 12ULL * MIB && latency.p50_ms <= 25);
}

/* The sources have no puts, and learn of the delay only from the receiver. */
STORY(idle_sources_yield_to_the_puts_of_their_receiver)
{
    setup.old_bytes = 144ULL * MIB;
    setup.live_replicas = 1;
    miss_old_data(w);
    const struct sim_disk disk = {.sync_ns = {1 * MS, 2 * MS}, .bytes_per_s = 10ULL * MIB};
    sim_host_set_disk(w->nodes[AWAY].host, &disk);
    node_up(w, AWAY);
    run_ms(w, 2000);
    const struct map_stream *live = cluster_map_at(await_controller(w)->map, 1);
    while (live->shards[load.first_shard].replicas[0].node != AWAY + 1) {
        load.first_shard++;
    }
    load.shards = 1;
    load.bytes = KIB;
    run_load(w, &load, 6000);
    const struct copy_result r = measure_copy(w, &load, setup.old_bytes - all_totals(w).sent);
    CHECK(r.bytes_per_s > 3ULL * MIB && r.latency.p50_ms <= 100); /* unpaced, it is 1,700 ms */
}

/* ---- latency that copies do not cause ---- */

static void begin_return(struct world *w, unsigned seconds)
{
    setup.lanes = 2;
    setup.port = 50ULL * MBIT;
    setup.old_bytes = setup.port / 2 * seconds;
    miss_old_data(w);
    run_load(w, &load, 500);
    node_up(w, AWAY);
    run_load(w, &load, 4000);
}

static void check_rest_of_copy(struct world *w)
{
    check_spare_rate(measure_copy(w, &load, setup.old_bytes - all_totals(w).sent), 1);
}

STORY(copies_continue_if_the_latency_rises_for_good)
{
    begin_return(w, 25);
    for (unsigned i = 0; i < 3; i++) {
        sim_set_link(w->sim, w->nodes[i].host, w->nodes[(i + 1) % 3].host, 0, 20 * MS);
    }
    check_rest_of_copy(w);
}

static void make_disks_erratic(struct world *w)
{
    const struct sim_disk erratic = {
        .sync_ns = {1 * MS, 4 * MS}, .slow_ppm = 50000, .slow_ns = {20 * MS, 120 * MS}};
    for (unsigned i = 0; i < setup.nodes; i++) {
        sim_host_set_disk(w->nodes[i].host, &erratic);
    }
}

STORY(copies_continue_if_the_disks_become_erratic)
{
    begin_return(w, 25);
    make_disks_erratic(w);
    check_rest_of_copy(w);
}

/* Each source has many receivers, and any of them may report a delay. */
STORY(a_large_cluster_repairs_with_erratic_disks)
{
    setup.port = 20ULL * MBIT;
    setup.old_shards = 300;
    setup.old_bytes = 300ULL * MIB;
    begin_repair(w, 10);
    make_disks_erratic(w);
    CHECK(measure_copy(w, &load, setup.old_bytes * 27 / 100).bytes_per_s > 9 * setup.port / 4);
}

STORY(copies_yield_to_puts_that_begin_later)
{
    setup.port = 50ULL * MBIT;
    setup.old_bytes = setup.port * 12;
    miss_old_data(w);
    run_ms(w, 3000); /* the puts have ended, and not merely paused */
    node_up(w, AWAY);
    run_ms(w, 3000);
    CHECK(all_totals(w).sent > 2 * setup.port && all_totals(w).by_latency == 0);
    run_load(w, &load, 4000);
    check_goal(measure_copy(w, &load, setup.old_bytes - all_totals(w).sent), 1);
}

/* ---- the operator's limits ---- */

/* Returns the bytes per second that the first node sends in the next ten seconds. */
static uint64_t measure_first_node(struct world *w, struct load *puts)
{
    uint64_t before = totals_of(w, 0).sent;
    run_load(w, puts, 10000);
    return (totals_of(w, 0).sent - before) / 10;
}

static void return_without_port_limits(struct world *w)
{
    setup.old_bytes = 72ULL * MIB;
    miss_old_data(w);
    load.bytes = 100;
    load.every_ms = 20;
    node_up(w, AWAY);
}

/* Each response waits for seconds, often on another lane than the one that requested it. */
STORY(copy_rate_limits_all_lanes_and_wastes_little)
{
    setup.lanes = 4;
    setup.lanes_away = 19;
    setup.old_shards = 96;
    setup.copy_rate = MIB;
    return_without_port_limits(w);
    run_ms(w, 3000);
    uint64_t rate = measure_first_node(w, NULL);
    CHECK(rate > MIB * 95 / 100 && rate < MIB * 102 / 100);
    struct totals t = all_totals(w);
    CHECK(t.by_copy_rate == 2 && t.by_latency == 0 && t.by_seed_rate == 0);
    run_ms(w, 45000);
    t = all_totals(w);
    CHECK(t.stored >= setup.old_bytes && t.discarded < t.stored / 100 && t.by_copy_rate == 0);
}

STORY(copy_rate_limits_catching_up_from_the_logs)
{
    setup.long_logs = true;
    setup.copy_rate = 2ULL * MIB;
    return_without_port_limits(w);
    run_load(w, &load, 3000);
    uint64_t rate = measure_first_node(w, &load);
    CHECK(rate > 2 * MIB * 95 / 100 && rate < 2 * MIB * 102 / 100 && all_totals(w).stored == 0);
}

/* The replica falls further behind, until it reaches the lag at which puts would wait for it. */
STORY(a_copy_rate_below_the_writes_does_not_delay_them)
{
    setup.long_logs = true;
    setup.copy_rate = MIB;
    setup.replica_lag = 4ULL * MIB;
    setup.old_shards = 1;
    open_streams(w, 3);
    node_down(w, AWAY, SIM_CRASH_KILL);
    run_ms(w, 8000);
    load.bytes = 64 * KIB;
    run_load(w, &load, 4000);
    node_up(w, AWAY);
    for (unsigned i = 0; i < 4; i++) {
        take_latency(&load);
        run_load(w, &load, 4000);
        CHECK(take_latency(&load).p99_ms < 100);
    }
    CHECK(all_totals(w).by_copy_rate == 2);
}

STORY(seed_rate_limits_each_lane_while_it_takes_puts)
{
    setup.lanes = 2;
    setup.seed_rate = MIB;
    return_without_port_limits(w);
    run_load(w, &load, 2000);
    uint64_t rate = measure_first_node(w, &load);
    CHECK(rate > 2 * MIB * 90 / 100 && rate < 2 * MIB * 102 / 100);
    CHECK(totals_of(w, 0).by_seed_rate == 2 && all_totals(w).stored < setup.old_bytes);
    run_ms(w, 2500);
    CHECK(all_totals(w).stored >= setup.old_bytes);
}

static void check_second_failure(struct world *w)
{
    setup.copy_rate = MIB;
    return_without_port_limits(w);
    run_ms(w, 3000);
    node_down(w, 0, SIM_CRASH_KILL);
    run_ms(w, 6000);
    load.first_stream = 0;
    run_load(w, &load, 2000);
    load.every_ms = 60000;
    run_load(w, &load, 1000);
    CHECK(load.latencies[LATENCY_MAX_MS] == 0);
    for (unsigned i = 0; i < PUTS_MAX; i++) {
        CHECK(load.puts[i].group == 0);
    }
}

STORY(no_limit_delays_seeding_for_a_stopped_shard)
{
    check_second_failure(w);
}

STORY(no_limit_delays_the_log_of_a_stopped_shard)
{
    setup.long_logs = true;
    check_second_failure(w);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_repair_at_10_mbit_with_one_lane),
        cmocka_unit_test(a_repair_at_10_mbit_with_eight_lanes),
        cmocka_unit_test(a_repair_at_100_mbit_with_one_lane),
        cmocka_unit_test(a_repair_at_100_mbit_with_eight_lanes),
        cmocka_unit_test(a_repair_from_the_logs),
        cmocka_unit_test(a_source_that_only_follows_yields_to_the_puts),
        cmocka_unit_test(idle_sources_yield_to_the_puts_of_their_receiver),
        cmocka_unit_test(copies_continue_if_the_latency_rises_for_good),
        cmocka_unit_test(copies_continue_if_the_disks_become_erratic),
        cmocka_unit_test(a_large_cluster_repairs_with_erratic_disks),
        cmocka_unit_test(copies_yield_to_puts_that_begin_later),
        cmocka_unit_test(copy_rate_limits_all_lanes_and_wastes_little),
        cmocka_unit_test(copy_rate_limits_catching_up_from_the_logs),
        cmocka_unit_test(a_copy_rate_below_the_writes_does_not_delay_them),
        cmocka_unit_test(seed_rate_limits_each_lane_while_it_takes_puts),
        cmocka_unit_test(no_limit_delays_seeding_for_a_stopped_shard),
        cmocka_unit_test(no_limit_delays_the_log_of_a_stopped_shard),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
