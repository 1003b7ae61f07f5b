/* Tests the permissions (X11) and quotas of transactional producers on simulated clusters. */
#include "tests/unit/server/kafka/kafka_secure_fixture.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

#define ONLY_ID(action, id) \
    "{\"Statement\":[{\"Effect\":\"Allow\",\"NotAction\":\"sluice:*Transaction\"," \
    "\"Resource\":\"*\"},{\"Effect\":\"Allow\",\"Action\":\"sluice:" action "Transaction\"," \
    "\"Resource\":\"arn:aws:sluice:*:*:kafka-transaction/" id "\"}]}"

enum { ID_DENIED = KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED };

static struct test_transactor take_over(struct test_transactor t, unsigned node,
                                        const struct user *u)
{
    t.c = connect_as(node, u);
    return t;
}

static const struct kafka_describe_transactions_response_transaction_state *
describe_id(struct kafka_client *c, const char *id)
{
    const struct kafka_describe_transactions_request q = {&id, 1};
    const struct kafka_describe_transactions_response *r = KAFKA_CALL(c, 0, &q);
    return r->transaction_states;
}

static int32_t count_listed(const struct user *u)
{
    int32_t n = 0;
    for (unsigned node = 0; node < N_NODES; node++) {
        struct kafka_client *c = connect_as(node, u);
        const struct kafka_list_transactions_response *r =
            KAFKA_CALL(c, 2, KAFKA_NEW(c, list_transactions_request));
        CHECK(r->error_code == 0);
        n += r->n_transaction_states;
    }
    return n;
}

/* ---- Kafka's requests ---- */

STORY(x11_every_request_needs_the_permission_on_its_id)
{
    open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ONLY_ID("Use", "a"));
    const struct user others[] = {create_user(ACCOUNT, "bob", ONLY_ID("Use", "b")),
                                  create_user(ACCOUNT, "viewer", ONLY_ID("Describe", "a")),
                                  create_user(ACCOUNT, "operator", ONLY_ID("Abort", "a"))};
    struct test_transactor t = txn_open(connect_as(1, &ann), "a", false);
    CHECK(txn_write(&t, 0, numbered(1, 1)) == 0 && txn_send_offset(&t, "g", 1) == 0);
    for (unsigned i = 0; i < ARRAY_LEN(others); i++) {
        struct test_transactor other = take_over(t, i, &others[i]);
        for (int implicit = 0; implicit < 2; implicit++) {
            other.implicit = implicit;
            CHECK(txn_write(&other, 0, numbered(9, 1)) == ID_DENIED);
            CHECK(txn_send_offset(&other, "g", 9) == ID_DENIED);
            CHECK(txn_end(&other, false) == ID_DENIED && txn_init(&other) == ID_DENIED);
        }
        CHECK(describe_id(other.c, "a")->error_code == (i == 0 ? ID_DENIED : 0));
        CHECK(count_listed(&others[i]) == (i == 0 ? 0 : 1));
    }
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 2));
    CHECK(txn_stable_group_offset(t.c, "g") == 1);
}

STORY(x11_topics_and_groups_need_their_own_permissions)
{
    struct test_transactor t = txn_open(open_cluster(w), "a", false);
    CHECK(txn_write(&t, 0, numbered(1, 1)) == 0 && describe_id(t.c, "a")->n_topics == 1);
    const struct user ann =
        create_user(ACCOUNT, "ann", POLICY("\"Action\":\"sluice:UseTransaction\""));
    t = take_over(t, 1, &ann);
    for (int implicit = 0; implicit < 2; implicit++) {
        t.implicit = implicit;
        CHECK(txn_write(&t, 0, numbered(2, 1)) == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
        CHECK(txn_send_offset(&t, "g", 1) == KAFKA_E_GROUP_AUTHORIZATION_FAILED);
    }
    CHECK(describe_id(t.c, "a")->error_code == 0 && describe_id(t.c, "a")->n_topics == 0);
}

STORY(x11_another_account_has_its_own_ids)
{
    struct test_transactor t = txn_open(open_cluster(w), "a", true);
    CHECK(txn_write(&t, 0, numbered(1, 1)) == 0);
    const struct user outsider = create_user("222222222222", "owner", ALL);
    struct test_transactor other = take_over(t, 1, &outsider);
    CHECK(txn_end(&other, false) == KAFKA_E_INVALID_PRODUCER_ID_MAPPING);
    CHECK(count_listed(&outsider) == 0 && txn_init(&other) == 0 && other.producer != t.producer);
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 2));
}

