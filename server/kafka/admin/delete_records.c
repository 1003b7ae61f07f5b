/* DeleteRecords. The offset is checked against the partition's confirmed end before anything is
 * deleted. The shards are then trimmed oldest first, so a failure never leaves a gap. Each shard
 * also trims any compacted copy. A last request does so for offsets that no shard has. */
#include "server/front/front.h"
#include "server/kafka/admin/batch.h"
#include "server/partition/partition_offsets.h"
#include "server/kafka/handlers.h"
#include "server/kafka/shard_error.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_partitions.h"
#include "sluice.pb-c.h"

enum { UP_TO_END = -1 };

struct record_deletion {
    struct kafka_delete_records_response_partition_result *result;
    int64_t target;     /* the requested start */
    int64_t trimmed_to; /* the start once the pending trim has succeeded */
};

static void query_offsets(struct admin_item *item, enum kafka_offsets_kind kind,
                          kafka_offsets_cb cb)
{
    const struct kafka_offsets_request request = {.stream_id = item->topic.id,
                                                  .partition = (uint32_t)item->topic.last_partition,
                                                  .kind = kind};
    item->query =
        kafka_offsets_query(item->call->lane, kafka_call_shards(item->call), &request, cb, item);
}

/* A restore or recovery leaves a gap between two shards. If the target lies in one, the start can
 * reach only the earlier shard's end. */
static int64_t get_reachable_start(const struct admin_item *item, int64_t target)
{
    const struct map_stream *s = cluster_map_stream_by_id(item->call->lane->map, item->topic.id);
    const struct map_partition *p = s != NULL ? map_partition(s, item->topic.last_partition) : NULL;
    for (unsigned i = 0; p != NULL && i + 1 < p->n_shards; i++) {
        const struct map_shard *shard = p->shards[i], *next = p->shards[i + 1];
        int64_t end = (int64_t)(shard->base + shard->ended_offset);
        if (shard->ended && next->has_base && end < target && target <= (int64_t)next->base) {
            return end;
        }
    }
    return target;
}

static void on_new_start(const struct kafka_offsets *offsets, void *user)
{
    struct admin_item *item = user;
    struct record_deletion *deletion = item->state;
    item->query = NULL;
    if (offsets->code != 0 || offsets->start < get_reachable_start(item, deletion->target)) {
        admin_item_finish(item, KAFKA_E_REQUEST_TIMED_OUT, NULL);
        return;
    }
    deletion->result->low_watermark =
        offsets->start > deletion->target ? offsets->start : deletion->target;
    admin_item_finish(item, 0, NULL);
}

/* Ends a trim request. Returns false if it has failed, which finishes the item. */
static bool finish_trim(struct admin_item *item, const struct front_shard_result *r)
{
    int code = r->code;
    item->shard_call = NULL;
    if (code == SLUICE_E_REFUSED && r->reason == SLUICE_REASON_LOSS) {
        admin_item_finish(item, KAFKA_E_REQUEST_TIMED_OUT, NULL); /* a later retry can succeed */
    } else if (code == SLUICE_E_REFUSED) {
        admin_item_finish(item, KAFKA_E_POLICY_VIOLATION, NULL);
    } else if (code != 0) {
        admin_item_finish(item, kafka_shard_error(code, r->unknown), NULL);
    }
    front_shard_call_free(r->call);
    return code == 0;
}

static void on_copy_trimmed(const struct front_shard_result *r, void *user)
{
    if (finish_trim(user, r)) {
        query_offsets(user, KAFKA_OFFSETS_START, on_new_start);
    }
}

static void trim_compacted_copy(struct admin_item *item)
{
    const struct record_deletion *deletion = item->state;
    const struct cluster_map *map = item->call->lane->map;
    const struct map_stream *s = cluster_map_stream_by_id(map, item->topic.id);
    const struct map_stream *copy = s != NULL ? map_stream_copy(map, s) : NULL;
    if (copy == NULL) {
        query_offsets(item, KAFKA_OFFSETS_START, on_new_start);
        return;
    }
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof copy->id, (uint8_t *)copy->id};
    m.partition = (uint32_t)item->topic.last_partition;
    m.shard = m.partition % copy->n_shards;
    m.group = copy->shards[m.shard].group;
    m.offset = (uint64_t)deletion->target;
    const struct front_shard_request request = {.kind = FRAME_COMPACTION_TRIM, .message = &m.base};
    item->shard_call =
        front_shard_call(kafka_call_shards(item->call), &request, on_copy_trimmed, item);
}

static void trim_next_shard(struct admin_item *item);

static void on_shard_trimmed(const struct front_shard_result *r, void *user)
{
    if (finish_trim(user, r)) {
        trim_next_shard(user);
    }
}

