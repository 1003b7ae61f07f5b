/* Tests Kafka connections: framing, order, limits and shutdown. */
#include "server/kafka/connection.h"
#include "tests/unit/server/kafka/kafka_fixture.h"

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
    CHECK(r != NULL && r->error_code == 35 && r->n_api_keys > 0);
    r = KAFKA_CALL(c, 3, &versions);
    CHECK(r->error_code == 0);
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

STORY(connections_are_limited_and_idle_ones_close)
{
    w->tune = small_limits;
    kafka_world_open(w, 1);
    struct kafka_client *active = kafka_dial(w, 0), *idle = kafka_dial(w, 0);
    for (unsigned i = 2; i < w->nodes[0].node->shared.lanes[0]->n_connections_max; i++) {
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

STORY(a_node_stops_with_open_connections)
{
    kafka_world_open(w, 1);
    struct kafka_client *idle = kafka_dial(w, 0), *sending = kafka_dial(w, 0);
    kafka_send_bytes(sending, BYTES("\0\x10\0\0\0\0"));
    CHECK(is_served(idle));
    bool stopped = false;
    node_stop(w->nodes[0].node, on_stopped, &stopped);
    run_ms(w, 1000);
    CHECK(stopped && idle->ended && sending->ended);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_newer_client_gets_the_versions_in_version_0),
        cmocka_unit_test(a_bad_request_closes_only_its_connection),
        cmocka_unit_test(requests_of_any_size_arrive_in_any_pieces),
        cmocka_unit_test(incomplete_requests_stay_within_the_memory_limit),
        cmocka_unit_test(connections_are_limited_and_idle_ones_close),
        cmocka_unit_test(the_port_closes_connections_until_the_feature_level_is_active),
        cmocka_unit_test(a_node_stops_with_open_connections),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
