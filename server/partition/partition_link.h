/* Sends native requests, one at a time, to the shards of a partition and to its compacted copy. */
#ifndef SLUICE_PARTITION_LINK_H
#define SLUICE_PARTITION_LINK_H

#include "proto/error.h"
#include "server/front/front.h"
#include "server/lane/lane.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_partitions.h"
#include "sluice.pb-c.h"

struct partition_link;

/* The result is freed when the callback returns. The callback may reuse or free the link. */
typedef void (*partition_link_cb)(struct partition_link *link, const struct front_shard_result *r);

/* Its owner embeds it, and finds itself with container_of(). */
struct partition_link {
    struct lane *lane;
    struct front_client *client;
    uint8_t stream_id[16];
    uint32_t partition;
    struct front_shard_call *call; /* in flight, or NULL */
    partition_link_cb cb;
    bool in_zone;     /* the reader has chosen this node for its zone, not as the leader */
    bool uncommitted; /* reads and positions include open and aborted transactions */
};

struct partition_link partition_link_make(struct lane *l, struct front_client *client,
                                          const uint8_t stream_id[16], uint32_t partition);
/* Cancels the callback of the request in flight, if there is one. */
void partition_link_cancel(struct partition_link *link);

/* These look in the lane's current map, and return NULL if it has no such object. */
const struct map_stream *partition_link_stream(const struct partition_link *link);
const struct map_partition *partition_link_partition(const struct partition_link *link);
const struct map_shard *partition_link_copy(const struct partition_link *link);
/* Returns the partition's first shard that has a base and at least this number. */
const struct map_shard *partition_link_shard_from(const struct partition_link *link,
                                                  uint32_t number);

void partition_link_send(struct partition_link *link, const struct front_shard_request *request,
                         partition_link_cb cb);
/* Sends a Position request to the shard's leader. Only AT_TIMESTAMP includes compacted records. */
void partition_link_position(struct partition_link *link, const struct map_shard *shard,
                             Sluice__Position__Kind kind, uint64_t time_ms, partition_link_cb cb);
/* Sends a Compaction request for a Kafka offset and a timestamp to the leader of the copy. */
void partition_link_locate(struct partition_link *link, const struct map_shard *copy,
                           uint64_t offset, int64_t time_ms, partition_link_cb cb);

static inline ProtobufCBinaryData shard_stream_id(const struct map_shard *shard)
{
    return (ProtobufCBinaryData){sizeof shard->stream->id, (uint8_t *)shard->stream->id};
}

#endif
