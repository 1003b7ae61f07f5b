/* AlterConfigs and IncrementalAlterConfigs. The changes to a topic are applied to its current
 * settings, and stored by one controller entry on condition that those are still current. */
#include "proto/util/array.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/admin/topic_settings.h"
#include "server/kafka/handlers.h"
#include "server/state/map/map_compaction.h"

static int16_t replace_values(const struct admin_item *item, struct topic_values *values,
                              char err[ERR_MAX])
{
    const struct kafka_alter_configs_request *request = item->call->request;
    const struct kafka_alter_configs_request_resource *r = &request->resources[item->index];
    const struct topic_values before = *values;
    int16_t error = 0;
    topic_values_reset(values);
    for (int32_t i = 0; i < r->n_configs && error == 0; i++) {
        const char *value = r->configs[i].value;
        error = topic_values_change(values, value != NULL ? TOPIC_SET : TOPIC_DELETE,
                                    r->configs[i].name, value, err);
    }
    /* This request must repeat the policy to change another setting, which starts nothing. */
    if (item->topic.stream != NULL && map_compaction_is_deferred(item->topic.stream)) {
        topic_values_skip_repeated_policy(values, &before);
    }
    return error;
}

static int16_t edit_values(const struct admin_item *item, struct topic_values *values,
                           char err[ERR_MAX])
{
    const struct kafka_incremental_alter_configs_request *request = item->call->request;
    const struct kafka_incremental_alter_configs_request_resource *r =
        &request->resources[item->index];
    int16_t error = 0;
    for (int32_t i = 0; i < r->n_configs && error == 0; i++) {
        int8_t operation = r->configs[i].config_operation;
        const char *name = r->configs[i].name;
        /* As in Kafka, removing an unknown setting succeeds. */
        if (operation != TOPIC_DELETE ||
            ARRAY_INDEX_OF(topic_settings, TOPIC_SETTINGS, .name, name) < TOPIC_SETTINGS) {
            error = topic_values_change(values, operation, name, r->configs[i].value, err);
        }
    }
    return error;
}

/* What distinguishes the two requests. */
struct alter_mode {
    int16_t (*apply)(const struct admin_item *item, struct topic_values *values, char err[ERR_MAX]);
    bool validate_only;
};

static void alter_topic(struct admin_item *item);

static void on_settings_stored(struct kafka_call *call, const struct kafka_control_result *r,
                               void *arg)
{
    if (r->code == SLUICE_E_CONFLICT && admin_batch_may_continue(call)) {
        alter_topic(arg);
    } else {
        admin_item_control_done(call, r, arg);
    }
}

static void store_values(struct admin_item *item, const struct topic_values *values,
                         bool validate_only)
{
    struct topic_changes changes;
    Sluice__StreamUpdate m;
    topic_values_to_update(values, item->topic.stream, &changes, &m);
    if (!admin_item_authorize(item, FRAME_STREAM_UPDATE, &m.base)) {
        return;
    }
    if (validate_only || m.topic->n_configs + m.topic->n_unset == 0) {
        admin_item_finish(item, 0, NULL);
    } else {
        kafka_call_control(item->call, FRAME_STREAM_UPDATE, &m.base, on_settings_stored, item);
    }
}

static void alter_resolved_topic(struct admin_item *item)
{
    const struct admin_batch *batch = item->call->state;
    const struct alter_mode *mode = batch->state;
    struct topic_values values;
    char err[ERR_MAX];
    topic_values_load(&values, &item->call->lane->settings, item->topic.stream);
    int16_t error = mode->apply(item, &values, err);
    if (error == 0) {
        error = topic_values_check(&values, err);
    }
    if (error != 0) {
        admin_item_finish(item, error, err);
    } else {
        store_values(item, &values, mode->validate_only);
    }
}

