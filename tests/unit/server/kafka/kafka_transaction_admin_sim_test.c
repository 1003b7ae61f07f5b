/* An operator's requests for transactions, also without their coordinator, and the gauges. */
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "server/node/transaction_metrics.h"

static const Sluice__KafkaTransactionsReply *call_native(struct client *c, uint8_t kind,
                                                         const void *message)
{
    const struct got *g = client_await(c, client_send(c, kind, message, NULL, 0), 60000);
    CHECK(g != NULL && g->kind == kind + 1);
    return sluice__kafka_transactions_reply__unpack(NULL, g->len, g->message);
}

static Sluice__KafkaTransactionAbort forced_abort_of(const char *id)
{
    Sluice__KafkaTransactionAbort m = SLUICE__KAFKA_TRANSACTION_ABORT__INIT;
    m.id = TEXT(id);
    m.force = true;
    return m;
}

static struct test_transactor begin_transaction(struct world *w, const char *id)
{
    struct test_transactor t = txn_open(kafka_dial(w, 0), id, false);
    CHECK(txn_write(&t, 0, numbered(0, 1)) == 0 && txn_write(&t, 1, numbered(0, 1)) == 0);
    CHECK(txn_send_offset(&t, "g", 1) == 0);
    return t;
}

static struct test_transactor open_cluster(struct world *w)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    run_ms(w, 1000);
    return begin_transaction(w, "kept");
}

static void use_one_replica(struct world *w)
{
    Sluice__ConfigChange change = SLUICE__CONFIG_CHANGE__INIT;
    change.name = TEXT("replicas");
    change.value = TEXT("1");
    CHECK(request_code(dial(w, 0), FRAME_CONFIG_CHANGE, &change) == 0);
    run_ms(w, 1000);
}

/* Begins the transaction "lost", and kills its coordinator's only replica. Returns another node. */
static unsigned lose_coordinator(struct world *w)
{
    use_one_replica(w);
    begin_transaction(w, "lost");
    unsigned node = txn_coordinator_node(w, "lost");
    node_down(w, node, SIM_CRASH_KILL);
    run_ms(w, 3000);
    return (node + 1) % 3;
}

STORY(a_forced_abort_ends_only_its_transaction)
{
    struct test_transactor kept = open_cluster(w);
    create_shards(w, 0, "many", 70, 3); /* more than are queried at once */
    unsigned node = lose_coordinator(w);
    struct client *c = dial(w, node);
    const Sluice__KafkaTransactions list = SLUICE__KAFKA_TRANSACTIONS__INIT;
    const Sluice__KafkaTransactionsReply *r = call_native(c, FRAME_KAFKA_TRANSACTIONS, &list);
    CHECK(r->unavailable == 1 && r->n_transactions == 1);

    Sluice__KafkaTransactionAbort m = forced_abort_of("lost");
    m.force = false;
    CHECK(request_code(c, FRAME_KAFKA_TRANSACTION_ABORT, &m) == SLUICE_E_TIMEOUT);
    m.force = true;
    m.serial = 2;
    CHECK(call_native(c, FRAME_KAFKA_TRANSACTION_ABORT, &m)->n_transactions == 0);
    m.serial = 0;
    r = call_native(c, FRAME_KAFKA_TRANSACTION_ABORT, &m);
    CHECK(r->forced && r->unavailable == 0 && r->transactions[0]->participant_count == 3);

    CHECK(txn_end(&kept, true) == 0 && txn_stable_group_offset(kept.c, "g") == 1);
    CHECK(txn_counts_to(kept.c, 0, 1) && txn_read_committed(kept.c, 0).end == 2);
}

static int delete_coordinator(struct world *w, unsigned node, const char *id)
{
    struct internal_name name = transaction_stream_name(transaction_slot(id));
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = name.text;
    return request_code(dial(w, node), FRAME_STREAM_DELETE, &m);
}

STORY(a_lost_coordinator_is_deleted_and_recreated)
{
    struct test_transactor kept = open_cluster(w);
    CHECK(txn_end(&kept, true) == 0);
    use_one_replica(w);
    struct test_transactor old = begin_transaction(w, "lost");
    const unsigned lost = txn_coordinator_node(w, "lost"), node = (lost + 1) % 3;
    node_down(w, lost, SIM_CRASH_KILL);
    run_ms(w, 5000);
    CHECK(delete_coordinator(w, node, "lost") == SLUICE_E_REFUSED);
    run_ms(w, 60000);
    CHECK(delete_coordinator(w, node, "kept") == SLUICE_E_REFUSED);
    CHECK(delete_coordinator(w, node, "lost") == 0);
    run_ms(w, 25000);
    old.c = kafka_dial(w, node);
    CHECK(txn_read_committed(old.c, 0).end == 2 && txn_stable_group_offset(old.c, "g") == 1);
    CHECK(txn_end(&old, true) == KAFKA_E_INVALID_PRODUCER_ID_MAPPING);

    struct test_transactor t = txn_open(kafka_dial(w, node), "lost", false);
    CHECK(t.producer != old.producer && txn_write(&t, 0, numbered(1, 1)) == 0);
    node_up(w, lost);
    run_ms(w, 5000);
    CHECK(txn_end(&old, true) == KAFKA_E_INVALID_PRODUCER_ID_MAPPING);
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 2));
}

