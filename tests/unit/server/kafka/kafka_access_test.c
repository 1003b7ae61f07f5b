/* Tests authentication and K12 on three simulated nodes with TLS. The topic has one replica, so two
 * nodes forward its requests. tests/permissions covers each permission separately. */
#include "server/kafka/connection.h"
#include "server/kafka/protocol/fields.h"
#include "server/state/key_state.h"
#include "tests/unit/server/kafka/kafka_admin_fixture.h"
#include "tests/unit/server/kafka/kafka_secure_fixture.h"

/* ---- requests of every type ---- */

/* Gives each array one element, and names the topic or the group "s" in each required string. */
static void *sample_message(struct kafka_client *c, const struct kafka_type *type)
{
    uint8_t *message = kafka_array_new(&c->arena, type, type->size, 1);
    for (const struct kafka_field *f = type->fields; f < type->fields + type->n_fields; f++) {
        void **value = (void **)(message + f->offset);
        if (f->is_array) {
            put_u32(value + 1, 1);
            *value = f->type != NULL ? sample_message(c, f->type)
                                     : arena_alloc(&c->arena, kafka_field_size(f));
            value = *value;
        }
        if (f->kind == KAFKA_KIND_STRING && (f->is_array || f->initial == 0)) {
            *value = TEXT("s");
        }
    }
    return message;
}

static void *sample_request(struct kafka_client *c, const struct kafka_api *api)
{
    void *request = sample_message(c, api->request);
    struct kafka_create_topics_request *create = request;
    switch (api->key) {
    case KAFKA_API_PRODUCE:
        return request_for(c, numbered(1, 1), 1);
    case KAFKA_API_CREATE_ACLS: /* allows everything on the topic */
        *((struct kafka_create_acls_request *)request)->creations =
            (struct kafka_create_acls_request_acl_creation){2, "s", 3, "User:ann", "*", 2, 3};
        break;
    case KAFKA_API_CREATE_TOPICS:
        *create->topics = (struct kafka_create_topics_request_creatable_topic){
            .name = "new", .num_partitions = 1, .replication_factor = -1};
        break;
    case KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS: /* a request cannot name a user twice */
        ((struct kafka_alter_user_scram_credentials_request *)request)->deletions->name = "t";
        break;
    case KAFKA_API_DESCRIBE_CONFIGS:
    case KAFKA_API_ALTER_CONFIGS:
    case KAFKA_API_INCREMENTAL_ALTER_CONFIGS:
        **(int8_t **)request = 2; /* resources[0].resource_type: a topic */
        break;
    }
    return request;
}

static int32_t send_sample(struct kafka_client *c, const struct kafka_api *api)
{
    /* The newest versions of these three name topics by id. */
    bool by_id = api->key == KAFKA_API_METADATA || api->key == KAFKA_API_DELETE_TOPICS ||
                 api->key == KAFKA_API_FETCH;
    return kafka_send(c, api->request, by_id ? 5 : api->max_version, sample_request(c, api));
}

/* Returns true if any 16-bit field is one of the four authorization errors. */
static bool has_denial(const struct kafka_type *type, const uint8_t *message)
{
    bool found = false;
    for (const struct kafka_field *f = type->fields; f < type->fields + type->n_fields; f++) {
        const uint8_t *value = message + f->offset;
        if (f->is_array && f->type != NULL && (int32_t)get_u32(value + sizeof value) > 0) {
            found |= has_denial(f->type, *(uint8_t *const *)value);
        } else if (f->kind == KAFKA_KIND_INT16) {
            found |= get_u16(value) >= KAFKA_E_TOPIC_AUTHORIZATION_FAILED &&
                     get_u16(value) <= KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
            found |= get_u16(value) == KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        }
    }
    return found;
}

static bool is_denied(struct kafka_client *c, int key)
{
    const struct kafka_api *api = kafka_api_find(key);
    return has_denial(api->response, kafka_expect(c, send_sample(c, api), __FILE__, __LINE__));
}

static bool is_public(int key)
{
    return key == KAFKA_API_API_VERSIONS || key == KAFKA_API_SASL_HANDSHAKE ||
           key == KAFKA_API_SASL_AUTHENTICATE;
}

