/* Metadata: the brokers, and the partitions of the topics that the caller may see. */
#include "server/kafka/admin/cluster.h"
#include "server/kafka/admin/create_topics.h"
#include "server/kafka/brokers.h"
#include "server/kafka/connection.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/warnings.h"
#include "server/lane/leader_hints.h"
#include "server/lane/stopped_shards.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/replica_count.h"

enum { AUTOMATIC_CREATIONS_MAX = 64 }; /* per request; clients request missing topics again */

/* ---- partitions ---- */

static bool is_broker(const struct kafka_call *call, int32_t node)
{
    const struct map_node *member = cluster_map_node(call->lane->map, (uint32_t)node);
    return kafka_node_is_reachable(call, member) && kafka_node_takes_clients(call, member);
}

static void add_replica(const struct lane *l, const struct map_shard *shard,
                        const struct map_replica *replica,
                        struct kafka_metadata_response_partition *out)
{
    const struct map_node *node = cluster_map_node(l->map, replica->node);
    int32_t id = (int32_t)replica->node;
    out->replica_nodes[out->n_replica_nodes++] = id;
    if (kafka_node_is_offline(l, node)) {
        out->offline_replicas[out->n_offline_replicas++] = id;
    } else if (kafka_replica_is_in_sync(l, shard, replica)) {
        out->isr_nodes[out->n_isr_nodes++] = id;
    }
}

/* Lists each node once. As in Kafka, the preferred leader comes first. */
static void add_replicas(const struct lane *l, const struct map_shard *shard,
                         struct kafka_metadata_response_partition *out)
{
    const struct map_replica *preferred = cluster_map_replica(shard, shard->preferred_leader);
    uint32_t leader = (uint32_t)out->leader_id;
    out->n_replica_nodes = out->n_isr_nodes = out->n_offline_replicas = 0;
    if (preferred != NULL && kafka_replica_is_listed(l, shard, leader, preferred)) {
        add_replica(l, shard, preferred, out);
    }
    for (unsigned i = 0; i < shard->n_replicas; i++) {
        const struct map_replica *replica = &shard->replicas[i];
        if (replica != preferred && kafka_replica_is_listed(l, shard, leader, replica)) {
            add_replica(l, shard, replica, out);
        }
    }
}

/* Any broker can serve any partition, but the shard's leader or a replica saves a hop. */
static int32_t choose_broker(const struct kafka_call *call, const struct map_shard *shard,
                             const struct kafka_metadata_response_partition *partition)
{
    struct kafka_metadata_response *response = call->response;
    const struct map_node *remote = shard != NULL ? kafka_find_remote_broker(call, shard) : NULL;
    if (remote != NULL) {
        admin_add_broker(call, response, remote);
        return (int32_t)remote->id;
    }
    if (lane_shard_is_stopped(call->lane, shard)) {
        return -1;
    }
    int32_t node = shard != NULL ? (int32_t)lane_shard_leader(call->lane, shard) : -1;
    for (int32_t i = 0; !is_broker(call, node); i++) {
        if (i == partition->n_isr_nodes) {
            int32_t own = (int32_t)call->lane->node->identity.node_id;
            return is_broker(call, own) ? own : response->controller_id;
        }
        node = partition->isr_nodes[i];
    }
    return node;
}

/* Tools take the replication factor from every partition, so one without a shard lists as many
 * nodes as the others. */
static void add_stand_ins(const struct lane *l, uint32_t replicas,
                          struct kafka_metadata_response_partition *out)
{
    add_replica(l, NULL, &(struct map_replica){.node = (uint32_t)out->leader_id}, out);
    for (unsigned i = 0; i < l->map->n_nodes && out->n_replica_nodes < (int32_t)replicas; i++) {
        const struct map_node *node = &l->map->nodes[i];
        if (node->state != NODE_REMOVED && (int32_t)node->id != out->leader_id) {
            add_replica(l, NULL, &(struct map_replica){.node = node->id}, out);
        }
    }
}

/* `shard` is NULL for an idle partition whose shards have all expired. */
static void describe_partition(struct kafka_call *call, unsigned number, uint32_t replicas,
                               const struct map_shard *shard,
                               struct kafka_metadata_response_partition *out)
{
    size_t capacity = max_u64(shard != NULL ? shard->n_replicas : replicas, 1);
    out->partition_index = (int32_t)number;
    out->replica_nodes = kafka_call_alloc(call, 3 * capacity * sizeof(int32_t));
    out->isr_nodes = out->replica_nodes + capacity;
    out->offline_replicas = out->isr_nodes + capacity;
    if (shard != NULL) {
        add_replicas(call->lane, shard, out);
    }
    out->leader_id = choose_broker(call, shard, out);
    if (out->leader_id < 0) {
        out->error_code = KAFKA_E_LEADER_NOT_AVAILABLE;
    } else if (shard == NULL) {
        add_stand_ins(call->lane, replicas, out);
    } else if (shard->stream->spare_replica) {
        add_replicas(call->lane, shard, out); /* again, so that the leader is among them */
    }
}

