/* A node whose disk is slow or full, but works, leads nothing for long: its shards and the controller go to better disks, and stay there while it is so. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

static void set_sync(struct world *w, unsigned node, uint64_t from_ms, uint64_t to_ms)
{
    sim_host_set_disk(w->nodes[node].host, &(struct sim_disk){.sync_ns = {from_ms * MS, to_ms * MS}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}});
}

/* One record after another for so long, by whoever leads; returns how many were acknowledged. */
static unsigned put_for(struct world *w, uint64_t ms)
{
    unsigned acked = 0;
    struct client *c = NULL;
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end;) {
        if (c == NULL || c->ended || c->n_got > GOT_MAX - 8) {
            c = dial(w, await_leader(w, NO_NODE));
        }
        struct answer a = decode(client_await(c, put_send(c, NULL, 0, 1, 50), 5000));
        acked += a.code == 0;
        if (a.code != 0) {
            c = NULL;
        }
    }
    return acked;
}

static unsigned controller_on(struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        if (w->nodes[i].node != NULL && controller_leader_node(w->nodes[i].node->controller) == i + 1) {
            return i;
        }
    }
    return NO_NODE;
}

STORY(leadership_leaves_a_slow_disk)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    put_for(w, 1000);
    unsigned slow = leader(w);
    set_sync(w, slow, 200, 200);
    unsigned waited = 0;
    while (leader(w) == slow && waited++ < 10) {
        put_for(w, 1000);
    }
    CHECK(waited < 10);
    /* The others' disks set the pace again, for as long as it is slow, and it is not given back meanwhile. */
    for (unsigned i = 0; i < 30; i++) {
        CHECK(put_for(w, 1000) > 50);
        CHECK(leader(w) != slow && controller_on(w) != slow);
    }
    /* When it is quick again leaderships may come back; all are led, whoever has them. */
    set_sync(w, slow, 1, 2);
    put_for(w, 60000);
    CHECK(put_for(w, 1000) > 50);
}

/* When all disks are slow, as on one machine that is overloaded, handing over would only cost time. */
STORY(nothing_moves_when_all_are_slow)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    put_for(w, 1000);
    for (unsigned i = 0; i < 3; i++) {
        set_sync(w, i, 150, 250);
    }
    unsigned before = leader(w);
    for (unsigned i = 0; i < 20; i++) {
        put_for(w, 1000);
        CHECK(leader(w) == before);
    }
}

static void done(void *arg, int status) { *(int *)arg = status; }

static int handed = -1;

static void hand_over_now(void *arg)
{
    struct world *w = arg;
    CHECK(group_transfer(shard_on(w, leader(w))->group, 0, done, &handed) == 0);
}

/* What the leader has not yet on its own disk does not hold up the hand-over: the other one has it. */
STORY(a_hand_over_does_not_wait_for_the_slow_disk)
{
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    unsigned slow = leader(w);
    struct client *c = dial(w, slow);
    CHECK(put(c, NULL, 0, 1).code == 0);
    set_sync(w, slow, 1000, 1000);
    put_send(c, NULL, 0, 1, 50);
    run_ms(w, 20);
    sim_call(shard_on(w, slow)->lane->env, sim_now_ns(w->sim), hand_over_now, w);
    run_ms(w, 140);
    CHECK(handed == 0 && leader(w) != slow && leader(w) != NO_NODE);
}

static void small_disks(struct settings *s, unsigned node)
{
    (void)node;
    s->disk_reserve = 8 << 20;
    s->segment_max = 4 << 20;
}

/* The disk of a follower is smaller than that of the leader, who goes on. The follower takes no more when half of its reserve is gone, lives, and gets the rest when there is
 * room again. */
STORY(a_follower_with_a_full_disk_waits)
{
    w->tune = small_disks;
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    unsigned l = leader(w), full = (l + 1) % 3;
    struct sim_disk d = {.sync_ns = {100000, 200000}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 40 << 20};
    sim_host_set_disk(w->nodes[full].host, &d);
    run_ms(w, 3000); /* a journal looks now and then how much is free */
    struct client *c = dial(w, l);
    for (unsigned i = 0; i < 600; i++) {
        CHECK(decode(client_await(c, put_send(c, NULL, 0, 1, 100000), 5000)).code == 0);
        CHECK(sim_process_up(w->nodes[full].host));
        c = c->n_got > GOT_MAX - 8 ? dial(w, l) : c;
    }
    for (unsigned i = 0; i < 400; i++) { /* nor does it call for elections, however long that takes */
        CHECK(decode(client_await(c, put_send(c, NULL, 0, 1, 100), 5000)).code == 0);
        run_ms(w, 20);
        c = c->n_got > GOT_MAX - 8 ? dial(w, l) : c;
    }
    CHECK(sim_process_up(w->nodes[full].host) && leader(w) == l);
    uint64_t end = shard_on(w, l)->state.next;
    CHECK(end == 1000 && shard_on(w, full)->state.next < end);
    d.capacity = 0;
    sim_host_set_disk(w->nodes[full].host, &d);
    run_ms(w, 20000);
    CHECK(shard_on(w, full)->state.next == end);
}

