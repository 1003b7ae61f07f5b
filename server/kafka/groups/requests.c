/* Finds the group of a request, and the place of the error in its response. */
#include "server/kafka/groups/requests.h"

#include <stdio.h>

#include "proto/md5.h"

unsigned kafka_group_slot(const char *name)
{
    uint8_t digest[16];
    md5(name, strlen(name), digest);
    return digest[0] % KAFKA_GROUP_STREAMS;
}

void kafka_group_stream_name(unsigned slot, char name[KAFKA_GROUP_STREAM_NAME_SIZE])
{
    snprintf(name, KAFKA_GROUP_STREAM_NAME_SIZE, "%s%u",
             internal_kind_get(INTERNAL_KAFKA_GROUPS)->prefix, slot);
}

const struct map_stream *kafka_group_stream(const struct cluster_map *map, const char *account,
                                            unsigned slot)
{
    char name[KAFKA_GROUP_STREAM_NAME_SIZE];
    kafka_group_stream_name(slot, name);
    return cluster_map_stream(map, account, name);
}

const char *kafka_group_request_name(const struct kafka_api *api, const void *request)
{
    switch (api->key) {
    case KAFKA_API_JOIN_GROUP:
        return ((const struct kafka_join_group_request *)request)->group_id;
    case KAFKA_API_SYNC_GROUP:
        return ((const struct kafka_sync_group_request *)request)->group_id;
    case KAFKA_API_HEARTBEAT:
        return ((const struct kafka_heartbeat_request *)request)->group_id;
    case KAFKA_API_LEAVE_GROUP:
        return ((const struct kafka_leave_group_request *)request)->group_id;
    case KAFKA_API_CONSUMER_GROUP_HEARTBEAT:
        return ((const struct kafka_consumer_group_heartbeat_request *)request)->group_id;
    case KAFKA_API_OFFSET_COMMIT:
        return ((const struct kafka_offset_commit_request *)request)->group_id;
    case KAFKA_API_TXN_OFFSET_COMMIT:
        return ((const struct kafka_txn_offset_commit_request *)request)->group_id;
    case KAFKA_API_OFFSET_DELETE:
        return ((const struct kafka_offset_delete_request *)request)->group_id;
    case KAFKA_API_OFFSET_FETCH: {
        const struct kafka_offset_fetch_request *q = request;
        return q->n_groups == 1 ? q->groups[0].group_id : NULL;
    }
    case KAFKA_API_DESCRIBE_GROUPS: {
        const struct kafka_describe_groups_request *q = request;
        return q->n_groups == 1 ? q->groups[0] : NULL;
    }
    case KAFKA_API_CONSUMER_GROUP_DESCRIBE: {
        const struct kafka_consumer_group_describe_request *q = request;
        return q->n_group_ids == 1 ? q->group_ids[0] : NULL;
    }
    case KAFKA_API_DELETE_GROUPS: {
        const struct kafka_delete_groups_request *q = request;
        return q->n_groups_names == 1 ? q->groups_names[0] : NULL;
    }
    case KAFKA_API_LIST_GROUPS:
        return "";
    default:
        return NULL;
    }
}

static void fail_commit(const struct kafka_offset_commit_request *q,
                        struct kafka_offset_commit_response *r, struct arena *arena, int16_t error)
{
    if (r->n_topics > 0) {
        return; /* the coordinator has given each partition its error */
    }
    KAFKA_ARENA_ARRAY(arena, r, topics, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        struct kafka_offset_commit_response_topic *topic = &r->topics[i];
        topic->name = q->topics[i].name;
        KAFKA_ARENA_ARRAY(arena, topic, partitions, q->topics[i].n_partitions);
        for (int32_t k = 0; k < topic->n_partitions; k++) {
            topic->partitions[k].partition_index = q->topics[i].partitions[k].partition_index;
            topic->partitions[k].error_code = error;
        }
    }
}

static void fail_transactional_commit(const struct kafka_txn_offset_commit_request *q,
                                      struct kafka_txn_offset_commit_response *r,
                                      struct arena *arena, int16_t error)
{
    if (r->n_topics > 0) {
        return;
    }
    KAFKA_ARENA_ARRAY(arena, r, topics, q->n_topics);
    for (int32_t i = 0; i < q->n_topics; i++) {
        struct kafka_txn_offset_commit_response_topic *topic = &r->topics[i];
        topic->name = q->topics[i].name;
        KAFKA_ARENA_ARRAY(arena, topic, partitions, q->topics[i].n_partitions);
        for (int32_t k = 0; k < topic->n_partitions; k++) {
            topic->partitions[k].partition_index = q->topics[i].partitions[k].partition_index;
            topic->partitions[k].error_code = error;
        }
    }
}

static void fail_join(const struct kafka_join_group_request *q, struct kafka_join_group_response *r,
                      int16_t error)
{
    r->error_code = error;
    if (error != KAFKA_E_MEMBER_ID_REQUIRED) {
        r->member_id = q->member_id;
    }
}

/* Gives a response that lists groups one entry, with the group's name and the error. */
#define FAIL_ENTRY(tag, field) \
    do { \
        struct tag *r = response; \
        KAFKA_ARENA_ARRAY(arena, r, field, 1); \
        r->field->group_id = kafka_group_request_name(api, request); \
        r->field->error_code = error; \
    } while (0)

void kafka_group_response_fail(const struct kafka_api *api, const void *request, void *response,
                               struct arena *arena, int16_t error)
{
    switch (api->key) {
    case KAFKA_API_JOIN_GROUP:
        fail_join(request, response, error);
        break;
    case KAFKA_API_SYNC_GROUP:
        ((struct kafka_sync_group_response *)response)->error_code = error;
        break;
    case KAFKA_API_HEARTBEAT:
        ((struct kafka_heartbeat_response *)response)->error_code = error;
        break;
    case KAFKA_API_LEAVE_GROUP:
        ((struct kafka_leave_group_response *)response)->error_code = error;
        break;
    case KAFKA_API_CONSUMER_GROUP_HEARTBEAT:
        ((struct kafka_consumer_group_heartbeat_response *)response)->error_code = error;
        break;
    case KAFKA_API_OFFSET_COMMIT:
        fail_commit(request, response, arena, error);
        break;
    case KAFKA_API_TXN_OFFSET_COMMIT:
        fail_transactional_commit(request, response, arena, error);
        break;
    case KAFKA_API_OFFSET_DELETE:
        ((struct kafka_offset_delete_response *)response)->error_code = error;
        break;
    case KAFKA_API_OFFSET_FETCH:
        FAIL_ENTRY(kafka_offset_fetch_response, groups);
        break;
    case KAFKA_API_DESCRIBE_GROUPS:
        FAIL_ENTRY(kafka_describe_groups_response, groups);
        break;
    case KAFKA_API_CONSUMER_GROUP_DESCRIBE:
        FAIL_ENTRY(kafka_consumer_group_describe_response, groups);
        break;
    case KAFKA_API_DELETE_GROUPS:
        FAIL_ENTRY(kafka_delete_groups_response, results);
        break;
    default:
        sluice_assert(api->key == KAFKA_API_LIST_GROUPS);
        ((struct kafka_list_groups_response *)response)->error_code = error;
    }
}
