/* A transaction coordinator in a cluster: its log entries, its counters and the delivery of END. */
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#define OWN_STREAM "@transactions:3"
static const char *const ids[] = {"10", "28", "32", "34", "63"}; /* that stream has them all */

static struct shard *coordinator_of(struct world *w)
{
    return txn_leader_of(w, OWN_STREAM, 0);
}

/* Joins a shard as its leader would. */
static void join_as(const struct test_transactor *t, struct client *node, uint32_t shard,
                    uint32_t partition, uint64_t map_version)
{
    Sluice__TransactionStep step = SLUICE__TRANSACTION_STEP__INIT;
    step.transactional_id = TEXT(t->id);
    step.producer_id = t->producer;
    step.epoch = (uint32_t)t->epoch;
    step.implicit = true;
    step.stream_id = (ProtobufCBinaryData){16, node->w->stream_id};
    step.shard = shard;
    step.partition = partition;
    step.map_version = map_version;
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.stream_id = (ProtobufCBinaryData){16, coordinator_of(node->w)->state.identity.stream_id};
    m.step = &step;
    CHECK(request_code(node, FRAME_KAFKA_COORDINATE, &m) == 0);
    node->n_got = 0;
}

STORY(a_transaction_takes_two_entries_and_is_counted_once)
{
    enum { ROUNDS = 20, PERIODIC_ENTRIES = 2 };
    struct kafka_client *c = open_topic(w, 3);
    for (int implicit = 0; implicit < 2; implicit++) {
        struct test_transactor t = txn_open(c, ids[0], implicit);
        run_ms(w, 3000);
        const struct shard *s = coordinator_of(w);
        const struct lane_metrics before = s->lane->metrics, *after = &s->lane->metrics;
        const uint64_t index = group_commit_index(s->group);
        t.once = true;
        for (int i = 0; i < ROUNDS; i++) {
            CHECK(txn_write(&t, 0, numbered(i, 1)) == 0 && txn_end(&t, i > 0) == 0);
        }
        CHECK(group_commit_index(s->group) - index <= 2 * ROUNDS + PERIODIC_ENTRIES);
        CHECK(after->transactions_committed_total ==
              before.transactions_committed_total + ROUNDS - 1);
        CHECK(after->transactions_aborted_total == before.transactions_aborted_total + 1);
    }
}

STORY(x3_a_new_leader_aborts_on_time_without_a_request)
{
    struct test_transactor t = {.c = open_topic(w, 3), .id = ids[0], .timeout_ms = 1000};
    for (int round = 0; round < 4; round++) {
        CHECK(txn_init(&t) == 0 && txn_add_partition(&t, 0) == 0);
        unsigned old = txn_node_of(coordinator_of(w));
        node_down(w, old, SIM_CRASH_KILL);
        const uint64_t *timeouts = &coordinator_of(w)->lane->metrics.transactions_timed_out_total;
        const uint64_t before = *timeouts;
        run_ms(w, 1500);
        CHECK(*timeouts == before + 1);
        node_up(w, old);
        run_ms(w, 5000);
    }
}

STORY(x1_an_outdated_map_proves_no_deletion)
{
    struct test_transactor t = txn_open(open_topic(w, 3), ids[0], true);
    const struct shard *s = coordinator_of(w);
    const uint64_t version = s->lane->map->version + 30;
    join_as(&t, dial(w, txn_node_of(s)), 7, 0, version);
    t.once = true;
    CHECK(txn_end(&t, true) == KAFKA_E_CONCURRENT_TRANSACTIONS);
    for (char name[] = "a0"; s->lane->map->version < version; name[0]++) {
        create_shards(w, 0, name, 1, 1);
    }
    CHECK(txn_end(&t, true) == 0);
}

STORY(x3_retries_for_a_slow_shard_delay_no_other_transaction)
{
    enum { STUCK = 4, PARTICIPANTS = 512 }; /* more than the calls of one, and of all */
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 3, 1);
    struct test_transactor stuck[STUCK], t = txn_open(kafka_dial(w, 0), ids[STUCK], true);
    run_ms(w, 3000);
    const unsigned node = txn_node_of(coordinator_of(w));
    const uint32_t slow = txn_node_of(txn_leader_of(w, "s", 0)) == node;
    struct sim_host *host = w->nodes[txn_node_of(txn_leader_of(w, "s", slow))].host;
    for (unsigned i = 0; i < STUCK; i++) {
        stuck[i] = txn_open(kafka_dial(w, node), ids[i], true);
        struct client *c = dial(w, node);
        for (uint32_t p = 0; p < PARTICIPANTS; p++) {
            join_as(&stuck[i], c, slow, p, 0);
        }
    }
    /* The node stays reachable, but every END times out. */
    sim_host_set_disk(host, &(struct sim_disk){.sync_ns = {3500 * MS, 3500 * MS}});
    for (unsigned i = 0; i < STUCK; i++) {
        const struct kafka_end_txn_request q = {ids[i], stuck[i].producer, stuck[i].epoch, true};
        KAFKA_SEND(stuck[i].c, 5, &q);
    }
    run_ms(w, 10000);
    t.c = kafka_dial(w, node);
    for (int i = 0; i < 10; i++) {
        uint64_t began_ms = now_ms(w);
        CHECK(txn_write(&t, 2, numbered(i, 1)) == 0 && txn_end(&t, true) == 0);
        CHECK(now_ms(w) - began_ms < 500);
        run_ms(w, 300);
    }
    sim_host_set_disk(host, &(struct sim_disk){0});
    for (unsigned i = 0; i < STUCK; i++) {
        CHECK(txn_end(&stuck[i], true) == 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_transaction_takes_two_entries_and_is_counted_once),
        cmocka_unit_test(x3_a_new_leader_aborts_on_time_without_a_request),
        cmocka_unit_test(x1_an_outdated_map_proves_no_deletion),
        cmocka_unit_test(x3_retries_for_a_slow_shard_delay_no_other_transaction),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
