/* Tests placement in simulated clusters with zones and small disks: repair, cancelled copies, the
 * controller's voters, balance by size, and pinned leaders. SEEDS=n runs n seeds of each case. */
#include "raft/group_impl.h"
#include "tests/unit/server/cluster/server_placement_fixture.h"

/* ---- space ---- */

/* Shrinks every disk until it is `percent` full. Returns the sizes. */
static const uint64_t *shrink_disks(struct world *w, unsigned percent)
{
    static uint64_t sizes[NODES];
    for (unsigned i = 0; i < w->first; i++) {
        sizes[i] = sim_disk_used(w->nodes[i].host) * 100 / percent;
        set_disk(w, i, sizes[i], 0);
    }
    return sizes;
}

SEEDED(a_lost_zone_fills_no_disk_and_gets_its_replicas_back)
{
    setup.zones = "abcabc";
    open_cluster(w, 6);
    fill_shards(w, 12, 8);
    const uint64_t *sizes = shrink_disks(w, 58);
    node_down(w, 0, SIM_CRASH_KILL);
    node_down(w, 3, SIM_CRASH_KILL);
    AWAIT(w, 60, moves_now(w).started > 0 && moves_now(w).running == 0);
    run_ms(w, 10000);
    for (unsigned i = 0; i < 6; i++) {
        CHECK(sim_disk_used(w->nodes[i].host) * 100 < sizes[i] * 85);
    }
    CHECK(moves_now(w).blocked > 0 && moves_now(w).blocked + moves_now(w).started == 12);
    CHECK(has_note(w, "because a zone is down") && has_note(w, "Waiting: s shard "));
    const Sluice__RebalanceReply *plan = rebalance(w, true);
    CHECK(plan->n_blocked == moves_now(w).blocked && plan->blocked[0]->bytes >= MIB);
    CHECK(plan->blocked[0]->reason == SLUICE__REBALANCE_MOVE__REASON__REPAIR);
    for (unsigned i = 0; i < 12; i++) {
        put_records(w, i, 1, 100);
    }
    node_up(w, 0);
    node_up(w, 3);
    AWAIT(w, 90, is_whole(w) && moves_now(w).blocked == 0);
}

SEEDED(a_drain_waits_for_space_and_then_continues)
{
    open_cluster(w, 4);
    fill_shards(w, 4, 8);
    shrink_disks(w, 80);
    run_ms(w, 2000);
    drain(w, 3);
    run_ms(w, 5000);
    CHECK(replicas_on(w, 3) == 3 && moves_now(w).blocked == 3);
    CHECK(has_note(w, "cannot move, because no suitable node has enough free space"));
    shrink_disks(w, 40);
    AWAIT(w, 30, replicas_on(w, 3) == 0 && is_whole(w));
}

SEEDED(a_node_that_never_started_does_not_become_a_member)
{
    open_cluster(w, 3);
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__ADD;
    m.node = 4;
    m.address = (char *)"n4:4570";
    request(w, FRAME_NODE_CHANGE, &m);
    drain(w, 3);
    m.kind = SLUICE__NODE_CHANGE__KIND__UNDRAIN;
    request(w, FRAME_NODE_CHANGE, &m);
    run_ms(w, 5000);
    CHECK(cluster_map_node(w->nodes[0].node->map, 4)->state == NODE_JOINING);
    m.kind = SLUICE__NODE_CHANGE__KIND__REMOVE;
    request(w, FRAME_NODE_CHANGE, &m);
}

/* ---- busy shards ---- */

/* Sends puts every millisecond without waiting for replies, for 100 ms. Returns the client. */
static struct client *put_steadily(struct world *w, struct client *c, unsigned per_ms)
{
    unsigned node = leader_of(w, 0);
    if (node != NO_NODE && (c == NULL || c->node != node)) {
        c = dial(w, node);
    }
    for (unsigned i = 0; i < 100; i++, run_ms(w, 1)) {
        for (unsigned k = 0; k < per_ms; k++) {
            put_send(c, NULL, 0, 1, 10);
        }
        while (c->n_got > 0) {
            free(c->got[--c->n_got].message);
        }
    }
    return c;
}

