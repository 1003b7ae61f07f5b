/* DescribeConfigs and ListConfigResources. Any user may read a broker's defaults for new topics.
 * Its listeners reveal other networks' addresses, so they need sluice:GetClusterStatus. */
#include <inttypes.h>

#include "proto/util/str.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/admin/cluster.h"
#include "server/kafka/admin/topic_settings.h"
#include "server/kafka/brokers.h"
#include "server/kafka/handlers.h"
#include "server/kafka_listeners.h"

static struct kafka_describe_configs_response_result *result_of(const struct admin_item *item)
{
    const struct kafka_describe_configs_response *response = item->call->response;
    return &response->results[item->index];
}

static bool is_requested(const struct kafka_describe_configs_request_resource *resource,
                         const char *name)
{
    return resource->n_configuration_keys <= 0 ||
           str_in_list(name, resource->configuration_keys, (size_t)resource->n_configuration_keys);
}

static void reserve_entries(struct admin_item *item, size_t n)
{
    struct kafka_describe_configs_response_result *result = result_of(item);
    KAFKA_ARRAY(item->call, result, configs, n);
    result->n_configs = 0;
}

/* Adds an entry with the value `override`, or with setting->initial if that is NULL. */
static void add_entry(struct admin_item *item, const struct topic_setting *setting,
                      const char *override)
{
    struct kafka_call *call = item->call;
    const struct kafka_describe_configs_request *request = call->request;
    struct kafka_describe_configs_response_result *result = result_of(item);
    if (setting->name == NULL || !is_requested(&request->resources[item->index], setting->name)) {
        return;
    }
    struct kafka_describe_configs_response_resource_result *entry =
        &result->configs[result->n_configs++];
    entry->name = setting->name;
    entry->value = override != NULL ? kafka_call_strdup(call, override) : setting->initial;
    entry->read_only = item->topic.stream == NULL;
    entry->config_source = override != NULL ? KAFKA_SOURCE_TOPIC : KAFKA_SOURCE_DEFAULT;
    entry->config_type = (int8_t)setting->type;
    entry->documentation = request->include_documentation ? setting->help : NULL;
    if (!request->include_synonyms) {
        return;
    }
    struct kafka_describe_configs_response_synonym *synonym =
        KAFKA_ARRAY(call, entry, synonyms, override != NULL ? 2 : 1);
    if (override != NULL) {
        *synonym++ = (struct kafka_describe_configs_response_synonym){entry->name, entry->value,
                                                                      KAFKA_SOURCE_TOPIC};
    }
    synonym->name = setting->broker_name != NULL ? setting->broker_name : setting->name;
    synonym->value = setting->initial;
    synonym->source = KAFKA_SOURCE_DEFAULT;
}

/* Adds a topic's values, or with `values` NULL the defaults under their broker names. */
static void add_topic_settings(struct admin_item *item, const struct topic_values *values)
{
    const struct lane *l = item->call->lane;
    struct topic_values defaults;
    topic_values_init(&defaults, &l->settings,
                      values != NULL ? values->replicas : admin_replicas_default(l));
    for (unsigned id = 0; id < TOPIC_SETTINGS; id++) {
        struct topic_setting setting = topic_settings[id];
        bool is_set = values != NULL && values->of[id].is_set;
        if (setting.hidden && !is_set) {
            continue;
        }
        const struct topic_values *fallback = values == NULL || is_set ? &defaults : values;
        setting.initial = kafka_call_strdup(item->call, topic_value_text(fallback, id));
        if (values == NULL) {
            setting.name = setting.broker_name;
        }
        add_entry(item, &setting, is_set ? topic_value_text(values, id) : NULL);
    }
}

static void describe_topic_settings(struct admin_item *item)
{
    struct topic_values values;
    topic_values_load(&values, &item->call->lane->settings, item->topic.stream);
    reserve_entries(item, TOPIC_SETTINGS);
    add_topic_settings(item, &values);
    admin_item_finish(item, 0, NULL);
}

