/* What Produce stores and refuses: K2, K9, K10, topic settings and producer ids. */
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

#include "client/lib/aggregate.h"

static struct test_batch zeros(uint32_t count, size_t bytes)
{
    struct test_batch b = {.zstd = true};
    struct kafka_bytes fields = fields_of(NULL, xcalloc(1, bytes + 1), bytes);
    while (b.count < count) {
        add_record(&b, 0, fields);
    }
    return b;
}

static void split_first_shard(struct world *w)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)"s";
    change_stream(w, FRAME_STREAM_RESHARD, &m);
}

STORY(k2_a_batch_is_stored_whole_or_not_at_all)
{
    struct kafka_client *c = open_topic(w, 1);
    CHECK(produce(c, zeros(68, 1000000))->error_code == KAFKA_E_MESSAGE_TOO_LARGE);
    /* No native reader could get this record. */
    CHECK(produce(c, zeros(1, BATCH_RECORD_BYTES_MAX))->error_code == KAFKA_E_MESSAGE_TOO_LARGE);
    /* A record with an attribute needs the native format, which has too few records. */
    struct test_batch irregular = zeros(65537, 0);
    irregular.records.data[1] = 1;
    CHECK(produce(c, irregular)->error_code == KAFKA_E_MESSAGE_TOO_LARGE);
    struct test_batch b = numbered(0, 9);
    add_record(&b, 9, (struct kafka_bytes){(const uint8_t *)"\x7e", 1});
    const struct kafka_produce_response_partition *r = produce(c, b);
    CHECK(r->error_code == KAFKA_E_INVALID_RECORD && r->record_errors->batch_index == 9);
    CHECK(produce(c, numbered(0, 65536))->base_offset == 0);
    CHECK(log_counts_to(c, 65536));
}

STORY(k2_many_bombs_do_not_block_the_lane)
{
    /* A helper thread gets the large ones. The lane pauses for 1 ms after eight small ones. */
    enum { BOMBS = 240 };
    struct kafka_client *c = open_topic(w, 1), *other = kafka_dial(w, 0);
    struct test_batch small = zeros(1, 1000000);
    add_record(&small, 0, (struct kafka_bytes){(const uint8_t *)"\x7e", 1});
    for (int is_large = 0; is_large < 2; is_large++) {
        struct test_batch bomb = is_large ? zeros(1, 11000000) : small;
        int32_t id = KAFKA_SEND(c, PRODUCE_VERSION, request_for(c, bomb, BOMBS));
        run_ms(w, 2);
        CHECK(produce(other, numbered(is_large, 1))->base_offset == is_large);
        CHECK(kafka_await(c, id, 0) == NULL);
        CHECK(outcome(c, id)[BOMBS - 1].error_code ==
              (is_large ? KAFKA_E_MESSAGE_TOO_LARGE : KAFKA_E_INVALID_RECORD));
    }
}

/* Returns one record with an aggregate that has each letter as a key. The MD5 of "a" and "c" is in
 * the lower half of the hash keys, and that of "b" in the upper half. */
static struct test_batch aggregated(int64_t number, const char *keys)
{
    struct aggregate_builder a;
    aggregate_builder_init(&a);
    for (const uint8_t *key = (const uint8_t *)keys; *key != '\0'; key++) {
        const struct batch_record r = {.key = key, .key_len = 1, .data = key, .data_len = 1};
        CHECK(aggregate_builder_add(&a, &r) == 0);
    }
    uint8_t value[200];
    aggregate_builder_write(&a, value);
    struct test_batch b = {0};
    add_record(&b, number, fields_of("a", value, aggregate_builder_size(&a)));
    return b;
}

STORY(k9_aggregates_stay_within_their_shard)
{
    struct kafka_client *c = open_topic(w, 3);
    CHECK(produce(c, numbered(0, 3))->base_offset == 0);
    struct test_batch stored = sequenced(aggregated(3, "abc"), 7, 0);
    CHECK(produce(c, stored)->base_offset == 3);
    split_first_shard(w);
    CHECK(produce(c, stored)->base_offset == 3);
    CHECK(produce(c, aggregated(4, "acb"))->error_code == KAFKA_E_INVALID_RECORD);
    CHECK(produce(c, sequenced(aggregated(4, "abc"), 7, 1))->error_code == KAFKA_E_INVALID_RECORD);
    CHECK(produce(c, sequenced(aggregated(4, "ac"), 7, 1))->base_offset == 4);
    CHECK(log_counts_to(c, 5));
}