static void drain_busy_leader(struct world *w, uint64_t flush_ms, unsigned puts_per_ms,
                              unsigned limit_s)
{
    const struct sim_disk disk = {.sync_ns = {(flush_ms - 5) * MS, (flush_ms + 5) * MS}};
    struct client *c = NULL;
    open_cluster(w, 4);
    fill_shards(w, 1, 0);
    for (unsigned i = 0; i < 4; i++) {
        sim_host_set_disk(w->nodes[i].host, &disk);
    }
    unsigned node = leader_of(w, 0);
    for (unsigned i = 0; replicas_on(w, node) > 0; i++) {
        CHECK(i < 10 * limit_s);
        c = put_steadily(w, c, puts_per_ms);
        if (i == 3) {
            Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
            m.kind = SLUICE__NODE_CHANGE__KIND__DRAIN;
            m.node = node + 1;
            client_send(dial(w, node), FRAME_NODE_CHANGE, &m, NULL, 0);
        }
    }
}

SEEDED(a_shard_with_many_puts_in_flight_is_drained)
{
    drain_busy_leader(w, 30, 3, 15);
}

SEEDED(a_busy_leader_on_slow_disks_is_drained)
{
    drain_busy_leader(w, 120, 1, 30);
}

/* ---- cancelled copies ---- */

struct copy {
    unsigned source, target;
};

static void delay_reads(struct world *w, uint64_t ms)
{
    for (unsigned i = 0; i < w->first; i++) {
        if (w->nodes[i].node != NULL) {
            set_disk(w, i, 0, ms);
        }
    }
}

static unsigned find_target(struct world *w)
{
    const struct map_shard *s = &stream_now(w)->shards[0];
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].joining) {
            return s->replicas[i].node - 1;
        }
    }
    return NO_NODE;
}

/* Kills a node of the only shard, and returns once the slow copy that replaces it has begun. The
 * controller keeps its leader, whose counters the cases read. */
static struct copy begin_slow_repair(struct world *w)
{
    setup.no_rebalance = true;
    setup.voters = 5;
    open_cluster(w, 5);
    fill_shards(w, 1, 96);
    const struct map_shard *s = &stream_now(w)->shards[0];
    struct copy copy = {.source = s->replicas[1].node - 1};
    copy.source = copy.source != find_controller(w) ? copy.source : s->replicas[2].node - 1;
    node_down(w, copy.source, SIM_CRASH_KILL);
    delay_reads(w, 120);
    AWAIT(w, 30, find_target(w) != NO_NODE);
    copy.target = find_target(w);
    uint64_t used = sim_disk_used(w->nodes[copy.target].host);
    AWAIT(w, 30, sim_disk_used(w->nodes[copy.target].host) > used + 2 * MIB);
    CHECK(has_note(w, "because the source is down") && rebalance(w, true)->n_running == 1);
    return copy;
}

SEEDED(a_returning_node_cancels_its_replacement)
{
    const struct copy copy = begin_slow_repair(w);
    AWAIT(w, 10, reported_by(w, copy.target).segments > 2ull * MIB);
    node_up(w, copy.source);
    AWAIT(w, 30, is_whole(w));
    CHECK(replicas_on(w, copy.source) == 1 && replicas_on(w, copy.target) == 0);
    CHECK(moves_now(w).started == 1 && moves_now(w).cancelled == 1);
    delay_reads(w, 0);
    AWAIT(w, 30, reported_by(w, copy.target).segments < MIB);
    CHECK(sim_disk_used(w->nodes[copy.target].host) < reported_by(w, copy.target).pool + MIB);
    put_records(w, 0, 1, 100);
}

static void check_other_target_finishes(struct world *w, struct copy copy)
{
    AWAIT(w, 60, replicas_on(w, copy.target) == 0);
    delay_reads(w, 0);
    AWAIT(w, 60, is_whole(w));
    CHECK(replicas_on(w, copy.source) == 0 && replicas_on(w, copy.target) == 0);
    put_records(w, 0, 1, 100);
}

static void fill_target(struct world *w)
{
    const struct copy copy = begin_slow_repair(w);
    set_disk(w, copy.target, sim_disk_used(w->nodes[copy.target].host) + 4 * MIB, 0);
    check_other_target_finishes(w, copy);
}

SEEDED(a_copy_leaves_a_target_that_would_fill)
{
    fill_target(w);
}

SEEDED(a_copy_leaves_a_target_that_would_fill_at_level_14)
{
    setup.level = 14;
    fill_target(w);
}

SEEDED(a_copy_leaves_a_dead_target)
{
    const struct copy copy = begin_slow_repair(w);
    node_down(w, copy.target, SIM_CRASH_KILL);
    check_other_target_finishes(w, copy);
}

SEEDED(a_copy_leaves_a_draining_target)
{
    const struct copy copy = begin_slow_repair(w);
    drain(w, copy.target);
    check_other_target_finishes(w, copy);
}

