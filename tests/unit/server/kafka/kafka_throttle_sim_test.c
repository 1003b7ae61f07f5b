/* Tests the quotas for bytes and connections with native and Kafka clients, and the report of who
 * uses what. All times are simulated. */
#include "proto/message.h"
#include "proto/util/array.h"
#include "server/lane/node_memory.h"
#include "server/lane/traffic.h"
#include "server/native/activity.h"
#include "tests/unit/server/kafka/kafka_fetch_fixture.h"
#include "tests/unit/server/kafka/kafka_secure_fixture.h"

enum { RATE = 100000, BATCH = 20000 };

struct team {
    struct client *admin;
    struct user root, ann, bob;
};

static void use_two_lanes(struct settings *s, unsigned node)
{
    kafka_auth_on(s, node);
    s->lanes = 2;
    snprintf(s->limits, sizeof s->limits, "off");
}

static struct team open_team(struct world *w)
{
    struct team t;
    w->tune = use_two_lanes;
    kafka_world_open(w, 1);
    t.admin = sign_in_admin(w, &t.root);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT("s");
    m.shards = 1;
    CHECK(request_code(t.admin, FRAME_STREAM_CREATE, &m) == 0);
    t.ann = make_user(t.admin, "ann");
    t.bob = make_user(t.admin, "bob");
    const char *policy = "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\","
                         "\"Action\":\"kinesis:*\",\"Resource\":\"*\"}}";
    set_policy(t.admin, "ann", policy, "ann");
    set_policy(t.admin, "bob", policy, "bob");
    memcpy(w->stream_id, cluster_map_stream(w->nodes[0].node->map, "000000000000", "s")->id, 16);
    run_ms(w, 1000);
    return t;
}

/* Sets a quota of the user, or of the account if `user` is empty. -1 is no limit. */
static void set_quota(const struct team *t, const char *user, enum quota_kind kind, int64_t value)
{
    Sluice__QuotaValues values = SLUICE__QUOTA_VALUES__INIT;
    int64_t *fields[] = {&values.bytes_in, &values.bytes_out, &values.connections};
    *fields[kind] = value;
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    m.scope = user[0] ? SLUICE__QUOTA_CHANGE__SCOPE__USER : SLUICE__QUOTA_CHANGE__SCOPE__ACCOUNT;
    m.user = TEXT(user);
    m.set = &values;
    CHECK(request_code(t->admin, FRAME_QUOTA_CHANGE, &m) == 0);
    run_ms(t->admin->w, 100);
}

static int put_bytes(struct client *c, uint32_t bytes)
{
    c->n_got = 0;
    return decode(client_await(c, put_send(c, NULL, 0, 1, bytes), 5000)).code;
}

static struct test_batch batch_of(size_t bytes)
{
    struct test_batch b = {0};
    add_record(&b, 1, fields_of("key", xcalloc(bytes, 1), bytes));
    return b;
}

static Sluice__ActivityReply *get_activity(struct client *c, const char *user)
{
    Sluice__Activity m = SLUICE__ACTIVITY__INIT;
    m.user = TEXT(user);
    const struct got *g = client_await(c, client_send(c, FRAME_ACTIVITY, &m, NULL, 0), 5000);
    CHECK(decode(g).code == 0);
    return sluice__activity_reply__unpack(NULL, g->len, g->message);
}

static const Sluice__UserActivity *row_of(const Sluice__ActivityReply *m, const char *user)
{
    size_t i = ARRAY_INDEX_OF(m->users, m->n_users, ->user, user);
    return i < m->n_users ? m->users[i] : NULL;
}

static const Sluice__PoolActivity *pool_of(const Sluice__ActivityReply *m, const char *name)
{
    size_t i = ARRAY_INDEX_OF(m->pools, m->n_pools, ->name, name);
    CHECK(i < m->n_pools);
    return m->pools[i];
}

/* Returns true if this many batches are 20 s of the quota plus its burst, within 10 %. */
static bool is_twenty_seconds(unsigned batches)
{
    return batches * BATCH >= 19 * RATE && batches * BATCH <= 22 * RATE;
}