STORY(x11_a_revoked_users_transaction_ends)
{
    struct kafka_client *owner = open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ALL);
    struct test_transactor t = {.c = connect_as(1, &ann), .id = "a", .timeout_ms = 10000};
    CHECK(txn_init(&t) == 0 && txn_write(&t, 0, numbered(1, 1)) == 0);
    CHECK(txn_send_offset(&t, "g", 1) == 0);
    change_access(SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, ACCOUNT, "ann",
                  POLICY("\"Action\":\"sluice:UseTransaction\""));
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(owner, 0, 2));

    change_access(SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, ACCOUNT, "ann", ALL);
    CHECK(txn_write(&t, 0, numbered(9, 1)) == 0 && txn_send_offset(&t, "g", 9) == 0);
    change_access(SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, ACCOUNT, "ann", ALL_BUT("*"));
    CHECK(txn_end(&t, true) == ID_DENIED);
    change_access(SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, ACCOUNT, "ann", "");
    CHECK(produce(owner, numbered(2, 1))->error_code == 0 && txn_counts_to(owner, 0, 2));
    run_ms(w, 12000);
    CHECK(txn_counts_to(owner, 0, 3) && txn_stable_group_offset(owner, "g") == 1);
}

STORY(x11_credentials_can_change_within_a_transaction)
{
    struct test_transactor first = txn_open(open_cluster(w), "a", false);
    const struct user ann = create_user(ACCOUNT, "ann", ONLY_ID("Use", "a"));
    struct test_transactor second = take_over(first, 1, &ann);
    CHECK(txn_write(&first, 0, numbered(1, 1)) == 0);
    CHECK(txn_produce(&second, 0, numbered(1, 1)) == 0); /* a retry */
    CHECK(txn_produce(&second, 0, numbered(2, 1)) == 0 && txn_counts_to(first.c, 0, 1));
    CHECK(txn_end(&second, true) == 0 && txn_counts_to(first.c, 0, 3));
    CHECK(txn_write(&second, 0, numbered(9, 1)) == 0 && txn_init(&first) == 0);
    CHECK(txn_end(&second, true) == KAFKA_E_PRODUCER_FENCED && txn_counts_to(first.c, 0, 3));
}

/* ---- native requests ---- */

/* Opens a transaction with one record on one node. Returns the administrator's connection. */
static struct client *open_natively(struct world *w, struct test_transactor *t)
{
    struct user root;
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct client *admin = sign_in_admin(w, &root);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    CHECK(request_code(admin, FRAME_STREAM_CREATE, &m) == 0);
    *t = txn_open(kafka_sign_in(w, 0, &root), "a", true);
    CHECK(txn_write(t, 0, numbered(0, 1)) == 0 && txn_send_offset(t, "s", 1) == 0);
    return admin;
}

static ProtobufCBinaryData id_of_stream(const struct world *w, const char *name)
{
    const struct map_stream *s = cluster_map_stream(w->nodes[0].node->map, ACCOUNT, name);
    return (ProtobufCBinaryData){sizeof s->id, memcpy(xmalloc(sizeof s->id), s->id, sizeof s->id)};
}

static Sluice__TransactionStep step_of(const struct test_transactor *t)
{
    Sluice__TransactionStep step = SLUICE__TRANSACTION_STEP__INIT;
    step.transactional_id = TEXT(t->id);
    step.producer_id = t->producer;
    step.serial = 1;
    step.implicit = true;
    return step;
}

