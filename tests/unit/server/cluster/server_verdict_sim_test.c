/* Tests simulated clusters in which a node has a slow port, a stale name or a wrong clock. */
#include "tests/unit/server/cluster/server_cluster_fixture.h"

#include "server/control/health/health_rules.h"
#include "tests/unit/server/cluster/server_tls_fixture.h"

enum { STREAMS = 3, RECORD = 16000, OPEN_MAX = 64, PUTS_PER_S = 20 };
enum { STREAM_RATE = RECORD * PUTS_PER_S };

/* Each stream has one shard, and a writer that follows its leader. */
static struct stream_writer {
    uint8_t stream_id[16];
    uint64_t group;
    struct client *c;
    unsigned node, open;
} writers[STREAMS];
static unsigned n_writers, leader_changes;
static const char *own_name_of_third = "c.test";
static char new_addresses[3][16]; /* empty until a node has moved */

static void tune(struct settings *s, unsigned node)
{
    if (node < 3 && new_addresses[node][0] != '\0') {
        snprintf(s->listen, sizeof s->listen, "%s:4570", new_addresses[node]);
    }
    snprintf(s->cluster, sizeof s->cluster, "1=a.test:4570,2=b.test:4570,3=%s:4570",
             node == 2 ? own_name_of_third : "c.test");
    s->replica_lag = 2 << 20;
    s->in_flight = 1 << 20;
}

static void point_name(struct world *w, unsigned node, struct sim_host *host)
{
    static const char *const names[] = {"a.test", "b.test", "c.test"};
    sim_name_point(w->sim, names[node], host, MS);
}

static void publish_names(void *world, struct sim_host *host, bool begins)
{
    (void)host;
    (void)begins;
    static bool published;
    struct world *w = world;
    for (unsigned i = 0; !published && i < 3; i++) {
        point_name(w, i, w->nodes[i].host);
    }
    published = true;
}

static unsigned leader_of(struct world *w, const struct stream_writer *x)
{
    memcpy(w->stream_id, x->stream_id, sizeof w->stream_id);
    w->group = x->group;
    return leader(w);
}

static void start(struct world *w, unsigned streams)
{
    w->tune = tune;
    w->turn = publish_names;
    world_open(w, 3);
    for (; n_writers < streams; n_writers++) {
        create_stream(w, 0, (char[]){(char)('a' + n_writers), '\0'}, 3);
        memcpy(writers[n_writers].stream_id, w->stream_id, sizeof w->stream_id);
        writers[n_writers].group = w->group;
    }
    run_ms(w, 3000);
}

static unsigned count_led(struct world *w, unsigned node)
{
    unsigned count = 0;
    for (unsigned i = 0; i < n_writers; i++) {
        count += leader_of(w, &writers[i]) == node;
    }
    return count;
}

/* Sends one put, and returns the number of acknowledgements since the last call. */
static unsigned step_writer(struct world *w, struct stream_writer *x)
{
    unsigned node = leader_of(w, x), acked = 0;
    if (node == NO_NODE) {
        return 0;
    }
    if (x->c == NULL || x->node != node) {
        leader_changes += x->c != NULL;
        x->c = dial(w, node);
        x->node = node;
        x->open = x->c->n_got = 0;
    }
    for (; x->c->n_got > 0; x->open--) {
        struct got *reply = &x->c->got[--x->c->n_got];
        acked += decode(reply).code == 0;
        free(reply->message);
    }
    if (x->open < OPEN_MAX) {
        put_send(x->c, NULL, 0, 1, RECORD);
        x->open++;
    }
    return acked;
}

/* Writes at a fixed rate, and returns the percentage of it that was acknowledged. */
static unsigned write_for(struct world *w, unsigned seconds)
{
    unsigned acked = 0, offered = 0;
    for (unsigned step = 0; step < seconds * PUTS_PER_S; step++) {
        for (unsigned i = 0; i < n_writers; i++, offered++) {
            acked += step_writer(w, &writers[i]);
        }
        run_ms(w, 1000 / PUTS_PER_S);
    }
    return offered > 0 ? acked * 100 / offered : 0;
}

static unsigned controller_node(struct world *w)
{
    uint32_t id = controller_leader_node(w->nodes[0].node->controller);
    CHECK(id != 0);
    return id - 1;
}

static uint64_t get_findings(struct world *w)
{
    struct health_stats stats;
    health_get_stats(w->nodes[controller_node(w)].node->controller, &stats);
    return stats.findings;
}

