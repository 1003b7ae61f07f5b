/* Tests several listeners on a simulated cluster, and that a ready node is a listed broker. */
#include "server/state/map/map_listeners.h"
#include "tests/unit/server/kafka/kafka_fixture.h"

enum { INSIDE_PORT = 19092, OUTSIDE_PORT = 29092, ALL_THREE = 7, READY_MS = 5000 };

/* The settings of each node's next start. */
static struct listener_options {
    uint16_t outside_port; /* advertised; 0: the node lacks the listener */
    uint16_t native_port;  /* 0: the usual one */
    unsigned features;
} options[NODES] = {
    {.outside_port = 31}, {.outside_port = 32}, {.outside_port = 33}, {.outside_port = 34}};

static void three_listeners(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    int n = snprintf(s->kafka_listeners, SETTING_MAX, "INSIDE://n%u:%d", node + 1, INSIDE_PORT);
    if (options[node].outside_port != 0) {
        snprintf(s->kafka_listeners + n, SETTING_MAX - (size_t)n, ",OUTSIDE://n%u:%d", node + 1,
                 OUTSIDE_PORT);
        snprintf(s->kafka_advertised_listeners, SETTING_MAX, "OUTSIDE://gateway.example:%u",
                 options[node].outside_port);
    }
    s->test_features = options[node].features;
    s->join = node == 3;
    s->lanes = 2;
    s->snapshot_bytes = 2048;
    s->trailing_bytes = 512;
}

static void check_address(uint16_t listener, int32_t id, const char *host, int32_t port)
{
    CHECK(id >= 1 && id <= NODES);
    char own[8];
    snprintf(own, sizeof own, "n%d", id);
    bool outside = listener == OUTSIDE_PORT;
    CHECK(strcmp(host, outside ? "gateway.example" : own) == 0);
    CHECK(port == (outside ? options[id - 1].outside_port : listener));
}

/* Checks the addresses and leaders in all responses that name brokers. Returns the brokers as a
 * bit for each node. */
static unsigned list_brokers(struct world *w, unsigned node, uint16_t listener)
{
    struct kafka_client *c = kafka_dial_port(w, node, listener, NULL);
    const struct kafka_metadata_request all = {.n_topics = -1};
    const struct kafka_metadata_response *m = KAFKA_CALL(c, 12, &all);
    unsigned listed = 0;
    for (int32_t i = 0; i < m->n_brokers; i++) {
        check_address(listener, m->brokers[i].node_id, m->brokers[i].host, m->brokers[i].port);
        listed |= 1u << (m->brokers[i].node_id - 1);
    }
    CHECK(m->controller_id > 0 && (listed >> (m->controller_id - 1) & 1));
    for (int32_t i = 0; i < m->n_topics; i++) {
        for (int32_t k = 0; k < m->topics[i].n_partitions; k++) {
            int32_t id = m->topics[i].partitions[k].leader_id;
            CHECK(id > 0 && (listed >> (id - 1) & 1));
        }
    }
    const struct kafka_describe_cluster_response *d =
        KAFKA_CALL(c, 1, KAFKA_NEW(c, describe_cluster_request));
    CHECK(d->n_brokers >= m->n_brokers);
    for (int32_t i = 0; i < d->n_brokers; i++) {
        check_address(listener, d->brokers[i].broker_id, d->brokers[i].host, d->brokers[i].port);
    }
    const struct kafka_find_coordinator_request find = {.key = "g"};
    const struct kafka_find_coordinator_response *f = KAFKA_CALL(c, 3, &find);
    CHECK(f->error_code == 0);
    check_address(listener, f->node_id, f->host, f->port);
    kafka_hang_up(c);
    return listed;
}

static void check_all_listeners(struct world *w, unsigned node, unsigned brokers)
{
    CHECK(list_brokers(w, node, KAFKA_TEST_PORT) == brokers);
    CHECK(list_brokers(w, node, INSIDE_PORT) == brokers);
    CHECK(list_brokers(w, node, OUTSIDE_PORT) == brokers);
}

