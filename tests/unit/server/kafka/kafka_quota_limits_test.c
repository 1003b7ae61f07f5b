/* Quotas on shards and stored bytes, and Kafka's quota requests, on simulated clusters. */
#include "tests/unit/server/kafka/kafka_admin_fixture.h"
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include <math.h>

#include "proto/quota_message.h"
#include "server/state/accounts/stream_quota.h"

enum { REFUSED = KAFKA_E_POLICY_VIOLATION, FULL = KAFKA_E_KAFKA_STORAGE_ERROR };
#define RESHARD(name) SLUICE__STREAM_RESHARD__KIND__##name

static int set_quota(struct client *c, enum quota_scope scope, const char *user,
                     enum quota_kind kind, uint64_t value)
{
    struct quota_values values = {0};
    values.of[kind] = value;
    Sluice__QuotaValues set = quota_values_to_message(values);
    Sluice__QuotaChange m = SLUICE__QUOTA_CHANGE__INIT;
    m.scope = (Sluice__QuotaChange__Scope)scope;
    m.user = TEXT(user);
    m.set = &set;
    return request_code(c, FRAME_QUOTA_CHANGE, &m);
}

static void limit_account(struct world *w, enum quota_kind kind, uint64_t value)
{
    CHECK(set_quota(dial(w, 0), QUOTA_OF_ACCOUNT, "", kind, value) == 0);
    run_ms(w, 4000);
}

static const struct map_stream *find_stream(struct world *w, const char *name)
{
    return cluster_map_stream(w->nodes[0].node->map, "000000000000", name);
}

static uint64_t send_creation(struct client *c, const char *name, uint32_t shards)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = TEXT(name);
    m.shards = shards;
    return client_send(c, FRAME_STREAM_CREATE, &m, NULL, 0);
}

static int try_creation(struct client *c, const char *name, uint32_t shards)
{
    return decode(client_await(c, send_creation(c, name, shards), 15000)).code;
}

static int try_reshard(struct world *w, Sluice__StreamReshard__Kind kind, uint32_t target)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = TEXT("s");
    m.kind = kind;
    m.target = target;
    m.shard = find_stream(w, "s")->open[0]->shard;
    int code = request_code(dial(w, 1), FRAME_STREAM_RESHARD, &m);
    run_ms(w, code == 0 ? 8000 : 0);
    return code;
}

static unsigned count_warnings(struct world *w, unsigned node, const char *topic)
{
    char line[80];
    snprintf(line, sizeof line, "Kafka clients are refused by a quota stream=%s ", topic);
    unsigned n = 0;
    const char *p = log_history_copy(&w->nodes[node].node->log_history);
    while ((p = strstr(p + 1, line)) != NULL) {
        n++;
    }
    return n;
}

STORY(concurrent_creations_cannot_exceed_a_quota)
{
    kafka_world_open(w, 3);
    limit_account(w, QUOTA_SHARDS, 7);
    struct client *c[] = {dial(w, 0), dial(w, 1), dial(w, 2)};
    uint64_t sent[12];
    unsigned created = 0;
    for (unsigned i = 0; i < ARRAY_LEN(sent); i++) {
        sent[i] = send_creation(c[i % 3], (char[]){(char)('a' + i), '\0'}, 2);
    }
    for (unsigned i = 0; i < ARRAY_LEN(sent); i++) {
        int code = decode(client_await(c[i % 3], sent[i], 15000)).code;
        CHECK(code == 0 || code == SLUICE_E_LIMIT);
        created += code == 0;
    }
    CHECK(created == 3 && w->nodes[0].node->map->n_streams == 3);
}

