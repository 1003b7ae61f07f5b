/* A read ahead serves only the request that it was made for, and releases its memory. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"
#include "tests/unit/server/kafka/kafka_session_fixture.h"

enum { TOTAL = 90, VALUE_BYTES = 100000, PER_RESPONSE = 10 };

static struct kafka_client *open_filled_topic(struct world *w, unsigned nodes)
{
    struct kafka_client *c = open_topic(w, nodes);
    announce_reader(c);
    struct kafka_bytes fields = fields_of(NULL, xcalloc(1, VALUE_BYTES), VALUE_BYTES);
    for (int64_t i = 0; i < TOTAL; i++) {
        struct test_batch b = {0};
        add_record(&b, i, fields);
        CHECK(produce(c, b)->base_offset == i);
    }
    return c;
}

/* Fetches with space for `count` records, and returns how many arrive. */
static int64_t fetch_records(struct kafka_client *c, int64_t offset, int32_t count)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->fetch_offset = offset;
    q->topics->partitions->partition_max_bytes = count * VALUE_BYTES + VALUE_BYTES / 2;
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
    struct test_log log = {.n = offset};
    for (struct cursor in = {.p = p->records.data, .left = p->records.len}; in.left > 0;) {
        read_batch(&in, &log);
        CHECK(log.records[log.n - 1].timestamp_ms == log.n - 1);
    }
    CHECK(p->high_watermark == TOTAL);
    return log.n - offset;
}

static void check_fetch(struct kafka_client *c, int64_t offset, int32_t count)
{
    CHECK(fetch_records(c, offset, count) == count);
    run_ms(c->w, 20);
}

static uint64_t held_bytes(struct world *w)
{
    return kafka_node_metrics(w, 0).fetch_memory_bytes;
}

STORY(every_record_is_read_once)
{
    open_filled_topic(w, 4); /* one node has no replica, so its requests wait for the read ahead */
    uint64_t read = 0;
    for (unsigned node = 0; node < 4; node++) {
        CHECK(log_counts_to(kafka_dial(w, node), TOTAL));
    }
    for (unsigned node = 0; node < 4; node++) {
        read += w->nodes[node].node->shared.lanes[0]->metrics.fetch_records_total;
    }
    CHECK(read == (uint64_t)4 * TOTAL);
}

static void write_sized(struct kafka_client *c, size_t bytes)
{
    struct test_batch b = {0};
    add_record(&b, 0, fields_of(NULL, xcalloc(1, bytes), bytes));
    write_to(c, 0, b);
}

static uint64_t records_read(struct world *w)
{
    return w->nodes[0].node->shared.lanes[0]->metrics.fetch_records_total;
}

STORY(a_batch_that_may_not_fit_is_left_for_the_next_request)
{
    enum { BATCHES = 8 };
    struct kafka_client *c = open_topic(w, 1);
    for (int i = 0; i < BATCHES; i++) {
        write_sized(c, i % 2 == 0 ? VALUE_BYTES : VALUE_BYTES / 4);
    }
    struct kafka_fetch_request *q = fetch_request(c, 1, 0);
    q->topics->partitions->partition_max_bytes = VALUE_BYTES + VALUE_BYTES / 8;
    for (int i = 0; i < BATCHES; i++) {
        q->topics->partitions->fetch_offset = i;
        const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
        CHECK(r->responses->partitions->records.len > 0);
    }
    CHECK(records_read(w) == BATCHES);
}

STORY(small_batches_fill_responses_and_are_read_ahead)
{
    /* The last response takes exactly one read, after which the shard has no more. */
    enum { BYTES = 2000, LIMIT = 440000, FULL = 3 * BATCH_READ_MAX, ALL = 10 * BATCH_READ_MAX };
    struct kafka_client *c = open_topic(w, 1);
    announce_reader(c);
    for (int i = 0; i < ALL; i++) {
        write_sized(c, BYTES);
    }
    struct kafka_fetch_request *q = fetch_request(c, 1, 0);
    q->topics->partitions->partition_max_bytes = LIMIT;
    for (int64_t offset = 0; offset < ALL; offset += FULL) {
        q->topics->partitions->fetch_offset = offset;
        struct fetched f = fetched_of(KAFKA_CALL(c, FETCH_VERSION, q), 0);
        CHECK(f.n == min_u64(FULL, (uint64_t)(ALL - offset)) && f.records->offset == offset);
        CHECK(f.next == offset + (int64_t)f.n && f.start == 0 && f.end == ALL);
        run_ms(w, 10);
        CHECK(records_read(w) >= min_u64((uint64_t)f.next + FULL, ALL));
    }
    CHECK(records_read(w) == ALL && held_bytes(w) == 0);
}

