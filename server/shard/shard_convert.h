/* The step of a shard's read that converts batches for the reader (server/codec/batch_convert.h).
 * Fetch, push and the search by timestamp all pass through it. */
#ifndef SLUICE_SHARD_CONVERT_H
#define SLUICE_SHARD_CONVERT_H

#include "server/shard/shard_batches.h"

enum shard_convert_plan {
    SHARD_CONVERT_NOTHING,
    SHARD_CONVERT_SOME,      /* read->read.limit excludes the batches that will not fit */
    SHARD_CONVERT_NEEDS_MORE /* of fetch-memory, for the first batch: see the owner's needs_bytes */
};

/* Examines the headers of a successful read, before its batches are opened. */
enum shard_convert_plan shard_convert_plan(struct shard_batches_read *read);
/* Replaces the opened batches with what the reader decodes, and then calls `done`. That may happen
 * inside this call. Large batches are converted on a helper thread. */
void shard_convert(struct shard_batches_read *read, void (*done)(struct shard_batches_read *read));

#endif
