/* Two data directories that claim one node ID, and founders that form a second cluster. SEEDS=n
 * runs more seeds. */
#define CLUSTER_NODES 5
#include "tests/unit/server/cluster/server_cluster_fixture.h"

/* Hosts by index. OLD is node 3; NEW and OTHER also start with that ID unless a test changes it. */
enum { OLD = 2, NEW = 3, OTHER = 4 };

static struct {
    unsigned id, lanes;
    const char *cluster;
    bool join;
    char accept_loss[32];
} hosts[NODES] = {[NEW] = {.id = 3, .cluster = "1=n1:4570,2=n2:4570,3=n4:4570"},
                  [OTHER] = {.id = 3, .cluster = "1=n1:4570,2=n2:4570,3=n5:4570"}};
static unsigned feature_level;

static void tune(struct settings *s, unsigned host)
{
    s->node_id = hosts[host].id != 0 ? hosts[host].id : s->node_id;
    s->lanes = hosts[host].lanes != 0 ? hosts[host].lanes : 1;
    s->join = hosts[host].join;
    snprintf(s->accept_loss, sizeof s->accept_loss, "%s", hosts[host].accept_loss);
    s->test_features = feature_level;
    if (hosts[host].cluster != NULL) {
        snprintf(s->cluster, sizeof s->cluster, "%s", hosts[host].cluster);
    }
}

static bool is_ready(struct world *w, unsigned host)
{
    char reason[ERR_MAX];
    return w->nodes[host].node != NULL && node_ready(w->nodes[host].node, reason);
}

static bool health_mentions(struct world *w, unsigned host, const char *words)
{
    char reason[ERR_MAX];
    CHECK(w->nodes[host].node != NULL);
    node_ready(w->nodes[host].node, reason);
    return strstr(reason, words) != NULL;
}

static bool has_exited(struct world *w, unsigned host, const char *words)
{
    const struct test_node *n = &w->nodes[host];
    return !sim_process_up(n->host) && n->exit_code == ENV_EXIT_IDENTITY &&
           strstr(n->why, words) != NULL;
}

/* Runs the world, and checks that no two disks ever have a replica with the same Raft id. */
static void run_checked(struct world *w, unsigned ms)
{
    static unsigned owners[64]; /* by generation: the host, counted from 1 */
    for (unsigned t = 0; t < ms; t += 5) {
        for (unsigned host = OLD; host < NODES; host++) {
            const struct shard *s = shard_on(w, host);
            if (s != NULL) {
                unsigned *owner = &owners[(uint32_t)s->raft_id];
                CHECK(*owner == 0 || *owner == host + 1);
                *owner = host + 1;
            }
        }
        run_ms(w, 5);
    }
}

static void open_cluster(struct world *w)
{
    for (unsigned i = 0; i < NODES; i++) {
        hosts[i].lanes = 1 + (unsigned)(w->seed * (i + 1) + w->seed / 3) % 3;
    }
    w->tune = tune;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 20);
    run_checked(w, 3000);
}

/* Node 1 acknowledges nothing without node 2 or `third`, and those two have every record. */
static void check_quorums(struct world *w, unsigned third)
{
    CHECK(is_ready(w, third));
    node_down(w, third, SIM_CRASH_KILL);
    run_ms(w, 5000);
    put_some(w, 10);
    node_down(w, 1, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(put(dial(w, 0), NULL, 0, 1).code != 0);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 1);
    node_up(w, third);
    run_ms(w, 8000);
    CHECK(shard_on(w, 1)->state.next == 30 && shard_on(w, third)->state.next == 30);
}