STORY(lanes_and_protocols_share_one_quota)
{
    enum { PRODUCERS = 4 };
    struct team t = open_team(w);
    struct client *ann = sign_in_user(w, &t.ann), *bob = sign_in_user(w, &t.bob);
    struct kafka_client *producers[PRODUCERS];
    for (unsigned i = 0; i < PRODUCERS; i++) {
        producers[i] = kafka_sign_in(w, 0, &t.ann);
    }
    CHECK(produce(producers[0], batch_of(1))->error_code == 0);
    set_quota(&t, "ann", QUOTA_BYTES_IN, RATE);
    int32_t ids[PRODUCERS];
    unsigned stored[PRODUCERS] = {0}, native = 0, all = 0;
    for (unsigned i = 0; i < PRODUCERS; i++) {
        ids[i] = send_batch(producers[i], batch_of(BATCH));
    }
    for (uint64_t end = now_ms(w) + 20000, next = 0; now_ms(w) < end;) {
        for (unsigned i = 0; i < PRODUCERS; i++) {
            if (kafka_await(producers[i], ids[i], 5) != NULL) {
                CHECK(outcome(producers[i], ids[i])->error_code == 0);
                stored[i]++;
                ids[i] = send_batch(producers[i], batch_of(BATCH));
            }
        }
        if (now_ms(w) >= next) {
            native += put_bytes(ann, BATCH) == 0;
            CHECK(put_bytes(bob, 100) == 0);
            next = now_ms(w) + 500;
        }
    }
    for (unsigned i = 0; i < PRODUCERS; i++) {
        CHECK(stored[i] >= 8);
        all += stored[i];
    }
    CHECK(native >= 8 && is_twenty_seconds(all + native));
    const Sluice__ActivityReply *m = get_activity(t.admin, "");
    const Sluice__UserActivity *row = row_of(m, "ann");
    CHECK(row->bytes_in_per_s > RATE * 8 / 10 && row->bytes_in_per_s < RATE * 12 / 10);
    CHECK(row->throttled && row->throttled_ms > 15000 && row->throttled_ms < 23000);
    CHECK(row_of(m, "bob")->throttled_ms == 0);
    CHECK(strstr(log_history_copy(&w->nodes[0].node->log_history), "throttled by a quota") != NULL);
}

STORY(a_large_batch_passes_and_is_repaid_by_the_account)
{
    struct team t = open_team(w);
    struct client *ann = sign_in_user(w, &t.ann), *bob = sign_in_user(w, &t.bob);
    set_quota(&t, "", QUOTA_BYTES_IN, RATE);
    const struct producer p = {.id = {1}, .epoch = 1};
    CHECK(decode(client_await(ann, put_send(ann, &p, 0, 1, 9 * RATE), 5000)).code == 0);
    CHECK(decode(client_await(ann, put_send(ann, &p, 0, 1, 9 * RATE), 5000)).duplicate);
    run_ms(w, 7000);
    CHECK(put_bytes(bob, RATE) == SLUICE_E_THROTTLED && fetch(bob, 0, 0).code == 0);
    CHECK(put(ann, &p, 1, 1).code == SLUICE_E_THROTTLED);
    run_ms(w, 1100);
    CHECK(put(ann, &p, 2, 1).code == SLUICE_E_SEQUENCE_GAP); /* it cannot overtake */
    CHECK(put(ann, &p, 1, 1).offset == 1);
}

STORY(a_muted_producer_holds_no_memory_and_follows_a_change)
{
    struct team t = open_team(w);
    struct kafka_client *c = kafka_sign_in(w, 0, &t.ann), *leaving = kafka_sign_in(w, 0, &t.ann);
    CHECK(produce(c, batch_of(1))->error_code == 0);
    set_quota(&t, "ann", QUOTA_BYTES_IN, BATCH);
    const struct kafka_produce_response *r = kafka_await(c, send_batch(c, batch_of(500000)), 1000);
    CHECK(r != NULL && r->throttle_time_ms > 23000 && r->throttle_time_ms < 24100);
    int32_t second = send_batch(c, batch_of(RATE)), third = send_batch(c, batch_of(1));
    send_batch(leaving, batch_of(BATCH));
    CHECK(kafka_await(c, second, 15000) == NULL && kafka_node_metrics(w, 0).memory_bytes == 0);
    kafka_hang_up(leaving);
    set_quota(&t, "ann", QUOTA_BYTES_IN, -1);
    r = kafka_await(c, third, TRAFFIC_DELAY_MAX_MS + 100);
    CHECK(r != NULL && r->throttle_time_ms == 0);
    CHECK(outcome(c, third)->base_offset > outcome(c, second)->base_offset);
}

