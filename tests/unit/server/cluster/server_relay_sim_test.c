/* Relays between nodes: when they are used and given up, what they show and what they refuse. */
#define CLUSTER_NODES 5
#include "raft/links_paths.h"
#include "server/control/controller_links.h"
#include "server/native/connection.h"
#include "tests/unit/server/cluster/server_tls_fixture.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

enum { REROUTE_MS = 4000 };

static struct world *world;

static struct links *links_of(const struct world *w, unsigned node)
{
    return groups_links(w->nodes[node].node->shared.lanes[0]->groups);
}

static bool all_lanes_reach(const struct world *w, unsigned from, unsigned to)
{
    const struct node_shared *n = &w->nodes[from].node->shared;
    bool all = true;
    for (unsigned i = 0; i < n->n_lanes; i++) {
        all = all && links_peer_up(groups_links(n->lanes[i]->groups), to + 1);
    }
    return all;
}

static unsigned count_relayed_connections(const struct world *w, unsigned node)
{
    const struct node_shared *n = &w->nodes[node].node->shared;
    unsigned count = 0;
    for (unsigned i = 0; i < n->n_lanes; i++) {
        for (const struct connection *c = LIST_FIRST(&n->lanes[i]->connections); c != NULL;
             c = LIST_NEXT(c, others)) {
            count += c->state == CONNECTION_RELAY;
        }
    }
    return count;
}

static uint64_t count_relayed_bytes(const struct world *w)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < w->first; i++) {
        const struct node *n = w->nodes[i].node;
        for (unsigned k = 0; n != NULL && k < n->shared.n_lanes; k++) {
            sum += n->shared.lanes[k]->metrics.relayed_bytes_total;
        }
    }
    return sum;
}

static void keep_metrics_text(void *text, const struct node_metrics *sum)
{
    size_t len;
    *(char **)text = metrics_text(sum, &len);
}

static bool metrics_have(struct world *w, unsigned node, const char *line)
{
    char *text = NULL;
    node_metrics_gather(w->nodes[node].node, keep_metrics_text, (void *)&text);
    run_ms(w, 20);
    return text != NULL && strstr(text, line) != NULL;
}

static bool status_has_note(struct world *w, unsigned node, const char *words)
{
    struct client *c = dial(w, node);
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    const struct got *g = client_await(c, client_send(c, FRAME_CLUSTER_STATUS, &m, NULL, 0), 5000);
    CHECK(g != NULL && g->kind == FRAME_CLUSTER_STATUS_REPLY);
    return memmem(g->message, g->len, words, strlen(words)) != NULL;
}

static void two_lanes(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->lanes = 2;
    s->rebalance = false;
}

/* Writes through a node that must forward the batch if it does not lead. */
static bool produces_through(struct world *w, unsigned node, struct test_batch b)
{
    return produce(kafka_dial(w, node), b)->error_code == 0;
}

static struct test_batch large_batch(int64_t timestamp_ms)
{
    enum { SIZE = 900000 };
    uint8_t *value = xmalloc(SIZE);
    env_random(world->env, value, SIZE);
    struct test_batch b = {0};
    add_record(&b, timestamp_ms, fields_of("key", value, SIZE));
    return b;
}

/* ---- choosing a path ---- */

STORY(a_failed_link_is_shown_until_it_works_again)
{
    w->tune = two_lanes;
    open_topic(w, 3);
    run_ms(w, 2000);
    cut(w, 0, 2, true);
    run_ms(w, REROUTE_MS);
    for (unsigned i = 0; i < 3; i++) {
        const struct controller *c = w->nodes[i].node->controller;
        CHECK(!controller_nodes_linked(c, 1, 3) && !controller_nodes_linked(c, 3, 1));
        CHECK(controller_nodes_linked(c, 1, 2) && controller_nodes_linked(c, 2, 3));
        CHECK(status_has_note(w, i, "no direct connection between nodes 1 and 3:"));
        CHECK(
            metrics_have(w, i, i == 1 ? "\nsluice_links_failed 0\n" : "\nsluice_links_failed 1\n"));
        CHECK(produces_through(w, i, numbered(i, 1)));
    }
    CHECK(!metrics_have(w, 1, "\nsluice_relayed_bytes_total 0\n"));

    /* The return to the direct link takes no peer down, and leaves no connection at the relay. */
    cut(w, 0, 2, false);
    for (unsigned ms = 0; ms < 15000; ms++) {
        run_ms(w, 1);
        CHECK(all_lanes_reach(w, 0, 2) && all_lanes_reach(w, 2, 0));
    }
    CHECK(count_relayed_connections(w, 1) == 0);
    for (unsigned i = 0; i < 3; i++) {
        CHECK(!status_has_note(w, i, "no direct connection"));
        CHECK(metrics_have(w, i, "\nsluice_links_failed 0\n"));
        CHECK(produces_through(w, i, numbered(3 + i, 1)));
    }
    CHECK(log_counts_to(kafka_dial(w, 0), 6));
}