/* Kafka checks the name, then the settings, and only then whether the topic exists. */
static void refuse_missing_topic(struct admin_item *item)
{
    const struct admin_batch *batch = item->call->state;
    const struct alter_mode *mode = batch->state;
    struct topic_values values;
    char err[ERR_MAX];
    topic_values_init(&values, &item->call->lane->settings, 1);
    int16_t error = mode->apply(item, &values, err);
    if (error != 0 && item->topic.error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION) {
        admin_item_finish(item, error, err);
    } else {
        admin_item_finish(item, item->topic.error, NULL);
    }
}

static void alter_topic(struct admin_item *item)
{
    if (item->topic.name == NULL) {
        admin_item_finish(item, 0, NULL);
        return;
    }
    item->topic.fresh = true;
    item->if_missing = refuse_missing_topic;
    admin_item_lookup(item, KAFKA_TOPIC_DESCRIBE, alter_resolved_topic);
}

/* A broker has no dynamic settings, so their removal succeeds. Tools remove the throttles of all
 * brokers after a reassignment. */
static void select_resource(struct admin_item *item, int8_t type, const char *name,
                            bool only_removes)
{
    if (type == KAFKA_RESOURCE_TOPIC && name[0] == '\0') {
        item->error = KAFKA_E_INVALID_REQUEST;
        item->message = "the topic's name is empty";
    } else if (type == KAFKA_RESOURCE_TOPIC) {
        item->topic.name = name;
    } else if (type != KAFKA_RESOURCE_BROKER || !only_removes) {
        item->error = KAFKA_E_INVALID_REQUEST;
        item->message = "only the settings of topics can be changed: see 'sluice cluster config'";
    }
}

static void alter_all(struct kafka_call *call, struct alter_mode mode,
                      void (*report)(struct kafka_call *call))
{
    struct admin_batch *batch = call->state;
    batch->state = memcpy(kafka_call_alloc(call, sizeof mode), &mode, sizeof mode);
    admin_batch_refuse_duplicates(call);
    admin_batch_run(call, alter_topic, report);
}

static void report_replacements(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    const struct kafka_alter_configs_request *request = call->request;
    struct kafka_alter_configs_response *response = call->response;
    KAFKA_ARRAY(call, response, responses, batch->n);
    for (size_t i = 0; i < batch->n; i++) {
        response->responses[i] = (struct kafka_alter_configs_response_resource){
            batch->items[i].error, batch->items[i].message, request->resources[i].resource_type,
            request->resources[i].resource_name};
    }
}

void kafka_handle_alter_configs(struct kafka_call *call)
{
    const struct kafka_alter_configs_request *request = call->request;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_resources);
    for (size_t i = 0; i < batch->n; i++) {
        select_resource(&batch->items[i], request->resources[i].resource_type,
                        request->resources[i].resource_name, request->resources[i].n_configs == 0);
    }
    alter_all(call, (struct alter_mode){replace_values, request->validate_only},
              report_replacements);
}

static void report_edits(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    const struct kafka_incremental_alter_configs_request *request = call->request;
    struct kafka_incremental_alter_configs_response *response = call->response;
    KAFKA_ARRAY(call, response, responses, batch->n);
    for (size_t i = 0; i < batch->n; i++) {
        response->responses[i] = (struct kafka_incremental_alter_configs_response_resource){
            batch->items[i].error, batch->items[i].message, request->resources[i].resource_type,
            request->resources[i].resource_name};
    }
}

void kafka_handle_incremental_alter_configs(struct kafka_call *call)
{
    const struct kafka_incremental_alter_configs_request *request = call->request;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_resources);
    for (size_t i = 0; i < batch->n; i++) {
        const struct kafka_incremental_alter_configs_request_resource *r = &request->resources[i];
        bool only_removes = true;
        for (int32_t k = 0; k < r->n_configs; k++) {
            bool removes = r->configs[k].config_operation == TOPIC_DELETE;
            only_removes = only_removes && removes;
            if (!removes && r->configs[k].value == NULL) {
                batch->items[i].error = KAFKA_E_INVALID_REQUEST;
                batch->items[i].message = "only a removal may have a null value";
            }
        }
        select_resource(&batch->items[i], r->resource_type, r->resource_name, only_removes);
    }
    alter_all(call, (struct alter_mode){edit_values, request->validate_only}, report_edits);
}