STORY(a_throttled_fetch_is_empty_and_delays_other_requests_briefly)
{
    struct team t = open_team(w);
    struct kafka_client *c = kafka_sign_in(w, 0, &t.ann);
    CHECK(produce(c, batch_of(500000))->error_code == 0);
    set_quota(&t, "ann", QUOTA_BYTES_OUT, 1000);
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, fetch_request(c, 1, 0));
    CHECK(r->responses->partitions->records.len > 500000 && r->throttle_time_ms > 0);
    int32_t id = KAFKA_SEND(c, FETCH_VERSION, fetch_request(c, 1, 0));
    CHECK(kafka_await(c, id, 900) == NULL);
    CHECK(kafka_await(c, KAFKA_SEND(c, 0, KAFKA_NEW(c, api_versions_request)), 200) != NULL);
    r = kafka_await(c, id, 1);
    CHECK(r != NULL && r->error_code == 0 && r->n_responses == 0 && r->throttle_time_ms > 0);
    CHECK(offset_for(c, 0, LATEST) == 1);
    struct client *native = sign_in_user(w, &t.ann);
    CHECK(fetch(native, 0, 0).code == SLUICE_E_THROTTLED);
    CHECK(fetch(native, 1, 0).code == 0 && put_bytes(native, 1) == 0);
}

static void subscribe_from_start(const struct team *t, struct client *c)
{
    Sluice__ConsumerRegister e = SLUICE__CONSUMER_REGISTER__INIT;
    e.stream = TEXT("s");
    e.name = TEXT("app");
    const struct got *g =
        client_await(t->admin, client_send(t->admin, FRAME_CONSUMER_REGISTER, &e, NULL, 0), 5000);
    CHECK(decode(g).code == 0);
    run_ms(c->w, 200);
    uint8_t subscriber[16] = {1};
    Sluice__Subscribe m = SLUICE__SUBSCRIBE__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.subscriber = (ProtobufCBinaryData){.len = 16, .data = subscriber};
    m.consumer_id = sluice__consumer_reply__unpack(NULL, g->len, g->message)->consumer->id;
    m.credit = 8 << 20;
    c->n_got = 0;
    client_send(c, FRAME_SUBSCRIBE, &m, NULL, 0);
}

static unsigned count_batches(const struct client *c)
{
    size_t bytes = 0;
    for (unsigned i = 0; i < c->n_got; i++) {
        bytes += c->got[i].payload_len;
    }
    return (unsigned)(bytes / BATCH);
}

STORY(each_kind_of_reader_gets_the_whole_quota)
{
    struct team t = open_team(w);
    struct client *ann = sign_in_user(w, &t.ann);
    struct kafka_client *c = kafka_sign_in(w, 0, &t.ann);
    CHECK(produce(c, batch_of(1))->error_code == 0);
    for (unsigned i = 0; i < 120; i++) {
        CHECK(put_bytes(ann, BATCH) == 0);
    }
    set_quota(&t, "ann", QUOTA_BYTES_OUT, RATE);
    for (uint64_t end = now_ms(w) + 20000; now_ms(w) < end; run_ms(w, 100)) {
        fetch(ann, 1, 0);
    }
    CHECK(is_twenty_seconds(count_batches(ann)));
    run_ms(w, 2000);
    size_t bytes = 0;
    for (uint64_t end = now_ms(w) + 20000; now_ms(w) < end;) {
        struct kafka_fetch_request *q = fetch_request(c, 1, 0);
        q->topics->partitions->fetch_offset = 1;
        const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
        bytes += r->n_responses > 0 ? r->responses->partitions->records.len : 0;
    }
    CHECK(is_twenty_seconds((unsigned)(bytes / BATCH)));
    run_ms(w, 2000);
    subscribe_from_start(&t, ann);
    run_ms(w, 20000);
    CHECK(is_twenty_seconds(count_batches(ann)));
    set_quota(&t, "ann", QUOTA_BYTES_OUT, -1);
    run_ms(w, TRAFFIC_DELAY_MAX_MS);
    const struct got *last = &ann->got[ann->n_got - 1];
    CHECK(sluice__push__unpack(NULL, last->len, last->message)->next_offset == 121);
}

