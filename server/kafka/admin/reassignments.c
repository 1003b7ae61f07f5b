/* AlterPartitionReassignments and ListPartitionReassignments. A reassignment changes the stream's
 * replica count, and the controller then adds or removes replicas. */
#include "server/kafka/admin/assignment.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/admin/selection.h"
#include "server/kafka/handlers.h"
#include "server/state/controller_entry.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/replica_count.h"
#include "sluice.pb-c.h"

/* ---- the replicas that a partition gains and loses ---- */

enum { CHANGE_NODES_MAX = 2 * REPLICAS_MAX };

struct node_list {
    int32_t ids[CHANGE_NODES_MAX];
    int32_t n;
};

struct replica_change {
    struct node_list staying, adding, removing;
};

static void append_node(struct node_list *list, uint32_t node)
{
    sluice_assert(list->n < CHANGE_NODES_MAX);
    list->ids[list->n++] = (int32_t)node;
}

/* A stream also waits for the replicas that it wants on nodes that are down. */
static int32_t target_count(const struct cluster_map *map, const struct map_stream *s)
{
    uint64_t count = max_u64(s->replicas, min_u64(s->wanted_replicas, replica_count_nodes(map)));
    return (int32_t)replica_count_without_spare(s, (uint32_t)count);
}

/* The controller changes a few shards at a time. For the others it has not chosen nodes yet, so
 * possible ones are listed: clients take empty lists for a finished change. */
static void anticipate_change(const struct cluster_map *map, const struct map_shard *shard,
                              struct replica_change *x)
{
    int32_t target = target_count(map, shard->stream);
    for (const struct map_node *node = map->nodes; node < map->nodes + map->n_nodes; node++) {
        if (x->staying.n + x->adding.n < target && cluster_map_replica(shard, node->id) == NULL &&
            (node->state == NODE_ALIVE || node->state == NODE_DEAD)) {
            append_node(&x->adding, node->id);
        }
    }
    while (x->staying.n > 0 && x->staying.n + x->adding.n > target) {
        append_node(&x->removing, (uint32_t)x->staying.ids[--x->staying.n]);
    }
}

/* Describes the shard whose replicas Metadata lists. Returns false if they are not changing. */
static bool find_change(const struct cluster_map *map, const struct map_partition *p,
                        struct replica_change *x)
{
    const struct map_shard *shard = map_partition_last(p);
    *x = (struct replica_change){0};
    if (shard == NULL ||
        (shard->stream->spare_replica && replica_count_settled(shard) >= REPLICAS_WITHOUT_SPARE)) {
        return false;
    }
    for (const struct map_replica *r = shard->replicas; r < shard->replicas + shard->n_replicas;
         r++) {
        if (r == cluster_map_replica(shard, r->node)) {
            append_node(r->leaving ? &x->removing : r->joining ? &x->adding : &x->staying, r->node);
        }
    }
    if (shard->stream->spare_replica && x->staying.n + x->adding.n > REPLICAS_WITHOUT_SPARE) {
        x->adding.n = REPLICAS_WITHOUT_SPARE - x->staying.n;
    }
    anticipate_change(map, shard, x);
    return x->adding.n + x->removing.n > 0;
}

/* ---- AlterPartitionReassignments ---- */

static const struct kafka_alter_partition_reassignments_request_reassignable_topic *
requested_topic(const struct admin_item *item)
{
    const struct kafka_alter_partition_reassignments_request *request = item->call->request;
    return &request->topics[item->index];
}

static int16_t refuse_cancellation(const struct cluster_map *map, const struct map_partition *p,
                                   char err[ERR_MAX])
{
    struct replica_change change;
    if (!find_change(map, p, &change)) {
        err_set(err, "no reassignment is in progress");
        return KAFKA_E_NO_REASSIGNMENT_IN_PROGRESS;
    }
    err_set(err, "cannot cancel a reassignment: request the previous number of replicas instead");
    return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
}