/* Returns the oldest shard that still has records to delete, or NULL. */
static const struct map_shard *find_next_shard(const struct admin_item *item)
{
    const struct record_deletion *deletion = item->state;
    const struct map_stream *s = cluster_map_stream_by_id(item->call->lane->map, item->topic.id);
    if (s == NULL || deletion->trimmed_to >= deletion->target) {
        return NULL;
    }
    uint64_t offset;
    const struct map_shard *shard = map_partition_locate(
        map_partition(s, item->topic.last_partition), (uint64_t)deletion->trimmed_to, &offset);
    return shard != NULL && shard->base < (uint64_t)deletion->target ? shard : NULL;
}

static void trim_next_shard(struct admin_item *item)
{
    struct record_deletion *deletion = item->state;
    const struct map_shard *shard = find_next_shard(item);
    if (shard == NULL) {
        trim_compacted_copy(item);
        return;
    }
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof item->topic.id, item->topic.id};
    m.shard = shard->shard;
    m.group = shard->group;
    m.offset = min_u64((uint64_t)deletion->target - shard->base,
                       shard->ended ? shard->ended_offset : UINT64_MAX);
    deletion->trimmed_to = (int64_t)(shard->base + m.offset);
    const struct front_shard_request request = {.kind = FRAME_STREAM_TRIM, .message = &m.base};
    item->shard_call =
        front_shard_call(kafka_call_shards(item->call), &request, on_shard_trimmed, item);
}

static void on_partition_end(const struct kafka_offsets *offsets, void *user)
{
    struct admin_item *item = user;
    struct record_deletion *deletion = item->state;
    item->query = NULL;
    if (offsets->code != 0) {
        admin_item_finish(item, kafka_shard_error(offsets->code, false), NULL);
    } else if (deletion->target < UP_TO_END || deletion->target > offsets->limit) {
        admin_item_finish(item, KAFKA_E_OFFSET_OUT_OF_RANGE, NULL);
    } else {
        if (deletion->target == UP_TO_END || deletion->target > offsets->end) {
            deletion->target = offsets->end;
        }
        trim_next_shard(item);
    }
}

static void check_partition(struct admin_item *item)
{
    const struct map_stream *s = item->topic.stream;
    if (!kafka_call_allowed(item->call, "sluice:TrimStream", KAFKA_ON_TOPIC, s->name)) {
        admin_item_finish(item, KAFKA_E_TOPIC_AUTHORIZATION_FAILED, NULL);
    } else if (map_partition(s, item->topic.last_partition) == NULL) {
        admin_item_finish(item, KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION, NULL);
    } else if (s->settings.cleanup != CLEANUP_COMPACT) {
        query_offsets(item, KAFKA_OFFSETS_END, on_partition_end);
    } else if (item->topic.fresh) {
        admin_item_finish(item, KAFKA_E_POLICY_VIOLATION, NULL);
    } else {
        item->topic.fresh = true; /* the policy may have just changed (K6) */
        admin_item_lookup(item, KAFKA_TOPIC_OFFSETS, check_partition);
    }
}

static void delete_from_partition(struct admin_item *item)
{
    item->if_missing = admin_item_report_unknown;
    admin_item_lookup(item, KAFKA_TOPIC_OFFSETS, check_partition);
}

static void report_partitions(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    for (size_t i = 0; i < batch->n; i++) {
        const struct record_deletion *deletion = batch->items[i].state;
        deletion->result->error_code = batch->items[i].error;
    }
}

void kafka_handle_delete_records(struct kafka_call *call)
{
    const struct kafka_delete_records_request *request = call->request;
    struct kafka_delete_records_response *response = call->response;
    size_t n = 0;
    for (int32_t i = 0; i < request->n_topics; i++) {
        n += (size_t)request->topics[i].n_partitions;
    }
    struct admin_item *item = admin_batch_new(call, n)->items;
    struct record_deletion *deletion = kafka_call_alloc(call, n * sizeof *deletion);
    KAFKA_ARRAY(call, response, topics, request->n_topics);
    for (int32_t i = 0; i < request->n_topics; i++) {
        const struct kafka_delete_records_request_topic *t = &request->topics[i];
        response->topics[i].name = t->name;
        KAFKA_ARRAY(call, &response->topics[i], partitions, t->n_partitions);
        for (int32_t k = 0; k < t->n_partitions; k++, item++, deletion++) {
            deletion->target = t->partitions[k].offset;
            deletion->result = &response->topics[i].partitions[k];
            deletion->result->partition_index = t->partitions[k].partition_index;
            deletion->result->low_watermark = -1;
            item->topic.name = t->name;
            item->topic.last_partition = t->partitions[k].partition_index;
            item->state = deletion;
        }
    }
    admin_batch_run(call, delete_from_partition, report_partitions);
}
