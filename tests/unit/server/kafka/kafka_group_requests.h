/* Builds the requests of a group's members, for tests of the table and of clusters. */
#ifndef SLUICE_KAFKA_GROUP_REQUESTS_H
#define SLUICE_KAFKA_GROUP_REQUESTS_H

#include "server/kafka/groups/table.h"

enum { SESSION_MS = 10000, REBALANCE_MS = 30000 };

struct test_member {
    const char *group, *id, *instance_id;
    int32_t generation; /* or epoch */
};

static struct arena request_arena = {.limit = SIZE_MAX};
#define NEW_REQUEST(name) \
    kafka_array_new(&request_arena, &kafka_##name##_request_type, \
                    sizeof(struct kafka_##name##_request), 1)
#define NEW_ARRAY(parent, field, n) KAFKA_ARENA_ARRAY(&request_arena, parent, field, n)

static inline struct kafka_bytes bytes_of(const char *s)
{
    return (struct kafka_bytes){(const uint8_t *)s, strlen(s)};
}

static inline struct kafka_bytes zero_bytes(size_t n)
{
    return (struct kafka_bytes){arena_alloc(&request_arena, n), n};
}

static inline bool bytes_are(struct kafka_bytes b, const char *s)
{
    return b.data != NULL && b.len == strlen(s) && memcmp(b.data, s, b.len) == 0;
}

/* A client that has not joined. */
static inline struct test_member outsider(const char *group)
{
    return (struct test_member){.group = group, .id = "", .generation = -1};
}

static inline struct kafka_join_group_request *join_request(struct test_member m)
{
    struct kafka_join_group_request *q = NEW_REQUEST(join_group);
    q->group_id = m.group;
    q->member_id = m.id;
    q->group_instance_id = m.instance_id;
    q->session_timeout_ms = SESSION_MS;
    q->rebalance_timeout_ms = REBALANCE_MS;
    q->protocol_type = "consumer";
    NEW_ARRAY(q, protocols, 2);
    q->protocols[0] = (struct kafka_join_group_request_protocol){"range", bytes_of("r")};
    q->protocols[1] = (struct kafka_join_group_request_protocol){"sticky", bytes_of("s")};
    return q;
}

/* Adopts the response's id and generation. A leader assigns each member that member's id. */
static inline struct kafka_sync_group_request *
sync_request(struct test_member *m, const struct kafka_join_group_response *joined)
{
    struct kafka_sync_group_request *q = NEW_REQUEST(sync_group);
    q->group_id = m->group;
    q->group_instance_id = m->instance_id;
    q->member_id = m->id = joined->member_id;
    q->generation_id = m->generation = joined->generation_id;
    NEW_ARRAY(q, assignments, joined->n_members);
    for (int32_t i = 0; i < joined->n_members; i++) {
        q->assignments[i].member_id = joined->members[i].member_id;
        q->assignments[i].assignment = bytes_of(joined->members[i].member_id);
    }
    return q;
}

static inline struct kafka_heartbeat_request *heartbeat_request(struct test_member m)
{
    struct kafka_heartbeat_request *q = NEW_REQUEST(heartbeat);
    *q = (struct kafka_heartbeat_request){m.group, m.generation, m.id, m.instance_id};
    return q;
}

static inline struct kafka_leave_group_request *leave_request(struct test_member m)
{
    struct kafka_leave_group_request *q = NEW_REQUEST(leave_group);
    q->group_id = m.group;
    NEW_ARRAY(q, members, 1)->member_id = q->member_id = m.id;
    q->members->group_instance_id = m.instance_id;
    return q;
}

/* A heartbeat with all fields, of a member that owns nothing. */
static inline struct kafka_consumer_group_heartbeat_request *consumer_request(struct test_member m,
                                                                              const char *topic)
{
    struct kafka_consumer_group_heartbeat_request *q = NEW_REQUEST(consumer_group_heartbeat);
    q->group_id = m.group;
    q->member_id = m.id;
    q->member_epoch = m.generation;
    q->instance_id = m.instance_id;
    q->rebalance_timeout_ms = REBALANCE_MS;
    q->n_topic_partitions = 0;
    NEW_ARRAY(q, subscribed_topic_names, 1)[0] = topic;
    q->n_subscribed_topic_names = topic != NULL;
    return q;
}

static inline struct kafka_offset_commit_request *
commit_request(struct test_member m, const char *topic, int32_t partition, int64_t offset)
{
    struct kafka_offset_commit_request *q = NEW_REQUEST(offset_commit);
    q->group_id = m.group;
    q->member_id = m.id;
    q->group_instance_id = m.instance_id;
    q->generation_id_or_member_epoch = m.generation;
    NEW_ARRAY(q, topics, 1)->name = topic;
    NEW_ARRAY(q->topics, partitions, 1)->partition_index = partition;
    q->topics->partitions->committed_offset = offset;
    return q;
}

/* The producer is 7, with the epoch 3 and the transactional id "x". */
static inline struct kafka_txn_offset_commit_request *
pending_request(struct test_member m, const char *topic, int32_t partition, int64_t offset)
{
    struct kafka_txn_offset_commit_request *q = NEW_REQUEST(txn_offset_commit);
    *q = (struct kafka_txn_offset_commit_request){"x",  m.group,       7,    3, m.generation,
                                                  m.id, m.instance_id, NULL, 0};
    NEW_ARRAY(q, topics, 1)->name = topic;
    NEW_ARRAY(q->topics, partitions, 1)->partition_index = partition;
    q->topics->partitions->committed_offset = offset;
    return q;
}

static inline int commit_error(const struct kafka_offset_commit_response *r)
{
    return r->topics->partitions->error_code;
}

/* The request is valid in all versions. */
static inline struct kafka_offset_fetch_request *
offset_request(const char *group, const char *topic, int32_t partition)
{
    struct kafka_offset_fetch_request *q = NEW_REQUEST(offset_fetch);
    NEW_ARRAY(q, groups, 1)->group_id = q->group_id = group;
    NEW_ARRAY(q, topics, 1)->name = topic;
    NEW_ARRAY(q->topics, partition_indexes, 1)[0] = partition;
    NEW_ARRAY(q->groups, topics, 1)->name = topic;
    NEW_ARRAY(q->groups->topics, partition_indexes, 1)[0] = partition;
    return q;
}

static inline struct kafka_delete_groups_request *delete_request(const char *group)
{
    struct kafka_delete_groups_request *q = NEW_REQUEST(delete_groups);
    NEW_ARRAY(q, groups_names, 1)[0] = group;
    return q;
}

#endif
