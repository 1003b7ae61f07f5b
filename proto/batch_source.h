/* The source codec of a native batch in a reply (feature level 15): Kafka's number of the codec
 * with which a producer had compressed the records, before a node converted or compacted them.
 * It is in bits 4 to 6 of the header's flags, and only for a reader that announces it. */
#ifndef SLUICE_BATCH_SOURCE_H
#define SLUICE_BATCH_SOURCE_H

#include "proto/batch.h"

enum { BATCH_ACCEPTS_SOURCE_CODEC = 1 << 8 }; /* continues enum batch_accepts */
enum { BATCH_SOURCE_SHIFT = 4, BATCH_SOURCE_FLAGS = 7 << BATCH_SOURCE_SHIFT };
enum { BATCH_SOURCE_CODEC_MAX = BATCH_KAFKA_ZSTD - BATCH_KAFKA_PLAIN };

/* Returns 0 if the records were not compressed, or if the reader has not announced it. */
static inline unsigned batch_source_codec(const struct batch_header *h)
{
    return (h->flags & BATCH_SOURCE_FLAGS) >> BATCH_SOURCE_SHIFT;
}

/* batch_builder_finish_range() takes the source codec from `like`. */
static inline void batch_set_source_codec(struct batch_header *like, unsigned codec)
{
    like->flags = (like->flags & ~(uint32_t)BATCH_SOURCE_FLAGS) | codec << BATCH_SOURCE_SHIFT;
}

#endif