STORY(every_request_for_shards_is_limited)
{
    struct kafka_client *c = open_topic(w, 3);
    limit_account(w, QUOTA_SHARDS, 3);
    CHECK(try_reshard(w, RESHARD(SPLIT), 0) == 0);
    CHECK(try_reshard(w, RESHARD(COUNT), 4) == SLUICE_E_LIMIT);
    CHECK(try_reshard(w, RESHARD(COUNT), 3) == 0 && find_stream(w, "s")->n_open == 3);
    CHECK(try_reshard(w, RESHARD(SPLIT), 0) == SLUICE_E_LIMIT);
    CHECK(create_topic(c, "t", 1) == REFUSED && grow_topic(c, 4) == REFUSED);
    CHECK(topic_metadata(c, "t", NULL, true)->error_code != 0 && find_stream(w, "t") == NULL);
    CHECK(count_warnings(w, c->node, "t") == 1 && count_warnings(w, c->node, "s") == 0);

    limit_account(w, QUOTA_SHARDS, 1);
    CHECK(try_creation(dial(w, 0), "@application", 1) == 0);
    CHECK(try_reshard(w, RESHARD(COUNT), 2) == 0 && find_stream(w, "s")->n_open == 2);
    unsigned refused = 0; /* one partition is idle, and a write would give it a shard */
    for (int32_t partition = 0; partition < 3; partition++) {
        struct test_batch b = numbered(0, 1);
        b.partition = partition;
        b.timeout_ms = 4000;
        const struct kafka_produce_response_partition *p = produce(c, b);
        CHECK(p->error_code == 0 || strstr(p->error_message, "shard quota") != NULL);
        refused += p->error_code != 0;
    }
    CHECK(refused == 1 && find_stream(w, "s")->n_open == 2);
    CHECK(count_warnings(w, c->node, "s") == 1);
    CHECK(delete_topic(c, "s", NULL) == 0 && create_topic(c, "t", 1) == 0);
}

STORY(validation_checks_the_quota)
{
    struct kafka_client *c = open_topic(w, 1);
    limit_account(w, QUOTA_SHARDS, 3);
    for (int32_t added = 2; added <= 3; added++) {
        const int expected = added == 2 ? 0 : REFUSED;
        struct kafka_create_topics_request *creation = creation_of(c, "t", added);
        creation->validate_only = true;
        CHECK(creation_error(c, creation) == expected);
        struct kafka_create_partitions_request growth = {.validate_only = true};
        KAFKA_ARRAY(c, &growth, topics, 1)->name = "s";
        growth.topics->count = 1 + added;
        const struct kafka_create_partitions_response *r = KAFKA_CALL(c, 3, &growth);
        CHECK(r->results->error_code == expected);
    }
}

STORY(scaling_stops_at_the_quota)
{
    open_topic(w, 3);
    limit_account(w, QUOTA_SHARDS, 5);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    m.warm = true;
    m.warm_mibps = 20;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &m) == SLUICE_E_LIMIT);
    limit_account(w, QUOTA_SHARDS, 20);
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &m) == 0);
    limit_account(w, QUOTA_SHARDS, 5);
    run_ms(w, 30000);
    CHECK(find_stream(w, "s")->n_open == 5);
    limit_account(w, QUOTA_SHARDS, 2);
    run_ms(w, 20000);
    CHECK(find_stream(w, "s")->n_open == 5);
    limit_account(w, QUOTA_SHARDS, 6);
    run_ms(w, 20000);
    CHECK(find_stream(w, "s")->n_open == 6);
    /* After a keyed write, a higher quota must not resume the warm-up. */
    CHECK(produce(kafka_dial(w, 0), numbered(0, 1))->error_code == 0);
    run_ms(w, 10000);
    limit_account(w, QUOTA_SHARDS, 20);
    CHECK(find_stream(w, "s")->n_open == 6);
}

STORY(a_full_account_keeps_its_records_through_failovers)
{
    struct kafka_client *c = open_topic(w, 3);
    limit_account(w, QUOTA_STORED_BYTES, 500);
    const struct test_batch stored = sequenced(numbered(0, 200), 7, 0);
    const struct test_batch next = sequenced(numbered(200, 1), 7, 200);
    CHECK(produce(c, stored)->error_code == 0);
    run_ms(w, 5000);
    const struct kafka_produce_response_partition *p = produce(c, next);
    CHECK(p->error_code == FULL && strstr(p->error_message, "storage quota of account") != NULL);
    CHECK(produce(c, next)->error_code == FULL && count_warnings(w, c->node, "s") == 1);
    CHECK(produce(c, stored)->base_offset == 0);
    for (unsigned node = 0; node < 3; node++) {
        node_down(w, node, SIM_CRASH_KILL);
        for (unsigned i = 0; i < 600; i++) {
            run_ms(w, 20);
            CHECK(w->nodes[(node + 1) % 3].node->map->n_excess > 0);
        }
        CHECK(produce(kafka_dial(w, (node + 1) % 3), next)->error_code == FULL);
        node_up(w, node);
        run_ms(w, 5000);
    }
    c = kafka_dial(w, 0);
    CHECK(log_counts_to(c, 200) && delete_records(c, 0, 200) == 200);
    run_ms(w, 5000);
    CHECK(produce(c, next)->base_offset == 200);
}

