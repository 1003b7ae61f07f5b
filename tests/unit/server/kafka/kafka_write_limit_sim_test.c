/* A shard's write limit slows Kafka producers down, and neither refuses nor reorders their batches.
 * All times are simulated. */
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#include <inttypes.h>

#include "server/shard/heat.h"

enum { RECORD = 1000, RATE = 1000 /* such records per second */, STEP_MS = 5 };

static void with_limits(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_bytes_per_s = (uint64_t)RATE * RECORD;
    s->saved_capacity_s = 0;
}

static struct kafka_client *open_limited(struct world *w, unsigned nodes)
{
    w->tune = with_limits;
    return open_topic(w, nodes);
}

/* Returns a batch of large records whose timestamps count up from `first`. */
static struct test_batch large_records(int64_t first, uint32_t count)
{
    static const uint8_t value[RECORD];
    struct test_batch b = {0};
    struct kafka_bytes fields = fields_of(NULL, value, sizeof value);
    while (b.count < count) {
        add_record(&b, first + b.count, fields);
    }
    return b;
}

static int32_t throttle_time_ms(struct kafka_client *c, struct test_batch b)
{
    const int32_t id = send_batch(c, b);
    CHECK(outcome(c, id)->error_code == 0);
    return ((const struct kafka_produce_response *)c->sent[id].response)->throttle_time_ms;
}

static bool is_near(int64_t value, int64_t expected)
{
    const bool near = value * 10 >= expected * 9 && value * 10 <= expected * 11;
    if (!near) {
        print_error("%" PRId64 " is not within 10%% of %" PRId64 "\n", value, expected);
    }
    return near;
}

/* ---- writers ---- */

/* Like librdkafka, it ignores throttle_time_ms. A native one has `native` instead of `kafka`. */
struct test_writer {
    struct kafka_client *kafka;
    struct client *native;
    uint32_t batch;     /* records */
    int32_t window;     /* requests in flight */
    uint32_t gap_ms;    /* between two requests */
    int32_t timeout_ms; /* 0: much shorter than a backlog */
    int64_t producer;

    int32_t acknowledged;
    int64_t sent, stored, last_offset;
    uint64_t next_ms, sent_ms, longest_ms; /* longest_ms is meaningful if the window is 1 */
};

static void step_kafka(struct test_writer *t, bool sends)
{
    struct kafka_client *c = t->kafka;
    CHECK(c != NULL);
    while (t->acknowledged < c->n_sent && c->sent[t->acknowledged + 1].response != NULL) {
        const struct kafka_produce_response_partition *p = outcome(c, ++t->acknowledged);
        CHECK(p->error_code == 0 && p->base_offset >= t->last_offset);
        t->last_offset = p->base_offset + t->batch;
        t->stored += t->batch;
        t->longest_ms = max_u64(t->longest_ms, now_ms(c->w) - t->sent_ms);
    }
    while (sends && c->n_sent - t->acknowledged < t->window && now_ms(c->w) >= t->next_ms) {
        struct test_batch b =
            sequenced(large_records(t->sent, t->batch), t->producer, (uint32_t)t->sent);
        b.timeout_ms = t->timeout_ms != 0 ? t->timeout_ms : 3000;
        send_batch(c, b);
        out_free(&b.records);
        t->sent += t->batch;
        t->sent_ms = now_ms(c->w);
        t->next_ms = t->sent_ms + t->gap_ms;
    }
}

static void step_native(struct test_writer *t)
{
    struct client *c = t->native;
    if (now_ms(c->w) >= t->next_ms) {
        t->next_ms = now_ms(c->w) + t->gap_ms;
        c->n_got = 0;
        int code = decode(client_await(c, put_send(c, NULL, 0, 1, t->batch * RECORD), 5000)).code;
        CHECK(code == 0 || code == SLUICE_E_THROTTLED);
        t->sent += t->batch;
        t->stored += code == 0 ? t->batch : 0;
    }
}

