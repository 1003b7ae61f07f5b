/* Tests disks that the cluster's own records have filled. Records can still be read, deleted and
 * expired, which frees space again. Nodes start and run with no free bytes. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { CAPACITY = 40 << 20, RESERVE = 8 << 20, HOUR_MS = 3600000 };

static void tune_small(struct settings *s, unsigned node)
{
    (void)node;
    s->disk_reserve = RESERVE;
    s->segment_max = 4 << 20;
}

static void set_disk(struct world *w, unsigned node, uint64_t capacity, uint64_t denied)
{
    sim_host_set_disk(w->nodes[node].host, &(struct sim_disk){.sync_ns = {100000, 200000},
                                                              .write_ns = {10000, 50000},
                                                              .read_ns = {10000, 50000},
                                                              .capacity = capacity,
                                                              .denied = denied});
}

static void set_disks(struct world *w, uint64_t capacity, uint64_t denied)
{
    for (unsigned i = 0; i < w->first; i++) {
        set_disk(w, i, capacity, denied);
    }
}

/* Shrinks the node's disk so that only `left` bytes are free, as if another program had filled
 * it. */
static void leave_free_bytes(struct world *w, unsigned node, uint64_t left)
{
    uint64_t free_bytes;
    set_disk(w, node, CAPACITY, 0);
    CHECK(env_disk_free(w->nodes[node].node->shared.env, "data", &free_bytes) == 0);
    set_disk(w, node, CAPACITY - free_bytes + left, 0);
}

static void open_small(struct world *w, unsigned nodes)
{
    w->tune = tune_small;
    world_open(w, nodes);
    set_disks(w, CAPACITY, 0);
    create_stream(w, 0, "orders", nodes);
    run_ms(w, 5000); /* let the nodes allocate their reserve */
}

/* Puts 100 kB records until one is refused for lack of space. Returns the number of puts before
 * that. */
static unsigned fill_disks(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    for (unsigned n = 0;; n++) {
        struct answer a = decode(client_await(c, put_send(c, NULL, 0, 1, 100000), 5000));
        if (a.code == SLUICE_E_NO_SPACE) {
            return n;
        }
        if (a.code != 0 || c->n_got > GOT_MAX - 8) {
            c = dial(w, await_leader(w, NO_NODE));
        }
        CHECK(n < 600);
    }
}

static int put_code(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    return put(c, NULL, 0, 1).code;
}

/* Retries a put until one is accepted. Returns false if that takes longer than `ms`. */
static bool takes_records_within(struct world *w, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 500)) {
        if (put_code(w) == 0) {
            return true;
        }
    }
    return false;
}

static void advance_clocks(struct world *w, int64_t ms)
{
    for (unsigned i = 0; i < w->first; i++) {
        sim_host_set_clock(w->nodes[i].host, ms, 0);
    }
}

static bool all_up(const struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        if (!sim_process_up(w->nodes[i].host)) {
            fprintf(stderr, "node %u ended: %s\n", i + 1, w->nodes[i].why);
            return false;
        }
    }
    return true;
}

static int update_retention(struct world *w, const char *name, uint32_t hours)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)(uintptr_t)name;
    m.retention_hours = hours;
    struct client *c = dial(w, 0);
    return decode(client_await(c, client_send(c, FRAME_STREAM_UPDATE, &m, NULL, 0), 30000)).code;
}

static int delete_stream(struct world *w, const char *name)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)name;
    struct client *c = dial(w, 0);
    return decode(client_await(c, client_send(c, FRAME_STREAM_DELETE, &m, NULL, 0), 30000)).code;
}

/* With all disks full, records stay readable across leader changes and restarts, and settings can
 * be changed. Expiry frees space. */
