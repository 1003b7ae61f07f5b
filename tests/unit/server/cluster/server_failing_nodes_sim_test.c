/* Tests placement while nodes fail: nodes that keep crashing, streams that are created during a
 * failure, replica counts that are lowered, and the removal of the controller's voters. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

static const struct got *send_to(struct world *w, unsigned node, uint8_t kind, const void *m)
{
    struct client *c = dial(w, node);
    const struct got *g = client_await(c, client_send(c, kind, m, NULL, 0), 20000);
    CHECK(g != NULL);
    return g;
}

/* ---- nodes that keep failing ---- */

static void crash(struct world *w, unsigned node, uint64_t down_ms, uint64_t up_ms)
{
    node_down(w, node, SIM_CRASH_KILL);
    run_ms(w, down_ms);
    node_up(w, node);
    run_ms(w, up_ms);
}

static void end_process(void *env)
{
    env_stop(env);
}

static void begin_stop(void *node)
{
    node_stop(node, end_process, node_env(node));
}

static void restart(struct world *w, unsigned node)
{
    struct node *n = w->nodes[node].node;
    sim_call(node_env(n), sim_now_ns(w->sim), begin_stop, n);
    AWAIT(w, 20, !sim_process_up(w->nodes[node].host));
    node_up(w, node);
}

static unsigned count_leaderships(struct world *w, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < stream_now(w)->n_shards; i++) {
        n += leader_of(w, i) == node;
    }
    return n;
}

/* Returns true if the check of stopping node `stop` has a finding of this kind. */
static bool check_finds(struct world *w, uint32_t stop, const char *kind)
{
    Sluice__ClusterCheck m = SLUICE__CLUSTER_CHECK__INIT;
    m.stop_nodes = &stop;
    m.n_stop_nodes = 1;
    const struct got *g = request(w, FRAME_CLUSTER_CHECK, &m);
    const Sluice__ClusterCheckReply *r =
        sluice__cluster_check_reply__unpack(NULL, g->len, g->message);
    bool found = false;
    for (size_t i = 0; i < r->n_findings; i++) {
        found = found || strcmp(r->findings[i]->kind, kind) == 0;
    }
    return found;
}

/* Returns a node that does not lead the controller. */
static unsigned open_with_shards(struct world *w, unsigned nodes, unsigned replace_after_s)
{
    setup.replace_after_s = replace_after_s;
    open_cluster(w, nodes);
    fill_shards(w, nodes, 1);
    return (find_controller(w) + 1) % nodes;
}

SEEDED(a_node_in_a_crash_loop_is_replaced)
{
    unsigned node = open_with_shards(w, 4, 30);
    for (unsigned i = 0; i < 3; i++) {
        crash(w, node, 4000, 2000);
    }
    CHECK(moves_now(w).started == 0 && has_note(w, "has failed 3 times in a row"));
    for (unsigned i = 0; i < 5; i++) {
        crash(w, node, 4000, 2000);
    }
    CHECK(replicas_on(w, node) == 0 && is_whole(w) && moves_now(w).cancelled == 0);
    AWAIT(w, 60, replicas_on(w, node) > 0);
}

SEEDED(a_node_in_a_crash_loop_leads_nothing_and_does_not_count)
{
    unsigned node = open_with_shards(w, 3, 300);
    for (unsigned i = 0; i < 2; i++) {
        crash(w, node, 1000, 14000);
        CHECK(count_leaderships(w, node) == 1 && !check_finds(w, node + 1, "node_unstable"));
    }
    crash(w, node, 1000, 14000);
    CHECK(count_leaderships(w, node) == 0 && check_finds(w, node + 1, "node_unstable"));
    CHECK(check_finds(w, (node + 1) % 3 + 1, "stop_loses_majority"));
    CHECK(!check_finds(w, node + 1, "stop_loses_majority"));
    AWAIT(w, 30, count_leaderships(w, node) == 1);
    CHECK(!check_finds(w, node + 1, "node_unstable"));
}

