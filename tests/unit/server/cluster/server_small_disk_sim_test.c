/* Tests a node whose disk is too small for the copies that it is given, or is filled by another
 * program. Copies stay out of its reserve, a copy that cannot fit is not repeated, and a node that
 * can write nothing still removes replicas. SEEDS=n runs n seeds of each case. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

#include "tests/unit/storage/journal_walk.h"

enum { RESERVE = 4 * MIB, SMALL = 3 /* the node with the small disk */, MINUTE_MS = 60000 };

static struct {
    unsigned lanes, founders;
    uint64_t log_bytes; /* between two snapshots of a shard */
    bool without_holes;
} disks = {.lanes = 1, .founders = 3, .log_bytes = 256 << 10};

static void tune_small(struct settings *s, unsigned node)
{
    s->join = node >= disks.founders;
    s->lanes = node == SMALL ? disks.lanes : 1;
    s->disk_reserve = RESERVE;
    s->snapshot_bytes = s->trailing_bytes = disks.log_bytes;
    s->segment_max = MIB;
}

static void set_small_disk(struct world *w, uint64_t capacity, uint64_t sync_ms)
{
    sim_host_set_disk(w->nodes[SMALL].host,
                      &(struct sim_disk){.sync_ns = {sync_ms * MS, sync_ms * MS + 100000},
                                         .write_ns = {10000, 50000},
                                         .read_ns = {10000, 50000},
                                         .capacity = capacity,
                                         .no_holes = disks.without_holes});
}

static uint64_t used_bytes(struct world *w)
{
    return sim_disk_used(w->nodes[SMALL].host);
}

/* Returns true if the node accepts records, and has the controller's map. */
static bool is_working(struct world *w)
{
    char reason[ERR_MAX];
    uint64_t version = await_controller(w)->map->version;
    struct node *n = w->nodes[SMALL].node;
    return n != NULL && node_ready(n, reason) && !node_disk_full(n) && n->map->version == version;
}

static void open_three_nodes(struct world *w)
{
    setup.tune = tune_small;
    setup.no_rebalance = true;
    open_cluster(w, 3);
}

static void add_small_node(struct world *w)
{
    node_up(w, SMALL);
    w->first = SMALL + 1;
    AWAIT(w, 30, is_working(w));
    run_ms(w, 8000); /* its lanes fill their reserve files */
}

/* The controller keeps its leader, whose counters the cases read. */
static void lose_founder(struct world *w)
{
    node_down(w, find_controller(w) == 2 ? 1 : 2, SIM_CRASH_KILL);
}

/* Runs the world, and checks that the small disk keeps its reserve. */
static void watch_reserve(struct world *w, uint64_t capacity, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 5)) {
        CHECK(used_bytes(w) + RESERVE <= capacity && !node_disk_full(w->nodes[SMALL].node));
    }
}

/* ---- copies that do not fit ---- */

/* At feature level 14, the planner cannot cancel a copy that has no other target. The disk shrinks
 * after the copies have started, and is slow, so that all lanes have writes pending. */
static void repair_without_planner(struct world *w)
{
    setup.level = 14;
    open_three_nodes(w);
    fill_shards(w, 8, 24);
    add_small_node(w);
    sim_host_set_port_rate(w->nodes[SMALL].host, 256 << 10);
    lose_founder(w);
    AWAIT(w, 30, replicas_on(w, SMALL) == 8);
    uint64_t capacity = used_bytes(w) + RESERVE + 8 * MIB;
    set_small_disk(w, capacity, 100);
    run_ms(w, 2000);
    sim_host_set_port_rate(w->nodes[SMALL].host, 0);
    watch_reserve(w, capacity, 30000);
    CHECK(used_bytes(w) + 2 * RESERVE > capacity && !is_whole(w));
    put_records(w, 0, 1, 100);
    AWAIT(w, 5, is_working(w));

    set_small_disk(w, 4 * capacity, 0);
    AWAIT(w, 60, is_whole(w));
}

SEEDED(seeding_leaves_the_reserve)
{
    repair_without_planner(w);
}

SEEDED(seeding_on_eight_lanes_leaves_the_reserve)
{
    disks.lanes = 8;
    repair_without_planner(w);
}

SEEDED(the_logs_of_joining_replicas_leave_the_reserve)
{
    disks.lanes = 8;
    disks.log_bytes = 16 * MIB;
    repair_without_planner(w);
}

