/* A consumer group as a participant of transactions, in simulated clusters: X2, X3, X5 and X11. */
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#include "server/kafka/groups/coordinator.h"
#include "server/kafka/groups/pending_offsets.h"
#include "server/kafka/groups/requests.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

enum { UNSTABLE = -KAFKA_E_UNSTABLE_OFFSET_COMMIT };

static struct shard *find_group_leader(struct world *w)
{
    char name[KAFKA_GROUP_STREAM_NAME_SIZE];
    kafka_group_stream_name(kafka_group_slot("g"), name);
    return txn_leader_of(w, name, 0);
}

/* The producer is connected to the group's coordinator, and has its own on another node. */
static struct test_transactor start_producer(struct world *w, bool implicit)
{
    CHECK(txn_stable_group_offset(open_topic(w, 3), "g") == -1);
    unsigned node = txn_node_of(find_group_leader(w));
    struct test_transactor t = txn_open(kafka_dial(w, node), "id", implicit);
    CHECK(txn_coordinator_node(w, "id") != node);
    return t;
}

static struct kafka_txn_offset_commit_request *request_as(const struct test_transactor *t,
                                                          struct test_member m, int64_t offset)
{
    struct kafka_txn_offset_commit_request *q = pending_request(m, "s", 0, offset);
    q->transactional_id = t->id;
    q->producer_id = t->producer;
    q->producer_epoch = t->epoch;
    return q;
}

static const Sluice__KafkaGroupInfo *list_group(struct world *w)
{
    const Sluice__KafkaGroups m = SLUICE__KAFKA_GROUPS__INIT;
    const struct got *g = ask(w, 0, FRAME_KAFKA_GROUPS, &m);
    CHECK(decode(g).code == 0);
    return sluice__kafka_groups_reply__unpack(NULL, g->len, g->message)->groups[0];
}

static int send_end(struct client *c, const struct test_transactor *t, uint64_t serial, bool commit)
{
    Sluice__TransactionStep step = SLUICE__TRANSACTION_STEP__INIT;
    step.kind = SLUICE__TRANSACTION_STEP__KIND__END;
    step.transactional_id = TEXT(t->id);
    step.group = TEXT("g");
    step.producer_id = t->producer;
    step.serial = serial;
    step.commit = commit;
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.stream_id = (ProtobufCBinaryData){16, find_group_leader(c->w)->state.identity.stream_id};
    m.step = &step;
    return request_code(c, FRAME_KAFKA_COORDINATE, &m);
}

STORY(every_version_commits_and_older_ones_need_the_group_added)
{
    struct test_transactor t = start_producer(w, false);
    for (int version = 0; version <= 5; version++) {
        const struct kafka_txn_offset_commit_request *q = request_as(&t, outsider("g"), version);
        t.implicit = version == 5;
        int refusal = version == 4 ? KAFKA_E_TRANSACTION_ABORTABLE : KAFKA_E_INVALID_TXN_STATE;
        CHECK(TXN_CALL(&t, version, q) == (t.implicit ? 0 : refusal));
        CHECK(txn_send_offset(&t, "g", 99) == 0 && TXN_CALL(&t, version, q) == 0);
        const Sluice__KafkaGroupInfo *g = list_group(w);
        CHECK(g->n_transactions == 1 && strcmp(g->transactions[0]->transactional_id, "id") == 0);
        CHECK(g->transactions[0]->producer_id == t.producer);
        CHECK(g->transactions[0]->serial == (uint64_t)version + 1);
        CHECK(txn_stable_group_offset(t.c, "g") == UNSTABLE && txn_end(&t, true) == 0);
        CHECK(txn_stable_group_offset(t.c, "g") == version && list_group(w)->n_transactions == 0);
    }
}

STORY(x2_an_end_voids_a_pending_join)
{
    struct test_transactor t = start_producer(w, true);
    struct client *node = dial(w, t.c->node);
    struct sim_host *coordinator = w->nodes[txn_coordinator_node(w, "id")].host;
    sim_process_pause(coordinator, true);
    int32_t id = KAFKA_SEND(t.c, 5, request_as(&t, outsider("g"), 5));
    run_ms(w, 20);
    CHECK(send_end(node, &t, 1, false) == 0 && t.c->sent[id].response == NULL);
    sim_process_pause(coordinator, false);
    kafka_await(t.c, id, TXN_REPLY_MS);
    CHECK(txn_error_of(&t.c->sent[id]) == KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS);
    CHECK(txn_stable_group_offset(t.c, "g") == -1);
}

STORY(x2_a_new_term_voids_a_pending_join)
{
    struct test_transactor t = start_producer(w, true);
    struct kafka_client *old = t.c;
    t.c = kafka_dial(w, txn_coordinator_node(w, "id"));
    CHECK(txn_send_offset(&t, "g", 4) == 0);
    sim_process_pause(w->nodes[t.c->node].host, true);
    int32_t id = KAFKA_SEND(old, 5, request_as(&t, outsider("g"), 5));
    run_ms(w, 20);
    sim_process_pause(w->nodes[old->node].host, true);
    sim_process_pause(w->nodes[t.c->node].host, false);
    run_ms(w, 100);
    CHECK(txn_end(&t, false) == 0);
    sim_process_pause(w->nodes[old->node].host, false);
    CHECK(kafka_await(old, id, TXN_REPLY_MS) != NULL && txn_error_of(&old->sent[id]) != 0);
    CHECK(txn_stable_group_offset(t.c, "g") == -1);
}