/* The sources are so slow that every request for batches times out. */
SEEDED(a_copy_without_progress_starts_again_elsewhere)
{
    const struct copy copy = begin_slow_repair(w);
    /* Even very slow reads make progress, so the target is made to stop its requests. */
    w->nodes[copy.target].node->shared.lanes[0]->groups->seeds.writing_bytes += 1024ull * MIB;
    run_ms(w, 100000);
    CHECK(moves_now(w).cancelled == 0);
    check_other_target_finishes(w, copy);
}

/* ---- the controller's voters ---- */

static bool voters_are_spread(struct world *w)
{
    unsigned voters = voters_now(w), zones = 0;
    CHECK(__builtin_popcount(voters) >= 3);
    for (unsigned i = 0; i < w->first; i++) {
        zones |= (voters >> i & 1) << (setup.zones[i] - 'a');
    }
    return __builtin_popcount(voters) == 3 && zones == 7;
}

SEEDED(voters_return_to_their_zones)
{
    setup.zones = "aaabbc";
    open_cluster(w, 6);
    AWAIT(w, 20, voters_are_spread(w)); /* the first three nodes founded the group */
    CHECK(voters_now(w) == (1u << find_controller(w) | 1u << 3 | 1u << 5));

    node_down(w, 3, SIM_CRASH_KILL);
    AWAIT(w, 20, (voters_now(w) & 1u << 3) == 0);
    CHECK(voters_are_spread(w));
    node_up(w, 3);

    node_down(w, 5, SIM_CRASH_KILL); /* its zone has no other node */
    AWAIT(w, 20, (voters_now(w) & 1u << 5) == 0);
    node_up(w, 5);
    AWAIT(w, 20, voters_are_spread(w));

    unsigned drained = find_controller(w);
    drain(w, drained);
    AWAIT(w, 20, (voters_now(w) & 1u << drained) == 0 && voters_are_spread(w));
    unsigned voters = voters_now(w);
    run_ms(w, 15000);
    CHECK(voters_now(w) == voters);

    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_KILL);
    }
    create_shards(w, await_controller(w)->self - 1, "s", 1, 3);
}

SEEDED(the_only_voter_can_be_drained)
{
    setup.voters = 1;
    open_cluster(w, 3);
    drain(w, 0);
    AWAIT(w, 20, voters_now(w) == 2);
}

/* ---- balance ---- */

SEEDED(streams_that_are_created_together_get_different_nodes)
{
    setup.no_rebalance = true;
    open_cluster(w, 6);
    struct client *c = dial(w, find_controller(w));
    for (unsigned i = 0; i < 12; i++) {
        Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
        m.name = (char[]){(char)('a' + i), '\0'};
        m.shards = 1;
        client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0);
    }
    run_ms(w, 2000);
    const struct cluster_map *map = await_controller(w)->map;
    CHECK(map->n_streams == 12);
    for (uint32_t node = 1; node <= 6; node++) {
        unsigned held = 0;
        for (unsigned i = 0; i < map->n_streams; i++) {
            held += cluster_map_replica(&cluster_map_at(map, i)->shards[0], node) != NULL;
        }
        CHECK(held >= 5 && held <= 7);
    }
}

SEEDED(large_replicas_are_spread_although_counts_are_even)
{
    open_cluster(w, 6);
    create_shards(w, 0, "s", 12, 1);
    run_ms(w, 500);
    unsigned large = 0;
    for (unsigned i = 0; i < 12; i++) {
        large |= (unsigned)(stream_now(w)->shards[i].replicas[0].node <= 2) << i;
    }
    for (unsigned i = 0; i < 12; i++) {
        put_records(w, i, (large >> i & 1) * 16, RECORD_BYTES);
    }
    for (unsigned i = 0; i < 6; i++) {
        set_disk(w, i, 10ull * MIB, 0);
    }
    run_ms(w, 30000);
    unsigned holders = 0;
    for (unsigned i = 0; i < 12; i++) {
        holders |= (large >> i & 1) << stream_now(w)->shards[i].replicas[0].node;
    }
    CHECK(__builtin_popcount(large) == 4 && __builtin_popcount(holders) == 4);
    uint64_t started = moves_now(w).started;
    run_ms(w, 30000);
    CHECK(moves_now(w).started == started && moves_now(w).cancelled == 0);
}