/* Returns at the first moment at which the node is ready, which must be without a warning. */
static void start_until_ready(struct world *w, unsigned node)
{
    char reason[ERR_MAX];
    node_down(w, node, SIM_CRASH_KILL);
    node_up(w, node);
    for (unsigned ms = 0; w->nodes[node].node == NULL || !node_ready(w->nodes[node].node, reason);
         ms++) {
        CHECK(ms < 4 * READY_MS);
        run_ms(w, 1);
    }
    CHECK(reason[0] == '\0');
}

static void open_three(struct world *w)
{
    w->tune = three_listeners;
    world_open(w, 3);
    create_shards(w, 0, "orders", 6, 3);
}

STORY(each_listener_has_its_own_addresses_through_failures)
{
    open_three(w);
    for (unsigned node = 0; node < 3; node++) {
        check_all_listeners(w, node, ALL_THREE);
    }
    node_down(w, 0, SIM_CRASH_KILL);
    run_ms(w, 5000);
    check_all_listeners(w, 1, 6);

    options[0].outside_port = 41;
    start_until_ready(w, 0);
    run_ms(w, 10); /* the other nodes apply the same entry a moment later */
    for (unsigned node = 0; node < 3; node++) {
        check_all_listeners(w, node, ALL_THREE);
    }
}

STORY(a_joining_node_gets_the_listeners_from_a_snapshot)
{
    open_three(w);
    for (unsigned i = 0; i < 40; i++) {
        char name[8];
        snprintf(name, sizeof name, "s%u", i);
        create_stream(w, 0, name, 1);
    }
    Sluice__NodeChange add = SLUICE__NODE_CHANGE__INIT;
    add.kind = SLUICE__NODE_CHANGE__KIND__ADD;
    add.node = 4;
    add.address = (char *)"n4:4570";
    CHECK(request_code(dial(w, 0), FRAME_NODE_CHANGE, &add) == 0);
    start_until_ready(w, 3);
    run_ms(w, 10);
    check_all_listeners(w, 0, 15);
    check_all_listeners(w, 3, 15);
}

STORY(a_node_without_the_listener_is_omitted_and_counted)
{
    open_three(w);
    options[2].outside_port = 0;
    start_until_ready(w, 2);
    run_ms(w, 2000);
    CHECK(list_brokers(w, 0, OUTSIDE_PORT) == 3 && list_brokers(w, 0, INSIDE_PORT) == ALL_THREE);
    struct kafka_client *c = kafka_dial_port(w, 0, OUTSIDE_PORT, NULL);
    run_ms(w, 10);
    const struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(m.listeners[1].missing_nodes == 0 && m.listeners[2].missing_nodes == 1);
    CHECK(!c->ended && m.listeners[1].connections == 0 && m.listeners[2].connections == 1);
}

STORY(below_level_15_a_named_listener_names_only_its_node)
{
    options[2].features = FEATURE_LEVEL_LISTENERS - 1;
    open_three(w);
    run_ms(w, 2000);
    CHECK(w->nodes[0].node->map->level == 14 && w->nodes[0].node->map->listeners == NULL);
    CHECK(list_brokers(w, 1, KAFKA_TEST_PORT) == ALL_THREE);
    CHECK(list_brokers(w, 1, OUTSIDE_PORT) == 2);
    start_until_ready(w, 1);

    options[2].features = 0;
    start_until_ready(w, 2);
    run_ms(w, 3000);
    check_all_listeners(w, 1, ALL_THREE);
}

STORY(a_closed_port_does_not_block_an_upgrade)
{
    char reason[ERR_MAX];
    options[2].features = FEATURE_LEVEL_KAFKA - 1;
    w->tune = three_listeners;
    world_open(w, 3);
    CHECK(node_ready(w->nodes[0].node, reason) && strstr(reason, "feature level 13") != NULL);
    options[2].features = 0;
    start_until_ready(w, 2);
    run_ms(w, 200);
    CHECK(node_ready(w->nodes[0].node, reason) && reason[0] == '\0');
    check_all_listeners(w, 0, ALL_THREE);
}