STORY(x2_a_repeated_end_spares_the_next_transaction)
{
    struct test_transactor t = start_producer(w, false);
    CHECK(txn_send_offset(&t, "g", 5) == 0 && txn_end(&t, true) == 0);
    CHECK(txn_send_offset(&t, "g", 6) == 0 && send_end(dial(w, t.c->node), &t, 1, true) == 0);
    CHECK(txn_end(&t, false) == 0 && txn_stable_group_offset(t.c, "g") == 5);
}

STORY(x3_a_group_aborts_only_unknown_transactions)
{
    struct test_transactor t = start_producer(w, true);
    CHECK(txn_send_offset(&t, "g", 5) == 0);
    struct kafka_group *g = kafka_group_find(kafka_coordinator_table(find_group_leader(w)), "g");
    for (int64_t i = 0; i < 1100; i++) { /* more than the checks in flight */
        const struct kafka_group_transaction orphan = {.id = "id",
                                                       .producer_id = t.producer + 1 + i,
                                                       .serial = 1,
                                                       .number = ++g->table->last_number};
        kafka_group_transaction_insert(g, &orphan);
    }
    CHECK(txn_send_offset(&t, "g", 6) == 0 && list_group(w)->n_transactions == 1101);
    restart(w, t.c->node, SIM_CRASH_POWER);
    run_ms(w, 15000);
    CHECK(list_group(w)->n_transactions == 1 && txn_end(&t, true) == 0);
    CHECK(txn_stable_group_offset(t.c, "g") == 6);
}

STORY(x3_a_deleted_group_blocks_no_commit)
{
    struct test_transactor t = start_producer(w, true);
    CHECK(txn_write(&t, 0, numbered(0, 1)) == 0 && txn_send_offset(&t, "g", 5) == 0);
    const struct kafka_delete_groups_response *r = KAFKA_CALL(t.c, 2, delete_request("g"));
    CHECK(r->results->error_code == 0 && txn_end(&t, true) == 0);
    CHECK(txn_stable_group_offset(t.c, "g") == -1 && txn_counts_to(t.c, 0, 1));
}

static struct test_member join_group(struct kafka_client *c)
{
    struct test_member m = outsider("g");
    const struct kafka_join_group_response *joined = KAFKA_CALL(c, 3, join_request(m));
    const struct kafka_sync_group_response *r = KAFKA_CALL(c, 5, sync_request(&m, joined));
    CHECK(r->error_code == 0);
    return m;
}

/* A worker pauses before or after it sends its offset, and another takes over its input. */
STORY(x5_each_input_has_one_output_across_a_rebalance)
{
    struct test_transactor paused = start_producer(w, true);
    struct test_transactor next = txn_open(kafka_dial(w, 0), "next", true);
    for (int64_t input = 0; input < 2; input++) {
        const struct kafka_txn_offset_commit_request *q =
            request_as(&paused, join_group(paused.c), input + 1);
        bool sent = input == 0;
        CHECK(txn_write(&paused, 0, numbered(input, 1)) == 0);
        CHECK(!sent || TXN_CALL(&paused, 5, q) == 0);
        run_ms(w, SESSION_MS + 1000);
        const struct test_member successor = join_group(next.c);
        int64_t position = txn_stable_group_offset(next.c, "g");
        if (position != UNSTABLE) {
            CHECK(position == input && txn_write(&next, 0, numbered(input, 1)) == 0);
            CHECK(TXN_CALL(&next, 5, request_as(&next, successor, input + 1)) == 0);
            CHECK(txn_end(&next, true) == 0);
        }
        CHECK(txn_end(&paused, sent || TXN_CALL(&paused, 5, q) == 0) == 0);
        CHECK(txn_stable_group_offset(next.c, "g") == input + 1);
        CHECK(txn_counts_to(next.c, 0, (size_t)input + 1));
        KAFKA_CALL(next.c, 5, leave_request(successor));
    }
}

STORY(x11_offsets_need_the_id_the_group_and_the_topic)
{
    static const struct {
        const char *denied;
        int error;
    } cases[] = {{"sluice:*:*:kafka-transaction/id", KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED},
                 {"sluice:*:*:*/g", KAFKA_E_GROUP_AUTHORIZATION_FAILED},
                 {"kinesis:*:*:stream/s", KAFKA_E_TOPIC_AUTHORIZATION_FAILED},
                 {"kinesis:*:*:stream/other", 0}};
    struct user administrator;
    struct client *admin = open_secure_topic(w, &administrator);
    struct kafka_client *reader = kafka_sign_in(w, 0, &administrator);
    struct test_transactor t = txn_open(reader, "id", true);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char name[] = {'u', (char)('0' + i), '\0'}, policy[300];
        snprintf(policy, sizeof policy,
                 "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\","
                 "\"Action\":\"*\",\"NotResource\":\"arn:aws:%s\"}}",
                 cases[i].denied);
        const struct user user = make_user(admin, name);
        set_policy(admin, name, policy, name);
        t.c = kafka_sign_in(w, 0, &user);
        CHECK(txn_send_offset(&t, "g", 5) == cases[i].error);
        CHECK(txn_stable_group_offset(reader, "g") == (cases[i].error != 0 ? -1 : UNSTABLE));
    }
    CHECK(send_end(admin, &t, 1, true) == SLUICE_E_DENIED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_version_commits_and_older_ones_need_the_group_added),
        cmocka_unit_test(x2_an_end_voids_a_pending_join),
        cmocka_unit_test(x2_a_new_term_voids_a_pending_join),
        cmocka_unit_test(x2_a_repeated_end_spares_the_next_transaction),
        cmocka_unit_test(x3_a_group_aborts_only_unknown_transactions),
        cmocka_unit_test(x3_a_deleted_group_blocks_no_commit),
        cmocka_unit_test(x5_each_input_has_one_output_across_a_rebalance),
        cmocka_unit_test(x11_offsets_need_the_id_the_group_and_the_topic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
