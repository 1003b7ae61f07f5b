/* Changes of a group's voters while a disk hangs, also before the cluster has noticed that. */
#include "tests/unit/server/cluster/server_replicas_fixture.h"

enum { PAUSE_MAX_MS = 1000 }; /* of simulated time */

static void hang_disk(struct world *w, unsigned node, bool on)
{
    sim_host_hang(w->nodes[node].host, on ? SIM_HANG_WRITES : 0, SIM_ALL_LANES);
}

/* Returns the group's member on this node, or one with the Raft id 0. */
static struct group_peer find_member(const struct group *g, unsigned node)
{
    struct group_peer peers[NODES_MAX];
    unsigned n = group_peers(g, peers, NODES_MAX);
    for (unsigned i = 0; i < n; i++) {
        if (raft_id_node(peers[i].raft_id) == node + 1) {
            return peers[i];
        }
    }
    return (struct group_peer){0};
}

/* Returns a node that follows in both the shard and the controller. The seed chooses among them. */
static unsigned choose_follower(struct world *w)
{
    for (unsigned i = 0, skip = (unsigned)w->seed;; i = (i + 1) % NODES) {
        if (shard_on(w, i) != NULL && i != leader(w) && i != controller_node(w) && skip-- == 0) {
            return i;
        }
    }
}

static void lower_count_after_hang(struct world *w, uint32_t from, uint32_t to)
{
    open_stream(w, 5, from);
    unsigned hung = choose_follower(w);
    hang_disk(w, hung, true);
    CHECK(request_replicas(w, "s", to) == 0);
    run.longest_pause_ms = 0;
    PRODUCE_UNTIL(w, has_replicas(w, "s", to))
    CHECK(cluster_map_replica(mapped_shard(w), hung + 1) == NULL);
    CHECK(run.longest_pause_ms < PAUSE_MAX_MS);
    hang_disk(w, hung, false);
    check_settles_at(w, to);
}

SEEDED(three_to_two_drops_the_hung_voter, 4)
{
    lower_count_after_hang(w, 3, 2);
}

/* In some seeds, the planner would have dropped the hung voter anyway. */
SEEDED(five_to_three_drops_the_hung_voter, 10)
{
    lower_count_after_hang(w, 5, 3);
}

/* Nothing is committed until the hung voter is removed. */
STORY(two_to_one_revives_a_shard_with_a_hung_follower)
{
    open_stream(w, 5, 2);
    unsigned hung =
        mapped_shard(w)->replicas[0].node + mapped_shard(w)->replicas[1].node - 2 - leader(w);
    hang_disk(w, hung, true);
    produce_for(w, 7000);
    CHECK(request_replicas(w, "s", 1) == 0);
    uint64_t before = run.acknowledged;
    PRODUCE_UNTIL(w, has_replicas(w, "s", 1) && run.acknowledged > before)
    hang_disk(w, hung, false);
    check_settles_at(w, 1);
}

/* In an idle shard, the standby has the whole log. */
STORY(a_standby_with_a_hung_disk_is_not_promoted)
{
    open_stream(w, 5, 1);
    const struct group *g = shard_on(w, leader(w))->group;
    CHECK(request_replicas(w, "s", 2) == 0);
    while (mapped_shard(w)->n_replicas == 1) {
        run_ms(w, 1);
    }
    unsigned standby = mapped_shard(w)->replicas[1].node - 1;
    while (find_member(g, standby).match_index < group_last_index(g)) {
        run_ms(w, 1);
    }
    CHECK(find_member(g, standby).standby);
    hang_disk(w, standby, true);
    run_ms(w, 3000);
    CHECK(!find_member(g, standby).voter);
    uint64_t before = run.acknowledged;
    produce_for(w, 1000);
    CHECK(run.acknowledged > before);
    hang_disk(w, standby, false);
    check_settles_at(w, 2);
}

/* ---- the controller ---- */

static void three_voters(struct settings *s, unsigned node)
{
    tune_replicas(s, node);
    s->controller_nodes = 3;
}

static bool votes_in_controller(struct world *w, unsigned node)
{
    const struct lane *l = w->nodes[newest_node(w)].node->shared.lanes[0];
    return find_member(groups_find(l->groups, CONTROLLER_GROUP), node).voter;
}

static unsigned count_controller_voters(struct world *w)
{
    unsigned voters = 0;
    for (unsigned i = 0; i < NODES; i++) {
        voters += votes_in_controller(w, i);
    }
    return voters;
}

static unsigned find_controller_follower(struct world *w, bool voter, unsigned except)
{
    for (unsigned i = 0;; i++) {
        CHECK(i < NODES);
        if (i != except && i != controller_node(w) && votes_in_controller(w, i) == voter) {
            return i;
        }
    }
}