/* One of the notes of `sluice cluster status` has this text. */
static bool status_says(struct world *w, unsigned asked, const char *text)
{
    struct client *c = dial(w, asked);
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_CLUSTER_STATUS, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_CLUSTER_STATUS_REPLY);
    Sluice__ClusterStatusReply *r = sluice__cluster_status_reply__unpack(NULL, g->len, g->message);
    bool found = false;
    for (size_t i = 0; i < r->n_notes; i++) {
        found = found || strstr(r->notes[i], text) != NULL;
    }
    sluice__cluster_status_reply__free_unpacked(r, NULL);
    return found;
}

/* Records of 100 kB until the leader refuses one. */
static void fill(struct world *w, unsigned l)
{
    struct client *c = dial(w, l);
    unsigned n = 0;
    while (decode(client_await(c, put_send(c, NULL, 0, 1, 100000), 5000)).code == 0) {
        CHECK(++n < 600);
        c = c->n_got > GOT_MAX - 8 ? dial(w, l) : c;
    }
}

/* Nor does a leader whose disk is full refuse records for long where others have room: it leads nothing. */
STORY(leadership_leaves_a_full_disk)
{
    w->tune = small_disks;
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    unsigned full = leader(w);
    struct sim_disk d = {.sync_ns = {100000, 200000}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 40 << 20};
    sim_host_set_disk(w->nodes[full].host, &d);
    run_ms(w, 3000);
    fill(w, full);
    run_ms(w, 6000);
    CHECK(leader(w) != full && leader(w) != NO_NODE);
    CHECK(status_says(w, full, "disk is full") && !status_says(w, full, "slow"));
    CHECK(put_for(w, 3000) > 100 && sim_process_up(w->nodes[full].host) && leader(w) != full);
}

/* A node alone has no others to compare with: the status names its own disk, and what helps. */
STORY(a_lone_full_disk_is_compared_with_nobody)
{
    w->tune = small_disks;
    world_open(w, 1);
    create_stream(w, 0, "orders", 1);
    struct sim_disk d = {.sync_ns = {100000, 200000}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 40 << 20};
    sim_host_set_disk(w->nodes[0].host, &d);
    run_ms(w, 3000);
    fill(w, 0);
    run_ms(w, 3000);
    CHECK(status_says(w, 0, "node 1 is rejecting records: its disk is full. Delete streams") && !status_says(w, 0, "other"));
}

/* A slow disk is better than full ones: when no other has room, its node leads although it is slow. */
STORY(a_slow_disk_leads_where_others_are_full)
{
    w->tune = small_disks;
    world_open(w, 3);
    create_stream(w, 0, "orders", 3);
    unsigned l = leader(w), slow = (l + 1) % 3;
    struct sim_disk d = {.sync_ns = {100000, 200000}, .write_ns = {10000, 50000}, .read_ns = {10000, 50000}, .capacity = 40 << 20};
    sim_host_set_disk(w->nodes[l].host, &d);
    sim_host_set_disk(w->nodes[(l + 2) % 3].host, &d);
    set_sync(w, slow, 200, 200);
    run_ms(w, 3000);
    fill(w, l);
    unsigned waited = 0;
    while (leader(w) != slow && waited++ < 60) { /* it counts as slow for a while after the others' disks are full */
        run_ms(w, 1000);
    }
    CHECK(waited < 60);
    CHECK(put_for(w, 3000) > 5 && leader(w) == slow);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(leadership_leaves_a_slow_disk), cmocka_unit_test(nothing_moves_when_all_are_slow),
                                       cmocka_unit_test(a_hand_over_does_not_wait_for_the_slow_disk), cmocka_unit_test(a_follower_with_a_full_disk_waits),
                                       cmocka_unit_test(leadership_leaves_a_full_disk), cmocka_unit_test(a_lone_full_disk_is_compared_with_nobody),
                                       cmocka_unit_test(a_slow_disk_leads_where_others_are_full)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