SEEDED(a_node_that_keeps_stalling_is_unstable)
{
    unsigned node = open_with_shards(w, 3, 300);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_hang(w->nodes[node].host, SIM_HANG_WRITES, SIM_ALL_LANES);
        AWAIT(w, 30, has_note(w, "is stalled"));
        run_ms(w, 2000);
        sim_host_hang(w->nodes[node].host, 0, 0);
        run_ms(w, 10000);
        CHECK(has_note(w, "times in a row") == (i == 2));
    }
}

SEEDED(neither_restarts_nor_common_crashes_make_a_node_unstable)
{
    unsigned node = open_with_shards(w, 3, 300);
    for (unsigned i = 0; i < 3; i++) {
        restart(w, node);
        run_ms(w, 3000);
    }
    CHECK(!has_note(w, "times in a row"));
    for (unsigned i = 0; i < 6; i++) {
        crash(w, (node + i % 2) % 3, 200, 2500);
    }
    CHECK(!has_note(w, "times in a row"));
}

SEEDED(elections_do_not_postpone_a_repair)
{
    setup.voters = 5;
    open_with_shards(w, 5, 25);
    unsigned dead = (find_controller(w) + 4) % 5;
    node_down(w, dead, SIM_CRASH_KILL);
    run_ms(w, 18000);
    restart(w, find_controller(w));
    run_ms(w, 5000);
    CHECK(moves_now(w).started == 0);
    AWAIT(w, 12, replicas_on(w, dead) == 0);
}

/* ---- new shards ---- */

/* Creates a stream through a node, and requires that all its replicas are on running nodes. */
static void create_on_running_nodes(struct world *w, unsigned node)
{
    create_shards(w, node, "s", 12, 3);
    run_ms(w, 500);
    unsigned preferred = 0;
    for (unsigned i = 0; i < 12; i++) {
        preferred |= 1u << stream_now(w)->shards[i].preferred_leader;
    }
    CHECK(is_whole(w) && moves_now(w).started == 0 && __builtin_popcount(preferred) >= 4);
}

SEEDED(new_shards_avoid_nodes_that_have_just_crashed)
{
    open_cluster(w, 6);
    node_down(w, 4, SIM_CRASH_KILL);
    node_down(w, 5, SIM_CRASH_KILL);
    run_ms(w, 100);
    create_on_running_nodes(w, 0);
}

SEEDED(a_new_controller_places_shards_before_all_nodes_report)
{
    setup.zones = "abcabc";
    setup.voters = 5;
    open_cluster(w, 6);
    unsigned first = find_controller(w);
    node_down(w, (first + 1) % 6, SIM_CRASH_KILL);
    run_ms(w, 5000);
    node_down(w, first, SIM_CRASH_KILL);
    create_on_running_nodes(w, (first + 2) % 6);
}

/* ---- lowering a replica count ---- */

static void lower_to_one(struct world *w)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.replicas = 1;
    request(w, FRAME_STREAM_UPDATE, &m);
}

SEEDED(the_replica_on_a_slow_disk_is_dropped)
{
    setup.no_rebalance = true;
    unsigned slow = open_with_shards(w, 3, 300);
    sim_host_set_disk(w->nodes[slow].host, &(struct sim_disk){.sync_ns = {200 * MS, 300 * MS}});
    for (unsigned i = 0; !has_note(w, "its disk is slow"); i++) {
        CHECK(i < 30);
        put_records(w, i % 3, 1, 100);
        run_ms(w, 500);
    }
    lower_to_one(w);
    AWAIT(w, 20, replicas_on(w, 0) + replicas_on(w, 1) + replicas_on(w, 2) == 3);
    CHECK(replicas_on(w, slow) == 0);
}

/* Returns the node of a replica that is leaving, or of one that neither leaves nor leads. */
static unsigned find_replica(struct world *w, bool leaving)
{
    const struct map_shard *s = &stream_now(w)->shards[0];
    for (const struct map_replica *r = s->replicas; r < s->replicas + s->n_replicas; r++) {
        if (r->leaving == leaving && (leaving || r->node - 1 != leader_of(w, 0))) {
            return r->node - 1;
        }
    }
    return NO_NODE;
}