static bool is_refused(struct world *w, const struct user *u)
{
    int code;
    try_sign_in(w, u, &code);
    return code == SLUICE_E_BUSY;
}

STORY(a_connection_quota_refuses_only_new_connections)
{
    struct team t = open_team(w);
    set_quota(&t, "ann", QUOTA_CONNECTIONS, 6);
    struct kafka_client *kafka = kafka_sign_in(w, 0, &t.ann);
    struct client *native[5];
    for (unsigned i = 0; i < 5; i++) {
        native[i] = sign_in_user(w, &t.ann);
    }
    CHECK(is_refused(w, &t.ann) && !is_refused(w, &t.bob));
    kafka_hang_up(kafka);
    run_ms(w, 100);
    CHECK(!is_refused(w, &t.ann) && is_refused(w, &t.ann));
    set_quota(&t, "", QUOTA_CONNECTIONS, 1);
    run_ms(w, 3000);
    CHECK(is_refused(w, &t.bob) && !is_refused(w, &t.root));
    for (unsigned i = 0; i < 5; i++) {
        CHECK(put_bytes(native[i], 1) == 0);
    }
    const Sluice__UserActivity *row = row_of(get_activity(t.admin, ""), "ann");
    CHECK(row->connections == 6 && row->connections_refused == 2);
    run_ms(w, 1000000); /* idle connections are closed, and idle users forgotten */
    CHECK(row_of(get_activity(sign_in_user(w, &t.root), ""), "ann") == NULL);
}

struct activity_result {
    bool done;
    int code;
    Sluice__ActivityReply *reply;
};

static void on_activity(void *arg, int code, const char *err, const Sluice__ActivityReply *m)
{
    (void)err;
    struct activity_result *result = arg;
    *result = (struct activity_result){.done = true, .code = code};
    if (m != NULL) {
        size_t len;
        const uint8_t *packed = message_pack(&m->base, &len);
        result->reply = sluice__activity_reply__unpack(NULL, len, packed);
    }
}

static struct activity_result *start_activity(const char *account, const char *user,
                                              const char *about)
{
    struct caller caller = {.kind = CALLER_USER};
    snprintf(caller.account, sizeof caller.account, "%s", account);
    snprintf(caller.user, sizeof caller.user, "%s", user);
    Sluice__Activity m = SLUICE__ACTIVITY__INIT;
    m.account = TEXT(about[0] != '\0' ? ACCOUNT : "");
    m.user = TEXT(about);
    struct activity_result *result = xcalloc(1, sizeof *result);
    activity_request(world->nodes[0].node->shared.lanes[1], &caller, &m, on_activity, result);
    return result;
}

static Sluice__ActivityReply *activity_for(const char *account, const char *user, const char *about)
{
    struct activity_result *result = start_activity(account, user, about);
    run_ms(world, 3000);
    CHECK(result->done && result->code == 0);
    return result->reply;
}

