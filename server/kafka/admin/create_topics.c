/* CreateTopics. One controller entry creates a topic together with its settings. */
#include "server/kafka/admin/create_topics.h"

#include "server/kafka/admin/assignment.h"
#include "server/kafka/admin/cluster.h"
#include "server/kafka/admin/topic_settings.h"
#include "server/kafka/handlers.h"
#include "server/state/controller_machine.h"
#include "server/state/map/replica_count.h"
#include "server/state/accounts/stream_quota.h"

enum { USE_DEFAULT = -1, FIRST_VERSION_WITH_SETTINGS = 5 };

struct new_topic {
    Sluice__StreamCreate message;
    struct topic_values values;
    struct topic_changes changes;
};

/* Replaces the assignments with the numbers of partitions and replicas that they imply. */
static int16_t count_assignments(struct kafka_call *call,
                                 struct kafka_create_topics_request_creatable_topic *t,
                                 char err[ERR_MAX])
{
    if (t->num_partitions != USE_DEFAULT || t->replication_factor != USE_DEFAULT) {
        err_set(err, "with an assignment, the numbers of partitions and replicas must be -1");
        return KAFKA_E_INVALID_REQUEST;
    }
    bool *named = kafka_call_alloc(call, (size_t)t->n_assignments * sizeof *named);
    for (int32_t i = 0; i < t->n_assignments; i++) {
        int32_t partition = t->assignments[i].partition_index;
        if (partition < 0 || partition >= t->n_assignments || named[partition]) {
            err_set(err, "the assigned partitions must be numbered consecutively from 0");
            return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
        }
        named[partition] = true;
        int16_t error = admin_check_assignment(call->lane->map, t->assignments[i].broker_ids,
                                               t->assignments[i].n_broker_ids,
                                               t->assignments[0].n_broker_ids, err);
        if (error != 0) {
            return error;
        }
    }
    t->num_partitions = t->n_assignments;
    t->replication_factor = (int16_t)t->assignments[0].n_broker_ids;
    return 0;
}

static int16_t check_layout(const struct lane *l,
                            const struct kafka_create_topics_request_creatable_topic *t,
                            char err[ERR_MAX])
{
    bool has_replicas = t->replication_factor == USE_DEFAULT || t->replication_factor > 0;
    if (has_replicas && t->num_partitions != USE_DEFAULT &&
        (t->num_partitions < 1 || t->num_partitions > STREAM_SHARDS_MAX)) {
        err_set(err, "the number of partitions must be from 1 to %d", STREAM_SHARDS_MAX);
        return KAFKA_E_INVALID_PARTITIONS;
    }
    if (!has_replicas || t->replication_factor > (int)admin_replicas_max(l)) {
        err_set(err, "the replication factor must be from 1 to %u in this cluster",
                admin_replicas_max(l));
        return KAFKA_E_INVALID_REPLICATION_FACTOR;
    }
    return 0;
}

/* Completes the message. Returns 0, or a KAFKA_E_ code with a message. */
static int16_t plan_topic(const struct lane *l,
                          const struct kafka_create_topics_request_creatable_topic *t,
                          struct new_topic *topic, char err[ERR_MAX])
{
    const struct settings *node = &l->settings;
    Sluice__StreamCreate *m = &topic->message;
    m->shards =
        t->num_partitions > 0 ? (uint32_t)t->num_partitions : (uint32_t)node->kafka_partitions;
    m->replicas = t->replication_factor > 0 ? (uint32_t)t->replication_factor : 0;
    m->spare_replica = m->replicas == REPLICAS_WITHOUT_SPARE;
    m->by_partition = true;
    m->limits_off = true;
    topic_values_init(&topic->values, node,
                      m->replicas != 0 ? m->replicas : admin_replicas_default(l));
    int16_t error = 0;
    for (int32_t i = 0; i < t->n_configs && error == 0; i++) {
        error = topic_values_change(&topic->values, TOPIC_SET, t->configs[i].name,
                                    t->configs[i].value, err);
    }
    if (error == 0) {
        error = check_layout(l, t, err);
    }
    if (error != 0) {
        return error;
    }
    topic_values_encode(&topic->values, true, &topic->changes);
    m->topic = &topic->changes.topic;
    m->record_max = topic->changes.record_max;
    return topic_values_check(&topic->values, err);
}

static void refuse_existing(struct admin_item *item)
{
    char message[ERR_MAX];
    /* Scripts match Kafka's wording. */
    err_set(message, "Topic '%s' already exists.", item->topic.name);
    admin_item_finish(item, KAFKA_E_TOPIC_ALREADY_EXISTS, message);
}