/* Writes a tombstone, and then a record with `value`. Returns the error code. */
static int try_deletion(struct kafka_client *c, const char *value, bool zstd)
{
    struct test_batch b = {.zstd = zstd};
    add_record(&b, TIME_BASE, fields_of("a", NULL, 0));
    add_record(&b, TIME_BASE, fields_of("b", value, 0));
    return produce(c, b)->error_code;
}

static uint64_t get_stored_bytes(struct world *w)
{
    Sluice__QuotaList m = SLUICE__QUOTA_LIST__INIT;
    run_ms(w, 15000);
    const struct got *g = ask(w, 0, FRAME_QUOTA_LIST, &m);
    return sluice__quota_list_reply__unpack(NULL, g->len, g->message)->quotas[0]->stored_bytes;
}

STORY(tombstones_free_a_full_compacted_topic)
{
    struct kafka_client *c = open_compacted(w, EAGER " delete.retention.ms=1000");
    write_keys(c, 0, 0, KEYS, 5000);
    limit_account(w, QUOTA_STORED_BYTES, get_stored_bytes(w) * 9 / 10);
    CHECK(try_deletion(c, "", false) == FULL && try_deletion(c, "", true) == FULL);
    write_keys(c, 0, 0, KEYS, TOMBSTONE);
    run_ms(w, 60000);
    CHECK(try_deletion(c, "", false) == 0);
}

STORY(tombstones_need_compaction_and_stop_at_twice_the_quota)
{
    struct kafka_client *c = open_topic(w, 3);
    write_keys(c, 0, 0, KEYS, 50);
    const uint64_t quota = get_stored_bytes(w);
    limit_account(w, QUOTA_STORED_BYTES, quota);
    CHECK(try_deletion(c, NULL, false) == FULL);
    configure(dial(w, 0), CLEANUP(COMPACT), "min.compaction.lag.ms=3600000");
    run_ms(w, 4000);
    unsigned accepted = 0;
    while (try_deletion(c, NULL, accepted % 2) == 0) {
        CHECK(++accepted < 100);
        run_ms(w, 3000);
    }
    CHECK(accepted >= 2 && get_stored_bytes(w) / quota == 2);
}

STORY(a_quota_belongs_to_its_user)
{
    w->tune = auth_on;
    world_open(w, 1);
    struct user first;
    struct client *admin = sign_in_admin(w, &first);
    const struct user key = make_user(admin, "ann");
    set_policy(admin, "streams",
               "{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"kinesis:*\",\"Resource\":\"*\"}}",
               "ann");
    struct client *ann = sign_in_user(w, &key);
    CHECK(set_quota(admin, QUOTA_OF_USER, "bob", QUOTA_SHARDS, 1) == SLUICE_E_NOT_FOUND);
    CHECK(set_quota(admin, QUOTA_OF_ACCOUNT, "ann", QUOTA_SHARDS, 1) == SLUICE_E_INVALID);
    CHECK(set_quota(admin, QUOTA_OF_USER, "ann", QUOTA_SHARDS, 0) == SLUICE_E_INVALID);
    CHECK(set_quota(admin, QUOTA_OF_USER, "ann", QUOTA_SHARDS, (uint64_t)-2) == SLUICE_E_INVALID);
    CHECK(set_quota(admin, QUOTA_USER_DEFAULT, "", QUOTA_SHARDS, 2) == 0);
    CHECK(try_creation(ann, "a", 2) == 0 && try_creation(ann, "b", 1) == SLUICE_E_LIMIT);
    CHECK(try_creation(admin, "other", 2) == 0);
    CHECK(set_quota(ann, QUOTA_OF_USER, "ann", QUOTA_SHARDS, 9) == SLUICE_E_DENIED);
    CHECK(set_quota(admin, QUOTA_OF_USER, "ann", QUOTA_SHARDS, QUOTA_UNLIMITED) == 0);
    CHECK(try_creation(ann, "b", 1) == 0 && strcmp(find_stream(w, "b")->creator, "ann") == 0);

    Sluice__AccessChange strip = SLUICE__ACCESS_CHANGE__INIT;
    strip.user = TEXT("ann");
    strip.kind = SLUICE__ACCESS_CHANGE__KIND__KEY_DELETE;
    strip.access_key = TEXT(key.id);
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &strip) == 0);
    strip.kind = SLUICE__ACCESS_CHANGE__KIND__DETACH;
    strip.access_key = TEXT("");
    strip.policy = TEXT("streams");
    CHECK(request_code(admin, FRAME_ACCESS_CHANGE, &strip) == 0);
    user_change(admin, SLUICE__ACCESS_CHANGE__KIND__USER_DELETE, "ann");
    const struct quota_subject who = {QUOTA_OF_USER, "000000000000", "ann"};
    CHECK(quota_state_effective(w->nodes[0].node->map->access, who).of[QUOTA_SHARDS] == 2);
    CHECK(find_stream(w, "b")->creator[0] == '\0');
}