/* Kafka's tools expect these two settings of every listed topic. */
static void describe_internal_settings(struct admin_item *item)
{
    static const struct topic_setting settings[] = {
        {"cleanup.policy", .initial = "compact", .type = KAFKA_CONFIG_LIST},
        {"min.insync.replicas", .initial = "1", .type = KAFKA_CONFIG_INT}};
    reserve_entries(item, ARRAY_LEN(settings));
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        add_entry(item, &settings[i], NULL);
    }
    admin_item_finish(item, 0, NULL);
}

enum { LISTENER_SETTINGS = 3 };

static void add_listener_settings(struct admin_item *item)
{
    struct kafka_call *call = item->call;
    const struct lane *l = call->lane;
    const struct map_node *own = cluster_map_node(l->map, l->node->identity.node_id);
    const char *bound = "", *advertised = "", *security = "";
    for (unsigned i = 0; i < l->node->kafka->n; i++) {
        const struct kafka_listener *x = &l->node->kafka->items[i];
        const struct kafka_address address = kafka_listener_address(l, x, own);
        const char *comma = i > 0 ? "," : "";
        bool ipv6 = strchr(address.host, ':') != NULL;
        bound = kafka_call_printf(call, "%s%s%s://%s", bound, comma, x->name, x->address);
        advertised = kafka_call_printf(call, ipv6 ? "%s%s%s://[%s]:%u" : "%s%s%s://%s:%u",
                                       advertised, comma, x->name, address.host, address.port);
        security = kafka_call_printf(call, "%s%s%s:%s", security, comma, x->name, x->security);
    }
    const struct topic_setting settings[LISTENER_SETTINGS] = {
        {"listeners", .initial = bound, .type = KAFKA_CONFIG_STRING},
        {"advertised.listeners", .initial = advertised, .type = KAFKA_CONFIG_STRING},
        {"listener.security.protocol.map", .initial = security, .type = KAFKA_CONFIG_STRING}};
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        add_entry(item, &settings[i], NULL);
    }
}

static void describe_broker_settings(struct admin_item *item, const char *name)
{
    struct kafka_call *call = item->call;
    const struct node_shared *node = call->lane->node;
    const char *id = kafka_call_printf(call, "%u", node->identity.node_id);
    if (strcmp(name, id) != 0) {
        admin_item_finish(item, KAFKA_E_INVALID_REQUEST,
                          "a broker describes only itself: send the request to that broker");
        return;
    }
    const char *partitions =
        kafka_call_printf(call, "%" PRIu64, call->lane->settings.kafka_partitions);
    const char *replicas = kafka_call_printf(call, "%u", admin_replicas_default(call->lane));
    const char *creates = call->lane->settings.kafka_auto_create ? "true" : "false";
    const struct map_node *own = cluster_map_node(call->lane->map, node->identity.node_id);
    const char *rack =
        own != NULL && own->zone[0] != '\0' ? kafka_call_strdup(call, own->zone) : NULL;
    const char *timeout =
        kafka_call_printf(call, "%" PRIu64, call->lane->settings.kafka_transaction_max_ms);
    const char *minutes = kafka_call_printf(
        call, "%" PRIu64, call->lane->settings.kafka_offsets_retention_ms / 60000);
    const struct topic_setting settings[] = {
        {"broker.id", .initial = id, .type = KAFKA_CONFIG_INT},
        {"broker.rack", .initial = rack, .type = KAFKA_CONFIG_STRING},
        /* Consoles enable their features by this version. */
        {"inter.broker.protocol.version", .initial = "3.9-IV0", .type = KAFKA_CONFIG_STRING},
        {"node.id", .initial = id, .type = KAFKA_CONFIG_INT},
        {"num.partitions", .initial = partitions, .type = KAFKA_CONFIG_INT},
        {"default.replication.factor", .initial = replicas, .type = KAFKA_CONFIG_INT},
        {"offsets.retention.minutes", .initial = minutes, .type = KAFKA_CONFIG_INT},
        {"transaction.max.timeout.ms", .initial = timeout, .type = KAFKA_CONFIG_INT},
        {"transaction.state.log.replication.factor", .initial = replicas, .type = KAFKA_CONFIG_INT},
        {"transactional.id.expiration.ms", .initial = "604800000", .type = KAFKA_CONFIG_INT},
        {"auto.create.topics.enable", .initial = creates, .type = KAFKA_CONFIG_BOOLEAN},
        {"delete.topic.enable", .initial = "true", .type = KAFKA_CONFIG_BOOLEAN}};
    reserve_entries(item, ARRAY_LEN(settings) + LISTENER_SETTINGS + TOPIC_SETTINGS);
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        add_entry(item, &settings[i], NULL);
    }
    if (kafka_call_may(call, "sluice:GetClusterStatus", KAFKA_ON_CLUSTER, "")) {
        add_listener_settings(item);
    }
    add_topic_settings(item, NULL);
    admin_item_finish(item, 0, NULL);
}

