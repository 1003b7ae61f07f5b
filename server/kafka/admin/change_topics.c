/* DeleteTopics and CreatePartitions. */
#include "server/kafka/admin/assignment.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/connection.h"
#include "server/kafka/handlers.h"
#include "server/state/controller_machine.h"
#include "server/state/scaling/scaling_plan.h"
#include "server/state/accounts/stream_quota.h"
#include "server/state/map/replica_count.h"
#include "sluice.pb-c.h"

/* ---- DeleteTopics ---- */

static void delete_resolved_topic(struct admin_item *item)
{
    struct kafka_delete_topics_response *response = item->call->response;
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)item->topic.stream->name;
    m.await_backup = true;
    m.stream_id = (ProtobufCBinaryData){sizeof item->topic.id, item->topic.id};
    response->responses[item->index].name = kafka_call_strdup(item->call, m.name);
    kafka_call_control(item->call, FRAME_STREAM_DELETE, &m.base, admin_item_control_done, item);
}

static void delete_topic(struct admin_item *item)
{
    static const uint8_t no_id[sizeof item->topic.id];
    const char *name = item->topic.name;
    if ((name != NULL) == (memcmp(item->topic.id, no_id, sizeof no_id) != 0)) {
        admin_item_finish(item, KAFKA_E_INVALID_REQUEST, "specify either a name or a topic id");
    } else if (name == NULL) {
        admin_item_lookup(item, KAFKA_TOPIC_DESCRIBE, delete_resolved_topic);
    } else if (!topic_name_ok(name)) {
        /* The controller would take "@name" for an application (K12). */
        admin_item_finish(item, KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION, NULL);
    } else {
        Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
        m.name = (char *)name;
        m.await_backup = true;
        kafka_call_control(item->call, FRAME_STREAM_DELETE, &m.base, admin_item_control_done, item);
    }
}

static void report_deletions(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    struct kafka_delete_topics_response *response = call->response;
    for (size_t i = 0; i < batch->n; i++) {
        const struct admin_item *item = &batch->items[i];
        memcpy(response->responses[i].topic_id, item->topic.id, sizeof item->topic.id);
        response->responses[i].error_code = item->error;
        response->responses[i].error_message = item->message;
        call->connection->deleted_topic |= item->error == 0;
    }
    response->n_responses =
        admin_batch_drop_repeats(batch, response->responses, sizeof *response->responses);
}

void kafka_handle_delete_topics(struct kafka_call *call)
{
    const struct kafka_delete_topics_request *request = call->request;
    struct kafka_delete_topics_response *response = call->response;
    bool has_ids = request->n_topics > 0; /* each version has only one of the two arrays */
    struct admin_batch *batch =
        admin_batch_new(call, (size_t)(has_ids ? request->n_topics : request->n_topic_names));
    KAFKA_ARRAY(call, response, responses, batch->n);
    for (size_t i = 0; i < batch->n; i++) {
        struct kafka_topic *topic = &batch->items[i].topic;
        topic->name = has_ids ? request->topics[i].name : request->topic_names[i];
        if (has_ids) {
            memcpy(topic->id, request->topics[i].topic_id, sizeof topic->id);
        }
        response->responses[i].name = topic->name;
    }
    admin_batch_refuse_duplicates(call);
    admin_batch_run(call, delete_topic, report_deletions);
}

/* ---- CreatePartitions ---- */

/* Returns 0, or a KAFKA_E_ code with a message. */
static int16_t check_growth(const struct cluster_map *map, const struct map_stream *s,
                            const struct kafka_create_partitions_request_topic *t,
                            char err[ERR_MAX])
{
    if (t->count <= (int32_t)s->n_partitions || t->count > STREAM_SHARDS_MAX) {
        err_set(err, "the topic has %u partitions: the new number must be higher, and at most %d",
                s->n_partitions, STREAM_SHARDS_MAX);
        return KAFKA_E_INVALID_PARTITIONS;
    }
    if (t->n_assignments > 0 && t->n_assignments != t->count - (int32_t)s->n_partitions) {
        err_set(err, "the request must have one assignment for each new partition");
        return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
    }
    int32_t factor = (int32_t)replica_count_without_spare(s, s->replicas);
    int16_t error = 0;
    for (int32_t i = 0; i < t->n_assignments && error == 0; i++) {
        error = admin_check_assignment(map, t->assignments[i].broker_ids,
                                       t->assignments[i].n_broker_ids, factor, err);
    }
    return error;
}

static void grow_resolved_topic(struct admin_item *item)
{
    struct kafka_call *call = item->call;
    const struct kafka_create_partitions_request *request = call->request;
    const struct kafka_create_partitions_request_topic *t = &request->topics[item->index];
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.account = (char *)call->account;
    m.name = (char *)t->name;
    m.stream_id = (ProtobufCBinaryData){sizeof item->topic.id, item->topic.id};
    m.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    m.force = true;
    m.target = (uint32_t)t->count;
    if (!admin_item_authorize(item, FRAME_STREAM_RESHARD, &m.base)) {
        return;
    }
    char err[ERR_MAX];
    const struct cluster_map *map = call->lane->map;
    const struct map_stream *s = item->topic.stream;
    int16_t error = check_growth(map, s, t, err);
    if (error == 0 && request->validate_only &&
        (!scaling_admits_partitions(s, m.target, err) ||
         !shard_quota_fits(map, s->account, s->creator, m.target - s->n_partitions, err))) {
        error = KAFKA_E_POLICY_VIOLATION;
    }
    if (error != 0) {
        admin_item_finish(item, error, err);
    } else if (request->validate_only) {
        admin_item_finish(item, 0, NULL);
    } else {
        kafka_call_control(call, FRAME_STREAM_RESHARD, &m.base, admin_item_control_done, item);
    }
}

static void grow_topic(struct admin_item *item)
{
    item->topic.fresh = true;
    item->if_missing = admin_item_report_unknown;
    admin_item_lookup(item, KAFKA_TOPIC_DESCRIBE, grow_resolved_topic);
}

static void report_growth(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    struct kafka_create_partitions_response *response = call->response;
    KAFKA_ARRAY(call, response, results, batch->n);
    for (size_t i = 0; i < batch->n; i++) {
        response->results[i].name = batch->items[i].topic.name;
        response->results[i].error_code = batch->items[i].error;
        response->results[i].error_message = batch->items[i].message;
    }
    response->n_results =
        admin_batch_drop_repeats(batch, response->results, sizeof *response->results);
}

void kafka_handle_create_partitions(struct kafka_call *call)
{
    const struct kafka_create_partitions_request *request = call->request;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_topics);
    for (size_t i = 0; i < batch->n; i++) {
        batch->items[i].topic.name = request->topics[i].name;
    }
    admin_batch_refuse_duplicates(call);
    admin_batch_run(call, grow_topic, report_growth);
}