/* Runs the writers, and returns how many records all of them have stored in that time. */
static int64_t run_writers(struct world *w, struct test_writer *writers, size_t n, uint64_t ms)
{
    for (size_t i = 0; i < n; i++) {
        writers[i].stored = 0;
        writers[i].longest_ms = 0;
    }
    for (uint64_t end_ms = now_ms(w) + ms; now_ms(w) < end_ms; run_ms(w, STEP_MS)) {
        for (size_t i = 0; i < n; i++) {
            if (writers[i].native != NULL) {
                step_native(&writers[i]);
            } else {
                step_kafka(&writers[i], true);
            }
        }
    }
    int64_t stored = 0;
    for (size_t i = 0; i < n; i++) {
        stored += writers[i].stored;
    }
    return stored;
}

static void check_complete_log(struct test_writer *t)
{
    outcome(t->kafka, t->kafka->n_sent);
    step_kafka(t, false);
    CHECK(log_counts_to(t->kafka, t->sent));
}

/* ---- one producer ---- */

/* The backlog is much longer than the requests' timeout. */
static void check_backlog(struct test_writer t)
{
    run_writers(t.kafka->w, &t, 1, 15000);
    CHECK(is_near(run_writers(t.kafka->w, &t, 1, 20000), 20L * RATE));
    check_complete_log(&t);
}

STORY(k11_a_backlog_of_large_batches_is_stored_in_order)
{
    check_backlog((struct test_writer){.kafka = open_limited(w, 1), .batch = 900, .window = 10});
}

STORY(k11_a_backlog_of_small_batches_is_stored_in_order)
{
    check_backlog((struct test_writer){.kafka = open_limited(w, 1), .batch = 5, .window = 1500});
}

STORY(k11_a_forwarded_backlog_is_stored_in_order)
{
    struct kafka_client *c = kafka_dial(w, (open_limited(w, 3)->node + 1) % 3);
    check_backlog((struct test_writer){.kafka = c, .batch = 100, .window = 80});
}

STORY(k11_an_idempotent_backlog_is_stored_in_order)
{
    struct kafka_client *c = open_limited(w, 1);
    check_backlog((struct test_writer){.kafka = c, .batch = 900, .window = 5, .producer = 7});
}

STORY(k11_a_backlog_outlasts_splits_and_new_leaders)
{
    struct test_writer t = {.kafka = open_limited(w, 3), .batch = 200, .window = 40};
    for (unsigned round = 0; round < 2; round++) {
        run_writers(w, &t, 1, 9000);
        const struct map_stream *s = cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id);
        Sluice__Transfer transfer = SLUICE__TRANSFER__INIT;
        transfer.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
        transfer.shard = s->open[0]->shard;
        Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
        split.name = (char *)"s";
        split.kind = SLUICE__STREAM_RESHARD__KIND__SPLIT;
        split.shard = transfer.shard;
        CHECK(request_code(dial(w, 0), FRAME_TRANSFER, &transfer) == 0);
        run_writers(w, &t, 1, 9000);
        client_send(dial(w, 0), FRAME_STREAM_RESHARD, &split, NULL, 0);
    }
    run_writers(w, &t, 1, 9000);
    CHECK(cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id)->n_open == 3);
    check_complete_log(&t);
}

STORY(batches_without_acks_are_slowed_down)
{
    enum { BATCH = 100, BATCHES = 150 };
    struct kafka_client *c = open_limited(w, 1);
    for (int64_t i = 0; i < BATCHES; i++) {
        struct test_batch b = large_records(i * BATCH, BATCH);
        b.no_acks = true;
        b.timeout_ms = 1000;
        send_batch(c, b);
        run_ms(w, 20);
    }
    run_ms(w, 5000);
    CHECK(is_near((int64_t)shard_on(w, 0)->state.next, 9L * RATE));
    run_ms(w, 10000);
    CHECK(log_counts_to(kafka_dial(w, 0), (int64_t)BATCH * BATCHES) && !c->ended);
}

STORY(small_records_meet_only_the_limit_on_bytes)
{
    struct kafka_client *c = open_limited(w, 1);
    for (int64_t i = 0; i < 4; i++) {
        CHECK(throttle_time_ms(c, numbered(i * 5000, 5000)) == 0);
    }
    CHECK(w->nodes[0].node->shared.lanes[0]->metrics.put_throttled_total == 0);
    CHECK(put(dial(w, 0), NULL, 0, 100).code == 0);
}