static void out_random_field(struct env *env, struct out_buffer *o, bool nullable)
{
    static const size_t lengths[] = {0, 1, 1, 2, 32, 63, 64, 256, 257, 1025};
    static const uint8_t fillers[] = {0, 'a', 0xff, 0xf3};
    uint8_t bytes[1025];
    size_t len = lengths[env_random_below(env, sizeof lengths / sizeof lengths[0])];
    memset(bytes, fillers[env_random_below(env, sizeof fillers)], len);
    if (env_random_below(env, 4) == 0) {
        env_random(env, bytes, len);
    }
    out_field(o, nullable && env_random_below(env, 5) == 0 ? NULL : bytes, len);
}

static struct test_record random_record(struct env *env)
{
    int64_t now = (int64_t)env_wall_ms(env);
    const int64_t times[] = {-1, 0, 1, -86400000, now, now + 1, now - 5, now + 3000000};
    struct out_buffer o = {0};
    out_random_field(env, &o, true);
    out_random_field(env, &o, true);
    uint64_t headers = env_random_below(env, 4);
    out_varint(&o, zigzag(headers));
    for (uint64_t i = 0; i < 2 * headers; i++) {
        out_random_field(env, &o, i % 2 == 1);
    }
    return (struct test_record){times[env_random_below(env, 8)], {o.data, o.len}};
}

/* One of the four nodes has no replica, so it also forwards reads. */
STORY(k10_records_return_as_sent)
{
    enum { TOTAL = 1000 };
    static struct test_record sent[TOTAL];
    open_topic(w, 4);
    for (int64_t n = 0, round = 0; n < TOTAL; round++) {
        struct test_batch b = {.zstd = round % 3 == 0};
        for (uint64_t k = 1 + env_random_below(w->env, 30); k > 0 && n < TOTAL; k--, n++) {
            sent[n] = random_record(w->env);
            add_record(&b, sent[n].timestamp_ms, sent[n].fields);
        }
        CHECK(produce(kafka_dial(w, (unsigned)round % 4), b)->base_offset == n - b.count);
    }
    for (unsigned node = 0; node < 4; node++) {
        struct test_log log = read_log(kafka_dial(w, node), 0);
        CHECK(log.n == TOTAL);
        for (int i = 0; i < TOTAL; i++) {
            const struct test_record *r = &log.records[i];
            CHECK(r->timestamp_ms == sent[i].timestamp_ms && r->fields.len == sent[i].fields.len);
            CHECK(memcmp(r->fields.data, sent[i].fields.data, r->fields.len) == 0);
        }
    }
}

static void configure_compacted(struct world *w, const char *name, const char *value)
{
    Sluice__Tag config = SLUICE__TAG__INIT, *configs = &config;
    config.key = (char *)name;
    config.value = (char *)value;
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT;
    topic.configs = &configs;
    topic.n_configs = 1;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.topic = &topic;
    change_stream(w, FRAME_STREAM_UPDATE, &m);
}

STORY(topic_settings_apply)
{
    struct kafka_client *c = open_topic(w, 1);
    int64_t now = (int64_t)env_wall_ms(w->env);
    const struct kafka_produce_response_partition *future = produce(c, numbered(now + 3700000, 3));
    CHECK(future->n_record_errors == 3 && future->record_errors[2].batch_index == 2);
    CHECK(produce(c, numbered(now + 3700000, 1))->error_code == KAFKA_E_INVALID_TIMESTAMP);
    configure_compacted(w, "message.timestamp.before.max.ms", "60000");
    CHECK(produce(c, zeros(1, 1))->error_code == KAFKA_E_INVALID_RECORD);
    CHECK(produce(c, numbered(now - 70000, 1))->error_code == KAFKA_E_INVALID_TIMESTAMP);
    CHECK(produce(c, numbered(now, 1))->log_append_time_ms == -1);
    configure_compacted(w, "message.timestamp.type", "LogAppendTime");
    int64_t appended_ms = produce(c, numbered(now + 3700000, 1))->log_append_time_ms;
    CHECK(appended_ms > now && appended_ms <= (int64_t)env_wall_ms(w->env));
    struct test_log log = read_log(c, 0);
    CHECK(log.n == 2 && log.records[1].timestamp_ms == appended_ms);
}

static void merge_children(struct world *w)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)"s";
    m.kind = SLUICE__STREAM_RESHARD__KIND__MERGE;
    m.shard = 1;
    m.adjacent = 2;
    change_stream(w, FRAME_STREAM_RESHARD, &m);
}