/* Sends the producer's second batch as the front would. `step` may be NULL. */
static int put_as_producer(struct client *c, const struct test_transactor *t,
                           Sluice__TransactionStep *step)
{
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = id_of_stream(c->w, "s");
    m.transaction = step;
    uint8_t producer[16];
    transaction_producer_id(t->id, t->producer, producer);
    const struct batch_identity identity = {.stream_id = m.stream_id.data,
                                            .producer_id = producer,
                                            .producer_sequence = 1,
                                            .flags = BATCH_KAFKA_SEQUENCE};
    struct batch_builder b;
    batch_builder_init(&b);
    void *batch;
    size_t len;
    CHECK(batch_builder_add(&b, "k", 1, "v", 1, &(struct hash128){0}, true) == 0);
    CHECK(batch_builder_finish(&b, &identity, false, &batch, &len) == 0);
    return decode(client_await(c, client_send(c, FRAME_PUT, &m, batch, (uint32_t)len), 5000)).code;
}

STORY(x11_a_native_put_cannot_enter_a_transaction)
{
    struct test_transactor t;
    struct client *admin = open_natively(w, &t);
    Sluice__TransactionStep step = step_of(&t);
    CHECK(put_as_producer(admin, &t, &step) == SLUICE_E_DENIED);
    CHECK(put_as_producer(admin, &t, NULL) == SLUICE_E_DENIED);
    CHECK(txn_write(&t, 0, numbered(1, 1)) == 0);
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 2));
}

STORY(x11_deleting_a_coordinator_needs_two_permissions)
{
    static const struct {
        const char *user, *policy;
        int code;
    } cases[] = {{"ann", ONLY_ID("Abort", "a"), SLUICE_E_DENIED},
                 {"bob", POLICY("\"Action\":\"sluice:AbortTransaction\""), SLUICE_E_DENIED},
                 {"eve", ONLY_ID("Abort", "*"), SLUICE_E_REFUSED}}; /* it is not lost */
    struct test_transactor t;
    struct client *admin = open_natively(w, &t);
    world = w;
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = TEXT("@transactions:12");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const struct user u = create_user(ACCOUNT, cases[i].user, cases[i].policy);
        CHECK(request_code(sign_in_user(w, &u), FRAME_STREAM_DELETE, &m) == cases[i].code);
    }
    m.name = TEXT("@kafka:3");
    CHECK(request_code(admin, FRAME_STREAM_DELETE, &m) == SLUICE_E_NOT_FOUND);
}

STORY(x11_only_nodes_send_steps)
{
    struct test_transactor t;
    struct client *admin = open_natively(w, &t);
    Sluice__TransactionStep step = step_of(&t);
    step.group = TEXT("s");
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.step = &step;
    m.stream_id = id_of_stream(w, "@transactions:12"); /* the MD5 of "a" starts with 0x0c */
    CHECK(request_code(admin, FRAME_KAFKA_COORDINATE, &m) == SLUICE_E_DENIED);
    step.kind = SLUICE__TRANSACTION_STEP__KIND__CHECK;
    CHECK(request_code(admin, FRAME_KAFKA_COORDINATE, &m) == SLUICE_E_DENIED);
    Sluice__Items items = SLUICE__ITEMS__INIT;
    items.stream_id = m.stream_id;
    items.limit = 10;
    CHECK(request_code(admin, FRAME_ITEMS, &items) == SLUICE_E_DENIED);

    step.kind = SLUICE__TRANSACTION_STEP__KIND__END;
    m.stream_id = id_of_stream(w, "@kafka:3");
    CHECK(request_code(admin, FRAME_KAFKA_COORDINATE, &m) == SLUICE_E_DENIED);
    Sluice__TransactionEnd end = SLUICE__TRANSACTION_END__INIT;
    end.stream_id = id_of_stream(w, "s");
    end.step = &step;
    CHECK(request_code(admin, FRAME_TRANSACTION_END, &end) == SLUICE_E_DENIED);
    CHECK(txn_end(&t, true) == 0 && txn_counts_to(t.c, 0, 1));
    CHECK(txn_stable_group_offset(t.c, "s") == 1);
}