STORY(a_long_poll_reads_large_batches_only_for_a_waiting_request)
{
    struct kafka_client *writer = open_topic(w, 1), *c = kafka_dial(w, 0);
    write_sized(writer, VALUE_BYTES);
    CHECK(fetch_at(c, 0, 0).next == 1);
    struct kafka_fetch_request *q = fetch_request(c, 1, 10);
    q->topics->partitions->fetch_offset = 1;
    KAFKA_CALL(c, FETCH_VERSION, q);
    write_sized(writer, VALUE_BYTES);
    run_ms(w, 100);
    CHECK(records_read(w) == 1 && fetch_at(c, 0, 1).next == 2);

    q->topics->partitions->fetch_offset = 2;
    q->max_wait_ms = 30000;
    int32_t id = KAFKA_SEND(c, FETCH_VERSION, q);
    run_ms(w, 100);
    write_sized(writer, VALUE_BYTES);
    const struct kafka_fetch_response *r = kafka_await(c, id, 20);
    CHECK(r != NULL && r->responses->partitions->records.len > VALUE_BYTES);
    CHECK(records_read(w) == 3);
}

STORY(large_batches_wake_a_session_on_every_node)
{
    enum { READERS = 4 }; /* the leader, two followers and one without a replica */
    struct kafka_client *writer = open_topic(w, READERS);
    struct session_consumer *s[READERS];
    for (unsigned node = 0; node < READERS; node++) {
        s[node] = session_open(kafka_dial(w, node), 1);
    }
    for (int round = 0; round < 3; round++) {
        int32_t ids[READERS];
        for (unsigned node = 0; node < READERS; node++) {
            session_poll(s[node]);
        }
        for (unsigned node = 0; node < READERS; node++) {
            ids[node] = KAFKA_SEND(s[node]->client, FETCH_VERSION, s[node]->next);
        }
        run_ms(w, 20);
        write_sized(writer, VALUE_BYTES);
        for (unsigned node = 0; node < READERS; node++) {
            CHECK(session_receive(s[node], kafka_await(s[node]->client, ids[node], 200)) == 1);
        }
    }
}

STORY(other_requests_and_time_discard_it)
{
    open_filled_topic(w, 1);
    for (int event = 0; event < 4; event++) {
        struct kafka_client *c = kafka_dial(w, 0);
        check_fetch(c, 0, PER_RESPONSE);
        CHECK(held_bytes(w) > 0);
        switch (event) {
        case 0:
            check_fetch(c, 3, PER_RESPONSE);
            break;
        case 1:
            check_fetch(c, PER_RESPONSE, 2);
            break;
        case 2:
            kafka_hang_up(c);
            break;
        default:
            run_ms(w, 250);
            break;
        }
        run_ms(w, 10);
        CHECK(held_bytes(w) == 0);
    }
}

STORY(only_prompt_clients_get_smaller_responses)
{
    enum { WANTED = 40, IN_3_MIB = 31, SLOW_MS = 50 };
    open_filled_topic(w, 1);
    for (int slow = 0; slow <= 1; slow++) {
        struct kafka_client *c = kafka_dial(w, 0);
        CHECK(fetch_records(c, TOTAL - 1, 1) == 1);
        run_ms(w, slow ? SLOW_MS : 0);
        check_fetch(c, 0, WANTED);
        CHECK(fetch_records(c, WANTED, WANTED) == (slow ? WANTED : IN_3_MIB));
    }
}