/* Returns the findings of `cluster check`, after verifying that all nodes are ready. */
static uint64_t findings(struct world *w)
{
    char reason[ERR_MAX];
    for (unsigned i = 0; i < 3; i++) {
        CHECK(node_ready(w->nodes[i].node, reason));
    }
    return get_findings(w);
}

/* The port cannot even carry what a follower receives, and its node leads the controller. */
STORY(a_slow_port_neither_leads_nor_holds_back_puts)
{
    start(w, STREAMS);
    unsigned slow = controller_node(w);
    CHECK(count_led(w, slow) == 1);
    sim_host_set_port_rate(w->nodes[slow].host, STREAMS * STREAM_RATE * 3 / 4);
    write_for(w, 25);
    CHECK(count_led(w, slow) == 0 && controller_node(w) != slow);
    leader_changes = 0;
    for (unsigned i = 0; i < 6; i++) {
        CHECK(write_for(w, 10) >= 99 && leader_changes == 0);
        CHECK((findings(w) & health_bit(HEALTH_SLOW_NETWORK)) != 0);
    }
    sim_host_set_port_rate(w->nodes[slow].host, 0);
    write_for(w, 45);
    CHECK(findings(w) == 0 && count_led(w, slow) == 1);
}

STORY(a_split_does_not_wait_for_a_slow_port)
{
    start(w, STREAMS);
    create_stream(w, 0, "split", 3);
    uint8_t id[sizeof w->stream_id];
    memcpy(id, w->stream_id, sizeof id);
    unsigned leads = controller_node(w);
    sim_host_set_port_rate(w->nodes[(leads + 1) % 3].host, STREAM_RATE / 2);
    write_for(w, 25);
    CHECK((findings(w) & health_bit(HEALTH_SLOW_NETWORK)) != 0);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.kind = SLUICE__STREAM_RESHARD__KIND__SPLIT;
    split.name = (char *)"split";
    client_send(dial(w, leads), FRAME_STREAM_RESHARD, &split, NULL, 0);
    write_for(w, 7);
    CHECK(cluster_map_stream_by_id(w->nodes[leads].node->map, id)->n_open == 2);
}

STORY(a_port_that_suffices_only_for_following_does_not_flap)
{
    start(w, 1);
    unsigned slow = leader(w);
    sim_host_set_port_rate(w->nodes[slow].host, STREAM_RATE * 3 / 2);
    write_for(w, 25);
    CHECK(write_for(w, 120) >= 99 && leader_changes == 1);
    CHECK(findings(w) == health_bit(HEALTH_SLOW_NETWORK));

    Sluice__Fetch fetch = SLUICE__FETCH__INIT; /* the slow node sends its readers elsewhere */
    fetch.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    fetch.max_bytes = 1;
    struct client *c = dial(w, slow);
    CHECK(decode(client_await(c, client_send(c, FRAME_FETCH, &fetch, NULL, 0), 5000)).code ==
          SLUICE_E_STALE);
}

STORY(nothing_moves_when_all_ports_are_slow)
{
    start(w, STREAMS);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_port_rate(w->nodes[i].host, STREAMS * STREAM_RATE * 3 / 4);
    }
    write_for(w, 60);
    CHECK(leader_changes == 0 && findings(w) == 0);
}

STORY(a_shard_that_fills_any_port_stops_moving)
{
    start(w, 1);
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_port_rate(w->nodes[i].host, STREAM_RATE * 9 / 5);
    }
    write_for(w, 60);
    CHECK(leader_changes <= 2);
    leader_changes = 0;
    CHECK(write_for(w, 60) >= 80 && leader_changes == 0 && findings(w) == 0);
}

STORY(a_distant_node_keeps_leading_and_has_its_round_trip_measured)
{
    start(w, STREAMS);
    for (unsigned i = 0; i < 2; i++) {
        sim_set_link(w->sim, w->nodes[i].host, w->nodes[2].host, 0, 100 * MS);
    }
    CHECK(write_for(w, 30) >= 99 && leader_changes == 0 && findings(w) == 0);
    struct node_health_stats stats;
    node_health_get_stats(w->nodes[0].node, &stats);
    CHECK(stats.n_peers == 2 && stats.peers[0].rtt_us < 5000);
    CHECK(stats.peers[1].rtt_us >= 200000 && stats.peers[1].rtt_us < 205000);
}

