/* Tests Kafka connections: framing, order, limits and shutdown. */
#include "server/kafka/connection.h"
#include "server/settings_impl.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#define BYTES(literal) literal, sizeof(literal) - 1

static const struct kafka_api_versions_request versions = {"test", "1"};

static bool is_served(struct kafka_client *c)
{
    return kafka_await(c, KAFKA_SEND(c, 3, &versions), 1000) != NULL;
}

/* Returns an ApiVersions request that is padded to `size` bytes, including its length. */
static struct out_buffer padded_request(struct kafka_client *c, size_t size)
{
    struct out_buffer frame = kafka_frame(c, KAFKA_TYPE_OF(&versions), 3, &versions);
    size_t padding = size - frame.len;
    memset(out_room(&frame, padding), 0xee, padding);
    put_u32(frame.data, htobe32((uint32_t)(size - KAFKA_LENGTH_SIZE)));
    return frame;
}

static void check_released(struct world *w, uint64_t connections)
{
    run_ms(w, 100);
    CHECK(kafka_node_metrics(w, 0).connections == connections);
    CHECK(kafka_node_metrics(w, 0).memory_bytes == 0);
}

STORY(a_newer_client_gets_the_versions_in_version_0)
{
    kafka_world_open(w, 1);
    struct kafka_client *c = kafka_dial(w, 0);
    int32_t id = KAFKA_SEND(c, 9, &versions);
    c->sent[id].version = 0;
    const struct kafka_api_versions_response *r = kafka_await(c, id, 1000);
    CHECK(r != NULL && r->error_code == 35 && r->n_api_keys == 1);
    CHECK(r->api_keys->api_key == KAFKA_API_API_VERSIONS && r->api_keys->max_version == 3);
    r = KAFKA_CALL(c, 3, &versions);
    CHECK(r->error_code == 0 && r->n_api_keys == KAFKA_API_COUNT);
    CHECK(r->api_keys[0].api_key == KAFKA_API_PRODUCE && r->api_keys[0].min_version == 0);
}

STORY(a_bad_request_closes_only_its_connection)
{
    static const struct {
        const char *data;
        size_t len;
    } bad[] = {
        {BYTES("\0\0\0\0")},
        {BYTES("\xff\xff\xff\xff")},
        {BYTES("\x02\0\0\x01\0\0")},   /* Produce, one byte above its limit */
        {BYTES("\0\x80\0\x01\0\x03")}, /* Metadata, one byte above its limit */
        {BYTES("\0\0\0\x01\0")},
        {BYTES("GET / HTTP/1.1\r\n\r\n")},
        {BYTES("\x16\x03\x01\x02\0")},
        {BYTES("\0\0\0\x0a\x03\xe8\0\0\0\0\0\x09\0\0")},         /* API key 1000 */
        {BYTES("\0\0\0\x0a\0\0\0\x02\0\0\0\x09\0\0")},           /* Produce v2 */
        {BYTES("\0\0\0\x0a\0\x12\0\0\0\0\0\x09\0\x01")},         /* truncated client id */
        {BYTES("\0\0\0\x0c\0\x11\0\x01\0\0\0\x09\0\0\xff\xff")}, /* null mechanism */
    };
    kafka_world_open(w, 1);
    struct kafka_client *other = kafka_dial(w, 0);
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct kafka_client *c = kafka_dial(w, 0);
        int32_t before = KAFKA_SEND(c, 3, &versions);
        kafka_send_bytes(c, bad[i].data, bad[i].len);
        KAFKA_SEND(c, 3, &versions);
        CHECK(kafka_await_end(c, 500) && c->last_received == before);
        CHECK(kafka_node_metrics(w, 0).protocol_errors_total == i + 1);
        CHECK(is_served(other));
    }
    check_released(w, 1);
}

STORY(requests_of_any_size_arrive_in_any_pieces)
{
    static const size_t sizes[] = {
        40,   KAFKA_INPUT_SIZE - 1, KAFKA_INPUT_SIZE, KAFKA_INPUT_SIZE + 1, 2 * KAFKA_INPUT_SIZE,
        99999};
    static const size_t pieces[] = {3, 100, KAFKA_INPUT_SIZE, 200000};
    kafka_world_open(w, 1);
    struct kafka_client *c = kafka_dial(w, 0);
    struct out_buffer all = {0};
    for (unsigned i = 0; i < 300; i++) {
        struct out_buffer one =
            padded_request(c, sizes[env_random_below(w->env, ARRAY_LEN(sizes))]);
        out_bytes(&all, one.data, one.len);
        out_free(&one);
    }
    for (size_t at = 0, n; at < all.len; at += n) {
        size_t max = at < 100 ? 1 : pieces[env_random_below(w->env, ARRAY_LEN(pieces))];
        n = min_u64(1 + env_random_below(w->env, max), all.len - at);
        kafka_send_bytes(c, all.data + at, n);
        run_ms(w, 1);
    }
    for (int32_t id = 1; id <= c->n_sent; id++) {
        CHECK(kafka_await(c, id, 1000) != NULL);
    }
    check_released(w, 1);
}