/* Returns a client that has read three responses without a pause. */
static struct kafka_client *start_prompt_client(struct world *w)
{
    struct kafka_client *c = kafka_dial(w, 0);
    for (int64_t i = 0; i < 3; i++) {
        CHECK(fetch_records(c, i * PER_RESPONSE, PER_RESPONSE) == PER_RESPONSE);
    }
    run_ms(w, 100);
    CHECK(held_bytes(w) / ((uint64_t)PER_RESPONSE * VALUE_BYTES) == 3);
    return c;
}

STORY(a_prompt_client_has_three_responses_prepared_until_it_stops_or_seeks)
{
    open_filled_topic(w, 1);
    start_prompt_client(w);
    run_ms(w, 250);
    CHECK(held_bytes(w) == 0);
    kafka_hang_up(start_prompt_client(w));
    run_ms(w, 10);
    CHECK(held_bytes(w) == 0);
    check_fetch(start_prompt_client(w), (int64_t)4 * PER_RESPONSE, PER_RESPONSE);
    CHECK(held_bytes(w) == 0);
}

/* The stored size of these batches says little about how many fit into a response. */
static void read_batches_of_mixed_ratios(struct world *w)
{
    struct kafka_client *c = open_topic(w, 1);
    uint8_t *value = xmalloc(VALUE_BYTES);
    uint64_t noise = 1;
    for (int64_t i = 0; i < TOTAL; i++) {
        for (size_t k = 0; k < VALUE_BYTES; k++) {
            noise = noise * 6364136223846793005u + 1;
            value[k] = i > TOTAL / 3 && i % 7 < 3 ? 0 : (uint8_t)(noise >> 56);
        }
        struct test_batch b = {.zstd = true};
        add_record(&b, i, fields_of(NULL, value, VALUE_BYTES));
        CHECK(produce(c, b)->base_offset == i);
    }
    free(value);
    for (int64_t offset = 0, n; offset < TOTAL; offset += n) {
        n = fetch_records(c, offset, 5);
        CHECK(n > 0 && n <= 5);
    }
    run_ms(w, 10);
    CHECK(held_bytes(w) == 0);
}

static void tune_lz4_storage(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->test_features = BATCH_CODECS_FEATURE_LEVEL - 1;
}

STORY(wrong_predictions_skip_no_record)
{
    w->tune = tune_lz4_storage;
    read_batches_of_mixed_ratios(w);
    CHECK(w->nodes[0].node->shared.lanes[0]->metrics.fetch_records_total > TOTAL);
}

STORY(converted_batches_skip_no_record)
{
    read_batches_of_mixed_ratios(w);
    CHECK(w->nodes[0].node->shared.lanes[0]->metrics.batches_converted_total >= TOTAL);
}

/* ---- a response from a read ahead equals any other ---- */

enum { STEP = 3, STEP_BYTES = STEP * VALUE_BYTES + VALUE_BYTES / 2, BACKLOG = 4 * STEP };

static void write_backlog(struct kafka_client *c, int partition)
{
    struct test_batch b = {0};
    add_record(&b, 0, fields_of(NULL, xcalloc(1, VALUE_BYTES), VALUE_BYTES));
    for (int i = 0; i < BACKLOG; i++) {
        write_to(c, partition, b);
    }
}

/* Returns a request for STEP records from each of the first n partitions. */
static struct kafka_fetch_request *step_request(struct kafka_client *c, int n, int64_t offset)
{
    struct kafka_fetch_request *q = fetch_request(c, n, 5000);
    for (int i = 0; i < n; i++) {
        q->topics->partitions[i].fetch_offset = offset;
        q->topics->partitions[i].partition_max_bytes = STEP_BYTES;
    }
    return q;
}

static struct fetched fetch_step(struct kafka_client *c, int64_t offset)
{
    return fetched_of(KAFKA_CALL(c, FETCH_VERSION, step_request(c, 1, offset)), 0);
}

/* Returns a new client for which the node has read ahead from this offset of partition 0. */
static struct kafka_client *prepare_read_ahead(struct world *w, unsigned node, int64_t offset)
{
    announce_reader(kafka_dial(w, node));
    uint64_t version = w->nodes[node].node->map->version;
    struct kafka_client *c = kafka_dial(w, node);
    CHECK(fetch_step(c, offset - STEP).next == offset);
    run_ms(w, 20);
    CHECK(kafka_node_metrics(w, node).fetch_memory_bytes >= STEP_BYTES);
    CHECK(w->nodes[node].node->map->version == version); /* a new map would make it unusable */
    return c;
}

