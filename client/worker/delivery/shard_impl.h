/* shard_impl.h: the state of a delivery's shard, which shard.c and shard_status.c share. */
#ifndef SLUICE_DELIVERY_SHARD_IMPL_H
#define SLUICE_DELIVERY_SHARD_IMPL_H

#include "client/worker/delivery/batch.h"
#include "client/worker/delivery/shard.h"
#include "client/worker/delivery/write_intent.h"

enum step { GATHER, SAVE_INTENT, BACK_UP, TRANSFORM, WRITE, FAILURES, CHECKPOINT };

struct delivery_shard {
    /* settings for the current batch: `latest`, or the version under which it was planned */
    const struct delivery *delivery;
    const struct delivery *latest;
    struct delivery_shard_ops ops;
    uint32_t shard;
    uint64_t created_s;

    enum step step;
    struct batch batch;
    struct write_intent intent;
    bool planned; /* the write intent is saved, and fixes where the batch ends */
    /* bytes reserved from the worker's budget; the part of them that records use */
    size_t memory, memory_used;
    uint64_t gather_ms; /* time at which the batch got its first record; 0: the batch is empty */
    /* position of the next record that has not been added to a batch */
    struct sluice_consumer_position next;
    uint64_t expired_to; /* expired records before this offset have already been reported */

    size_t transformed;
    uint32_t attempts; /* number of attempts at the current step */
    uint64_t began_ms; /* time of the first attempt at the current step */
    uint64_t not_before_ms;

    Sluice__JobState state;
    char error[512], reason[640];
    uint64_t behind_ms;
};

static inline uint64_t wall_now(const struct delivery_shard *s)
{
    return s->ops.wall_ms(s->ops.user);
}

#endif