STORY(an_idle_partition_does_not_wait_for_a_dead_node)
{
    open_topic(w, 3);
    split_first_shard(w);
    merge_children(w);
    unsigned controller = controller_leader_node(w->nodes[0].node->controller) - 1;
    node_down(w, (controller + 1) % 3, SIM_CRASH_KILL);
    struct kafka_client *c = kafka_dial(w, controller);
    struct test_batch b = numbered(0, 2);
    b.partition = 1;
    uint64_t began_ms = now_ms(w);
    while (produce(c, sequenced(b, 7, 0))->error_code != 0) {
        CHECK(now_ms(w) - began_ms < 20000);
    }
    CHECK(now_ms(w) - began_ms < 2000); /* simulated time; Jepsen's limit during a kill */
}

STORY(a_write_continues_an_idle_partition)
{
    struct kafka_client *c = open_topic(w, 3);
    split_first_shard(w);
    struct test_batch b = numbered(0, 2);
    b.partition = 1;
    CHECK(produce(c, sequenced(b, 7, 0))->base_offset == 0);
    merge_children(w);
    const struct kafka_produce_response_partition *r = produce(c, sequenced(b, 7, 0));
    for (int i = 0; i < 10 && r->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER; i++) {
        r = produce(c, sequenced(b, 7, 0));
    }
    CHECK(r->base_offset == 0 && produce(c, sequenced(b, 7, 2))->base_offset == 2);
    CHECK(read_log(c, 1).n == 4);
}

STORY(invalid_requests_store_nothing)
{
    struct kafka_client *c = open_topic(w, 1);
    struct kafka_produce_request *q = request_for(c, zeros(1, 1), 1);
    CHECK(outcome(c, KAFKA_SEND(c, 6, q))->error_code == KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE);
    q->topic_data->partition_data->records = (struct kafka_bytes){0};
    CHECK(outcome(c, KAFKA_SEND(c, 3, q))->error_code == KAFKA_E_INVALID_RECORD);
    q = request_for(c, numbered(0, 1), 1);
    q->acks = 2;
    CHECK(outcome(c, KAFKA_SEND(c, 9, q))->error_code == KAFKA_E_INVALID_REQUIRED_ACKS);
    q->acks = 1;
    for (int32_t partition = -1; partition <= 1; partition += 2) {
        q->topic_data->partition_data->index = partition;
        CHECK(outcome(c, KAFKA_SEND(c, 9, q))->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
    }
    CHECK(log_counts_to(c, 0));
}

STORY(a_producer_id_belongs_to_its_user)
{
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct user admin;
    struct client *native = sign_in_admin(w, &admin);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"s";
    m.shards = 1;
    CHECK(request_code(native, FRAME_STREAM_CREATE, &m) == 0);
    struct user ann = make_user(native, "ann");
    struct kafka_client *c = kafka_sign_in(w, 0, &admin), *other = kafka_sign_in(w, 0, &ann);
    const struct kafka_init_producer_id_request init = {.producer_id = -1, .producer_epoch = -1};
    const struct kafka_init_producer_id_response *r = KAFKA_CALL(c, 4, &init);
    CHECK(r->error_code == 0 && r->producer_id > 0 && r->producer_epoch == 0);
    struct test_batch old = sequenced(numbered(1, 1), r->producer_id, 0);
    struct test_batch newer = sequenced(numbered(0, 1), r->producer_id, 0);
    newer.epoch = 1;
    CHECK(produce(other, newer)->error_code == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
    set_policy(native, "write",
               "{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"kinesis:*\",\"Resource\":\"*\"}}",
               "ann");
    CHECK(produce(other, newer)->base_offset == 0);
    CHECK(produce(other, old)->error_code == KAFKA_E_INVALID_PRODUCER_EPOCH);
    CHECK(produce(c, old)->base_offset == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k2_a_batch_is_stored_whole_or_not_at_all),
        cmocka_unit_test(k2_many_bombs_do_not_block_the_lane),
        cmocka_unit_test(k9_aggregates_stay_within_their_shard),
        cmocka_unit_test(k10_records_return_as_sent),
        cmocka_unit_test(topic_settings_apply),
        cmocka_unit_test(an_idle_partition_does_not_wait_for_a_dead_node),
        cmocka_unit_test(a_write_continues_an_idle_partition),
        cmocka_unit_test(invalid_requests_store_nothing),
        cmocka_unit_test(a_producer_id_belongs_to_its_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