STORY(a_read_ahead_serves_no_other_partition_or_topic)
{
    kafka_world_open(w, 1);
    create_stream(w, 0, "empty", 1);
    create_shards(w, 0, "s", 2, 1);
    write_backlog(kafka_dial(w, 0), 0);
    for (int partition = 0; partition < 2; partition++) {
        struct kafka_client *c = prepare_read_ahead(w, 0, STEP);
        struct kafka_fetch_request *q = step_request(c, 1, STEP);
        q->topics->topic = partition == 0 ? "empty" : "s";
        q->topics->partitions->partition = partition;
        CHECK(fetched_of(KAFKA_CALL(c, FETCH_VERSION, q), 0).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    }
}

static bool has_append_time(struct kafka_client *c, int64_t offset)
{
    enum { ATTRIBUTES_LOW_BYTE = 22, LOG_APPEND_TIME = 1 << 3 };
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, step_request(c, 1, offset));
    CHECK(fetched_of(r, 0).n == STEP);
    return (r->responses->partitions->records.data[ATTRIBUTES_LOW_BYTE] & LOG_APPEND_TIME) != 0;
}

STORY(a_read_ahead_has_the_current_timestamp_type)
{
    open_topic(w, 1);
    struct client *writer = dial(w, 0);
    for (int i = 0; i < BACKLOG; i++) { /* native records have no timestamp of their own */
        const struct got *g = client_await(writer, put_send(writer, NULL, 0, 1, VALUE_BYTES), 5000);
        CHECK(decode(g).code == 0);
    }
    struct kafka_client *c = prepare_read_ahead(w, 0, STEP);
    request_settings(dial(w, 0), CLEANUP(SAME), "message.timestamp.type=LogAppendTime");
    CHECK(held_bytes(w) > 0 && has_append_time(c, STEP));
    run_ms(w, 1000);
    CHECK(has_append_time(prepare_read_ahead(w, 0, STEP), STEP));
}

