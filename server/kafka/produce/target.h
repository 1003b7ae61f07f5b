/* Derives the rules for converting a batch from the map and the caller. */
#ifndef SLUICE_KAFKA_TARGET_H
#define SLUICE_KAFKA_TARGET_H

#include "server/kafka/call.h"
#include "server/kafka/produce/record_batch.h"

/* Returns the target, which points into the map and to `producer_id`. */
struct kafka_batch_target kafka_target_for(const struct kafka_call *call,
                                           const struct map_shard *shard,
                                           const struct kafka_record_batch *batch,
                                           uint8_t producer_id[16]);
/* Returns true if the request has acks=all, and the shard has fewer replicas in sync than a
 * min.insync.replicas above the majority requires. */
bool kafka_target_lacks_replicas(const struct kafka_call *call, const struct map_shard *shard);

#endif