STORY(expired_records_make_room)
{
    open_small(w, 3);
    CHECK(fill_disks(w) > 100);
    run_ms(w, 20000);
    CHECK(all_up(w) && put_code(w) == SLUICE_E_NO_SPACE);
    for (unsigned i = 0; i < 3; i++) {
        struct client *c = dial(w, await_leader(w, NO_NODE));
        CHECK(fetch(c, 0, 0).code == 0);
        node_down(w, leader(w), SIM_CRASH_KILL);
        run_ms(w, 3000);
        for (unsigned k = 0; k < 3; k++) {
            if (!sim_process_up(w->nodes[k].host)) {
                node_up(w, k);
            }
        }
        run_ms(w, 8000);
    }
    CHECK(update_retention(w, "orders", 25) == 0);
    advance_clocks(w, 26 * HOUR_MS);
    CHECK(takes_records_within(w, 120000) && all_up(w));
    CHECK(fill_disks(w) > 100); /* a lot of space was freed */
}

/* Deleting a stream frees space for the other streams. */
STORY(a_deleted_stream_makes_room)
{
    open_small(w, 3);
    CHECK(fill_disks(w) > 100);
    run_ms(w, 5000);
    create_stream(w, 0, "new", 3); /* small metadata changes still succeed */
    CHECK(put_code(w) == SLUICE_E_NO_SPACE);
    CHECK(delete_stream(w, "orders") == 0);
    CHECK(takes_records_within(w, 120000) && all_up(w));
}

/* Nodes restart even if other programs have used every free byte, and expiry frees space. */
STORY(with_no_byte_free)
{
    open_small(w, 3);
    CHECK(fill_disks(w) > 100);
    for (unsigned i = 0; i < 3; i++) {
        leave_free_bytes(w, i, 0);
    }
    run_ms(w, 10000);
    CHECK(all_up(w));
    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < 3; i++) {
            node_down(w, i, round == 1 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
        }
        for (unsigned i = 0; i < 3; i++) {
            node_up(w, i);
        }
        run_ms(w, 10000);
        CHECK(all_up(w));
        struct client *c = dial(w, await_leader(w, NO_NODE));
        CHECK(fetch(c, 0, 0).code == 0);
    }
    CHECK(put_code(w) == SLUICE_E_NO_SPACE);
    advance_clocks(w, 26 * HOUR_MS);
    CHECK(takes_records_within(w, 120000) && all_up(w));
}

/* With no free bytes a stream can still be deleted, including its audit log entry. Creating a
 * stream is refused. */
STORY(deletion_with_no_byte_free)
{
    open_small(w, 3);
    CHECK(fill_disks(w) > 100);
    for (unsigned i = 0; i < 3; i++) {
        leave_free_bytes(w, i, 0);
    }
    run_ms(w, 5000);
    CHECK(update_retention(w, "orders", 48) == 0);
    run_ms(w, 2000);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t) "new";
    m.shards = 1;
    struct client *c = dial(w, 0);
    CHECK(decode(client_await(c, client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0), 20000)).code ==
          SLUICE_E_NO_SPACE);
    CHECK(delete_stream(w, "orders") == 0 && all_up(w));
    for (unsigned i = 0; i < 3; i++) {
        set_disk(w, i, CAPACITY, 0);
    }
    run_ms(w, 30000);
    create_stream(w, 0, "next", 3);
    CHECK(takes_records_within(w, 60000) && all_up(w));
}

/* A single node, whose replicas must write before they lead, also restarts with no free bytes. It
 * trims nothing in the first minutes after a clock step. */
STORY(alone_with_no_byte_free)
{
    open_small(w, 1);
    CHECK(fill_disks(w) > 100);
    leave_free_bytes(w, 0, 0);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 0);
    run_ms(w, 5000);
    CHECK(all_up(w));
    CHECK(fetch(dial(w, await_leader(w, NO_NODE)), 0, 0).code == 0);
    advance_clocks(w, 26 * HOUR_MS);
    CHECK(takes_records_within(w, 600000) && all_up(w));
}

