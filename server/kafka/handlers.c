/* The table of handlers, and ApiVersions, which announces it. */
#include "server/kafka/handlers.h"

#include "proto/util/str.h"
#include "server/kafka/connection.h"
#include "server/shard/transactions.h"

enum {
    NOT_ANNOUNCED = -1,
    FETCH_BEFORE_TOPIC_IDS = 12,
    PRODUCE_BEFORE_TRANSACTIONS = 9,
    INIT_PRODUCER_ID_BEFORE_TRANSACTIONS = 4,
    TRANSACTION_VERSION = 2 /* KIP-890 */
};

static const kafka_handler handlers[KAFKA_API_COUNT] = {
    /* connections */
    [KAFKA_INDEX_API_VERSIONS] = kafka_handle_api_versions,
    [KAFKA_INDEX_SASL_HANDSHAKE] = kafka_handle_sasl_handshake,
    [KAFKA_INDEX_SASL_AUTHENTICATE] = kafka_handle_sasl_authenticate,

    /* produce/ */
    [KAFKA_INDEX_PRODUCE] = kafka_handle_produce,

    /* fetch/ */
    [KAFKA_INDEX_FETCH] = kafka_handle_fetch,
    [KAFKA_INDEX_LIST_OFFSETS] = kafka_handle_list_offsets,

    /* groups/ */
    [KAFKA_INDEX_FIND_COORDINATOR] = kafka_handle_find_coordinator,
    [KAFKA_INDEX_JOIN_GROUP] = kafka_handle_join_group,
    [KAFKA_INDEX_SYNC_GROUP] = kafka_handle_sync_group,
    [KAFKA_INDEX_HEARTBEAT] = kafka_handle_heartbeat,
    [KAFKA_INDEX_LEAVE_GROUP] = kafka_handle_leave_group,
    [KAFKA_INDEX_DESCRIBE_GROUPS] = kafka_handle_describe_groups,
    [KAFKA_INDEX_LIST_GROUPS] = kafka_handle_list_groups,
    [KAFKA_INDEX_DELETE_GROUPS] = kafka_handle_delete_groups,
    [KAFKA_INDEX_OFFSET_COMMIT] = kafka_handle_offset_commit,
    [KAFKA_INDEX_TXN_OFFSET_COMMIT] = kafka_handle_txn_offset_commit,
    [KAFKA_INDEX_OFFSET_FETCH] = kafka_handle_offset_fetch,
    [KAFKA_INDEX_OFFSET_DELETE] = kafka_handle_offset_delete,
    [KAFKA_INDEX_CONSUMER_GROUP_HEARTBEAT] = kafka_handle_consumer_group_heartbeat,
    [KAFKA_INDEX_CONSUMER_GROUP_DESCRIBE] = kafka_handle_consumer_group_describe,

    /* admin/ */
    [KAFKA_INDEX_METADATA] = kafka_handle_metadata,
    [KAFKA_INDEX_DESCRIBE_CLUSTER] = kafka_handle_describe_cluster,
    [KAFKA_INDEX_CREATE_TOPICS] = kafka_handle_create_topics,
    [KAFKA_INDEX_DELETE_TOPICS] = kafka_handle_delete_topics,
    [KAFKA_INDEX_CREATE_PARTITIONS] = kafka_handle_create_partitions,
    [KAFKA_INDEX_DESCRIBE_CONFIGS] = kafka_handle_describe_configs,
    [KAFKA_INDEX_ALTER_CONFIGS] = kafka_handle_alter_configs,
    [KAFKA_INDEX_INCREMENTAL_ALTER_CONFIGS] = kafka_handle_incremental_alter_configs,
    [KAFKA_INDEX_DELETE_RECORDS] = kafka_handle_delete_records,
    [KAFKA_INDEX_DESCRIBE_PRODUCERS] = kafka_handle_describe_producers,
    [KAFKA_INDEX_WRITE_TXN_MARKERS] = kafka_handle_write_txn_markers,
    [KAFKA_INDEX_DESCRIBE_LOG_DIRS] = kafka_handle_describe_log_dirs,
    [KAFKA_INDEX_ALTER_PARTITION_REASSIGNMENTS] = kafka_handle_alter_partition_reassignments,
    [KAFKA_INDEX_LIST_PARTITION_REASSIGNMENTS] = kafka_handle_list_partition_reassignments,
    [KAFKA_INDEX_ELECT_LEADERS] = kafka_handle_elect_leaders,
    [KAFKA_INDEX_DESCRIBE_QUORUM] = kafka_handle_describe_quorum,
    [KAFKA_INDEX_LIST_CONFIG_RESOURCES] = kafka_handle_list_config_resources,
    [KAFKA_INDEX_DESCRIBE_ACLS] = kafka_handle_describe_acls,
    [KAFKA_INDEX_CREATE_ACLS] = kafka_handle_create_acls,
    [KAFKA_INDEX_DELETE_ACLS] = kafka_handle_delete_acls,
    [KAFKA_INDEX_DESCRIBE_CLIENT_QUOTAS] = kafka_handle_describe_client_quotas,
    [KAFKA_INDEX_ALTER_CLIENT_QUOTAS] = kafka_handle_alter_client_quotas,
    [KAFKA_INDEX_DESCRIBE_USER_SCRAM_CREDENTIALS] = kafka_handle_describe_user_scram_credentials,
    [KAFKA_INDEX_ALTER_USER_SCRAM_CREDENTIALS] = kafka_handle_alter_user_scram_credentials,
    [KAFKA_INDEX_DESCRIBE_DELEGATION_TOKEN] = kafka_handle_describe_delegation_token,

    /* transactions/ */
    [KAFKA_INDEX_INIT_PRODUCER_ID] = kafka_handle_init_producer_id,
    [KAFKA_INDEX_ADD_PARTITIONS_TO_TXN] = kafka_handle_add_partitions_to_txn,
    [KAFKA_INDEX_ADD_OFFSETS_TO_TXN] = kafka_handle_add_offsets_to_txn,
    [KAFKA_INDEX_END_TXN] = kafka_handle_end_txn,
    [KAFKA_INDEX_LIST_TRANSACTIONS] = kafka_handle_list_transactions,
    [KAFKA_INDEX_DESCRIBE_TRANSACTIONS] = kafka_handle_describe_transactions,
};