STORY(an_account_keeps_one_coordinator)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    unsigned node = lose_coordinator(w);
    run_ms(w, 65000);
    CHECK(delete_coordinator(w, node, "lost") == SLUICE_E_REFUSED);
    txn_open(kafka_dial(w, node), "kept", true);
    CHECK(delete_coordinator(w, node, "lost") == 0);
}

STORY(a_producer_without_a_coordinator_is_unknown)
{
    struct test_transactor t = {.c = open_topic(w, 1), .id = "id", .implicit = true, .producer = 7};
    uint64_t began_ms = now_ms(w);
    CHECK(txn_write(&t, 0, numbered(0, 1)) == KAFKA_E_INVALID_PRODUCER_ID_MAPPING);
    CHECK(txn_send_offset(&t, "g", 1) == KAFKA_E_INVALID_PRODUCER_ID_MAPPING);
    CHECK(now_ms(w) - began_ms < 3000);
}

STORY(an_outdated_map_makes_no_producer_unknown)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 1, 1);
    run_ms(w, 1000);
    unsigned node = txn_node_of(txn_leader_of(w, "s", 0));
    cut_off(w, node, true);
    run_ms(w, 3000);
    struct test_transactor t = txn_open(kafka_dial(w, (node + 1) % 3), "id", true);
    t.c = kafka_dial(w, node);
    t.once = true;
    CHECK(txn_is_retriable(txn_write(&t, 0, numbered(0, 1))));
    cut_off(w, node, false);
    t.once = false;
    CHECK(txn_write(&t, 0, numbered(0, 1)) == 0 && txn_end(&t, true) == 0);
}

STORY(a_list_from_an_outdated_map_is_incomplete)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    run_ms(w, 1000);
    cut_off(w, 2, true);
    run_ms(w, 3000);
    begin_transaction(w, "new");
    const Sluice__KafkaTransactions list = SLUICE__KAFKA_TRANSACTIONS__INIT;
    CHECK(call_native(dial(w, 2), FRAME_KAFKA_TRANSACTIONS, &list)->unavailable > 0);
}

STORY(a_forced_abort_waits_for_an_election)
{
    struct test_transactor t = open_cluster(w);
    unsigned node = txn_coordinator_node(w, t.id);
    struct client *c = dial(w, (node + 1) % 3);
    node_down(w, node, SIM_CRASH_POWER);
    const Sluice__KafkaTransactionAbort m = forced_abort_of(t.id);
    CHECK(!call_native(c, FRAME_KAFKA_TRANSACTION_ABORT, &m)->forced);
    CHECK(txn_end(&t, true) != 0 && txn_counts_to(t.c, 0, 0));
}

STORY(a_forced_abort_counts_the_shards_that_it_misses)
{
    open_cluster(w);
    create_shards(w, 0, "single", 12, 1);
    const Sluice__KafkaTransactionAbort m = forced_abort_of("lost");
    const Sluice__KafkaTransactionsReply *r =
        call_native(dial(w, lose_coordinator(w)), FRAME_KAFKA_TRANSACTION_ABORT, &m);
    CHECK(r->unavailable > 0 && r->transactions[0]->participant_count == 3);
}

static void on_stopped(void *arg)
{
    *(bool *)arg = true;
}

STORY(a_node_stops_during_forced_aborts)
{
    open_cluster(w);
    create_shards(w, 0, "single", 12, 1);
    unsigned node = lose_coordinator(w);
    struct client *c = dial(w, node);
    const Sluice__KafkaTransactionAbort m = forced_abort_of("lost");
    sim_process_pause(w->nodes[(node + 1) % 3].host, true); /* so that the scans wait */
    for (unsigned i = 0; i < 24; i++) {
        client_send(c, FRAME_KAFKA_TRANSACTION_ABORT, &m, NULL, 0);
        run_ms(w, 500);
    }
    bool stopped = false;
    node_stop(w->nodes[node].node, on_stopped, &stopped);
    run_ms(w, 40000);
    CHECK(stopped);
}

STORY(a_list_has_each_id_once_and_in_order)
{
    enum { IDS = 40 };
    struct kafka_client *c = open_topic(w, 1);
    char ids[IDS][8];
    for (unsigned i = 0; i < IDS; i++) {
        snprintf(ids[i], sizeof ids[i], "id-%02u", i);
        txn_open(c, ids[i], true);
    }
    Sluice__KafkaTransactions m = SLUICE__KAFKA_TRANSACTIONS__INIT;
    CHECK(call_native(dial(w, 0), FRAME_KAFKA_TRANSACTIONS, &m)->n_transactions == 0);
    m.all = true;
    m.after = ids[0];
    const Sluice__KafkaTransactionsReply *r = call_native(dial(w, 0), FRAME_KAFKA_TRANSACTIONS, &m);
    CHECK(r->n_transactions == IDS - 1 && !r->more);
    for (unsigned i = 1; i < IDS; i++) {
        CHECK(strcmp(r->transactions[i - 1]->id, ids[i]) == 0);
    }
}