static void small_limits(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->memory = 64 << 20; /* a quarter is for requests */
    s->connections_max = 8;
}

STORY(incomplete_requests_stay_within_the_memory_limit)
{
    w->tune = small_limits;
    kafka_world_open(w, 1);
    struct kafka_client *slow[4];
    for (size_t i = 0; i < ARRAY_LEN(slow); i++) {
        slow[i] = kafka_dial(w, 0);
        kafka_send_bytes(slow[i], BYTES("\0\x80\0\0\0\0"));
    }
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(is_served(c));
    CHECK(kafka_node_metrics(w, 0).memory_bytes == 16 << 20);
    struct out_buffer large = padded_request(c, 1 << 20);
    kafka_send_bytes(c, large.data, large.len);
    CHECK(kafka_await(c, c->n_sent, 1000) == NULL);
    CHECK(kafka_await(c, c->n_sent, 8000) != NULL);
    for (size_t i = 0; i < ARRAY_LEN(slow); i++) {
        CHECK(kafka_await_end(slow[i], 12000));
    }
    check_released(w, 1);
}

static void small_limits_with_auth(struct settings *s, unsigned node)
{
    small_limits(s, node);
    auth_on(s, node);
    s->lanes = 1; /* each lane has its own limit */
}

STORY(the_oldest_unauthenticated_connection_is_evicted_at_the_limit)
{
    w->tune = small_limits_with_auth;
    kafka_world_open(w, 1);
    struct user administrator;
    sign_in_admin(w, &administrator);
    struct kafka_client *user = kafka_sign_in(w, 0, &administrator);
    struct kafka_client *older = kafka_dial(w, 0), *newer = kafka_dial(w, 0);
    struct lane *l = w->nodes[0].node->shared.lanes[0];
    CHECK(is_served(newer));
    l->n_accept_max = l->n_connections;
    CHECK(is_served(older));
    kafka_sign_in(w, 0, &administrator);
    CHECK(kafka_await_end(older, 100) && is_served(newer));
    kafka_sign_in(w, 0, &administrator);
    CHECK(kafka_await_end(newer, 100));
    CHECK(kafka_await_end(kafka_dial(w, 0), 100) && is_served(user));
    CHECK(kafka_node_metrics(w, 0).connections_refused_total == 3);
}

STORY(connections_are_limited_and_idle_ones_close)
{
    w->tune = small_limits;
    kafka_world_open(w, 1);
    struct kafka_client *active = kafka_dial(w, 0), *idle = kafka_dial(w, 0);
    for (unsigned i = 2; i < w->nodes[0].node->shared.lanes[0]->admission->clients.limit; i++) {
        CHECK(is_served(kafka_dial(w, 0)));
    }
    CHECK(kafka_await_end(kafka_dial(w, 0), 100));
    run_ms(w, KAFKA_IDLE_MS - 5000);
    CHECK(is_served(active) && !idle->ended);
    run_ms(w, 10000);
    CHECK(is_served(active) && idle->ended);
    check_released(w, 1);
}

static void one_old_node(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->test_features = node == 2 ? FEATURE_LEVEL_KAFKA - 1 : 0;
}

STORY(the_port_closes_connections_until_the_feature_level_is_active)
{
    w->tune = one_old_node;
    world_open(w, 3);
    run_ms(w, 5000);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(!is_served(c) && c->ended);
    node_down(w, 2, SIM_CRASH_KILL);
    w->tune = kafka_on;
    node_up(w, 2);
    for (unsigned i = 0; !is_served(kafka_dial(w, 0)); i++) {
        CHECK(i < 120);
        run_ms(w, 1000);
    }
}

static void on_stopped(void *arg)
{
    *(bool *)arg = true;
}

static int32_t send_fetch(struct kafka_client *c, int64_t offset, int32_t wait_ms)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->max_wait_ms = wait_ms;
    q->min_bytes = 1;
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->fetch_offset = offset;
    q->topics->partitions->partition_max_bytes = 1 << 20;
    return KAFKA_SEND(c, 12, q);
}

STORY(a_node_stops_with_requests_in_flight)
{
    struct kafka_client *producer = open_topic(w, 1);
    struct kafka_client *waiting = kafka_dial(w, 0), *sending = kafka_dial(w, 0);
    kafka_send_bytes(sending, BYTES("\0\x10\0\0\0\0"));
    send_fetch(waiting, 0, 60000);
    sim_host_set_disk(w->nodes[0].host, &(struct sim_disk){.sync_ns = {200 * MS, 200 * MS}});
    int32_t id = send_batch(producer, numbered(0, 1));
    CHECK(kafka_await(producer, id, 50) == NULL);
    bool stopped = false;
    node_stop(w->nodes[0].node, on_stopped, &stopped);
    CHECK(outcome(producer, id)->error_code == 0);
    run_ms(w, 3000);
    CHECK(stopped && producer->ended && waiting->ended && sending->ended);
}

