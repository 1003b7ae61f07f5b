/* See partition_link.h. */
#include "server/partition/partition_link.h"

struct partition_link partition_link_make(struct lane *l, struct front_client *client,
                                          const uint8_t stream_id[16], uint32_t partition)
{
    struct partition_link link = {.lane = l, .client = client, .partition = partition};
    memcpy(link.stream_id, stream_id, sizeof link.stream_id);
    return link;
}

void partition_link_cancel(struct partition_link *link)
{
    front_shard_call_free(link->call);
    link->call = NULL;
}

const struct map_stream *partition_link_stream(const struct partition_link *link)
{
    const struct map_stream *s = cluster_map_stream_by_id(link->lane->map, link->stream_id);
    return s != NULL && s->status != STREAM_DELETING ? s : NULL;
}

const struct map_partition *partition_link_partition(const struct partition_link *link)
{
    const struct map_stream *s = partition_link_stream(link);
    return s != NULL ? map_partition(s, link->partition) : NULL;
}

const struct map_shard *partition_link_copy(const struct partition_link *link)
{
    const struct map_stream *s = partition_link_stream(link);
    const struct map_stream *copy = s != NULL ? map_stream_copy(link->lane->map, s) : NULL;
    return copy != NULL ? &copy->shards[link->partition % copy->n_shards] : NULL;
}

const struct map_shard *partition_link_shard_from(const struct partition_link *link,
                                                  uint32_t number)
{
    const struct map_partition *p = partition_link_partition(link);
    for (unsigned i = 0; p != NULL && i < p->n_shards; i++) {
        if (p->shards[i]->shard >= number && p->shards[i]->has_base) {
            return p->shards[i];
        }
    }
    return NULL;
}

static void on_link_result(const struct front_shard_result *result, void *user)
{
    struct partition_link *link = user;
    link->call = NULL;
    link->cb(link, result);
    front_shard_call_free(result->call);
}

void partition_link_send(struct partition_link *link, const struct front_shard_request *request,
                         partition_link_cb cb)
{
    sluice_assert(link->call == NULL);
    link->cb = cb;
    link->call = front_shard_call(link->client, request, on_link_result, link);
}

void partition_link_position(struct partition_link *link, const struct map_shard *shard,
                             Sluice__Position__Kind kind, uint64_t time_ms, partition_link_cb cb)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = shard_stream_id(shard);
    m.shard = shard->shard;
    m.kind = kind;
    m.time_ms = time_ms;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    m.uncommitted = link->uncommitted;
    m.log_only =
        kind != SLUICE__POSITION__KIND__AT_TIMESTAMP && kind != SLUICE__POSITION__KIND__AT_TIME;
    const struct front_shard_request request = {.kind = FRAME_POSITION, .message = &m.base};
    partition_link_send(link, &request, cb);
}

void partition_link_locate(struct partition_link *link, const struct map_shard *copy,
                           uint64_t offset, int64_t time_ms, partition_link_cb cb)
{
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = shard_stream_id(copy);
    m.shard = copy->shard;
    m.partition = link->partition;
    m.offset = offset;
    m.time_ms = time_ms;
    const struct front_shard_request request = {.kind = FRAME_COMPACTION, .message = &m.base};
    partition_link_send(link, &request, cb);
}
