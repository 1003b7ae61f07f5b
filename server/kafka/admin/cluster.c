/* See cluster.h. Also handles DescribeCluster. */
#include "server/kafka/admin/cluster.h"

#include "proto/base64.h"
#include "server/kafka/brokers.h"
#include "server/kafka/handlers.h"
#include "server/state/controller_entry.h"

enum { ENDPOINTS_OF_BROKERS = 1, ENDPOINTS_OF_CONTROLLERS = 2 };

/* Kafka writes its ids in URL-safe base64, without padding. */
static const char *format_cluster_id(struct kafka_call *call)
{
    const struct cluster_map *map = call->lane->map;
    char *id = kafka_call_alloc(call, base64_encoded_size(sizeof map->cluster_id) + 1);
    base64_encode(id, map->cluster_id, sizeof map->cluster_id);
    id[strcspn(id, "=")] = '\0';
    for (char *c = strpbrk(id, "+/"); c != NULL; c = strpbrk(c, "+/")) {
        *c = *c == '+' ? '-' : '_';
    }
    return id;
}

static int32_t cluster_operations(const struct kafka_call *call)
{
    bool creates = kafka_call_may(call, "kinesis:CreateStream", KAFKA_ON_ACCOUNT, "");
    bool describes = kafka_call_may(call, "sluice:GetClusterStatus", KAFKA_ON_CLUSTER, "");
    return KAFKA_MAY_DESCRIBE_CONFIGS | KAFKA_MAY_IDEMPOTENT_WRITE |
           (creates ? KAFKA_MAY_CREATE : 0) | (describes ? KAFKA_MAY_DESCRIBE : 0);
}

void admin_add_broker(const struct kafka_call *call, struct kafka_metadata_response *response,
                      const struct map_node *node)
{
    for (int32_t i = 0; i < response->n_brokers; i++) {
        if (response->brokers[i].node_id == (int32_t)node->id) {
            return;
        }
    }
    const struct kafka_address address = kafka_node_address(call, node);
    response->brokers[response->n_brokers++] =
        (struct kafka_metadata_response_broker){.node_id = (int32_t)node->id,
                                                .host = address.host,
                                                .port = address.port,
                                                .rack = node->zone[0] != '\0' ? node->zone : NULL};
}

void admin_describe_brokers(struct kafka_call *call, bool with_operations,
                            struct kafka_metadata_response *response)
{
    const struct cluster_map *map = call->lane->map;
    KAFKA_ARRAY(call, response, brokers, map->n_nodes);
    response->n_brokers = 0;
    response->controller_id = -1;
    for (const struct map_node *node = map->nodes; node < map->nodes + map->n_nodes; node++) {
        bool is_self = node->id == call->lane->node->identity.node_id;
        if (!kafka_node_takes_clients(call, node)) {
            continue;
        }
        admin_add_broker(call, response, node);
        /* Every broker forwards to the controller, and this one is known to be running. */
        if (is_self || response->controller_id < 0) {
            response->controller_id = (int32_t)node->id;
        }
    }
    const struct map_node *remote = kafka_find_remote_broker(call, NULL);
    if (remote != NULL) {
        admin_add_broker(call, response, remote);
        response->controller_id = (int32_t)remote->id;
    }
    response->cluster_id = format_cluster_id(call);
    if (with_operations) {
        response->cluster_authorized_operations = cluster_operations(call);
    }
}

uint32_t admin_replicas_max(const struct lane *l)
{
    uint32_t nodes = 0;
    for (unsigned i = 0; i < l->map->n_nodes; i++) {
        nodes += l->map->nodes[i].state == NODE_ALIVE || l->map->nodes[i].state == NODE_DEAD;
    }
    return (uint32_t)min_u64(nodes, STREAM_REPLICAS_MAX);
}

uint32_t admin_replicas_default(const struct lane *l)
{
    return (uint32_t)min_u64(l->settings.replicas, admin_replicas_max(l));
}

void kafka_handle_describe_cluster(struct kafka_call *call)
{
    const struct kafka_describe_cluster_request *request = call->request;
    struct kafka_describe_cluster_response *response = call->response;
    if (request->endpoint_type != ENDPOINTS_OF_BROKERS) {
        response->error_code = request->endpoint_type == ENDPOINTS_OF_CONTROLLERS
                                   ? KAFKA_E_MISMATCHED_ENDPOINT_TYPE
                                   : KAFKA_E_UNSUPPORTED_ENDPOINT_TYPE;
        response->error_message = "this endpoint is a broker: use it as a bootstrap server";
        kafka_call_respond(call);
        return;
    }
    struct kafka_metadata_response cluster;
    kafka_init(&kafka_metadata_response_type, &cluster);
    admin_describe_brokers(call, request->include_cluster_authorized_operations, &cluster);
    response->cluster_id = cluster.cluster_id;
    response->controller_id = cluster.controller_id;
    response->cluster_authorized_operations = cluster.cluster_authorized_operations;
    KAFKA_ARRAY(call, response, brokers, cluster.n_brokers);
    for (int32_t i = 0; i < cluster.n_brokers; i++) {
        const struct kafka_metadata_response_broker *b = &cluster.brokers[i];
        response->brokers[i] = (struct kafka_describe_cluster_response_broker){
            .broker_id = b->node_id, .host = b->host, .port = b->port, .rack = b->rack};
    }
    kafka_call_respond(call);
}