/* A shard's reported size omits the journal's headers, which are larger than these batches. */
static void put_tiny_batches(struct world *w, unsigned n)
{
    enum { WINDOW = 250 };
    struct client *c = dial(w, leader_of(w, 0));
    for (unsigned i = 0; i < n; i += WINDOW) {
        for (unsigned k = 0; k < WINDOW; k++) {
            put_send(c, NULL, 0, 1, 1);
        }
        CHECK(decode(client_await(c, c->correlation, 5000)).code == 0);
        while (c->n_got > 0) {
            free(c->got[--c->n_got].message);
        }
    }
    run_ms(w, 3000);
}

SEEDED(an_underestimated_copy_is_given_up_until_there_is_space)
{
    open_three_nodes(w);
    fill_shards(w, 1, 0);
    put_tiny_batches(w, 40000);
    add_small_node(w);
    uint64_t reported = actual_group(await_controller(w), w->group)->bytes;
    uint64_t capacity = used_bytes(w) + RESERVE + reported * 3 / 2;
    set_small_disk(w, capacity, 0);
    lose_founder(w);
    watch_reserve(w, capacity, 20 * MINUTE_MS);
    CHECK(moves_now(w).started == 1 && moves_now(w).cancelled == 1 && moves_now(w).blocked == 1);
    CHECK(has_note(w, "no suitable node has enough free space") && is_working(w));

    set_small_disk(w, capacity + 4 * reported, 0);
    AWAIT(w, 60, is_whole(w));
}

/* ---- a disk without a free byte ---- */

static void delete_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)name;
    request(w, FRAME_STREAM_DELETE, &m);
}

/* Gives the small node a replica of the streams "s" and "kept". The latter is the current one. */
static void open_with_two_streams(struct world *w)
{
    setup.replace_after_s = setup.replace_after_s != 0 ? setup.replace_after_s : 3600;
    open_three_nodes(w);
    add_small_node(w);
    set_small_disk(w, 0, 0);
    create_shards(w, 0, "s", 2, 4);
    run_ms(w, 500);
    for (unsigned i = 0; i < 2; i++) {
        put_records(w, i, 64, RECORD_BYTES);
    }
    create_shards(w, 0, "kept", 1, 4);
    run_ms(w, 500);
    put_records(w, 0, 4, RECORD_BYTES);
    run_ms(w, 3000);
}

/* Another program takes every byte, also those that the node releases, until the node has fallen
 * behind the controller's log. `records` arrive before the node notices. */
static void exhaust_disk(struct world *w, unsigned records)
{
    set_small_disk(w, 1, 200);
    put_records(w, 0, records, RECORD_BYTES);
    for (unsigned hours = 25; !actual_node(await_controller(w), SMALL + 1)->stalled; hours++) {
        CHECK(hours < 500);
        Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
        m.name = (char *)"kept";
        m.retention_hours = hours;
        request(w, FRAME_STREAM_UPDATE, &m);
        run_ms(w, 1000);
    }
    run_ms(w, 20000);
    set_small_disk(w, used_bytes(w), 0);
    run_ms(w, 10000);
    CHECK(!is_working(w));
}

static void check_recovers(struct world *w)
{
    AWAIT(w, 60, is_working(w));
    put_records(w, 0, 1, 100);
    CHECK(await_agreement(w, 20000) && shard_on(w, SMALL) != NULL);
    struct client *c = dial(w, SMALL);
    AWAIT(w, 5, fetch(c, 0, 0).code != SLUICE_E_STALE); /* the lanes return one by one */
    for (uint64_t offset = 0; offset < shard_on(w, SMALL)->state.next;) {
        struct answer a = fetch(c, offset, 0);
        CHECK(a.code == 0 && a.next > offset);
        offset = a.next;
    }
}

static void delete_on_exhausted_disk(struct world *w, unsigned pending_records)
{
    open_with_two_streams(w);
    exhaust_disk(w, pending_records);
    delete_stream(w, "s");
    check_recovers(w);
}

SEEDED(a_deletion_relieves_a_node_that_cannot_write)
{
    delete_on_exhausted_disk(w, 0);
}

SEEDED(a_deletion_relieves_a_node_with_eight_lanes)
{
    disks.lanes = 8;
    delete_on_exhausted_disk(w, 0);
}

SEEDED(a_deletion_relieves_a_file_system_without_holes)
{
    disks.without_holes = true;
    delete_on_exhausted_disk(w, 0);
}

SEEDED(a_deletion_relieves_a_node_whose_pending_writes_exceed_its_reserve_file)
{
    delete_on_exhausted_disk(w, 16);
}

SEEDED(a_deletion_relieves_a_node_that_has_restarted)
{
    open_with_two_streams(w);
    exhaust_disk(w, 16);
    node_down(w, SMALL, SIM_CRASH_POWER);
    node_up(w, SMALL);
    run_ms(w, 20000);
    delete_stream(w, "s");
    check_recovers(w);
}

