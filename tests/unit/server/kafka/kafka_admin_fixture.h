/* Administrative requests for one topic. Most return the topic's error code. */
#ifndef SLUICE_KAFKA_ADMIN_FIXTURE_H
#define SLUICE_KAFKA_ADMIN_FIXTURE_H

#include "server/kafka/admin/topic_settings.h"
#include "tests/unit/server/kafka/kafka_produce_fixture.h"

static inline const struct kafka_metadata_response *all_topics(struct kafka_client *c)
{
    const struct kafka_metadata_request q = {.n_topics = -1};
    return KAFKA_CALL(c, 12, &q);
}

/* Selects the topic by name, or by id if that is not NULL. */
static inline const struct kafka_metadata_response_topic *
topic_metadata(struct kafka_client *c, const char *name, const uint8_t *id, bool create)
{
    struct kafka_metadata_request q = {.allow_auto_topic_creation = create,
                                       .include_topic_authorized_operations = true};
    KAFKA_ARRAY(c, &q, topics, 1)->name = name;
    if (id != NULL) {
        memcpy(q.topics->topic_id, id, sizeof q.topics->topic_id);
    }
    const struct kafka_metadata_response *r = KAFKA_CALL(c, 12, &q);
    CHECK(r->n_topics == 1);
    return r->topics;
}

static inline struct kafka_create_topics_request *creation_of(struct kafka_client *c,
                                                              const char *name, int32_t partitions)
{
    struct kafka_create_topics_request *q = KAFKA_NEW(c, create_topics_request);
    KAFKA_ARRAY(c, q, topics, 1)->name = name;
    q->topics->num_partitions = partitions;
    q->topics->replication_factor = -1;
    return q;
}

static inline int creation_error(struct kafka_client *c, struct kafka_create_topics_request *q)
{
    const struct kafka_create_topics_response *r = KAFKA_CALL(c, 7, q);
    return r->topics->error_code;
}

static inline int create_topic(struct kafka_client *c, const char *name, int32_t partitions)
{
    return creation_error(c, creation_of(c, name, partitions));
}

static inline int delete_topic(struct kafka_client *c, const char *name, const uint8_t *id)
{
    struct kafka_delete_topics_request q = {0};
    KAFKA_ARRAY(c, &q, topics, 1)->name = name;
    if (id != NULL) {
        memcpy(q.topics->topic_id, id, sizeof q.topics->topic_id);
    }
    const struct kafka_delete_topics_response *r = KAFKA_CALL(c, 6, &q);
    return r->responses->error_code;
}

/* The remaining functions use the topic "s". */

static inline int grow_topic(struct kafka_client *c, int32_t count)
{
    struct kafka_create_partitions_request q = {0};
    KAFKA_ARRAY(c, &q, topics, 1)->name = "s";
    q.topics->count = count;
    const struct kafka_create_partitions_response *r = KAFKA_CALL(c, 3, &q);
    return r->results->error_code;
}

static inline int32_t send_setting(struct kafka_client *c, const char *name, const char *value)
{
    struct kafka_incremental_alter_configs_request q = {0};
    KAFKA_ARRAY(c, &q, resources, 1)->resource_name = "s";
    q.resources->resource_type = KAFKA_RESOURCE_TOPIC;
    KAFKA_ARRAY(c, q.resources, configs, 1)->name = name;
    q.resources->configs->value = value;
    return KAFKA_SEND(c, 1, &q);
}

static inline int setting_error(struct kafka_client *c, int32_t id)
{
    const struct kafka_incremental_alter_configs_response *r =
        kafka_expect(c, id, __FILE__, __LINE__);
    return r->responses->error_code;
}

static inline int set_setting(struct kafka_client *c, const char *name, const char *value)
{
    return setting_error(c, send_setting(c, name, value));
}

static inline bool setting_is(struct kafka_client *c, const char *name, const char *value)
{
    struct kafka_describe_configs_request_resource resource = {KAFKA_RESOURCE_TOPIC, "s", &name, 1};
    const struct kafka_describe_configs_request q = {.resources = &resource, .n_resources = 1};
    const struct kafka_describe_configs_response *r = KAFKA_CALL(c, 4, &q);
    return r->results->n_configs == 1 && strcmp(r->results->configs->value, value) == 0;
}

static inline int32_t send_record_deletion(struct kafka_client *c, int32_t partition,
                                           int64_t offset)
{
    struct kafka_delete_records_request_partition p = {partition, offset};
    struct kafka_delete_records_request_topic topic = {"s", &p, 1};
    const struct kafka_delete_records_request q = {.topics = &topic, .n_topics = 1};
    return KAFKA_SEND(c, 2, &q);
}

/* Returns the new start, or the negated error code. */
static inline int64_t delete_records(struct kafka_client *c, int32_t partition, int64_t offset)
{
    const struct kafka_delete_records_response *r =
        kafka_expect(c, send_record_deletion(c, partition, offset), __FILE__, __LINE__);
    const struct kafka_delete_records_response_partition_result *p = r->topics->partitions;
    return p->error_code != 0 ? -p->error_code : p->low_watermark;
}

/* Gives the first `partitions` partitions of "s" the same nodes. Returns their common error. */
static inline int reassign(struct kafka_client *c, int32_t partitions, const int32_t *nodes,
                           int32_t n)
{
    struct kafka_alter_partition_reassignments_request *q =
        KAFKA_NEW(c, alter_partition_reassignments_request);
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, partitions);
    for (int32_t i = 0; i < partitions; i++) {
        q->topics->partitions[i] =
            (struct kafka_alter_partition_reassignments_request_reassignable){i, (int32_t *)nodes,
                                                                              n};
    }
    const struct kafka_alter_partition_reassignments_response *r = KAFKA_CALL(c, 0, q);
    const struct kafka_alter_partition_reassignments_response_reassignable_topic *t = r->responses;
    CHECK(r->error_code == 0 && t->n_partitions == partitions);
    CHECK(t->partitions[partitions - 1].error_code == t->partitions->error_code);
    return t->partitions->error_code;
}

/* Returns the number of partitions that are listed as gaining or losing replicas. */
static inline int32_t count_changing(struct kafka_client *c)
{
    const struct kafka_list_partition_reassignments_request q = {.n_topics = -1};
    const struct kafka_list_partition_reassignments_response *r = KAFKA_CALL(c, 0, &q);
    int32_t n = r->n_topics > 0 ? r->topics->n_partitions : 0;
    for (int32_t i = 0; i < n; i++) {
        const struct kafka_list_partition_reassignments_response_ongoing_reassignment *p =
            &r->topics->partitions[i];
        CHECK(p->n_adding_replicas + p->n_removing_replicas > 0);
    }
    return n;
}

#endif