static void open_three_voters(struct world *w)
{
    w->tune = three_voters;
    world_open(w, 5);
    run_ms(w, 5000);
    create_stream(w, 0, "s", 3);
    CHECK(count_controller_voters(w) == 3);
}

/* The hung voter is the leader in every other seed. */
SEEDED(a_controller_voter_with_a_hung_disk_is_replaced, 2)
{
    open_three_voters(w);
    unsigned hung = w->seed % 2 ? controller_node(w) : find_controller_follower(w, true, NO_NODE);
    hang_disk(w, hung, true);
    uint64_t hung_ms = now_ms(w);
    PRODUCE_UNTIL(w, !votes_in_controller(w, hung) && count_controller_voters(w) == 3)
    CHECK(now_ms(w) - hung_ms < 25000); /* stall-ms, and 10 s of grace */
    run_ms(w, 1000);
    node_down(w, controller_node(w), SIM_CRASH_KILL);
    run_ms(w, 3000);
    CHECK(request_replicas(w, "s", 2) == 0);
}

/* Without the drained voter, the controller would depend on the hung one. */
SEEDED(the_controller_survives_a_drain_just_after_a_disk_hangs, 2)
{
    open_three_voters(w);
    unsigned drained = find_controller_follower(w, true, NO_NODE);
    unsigned hung = find_controller_follower(w, w->seed % 2 == 0, drained);
    hang_disk(w, hung, true);
    CHECK(change_node(w, SLUICE__NODE_CHANGE__KIND__DRAIN, drained) == 0);
    for (uint64_t end = now_ms(w) + 40000;
         votes_in_controller(w, drained) || votes_in_controller(w, hung); run_ms(w, 500)) {
        uint64_t requested_ms = now_ms(w);
        CHECK(request_replicas(w, "s", 3) == 0);
        CHECK(now_ms(w) - requested_ms < PAUSE_MAX_MS && now_ms(w) < end);
    }
    CHECK(count_controller_voters(w) == 3);
}

/* ---- what the cluster reports meanwhile ---- */

STORY(a_replica_that_cannot_open_counts_as_missing)
{
    open_stream(w, 3, 3);
    unsigned hung = choose_follower(w), controller = controller_node(w);
    hang_disk(w, hung, true);
    uint64_t hung_ms = now_ms(w);
    create_shards(w, controller, "t", 1, 3);
    run_ms(w, 2500 - min_u64(now_ms(w) - hung_ms, 2500));
    CHECK(cluster_status(w)->under_replicated == 1); /* the other shard follows after stall-ms */
}

static Sluice__ClusterCheckReply__Verdict request_stop_verdict(struct world *w, unsigned node)
{
    uint32_t id = node + 1;
    Sluice__ClusterCheck m = SLUICE__CLUSTER_CHECK__INIT;
    m.stop_nodes = &id;
    m.n_stop_nodes = 1;
    const struct got *g = send_request(w, FRAME_CLUSTER_CHECK, &m);
    CHECK(g->kind == FRAME_CLUSTER_CHECK_REPLY);
    return sluice__cluster_check_reply__unpack(NULL, g->len, g->message)->stop;
}

/* The leader dies before it reports the promotion, so the map shows the voter as joining. */
STORY(a_joining_replica_without_a_leader_may_not_be_stopped)
{
    open_stream(w, 5, 1);
    unsigned first = leader(w);
    CHECK(request_replicas(w, "s", 2) == 0);
    while (mapped_shard(w)->n_replicas == 1) {
        run_ms(w, 1);
    }
    unsigned joining = mapped_shard(w)->replicas[1].node - 1;
    while (!find_member(shard_on(w, first)->group, joining).voter) {
        run_ms(w, 1);
    }
    node_down(w, first, SIM_CRASH_KILL);
    run_ms(w, 8000);
    CHECK(mapped_shard(w)->replicas[1].joining && leader(w) == NO_NODE);
    CHECK(request_stop_verdict(w, joining) == SLUICE__CLUSTER_CHECK_REPLY__VERDICT__PARTLY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_to_two_drops_the_hung_voter),
        cmocka_unit_test(five_to_three_drops_the_hung_voter),
        cmocka_unit_test(two_to_one_revives_a_shard_with_a_hung_follower),
        cmocka_unit_test(a_standby_with_a_hung_disk_is_not_promoted),
        cmocka_unit_test(a_controller_voter_with_a_hung_disk_is_replaced),
        cmocka_unit_test(the_controller_survives_a_drain_just_after_a_disk_hangs),
        cmocka_unit_test(a_replica_that_cannot_open_counts_as_missing),
        cmocka_unit_test(a_joining_replica_without_a_leader_may_not_be_stopped),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