STORY(producers_are_described_across_a_split)
{
    struct test_transactor first = open_cluster(w);
    txn_split_first_shard(w);
    CHECK(txn_write(&first, 0, numbered(1, 2)) == 0);
    const struct test_transactor second = begin_transaction(w, "second");
    struct kafka_describe_producers_request_topic topic = {"s", (int32_t[]){0, 2, 9, -1}, 4};
    const struct kafka_describe_producers_request q = {&topic, 1};
    const struct kafka_describe_producers_response *r = KAFKA_CALL(first.c, 0, &q);
    const struct kafka_describe_producers_response_partition *p = r->topics->partitions;
    const struct kafka_describe_producers_response_producer_state *found = p->active_producers;
    CHECK(p[0].n_active_producers == 2 && p[1].error_code == 0 && p[1].n_active_producers == 0);
    CHECK(found[0].producer_id == first.producer && found[0].current_txn_start_offset == 0);
    CHECK(found[1].producer_id == second.producer && found[1].current_txn_start_offset == 3);
    CHECK(p[2].error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK(p[3].error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
}

/* Sends a marker for the first n partitions, which must all have the same result. */
static int write_marker(struct test_transactor t, bool commit, int32_t n)
{
    struct kafka_write_txn_markers_request_writable_marker_topic s = {"s", (int32_t[]){0, 1}, n};
    struct kafka_write_txn_markers_request_writable_marker m = {t.producer, t.epoch, commit,
                                                                &s,         1,       0};
    const struct kafka_write_txn_markers_request q = {&m, 1};
    const struct kafka_write_txn_markers_response *r = KAFKA_CALL(t.c, 1, &q);
    int error = r->markers->topics->partitions[0].error_code;
    CHECK(r->markers->topics->partitions[n - 1].error_code == error);
    return error;
}

STORY(a_marker_aborts_the_whole_transaction)
{
    struct test_transactor t = open_cluster(w), other = t;
    CHECK(write_marker(t, true, 1) == KAFKA_E_INVALID_REQUEST);
    other.epoch++;
    CHECK(write_marker(other, false, 1) == KAFKA_E_INVALID_PRODUCER_EPOCH);
    other.producer++;
    CHECK(write_marker(other, false, 1) == 0 && txn_end(&t, true) == 0);
    for (int32_t n = 1; n <= 2; n++) {
        t = begin_transaction(w, "aborted");
        CHECK(write_marker(t, false, n) == 0 && txn_end(&t, true) != 0);
        CHECK(txn_counts_to(t.c, 1, 1) && txn_read_committed(t.c, 1).end == 1 + n);
    }
}

static void the_gauge_keeps_the_longest_delay_of_the_worst_streams(void **state)
{
    (void)state;
    enum { STREAMS = 50 };
    static struct transaction_metrics sum, part = {.n_delays = 1};
    for (unsigned i = 0; i < 2 * STREAMS; i++) {
        unsigned stream = i * 7 % STREAMS;
        snprintf(part.delays->stream, sizeof part.delays->stream, "%u", stream);
        part.delays->age_ms = 10 * stream + 1 + (i / STREAMS + stream) % 2;
        transaction_metrics_merge(&sum, &part);
    }
    assert_int_equal(sum.n_delays, TRANSACTION_DELAYS_MAX);
    for (size_t i = 0; i < sum.n_delays; i++) {
        assert_true(sum.delays[i].age_ms / 10 >= STREAMS - TRANSACTION_DELAYS_MAX);
        assert_int_equal(sum.delays[i].age_ms % 10, 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_forced_abort_ends_only_its_transaction),
        cmocka_unit_test(a_lost_coordinator_is_deleted_and_recreated),
        cmocka_unit_test(an_account_keeps_one_coordinator),
        cmocka_unit_test(a_producer_without_a_coordinator_is_unknown),
        cmocka_unit_test(an_outdated_map_makes_no_producer_unknown),
        cmocka_unit_test(a_list_from_an_outdated_map_is_incomplete),
        cmocka_unit_test(a_forced_abort_waits_for_an_election),
        cmocka_unit_test(a_forced_abort_counts_the_shards_that_it_misses),
        cmocka_unit_test(a_node_stops_during_forced_aborts),
        cmocka_unit_test(a_list_has_each_id_once_and_in_order),
        cmocka_unit_test(producers_are_described_across_a_split),
        cmocka_unit_test(a_marker_aborts_the_whole_transaction),
        cmocka_unit_test(the_gauge_keeps_the_longest_delay_of_the_worst_streams),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