/* ---- quotas ---- */

static void limit_account(Sluice__QuotaValues *values)
{
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    m.scope = SLUICE__QUOTA_CHANGE__SCOPE__ACCOUNT;
    m.set = values;
    administer(FRAME_QUOTA_CHANGE, &m);
    run_ms(world, 5000);
}

STORY(a_byte_quota_delays_batches_but_not_the_commit)
{
    enum { COUNT = 1000 };
    open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ALL);
    struct test_transactor t = txn_open(connect_as(0, &ann), "a", true);
    Sluice__QuotaValues values = SLUICE__QUOTA_VALUES__INIT;
    values.bytes_in = 1000;
    limit_account(&values);
    for (unsigned node = 0; node < N_NODES; node++) {
        t = take_over(t, node, &ann);
        CHECK(txn_write(&t, 0, numbered(1 + node * COUNT, COUNT)) == 0);
        const struct kafka_produce_response *r = t.c->sent[t.c->n_sent].response;
        const uint64_t start_ms = now_ms(w);
        CHECK(r->throttle_time_ms > 2000 && txn_end(&t, true) == 0 && now_ms(w) < start_ms + 500);
    }
    const int32_t next = KAFKA_SEND(t.c, 12, txn_produce_request(&t, 0, numbered(0, 1)));
    CHECK(kafka_await(t.c, next, 1000) == NULL && outcome(t.c, next)->error_code == 0);
    CHECK(txn_counts_to(t.c, 0, 1 + N_NODES * COUNT));
}

STORY(a_full_account_ends_its_transactions)
{
    struct kafka_client *c = open_cluster(w);
    struct test_transactor committing = txn_open(c, "a", false), aborting = txn_open(c, "b", true);
    CHECK(txn_write(&aborting, 0, numbered(900, 100)) == 0);
    CHECK(txn_write(&committing, 0, numbered(1, 100)) == 0);
    Sluice__QuotaValues values = SLUICE__QUOTA_VALUES__INIT;
    values.stored_bytes = 500; /* only the undecided records exceed it */
    values.shards = 1;
    limit_account(&values);
    struct test_transactor late = txn_open(c, "c", true); /* it needs another hidden stream */
    CHECK(txn_write(&late, 0, numbered(900, 1)) == KAFKA_E_KAFKA_STORAGE_ERROR);
    CHECK(txn_write(&aborting, 0, numbered(900, 1)) == KAFKA_E_KAFKA_STORAGE_ERROR);
    CHECK(txn_send_offset(&committing, "g", 1) == 0 && txn_end(&committing, true) == 0);
    CHECK(txn_end(&aborting, false) == 0 && txn_end(&late, false) == 0);
    CHECK(txn_counts_to(c, 0, 101) && txn_stable_group_offset(c, "g") == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(x11_every_request_needs_the_permission_on_its_id),
        cmocka_unit_test(x11_topics_and_groups_need_their_own_permissions),
        cmocka_unit_test(x11_another_account_has_its_own_ids),
        cmocka_unit_test(x11_a_revoked_users_transaction_ends),
        cmocka_unit_test(x11_credentials_can_change_within_a_transaction),
        cmocka_unit_test(x11_a_native_put_cannot_enter_a_transaction),
        cmocka_unit_test(x11_deleting_a_coordinator_needs_two_permissions),
        cmocka_unit_test(x11_only_nodes_send_steps),
        cmocka_unit_test(a_byte_quota_delays_batches_but_not_the_commit),
        cmocka_unit_test(a_full_account_ends_its_transactions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