/* ---- topics ---- */

static int32_t topic_operations(const struct kafka_call *call, const struct map_stream *s)
{
    static const struct {
        const char *action;
        int32_t bit;
    } actions[] = {{"kinesis:CreateStream", KAFKA_MAY_CREATE},
                   {"kinesis:DeleteStream", KAFKA_MAY_DELETE},
                   {"kinesis:UpdateShardCount", KAFKA_MAY_ALTER},
                   {"sluice:UpdateTopicSettings", KAFKA_MAY_ALTER_CONFIGS}};
    int32_t bits = KAFKA_MAY_DESCRIBE;
    bits |= kafka_topic_is_visible(call, s, KAFKA_TOPIC_CONFIGS) ? KAFKA_MAY_DESCRIBE_CONFIGS : 0;
    bits |= kafka_topic_is_visible(call, s, KAFKA_TOPIC_READ) ? KAFKA_MAY_READ : 0;
    bits |= kafka_topic_is_visible(call, s, KAFKA_TOPIC_WRITE) ? KAFKA_MAY_WRITE : 0;
    for (size_t i = 0; i < ARRAY_LEN(actions); i++) {
        if (kafka_call_may(call, actions[i].action, KAFKA_ON_TOPIC, s->name)) {
            bits |= actions[i].bit;
        }
    }
    return bits;
}

static void describe_stream(struct kafka_call *call, const struct map_stream *s,
                            struct kafka_metadata_response_topic *out)
{
    const struct kafka_metadata_request *request = call->request;
    out->name = s->name;
    memcpy(out->topic_id, s->id, sizeof out->topic_id);
    KAFKA_ARRAY(call, out, partitions, s->n_partitions);
    for (unsigned i = 0; i < s->n_partitions; i++) {
        describe_partition(call, i, replica_count_without_spare(s, s->replicas),
                           map_partition_last(&s->partitions[i]), &out->partitions[i]);
    }
    if (request->include_topic_authorized_operations) {
        out->topic_authorized_operations = topic_operations(call, s);
    }
}

/* Partition N of the internal topic stands for the hidden stream "@kafka:N", which is created with
 * its first group. */
static void describe_internal_topic(struct kafka_call *call,
                                    struct kafka_metadata_response_topic *out)
{
    out->name = KAFKA_INTERNAL_TOPIC;
    out->is_internal = true;
    KAFKA_ARRAY(call, out, partitions, KAFKA_GROUP_STREAMS);
    for (unsigned i = 0; i < KAFKA_GROUP_STREAMS; i++) {
        const struct map_stream *s = kafka_group_stream(call->lane->map, call->account, i);
        describe_partition(call, i, admin_replicas_default(call->lane),
                           s != NULL ? cluster_map_shard(s, 0) : NULL, &out->partitions[i]);
    }
}

static void describe_brokers(struct kafka_call *call)
{
    const struct kafka_metadata_request *request = call->request;
    admin_describe_brokers(call, request->include_cluster_authorized_operations, call->response);
    kafka_dismiss_if_withdrawn(call);
}

static void describe_all_topics(struct kafka_call *call)
{
    struct kafka_metadata_response *response = call->response;
    const struct cluster_map *map = call->lane->map;
    describe_brokers(call);
    KAFKA_ARRAY(call, response, topics, map->n_streams + 1);
    int32_t n = 0;
    for (unsigned i = 0; i < map->n_streams && !kafka_call_is_full(call); i++) {
        if (kafka_topic_is_visible(call, cluster_map_at(map, i), KAFKA_TOPIC_DESCRIBE)) {
            describe_stream(call, cluster_map_at(map, i), &response->topics[n++]);
        }
    }
    if (kafka_topic_shows_internal(call, KAFKA_INTERNAL_TOPIC)) {
        describe_internal_topic(call, &response->topics[n++]);
    }
    response->n_topics = n;
}

static void describe_requested_topic(struct kafka_call *call, struct kafka_topic *topic,
                                     struct kafka_metadata_response_topic *out)
{
    out->name = topic->name;
    if (topic->name == NULL) {
        memcpy(out->topic_id, topic->id, sizeof out->topic_id);
    }
    if (kafka_topic_shows_internal(call, topic->name)) {
        describe_internal_topic(call, out);
    } else if (topic->error != 0) {
        out->error_code = topic->error;
    } else {
        describe_stream(call, topic->stream, out);
    }
}

/* ---- the request ---- */

/* Orders topics by name, and equal ones by their position. */
static int compare_topics(const void *a, const void *b)
{
    const struct kafka_metadata_response_topic *const *x = a, *const *y = b;
    int order = strcmp((*x)->name, (*y)->name);
    return order != 0 ? order : (*x > *y) - (*x < *y);
}