/* The sender's connection stays open, so only the peer's report reveals that it is useless. */
STORY(a_fault_in_one_direction_is_seen_by_the_sender)
{
    world_open(w, 3);
    run_ms(w, 2000);
    sim_cut(w->sim, w->nodes[0].host, w->nodes[1].host, true);
    run_ms(w, REROUTE_MS);
    CHECK(links_is_relayed(links_of(w, 0), 2));
    CHECK(all_lanes_reach(w, 0, 1) && all_lanes_reach(w, 1, 0));
}

static void run_without_failed_links(struct world *w, uint64_t ms)
{
    for (uint64_t t = 0; t < ms; t += 100) {
        run_ms(w, 100);
        CHECK(count_relayed_bytes(w) == 0);
    }
}

STORY(a_node_that_stops_or_stalls_is_no_failed_link)
{
    w->tune = two_lanes;
    open_topic(w, 3);
    for (unsigned i = 0; i < 4; i++) {
        run_without_failed_links(w, 3000);
        node_down(w, 2, i % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
        run_without_failed_links(w, 2500);
        CHECK(!status_has_note(w, 0, "no direct connection"));
        node_up(w, 2);
    }
    for (unsigned i = 0; i < 5; i++) {
        run_without_failed_links(w, 2000);
        sim_process_pause(w->nodes[2].host, true);
        run_without_failed_links(w, 1200);
        sim_process_pause(w->nodes[2].host, false);
    }
    run_without_failed_links(w, 3000);
}

STORY(an_unstable_link_is_tried_less_and_less_often)
{
    world_open(w, 3);
    run_ms(w, 2000);
    unsigned returns = 0;
    bool was_relayed = false;
    for (unsigned ms = 0; ms < 120000; ms += 100) {
        if (ms % 500 == 0) {
            sim_reset_connections(w->sim, w->nodes[0].host, w->nodes[1].host);
        }
        run_ms(w, 100);
        returns += was_relayed && !links_is_relayed(links_of(w, 0), 2);
        was_relayed = links_is_relayed(links_of(w, 0), 2);
    }
    CHECK(was_relayed && returns == 4); /* after 1, 4, 16 and 64 s */
}

static void exit_when_stopped(void *env)
{
    env_stop(env);
}

static void stop_gracefully(void *node)
{
    node_stop(node, exit_when_stopped, node_env(node));
}

STORY(another_relay_takes_over)
{
    w->tune = two_lanes;
    open_topic(w, 5);
    run_ms(w, 2000);
    cut(w, 0, 1, true);
    for (unsigned round = 0; round < 2; round++) {
        run_ms(w, REROUTE_MS);
        unsigned relay = 2;
        while (w->nodes[relay].node == NULL || count_relayed_connections(w, relay) == 0) {
            CHECK(++relay < 5);
        }
        struct node *n = w->nodes[relay].node;
        if (round == 0) {
            sim_call(node_env(n), sim_now_ns(w->sim), stop_gracefully, n);
            run_ms(w, 5000);
            CHECK(w->nodes[relay].exits == 1 && w->nodes[relay].exit_code == 0);
        } else {
            node_down(w, relay, SIM_CRASH_POWER);
        }
        run_ms(w, REROUTE_MS);
        CHECK(all_lanes_reach(w, 0, 1) && all_lanes_reach(w, 1, 0));
    }
    sim_call(node_env(w->nodes[0].node), sim_now_ns(w->sim), stop_gracefully, w->nodes[0].node);
    run_ms(w, 20000);
    CHECK(w->nodes[0].exits == 1 && w->nodes[0].exit_code == 0);
}

static void fourth_joins(struct settings *s, unsigned node)
{
    s->join = node == 3;
    if (s->join) {
        strcat(s->cluster, ",4=n4:4570");
    }
}

STORY(a_node_joins_and_restarts_without_a_link_to_the_controllers_leader)
{
    w->tune = fourth_joins;
    world_open(w, 3);
    cut(w, controller_leader_node(w->nodes[0].node->controller) - 1, 3, true);
    for (unsigned start = 0; start < 2; start++) {
        char reason[ERR_MAX];
        node_down(w, 3, SIM_CRASH_KILL);
        run_ms(w, 5000);
        node_up(w, 3);
        run_ms(w, start == 0 ? 20000 : 10000);
        CHECK(node_ready(w->nodes[3].node, reason));
        CHECK(cluster_map_node(w->nodes[3].node->map, 4)->state == NODE_ALIVE);
    }
}

/* ---- what a relay carries ---- */

static struct certificate authority;

static void secure(struct settings *s, unsigned node)
{
    two_lanes(s, node);
    give_node_certificate(world, node, &authority, s);
    strcpy(s->auth, "off");
}

static void check_large_batches_along_a_chain(struct world *w, struct tls_context *tls)
{
    run_ms(w, 2000);
    cut(w, 0, 2, true);
    cut(w, 0, 3, true);
    cut(w, 1, 3, true);
    run_ms(w, 10000);
    for (unsigned i = 0; i < 4; i++) {
        CHECK(produce(kafka_dial_tls(w, i, tls), large_batch(i))->error_code == 0);
    }
    CHECK(log_counts_to(kafka_dial_tls(w, 0, tls), 4));
    CHECK(log_counts_to(kafka_dial_tls(w, 3, tls), 4));
    CHECK(await_agreement(w, 2000));
}

STORY(large_batches_pass_two_relays)
{
    world = w;
    w->tune = two_lanes;
    open_topic(w, 4);
    check_large_batches_along_a_chain(w, NULL);
}

static Sluice__Hello relay_hello(const struct world *w, uint32_t target)
{
    struct identity *own = &w->nodes[0].node->shared.identity;
    Sluice__Hello h = SLUICE__HELLO__INIT;
    h.version_min = h.version_max = 1;
    h.role = SLUICE__HELLO__ROLE__RELAY;
    h.cluster_id = (ProtobufCBinaryData){.len = 16, .data = own->cluster_id};
    h.node_id = 1;
    h.incarnation = own->incarnation;
    h.relay_to = target;
    return h;
}

/* Opens a native connection with TLS, and without a certificate of its own. */
static struct client *dial_tls(struct world *w, unsigned node, struct tls_context *tls)
{
    struct client *c = xcalloc(1, sizeof *c);
    c->w = w;
    c->conn = (struct env_conn){.ops = &client_ops, .user = c};
    frame_reader_init(&c->reader, FRAME_MESSAGE_MAX, FRAME_PAYLOAD_MAX);
    tls_conn_connect(&c->conn, tls, NULL, node + 1);
    CHECK(env_connect(w->env, &c->conn, sim_host_name(w->nodes[node].host), 4570) == 0);
    run_ms(w, 100);
    CHECK(c->connected);
    return c;
}

STORY(tls_passes_two_relays_which_serve_only_nodes)
{
    char err[256];
    struct tls_context *tls;
    world = w;
    authority = certificate_make("authority", &(struct certificate_options){0});
    w->tune = secure;
    kafka_world_open(w, 4);
    write_pem(w->env, "ca.pem", authority.x, NULL);
    CHECK(tls_context_open(w->env, &tls, &(struct tls_options){.authorities = "ca.pem"}, err) == 0);

    struct client *c = dial_tls(w, 1, tls);
    Sluice__Hello hello = relay_hello(w, 3);
    CHECK(request_code(c, FRAME_HELLO, &hello) == SLUICE_E_REFUSED);

    c = dial_tls(w, 1, tls);
    hello.role = SLUICE__HELLO__ROLE__CLIENT;
    CHECK(request_code(c, FRAME_HELLO, &hello) == 0);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    CHECK(request_code(c, FRAME_STREAM_CREATE, &m) == 0 && count_relayed_bytes(w) == 0);
    w->group = cluster_map_stream(w->nodes[1].node->map, "000000000000", "s")->shards->group;
    check_large_batches_along_a_chain(w, tls);
}

static int relay_code(struct world *w, Sluice__Hello hello)
{
    const struct got *reply;
    dial_as(w, 1, &hello, &reply);
    return decode(reply).code;
}

STORY(a_relay_connects_only_members_to_its_direct_peers)
{
    world_open(w, 3);
    CHECK(relay_code(w, relay_hello(w, 3)) == 0);
    const uint32_t not_peers[] = {0, 2, 4, UINT32_MAX};
    for (size_t i = 0; i < ARRAY_LEN(not_peers); i++) {
        CHECK(relay_code(w, relay_hello(w, not_peers[i])) == SLUICE_E_NO_CONNECTION);
    }
    uint8_t other_cluster[16] = {1};
    Sluice__Hello hello = relay_hello(w, 3);
    hello.cluster_id.data = other_cluster;
    CHECK(relay_code(w, hello) == SLUICE_E_WRONG_CLUSTER);
    hello.cluster_id.len = 0;
    CHECK(relay_code(w, hello) == SLUICE_E_NOT_READY);

    /* A relay that used a relay could form a loop. */
    run_ms(w, 2000);
    cut(w, 1, 2, true);
    run_ms(w, REROUTE_MS);
    CHECK(all_lanes_reach(w, 1, 2) && relay_code(w, relay_hello(w, 3)) == SLUICE_E_NO_CONNECTION);
    run_ms(w, 10000);
    CHECK(count_relayed_connections(w, 1) == 0);
}

STORY(a_relay_stops_reading_when_the_target_does)
{
    enum { SIZE = 16 << 20, NETWORK_BYTES = 2 << 20 };
    world_open(w, 3);
    const struct got *reply;
    Sluice__Hello hello = relay_hello(w, 3);
    struct client *c = dial_as(w, 1, &hello, &reply);
    sim_process_pause(w->nodes[2].host, true);
    Sluice__Put m = SLUICE__PUT__INIT;
    client_send(c, FRAME_PUT, &m, xcalloc(1, SIZE), SIZE);
    run_ms(w, 500);
    CHECK(count_relayed_bytes(w) > 0 && count_relayed_bytes(w) < NETWORK_BYTES);
    run_ms(w, 8000);
    CHECK(c->ended && count_relayed_connections(w, 1) == 0);
}

/* ---- without any path ---- */

STORY(only_the_side_with_a_shards_majority_names_its_kafka_leader)
{
    open_topic(w, 5);
    unsigned minority = 0, n = 0, outsider = 0;
    for (unsigned i = 0; i < 5; i++) {
        minority |= shard_on(w, i) != NULL && n++ < 2 ? 1u << i : 0;
        outsider = shard_on(w, i) == NULL ? i : outsider;
    }
    for (unsigned i = 0; i < 25; i++) {
        cut(w, i / 5, i % 5, (minority >> i / 5 & 1) != (minority >> i % 5 & 1));
    }
    run_ms(w, 10000);
    for (unsigned i = 0; i < 5; i++) {
        struct kafka_client *c = kafka_dial(w, i);
        struct kafka_metadata_request *q = KAFKA_NEW(c, metadata_request);
        KAFKA_ARRAY(c, q, topics, 1)->name = "s";
        const struct kafka_metadata_response *r = KAFKA_CALL(c, 12, q);
        int32_t broker = r->topics->partitions->leader_id, listed = 0;
        for (int32_t k = 0; k < r->n_brokers; k++) {
            listed += r->brokers[k].node_id == broker;
        }
        if ((minority >> i & 1) != 0) {
            CHECK(listed == 1 && produces_through(w, (unsigned)broker - 1, numbered(i, 1)));
        } else { /* to most of the cluster, the two nodes are dead */
            CHECK(broker == -1 &&
                  r->topics->partitions->error_code == KAFKA_E_LEADER_NOT_AVAILABLE);
        }
        struct kafka_client *admin = kafka_dial(w, (unsigned)r->controller_id - 1);
        CHECK(!controller_alone(w->nodes[admin->node].node->controller));
    }
    CHECK(!produces_through(w, outsider, numbered(5, 1)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_link_is_shown_until_it_works_again),
        cmocka_unit_test(a_fault_in_one_direction_is_seen_by_the_sender),
        cmocka_unit_test(a_node_that_stops_or_stalls_is_no_failed_link),
        cmocka_unit_test(an_unstable_link_is_tried_less_and_less_often),
        cmocka_unit_test(another_relay_takes_over),
        cmocka_unit_test(a_node_joins_and_restarts_without_a_link_to_the_controllers_leader),
        cmocka_unit_test(large_batches_pass_two_relays),
        cmocka_unit_test(tls_passes_two_relays_which_serve_only_nodes),
        cmocka_unit_test(a_relay_connects_only_members_to_its_direct_peers),
        cmocka_unit_test(a_relay_stops_reading_when_the_target_does),
        cmocka_unit_test(only_the_side_with_a_shards_majority_names_its_kafka_leader)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