STORY(a_pause_is_reported_and_holds_only_produce_requests)
{
    struct kafka_client *c = open_limited(w, 1);
    CHECK(throttle_time_ms(c, large_records(0, 900)) == 0);
    CHECK(is_near(throttle_time_ms(c, large_records(900, 4100)), 4000));
    const uint64_t paused_ms = now_ms(w);
    KAFKA_CALL(c, 12, KAFKA_NEW(c, metadata_request));
    CHECK(now_ms(w) < paused_ms + 100);
    const int32_t next = send_batch(c, large_records(5000, 100));
    CHECK(kafka_await(c, next, 3000) == NULL && kafka_node_metrics(w, 0).memory_bytes == 0);
    CHECK(outcome(c, next)->base_offset == 5000 && is_near((int64_t)(now_ms(w) - paused_ms), 4000));
}

STORY(producers_that_reconnect_leave_a_limited_debt)
{
    open_limited(w, 1);
    for (int64_t i = 0; i < 12; i++) {
        CHECK(throttle_time_ms(kafka_dial(w, 0), large_records(0, 5000)) <= 20000);
    }
    CHECK(throttle_time_ms(kafka_dial(w, 0), sequenced(large_records(0, 1), 7, 0)) < 20);
    CHECK(throttle_time_ms(kafka_dial(w, 0), sequenced(large_records(0, 3000), 8, 0)) > 19000);
    run_ms(w, 28000);
    CHECK(is_near(throttle_time_ms(kafka_dial(w, 0), large_records(0, 5000)), 7000));
}

STORY(throttled_batches_are_counted)
{
    struct test_writer t = {.kafka = open_limited(w, 1), .batch = 500, .window = 1};
    run_writers(w, &t, 1, 60000);
    const struct lane_metrics *m = &w->nodes[0].node->shared.lanes[0]->metrics;
    CHECK(is_near((int64_t)m->put_throttled_total, t.acknowledged));
    CHECK(m->put_throttled_total < (uint64_t)t.acknowledged);
    CHECK(m->put_records_total >= (uint64_t)t.stored && m->put_records_total <= (uint64_t)t.sent);
    struct heat_rates rates;
    CHECK(shard_load(shard_on(w, 0), &rates));
    CHECK(is_near((int64_t)rates.refused_bytes_per_s, (int64_t)RATE * RECORD));
    CHECK(
        is_near((int64_t)(rates.bytes_per_s - rates.refused_bytes_per_s), (int64_t)RATE * RECORD));
    CHECK(is_near((int64_t)rates.kafka_records_per_s, RATE) && rates.overload > 1);
    struct heat_key keys[HEAT_KEYS];
    CHECK(heat_keys(shard_on(w, 0)->heat, 0, keys) == 0); /* the records have no keys */
}

/* ---- several writers ---- */

STORY(producers_share_a_shard_and_a_light_one_is_not_delayed)
{
    const unsigned leading = open_limited(w, 3)->node;
    struct test_writer writers[] = {
        {.kafka = kafka_dial(w, leading), .batch = 1, .window = 1, .gap_ms = 100},
        {.kafka = kafka_dial(w, leading), .batch = 500, .window = 4},
        {.kafka = kafka_dial(w, (leading + 1) % 3), .batch = 500, .window = 4},
        {.kafka = kafka_dial(w, leading), .batch = 16, .window = 5, .producer = 7},
        {.kafka = kafka_dial(w, leading), .batch = 16, .window = 1}};
    run_writers(w, writers, ARRAY_LEN(writers), 10000);
    CHECK(is_near(run_writers(w, writers, ARRAY_LEN(writers), 30000), 30L * RATE));
    CHECK(is_near(writers[0].stored, 300) && writers[0].longest_ms < 50);
    for (size_t i = 1; i < ARRAY_LEN(writers); i++) {
        CHECK(writers[i].stored > 30L * RATE / 8);
    }
}