/* The node has released the batches of replicas whose removal it has not recorded. */
SEEDED(a_crash_after_the_first_holes_is_harmless)
{
    open_with_two_streams(w);
    exhaust_disk(w, 16);
    uint64_t capacity = used_bytes(w);
    delete_stream(w, "s");
    for (uint64_t end = now_ms(w) + MINUTE_MS; used_bytes(w) + MIB / 2 > capacity; run_ms(w, 1)) {
        CHECK(now_ms(w) < end);
    }
    node_down(w, SMALL, SIM_CRASH_POWER);
    node_up(w, SMALL);
    check_recovers(w);
}

SEEDED(repairing_a_damaged_log_leaves_space_for_the_map)
{
    disks.log_bytes = 16 * MIB;
    open_with_two_streams(w);
    put_records(w, 0, 16, RECORD_BYTES);
    run_ms(w, 3000);
    node_down(w, SMALL, SIM_CRASH_POWER);
    struct walk_hit hit = {JOURNAL_ENTRY, w->group, 6, 20};
    CHECK(journal_walk(w->nodes[SMALL].host, "data/lane-0", walk_flip, &hit) > 8);
    set_small_disk(w, used_bytes(w), 0);
    node_up(w, SMALL);
    run_ms(w, 20000);
    create_shards(w, 0, "later", 1, 1);
    run_ms(w, 2000);
    CHECK(cluster_map_stream_by_id(w->nodes[SMALL].node->map, w->stream_id) != NULL);
}

/* A voter may use half of the reserve. */
SEEDED(catching_up_on_eight_lanes_leaves_space_for_the_map)
{
    disks.lanes = 8;
    setup.replace_after_s = 3600;
    open_three_nodes(w);
    add_small_node(w);
    create_shards(w, 0, "s", 8, 4);
    node_down(w, SMALL, SIM_CRASH_KILL);
    for (unsigned i = 0; i < 8; i++) {
        put_records(w, i, 24, RECORD_BYTES);
    }
    uint64_t capacity = used_bytes(w) + RESERVE + 6 * MIB;
    set_small_disk(w, capacity, 100);
    node_up(w, SMALL);
    for (uint64_t end = now_ms(w) + 30000; now_ms(w) < end; run_ms(w, 5)) {
        CHECK(used_bytes(w) + RESERVE / 8 <= capacity);
    }
    CHECK(used_bytes(w) + RESERVE > capacity);
    set_small_disk(w, 4 * capacity, 0);
    check_recovers(w);
}

SEEDED(a_repair_is_taken_back_from_a_node_that_cannot_write)
{
    open_three_nodes(w);
    fill_shards(w, 1, 128);
    add_small_node(w);
    sim_host_set_port_rate(w->nodes[SMALL].host, 4 * MIB);
    lose_founder(w);
    AWAIT(w, 30, used_bytes(w) > 10 * MIB);
    set_small_disk(w, 1, 0);
    AWAIT(w, 30, journal_spent(w->nodes[SMALL].node->shared.lanes[0]->journal));
    set_small_disk(w, used_bytes(w), 0);
    AWAIT(w, 60, replicas_on(w, SMALL) == 0 && is_working(w));
    run_ms(w, 30000);
    CHECK(used_bytes(w) < 4 * MIB && moves_now(w).blocked == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(seeding_leaves_the_reserve),
        cmocka_unit_test(seeding_on_eight_lanes_leaves_the_reserve),
        cmocka_unit_test(the_logs_of_joining_replicas_leave_the_reserve),
        cmocka_unit_test(an_underestimated_copy_is_given_up_until_there_is_space),
        cmocka_unit_test(a_deletion_relieves_a_node_that_cannot_write),
        cmocka_unit_test(a_deletion_relieves_a_node_with_eight_lanes),
        cmocka_unit_test(a_deletion_relieves_a_file_system_without_holes),
        cmocka_unit_test(a_deletion_relieves_a_node_whose_pending_writes_exceed_its_reserve_file),
        cmocka_unit_test(a_deletion_relieves_a_node_that_has_restarted),
        cmocka_unit_test(a_crash_after_the_first_holes_is_harmless),
        cmocka_unit_test(repairing_a_damaged_log_leaves_space_for_the_map),
        cmocka_unit_test(catching_up_on_eight_lanes_leaves_space_for_the_map),
        cmocka_unit_test(a_repair_is_taken_back_from_a_node_that_cannot_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
