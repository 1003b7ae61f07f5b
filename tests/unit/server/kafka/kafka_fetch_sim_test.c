/* Fetch and ListOffsets on simulated clusters: K6, and the reading side of K11 and K12. */
#include "tests/unit/server/kafka/kafka_fetch_fixture.h"

enum { KIB = 1024, MIB = 1024 * KIB, SMALL_MEMORY = 4 * MIB };

/* Returns a batch of one record, which compresses extremely well. */
static struct test_batch sized(size_t bytes)
{
    struct test_batch b = {0};
    add_record(&b, 1, fields_of("key", xcalloc(1, bytes), bytes));
    return b;
}

static struct kafka_client *open_partitions(struct world *w, unsigned nodes, uint32_t partitions)
{
    kafka_world_open(w, nodes);
    create_shards(w, 0, "s", partitions, 1);
    run_ms(w, 1500);
    return kafka_dial(w, 0);
}

static void two_lanes(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->lanes = 2;
}

static void small_memory(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->fetch_memory = SMALL_MEMORY;
}

STORY(invalid_offsets_and_partitions_are_reported)
{
    struct kafka_client *c = open_topic(w, 1);
    CHECK(offset_for(c, 0, EARLIEST) == 0 && offset_for(c, 0, LATEST) == 0);
    CHECK(offset_for(c, 0, 0) == -1 && offset_for(c, 0, HIGHEST) == -1);
    write_to(c, 0, numbered(100, 10));
    CHECK(delete_before(c, 3) == 0);
    struct fetched f = fetch_at(c, 0, 3);
    CHECK(f.n == 7 && f.records->offset == 3 && f.records->timestamp_ms == 103);
    CHECK(f.start == 3 && f.end == 10 && offset_for(c, 0, EARLIEST) == 3);
    f = fetch_at(c, 0, 10);
    CHECK(f.error == 0 && f.next == -1 && f.end == 10);
    const int64_t invalid[] = {INT64_MIN, -1, 0, 2, 11, INT64_MAX};
    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        CHECK(fetch_at(c, 0, invalid[i]).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    }
    CHECK(fetch_at(c, 1, 0).error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(fetch_at(c, -1, 0).error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(list_offset(c, 1, LATEST)->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(list_offset(c, 0, -4)->error_code == KAFKA_E_UNSUPPORTED_VERSION);
    struct kafka_fetch_request *q = fetch_request(c, 1, 30000);
    q->topics->topic = "missing";
    f = fetched_of(kafka_await(c, KAFKA_SEND(c, 4, q), 1000), 0);
    CHECK(f.error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
}

STORY(k6_an_isolated_node_reports_no_offset_or_topic_as_missing)
{
    struct kafka_client *isolated = open_topic(w, 3);
    write_to(isolated, 0, numbered(0, 5));
    cut_off(w, isolated->node, true);
    struct kafka_client *c = kafka_dial(w, await_leader(w, isolated->node));
    write_to(c, 0, numbered(5, 5));
    CHECK(fetch_at(isolated, 0, 10).error == RETRIABLE);
    CHECK(list_offset(isolated, 0, LATEST)->error_code == RETRIABLE);
    create_shards(w, c->node, "new", 1, 1);
    struct kafka_fetch_request *q = fetch_request(c, 1, 0);
    q->topics->topic = "new";
    CHECK(fetched_of(KAFKA_CALL(isolated, FETCH_VERSION, q), 0).error == RETRIABLE);
    CHECK(fetch_at(isolated, 1, 0).error == RETRIABLE);
    cut_off(w, isolated->node, false);
    run_ms(w, 10000);
    CHECK(fetch_at(isolated, 0, 5).n == 5);
    CHECK(fetch_at(isolated, 0, 11).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

/* Gives a node an earlier map, as it has while it replays the controller's log. */
static struct kafka_client *dial_with_map(struct world *w, struct cluster_map *map)
{
    unsigned node = (controller_leader(w) + 1) % w->first;
    run_ms(w, 3000);
    w->nodes[node].node->shared.lanes[0]->map = map;
    return kafka_dial(w, node);
}

STORY(k6_a_map_from_before_a_split_does_not_end_the_partition)
{
    struct kafka_client *c = open_topic(w, 3);
    write_to(c, 0, numbered(0, 5));
    announce_reader(c);
    struct cluster_map *before = cluster_map_ref(w->nodes[0].node->map);
    reshard(w, 0, NO_SHARD);
    write_to(c, 0, numbered(5, 5));
    c = dial_with_map(w, before);
    CHECK(fetch_at(c, 0, 8).error == RETRIABLE && fetch_at(c, 0, 5).error == RETRIABLE);
    CHECK(list_offset(c, 0, LATEST)->error_code == RETRIABLE);
    CHECK(fetch_at(c, 1, 0).error == RETRIABLE);
}

STORY(k6_a_map_with_an_idle_partition_is_confirmed)
{
    struct kafka_client *c = open_partitions(w, 3, 2);
    write_to(c, 1, numbered(0, 5));
    reshard(w, 0, 1);
    CHECK(offset_for(c, 1, LATEST) == 5 && fetch_at(c, 1, 5).end == 5);
    CHECK(fetch_at(c, 1, 8).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    struct cluster_map *idle = cluster_map_ref(w->nodes[0].node->map);
    reshard(w, 2, NO_SHARD);
    write_to(c, 1, numbered(5, 5));
    CHECK(fetch_at(dial_with_map(w, idle), 1, 8).error == RETRIABLE);
}

/* Restores a topic with five records into a new cluster. */
static struct kafka_client *open_restored_topic(struct world *w)
{
    write_to(open_tiered_topic(w), 0, numbered(0, 5));
    set_passphrase(w, passphrase_key);
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(decode(request_restore(w, false)).code == 0);
    run_ms(w, 10000);
    return kafka_dial(w, 0);
}

STORY(k6_an_offset_in_the_gap_of_a_restore_returns_the_next_record)
{
    struct kafka_client *c = open_restored_topic(w);
    int64_t end = (int64_t)current_stream(w)->open[0]->base;
    CHECK(end > 7 && offset_for(c, 0, LATEST) == 5 && fetch_at(c, 0, 0).end == 5);
    struct fetched f = fetch_at(c, 0, 5);
    CHECK(f.error == 0 && f.next < 0 && f.end == 5);
    CHECK(fetch_at(c, 0, 7).error == 0 && fetch_at(c, 0, 7).next < 0);
    CHECK(fetch_at(c, 0, end).error == 0);
    CHECK(fetch_at(c, 0, end + 1).error == KAFKA_E_OFFSET_OUT_OF_RANGE);

    struct kafka_fetch_request *q = fetch_request(c, 1, 20000);
    q->topics->partitions->fetch_offset = 5;
    int32_t waiting = KAFKA_SEND(c, FETCH_VERSION, q);
    CHECK(kafka_await(c, waiting, 8000) == NULL);
    write_to(kafka_dial(w, 0), 0, numbered(100, 1));
    f = fetched_of(kafka_await(c, waiting, 500), 0);
    CHECK(f.n == 1 && f.records->offset == end && f.end == end + 1);
    run_ms(w, 500);
    f = fetch_at(c, 0, 7);
    CHECK(f.n == 1 && f.records->offset == end && fetch_at(c, 0, 0).n == 6);
    CHECK(offset_for(c, 0, LATEST) == end + 1);

    /* K7: a group reads a new partition from 0, which is out of range only after a deletion. */
    reshard(w, current_stream(w)->open[0]->shard, NO_SHARD);
    c = kafka_dial(w, 0);
    write_to(c, 1, numbered(200, 2));
    run_ms(w, 500);
    CHECK(offset_for(c, 1, EARLIEST) > 0 && fetch_at(c, 1, 0).n == 2);
    CHECK(delete_before(c, end + 1) == 0);
    CHECK(fetch_at(c, 0, 5).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    CHECK(fetch_at(c, 0, 6).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

static void await_shard_expiry(struct world *w, uint32_t shard)
{
    set_retention(w, 24);
    for (unsigned i = 0; cluster_map_shard(current_stream(w), shard) != NULL; i++) {
        CHECK(i < RETRIES_MAX);
        run_ms(w, HOUR_MS);
    }
    run_ms(w, 500);
}

STORY(k6_the_end_of_a_restored_shard_stays_valid_after_it_expires)
{
    struct kafka_client *c = open_restored_topic(w);
    int64_t end = (int64_t)current_stream(w)->open[0]->base;
    uint32_t successor = current_stream(w)->open[0]->shard;
    w->group = current_stream(w)->open[0]->group;
    await_shard_expiry(w, 0);
    CHECK(offset_for(c, 0, EARLIEST) == 5 && offset_for(c, 0, LATEST) == 5);
    CHECK(fetch_at(c, 0, 5).error == 0 && fetch_at(c, 0, 5).end == 5);
    CHECK(fetch_at(c, 0, 7).error == 0);
    write_to(c, 0, numbered(100, 1));
    run_ms(w, 500);
    struct fetched f = fetch_at(c, 0, 5);
    CHECK(f.n == 1 && f.records->offset == end && fetch_at(c, 0, 7).n == 1);
    CHECK(fetch_at(c, 0, 4).error == KAFKA_E_OFFSET_OUT_OF_RANGE);

    reshard(w, successor, NO_SHARD);
    await_shard_expiry(w, successor);
    c = kafka_dial(w, 0);
    CHECK(fetch_at(c, 0, 5).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    CHECK(fetch_at(c, 0, 6).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

STORY(k6_records_trimmed_from_a_later_shard_are_out_of_range)
{
    struct kafka_client *c = open_topic(w, 1);
    write_to(c, 0, numbered(500, 5));
    reshard(w, 0, NO_SHARD);
    write_to(c, 0, numbered(100, 5));
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = 1;
    m.offset = 3;
    CHECK(decode(ask(w, 0, FRAME_STREAM_TRIM, &m)).code == 0);
    c = kafka_dial(w, 0);
    CHECK(fetch_at(c, 0, 5).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    CHECK(fetch_at(c, 0, 0).next == 5);

    /* No kind of reset leads back to the deleted records. */
    CHECK(offset_for(c, 0, EARLIEST) == 8 && offset_for(c, 0, 0) == 8);
    CHECK(offset_for(c, 0, HIGHEST) == 9 && fetch_at(c, 0, 8).n == 2);
}

STORY(a_split_fails_no_fetch_and_reads_follow_the_chain)
{
    struct kafka_client *c = open_partitions(w, 3, 1);
    write_to(c, 0, numbered(500, 5));
    write_to(c, 0, numbered(100, 5));
    CHECK(fetch_at(c, 0, 0).n == 10);
    reshard(w, 0, NO_SHARD);
    write_to(c, 0, numbered(300, 5));
    CHECK(fetch_at(c, 0, 0).n == 15);
    struct fetched f = fetch_once(c, 0, 0, 1);
    CHECK(f.n == 5 && f.end == 15);
    CHECK(offset_for(c, 0, 302) == 0 && offset_for(c, 0, 505) == -1);
    CHECK(offset_for(c, 0, HIGHEST) == 4 && list_offset(c, 0, HIGHEST)->timestamp == 504);
    CHECK(delete_before(c, 5) == 0);
    CHECK(offset_for(c, 0, 302) == 12 && offset_for(c, 0, HIGHEST) == 14);
    CHECK(delete_before(c, 12) == 0 && offset_for(c, 0, EARLIEST) == 12);
    CHECK(fetch_at(c, 0, 7).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

/* An error would make some clients rebalance, whether or not their group has commits. */
STORY(a_split_fails_no_fetch_of_a_new_connection)
{
    write_to(open_partitions(w, 3, 1), 0, numbered(0, 5));
    reshard(w, 0, NO_SHARD);
    CHECK(fetch_at(dial_software(w, 0, "kgo"), 0, 0).n == 5);
    CHECK(fetch_at(dial_software(w, 0, "apache-kafka-java"), 0, 0).n == 5);
}

static uint64_t waiting_fetches(struct world *w)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < w->first; i++) {
        const struct node_shared *node = &w->nodes[i].node->shared;
        for (unsigned k = 0; k < node->n_lanes; k++) {
            n += node->lanes[k]->metrics.fetch_waiting;
        }
    }
    return n;
}

/* The partitions are on this lane, on another lane and on other nodes. */
STORY(long_polls_are_reused_and_end_with_the_connection)
{
    enum { PARTITIONS = 12 };
    w->tune = two_lanes;
    struct kafka_client *writer = open_partitions(w, 3, PARTITIONS), *c = kafka_dial(w, 0);
    struct kafka_fetch_request *q = fetch_request(c, PARTITIONS, 30000);
    for (int i = 0; i < 3 * PARTITIONS; i++) {
        int32_t id = KAFKA_SEND(c, FETCH_VERSION, q), partition = i % PARTITIONS;
        CHECK(kafka_await(c, id, i == 0 ? 11000 : 30) == NULL && waiting_fetches(w) == PARTITIONS);
        write_to(writer, partition, numbered(i, 1));
        const struct kafka_fetch_response *r = kafka_await(c, id, 20);
        q->topics->partitions[partition].fetch_offset++;
        for (int k = 0; k < PARTITIONS; k++) {
            struct fetched f = fetched_of(r, k);
            CHECK(f.n == (k == partition) && f.end == q->topics->partitions[k].fetch_offset);
        }
    }
    write_to(writer, 0, numbered(0, 1)); /* ends a long poll between two requests */
    CHECK(fetched_of(KAFKA_CALL(c, FETCH_VERSION, q), 0).n == 1);
    q->min_bytes = MIB;
    CHECK(kafka_await(c, KAFKA_SEND(c, FETCH_VERSION, q), 100) == NULL);
    kafka_hang_up(c);
    run_ms(w, 6000);
    struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(waiting_fetches(w) == 0 && m.fetch_long_polls == 0 && m.fetch_memory_bytes == 0);
}

STORY(a_fetch_waits_for_min_bytes_until_max_wait)
{
    struct kafka_client *writer = open_partitions(w, 1, 2), *c = kafka_dial(w, 0);
    struct kafka_fetch_request *q = fetch_request(c, 2, 2000);
    q->min_bytes = 2500;
    write_to(writer, 0, sized(1000));
    int32_t id = KAFKA_SEND(c, FETCH_VERSION, q);
    CHECK(kafka_await(c, id, 1900) == NULL && fetched_of(kafka_await(c, id, 200), 0).n == 1);
    id = KAFKA_SEND(c, FETCH_VERSION, q);
    write_to(writer, 1, sized(1000));
    CHECK(kafka_await(c, id, 500) == NULL);
    write_to(writer, 0, sized(1000));
    const struct kafka_fetch_response *r = kafka_await(c, id, 20);
    CHECK(fetched_of(r, 0).n == 2 && fetched_of(r, 1).n == 1);
}

STORY(k11_only_the_first_batch_exceeds_max_bytes_and_no_partition_starves)
{
    struct kafka_client *c = open_partitions(w, 1, 4);
    for (int i = 0; i < 90; i++) {
        write_to(c, i % 3, sized(1000));
    }
    write_to(c, 3, sized(500000));
    CHECK(fetch_once(c, 3, 0, 0).n == 1 && fetch_once(c, 0, 0, 1).n == 1);
    struct kafka_fetch_request *q = fetch_request(c, 4, 500);
    q->max_bytes = 8000;
    for (int k = 0; k < 4; k++) {
        q->topics->partitions[k].partition_max_bytes = 2500;
    }
    size_t total[4] = {0};
    for (int i = 0; i < 4; i++) { /* the offsets stay, so the small partitions never run dry */
        const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
        size_t bytes = 0, records = 0;
        for (int k = 0; k < 4; k++) {
            struct fetched f = fetched_of(r, k);
            CHECK(f.n <= 2 && f.end == (k < 3 ? 30 : 1));
            bytes += r->responses->partitions[k].records.len;
            records += f.n;
            total[k] += f.n;
        }
        CHECK(bytes <= 8000 || records == 1);
    }
    CHECK(total[0] > 0 && total[1] > 0 && total[2] > 0 && total[3] > 0);
}

STORY(k11_hung_readers_of_1000_partitions_stay_within_fetch_memory)
{
    enum { PARTITIONS = 1000, READERS = 12, PIPELINED = 8 };
    w->tune = small_memory;
    struct kafka_client *c = open_partitions(w, 1, PARTITIONS), *hung[READERS];
    struct kafka_produce_request *fill = request_for(c, sized(20000), PARTITIONS);
    for (int i = 0; i < PARTITIONS; i++) {
        fill->topic_data->partition_data[i].index = i;
    }
    KAFKA_CALL(c, PRODUCE_VERSION, fill);
    uint64_t peak = 0;
    for (int i = 0; i < READERS; i++) {
        hung[i] = kafka_dial(w, 0);
        env_conn_read(&hung[i]->conn, false);
        for (int k = 0; k < PIPELINED; k++) {
            KAFKA_SEND(hung[i], FETCH_VERSION, fetch_request(c, PARTITIONS, 500));
            run_ms(w, 10);
            peak = max_u64(peak, kafka_node_metrics(w, 0).fetch_memory_bytes);
        }
    }
    CHECK(peak > SMALL_MEMORY / 4 && peak <= SMALL_MEMORY);
    CHECK(fetch_at(c, PARTITIONS - 1, 0).n == 1);
    for (int i = 0; i < READERS; i++) {
        kafka_hang_up(hung[i]);
    }
    run_ms(w, 2000);
    CHECK(metrics_of(w, 0)->fetch_memory_bytes == 0);
}

static struct kafka_client *dial_stalled_reader(struct world *w)
{
    struct kafka_client *c = kafka_dial(w, 0);
    env_conn_read(&c->conn, false);
    for (int i = 0; i < 4; i++) { /* the socket's buffer takes the first responses */
        KAFKA_SEND(c, FETCH_VERSION, fetch_request(c, 1, 0));
        run_ms(w, 50);
    }
    return c;
}

STORY(k11_stalled_readers_are_closed_only_when_memory_is_low)
{
    enum { READERS = 8 };
    w->tune = small_memory;
    struct kafka_client *c = open_topic(w, 1);
    write_to(c, 0, sized(1000000));
    dial_stalled_reader(w);
    run_ms(w, 20000);
    struct kafka_metrics m = kafka_node_metrics(w, 0);
    CHECK(m.fetch_memory_bytes > 0 && m.connections_timed_out_total == 0);
    for (int i = 1; i < READERS; i++) {
        dial_stalled_reader(w);
    }
    CHECK(fetch_at(c, 0, 0).n == 0);
    CHECK(fetched_of(KAFKA_CALL(c, FETCH_VERSION, fetch_request(c, 1, 20000)), 0).n == 1);
    m = kafka_node_metrics(w, 0);
    CHECK(m.connections_timed_out_total > 0);
    CHECK(m.connections == 1 + READERS - m.connections_timed_out_total);
}

STORY(k12_records_that_waited_are_authorized_again)
{
    struct user administrator;
    struct client *admin = open_secure_topic(w, &administrator);
    struct user reader = make_user(admin, "reader");
    set_policy(admin, "read", ALLOW_ON_TOPIC("kinesis:GetRecords"), "reader");
    write_to(kafka_sign_in(w, 0, &administrator), 0, numbered(0, 1));
    struct kafka_client *c = kafka_sign_in(w, 0, &reader);
    CHECK(fetch_at(c, 0, 0).n == 1);
    struct kafka_fetch_request *q = fetch_request(c, 1, 2000);
    q->min_bytes = MIB;
    int32_t id = KAFKA_SEND(c, FETCH_VERSION, q);
    run_ms(w, 100);
    set_policy(admin, "read", ALLOW_ON_TOPIC("kinesis:PutRecords"), NULL);
    struct fetched f = fetched_of(kafka_await(c, id, 3000), 0);
    CHECK(f.error == KAFKA_E_TOPIC_AUTHORIZATION_FAILED && f.n == 0 && f.end == -1);
    q->topics->topic = "missing";
    f = fetched_of(KAFKA_CALL(c, FETCH_VERSION, q), 0);
    CHECK(f.error == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
}

STORY(tiered_records_are_read_and_an_outage_delays_no_others)
{
    struct kafka_client *c = open_tiered_topic(w);
    put_batches(w, 100, 20);
    await_released(w, end_offset());
    put_batches(w, 1, 20);
    set_faults(&(struct object_sim_faults){.hang_ppm = 1000000});
    struct kafka_fetch_request *q = fetch_request(c, 2, 500);
    q->max_bytes = MIB;
    q->topics->partitions[1].partition = 0;
    q->topics->partitions[1].fetch_offset = (int64_t)end_offset() - 1;
    const struct kafka_fetch_response *r = kafka_await(c, KAFKA_SEND(c, FETCH_VERSION, q), 1000);
    CHECK(fetched_of(r, 0).n == 0 && fetched_of(r, 1).n == 1);
    CHECK(fetch_at(c, 0, 0).error == RETRIABLE);
    set_faults(NULL);
    run_ms(w, OBJECT_TIMEOUT_MS + 10000);
    for (unsigned node = 0; node < 3; node++) {
        c = kafka_dial(w, node);
        struct test_log log = read_log(c, 0);
        CHECK(log.n == (int64_t)end_offset() && offset_for(c, 0, EARLIEST) == 0);
        for (int64_t i = 0; i < log.n; i++) {
            CHECK(log.records[i].timestamp_ms == (int64_t)tier.times_ms[i / RECORDS]);
            CHECK(log.records[i].fields.data[RECORD_BYTES] == i / RECORDS);
        }
        CHECK(offset_for(c, 0, (int64_t)tier.times_ms[40]) == (int64_t)40 * RECORDS);
        CHECK(offset_for(c, 0, HIGHEST) == log.n - RECORDS);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_offsets_and_partitions_are_reported),
        cmocka_unit_test(k6_an_isolated_node_reports_no_offset_or_topic_as_missing),
        cmocka_unit_test(k6_a_map_from_before_a_split_does_not_end_the_partition),
        cmocka_unit_test(k6_a_map_with_an_idle_partition_is_confirmed),
        cmocka_unit_test(k6_an_offset_in_the_gap_of_a_restore_returns_the_next_record),
        cmocka_unit_test(k6_the_end_of_a_restored_shard_stays_valid_after_it_expires),
        cmocka_unit_test(k6_records_trimmed_from_a_later_shard_are_out_of_range),
        cmocka_unit_test(a_split_fails_no_fetch_and_reads_follow_the_chain),
        cmocka_unit_test(a_split_fails_no_fetch_of_a_new_connection),
        cmocka_unit_test(long_polls_are_reused_and_end_with_the_connection),
        cmocka_unit_test(a_fetch_waits_for_min_bytes_until_max_wait),
        cmocka_unit_test(k11_only_the_first_batch_exceeds_max_bytes_and_no_partition_starves),
        cmocka_unit_test(k11_hung_readers_of_1000_partitions_stay_within_fetch_memory),
        cmocka_unit_test(k11_stalled_readers_are_closed_only_when_memory_is_low),
        cmocka_unit_test(k12_records_that_waited_are_authorized_again),
        cmocka_unit_test(tiered_records_are_read_and_an_outage_delays_no_others),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