STORY(a_new_node_is_a_broker_once_it_is_ready)
{
    w->tune = three_listeners;
    world_open(w, 1);
    node_down(w, 0, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[0].host);
    start_until_ready(w, 0);
    const struct cluster_map *map = w->nodes[0].node->map;
    CHECK(map->nodes[0].kafka_port != 0 && map_listeners_of(map->listeners, 1)->n == 2);
    check_all_listeners(w, 0, 1);
}

STORY(an_early_client_gets_the_current_address_or_no_response)
{
    open_three(w);
    node_down(w, 0, SIM_CRASH_KILL);
    options[0].outside_port = 41;
    node_up(w, 0);
    const struct kafka_metadata_response *m = NULL;
    for (unsigned attempt = 0; m == NULL; attempt++) {
        CHECK(attempt < READY_MS);
        struct kafka_client *c = kafka_dial_port(w, 0, OUTSIDE_PORT, NULL);
        const struct kafka_metadata_request none = {0};
        m = c->connected && !c->ended ? kafka_await(c, KAFKA_SEND(c, 12, &none), 100) : NULL;
    }
    CHECK(m->n_brokers > 0 && m->brokers[0].node_id == 1 && m->brokers[0].port == 41);
}

static void native_port_only(struct settings *s, unsigned node)
{
    unsigned port = options[node].native_port != 0 ? options[node].native_port : 4570;
    snprintf(s->listen, sizeof s->listen, "n1:%u", port);
    snprintf(s->cluster, sizeof s->cluster, "1=n1:%u", port);
}

STORY(a_ready_node_has_its_new_native_address_in_the_map)
{
    w->tune = native_port_only;
    world_open(w, 1);
    options[0].native_port = 4580;
    start_until_ready(w, 0);
    CHECK(w->nodes[0].node->map->nodes[0].port == 4580);
}

static void scram_listener(struct settings *s, unsigned node)
{
    kafka_auth_on(s, node);
    snprintf(s->kafka_listeners, SETTING_MAX, "SASL_PLAINTEXT://n1:%d", INSIDE_PORT);
}

STORY(sasl_plaintext_offers_only_scram_and_needs_credentials)
{
    w->tune = scram_listener;
    world_open(w, 1);
    struct kafka_client *c = kafka_dial_port(w, 0, INSIDE_PORT, NULL);
    const struct kafka_sasl_handshake_request plain = {.mechanism = "PLAIN"};
    const struct kafka_sasl_handshake_response *r = KAFKA_CALL(c, 1, &plain);
    CHECK(r->error_code == KAFKA_E_UNSUPPORTED_SASL_MECHANISM && r->n_mechanisms == 2);
    CHECK(strcmp(r->mechanisms[0], "SCRAM-SHA-256") == 0 && kafka_await_end(c, 1000));

    c = kafka_dial_port(w, 0, INSIDE_PORT, NULL);
    const struct kafka_metadata_request none = {0};
    CHECK(kafka_await(c, KAFKA_SEND(c, 12, &none), 1000) == NULL && c->ended);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_listener_has_its_own_addresses_through_failures),
        cmocka_unit_test(a_joining_node_gets_the_listeners_from_a_snapshot),
        cmocka_unit_test(a_node_without_the_listener_is_omitted_and_counted),
        cmocka_unit_test(below_level_15_a_named_listener_names_only_its_node),
        cmocka_unit_test(a_closed_port_does_not_block_an_upgrade),
        cmocka_unit_test(a_new_node_is_a_broker_once_it_is_ready),
        cmocka_unit_test(an_early_client_gets_the_current_address_or_no_response),
        cmocka_unit_test(a_ready_node_has_its_new_native_address_in_the_map),
        cmocka_unit_test(sasl_plaintext_offers_only_scram_and_needs_credentials),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