static void run_seeds(void (*scenario)(struct world *w))
{
    const char *seeds = getenv("SEEDS");
    for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 4); seed++) {
        if (!story_holds(scenario, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

#define SEEDED(name) \
    static void name##_scenario(struct world *w); \
    static void name(void **state) \
    { \
        (void)state; \
        run_seeds(name##_scenario); \
    } \
    static void name##_scenario(struct world *w)

/* ---- one ID, two disks ---- */

SEEDED(a_running_node_is_not_replaced)
{
    open_cluster(w);
    node_up(w, NEW);
    run_checked(w, 15000);
    CHECK(is_ready(w, OLD) && health_mentions(w, NEW, "another process is running as node 3"));
    node_down(w, OLD, SIM_CRASH_KILL);
    run_checked(w, 15000);
    node_up(w, OLD);
    run_checked(w, 3000);
    CHECK(has_exited(w, OLD, "older disk copy"));
    check_quorums(w, NEW);
}

/* During an upgrade, the controller admits the replacement at once. */
SEEDED(a_connected_process_exits_when_it_is_replaced)
{
    feature_level = 14;
    open_cluster(w);
    node_up(w, NEW);
    run_checked(w, 20000);
    CHECK(has_exited(w, OLD, "replaced"));
    check_quorums(w, NEW);
}

/* The old process never gets the map that replaces it, and its only peer never gets a hello from
 * the new one. Their open connections must end all the same. */
SEEDED(a_process_that_the_controller_cannot_reach_is_fenced)
{
    w->without_relays = true;
    open_cluster(w);
    unsigned controller = controller_leader_node(w->nodes[0].node->controller) - 1;
    CHECK(controller != OLD);
    cut(w, OLD, controller, true);
    cut(w, NEW, 1 - controller, true);
    run_checked(w, 3000);
    node_up(w, NEW);
    run_checked(w, 10000);
    CHECK(has_exited(w, OLD, "replaced"));
    cut(w, NEW, 1 - controller, false);
    run_checked(w, 20000);
    check_quorums(w, NEW);
}

SEEDED(two_empty_disks_never_share_raft_ids)
{
    open_cluster(w);
    node_down(w, OLD, SIM_CRASH_KILL);
    node_up(w, NEW);
    node_up(w, OTHER);
    run_checked(w, 25000);
    CHECK(is_ready(w, NEW) != is_ready(w, OTHER));
    unsigned winner = is_ready(w, NEW) ? NEW : OTHER;
    node_down(w, NEW + OTHER - winner, SIM_CRASH_KILL);
    check_quorums(w, winner);
}

/* The copy lacks nothing at first, so only the original's connections give it away. */
SEEDED(a_clone_of_a_running_node_is_not_admitted)
{
    open_cluster(w);
    hosts[NEW].lanes = hosts[OLD].lanes;
    sim_disk_restore(w->nodes[NEW].host, sim_disk_copy(w->nodes[OLD].host));
    node_up(w, NEW);
    run_ms(w, 10000);
    CHECK(is_ready(w, OLD) && !is_ready(w, NEW));
    put_some(w, 10);
    sim_reset_connections(w->sim, w->nodes[0].host, w->nodes[OLD].host);
    run_ms(w, 5000);
    CHECK(has_exited(w, NEW, "older disk copy") && is_ready(w, OLD) && await_agreement(w, 1000));
}

/* Node 2 has missed the original's last writes, and the clone reaches it first. */
SEEDED(a_clone_does_not_make_a_returning_peer_fence_the_original)
{
    w->without_relays = true;
    open_cluster(w);
    node_down(w, 1, SIM_CRASH_KILL);
    run_ms(w, 3000);
    hosts[NEW].lanes = hosts[OLD].lanes;
    sim_disk_restore(w->nodes[NEW].host, sim_disk_copy(w->nodes[OLD].host));
    put_some(w, 10);
    cut(w, OLD, 1, true);
    cut(w, NEW, 0, true);
    node_up(w, 1);
    node_up(w, NEW);
    run_ms(w, 700);
    cut(w, OLD, 1, false);
    run_ms(w, 4000);
    cut(w, NEW, 0, false);
    run_ms(w, 4000);
    CHECK(has_exited(w, NEW, "older disk copy") && is_ready(w, OLD) && await_agreement(w, 1000));
}

SEEDED(a_disk_moves_to_another_machine)
{
    open_cluster(w);
    node_down(w, OLD, SIM_CRASH_KILL);
    hosts[NEW].lanes = hosts[OLD].lanes;
    sim_disk_restore(w->nodes[NEW].host, sim_disk_copy(w->nodes[OLD].host));
    node_up(w, NEW);
    run_ms(w, 5000);
    check_quorums(w, NEW);
}

/* Only node 2 can win the last election, on a lane that the replacement lacks. */
STORY(a_replacement_with_fewer_lanes_completes_a_majority)
{
    hosts[0].lanes = hosts[1].lanes = hosts[OLD].lanes = 3;
    w->tune = tune;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    CHECK(shard_on(w, 1)->lane->number > 0);
    put_some(w, 20);
    node_down(w, OLD, SIM_CRASH_KILL);
    node_up(w, NEW);
    run_checked(w, 15000);
    check_quorums(w, NEW);
}

STORY(an_open_control_connection_is_fenced)
{
    open_cluster(w);
    struct identity old = *node_identity(w->nodes[OLD].node);
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = hello.version_max = 1;
    hello.role = SLUICE__HELLO__ROLE__PEER;
    hello.cluster_id = (ProtobufCBinaryData){16, old.cluster_id};
    hello.node_id = old.node_id;
    hello.incarnation = old.incarnation;
    hello.to_lane = PEER_CONTROL_LANE;
    const struct got *reply;
    struct client *c = dial_as(w, 0, &hello, &reply);
    Sluice__ReplicaOrder order = SLUICE__REPLICA_ORDER__INIT;
    order.group = w->group;
    order.kind = SLUICE__REPLICA_ORDER__KIND__CAMPAIGN;
    CHECK(decode(client_await(c, client_send(c, FRAME_REPLICA, &order, NULL, 0), 1000)).code == 0);
    node_down(w, OLD, SIM_CRASH_KILL);
    node_up(w, NEW);
    run_checked(w, 5000);
    reply = client_await(c, client_send(c, FRAME_REPLICA, &order, NULL, 0), 1000);
    CHECK(decode(reply).code == SLUICE_E_OLDER_COPY);
}

static void delete_journal_file(void *env, const char *name)
{
    char path[128];
    snprintf(path, sizeof path, "data/lane-0/%s", name);
    CHECK(env_unlink(env, path) == 0);
}

static void delete_journal(struct env *env, void *arg)
{
    (void)arg;
    CHECK(env_dir_list(env, "data/lane-0", delete_journal_file, env) == 0);
    env_stop(env);
}

/* Its lanes connect before it joins, so it must not be fenced as its own predecessor. */
STORY(a_node_without_its_journal_rejoins)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    put_some(w, 20);
    run_ms(w, 3000);
    node_down(w, OLD, SIM_CRASH_KILL);
    CHECK(sim_process_start(w->nodes[OLD].host, delete_journal, NULL) == 0);
    run_ms(w, 100);
    node_up(w, OLD);
    run_ms(w, 20000);
    check_quorums(w, OLD);
}

/* ---- a second cluster ---- */

#define FIVE_NODES "1=n1:4570,2=n2:4570,3=n3:4570,4=n4:4570,5=n5:4570"

static void open_and_grow(struct world *w, unsigned founders, unsigned nodes)
{
    w->tune = tune;
    memset(&hosts[NEW], 0, 2 * sizeof hosts[0]);
    world_open(w, founders);
    CHECK(!health_mentions(w, 0, "second cluster"));
    for (unsigned i = founders; i < nodes; i++) {
        hosts[i].cluster = FIVE_NODES;
        hosts[i].join = true;
        node_up(w, i);
    }
    run_ms(w, 15000);
    create_shards(w, 0, "s", 1, 3);
}

static void replace_disk(struct world *w, unsigned host)
{
    node_down(w, host, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[host].host);
    node_up(w, host);
}

static void isolate_first(struct world *w, bool on)
{
    cut(w, 0, 1, on);
    cut(w, 0, 2, on);
}

SEEDED(the_first_node_stops_when_its_cluster_makes_contact)
{
    hosts[0].lanes = 1 + (unsigned)w->seed % 3;
    open_and_grow(w, 1, 3);
    replace_disk(w, 0);
    run_ms(w, 3000);
    CHECK(has_exited(w, 0, "member of another cluster"));

    hosts[0].cluster = FIVE_NODES;
    replace_disk(w, 0);
    run_ms(w, 20000);
    CHECK(is_ready(w, 0) && !health_mentions(w, 0, "second cluster"));
    CHECK(cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id) != NULL);
}

STORY(a_member_without_listed_peers_warns)
{
    open_and_grow(w, 1, 3);
    CHECK(is_ready(w, 0) && health_mentions(w, 0, "second cluster"));
    CHECK(is_ready(w, 1) && !health_mentions(w, 1, "second cluster"));
}

static void delete_marker(struct env *env, void *arg)
{
    (void)arg;
    CHECK(env_unlink(env, "data/former-cluster") == 0);
    env_stop(env);
}

STORY(late_contact_stops_it_until_an_operator_decides)
{
    open_and_grow(w, 1, 3);
    isolate_first(w, true);
    replace_disk(w, 0);
    run_ms(w, 1000);
    CHECK(is_ready(w, 0));
    create_stream(w, 0, "t", 1);
    put_some(w, 5);
    node_down(w, 0, SIM_CRASH_KILL);
    node_up(w, 0);
    run_ms(w, 40000);
    isolate_first(w, false);
    run_ms(w, 3000);
    CHECK(has_exited(w, 0, "member of another cluster"));

    isolate_first(w, true);
    node_up(w, 0);
    run_ms(w, 1);
    CHECK(has_exited(w, 0, "delete DATA/former-cluster"));
    CHECK(sim_process_start(w->nodes[0].host, delete_marker, NULL) == 0);
    run_ms(w, 100);
    node_up(w, 0);
    run_ms(w, 2000);
    CHECK(is_ready(w, 0) && shard_on(w, 0)->state.next == 5);
}

STORY(two_founders_of_five_nodes_stop_too)
{
    open_and_grow(w, 2, 5);
    replace_disk(w, 0);
    replace_disk(w, 1);
    run_ms(w, 5000);
    CHECK(!is_ready(w, 0) && !is_ready(w, 1) && has_exited(w, 0, "member of another cluster"));
}

/* A package starts its service alone, and the operator then lists the running node. */
STORY(a_misconfigured_neighbor_stops_no_single_node)
{
    w->tune = tune;
    world_open(w, 1);
    node_up(w, 1);
    run_ms(w, 2000);
    node_down(w, 1, SIM_CRASH_KILL);
    hosts[1].cluster = FIVE_NODES;
    hosts[1].join = true;
    node_up(w, 1);
    run_ms(w, 10000);
    CHECK(is_ready(w, 0));
}

STORY(a_forgotten_node_stops_no_rebuilt_cluster)
{
    open_and_grow(w, 3, 4);
    node_down(w, 3, SIM_CRASH_KILL);
    for (unsigned i = 0; i < 3; i++) {
        replace_disk(w, i);
    }
    run_ms(w, 40000);
    node_up(w, 3);
    run_ms(w, 10000);
    CHECK(is_ready(w, 0) && is_ready(w, 1) && is_ready(w, 2) && !is_ready(w, 3));
}

STORY(an_empty_disk_does_not_choose_between_two_clusters)
{
    open_and_grow(w, 5, 5);
    node_down(w, 3, SIM_CRASH_KILL);
    for (unsigned i = 0; i < 3; i++) {
        cut(w, 4, i, true);
    }
    hosts[4].cluster = "";
    replace_disk(w, 4);
    run_ms(w, 2000);
    snprintf(hosts[3].accept_loss, sizeof hosts[3].accept_loss, "node4:2"); /* node 5 is lost too */
    replace_disk(w, 3);
    run_ms(w, 10000);
    CHECK(health_mentions(w, 3, "different clusters"));
    node_down(w, 4, SIM_CRASH_KILL);
    run_ms(w, 20000);
    const struct cluster_map *map = w->nodes[3].node->map;
    CHECK(map != NULL && cluster_map_stream_by_id(map, w->stream_id) != NULL);
}

/* ---- disks that shards depend on ---- */

STORY(the_only_replica_is_given_up_only_on_confirmation)
{
    open_cluster(w);
    create_shards(w, 0, "single", 3, 1);
    node_up(w, NEW);
    node_down(w, OLD, SIM_CRASH_KILL);
    run_ms(w, 10000);
    CHECK(health_mentions(w, NEW, "single") && health_mentions(w, NEW, "--accept-loss node3:2"));
    node_up(w, OLD);
    run_ms(w, 10000);
    CHECK(is_ready(w, OLD));

    node_down(w, OLD, SIM_CRASH_KILL);
    const char *values[] = {"node3:2", "node2:3", "3:3", "0:4096,node3:3"};
    for (unsigned i = 0; i < ARRAY_LEN(values); i++) {
        CHECK(shard_on(w, NEW) == NULL);
        node_down(w, NEW, SIM_CRASH_KILL);
        snprintf(hosts[NEW].accept_loss, sizeof hosts[NEW].accept_loss, "%s", values[i]);
        node_up(w, NEW);
        run_ms(w, 10000);
    }
    CHECK(shard_on(w, NEW) != NULL && shard_on(w, NEW)->state.next == 20);
}

/* Nodes 4 and 5 are two of a shard's three replicas, but no majority of the controller. */
static void open_shard_on_last_nodes(struct world *w)
{
    open_and_grow(w, 5, 5);
    for (char name = 'a'; shard_on(w, 3) == NULL || shard_on(w, 4) == NULL; name++) {
        CHECK(name < 'k');
        create_stream(w, 0, (char[]){name, '\0'}, 3);
        run_ms(w, 1000);
    }
    put_some(w, 20);
}

/* Node 5 never returns, so node 4's disk is needed, also while the controller changes leaders. */
SEEDED(a_replica_on_a_dead_node_is_not_available)
{
    open_shard_on_last_nodes(w);
    node_down(w, 4, SIM_CRASH_KILL);
    node_down(w, 3, SIM_CRASH_KILL);
    struct sim_disk_copy *disk = sim_disk_copy(w->nodes[3].host);
    run_ms(w, w->seed % 2 * 10000);
    sim_disk_wipe(w->nodes[3].host);
    node_up(w, 3);
    for (unsigned i = 0; i < 3; i++) {
        run_ms(w, 15000);
        CHECK(health_mentions(w, 3, "Start that disk") &&
              health_mentions(w, 3, "'sluice cluster recover 4'"));
        node_down(w, i, SIM_CRASH_KILL);
        node_up(w, i);
    }
    run_ms(w, 15000);
    node_down(w, 3, SIM_CRASH_KILL);
    sim_disk_restore(w->nodes[3].host, disk);
    node_up(w, 3);
    run_ms(w, 20000);
    CHECK(is_ready(w, 3) && shard_on(w, await_leader(w, NO_NODE))->state.next == 20);
}

SEEDED(an_empty_node_joins_when_the_other_replica_returns)
{
    open_shard_on_last_nodes(w);
    node_down(w, 4, SIM_CRASH_KILL);
    replace_disk(w, 3);
    run_ms(w, 15000);
    CHECK(health_mentions(w, 3, "other nodes that are down"));
    node_up(w, 4);
    run_ms(w, 20000);
    CHECK(is_ready(w, 3) && shard_on(w, 3)->state.next == 20);
}

SEEDED(two_disks_of_a_shard_are_not_replaced_together)
{
    open_shard_on_last_nodes(w);
    struct sim_disk_copy *disks[NODES];
    for (unsigned i = 3; i < 5; i++) {
        node_down(w, i, SIM_CRASH_POWER);
        disks[i] = sim_disk_copy(w->nodes[i].host);
        replace_disk(w, i);
    }
    run_ms(w, 15000);
    CHECK(health_mentions(w, 3, "previous disk") && health_mentions(w, 4, "previous disk"));
    unsigned waiting = 3 + w->seed % 2;
    node_down(w, waiting, SIM_CRASH_KILL);
    sim_disk_restore(w->nodes[waiting].host, disks[waiting]);
    node_up(w, waiting);
    run_ms(w, 20000);
    CHECK(is_ready(w, 3) && is_ready(w, 4));
    CHECK(shard_on(w, await_leader(w, NO_NODE))->state.next == 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_running_node_is_not_replaced),
        cmocka_unit_test(a_connected_process_exits_when_it_is_replaced),
        cmocka_unit_test(a_process_that_the_controller_cannot_reach_is_fenced),
        cmocka_unit_test(two_empty_disks_never_share_raft_ids),
        cmocka_unit_test(a_clone_of_a_running_node_is_not_admitted),
        cmocka_unit_test(a_clone_does_not_make_a_returning_peer_fence_the_original),
        cmocka_unit_test(a_disk_moves_to_another_machine),
        cmocka_unit_test(a_replacement_with_fewer_lanes_completes_a_majority),
        cmocka_unit_test(an_open_control_connection_is_fenced),
        cmocka_unit_test(a_node_without_its_journal_rejoins),
        cmocka_unit_test(the_first_node_stops_when_its_cluster_makes_contact),
        cmocka_unit_test(a_member_without_listed_peers_warns),
        cmocka_unit_test(late_contact_stops_it_until_an_operator_decides),
        cmocka_unit_test(two_founders_of_five_nodes_stop_too),
        cmocka_unit_test(a_misconfigured_neighbor_stops_no_single_node),
        cmocka_unit_test(a_forgotten_node_stops_no_rebuilt_cluster),
        cmocka_unit_test(an_empty_disk_does_not_choose_between_two_clusters),
        cmocka_unit_test(the_only_replica_is_given_up_only_on_confirmation),
        cmocka_unit_test(two_disks_of_a_shard_are_not_replaced_together),
        cmocka_unit_test(a_replica_on_a_dead_node_is_not_available),
        cmocka_unit_test(an_empty_node_joins_when_the_other_replica_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
