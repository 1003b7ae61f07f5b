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

SEEDED(five_to_three_drops_the_hung_voter, 3)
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
        cmocka_unit_test(a_replica_that_cannot_open_counts_as_missing),
        cmocka_unit_test(a_joining_replica_without_a_leader_may_not_be_stopped),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