static bool needs_permission(int key)
{
    switch (key) {
    case KAFKA_API_DESCRIBE_CLUSTER:
    /* These omit what the caller may not see. */
    case KAFKA_API_LIST_GROUPS:
    case KAFKA_API_LIST_TRANSACTIONS:
    case KAFKA_API_LIST_PARTITION_REASSIGNMENTS:
    case KAFKA_API_LIST_CONFIG_RESOURCES:
    /* These have the same result for every caller. */
    case KAFKA_API_DESCRIBE_DELEGATION_TOKEN:
        return false;
    default:
        return !is_public(key);
    }
}

/* ---- stories ---- */

STORY(no_request_is_served_without_credentials)
{
    struct kafka_client *owner = open_cluster(w);
    for (unsigned i = 0; i < KAFKA_API_COUNT; i++) {
        if (!is_public(kafka_apis[i].key)) {
            struct kafka_client *c = connect_as(i % N_NODES, NULL);
            CHECK(kafka_await(c, send_sample(c, &kafka_apis[i]), 1000) == NULL && c->ended);
        }
    }
    struct user wrong = create_user(ACCOUNT, "ann", ALL);
    wrong.secret[0] ^= 1;
    struct kafka_client *c = connect_as(0, NULL);
    CHECK(kafka_sasl_plain(c, &wrong) == KAFKA_E_SASL_AUTHENTICATION_FAILED);
    CHECK(kafka_await_end(c, 100));

    c = connect_as(0, NULL);
    kafka_send_bytes(c, "\0\0\x20\x01\0\x12", 6); /* one byte above the limit */
    CHECK(kafka_await_end(c, 100));
    CHECK(kafka_await_end(connect_as(0, NULL), KAFKA_AUTHENTICATION_MS + 2000));
    CHECK(log_counts_to(owner, 1));
    CHECK(kafka_sasl_plain(owner, &wrong) == KAFKA_E_ILLEGAL_SASL_STATE);
}

STORY(handshake_version_0_is_followed_by_bare_tokens)
{
    open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ALL);
    for (int wrong = 0; wrong < 2; wrong++) {
        struct kafka_client *c = connect_as(0, NULL);
        KAFKA_CALL(c, 0, &(struct kafka_sasl_handshake_request){"PLAIN"});
        char frame[300] = "";
        int len = sprintf(frame + KAFKA_LENGTH_SIZE, "%c%s%c%s", 0, ann.id, 0, ann.secret + wrong);
        put_u32(frame, htobe32((uint32_t)len));
        c->raw = true;
        kafka_send_bytes(c, frame, KAFKA_LENGTH_SIZE + (size_t)len);
        CHECK(kafka_await_end(c, 100) == wrong && c->input.len == (wrong ? 0 : KAFKA_LENGTH_SIZE));
        c->raw = false;
        c->input.len = 0;
        CHECK(wrong || log_counts_to(c, 1));
    }
}

STORY(every_node_denies_every_request_without_a_permission)
{
    struct kafka_client *owner = open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ALL_BUT("*"));
    const struct user reader =
        create_user(ACCOUNT, "reader", POLICY("\"Action\":\"kinesis:GetRecords\""));
    const struct map_stream before = *cluster_map_stream(w->nodes[0].node->map, ACCOUNT, "s");
    for (unsigned node = 0; node < N_NODES; node++) {
        struct kafka_client *c = connect_as(node, &ann);
        for (const struct kafka_api *api = kafka_apis; api < kafka_apis + KAFKA_API_COUNT; api++) {
            if (needs_permission(api->key) && !is_denied(c, api->key)) {
                fprintf(stderr, "%s was not denied\n", api->name);
                CHECK(false);
            }
        }
        c = connect_as(node, &reader);
        CHECK(log_counts_to(c, 1) && is_denied(c, KAFKA_API_PRODUCE));
        CHECK(is_denied(c, KAFKA_API_DELETE_TOPICS) && is_denied(c, KAFKA_API_DELETE_RECORDS));
    }
    CHECK(log_counts_to(owner, 1) && w->nodes[0].node->map->n_streams == 1);
    const struct map_stream *after = cluster_map_stream_by_id(w->nodes[0].node->map, before.id);
    CHECK(after->status == STREAM_ACTIVE && after->n_shards == 1);
    CHECK(after->settings.version == before.settings.version);
}