/* Keeps the first topic of each name, as Kafka does. */
static void remove_repeated_topics(struct kafka_call *call)
{
    struct kafka_metadata_response *response = call->response;
    size_t n = (size_t)response->n_topics, n_named = 0;
    struct kafka_metadata_response_topic **named = kafka_call_alloc(call, n * sizeof(void *));
    bool *repeated = kafka_call_alloc(call, n * sizeof *repeated);
    for (size_t i = 0; i < n; i++) {
        if (response->topics[i].name != NULL) {
            named[n_named++] = &response->topics[i];
        }
    }
    qsort(named, n_named, sizeof(void *), compare_topics);
    for (size_t i = 1; i < n_named; i++) {
        repeated[named[i] - response->topics] = strcmp(named[i - 1]->name, named[i]->name) == 0;
    }
    response->n_topics = 0;
    for (size_t i = 0; i < n; i++) {
        if (!repeated[i]) {
            response->topics[response->n_topics++] = response->topics[i];
        }
    }
}

/* A topic that is refused for good stays unknown. After any other outcome it may exist.
 *
 * Kafka reports a topic as unknown in the response that creates it, and a client that checks its
 * own deletion relies on that. Other clients get the new topic at once, which saves a retry. */
static void note_creation(const struct admin_item *item)
{
    struct kafka_topic *topic = item->state;
    if (item->error == KAFKA_E_INVALID_TOPIC_EXCEPTION) {
        topic->error = item->error;
    } else if (item->error == KAFKA_E_POLICY_VIOLATION) {
        kafka_warn_if_quota(item->call->connection, topic->name, item->reason, item->message);
    } else if ((item->error == 0 && !item->call->connection->deleted_topic) ||
               item->error == KAFKA_E_TOPIC_ALREADY_EXISTS ||
               item->error == KAFKA_E_REQUEST_TIMED_OUT) {
        topic->error = 0;
    }
}

static void describe_requested_topics(struct kafka_call *call)
{
    const struct kafka_metadata_request *request = call->request;
    struct kafka_metadata_response *response = call->response;
    const struct admin_batch *creations = call->state;
    struct kafka_topic *topics = creations->state;
    for (size_t i = 0; i < creations->n; i++) {
        note_creation(&creations->items[i]);
    }
    describe_brokers(call);
    KAFKA_ARRAY(call, response, topics, request->n_topics);
    for (int32_t i = 0; i < request->n_topics && !kafka_call_is_full(call); i++) {
        if (creations->n > 0 && topics[i].error == 0) {
            kafka_topic_find(call, &topics[i], KAFKA_TOPIC_DESCRIBE); /* the map has changed */
        }
        describe_requested_topic(call, &topics[i], &response->topics[i]);
    }
    remove_repeated_topics(call);
}

static void create_missing_topics(struct kafka_call *call, void *user)
{
    const struct kafka_metadata_request *request = call->request;
    struct kafka_topic *topics = user, *missing[AUTOMATIC_CREATIONS_MAX];
    bool enabled = request->allow_auto_topic_creation && call->lane->settings.kafka_auto_create &&
                   !call->lane->withdrawn;
    size_t n = 0;
    for (int32_t i = 0; enabled && i < request->n_topics && n < ARRAY_LEN(missing); i++) {
        if (topics[i].error == KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION &&
            kafka_call_may(call, "kinesis:CreateStream", KAFKA_ON_TOPIC, topics[i].name)) {
            missing[n++] = &topics[i];
        }
    }
    struct admin_batch *creations = admin_batch_new(call, n);
    creations->state = topics;
    for (size_t i = 0; i < n; i++) {
        creations->items[i].topic.name = missing[i]->name;
        creations->items[i].state = missing[i];
    }
    admin_batch_run(call, admin_create_default_topic, describe_requested_topics);
}

void kafka_handle_metadata(struct kafka_call *call)
{
    static const uint8_t no_id[16];
    const struct kafka_metadata_request *request = call->request;
    if (request->n_topics < 0 || (request->n_topics == 0 && call->version == 0)) {
        describe_all_topics(call);
        kafka_call_respond(call);
        return;
    }
    size_t n = (size_t)request->n_topics;
    struct kafka_topic *topics = kafka_call_alloc(call, n * sizeof *topics);
    for (size_t i = 0; i < n; i++) {
        /* The Java client sends an empty name with an id. */
        bool by_id = memcmp(request->topics[i].topic_id, no_id, sizeof no_id) != 0;
        topics[i].name = by_id ? NULL : request->topics[i].name;
        memcpy(topics[i].id, request->topics[i].topic_id, sizeof topics[i].id);
        topics[i].fresh = call->lane->withdrawn;
    }
    kafka_topics_lookup(call, topics, n, KAFKA_TOPIC_DESCRIBE, create_missing_topics, topics);
}