STORY(a_read_ahead_is_refused_once_its_key_is_disabled)
{
    struct kafka_client *writer = open_topic(w, 1);
    struct client *admin = dial(w, 0);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__DISABLE;
    m.key = create_key(admin);
    set_stream_key(w, m.key);
    run_ms(w, 2000);
    write_backlog(writer, 0);
    struct kafka_client *c = prepare_read_ahead(w, 0, STEP);
    CHECK(request_code(admin, FRAME_KEY_CHANGE, &m) == 0 && held_bytes(w) > 0);
    CHECK(fetch_step(c, STEP).error == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
}

STORY(a_read_ahead_returns_no_deleted_record)
{
    struct kafka_client *admin = open_topic(w, 1);
    write_to(admin, 0, numbered(0, 5));
    reshard(w, 0, NO_SHARD); /* the partition's offsets then differ from the shard's */
    write_backlog(admin, 0);
    struct kafka_client *c = prepare_read_ahead(w, 0, 5 + STEP);
    CHECK(delete_before(admin, 5 + STEP + 1) == 0 && held_bytes(w) > 0);
    CHECK(fetch_step(c, 5 + STEP).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

STORY(a_read_ahead_reports_the_log_start_offset)
{
    struct kafka_client *admin = open_topic(w, 1);
    write_backlog(admin, 0);
    CHECK(delete_before(admin, 1) == 0);
    struct fetched f = fetch_step(prepare_read_ahead(w, 0, 1 + STEP), 1 + STEP);
    CHECK(f.n == STEP && f.start == 1 && f.end == BACKLOG);
}

STORY(a_read_ahead_serves_one_entry_of_a_repeated_partition)
{
    write_backlog(open_topic(w, 1), 0);
    struct kafka_client *c = prepare_read_ahead(w, 0, STEP);
    struct kafka_fetch_request *q = step_request(c, 2, STEP);
    q->topics->partitions[1].partition = 0;
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    CHECK(fetched_of(r, 0).n == STEP && fetched_of(r, 1).n == STEP);
}

STORY(a_read_ahead_is_extended_to_min_bytes)
{
    write_backlog(open_topic(w, 1), 0);
    struct kafka_client *c = prepare_read_ahead(w, 0, STEP);
    struct kafka_fetch_request *q = step_request(c, 1, STEP);
    q->min_bytes = STEP_BYTES;
    q->topics->partitions->partition_max_bytes = 2 * STEP_BYTES;
    CHECK(fetched_of(kafka_await(c, KAFKA_SEND(c, FETCH_VERSION, q), 100), 0).n > STEP);
}

/* Returns a client of the node with partition 1, which has read ahead in partition 0. A round trip
 * to that partition's node now takes longer than an unclaimed read ahead lasts. */
static struct kafka_client *prepare_remote_read_ahead(struct world *w)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 1);
    run_ms(w, 500);
    unsigned remote = current_stream(w)->shards[0].replicas->node - 1;
    unsigned local = current_stream(w)->shards[1].replicas->node - 1;
    CHECK(remote != local);
    write_backlog(kafka_dial(w, remote), 0);
    write_backlog(kafka_dial(w, local), 1);
    struct kafka_client *c = prepare_read_ahead(w, local, STEP);
    sim_set_link(w->sim, w->nodes[local].host, w->nodes[remote].host, 0, 150 * MS);
    return c;
}

STORY(a_read_ahead_does_not_expire_while_a_request_waits_for_it)
{
    CHECK(fetch_step(prepare_remote_read_ahead(w), STEP).n == STEP);
}

STORY(a_read_ahead_shares_max_bytes_with_other_partitions)
{
    struct kafka_client *c = prepare_remote_read_ahead(w);
    struct kafka_fetch_request *q = step_request(c, 2, STEP);
    q->max_bytes = STEP_BYTES;
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    CHECK(fetched_of(r, 0).n + fetched_of(r, 1).n == STEP);
}

STORY(a_read_ahead_leaves_half_of_the_fetch_memory_to_requests)
{
    enum { CLIENTS = 16 };
    const uint64_t limit = (uint64_t)(CLIENTS + FETCH_ROOM_SHARE) * STEP_BYTES;
    write_backlog(open_topic(w, 1), 0);
    w->nodes[0].node->shared.lanes[0]->fetch_room.pool.limit = limit;
    for (int i = 0; i < CLIENTS; i++) {
        CHECK(fetch_step(kafka_dial(w, 0), 0).n == STEP);
    }
    CHECK(held_bytes(w) > limit / 4 && held_bytes(w) <= limit / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_record_is_read_once),
        cmocka_unit_test(a_batch_that_may_not_fit_is_left_for_the_next_request),
        cmocka_unit_test(small_batches_fill_responses_and_are_read_ahead),
        cmocka_unit_test(a_long_poll_reads_large_batches_only_for_a_waiting_request),
        cmocka_unit_test(large_batches_wake_a_session_on_every_node),
        cmocka_unit_test(other_requests_and_time_discard_it),
        cmocka_unit_test(only_prompt_clients_get_smaller_responses),
        cmocka_unit_test(a_prompt_client_has_three_responses_prepared_until_it_stops_or_seeks),
        cmocka_unit_test(wrong_predictions_skip_no_record),
        cmocka_unit_test(converted_batches_skip_no_record),
        cmocka_unit_test(a_read_ahead_serves_no_other_partition_or_topic),
        cmocka_unit_test(a_read_ahead_has_the_current_timestamp_type),
        cmocka_unit_test(a_read_ahead_returns_no_deleted_record),
        cmocka_unit_test(a_read_ahead_reports_the_log_start_offset),
        cmocka_unit_test(a_read_ahead_serves_one_entry_of_a_repeated_partition),
        cmocka_unit_test(a_read_ahead_is_extended_to_min_bytes),
        cmocka_unit_test(a_read_ahead_does_not_expire_while_a_request_waits_for_it),
        cmocka_unit_test(a_read_ahead_shares_max_bytes_with_other_partitions),
        cmocka_unit_test(a_read_ahead_leaves_half_of_the_fetch_memory_to_requests),
        cmocka_unit_test(a_read_ahead_is_refused_once_its_key_is_disabled),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