/* Returns the records that the slowest of many producers on one shard stores in 40 s. */
static int64_t run_crowd(struct world *w, int64_t first_producer)
{
    const unsigned leading = open_limited(w, 1)->node;
    struct test_writer writers[12];
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        writers[i] =
            (struct test_writer){.kafka = kafka_dial(w, leading),
                                 .batch = i % 2 ? 500 : 100,
                                 .window = 4,
                                 .producer = first_producer != 0 ? first_producer + (int64_t)i : 0};
    }
    run_writers(w, writers, ARRAY_LEN(writers), 40000);
    const int64_t stored = run_writers(w, writers, ARRAY_LEN(writers), 40000);
    CHECK(first_producer == 0 ? stored < 40L * 2 * RATE : is_near(stored, 40L * RATE));
    int64_t least = INT64_MAX;
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        least = writers[i].stored < least ? writers[i].stored : least;
    }
    return least;
}

/* librdkafka would resend the requests that stay in a full socket for a minute. */
STORY(k11_each_of_many_producers_empties_its_socket_in_time)
{
    CHECK(run_crowd(w, 0) * RECORD > 4500000);
}

STORY(many_idempotent_producers_share_the_limit)
{
    CHECK(run_crowd(w, 1) > 0);
}

enum { CROWD = 12, SHARE = RATE / (CROWD + 2) };

/* A crowd with librdkafka's batches overloads a shard. Of three other producers, one is light, one
 * sends half of its share, and one sends as much as it may. The crowd uses other nodes, whose
 * connections have the same ids. Returns the records that all of them store in a second. */
static int64_t check_shares_in_crowd(struct world *w, bool idempotent)
{
    const unsigned leading = open_limited(w, 3)->node;
    struct test_writer writers[CROWD + 3] = {
        {.batch = 1, .window = 1, .gap_ms = 200, .producer = 1},
        {.batch = 7, .window = 1, .gap_ms = 7 * 2000 / SHARE, .producer = 2},
        {.batch = 16, .window = 5, .producer = 3}};
    for (unsigned i = 0; i < ARRAY_LEN(writers); i++) {
        if (i >= 3) {
            writers[i] =
                (struct test_writer){.batch = 900, .window = 2, .producer = idempotent ? i + 1 : 0};
        }
        writers[i].kafka = kafka_dial(w, (leading + (i < 3 ? 0 : 1 + i % 2)) % 3);
    }
    run_writers(w, writers, ARRAY_LEN(writers), 50000);
    const int64_t stored = run_writers(w, writers, ARRAY_LEN(writers), 50000);
    CHECK(writers[0].longest_ms < 50 && is_near(writers[0].stored, 50L * 5));
    CHECK(writers[1].longest_ms < 50 && is_near(writers[1].stored, 50L * SHARE / 2));
    CHECK(is_near(writers[2].stored, 50L * (RATE - 5 - SHARE / 2) / (CROWD + 1)));
    return stored / 50;
}

STORY(a_crowd_without_idempotence_leaves_others_their_share)
{
    CHECK(is_near(check_shares_in_crowd(w, false), CROWD * 131 + 5 + SHARE / 2 + SHARE));
}

STORY(an_idempotent_crowd_leaves_others_their_share)
{
    CHECK(is_near(check_shares_in_crowd(w, true), RATE));
}

/* The crowd keeps the debt at its maximum, so the shard forgives some all the time. */
STORY(forgiven_debt_does_not_raise_the_share_of_others)
{
    enum { OTHERS = 24 };
    struct test_writer writers[CROWD + OTHERS];
    open_limited(w, 1);
    for (unsigned i = 0; i < ARRAY_LEN(writers); i++) {
        writers[i] = (struct test_writer){.kafka = kafka_dial(w, 0),
                                          .batch = i < CROWD ? 50 + 10 * i : 16,
                                          .window = i < CROWD ? 2 : 1,
                                          .producer = i < CROWD ? 0 : i};
    }
    run_writers(w, writers, ARRAY_LEN(writers), 30000);
    run_writers(w, writers, ARRAY_LEN(writers), 30000);
    CHECK(is_near(writers[CROWD].stored, 30L * RATE / (CROWD + OTHERS)));
}

