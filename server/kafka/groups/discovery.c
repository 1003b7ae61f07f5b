/* FindCoordinator and ListGroups. Every node relays requests for every group, so a group's broker
 * is only the one that saves a hop. */
#include "server/kafka/groups/discovery.h"

#include "server/kafka/brokers.h"
#include "server/kafka/groups/authorize.h"
#include "server/kafka/groups/relay.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/transaction_access.h"
#include "server/lane/leader_hints.h"
#include "server/lane/stopped_shards.h"
#include "server/shard/transaction_steps.h"

enum { KEY_GROUP = 0, KEY_TRANSACTION = 1, FIND_LISTS_KEYS_VERSION = 4 };

/* Returns the stream's leader, or NULL if the stream is missing or its leader is not a broker. */
static const struct map_node *find_leading_broker(const struct kafka_call *call,
                                                  const struct map_stream *s)
{
    const struct lane *l = call->lane;
    if (s == NULL || s->n_shards == 0) {
        return NULL;
    }
    const struct map_node *node = cluster_map_node(l->map, lane_shard_leader(l, s->shards));
    return kafka_node_is_broker(call, node) ? node : NULL;
}

/* ---- FindCoordinator ---- */

/* Returns the broker for the groups of a stream, which may not exist yet, or NULL. */
static const struct map_node *choose_coordinator(const struct kafka_call *call,
                                                 const struct map_stream *s)
{
    const struct lane *l = call->lane;
    const struct map_node *own = cluster_map_node(l->map, l->node->identity.node_id);
    const struct map_shard *shard = s != NULL && s->n_shards > 0 ? s->shards : NULL;
    const struct map_node *node = kafka_find_remote_broker(call, shard);
    if (node == NULL && lane_shard_is_stopped(l, shard)) {
        return NULL;
    }
    const struct map_node *leader = find_leading_broker(call, s);
    node = node == NULL && kafka_node_is_reachable(call, leader) ? leader : node;
    node = node == NULL && kafka_node_is_broker(call, own) ? own : node;
    return node == own && kafka_find_substitute(call) != NULL ? kafka_find_substitute(call) : node;
}

static int16_t check_key(struct kafka_call *call,
                         struct kafka_find_coordinator_response_coordinator *out)
{
    const struct kafka_find_coordinator_request *q = call->request;
    const struct kafka_group_caller caller = {call->lane, call->caller, call->account};
    if (q->key_type == KEY_TRANSACTION) {
        return kafka_transaction_check_access(call, KAFKA_TRANSACTION_DESCRIBE, out->key,
                                              &out->error_message);
    }
    if (q->key_type != KEY_GROUP) {
        out->error_message = "Sluice has coordinators only for consumer groups and transactions";
        return KAFKA_E_INVALID_REQUEST;
    }
    if (strlen(out->key) > KAFKA_GROUP_NAME_MAX) {
        out->error_message = "a group's name must have at most 400 bytes";
        return KAFKA_E_INVALID_GROUP_ID;
    }
    if (!kafka_group_allows(&caller, KAFKA_GROUP_FIND, out->key)) {
        out->error_message = "the caller needs sluice:UseApplication on the group";
        return KAFKA_E_GROUP_AUTHORIZATION_FAILED;
    }
    return 0;
}

static const struct map_stream *find_key_stream(const struct kafka_call *call, const char *key)
{
    const struct kafka_find_coordinator_request *q = call->request;
    if (q->key_type == KEY_GROUP) {
        return kafka_group_stream(call->lane->map, call->account, kafka_group_slot(key));
    }
    const struct internal_name name = transaction_stream_name(transaction_slot(key));
    return cluster_map_stream(call->lane->map, call->account, name.text);
}

static int16_t find_coordinator(struct kafka_call *call,
                                struct kafka_find_coordinator_response_coordinator *out)
{
    int16_t error = check_key(call, out);
    if (error != 0) {
        return error;
    }
    const struct map_node *node = choose_coordinator(call, find_key_stream(call, out->key));
    if (node == NULL) {
        return KAFKA_E_COORDINATOR_NOT_AVAILABLE;
    }
    out->node_id = (int32_t)node->id;
    const struct kafka_address address = kafka_node_address(call, node);
    out->host = address.host;
    out->port = address.port;
    return 0;
}

void kafka_handle_find_coordinator(struct kafka_call *call)
{
    const struct kafka_find_coordinator_request *q = call->request;
    struct kafka_find_coordinator_response *r = call->response;
    bool lists_keys = call->version >= FIND_LISTS_KEYS_VERSION;
    KAFKA_ARRAY(call, r, coordinators, lists_keys ? q->n_coordinator_keys : 1);
    for (int32_t i = 0; i < r->n_coordinators; i++) {
        struct kafka_find_coordinator_response_coordinator *out = &r->coordinators[i];
        out->key = lists_keys ? q->coordinator_keys[i] : q->key;
        out->node_id = out->port = -1;
        out->error_message = NULL;
        out->error_code = find_coordinator(call, out);
    }
    if (!lists_keys) {
        r->error_code = r->coordinators->error_code;
        r->error_message = r->coordinators->error_message;
        r->node_id = r->coordinators->node_id;
        r->host = r->coordinators->host;
        r->port = r->coordinators->port;
    }
    kafka_call_respond(call);
}

/* ---- ListGroups, which clients send to every broker ---- */

/* The broker that lists a slot does not depend on the coordinator. Otherwise a move between the
 * client's requests, or brokers that disagree about the leader, would omit or repeat its groups. */
bool kafka_broker_lists_slot(const struct kafka_call *call, unsigned slot)
{
    const struct lane *l = call->lane;
    const struct map_node *node = NULL;
    for (unsigned i = 0; node == NULL && i < l->map->n_nodes; i++) {
        node = &l->map->nodes[(slot + i) % l->map->n_nodes];
        node = kafka_node_is_broker(call, node) ? node : NULL;
    }
    return node == NULL || node->id == l->node->identity.node_id;
}

static bool lists_slot(struct kafka_call *call, int32_t slot, void *request)
{
    (void)request;
    const struct kafka_list_groups_response *r = call->response;
    return r->error_code == 0 && kafka_broker_lists_slot(call, (unsigned)slot) &&
           kafka_group_stream(call->lane->map, call->account, (unsigned)slot) != NULL;
}

static void merge_listed(struct kafka_call *call, int32_t slot, void *response)
{
    (void)slot;
    struct kafka_list_groups_response *r = call->response, *part = response, before = *r;
    r->error_code = part->error_code;
    KAFKA_ARRAY(call, r, groups, r->error_code == 0 ? before.n_groups + part->n_groups : 0);
    for (int32_t i = 0; i < r->n_groups; i++) {
        r->groups[i] = i < before.n_groups ? before.groups[i] : part->groups[i - before.n_groups];
    }
}

void kafka_handle_list_groups(struct kafka_call *call)
{
    kafka_relay_start(call, (struct kafka_relay_plan){.n_parts = KAFKA_GROUP_STREAMS,
                                                      .version = call->version,
                                                      .split = lists_slot,
                                                      .merge = merge_listed});
}