static void restart(struct world *w, unsigned node)
{
    node_down(w, node, SIM_CRASH_KILL);
    run_ms(w, 2000);
    node_up(w, node);
}

STORY(a_restarted_node_leads_only_once_its_name_is_current)
{
    start(w, STREAMS);
    point_name(w, 1, w->nodes[3].host);
    restart(w, 1);
    for (unsigned i = 0; i < 650; i++) {
        run_ms(w, 100);
        CHECK(count_led(w, 1) == 0);
        CHECK(i < 200 || (get_findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
    }
    CHECK((findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
    point_name(w, 1, w->nodes[1].host);
    run_ms(w, 15000);
    CHECK(findings(w) == 0 && count_led(w, 1) == 1);
}

static bool is_ready(struct world *w, unsigned node)
{
    char reason[ERR_MAX];
    return w->nodes[node].node != NULL && node_ready(w->nodes[node].node, reason);
}

/* Returns the time until the node is ready, or limit_ms. */
static unsigned await_readiness_ms(struct world *w, unsigned node, unsigned limit_ms)
{
    unsigned ms = 0;
    for (; ms < limit_ms && !is_ready(w, node); ms += 5) {
        run_ms(w, 5);
    }
    return ms;
}

static void end_process(void *env)
{
    env_stop(env);
}

static void stop(struct world *w, unsigned node)
{
    struct node *n = w->nodes[node].node;
    node_stop(n, end_process, node_env(n));
    while (sim_process_up(w->nodes[node].host)) {
        run_ms(w, 5);
    }
    w->nodes[node].node = NULL;
}

/* The pauses vary the order of the first report, the probes and the verdict's evaluation. */
STORY(a_restarted_node_is_ready_only_once_its_name_is_current)
{
    start(w, STREAMS);
    for (unsigned i = 0; i < 9; i++) {
        unsigned node = i % 3;
        stop(w, node);
        point_name(w, node, w->nodes[3].host);
        run_ms(w, 100 + 700 * i);
        node_up(w, node);
        CHECK(await_readiness_ms(w, node, 30000) == 30000);
        point_name(w, node, w->nodes[node].host);
        CHECK(await_readiness_ms(w, node, 3000) < 3000);
    }
}

/* As in Kubernetes, each process has a new IP address, and the next node stops as soon as the
 * previous one is ready. */
static void replace_pods(struct world *w)
{
    start(w, STREAMS);
    for (unsigned i = 0; i < 3; i++) {
        cut(w, i, 3, true); /* nothing responds at an old address */
    }
    uint64_t random = w->seed;
    for (unsigned i = 0, node = 0; i < 12; i++) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        node = (node + 1 + (unsigned)(random >> 63)) % 3;
        stop(w, node);
        point_name(w, node, w->nodes[3].host);
        snprintf(new_addresses[node], sizeof new_addresses[node], "pod-%u", i);
        sim_host_readdress(w->nodes[node].host, new_addresses[node]);
        run_ms(w, (random >> 16) % 8000);
        node_up(w, node);
        unsigned stale_ms = 5 * (unsigned)((random >> 32) % 3000);
        CHECK(await_readiness_ms(w, node, stale_ms) == stale_ms);
        point_name(w, node, w->nodes[node].host);
        CHECK(await_readiness_ms(w, node, 10000) < 10000);
    }
}

static void replaced_pods_are_ready_only_once_their_names_are_current(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        assert_true(story_holds(replace_pods, seed));
    }
}

static struct group *find_controller_group(struct world *w, unsigned node)
{
    return groups_find(w->nodes[node].node->shared.lanes[0]->groups, CONTROLLER_GROUP);
}

static void on_transferred(void *arg, int status)
{
    (void)arg;
    CHECK(status == 0);
}

/* A new leader may get the waiting node's report before it has the other nodes' probes. */
STORY(a_new_controller_leader_does_not_end_the_wait_for_a_name)
{
    start(w, STREAMS);
    stop(w, 1);
    point_name(w, 1, w->nodes[3].host);
    node_up(w, 1);
    for (unsigned i = 0; i < 12; i++) {
        CHECK(await_readiness_ms(w, 1, 3000 + 5 * i) == 3000 + 5 * i);
        unsigned from = controller_leader_node(w->nodes[0].node->controller) - 1;
        uint64_t to = group_raft_id(find_controller_group(w, 2 - from));
        CHECK(group_transfer(find_controller_group(w, from), to, on_transferred, NULL) == 0);
    }
}

STORY(a_name_that_fails_later_makes_no_node_unready)
{
    start(w, STREAMS);
    restart(w, 1);
    CHECK(await_readiness_ms(w, 1, 3000) < 3000);
    point_name(w, 1, NULL);
    for (unsigned i = 0; i < 200; i++) {
        run_ms(w, 100);
        CHECK(is_ready(w, 1));
    }
    CHECK(count_led(w, 1) == 0);
}

STORY(a_stopping_node_prefers_successors_whose_names_are_current)
{
    start(w, STREAMS);
    for (unsigned stale = 0; stale < 3; stale++) {
        unsigned next = (stale + 1) % 3;
        point_name(w, stale, w->nodes[3].host);
        restart(w, stale);
        run_ms(w, 5000);
        CHECK(count_led(w, next) > 0);
        stop(w, next);
        CHECK(count_led(w, (stale + 2) % 3) == STREAMS);
        point_name(w, stale, w->nodes[stale].host);
        node_up(w, next);
        run_ms(w, 30000);
    }
}

STORY(a_stopping_node_hands_over_even_if_all_other_names_are_stale)
{
    start(w, STREAMS);
    point_name(w, 1, w->nodes[3].host);
    point_name(w, 2, w->nodes[3].host);
    run_ms(w, 25000);
    CHECK(count_led(w, 0) == STREAMS);
    stop(w, 0);
    CHECK(count_led(w, 1) + count_led(w, 2) == STREAMS);
}

STORY(a_leader_whose_name_leads_to_another_node_hands_over)
{
    start(w, STREAMS);
    point_name(w, 0, w->nodes[1].host);
    run_ms(w, 25000);
    CHECK(count_led(w, 0) == 0 && (findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
}

/* The controller's leader needs a new connection for its orders. */
STORY(a_leader_that_no_order_reaches_hands_over_by_itself)
{
    start(w, STREAMS);
    unsigned node = (controller_node(w) + 1) % 3;
    CHECK(count_led(w, node) == 1);
    point_name(w, node, w->nodes[3].host);
    write_for(w, 25);
    CHECK(count_led(w, node) == 0 && leader_changes == 1);
}

static struct world *tls_world;
static struct certificate authority;

static void tune_tls(struct settings *s, unsigned node)
{
    tune(s, node);
    give_node_certificate(tls_world, node, &authority, s);
}

/* Counts the connections on which peers introduce themselves to the first node. */
static uint64_t count_peer_hellos(struct world *w, unsigned seconds)
{
    const struct lane_metrics *m = &w->nodes[0].node->shared.lanes[0]->metrics;
    uint64_t hellos = 0;
    for (unsigned ms = 0; ms < seconds * 1000; ms += 10) {
        uint64_t before = m->peer_connections;
        run_ms(w, 10);
        hellos += m->peer_connections - min_u64(before, m->peer_connections);
    }
    return hellos;
}

STORY(with_tls_stale_names_are_found_with_few_handshakes)
{
    tls_world = w;
    authority = certificate_make("authority", &(struct certificate_options){0});
    w->tune = tune_tls;
    w->turn = publish_names;
    world_open(w, 3);
    run_ms(w, 15000);
    CHECK(count_peer_hellos(w, 60) == 2 && findings(w) == 0);
    CHECK(w->nodes[0].node->shared.lanes[0]->metrics.tls_failures_total == 0);
    const unsigned wrong_hosts[] = {1, 3}; /* another node, and a host without one */
    for (size_t i = 0; i < ARRAY_LEN(wrong_hosts); i++) {
        point_name(w, 0, w->nodes[wrong_hosts[i]].host);
        run_ms(w, 25000);
        CHECK((findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
        point_name(w, 0, w->nodes[0].host);
        run_ms(w, 15000);
        CHECK(findings(w) == 0);
    }
}

STORY(an_outage_of_all_names_is_no_fault)
{
    start(w, STREAMS);
    for (unsigned i = 0; i < 3; i++) {
        point_name(w, i, NULL);
    }
    write_for(w, 25);
    CHECK(leader_changes == 0 && findings(w) == 0);
}

STORY(a_name_that_never_works_inside_the_cluster_is_no_fault)
{
    start(w, STREAMS);
    own_name_of_third = "outside.test";
    restart(w, 2);
    run_ms(w, 10000);
    CHECK(strcmp(cluster_map_node(w->nodes[0].node->map, 3)->address.host, "outside.test") == 0);
    restart(w, 0);
    restart(w, 1);
    run_ms(w, 40000);
    CHECK(findings(w) == 0 && count_led(w, 2) == 1);
    restart(w, 2);
    CHECK(await_readiness_ms(w, 2, 3000) < 3000);
}

STORY(a_stale_name_is_found_after_all_nodes_have_restarted)
{
    start(w, STREAMS);
    point_name(w, 2, w->nodes[3].host);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_KILL);
    }
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    CHECK(await_readiness_ms(w, 0, 10000) < 10000 && await_readiness_ms(w, 1, 10000) < 10000);
    run_ms(w, 30000);
    CHECK((get_findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
    run_ms(w, 35000);
    CHECK(count_led(w, 2) == 0 && (findings(w) & health_bit(HEALTH_UNREACHABLE)) != 0);
}

static bool has_true_time(struct world *w, unsigned node)
{
    return llabs((int64_t)(env_wall_ms(w->nodes[node].node->shared.env) - env_wall_ms(w->env))) <
           100;
}

STORY(a_node_with_a_wrong_clock_uses_the_time_of_the_others)
{
    start(w, 1);
    unsigned wrong = leader(w), other = (wrong + 1) % 3;
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        sim_host_set_clock(w->nodes[wrong].host, sign * 1200000, 0);
        run_ms(w, 20000);
        CHECK(has_true_time(w, wrong) && has_true_time(w, other) && leader(w) == wrong);
        CHECK(findings(w) == health_bit(HEALTH_CLOCK_WRONG));
        put_some(w, 1);
        CHECK(llabs((int64_t)(shard_on(w, wrong)->state.time_ms - env_wall_ms(w->env))) < 6000);
        node_down(w, other, SIM_CRASH_KILL);
        run_ms(w, 5000);
        CHECK(has_true_time(w, wrong) && has_true_time(w, 3 - wrong - other));
        sim_host_set_clock(w->nodes[wrong].host, 0, 0);
        CHECK(has_true_time(w, wrong));
        node_up(w, other);
        run_ms(w, 10000);
        CHECK(findings(w) == 0);
    }
}

STORY(records_that_waited_for_a_paused_node_do_not_set_its_clock)
{
    start(w, 1);
    sim_process_pause(w->nodes[2].host, true);
    run_ms(w, 90000);
    sim_process_pause(w->nodes[2].host, false);
    for (unsigned i = 0; i < 100; i++) {
        run_ms(w, 50);
        CHECK(has_true_time(w, 2));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_port_neither_leads_nor_holds_back_puts),
        cmocka_unit_test(a_split_does_not_wait_for_a_slow_port),
        cmocka_unit_test(a_port_that_suffices_only_for_following_does_not_flap),
        cmocka_unit_test(nothing_moves_when_all_ports_are_slow),
        cmocka_unit_test(a_shard_that_fills_any_port_stops_moving),
        cmocka_unit_test(a_distant_node_keeps_leading_and_has_its_round_trip_measured),
        cmocka_unit_test(a_restarted_node_leads_only_once_its_name_is_current),
        cmocka_unit_test(a_restarted_node_is_ready_only_once_its_name_is_current),
        cmocka_unit_test(replaced_pods_are_ready_only_once_their_names_are_current),
        cmocka_unit_test(a_new_controller_leader_does_not_end_the_wait_for_a_name),
        cmocka_unit_test(a_name_that_fails_later_makes_no_node_unready),
        cmocka_unit_test(a_stopping_node_prefers_successors_whose_names_are_current),
        cmocka_unit_test(a_stopping_node_hands_over_even_if_all_other_names_are_stale),
        cmocka_unit_test(a_leader_whose_name_leads_to_another_node_hands_over),
        cmocka_unit_test(a_leader_that_no_order_reaches_hands_over_by_itself),
        cmocka_unit_test(with_tls_stale_names_are_found_with_few_handshakes),
        cmocka_unit_test(an_outage_of_all_names_is_no_fault),
        cmocka_unit_test(a_name_that_never_works_inside_the_cluster_is_no_fault),
        cmocka_unit_test(a_stale_name_is_found_after_all_nodes_have_restarted),
        cmocka_unit_test(a_node_with_a_wrong_clock_uses_the_time_of_the_others),
        cmocka_unit_test(records_that_waited_for_a_paused_node_do_not_set_its_clock),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