/* Each of them sends one large batch and disconnects, so no pause slows them down. */
STORY(short_lived_producers_count_as_one)
{
    struct test_writer light = {
        .kafka = open_limited(w, 1), .batch = 20, .window = 1, .gap_ms = 200, .producer = 1};
    for (unsigned i = 0; i < 60; i++) {
        struct kafka_client *c = kafka_dial(w, 0);
        throttle_time_ms(c, large_records(0, 900));
        kafka_hang_up(c);
        run_writers(w, &light, 1, 600);
        CHECK(light.stored >= 40 && light.longest_ms < 50);
    }
}

STORY(many_light_producers_share_the_limit)
{
    struct test_writer writers[200];
    open_limited(w, 1);
    for (unsigned i = 0; i < ARRAY_LEN(writers); i++) {
        writers[i] = (struct test_writer){
            .kafka = kafka_dial(w, 0), .batch = 5, .window = 1, .gap_ms = 500, .producer = i + 1};
    }
    run_writers(w, writers, ARRAY_LEN(writers), 10000);
    CHECK(is_near(run_writers(w, writers, ARRAY_LEN(writers), 15000), 15L * RATE));
}

/* Without a limit, or with saved capacity, more arrives than the shard's queue holds. */
STORY(k11_a_long_queue_refuses_no_batch)
{
    const struct sim_disk slow = {.sync_ns = {MS, MS}, .bytes_per_s = 10 << 20};
    struct test_writer writers[12];
    open_topic(w, 1);
    sim_host_set_disk(w->nodes[0].host, &slow);
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        writers[i] = (struct test_writer){.kafka = kafka_dial(w, 0), .batch = 1000, .window = 1};
        step_kafka(&writers[i], true);
        outcome(writers[i].kafka, 1);
        writers[i].window = 8;
        writers[i].timeout_ms = 30000;
    }
    struct client *native = dial(w, 0);
    run_writers(w, writers, ARRAY_LEN(writers), 1000);
    const uint64_t id = put_send(native, NULL, 0, 1, 1000 * RECORD);
    run_writers(w, writers, ARRAY_LEN(writers), 5000);
    CHECK(decode(client_await(native, id, 30000)).code == 0);
    for (size_t i = 0; i < ARRAY_LEN(writers); i++) {
        outcome(writers[i].kafka, writers[i].kafka->n_sent);
        step_kafka(&writers[i], false);
    }
}

static void check_halves(struct world *w, uint32_t kafka_batch, uint32_t native_batch)
{
    struct test_writer writers[] = {
        {.kafka = open_limited(w, 1), .batch = kafka_batch, .window = 5},
        {.native = dial(w, 0), .batch = native_batch, .gap_ms = native_batch / 4}};
    run_writers(w, writers, 2, 15000);
    CHECK(is_near(run_writers(w, writers, 2, 40000), 40L * RATE));
    CHECK(is_near(writers[0].stored, 20L * RATE) && is_near(writers[1].stored, 20L * RATE));
    run_writers(w, &writers[1], 1, 20000);
    CHECK(is_near(run_writers(w, &writers[1], 1, 20000), 20L * RATE));
    CHECK(!shard_on(w, 0)->capacity.overdrawn);
}

STORY(large_kafka_batches_and_small_native_ones_get_half_each)
{
    check_halves(w, 900, 40);
}

STORY(small_kafka_batches_and_large_native_ones_get_half_each)
{
    check_halves(w, 16, 900);
}

STORY(a_light_native_writer_is_not_refused_for_a_kafka_producer)
{
    struct test_writer writers[] = {{.kafka = open_limited(w, 1), .batch = 900, .window = 5},
                                    {.native = dial(w, 0), .batch = 10, .gap_ms = 50}};
    run_writers(w, writers, 2, 10000);
    writers[1].sent = 0;
    CHECK(is_near(run_writers(w, writers, 2, 30000), 30L * RATE));
    CHECK(writers[1].stored == writers[1].sent);
}

