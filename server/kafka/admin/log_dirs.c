/* DescribeLogDirs: the bytes that this node stores of each partition that the caller may read. */
#include "server/front/front.h"
#include "server/kafka/admin/batch.h"
#include "server/kafka/admin/selection.h"
#include "server/kafka/handlers.h"
#include "server/state/map/map_partitions.h"
#include "sluice.pb-c.h"

/* One local replica, whose size is added to that of its partition. */
struct measured_replica {
    uint8_t stream_id[16];
    uint32_t shard;
    struct kafka_describe_log_dirs_response_partition *partition;
};

struct log_dir_survey {
    struct kafka_call *call;
    struct kafka_describe_log_dirs_response_result *directory;
    struct measured_replica *replicas;
    size_t n_replicas;
};

/* Returns false if this node has no shard of the partition. */
static bool survey_partition(struct log_dir_survey *survey, const struct map_partition *p,
                             struct kafka_describe_log_dirs_response_partition *out)
{
    size_t before = survey->n_replicas;
    for (unsigned i = 0; i < p->n_shards; i++) {
        const struct map_shard *shard = p->shards[i];
        if (cluster_map_replica(shard, survey->call->lane->node->identity.node_id) != NULL) {
            struct measured_replica *replica = &survey->replicas[survey->n_replicas++];
            memcpy(replica->stream_id, shard->stream->id, sizeof replica->stream_id);
            replica->shard = shard->shard;
            replica->partition = out;
        }
    }
    return survey->n_replicas > before;
}

static void survey_topic(struct log_dir_survey *survey, const struct map_stream *s,
                         const struct admin_selection *selection)
{
    struct kafka_describe_log_dirs_response_topic *topic =
        &survey->directory->topics[survey->directory->n_topics];
    topic->name = kafka_call_strdup(survey->call, s->name);
    KAFKA_ARRAY(survey->call, topic, partitions, s->n_partitions);
    topic->n_partitions = 0;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        if (admin_selection_has(selection, s, i) &&
            survey_partition(survey, &s->partitions[i], &topic->partitions[topic->n_partitions])) {
            topic->partitions[topic->n_partitions++].partition_index = (int32_t)i;
        }
    }
    survey->directory->n_topics += topic->n_partitions > 0;
}

static void survey_topics(struct log_dir_survey *survey)
{
    struct kafka_call *call = survey->call;
    const struct kafka_describe_log_dirs_request *request = call->request;
    const struct cluster_map *map = call->lane->map;
    size_t shards = 0;
    for (unsigned i = 0; i < map->n_streams; i++) {
        shards += cluster_map_at(map, i)->n_shards;
    }
    survey->replicas = kafka_call_alloc(call, shards * sizeof *survey->replicas);
    KAFKA_ARRAY(call, survey->directory, topics, map->n_streams);
    survey->directory->n_topics = 0;
    struct admin_selection selection = admin_selection_make(call, request->n_topics);
    for (int32_t i = 0; i < request->n_topics; i++) {
        const struct kafka_describe_log_dirs_request_describable_dir_topic *t = &request->topics[i];
        admin_selection_add(&selection, t->topic, t->partitions, t->n_partitions);
    }
    for (unsigned i = 0; i < map->n_streams; i++) {
        if (admin_selection_has_topic(&selection, cluster_map_at(map, i)) &&
            kafka_topic_is_visible(call, cluster_map_at(map, i), KAFKA_TOPIC_OFFSETS)) {
            survey_topic(survey, cluster_map_at(map, i), &selection);
        }
    }
}

static struct measured_replica *replica_of(const struct admin_item *item)
{
    const struct admin_batch *batch = item->call->state;
    return (struct measured_replica *)batch->state + item->index;
}

static void on_replica_measured(const struct front_shard_result *r, void *user)
{
    struct admin_item *item = user;
    const Sluice__PositionReply *reply = (const Sluice__PositionReply *)r->reply;
    if (r->code == 0) {
        replica_of(item)->partition->partition_size += (int64_t)reply->stored_bytes;
    }
    item->shard_call = NULL;
    admin_item_finish(item, r->code == 0 ? KAFKA_E_NONE : KAFKA_E_REPLICA_NOT_AVAILABLE, NULL);
    front_shard_call_free(r->call);
}

static void measure_replica(struct admin_item *item)
{
    struct measured_replica *replica = replica_of(item);
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof replica->stream_id, replica->stream_id};
    m.shard = replica->shard;
    const struct front_shard_request request = {.kind = FRAME_POSITION,
                                                .message = &m.base,
                                                .route = FRONT_ROUTE_NODE,
                                                .node = item->call->lane->node->identity.node_id};
    item->shard_call =
        front_shard_call(kafka_call_shards(item->call), &request, on_replica_measured, item);
}

/* Kafka marks a replica that is not available with a lag of -1. */
static void mark_unavailable_replicas(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    for (size_t i = 0; i < batch->n; i++) {
        if (batch->items[i].error != 0) {
            replica_of(&batch->items[i])->partition->offset_lag = -1;
        }
    }
}

static void describe_disk(const struct lane *l, struct kafka_describe_log_dirs_response_result *out)
{
    out->log_dir = l->node->settings.data;
    struct journal_disk disk = journal_disk(l->journal);
    if (disk.size != 0) {
        out->total_bytes = (int64_t)disk.size;
        out->usable_bytes = (int64_t)disk.free;
    }
}

void kafka_handle_describe_log_dirs(struct kafka_call *call)
{
    struct kafka_describe_log_dirs_response *response = call->response;
    if (!kafka_call_allowed(call, "sluice:GetClusterStatus", KAFKA_ON_CLUSTER, "")) {
        response->error_code = KAFKA_E_CLUSTER_AUTHORIZATION_FAILED;
        kafka_call_respond(call);
        return;
    }
    struct log_dir_survey survey = {.call = call};
    survey.directory = KAFKA_ARRAY(call, response, results, 1);
    describe_disk(call->lane, survey.directory);
    survey_topics(&survey);
    admin_batch_new(call, survey.n_replicas)->state = survey.replicas;
    admin_batch_run(call, measure_replica, mark_unavailable_replicas);
}