STORY(a_user_sees_only_the_reassignments_of_visible_topics)
{
    struct kafka_client *owner = open_cluster(w);
    const struct user ann = create_user(ACCOUNT, "ann", ALL_BUT("*"));
    node_down(w, 2, SIM_CRASH_KILL); /* so that the reassignment cannot finish */
    run_ms(w, 5000);
    CHECK(reassign(owner, 1, (int32_t[]){1, 2, 3}, 3) == 0 && count_changing(owner) == 1);
    CHECK(count_changing(connect_as(0, &ann)) == 0);
}

STORY(another_account_has_its_own_names)
{
    struct kafka_client *owner = open_cluster(w);
    const struct user outsider =
        create_user("222222222222", "ann", ALL_BUT("kinesis:CreateStream"));
    for (unsigned node = 0; node < N_NODES; node++) {
        struct kafka_client *c = connect_as(node, &outsider);
        for (const struct kafka_api *api = kafka_apis; api < kafka_apis + KAFKA_API_COUNT; api++) {
            CHECK(is_public(api->key) ||
                  kafka_await(c, send_sample(c, api), KAFKA_TEST_TIMEOUT_MS) != NULL);
        }
        CHECK(produce(c, numbered(1, 1))->error_code == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION);
        struct kafka_metadata_request *q = KAFKA_NEW(c, metadata_request);
        KAFKA_ARRAY(c, q, topics, 1)->name = NULL;
        memcpy(q->topics->topic_id, cluster_map_stream(w->nodes[0].node->map, ACCOUNT, "s")->id,
               16);
        const struct kafka_metadata_response *r = KAFKA_CALL(c, 12, q);
        CHECK(r->topics->error_code == KAFKA_E_UNKNOWN_TOPIC_ID && r->topics->name == NULL);
    }
    CHECK(log_counts_to(owner, 1));
}

STORY(strict_keys_require_the_permissions_of_the_key)
{
    open_cluster(w);
    const Sluice__KeyChange create = SLUICE__KEY_CHANGE__INIT;
    const Sluice__KeyReply *created = administer(FRAME_KEY_CHANGE, &create);
    char key[37];
    key_id_text(created->key->id.data, key);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.encryption = SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    m.key = key;
    administer(FRAME_STREAM_UPDATE, &m);
    const struct user writer = create_user(ACCOUNT, "writer", ALL_BUT("kms:Decrypt"));
    const struct user reader = create_user(ACCOUNT, "reader", ALL_BUT("kms:GenerateDataKey"));
    for (unsigned node = 0; node < N_NODES; node++) {
        struct kafka_client *c = connect_as(node, &writer);
        CHECK(produce(c, numbered(node + 1, 1))->error_code == 0 && is_denied(c, KAFKA_API_FETCH));
        c = connect_as(node, &reader);
        CHECK(is_denied(c, KAFKA_API_PRODUCE) && log_counts_to(c, node + 2));
    }
}

static void tune_default_keys(struct settings *s, unsigned node)
{
    secure_node(s, node);
    s->strict_keys = false;
}

static void tune_previous_level(struct settings *s, unsigned node)
{
    tune_default_keys(s, node);
    s->test_features = FEATURE_LEVEL_SAFE_DEFAULTS - 1;
}

static void check_key_policy(struct world *w, bool enforced)
{
    w->tune = enforced ? tune_default_keys : tune_previous_level;
    struct kafka_client *excluded = open_cluster(w);
    const struct user named = create_user(ACCOUNT, "named", POLICY("\"Action\":\"kinesis:*\""));
    Sluice__KeyChange create = SLUICE__KEY_CHANGE__INIT;
    create.policy = TEXT(POLICY("\"Action\":\"kms:*\",\"Principal\":{\"AWS\":"
                                "\"arn:aws:iam::" ACCOUNT ":user/named\"}"));
    create.bypass_lockout_check = enforced;
    const Sluice__KeyReply *created = administer(FRAME_KEY_CHANGE, &create);
    char key[37];
    key_id_text(created->key->id.data, key);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.encryption = SLUICE__STREAM_UPDATE__ENCRYPTION__START;
    m.key = key;
    administer(FRAME_STREAM_UPDATE, &m);
    struct kafka_client *c = connect_as(1, &named);
    CHECK(produce(c, numbered(1, 1))->error_code == 0 && log_counts_to(c, 2));
    CHECK(enforced ? is_denied(excluded, KAFKA_API_FETCH) && is_denied(excluded, KAFKA_API_PRODUCE)
                   : log_counts_to(excluded, 2));

    const Sluice__ClusterCheck check = SLUICE__CLUSTER_CHECK__INIT;
    const Sluice__ClusterCheckReply *r = administer(FRAME_CLUSTER_CHECK, &check);
    unsigned listed = 0;
    for (size_t i = 0; i < r->n_findings; i++) {
        const char *message = r->findings[i]->message;
        listed += strstr(message, key) != NULL && strstr(message, "its 1 stream.") != NULL;
    }
    CHECK(listed == !enforced);
}