/* Returns true if the topic can be created, and otherwise finishes the item. */
static bool prepare_topic(struct admin_item *item,
                          const struct kafka_create_topics_request_creatable_topic *t,
                          bool validate_only, struct new_topic *topic)
{
    const struct kafka_call *call = item->call;
    if (!topic_name_ok(t->name)) {
        admin_item_finish(item, KAFKA_E_INVALID_TOPIC_EXCEPTION, NULL);
        return false;
    }
    if (strcmp(t->name, ".") == 0 || strcmp(t->name, "..") == 0 ||
        kafka_topic_is_internal(call, t->name)) {
        admin_item_finish(item, KAFKA_E_INVALID_TOPIC_EXCEPTION, "the name is reserved");
        return false;
    }
    sluice__stream_create__init(&topic->message);
    topic->message.account = (char *)call->account;
    topic->message.name = (char *)t->name;
    if (!admin_item_authorize(item, FRAME_STREAM_CREATE, &topic->message.base)) {
        return false;
    }
    char err[ERR_MAX];
    struct kafka_create_topics_request_creatable_topic counted = *t;
    int16_t error = 0;
    if (t->n_assignments > 0) {
        error = count_assignments(item->call, &counted, err);
    }
    if (error == 0) {
        error = plan_topic(call->lane, &counted, topic, err);
    }
    if (error == 0 && validate_only &&
        !shard_quota_fits(call->lane->map, call->account,
                          call->caller->kind == CALLER_USER ? call->caller->user : "",
                          topic->message.shards, err)) {
        error = KAFKA_E_POLICY_VIOLATION;
    }
    /* Programs such as Connect accept an existing topic that they could not have created. */
    if ((error != 0 || validate_only) &&
        cluster_map_stream(call->lane->map, call->account, t->name) != NULL) {
        refuse_existing(item);
        return false;
    }
    if (error != 0) {
        admin_item_finish(item, error, err);
    }
    return error == 0;
}

static void on_topic_created(struct kafka_call *call, const struct kafka_control_result *r,
                             void *arg)
{
    struct admin_item *item = arg;
    const Sluice__StreamReply *reply = (const Sluice__StreamReply *)r->reply;
    if (reply != NULL && reply->stream != NULL && reply->stream->id.len == sizeof item->topic.id) {
        memcpy(item->topic.id, reply->stream->id.data, sizeof item->topic.id);
    }
    if (r->code == SLUICE_E_EXISTS) {
        refuse_existing(item);
    } else {
        admin_item_control_done(call, r, item);
    }
}

void admin_create_default_topic(struct admin_item *item)
{
    const struct kafka_create_topics_request_creatable_topic t = {
        .name = item->topic.name, .num_partitions = USE_DEFAULT, .replication_factor = USE_DEFAULT};
    struct new_topic topic;
    if (prepare_topic(item, &t, false, &topic)) {
        kafka_call_control(item->call, FRAME_STREAM_CREATE, &topic.message.base, on_topic_created,
                           item);
    }
}

static void describe_new_topic(struct kafka_call *call, const struct new_topic *topic,
                               struct kafka_create_topics_response_creatable_topic_result *result)
{
    result->num_partitions = (int32_t)topic->message.shards;
    result->replication_factor = (int16_t)topic->values.replicas;
    KAFKA_ARRAY(call, result, configs, TOPIC_SETTINGS);
    result->n_configs = 0;
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        bool is_set = topic->values.of[id].is_set;
        if (is_set || !topic_settings[id].hidden) {
            int32_t i = result->n_configs++;
            result->configs[i].name = topic_settings[id].name;
            result->configs[i].value =
                kafka_call_strdup(call, topic_value_text(&topic->values, id));
            result->configs[i].config_source = is_set ? KAFKA_SOURCE_TOPIC : KAFKA_SOURCE_DEFAULT;
        }
    }
}

static void create_requested_topic(struct admin_item *item)
{
    struct kafka_call *call = item->call;
    const struct kafka_create_topics_request *request = call->request;
    struct kafka_create_topics_response *response = call->response;
    struct new_topic topic;
    if (!prepare_topic(item, &request->topics[item->index], request->validate_only, &topic)) {
        return;
    }
    if (call->version >= FIRST_VERSION_WITH_SETTINGS) {
        describe_new_topic(call, &topic, &response->topics[item->index]);
    }
    if (request->validate_only) {
        admin_item_finish(item, 0, NULL);
    } else {
        kafka_call_control(call, FRAME_STREAM_CREATE, &topic.message.base, on_topic_created, item);
    }
}

static void report_creations(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    struct kafka_create_topics_response *response = call->response;
    for (size_t i = 0; i < batch->n; i++) {
        const struct admin_item *item = &batch->items[i];
        struct kafka_create_topics_response_creatable_topic_result *result = &response->topics[i];
        if (item->error != 0) {
            kafka_init(KAFKA_TYPE_OF(result), result);
        }
        result->name = item->topic.name;
        memcpy(result->topic_id, item->topic.id, sizeof result->topic_id);
        result->error_code = item->error;
        result->error_message = item->message;
    }
    response->n_topics =
        admin_batch_drop_repeats(batch, response->topics, sizeof *response->topics);
}

void kafka_handle_create_topics(struct kafka_call *call)
{
    const struct kafka_create_topics_request *request = call->request;
    struct kafka_create_topics_response *response = call->response;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_topics);
    KAFKA_ARRAY(call, response, topics, batch->n);
    for (size_t i = 0; i < batch->n; i++) {
        batch->items[i].topic.name = request->topics[i].name;
    }
    admin_batch_refuse_duplicates(call);
    admin_batch_run(call, create_requested_topic, report_creations);
}