STORY(a_light_kafka_producer_is_not_delayed_for_a_native_writer)
{
    struct test_writer writers[] = {
        {.kafka = open_limited(w, 1), .batch = 1, .window = 1, .gap_ms = 100},
        {.native = dial(w, 0), .batch = 40, .gap_ms = 10}};
    run_writers(w, writers, 2, 5000);
    CHECK(is_near(run_writers(w, writers, 2, 20000), 20L * RATE));
    CHECK(is_near(writers[0].stored, 200) && writers[0].longest_ms < 50);
}

STORY(kafka_writes_within_the_limit_add_nothing_to_it)
{
    struct kafka_client *c = open_limited(w, 1);
    struct test_writer t = {.native = dial(w, 0), .batch = 400};
    for (int i = 0; i < 3; i++) {
        CHECK(throttle_time_ms(c, large_records(i, 1)) == 0);
        step_native(&t);
    }
    CHECK(t.stored == 800);
}

/* ---- warnings ---- */

static unsigned count_warnings(struct world *w)
{
    unsigned n = 0;
    const char *p = log_history_copy(&w->nodes[0].node->log_history);
    while ((p = strstr(p + 1, "throttled by a shard's write limit stream=s ")) != NULL) {
        n++;
    }
    return n;
}

STORY(lasting_throttling_is_logged_once_a_minute)
{
    struct test_writer writers[] = {{.kafka = open_limited(w, 1), .batch = 100, .window = 1},
                                    {.kafka = kafka_dial(w, 0), .batch = 100, .window = 1}};
    for (unsigned burst = 0; burst < 2; burst++) {
        run_writers(w, writers, 2, 8000);
        run_ms(w, 7000);
    }
    CHECK(count_warnings(w) == 0);
    run_writers(w, writers, 2, 12000);
    CHECK(count_warnings(w) == 1);
    run_writers(w, writers, 2, 55000);
    CHECK(count_warnings(w) == 1);
    run_writers(w, writers, 2, 10000);
    CHECK(count_warnings(w) == 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k11_a_backlog_of_large_batches_is_stored_in_order),
        cmocka_unit_test(k11_a_backlog_of_small_batches_is_stored_in_order),
        cmocka_unit_test(k11_a_forwarded_backlog_is_stored_in_order),
        cmocka_unit_test(k11_an_idempotent_backlog_is_stored_in_order),
        cmocka_unit_test(k11_a_backlog_outlasts_splits_and_new_leaders),
        cmocka_unit_test(batches_without_acks_are_slowed_down),
        cmocka_unit_test(small_records_meet_only_the_limit_on_bytes),
        cmocka_unit_test(a_pause_is_reported_and_holds_only_produce_requests),
        cmocka_unit_test(producers_that_reconnect_leave_a_limited_debt),
        cmocka_unit_test(throttled_batches_are_counted),
        cmocka_unit_test(producers_share_a_shard_and_a_light_one_is_not_delayed),
        cmocka_unit_test(k11_each_of_many_producers_empties_its_socket_in_time),
        cmocka_unit_test(many_idempotent_producers_share_the_limit),
        cmocka_unit_test(a_crowd_without_idempotence_leaves_others_their_share),
        cmocka_unit_test(an_idempotent_crowd_leaves_others_their_share),
        cmocka_unit_test(forgiven_debt_does_not_raise_the_share_of_others),
        cmocka_unit_test(short_lived_producers_count_as_one),
        cmocka_unit_test(many_light_producers_share_the_limit),
        cmocka_unit_test(k11_a_long_queue_refuses_no_batch),
        cmocka_unit_test(large_kafka_batches_and_small_native_ones_get_half_each),
        cmocka_unit_test(small_kafka_batches_and_large_native_ones_get_half_each),
        cmocka_unit_test(a_light_native_writer_is_not_refused_for_a_kafka_producer),
        cmocka_unit_test(a_light_kafka_producer_is_not_delayed_for_a_native_writer),
        cmocka_unit_test(kafka_writes_within_the_limit_add_nothing_to_it),
        cmocka_unit_test(lasting_throttling_is_logged_once_a_minute),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