STORY(a_key_policy_is_enforced)
{
    check_key_policy(w, true);
}

STORY(a_key_policy_is_only_listed_at_the_previous_level)
{
    check_key_policy(w, false);
}

STORY(a_revocation_reaches_waiting_fetches_and_open_connections)
{
    struct kafka_client *owner = open_cluster(w), *readers[N_NODES];
    const struct user ann = create_user(ACCOUNT, "ann", ALL);
    struct kafka_fetch_request *q = sample_message(owner, &kafka_fetch_request_type);
    q->max_wait_ms = 20000;
    q->min_bytes = 1;
    q->n_forgotten_topics_data = 0;
    q->topics->partitions->fetch_offset = 1;
    q->topics->partitions->partition_max_bytes = 1 << 20;
    for (unsigned node = 0; node < N_NODES; node++) {
        readers[node] = connect_as(node, &ann);
        CHECK(kafka_await(readers[node], KAFKA_SEND(readers[node], 12, q), 200) == NULL);
    }
    change_access(SLUICE__ACCESS_CHANGE__KIND__POLICY_SET, ACCOUNT, "ann", ALL_BUT("*"));
    CHECK(produce(owner, numbered(1, 1))->error_code == 0);
    for (unsigned node = 0; node < N_NODES; node++) {
        const struct kafka_fetch_response *r =
            kafka_expect(readers[node], readers[node]->n_sent, __FILE__, __LINE__);
        CHECK(r->responses->partitions->error_code == KAFKA_E_TOPIC_AUTHORIZATION_FAILED);
        CHECK(r->responses->partitions->records.len == 0 && !readers[node]->ended);
    }
    change_access(SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE, ACCOUNT, "ann", "");
    for (unsigned node = 0; node < N_NODES; node++) {
        CHECK(readers[node]->ended);
        CHECK(kafka_sasl_plain(connect_as(node, NULL), &ann) == KAFKA_E_SASL_AUTHENTICATION_FAILED);
    }
    CHECK(log_counts_to(owner, 2));
}

STORY(not_even_an_administrator_uses_the_stream_of_groups_natively)
{
    struct user admin;
    w->tune = kafka_auth_on;
    kafka_world_open(w, 1);
    struct client *native = sign_in_admin(w, &admin);
    CHECK(!is_denied(kafka_sign_in(w, 0, &admin), KAFKA_API_HEARTBEAT));
    run_ms(w, 1000);
    const struct map_stream *s = cluster_map_stream(w->nodes[0].node->map, ACCOUNT, "@kafka:3");
    CHECK(s != NULL); /* the MD5 of "s" starts with 0x03 */
    Sluice__Items items = SLUICE__ITEMS__INIT;
    Sluice__KafkaCoordinate coordinate = SLUICE__KAFKA_COORDINATE__INIT;
    items.stream_id = coordinate.stream_id =
        (ProtobufCBinaryData){16, memcpy(w->stream_id, s->id, 16)};
    items.limit = 10;
    CHECK(request_code(native, FRAME_ITEMS, &items) == SLUICE_E_DENIED);
    CHECK(request_code(native, FRAME_KAFKA_COORDINATE, &coordinate) == SLUICE_E_DENIED);
    CHECK(put(native, NULL, 0, 1).code > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_request_is_served_without_credentials),
        cmocka_unit_test(handshake_version_0_is_followed_by_bare_tokens),
        cmocka_unit_test(every_node_denies_every_request_without_a_permission),
        cmocka_unit_test(a_user_sees_only_the_reassignments_of_visible_topics),
        cmocka_unit_test(another_account_has_its_own_names),
        cmocka_unit_test(strict_keys_require_the_permissions_of_the_key),
        cmocka_unit_test(a_key_policy_is_enforced),
        cmocka_unit_test(a_key_policy_is_only_listed_at_the_previous_level),
        cmocka_unit_test(a_revocation_reaches_waiting_fetches_and_open_connections),
        cmocka_unit_test(not_even_an_administrator_uses_the_stream_of_groups_natively),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
