/* Produce under crashes, throttling and leader changes: K3, K4, K11 and acks=0. */
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#include "server/kafka/produce/producers.h"

enum { RECORDS_PER_S = 1000, PRODUCERS_KEPT = 16, PIPELINE = 5 };

/* At this feature level a shard refuses Kafka's batches, as the leaders of earlier releases do. */
static void with_limits(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->test_features = BATCH_CODECS_FEATURE_LEVEL - 1;
    s->shard_records_per_s = RECORDS_PER_S;
    s->producers_per_shard = PRODUCERS_KEPT;
}

static void with_two_lanes(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->lanes = 2;
}

STORY(k3_the_leader_dies_during_a_forwarded_batch)
{
    enum { COUNT = 50, ROUNDS = 10, STEP_NS = 600000 };
    open_topic(w, 3);
    int64_t end = 0;
    unsigned stored_unknown = 0;
    for (uint64_t round = 0; round < ROUNDS; round++) {
        unsigned victim = await_leader(w, NO_NODE);
        struct kafka_client *c = kafka_dial(w, (victim + 1) % 3);
        CHECK(produce(c, numbered(end, 1))->base_offset == end);
        int32_t id = send_batch(c, numbered(++end, COUNT));
        sim_run_until(w->sim, sim_now_ns(w->sim) + round * STEP_NS);
        node_down(w, victim, round % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
        int16_t error = outcome(c, id)->error_code;
        await_leader(w, victim);
        node_up(w, victim);
        run_ms(w, 3000);
        bool unknown = error == KAFKA_E_REQUEST_TIMED_OUT, stored = read_log(c, 0).n > end;
        CHECK(unknown || error == (stored ? 0 : KAFKA_E_NOT_LEADER_OR_FOLLOWER));
        end += stored ? COUNT : 0;
        CHECK(log_counts_to(c, end));
        stored_unknown += unknown && stored;
    }
    CHECK(stored_unknown > 0);
}

STORY(k3_the_local_leader_loses_its_quorum)
{
    struct kafka_client *c = open_topic(w, 3);
    for (unsigned k = 1; k < 3; k++) { /* the entry is replicated, but never acknowledged */
        sim_cut(w->sim, w->nodes[(c->node + k) % 3].host, w->nodes[c->node].host, true);
    }
    CHECK(produce(c, numbered(0, 5))->error_code == KAFKA_E_REQUEST_TIMED_OUT);
    await_leader(w, c->node);
    CHECK(produce(c, numbered(5, 5))->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    cut_off(w, c->node, false);
    run_ms(w, 3000);
    CHECK(log_counts_to(c, 5));
}

/* Sends five batches of which only the first would fail by itself, and retries them. */
static void fail_first_of_five(struct kafka_client *c, int64_t producer, uint32_t sequence,
                               bool corrupt, int64_t *end)
{
    CHECK(produce(c, numbered(*end, RECORDS_PER_S))->base_offset == *end);
    *end += RECORDS_PER_S;
    run_ms(c->w, 20); /* the quota now admits the small batches */
    struct test_batch batches[PIPELINE];
    int32_t first = c->n_sent + 1;
    for (int i = 0; i < PIPELINE; i++) {
        struct test_batch b =
            sequenced(numbered(*end, i == 0 ? RECORDS_PER_S : 1), producer, sequence);
        batches[i] = b;
        sequence += b.count;
        *end += b.count;
        b.timeout_ms = 1000;
        b.corrupt = corrupt && i == 0;
        send_batch(c, b);
    }
    for (int i = 0; i < PIPELINE; i++) {
        CHECK(outcome(c, first + i)->error_code ==
              (corrupt && i == 0 ? KAFKA_E_CORRUPT_MESSAGE : KAFKA_E_NOT_LEADER_OR_FOLLOWER));
    }
    CHECK(produce(c, batches[0])->error_code == 0);
    CHECK(produce(c, batches[PIPELINE - 1])->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    for (int i = 1; i < PIPELINE; i++) {
        CHECK(produce(c, batches[i])->error_code == 0);
    }
    struct test_batch real_gap = sequenced(numbered(*end, 1), producer, sequence + 1);
    CHECK(produce(c, real_gap)->error_code == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER);
}

STORY(k4_a_failure_causes_no_sequence_error)
{
    static const uint32_t sequences[] = {0, INT32_MAX - 10, INT32_MAX - RECORDS_PER_S - 2};
    w->tune = with_limits;
    struct kafka_client *local = open_topic(w, 3), *remote = kafka_dial(w, (local->node + 1) % 3);
    int64_t end = 0, producer = 1;
    fail_first_of_five(remote, producer++, 0, false, &end);
    while (producer < 3 + PRODUCERS_KEPT) { /* afterwards any first sequence is accepted */
        CHECK(produce(local, sequenced(numbered(end++, 1), producer++, 0))->error_code == 0);
    }
    for (unsigned i = 0; i < 3 * 8; i++, producer++) {
        struct kafka_client *c = (i & 1) != 0 ? remote : local;
        uint32_t sequence = sequences[i / 8];
        if ((i & 2) != 0) {
            CHECK(produce(c, sequenced(numbered(end++, 1), producer, sequence++))->error_code == 0);
        }
        fail_first_of_five(c, producer, sequence, (i & 4) != 0, &end);
    }
    CHECK(log_counts_to(local, end));
}

STORY(k4_a_batch_may_be_abandoned_or_retried_elsewhere)
{
    struct kafka_client *c = open_topic(w, 1);
    struct test_batch failed = sequenced(numbered(0, 1), 7, 0);
    const struct test_batch retried = failed, next = sequenced(numbered(1, 1), 7, 1);
    failed.corrupt = true;
    CHECK(produce(c, failed)->error_code == KAFKA_E_CORRUPT_MESSAGE);
    for (int i = 0; i < 3; i++) {
        CHECK(produce(c, next)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
        run_ms(w, 11000);
    }
    CHECK(produce(c, next)->error_code == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER);
    CHECK(produce(c, failed)->error_code == KAFKA_E_CORRUPT_MESSAGE);
    CHECK(produce(kafka_dial(w, 0), retried)->base_offset == 0);
    CHECK(produce(c, next)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(produce(c, next)->base_offset == 1);
}

STORY(k4_an_unknown_producer_resumes_only_with_its_oldest_batch)
{
    struct kafka_client *c = open_topic(w, 1);
    const struct test_batch first = sequenced(numbered(0, 1), 7, 5);
    const struct test_batch second = sequenced(numbered(1, 1), 7, 6);
    CHECK(produce(c, first)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    for (int i = 0; i < 2; i++) {
        CHECK(produce(c, second)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    }
    CHECK(produce(c, first)->base_offset == 0 && produce(c, second)->base_offset == 1);

    c = kafka_dial(w, 0);
    const struct test_batch gap = sequenced(numbered(2, 1), 7, 8);
    CHECK(produce(c, gap)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(produce(c, gap)->error_code == KAFKA_E_OUT_OF_ORDER_SEQUENCE_NUMBER);

    const struct test_batch later = sequenced(numbered(4, 1), 8, 2);
    struct test_batch overtaken = sequenced(numbered(2, 1), 8, 0);
    overtaken.corrupt = true;
    CHECK(produce(c, later)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(produce(c, overtaken)->error_code == KAFKA_E_CORRUPT_MESSAGE);
    CHECK(produce(c, later)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(log_counts_to(c, 2));
}

static void k4_a_full_table_keeps_the_failures_of_active_producers(void **state)
{
    (void)state;
    enum { ACTIVE = 1, IDLE = 2 };
    const struct kafka_record_batch failed = {.count = 1}, next = {.sequence = 1, .count = 1};
    struct kafka_producers all;
    const struct tenant anyone = {0};
    kafka_producers_init(&all, NULL);
    for (uint64_t key = ACTIVE; key <= IDLE; key++) {
        kafka_producer_failed(kafka_producers_get(&all, &anyone, key, 0), &failed,
                              KAFKA_E_REQUEST_TIMED_OUT, 0);
    }
    for (uint64_t key = IDLE + 1; key <= IDLE + KAFKA_PRODUCERS_MAX; key++) {
        kafka_producers_get(&all, &anyone, key, 0);
        assert_true(
            kafka_producer_is_blocked(kafka_producers_get(&all, &anyone, ACTIVE, 0), &next));
    }
    assert_false(kafka_producer_is_blocked(kafka_producers_get(&all, &anyone, IDLE, 0), &next));
    kafka_producers_deinit(&all);
}

/* Opens the topic, and connects to the one of four nodes that has no replica. */
static struct kafka_client *open_forwarding_node(struct world *w)
{
    w->tune = with_limits;
    open_topic(w, 4);
    unsigned node = 0;
    while (shard_on(w, node) != NULL) {
        CHECK(++node < 4);
    }
    return kafka_dial(w, node);
}

/* Uses up the quota. Sends a large batch, which the leader throttles, and then a small one. The
 * front stalls, and forwards that one so late that it passes. Returns the large batch's id. */
static int32_t overtake_throttled_batch(struct kafka_client *c, unsigned leading)
{
    struct world *w = c->w;
    CHECK(produce(c, numbered(0, RECORDS_PER_S))->base_offset == 0);
    sim_process_pause(w->nodes[leading].host, true);
    int32_t throttled = send_batch(c, numbered(-RECORDS_PER_S, RECORDS_PER_S));
    run_ms(w, 5);
    sim_process_pause(w->nodes[c->node].host, true);
    send_batch(c, numbered(RECORDS_PER_S, 1));
    run_ms(w, 5);
    sim_process_pause(w->nodes[leading].host, false);
    run_ms(w, SHARD_PIPELINE_PAUSE_MS + 20);
    sim_process_pause(w->nodes[c->node].host, false);
    return throttled;
}

STORY(k11_a_rejected_batch_is_not_resent_after_a_later_one_was_stored)
{
    struct kafka_client *c = open_forwarding_node(w);
    int32_t throttled = overtake_throttled_batch(c, leader(w));
    CHECK(outcome(c, throttled)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(outcome(c, throttled + 1)->base_offset == RECORDS_PER_S);
    CHECK(log_counts_to(c, RECORDS_PER_S + 1));
}

STORY(k3_an_unknown_outcome_is_not_resent_with_a_rejected_batch)
{
    struct kafka_client *c = open_forwarding_node(w);
    unsigned leading = leader(w);
    int32_t throttled = overtake_throttled_batch(c, leading);
    for (unsigned i = 0; i < w->first; i++) { /* the entry is replicated, but never acknowledged */
        if (i != leading && i != c->node) {
            sim_cut(w->sim, w->nodes[i].host, w->nodes[leading].host, true);
        }
    }
    CHECK(outcome(c, throttled)->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
    CHECK(outcome(c, throttled + 1)->error_code == KAFKA_E_REQUEST_TIMED_OUT);
    await_leader(w, leading);
    cut_off(w, leading, false);
    CHECK(log_counts_to(c, RECORDS_PER_S + 1));
}

STORY(k11_one_small_batch_does_not_overtake_a_throttled_one)
{
    struct kafka_client *c = open_forwarding_node(w);
    CHECK(produce(c, numbered(0, RECORDS_PER_S))->base_offset == 0);
    run_ms(w, 20); /* the quota now admits the small batch */
    int32_t large = send_batch(c, numbered(RECORDS_PER_S, RECORDS_PER_S));
    int32_t small = send_batch(c, numbered(2 * (int64_t)RECORDS_PER_S, 1));
    CHECK(outcome(c, large)->error_code == 0 && outcome(c, small)->error_code == 0);
    CHECK(log_counts_to(c, 2 * RECORDS_PER_S + 1));
}

STORY(k11_throttled_batches_keep_their_order)
{
    enum { BATCHES = 20 };
    w->tune = with_limits;
    unsigned leading = open_topic(w, 3)->node;
    int64_t end = 0;
    for (unsigned round = 0; round < 4; round++) {
        struct kafka_client *c = kafka_dial(w, (leading + round % 2) % 3);
        int64_t first = end, producer = round < 2 ? 0 : round;
        for (int i = 0; i < BATCHES; i++) {
            struct test_batch b = numbered(end, i % 4 == 1 ? 700 : 1);
            send_batch(c, sequenced(b, producer, (uint32_t)(end - first)));
            end += b.count;
        }
        for (int32_t id = 1; id <= BATCHES; id++) {
            CHECK(outcome(c, id)->error_code == 0);
        }
        CHECK(log_counts_to(c, end));
    }
}

/* Checks batches of one record whose timestamp is the request's correlation id. */
static int64_t check_outcomes(struct kafka_client *c)
{
    int32_t sent = c->n_sent;
    outcome(c, sent);
    struct test_log log = read_log(c, 0);
    int64_t offset = 0;
    for (int32_t id = 1; id <= sent; id++) {
        const struct kafka_produce_response_partition *r = outcome(c, id);
        bool stored = offset < log.n && log.records[offset].timestamp_ms == id;
        CHECK(
            r->error_code == KAFKA_E_REQUEST_TIMED_OUT ||
            (stored ? r->base_offset == offset : r->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER));
        offset += stored;
    }
    CHECK(offset == log.n);
    return offset;
}

STORY(k11_order_survives_leader_changes)
{
    enum { TRANSFERS = 12, BATCHES = 100 };
    w->tune = with_two_lanes;
    struct kafka_client *c = open_topic(w, 3);
    struct client *admin = dial(w, 0);
    for (unsigned round = 0; round < TRANSFERS; round++) {
        Sluice__Transfer m = SLUICE__TRANSFER__INIT;
        m.stream_id = (ProtobufCBinaryData){16, w->stream_id};
        m.to_node = (await_leader(w, NO_NODE) + 1) % 3 + 1;
        client_send(admin, FRAME_TRANSFER, &m, NULL, 0);
        for (int i = 0; i < BATCHES; i++) {
            send_batch(c, numbered(c->n_sent + 1, 1));
            sim_run_until(w->sim, sim_now_ns(w->sim) + MS / 3);
        }
        run_ms(w, 500);
    }
    CHECK(check_outcomes(c) > TRANSFERS * BATCHES / 2);
    CHECK(kafka_node_metrics(w, c->node).produce_forwarded_total > BATCHES);
}

STORY(k11_a_new_leader_waits_for_batches_to_the_old_one)
{
    unsigned old = open_topic(w, 3)->node;
    struct kafka_client *c = kafka_dial(w, (old + 1) % 3);
    CHECK(produce(c, numbered(1, 1))->base_offset == 0);
    sim_process_pause(w->nodes[old].host, true);
    run_ms(w, 200);
    int32_t stuck = send_batch(c, numbered(2, 1));
    unsigned elected = await_leader(w, old);
    run_ms(w, 10);
    int32_t next = send_batch(c, numbered(3, 1));
    run_ms(w, 30);
    CHECK(kafka_await(c, stuck, 0) == NULL && shard_on(w, elected)->state.next == 1);
    CHECK(outcome(c, stuck)->error_code == KAFKA_E_REQUEST_TIMED_OUT);
    CHECK(outcome(c, next)->base_offset == 1);
}

STORY(k11_no_request_overtakes_a_topic_lookup)
{
    struct kafka_client *c = open_topic(w, 3);
    struct kafka_produce_request *q = request_for(c, numbered(0, 1), 2);
    q->topic_data->partition_data[1].index = 1; /* the controller must confirm that it is unknown */
    int32_t id = KAFKA_SEND(c, PRODUCE_VERSION, q);
    CHECK(produce(c, numbered(1, 1))->base_offset == 1 && outcome(c, id)->base_offset == 0);
}

STORY(a_forwarded_producer_is_redirected_once)
{
    enum { BATCHES = 450 };
    struct kafka_client *c = kafka_dial(w, (open_topic(w, 3)->node + 1) % 3);
    unsigned redirects = 0;
    for (uint32_t n = 0; n < BATCHES;) {
        int16_t error = produce(c, sequenced(numbered(n, 1), 7, n))->error_code;
        CHECK(error == 0 || (error == KAFKA_E_NOT_LEADER_OR_FOLLOWER && redirects++ == 0));
        n += error == 0;
    }
    CHECK(redirects == 1 && log_counts_to(c, BATCHES));
}

STORY(a_producer_without_idempotence_is_never_redirected)
{
    struct kafka_client *c = kafka_dial(w, (open_topic(w, 3)->node + 1) % 3);
    for (int64_t n = 0; n < 450; n++) {
        CHECK(produce(c, numbered(n, 1))->base_offset == n);
    }
}

static void send_without_acks(struct kafka_client *c, int64_t batches)
{
    for (int64_t i = 0; i < batches; i++) {
        struct test_batch b = numbered(i * RECORDS_PER_S, RECORDS_PER_S);
        b.no_acks = true;
        send_batch(c, b);
    }
    run_ms(c->w, 50);
}

STORY(batches_without_acks_outlive_their_connection)
{
    w->tune = with_limits;
    struct kafka_client *c = open_topic(w, 1);
    send_without_acks(c, 4);
    kafka_hang_up(c);
    run_ms(w, 4000);
    c = kafka_dial(w, 0);
    CHECK(log_counts_to(c, (int64_t)4 * RECORDS_PER_S));
    struct test_batch b = numbered(0, 3);
    b.no_acks = b.corrupt = true;
    send_batch(c, b);
    CHECK(kafka_await_end(c, 1000) && kafka_node_metrics(w, 0).produce_dropped_records_total == 3);
}

STORY(batches_without_acks_outlast_a_long_election)
{
    struct kafka_client *c = kafka_dial(w, (open_topic(w, 3)->node + 1) % 3);
    for (unsigned k = 1; k < 3; k++) {
        node_down(w, (c->node + k) % 3, SIM_CRASH_KILL);
    }
    run_ms(w, 5000);
    send_without_acks(c, 2);
    run_ms(w, 10000);
    node_up(w, (c->node + 1) % 3);
    run_ms(w, 10000);
    CHECK(log_counts_to(c, (int64_t)2 * RECORDS_PER_S));
}

static void on_stopped(void *stopped)
{
    *(bool *)stopped = true;
}

STORY(a_node_stops_with_pending_batches)
{
    w->tune = with_limits;
    open_topic(w, 3);
    for (unsigned node = 0; node < 3; node++) {
        send_without_acks(kafka_dial(w, node), 25);
        send_batch(kafka_dial(w, node), numbered(0, RECORDS_PER_S));
        run_ms(w, 1);
        bool stopped = false;
        node_stop(w->nodes[node].node, on_stopped, &stopped);
        run_ms(w, 15000);
        CHECK(stopped);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k3_the_leader_dies_during_a_forwarded_batch),
        cmocka_unit_test(k3_the_local_leader_loses_its_quorum),
        cmocka_unit_test(k4_a_failure_causes_no_sequence_error),
        cmocka_unit_test(k4_a_batch_may_be_abandoned_or_retried_elsewhere),
        cmocka_unit_test(k4_an_unknown_producer_resumes_only_with_its_oldest_batch),
        cmocka_unit_test(k4_a_full_table_keeps_the_failures_of_active_producers),
        cmocka_unit_test(k11_a_rejected_batch_is_not_resent_after_a_later_one_was_stored),
        cmocka_unit_test(k3_an_unknown_outcome_is_not_resent_with_a_rejected_batch),
        cmocka_unit_test(k11_one_small_batch_does_not_overtake_a_throttled_one),
        cmocka_unit_test(k11_throttled_batches_keep_their_order),
        cmocka_unit_test(k11_order_survives_leader_changes),
        cmocka_unit_test(k11_a_new_leader_waits_for_batches_to_the_old_one),
        cmocka_unit_test(k11_no_request_overtakes_a_topic_lookup),
        cmocka_unit_test(a_forwarded_producer_is_redirected_once),
        cmocka_unit_test(a_producer_without_idempotence_is_never_redirected),
        cmocka_unit_test(batches_without_acks_outlive_their_connection),
        cmocka_unit_test(batches_without_acks_outlast_a_long_election),
        cmocka_unit_test(a_node_stops_with_pending_batches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