static int alter_default(struct kafka_client *c, const char *type, const char *key, double rate,
                         bool validate_only)
{
    struct kafka_alter_client_quotas_request_entity_data entity = {type, NULL};
    struct kafka_alter_client_quotas_request_op_data op = {.key = key};
    memcpy(&op.value, &rate, sizeof rate);
    struct kafka_alter_client_quotas_request_entry_data entry = {&entity, 1, &op, 1};
    const struct kafka_alter_client_quotas_request q = {&entry, 1, validate_only};
    const struct kafka_alter_client_quotas_response *r = KAFKA_CALL(c, 1, &q);
    return r->entries->error_code;
}

STORY(kafka_sets_only_valid_rates)
{
    enum { INVALID = KAFKA_E_INVALID_REQUEST };
    struct kafka_client *c = open_topic(w, 1);
    const double bad[] = {0, -1, 1.5, NAN};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        CHECK(alter_default(c, "user", "producer_byte_rate", bad[i], false) == INVALID);
    }
    CHECK(alter_default(c, "client-id", "producer_byte_rate", 1, false) == INVALID);
    CHECK(alter_default(c, "user", "request_percentage", 1, false) == INVALID);
    CHECK(alter_default(c, "user", "producer_byte_rate", 1, true) == 0);
    CHECK(!quota_state_any(w->nodes[0].node->map->access));
    CHECK(alter_default(c, "user", "consumer_byte_rate", 1024, false) == 0);
    const struct kafka_describe_client_quotas_response *r =
        KAFKA_CALL(c, 1, KAFKA_NEW(c, describe_client_quotas_request));
    CHECK(r->n_entries == 1 && r->entries->entity->entity_name == NULL);
    CHECK(r->entries->n_values == 1 && r->entries->values->value == 0x4090000000000000);
    CHECK(strcmp(r->entries->values->key, "consumer_byte_rate") == 0);
}

/* Strimzi names all of Kafka's user quotas in each request, and removes those that are not set. */
STORY(kafka_can_remove_unsupported_quotas)
{
    struct kafka_client *c = open_topic(w, 1);
    struct kafka_alter_client_quotas_request_entity_data entity = {"user", NULL};
    struct kafka_alter_client_quotas_request_op_data ops[] = {
        {.key = "request_percentage", .remove = true},
        {.key = "controller_mutation_rate", .remove = true},
        {.key = "producer_byte_rate", .remove = true},
        {.key = "consumer_byte_rate", .value = 0x4090000000000000},
        {.key = "misspelled", .remove = true}};
    for (int32_t n = 1; n <= 5; n++) {
        struct kafka_alter_client_quotas_request_entry_data entry = {&entity, 1, ops, n};
        const struct kafka_alter_client_quotas_request q = {&entry, 1, false};
        const struct kafka_alter_client_quotas_response *r = KAFKA_CALL(c, 1, &q);
        CHECK(r->entries->error_code == (n < 5 ? 0 : KAFKA_E_INVALID_REQUEST));
        CHECK(quota_state_any(w->nodes[0].node->map->access) == (n >= 4));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(concurrent_creations_cannot_exceed_a_quota),
        cmocka_unit_test(every_request_for_shards_is_limited),
        cmocka_unit_test(validation_checks_the_quota),
        cmocka_unit_test(scaling_stops_at_the_quota),
        cmocka_unit_test(a_full_account_keeps_its_records_through_failovers),
        cmocka_unit_test(tombstones_free_a_full_compacted_topic),
        cmocka_unit_test(tombstones_need_compaction_and_stop_at_twice_the_quota),
        cmocka_unit_test(a_quota_belongs_to_its_user),
        cmocka_unit_test(kafka_sets_only_valid_rates),
        cmocka_unit_test(kafka_can_remove_unsupported_quotas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