STORY(requests_take_effect_in_order)
{
    struct kafka_client *c = open_topic(w, 1);
    int32_t before = send_fetch(c, 0, 300);
    send_batch(c, numbered(0, 1));
    send_batch(c, numbered(1, 1));
    const struct kafka_fetch_response *r = kafka_await(c, send_fetch(c, 0, 0), 5000);
    CHECK(r != NULL && r->responses->partitions->high_watermark == 2);
    r = kafka_await(c, before, 0);
    CHECK(r->responses->partitions->high_watermark == 0);
    CHECK(kafka_await(c, send_fetch(c, 2, 60000), 100) == NULL);
    kafka_hang_up(c);
    check_released(w, 0);
}

STORY(records_without_acks_outlive_their_connection)
{
    enum { BATCHES = 3000 };
    struct kafka_client *c = open_topic(w, 1);
    for (int i = 0; i < BATCHES; i++) {
        struct test_batch b = numbered(i, 1);
        b.no_acks = true;
        send_batch(c, b);
    }
    CHECK(env_conn_unsent(&c->conn) == 0);
    kafka_hang_up(c);
    run_ms(w, 5000);
    check_released(w, 0);
    CHECK(log_counts_to(kafka_dial(w, 0), BATCHES));
}

STORY(a_client_that_does_not_read_is_slowed_down)
{
    enum { REQUESTS = 20000 };
    struct kafka_client *c = open_topic(w, 1);
    CHECK(log_counts_to(c, 0));
    env_conn_read(&c->conn, false);
    for (int i = 0; i < REQUESTS; i++) {
        KAFKA_SEND(c, 3, &versions);
    }
    run_ms(w, 2000);
    const struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(m.requests_total[KAFKA_INDEX_API_VERSIONS] < REQUESTS / 2 && m.memory_bytes < 17 << 20);
    CHECK(is_served(kafka_dial(w, 0)));
    env_conn_read(&c->conn, true);
    CHECK(kafka_await(c, c->n_sent, 10000) != NULL);
    check_released(w, 2);
}

static void settings_need_a_reachable_and_protected_address(void **state)
{
    (void)state;
    static const struct {
        const char *kafka, *advertise, *tls, *auth, *error;
    } cases[] = {
        {"[::1]:9092", "", "", "on", ""},
        {"0.0.0.0:9092", "a.example:1", "off", "", ""},
        {"0.0.0.0:9092", "a.example:1", "", "", "there is no certificate"},
        {"0.0.0.0:9092", "a.example:1", "off", "on", "eavesdropper"},
        {"0.0.0.0:9092", "", "off", "", "clients cannot connect"},
        {"127.0.0.1:9092", "[::]:9092", "", "", "clients cannot connect"},
        {"127.0.0.1:9092", "PLAINTEXT://a:9092", "", "", "host:port"},
        {"127.0.0.1:0", "", "", "", "host:port"},
        {"on", "", "", "", "host:port"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct settings s;
        char err[256];
        settings_defaults(&s);
        strcpy(s.kafka, cases[i].kafka);
        strcpy(s.kafka_advertise, cases[i].advertise);
        strcpy(s.tls, cases[i].tls);
        strcpy(s.auth, cases[i].auth);
        bool valid = settings_check(&s, err) == 0 && settings_check_plain(&s, err) == 0;
        assert_int_equal(valid, cases[i].error[0] == '\0');
        assert_non_null(strstr(err, cases[i].error));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newer_client_gets_the_versions_in_version_0),
        cmocka_unit_test(a_bad_request_closes_only_its_connection),
        cmocka_unit_test(requests_of_any_size_arrive_in_any_pieces),
        cmocka_unit_test(incomplete_requests_stay_within_the_memory_limit),
        cmocka_unit_test(the_oldest_unauthenticated_connection_is_evicted_at_the_limit),
        cmocka_unit_test(connections_are_limited_and_idle_ones_close),
        cmocka_unit_test(the_port_closes_connections_until_the_feature_level_is_active),
        cmocka_unit_test(a_node_stops_with_requests_in_flight),
        cmocka_unit_test(requests_take_effect_in_order),
        cmocka_unit_test(records_without_acks_outlive_their_connection),
        cmocka_unit_test(a_client_that_does_not_read_is_slowed_down),
        cmocka_unit_test(settings_need_a_reachable_and_protected_address),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