/* Returns true if the partition's replicas are settled, and one of `nodes` has none. */
static bool is_move(const struct cluster_map *map, const struct map_partition *p,
                    const int32_t *nodes, int32_t n)
{
    const struct map_shard *shard = map_partition_last(p);
    struct replica_change change;
    bool differs = false;
    for (int32_t i = 0; shard != NULL && i < n; i++) {
        differs = differs || cluster_map_replica(shard, (uint32_t)nodes[i]) == NULL;
    }
    return differs && !find_change(map, p, &change);
}

static int16_t
check_partition(const struct cluster_map *map, const struct map_stream *s,
                const struct kafka_alter_partition_reassignments_request_reassignable *wanted,
                int32_t count, char err[ERR_MAX])
{
    const struct map_partition *p = map_partition(s, wanted->partition_index);
    if (p == NULL) {
        err_set(err, "the topic has no partition %d", wanted->partition_index);
        return KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    }
    if (wanted->n_replicas < 0) {
        return refuse_cancellation(map, p, err);
    }
    int16_t error = admin_check_assignment(map, wanted->replicas, wanted->n_replicas, count, err);
    if (error == 0 && count == target_count(map, s) && is_move(map, p, wanted->replicas, count)) {
        err_set(err, "replicas are placed automatically, so only their number can be changed: to "
                     "empty a node, run 'sluice node drain'");
        return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
    }
    return error;
}

/* Returns 0, or a KAFKA_E_ code with a message. */
static int16_t check_reassignment(const struct admin_item *item, int32_t count, char err[ERR_MAX])
{
    const struct kafka_alter_partition_reassignments_request *request = item->call->request;
    const struct kafka_alter_partition_reassignments_request_reassignable_topic *t =
        requested_topic(item);
    const struct cluster_map *map = item->call->lane->map;
    const struct map_stream *s = item->topic.stream;
    bool *named = kafka_call_alloc(item->call, s->n_partitions * sizeof *named);
    unsigned n_named = 0;
    for (int32_t i = 0; i < t->n_partitions; i++) {
        int16_t error = check_partition(map, s, &t->partitions[i], count, err);
        if (error != 0) {
            return error;
        }
        n_named += !named[t->partitions[i].partition_index];
        named[t->partitions[i].partition_index] = true;
    }
    if (count != target_count(map, s) && !request->allow_replication_factor_change) {
        err_set(err, "the request would change the replication factor, but does not allow that");
        return KAFKA_E_INVALID_REPLICATION_FACTOR;
    }
    if (count != target_count(map, s) && n_named < s->n_partitions) {
        err_set(err, "the replication factor applies to the whole topic: name all %u partitions",
                s->n_partitions);
        return KAFKA_E_INVALID_REPLICA_ASSIGNMENT;
    }
    return 0;
}

static void reassign_resolved_topic(struct admin_item *item)
{
    int32_t count = requested_topic(item)->partitions[0].n_replicas;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.account = (char *)item->call->account;
    m.name = (char *)item->topic.name;
    m.stream_id = (ProtobufCBinaryData){sizeof item->topic.id, item->topic.id};
    m.replicas = count > 0 ? (uint32_t)count : item->topic.stream->replicas;
    m.spare_replica = count == REPLICAS_WITHOUT_SPARE &&
                      item->call->lane->map->level >= FEATURE_LEVEL_SPARE_REPLICA;
    if (!admin_item_authorize(item, FRAME_STREAM_UPDATE, &m.base)) {
        return;
    }
    char err[ERR_MAX];
    int16_t error = check_reassignment(item, count, err);
    if (error != 0 || count == target_count(item->call->lane->map, item->topic.stream)) {
        admin_item_finish(item, error, error != 0 ? err : NULL);
    } else {
        kafka_call_control(item->call, FRAME_STREAM_UPDATE, &m.base, admin_item_control_done, item);
    }
}

static void reassign_topic(struct admin_item *item)
{
    if (requested_topic(item)->n_partitions == 0) {
        admin_item_finish(item, 0, NULL);
        return;
    }
    item->topic.fresh = true;
    admin_item_lookup(item, KAFKA_TOPIC_DESCRIBE, reassign_resolved_topic);
}