STORY(activity_covers_all_nodes_and_only_what_the_caller_may_see)
{
    const char *other = "111111111111", *streams = POLICY("\"Action\":\"kinesis:*\"");
    open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", streams);
    const struct user bob = create_user(ACCOUNT, "bob", streams);
    const struct user eve = create_user(other, "eve", ALL);
    for (unsigned i = 0; i < 4; i++) {
        connect_as(i % 3, &ann);
    }
    connect_as(1, &bob);
    connect_as(1, &eve);
    atomic_pool_take(&w->nodes[1].node->shared.memory->aws_puts,
                     tenant_key_make(&(struct tenant){.account = ACCOUNT, .user = "bob"}), 7);
    const Sluice__ActivityReply *m = activity_for(ACCOUNT, "admin", "");
    CHECK(m->scope == SLUICE__ACTIVITY_REPLY__SCOPE__CLUSTER && m->n_nodes == 3);
    CHECK(row_of(m, "ann")->connections == 4 && row_of(m, "ann")->node_connections == 2);
    CHECK(row_of(m, "")->connections == 6 && m->n_missing_nodes == 0);
    const Sluice__PoolActivity *pool = pool_of(m, "connections");
    CHECK(pool->n_holders == 4 && pool->holders[0]->held == 4);
    CHECK(strcmp(pool->holders[0]->user, "ann") == 0);
    pool = pool_of(m, "aws_put_memory");
    CHECK(pool->used == 7 && pool->n_holders == 1 && strcmp(pool->holders[0]->user, "bob") == 0);

    m = activity_for(ACCOUNT, "bob", "");
    pool = pool_of(m, "connections");
    CHECK(m->scope == SLUICE__ACTIVITY_REPLY__SCOPE__SELF && m->n_users == 2 && row_of(m, "bob"));
    CHECK(pool->used == 1 && pool->n_holders == 1 && strcmp(pool->holders[0]->user, "bob") == 0);
    m = activity_for(other, "eve", "");
    CHECK(m->scope == SLUICE__ACTIVITY_REPLY__SCOPE__ACCOUNT && m->n_users == 2);
    CHECK(row_of(m, "")->connections == 1 && pool_of(m, "connections")->used == 1);
    CHECK(activity_for(ACCOUNT, "bob", "ann")->n_users == 0);
    CHECK(activity_for(other, "eve", "ann")->n_users == 0);

    cut_off(w, 2, true);
    const struct activity_result *last = NULL;
    for (unsigned i = 0; i < 40; i++) { /* they wait for the node, and fill their pool */
        last = start_activity(ACCOUNT, "ann", "");
    }
    const struct activity_result *of_admin = start_activity(ACCOUNT, "admin", "");
    m = activity_for(ACCOUNT, "bob", "");
    CHECK(last->code == SLUICE_E_BUSY && of_admin->reply != NULL);
    CHECK(m->n_nodes == 2 && m->n_missing_nodes == 1 && m->missing_nodes[0] == 3);
}

STORY(bulk_producers_do_not_delay_a_light_colleague)
{
    static const uint32_t sizes[] = {RATE / 20, BATCH, 3 * RATE};
    struct team t = open_team(w);
    struct client *bulk[] = {sign_in_user(w, &t.ann), t.admin}, *bob = sign_in_user(w, &t.bob);
    struct kafka_client *kafka = kafka_sign_in(w, 0, &t.bob);
    CHECK(produce(kafka, batch_of(1))->error_code == 0);
    for (size_t k = 0; k < ARRAY_LEN(sizes); k++) {
        set_quota(&t, "", QUOTA_BYTES_IN, RATE + (int64_t)k); /* a change forgives the debt */
        uint64_t bytes = 0, began_ms = now_ms(w);
        for (unsigned i = 0; i < 100; i++) {
            while (put_bytes(bulk[i % 2], sizes[k]) == 0) {
                bytes += sizes[k];
            }
            CHECK(put_bytes(bob, 10) == 0);
            const struct kafka_produce_response *r =
                kafka_await(kafka, send_batch(kafka, batch_of(10)), 50);
            CHECK(r != NULL && r->throttle_time_ms == 0);
            run_ms(w, 200);
        }
        const uint64_t quota = (now_ms(w) - began_ms) * RATE / 1000;
        CHECK(bytes > quota * 9 / 10 && bytes < quota + RATE * 3 / 2 + sizes[k]);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lanes_and_protocols_share_one_quota),
        cmocka_unit_test(a_large_batch_passes_and_is_repaid_by_the_account),
        cmocka_unit_test(bulk_producers_do_not_delay_a_light_colleague),
        cmocka_unit_test(a_muted_producer_holds_no_memory_and_follows_a_change),
        cmocka_unit_test(a_throttled_fetch_is_empty_and_delays_other_requests_briefly),
        cmocka_unit_test(each_kind_of_reader_gets_the_whole_quota),
        cmocka_unit_test(a_connection_quota_refuses_only_new_connections),
        cmocka_unit_test(activity_covers_all_nodes_and_only_what_the_caller_may_see),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