SEEDED(a_replica_that_dies_leaves_before_the_chosen_one)
{
    setup.no_rebalance = true;
    setup.voters = 5;
    open_cluster(w, 5);
    create_shards(w, 0, "s", 1, 3);
    run_ms(w, 1000);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.replicas = 1;
    client_send(dial(w, find_controller(w)), FRAME_STREAM_UPDATE, &m, NULL, 0);
    for (unsigned i = 0; find_replica(w, true) == NO_NODE; i++) {
        CHECK(i < 5000);
        run_ms(w, 1);
    }
    unsigned dead = find_replica(w, false);
    node_down(w, dead, SIM_CRASH_KILL);
    AWAIT(w, 30, stream_now(w)->shards[0].n_replicas == 1);
    CHECK(replicas_on(w, dead) == 0);
    put_records(w, 0, 1, 100);
}

/* ---- removing the controller's voters ---- */

static int remove_node(struct world *w, unsigned via, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__REMOVE;
    m.node = node + 1;
    return decode(send_to(w, via, FRAME_NODE_CHANGE, &m)).code;
}

/* Removes a node and switches it off at once. */
static void retire(struct world *w, unsigned via, unsigned node)
{
    CHECK(remove_node(w, via, node) == 0);
    node_down(w, node, SIM_CRASH_POWER);
}

static void check_controller_works(struct world *w)
{
    run_ms(w, 3000);
    create_shards(w, await_controller(w)->self - 1, "s", 1, 1);
}

SEEDED(a_needed_voter_is_not_removed)
{
    open_cluster(w, 3);
    unsigned first = find_controller(w), drained = (first + 1) % 3, dead = (first + 2) % 3;
    drain(w, drained);
    node_down(w, dead, SIM_CRASH_KILL);
    run_ms(w, 100);
    CHECK(remove_node(w, first, drained) == SLUICE_E_IN_USE);
    retire(w, first, dead);
    retire(w, first, drained);
    check_controller_works(w);
}

static void shrink_to_one(struct world *w)
{
    open_cluster(w, 3);
    unsigned first = find_controller(w);
    drain(w, (first + 1) % 3);
    drain(w, (first + 2) % 3);
    retire(w, first, (first + 1) % 3);
    retire(w, first, (first + 2) % 3);
    check_controller_works(w);
}

SEEDED(removed_voters_can_be_switched_off_at_once)
{
    shrink_to_one(w);
}

SEEDED(removed_voters_can_be_switched_off_at_once_at_level_14)
{
    setup.level = 14;
    shrink_to_one(w);
}

SEEDED(the_controllers_leader_removes_itself)
{
    open_cluster(w, 4);
    for (unsigned i = 0; i < 2; i++) {
        unsigned node = await_controller(w)->self - 1;
        retire(w, node, node);
    }
    check_controller_works(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_in_a_crash_loop_is_replaced),
        cmocka_unit_test(a_node_in_a_crash_loop_leads_nothing_and_does_not_count),
        cmocka_unit_test(a_node_that_keeps_stalling_is_unstable),
        cmocka_unit_test(neither_restarts_nor_common_crashes_make_a_node_unstable),
        cmocka_unit_test(elections_do_not_postpone_a_repair),
        cmocka_unit_test(new_shards_avoid_nodes_that_have_just_crashed),
        cmocka_unit_test(a_new_controller_places_shards_before_all_nodes_report),
        cmocka_unit_test(the_replica_on_a_slow_disk_is_dropped),
        cmocka_unit_test(a_replica_that_dies_leaves_before_the_chosen_one),
        cmocka_unit_test(a_needed_voter_is_not_removed),
        cmocka_unit_test(removed_voters_can_be_switched_off_at_once),
        cmocka_unit_test(removed_voters_can_be_switched_off_at_once_at_level_14),
        cmocka_unit_test(the_controllers_leader_removes_itself),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