/* With a quota or a copy-on-write file system, a disk reports free space that it cannot provide.
 * Puts are refused as on any full disk, and no node exits. */
STORY(reported_free_space_is_denied)
{
    open_small(w, 3);
    set_disks(w, CAPACITY, 14 << 20);
    CHECK(fill_disks(w) > 50);
    run_ms(w, 20000);
    CHECK(all_up(w));
    CHECK(fetch(dial(w, await_leader(w, NO_NODE)), 0, 0).code == 0);
    advance_clocks(w, 26 * HOUR_MS);
    CHECK(takes_records_within(w, 120000) && all_up(w));
}

/* ---- several streams in the same segments, some of them deleted ---- */

enum { SHARED_MAX = 5, SHARED_CAPACITY = 81 << 20, SHARED_RESERVE = 4 << 20 };

/* Uses large segments with a reserve of a quarter segment, the default ratio. */
static void large_segments(struct settings *s, unsigned node)
{
    (void)node;
    s->disk_reserve = SHARED_RESERVE;
    s->segment_first = s->segment_max = 16 << 20;
}

/* Fills the disks with `streams` interleaved streams and deletes the first `deleted`. The last
 * stream must accept puts again and still have all its records. */
static void shared_disks(struct world *w, unsigned nodes, unsigned streams, unsigned deleted)
{
    static const char *const names[SHARED_MAX] = {"amber", "birch", "cedar", "dune", "ember"};
    uint8_t ids[SHARED_MAX][16];
    uint64_t groups[SHARED_MAX], taken[SHARED_MAX] = {0};
    w->tune = large_segments;
    world_open(w, nodes);
    set_disks(w, SHARED_CAPACITY, 0);
    for (unsigned i = 0; i < streams; i++) {
        create_stream(w, 0, names[i], nodes);
        memcpy(ids[i], w->stream_id, sizeof ids[i]);
        groups[i] = w->group;
    }
    run_ms(w, 5000);
    for (unsigned i = 0, full = 0; full < streams; i = (i + 1) % streams) {
        memcpy(w->stream_id, ids[i], sizeof ids[i]);
        w->group = groups[i];
        struct client *c = dial(w, await_leader(w, NO_NODE));
        int code = decode(client_await(c, put_send(c, NULL, 0, 1, 500000), 5000)).code;
        full = code == SLUICE_E_NO_SPACE ? full + 1 : 0;
        taken[i] += code == 0;
        env_conn_close(&c->conn);
    }
    run_ms(w, 20000);
    CHECK(put_code(w) == SLUICE_E_NO_SPACE);
    for (unsigned i = 0; i < deleted; i++) {
        CHECK(delete_stream(w, names[i]) == 0);
    }
    memcpy(w->stream_id, ids[streams - 1], sizeof w->stream_id);
    w->group = groups[streams - 1];
    CHECK(takes_records_within(w, 120000) && all_up(w));
    run_ms(w, 60000);
    CHECK(fill_disks(w) > 50);
    for (uint64_t at = 0; at < taken[streams - 1];) {
        struct answer a = fetch(dial(w, await_leader(w, NO_NODE)), at, 0);
        CHECK(a.code == 0 && a.first == 0 && a.next > at);
        at = a.next;
    }
}

STORY(three_of_five_streams_deleted)
{
    shared_disks(w, 1, 5, 3);
}
STORY(one_of_three_streams_deleted)
{
    shared_disks(w, 3, 3, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(expired_records_make_room),
                                       cmocka_unit_test(a_deleted_stream_makes_room),
                                       cmocka_unit_test(with_no_byte_free),
                                       cmocka_unit_test(deletion_with_no_byte_free),
                                       cmocka_unit_test(alone_with_no_byte_free),
                                       cmocka_unit_test(reported_free_space_is_denied),
                                       cmocka_unit_test(three_of_five_streams_deleted),
                                       cmocka_unit_test(one_of_three_streams_deleted)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