SEEDED(busy_replicas_are_spread_on_request)
{
    setup.no_rebalance = true;
    open_cluster(w, 3);
    create_shards(w, 0, "s", 6, 1);
    run_ms(w, 500);
    unsigned busy[2], n = 0;
    for (unsigned i = 0; i < 6; i++) {
        if (stream_now(w)->shards[i].replicas[0].node == 1) {
            CHECK(n < 2);
            busy[n++] = i;
        }
    }
    CHECK(n == 2);
    for (unsigned second = 0; second < 25; second++) {
        put_records(w, busy[0], 6, RECORD_BYTES);
        put_records(w, busy[1], 6, RECORD_BYTES);
        run_ms(w, 900);
    }
    const Sluice__RebalanceReply *plan = rebalance(w, false);
    CHECK(plan->n_moves > 0 && plan->moves[0]->from == 1);
    CHECK(plan->moves[0]->reason == SLUICE__REBALANCE_MOVE__REASON__REPLICA_LOAD);
    AWAIT(w, 30,
          stream_now(w)->shards[busy[0]].replicas[0].node !=
              stream_now(w)->shards[busy[1]].replicas[0].node);
}

/* ---- pinned leaders ---- */

static unsigned count_led_by(struct world *w, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < 3; i++) {
        n += leader_of(w, i) == node;
    }
    return n;
}

/* Makes a node other than the controller's leader lead all three shards, and returns it. */
static unsigned pin_all_leaders(struct world *w)
{
    open_cluster(w, 3);
    fill_shards(w, 3, 0);
    unsigned node = (find_controller(w) + 1) % 3;
    for (unsigned i = 0; i < 3; i++) {
        Sluice__Transfer m = SLUICE__TRANSFER__INIT;
        m.stream_id = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
        m.shard = i;
        m.to_node = node + 1;
        request(w, FRAME_TRANSFER, &m);
    }
    run_ms(w, 30000);
    CHECK(count_led_by(w, node) == 3 && rebalance(w, true)->pinned == 3);
    return node;
}

SEEDED(a_transfer_outlasts_restarts_until_a_rebalance)
{
    unsigned node = pin_all_leaders(w);
    for (unsigned i = 0; i < 2; i++) {
        unsigned restarted = i == 0 ? find_controller(w) : node;
        node_down(w, restarted, SIM_CRASH_KILL);
        run_ms(w, 5000);
        node_up(w, restarted);
        run_ms(w, 30000);
        CHECK(count_led_by(w, node) == 3);
    }
    CHECK(rebalance(w, false)->n_moves == 2);
    AWAIT(w, 30, count_led_by(w, node) == 1);
}

SEEDED(a_transfer_lasts_at_level_14)
{
    setup.level = 14;
    unsigned node = pin_all_leaders(w);
    CHECK(!stream_now(w)->shards[0].leader_pinned);
    rebalance(w, false);
    AWAIT(w, 30, count_led_by(w, node) == 1);
}

SEEDED(a_drain_ends_a_transfer)
{
    unsigned node = pin_all_leaders(w);
    drain(w, node);
    AWAIT(w, 30, count_led_by(w, node) == 0);
    CHECK(rebalance(w, true)->pinned == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_zone_fills_no_disk_and_gets_its_replicas_back),
        cmocka_unit_test(a_drain_waits_for_space_and_then_continues),
        cmocka_unit_test(a_node_that_never_started_does_not_become_a_member),
        cmocka_unit_test(a_shard_with_many_puts_in_flight_is_drained),
        cmocka_unit_test(a_busy_leader_on_slow_disks_is_drained),
        cmocka_unit_test(a_returning_node_cancels_its_replacement),
        cmocka_unit_test(a_copy_leaves_a_target_that_would_fill),
        cmocka_unit_test(a_copy_leaves_a_target_that_would_fill_at_level_14),
        cmocka_unit_test(a_copy_leaves_a_dead_target),
        cmocka_unit_test(a_copy_leaves_a_draining_target),
        cmocka_unit_test(a_copy_without_progress_starts_again_elsewhere),
        cmocka_unit_test(voters_return_to_their_zones),
        cmocka_unit_test(the_only_voter_can_be_drained),
        cmocka_unit_test(streams_that_are_created_together_get_different_nodes),
        cmocka_unit_test(large_replicas_are_spread_although_counts_are_even),
        cmocka_unit_test(busy_replicas_are_spread_on_request),
        cmocka_unit_test(a_transfer_outlasts_restarts_until_a_rebalance),
        cmocka_unit_test(a_transfer_lasts_at_level_14),
        cmocka_unit_test(a_drain_ends_a_transfer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