static void report_reassignments(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    struct kafka_alter_partition_reassignments_response *response = call->response;
    KAFKA_ARRAY(call, response, responses, batch->n);
    for (const struct admin_item *item = batch->items; item < batch->items + batch->n; item++) {
        struct kafka_alter_partition_reassignments_response_reassignable_topic *out =
            &response->responses[item->index];
        out->name = item->topic.name;
        KAFKA_ARRAY(call, out, partitions, requested_topic(item)->n_partitions);
        for (int32_t i = 0; i < out->n_partitions; i++) {
            out->partitions[i] = (struct kafka_alter_partition_reassignments_response_reassignable){
                requested_topic(item)->partitions[i].partition_index, item->error, item->message};
        }
    }
}

void kafka_handle_alter_partition_reassignments(struct kafka_call *call)
{
    const struct kafka_alter_partition_reassignments_request *request = call->request;
    struct kafka_alter_partition_reassignments_response *response = call->response;
    struct admin_batch *batch = admin_batch_new(call, (size_t)request->n_topics);
    response->allow_replication_factor_change = request->allow_replication_factor_change;
    response->error_message = NULL;
    for (size_t i = 0; i < batch->n; i++) {
        batch->items[i].topic.name = request->topics[i].name;
    }
    admin_batch_refuse_duplicates(call);
    admin_batch_run(call, reassign_topic, report_reassignments);
}

/* ---- ListPartitionReassignments ---- */

static int32_t *copy_nodes(int32_t *out, const struct node_list *list)
{
    return mempcpy(out, list->ids, (size_t)list->n * sizeof *out);
}

static void
describe_change(struct kafka_call *call, const struct replica_change *x,
                struct kafka_list_partition_reassignments_response_ongoing_reassignment *out)
{
    out->n_adding_replicas = x->adding.n;
    out->n_removing_replicas = x->removing.n;
    out->n_replicas = x->staying.n + x->adding.n + x->removing.n;
    out->replicas = kafka_call_alloc(call, (size_t)out->n_replicas * sizeof(int32_t));
    out->adding_replicas = copy_nodes(out->replicas, &x->staying);
    out->removing_replicas = copy_nodes(out->adding_replicas, &x->adding);
    copy_nodes(out->removing_replicas, &x->removing);
}

static void list_topic_changes(const struct admin_selection *selection, const struct map_stream *s)
{
    struct kafka_call *call = selection->call;
    struct kafka_list_partition_reassignments_response *response = call->response;
    struct kafka_list_partition_reassignments_response_ongoing_topic_reassignment *out =
        &response->topics[response->n_topics];
    int32_t n = 0;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        struct replica_change change;
        if (!admin_selection_has(selection, s, i) ||
            !find_change(call->lane->map, &s->partitions[i], &change)) {
            continue;
        }
        if (n == 0) {
            KAFKA_ARRAY(call, out, partitions, s->n_partitions - i);
            out->name = s->name;
            response->n_topics++;
        }
        out->partitions[n].partition_index = (int32_t)i;
        describe_change(call, &change, &out->partitions[n]);
        out->n_partitions = ++n;
    }
}

void kafka_handle_list_partition_reassignments(struct kafka_call *call)
{
    const struct kafka_list_partition_reassignments_request *request = call->request;
    struct kafka_list_partition_reassignments_response *response = call->response;
    const struct cluster_map *map = call->lane->map;
    struct admin_selection selection = admin_selection_make(call, request->n_topics);
    for (int32_t i = 0; i < request->n_topics; i++) {
        const struct kafka_list_partition_reassignments_request_topics *t = &request->topics[i];
        admin_selection_add(&selection, t->name, t->partition_indexes, t->n_partition_indexes);
    }
    response->error_message = NULL;
    KAFKA_ARRAY(call, response, topics, map->n_streams);
    response->n_topics = 0;
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (admin_selection_has_topic(&selection, s) &&
            kafka_topic_is_visible(call, s, KAFKA_TOPIC_DESCRIBE)) {
            list_topic_changes(&selection, s);
        }
    }
    kafka_call_respond(call);
}