kafka_handler kafka_handler_find(const struct kafka_api *api)
{
    return handlers[api - kafka_apis];
}

/* Recognizes the clients that come with Kafka's codecs. Confluent's are built on librdkafka, and
 * "kgo" is franz-go. */
static void identify_software(struct kafka_connection *c, const char *name)
{
    c->may_lack_codecs =
        str_has_prefix(name, "librdkafka") || str_has_prefix(name, "confluent-kafka-");
    c->has_codecs = c->may_lack_codecs || str_has_prefix(name, "apache-kafka-java") ||
                    str_has_prefix(name, "kgo") || str_has_prefix(name, "sarama");
}

static int16_t choose_max_version(const struct kafka_call *call, const struct kafka_api *api)
{
    /* A newer client must repeat its request, because this response cannot have features. With a
     * full list, franz-go would not. */
    if (kafka_handler_find(api) == NULL || (call->request == NULL && api != call->api)) {
        return NOT_ANNOUNCED;
    }
    /* Some clients use one broker's versions with all others, which may be older (X12). */
    if (api->key == KAFKA_API_FETCH && call->lane->map->level < FEATURE_LEVEL_FETCH_BY_ID) {
        return FETCH_BEFORE_TOPIC_IDS;
    }
    if (call->lane->map->level >= FEATURE_LEVEL_TRANSACTIONS) {
        return api->max_version;
    }
    switch (api->key) {
    case KAFKA_API_PRODUCE:
        return PRODUCE_BEFORE_TRANSACTIONS;
    case KAFKA_API_INIT_PRODUCER_ID:
        return INIT_PRODUCER_ID_BEFORE_TRANSACTIONS;
    case KAFKA_API_ADD_PARTITIONS_TO_TXN:
    case KAFKA_API_ADD_OFFSETS_TO_TXN:
    case KAFKA_API_END_TXN:
    case KAFKA_API_WRITE_TXN_MARKERS:
    case KAFKA_API_TXN_OFFSET_COMMIT:
    case KAFKA_API_DESCRIBE_PRODUCERS:
        return NOT_ANNOUNCED;
    default:
        return api->max_version;
    }
}

static void announce_features(struct kafka_call *call)
{
    struct kafka_api_versions_response *r = call->response;
    KAFKA_ARRAY(call, r, supported_features, 1);
    KAFKA_ARRAY(call, r, finalized_features, 1);
    r->supported_features->name = r->finalized_features->name = "transaction.version";
    r->supported_features->min_version = 1; /* clients of ApiVersions 3 fail on 0 */
    r->supported_features->max_version = TRANSACTION_VERSION;
    r->finalized_features->min_version_level = TRANSACTION_VERSION;
    r->finalized_features->max_version_level = TRANSACTION_VERSION;
    r->finalized_features_epoch = call->lane->map->level;
}

void kafka_handle_api_versions(struct kafka_call *call)
{
    const struct kafka_api_versions_request *request = call->request;
    if (request != NULL) { /* NULL: the request's version is unsupported */
        const char *name = request->client_software_name;
        identify_software(call->connection, name != NULL ? name : "");
    }
    struct kafka_api_versions_response *response = call->response;
    KAFKA_ARRAY(call, response, api_keys, KAFKA_API_COUNT);
    response->n_api_keys = 0;
    for (const struct kafka_api *api = kafka_apis; api < kafka_apis + KAFKA_API_COUNT; api++) {
        int16_t max_version = choose_max_version(call, api);
        if (max_version == NOT_ANNOUNCED) {
            continue;
        }
        struct kafka_api_versions_response_version *v = &response->api_keys[response->n_api_keys++];
        v->api_key = api->key;
        v->max_version = max_version;
        /* librdkafka 2.0 compresses only if Produce is announced from version 0. */
        if (api->key != KAFKA_API_PRODUCE) {
            v->min_version = api->min_version;
        }
    }
    if (call->lane->map->level >= FEATURE_LEVEL_TRANSACTIONS) {
        announce_features(call);
    }
    kafka_call_respond(call);
}