static void describe_resource(struct admin_item *item)
{
    const struct kafka_describe_configs_response_result *result = result_of(item);
    const char *name = result->resource_name;
    if (result->resource_type == KAFKA_RESOURCE_BROKER && name[0] == '\0') {
        admin_item_finish(item, 0, NULL); /* there are no dynamic defaults for all brokers */
    } else if (result->resource_type == KAFKA_RESOURCE_BROKER) {
        describe_broker_settings(item, name);
    } else if (result->resource_type != KAFKA_RESOURCE_TOPIC) {
        admin_item_finish(item, KAFKA_E_INVALID_REQUEST, "only topics and brokers have settings");
    } else if (kafka_topic_shows_internal(item->call, name)) {
        describe_internal_settings(item);
    } else {
        item->topic.name = name;
        admin_item_lookup(item, KAFKA_TOPIC_DESCRIBE, describe_topic_settings);
    }
}

static void report_descriptions(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    for (const struct admin_item *item = batch->items; item < batch->items + batch->n; item++) {
        result_of(item)->error_code = item->error;
        result_of(item)->error_message = item->message;
    }
}

void kafka_handle_describe_configs(struct kafka_call *call)
{
    const struct kafka_describe_configs_request *request = call->request;
    struct kafka_describe_configs_response *response = call->response;
    KAFKA_ARRAY(call, response, results, request->n_resources);
    for (int32_t i = 0; i < request->n_resources; i++) {
        response->results[i].resource_type = request->resources[i].resource_type;
        response->results[i].resource_name = request->resources[i].resource_name;
    }
    admin_batch_new(call, (size_t)request->n_resources);
    admin_batch_run(call, describe_resource, report_descriptions);
}

/* ---- ListConfigResources ---- */

/* Version 0 lists only subscriptions to client metrics, of which there are none. */
static bool lists_type(const struct kafka_call *call, int8_t type)
{
    const struct kafka_list_config_resources_request *request = call->request;
    size_t n = (size_t)request->n_resource_types;
    return call->version > 0 && (n == 0 || memchr(request->resource_types, type, n) != NULL);
}

static void add_resource(struct kafka_call *call, int8_t type, const char *name)
{
    struct kafka_list_config_resources_response *response = call->response;
    response->config_resources[response->n_config_resources++] =
        (struct kafka_list_config_resources_response_resource){name, type};
}

void kafka_handle_list_config_resources(struct kafka_call *call)
{
    struct kafka_list_config_resources_response *response = call->response;
    const struct cluster_map *map = call->lane->map;
    unsigned n_streams = lists_type(call, KAFKA_RESOURCE_TOPIC) ? map->n_streams : 0;
    unsigned n_nodes = lists_type(call, KAFKA_RESOURCE_BROKER) ? map->n_nodes : 0;
    KAFKA_ARRAY(call, response, config_resources, n_streams + n_nodes);
    response->n_config_resources = 0;
    for (unsigned i = 0; i < n_streams; i++) {
        if (kafka_topic_is_visible(call, cluster_map_at(map, i), KAFKA_TOPIC_DESCRIBE)) {
            add_resource(call, KAFKA_RESOURCE_TOPIC, cluster_map_at(map, i)->name);
        }
    }
    for (unsigned i = 0; i < n_nodes; i++) {
        if (kafka_node_takes_clients(call, &map->nodes[i])) {
            add_resource(call, KAFKA_RESOURCE_BROKER,
                         kafka_call_printf(call, "%u", map->nodes[i].id));
        }
    }
    kafka_call_respond(call);
}
