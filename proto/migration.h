/* Streams that are being copied from Kafka with their offsets (server/shard/README.md), and the
 * batches that are put to them. */
#ifndef SLUICE_MIGRATION_H
#define SLUICE_MIGRATION_H

#include "proto/batch_extras.h"
#include "proto/feature_levels.h"

/* The topic setting that has StreamCreate.migration until the migration is finished, and is then
 * empty. No request can set it, and earlier releases refused names with a colon. */
#define MIGRATION_MARKER "sluice:migration"
#define MIGRATION_REFUSAL "the stream is being migrated: run 'sluice migrate finish' first"

enum { MIGRATION_SOURCE_MAX = 256 };     /* characters of StreamCreate.migration */
enum { MIGRATION_SPAN_MAX = INT32_MAX }; /* offsets that one stored batch covers */
enum { MIGRATION_STALL_MS = 60000 };     /* without progress or a report, a copy is stalled */
/* The highest end of a shard, since transforms shift offsets by 20 bits. */
#define MIGRATION_OFFSET_MAX (UINT64_C(1) << 43)

struct Sluice__ShardInfo;
struct Sluice__StreamInfo;

/* Returns StreamCreate.migration of a described stream, or NULL unless it is migrating. */
const char *migration_source(const struct Sluice__StreamInfo *stream);

/* Builds consecutive batches for one shard. Its offsets are the shard's, without the base. */
struct migration_batch {
    struct batch_builder builder;
    struct batch_header like; /* has the shard's identity and hash range */
    uint64_t from;            /* Put.from of the batch that is being built */
};

void migration_batch_init(struct migration_batch *b, const struct Sluice__StreamInfo *stream,
                          const struct Sluice__ShardInfo *shard, uint64_t from);
void migration_batch_deinit(struct migration_batch *b);
/* Adds a record, of which `r` has the offset, the data and Kafka's key (NULL: null). Returns 0, or
 * changes nothing and returns MEMORY, INVALID for an offset out of order, or TOO_LARGE. After
 * TOO_LARGE, finish the batch at r.offset and retry. If r.offset equals b->from, no batch can hold
 * the record. */
int migration_batch_add(struct migration_batch *b, struct batch_record r, struct batch_extras x);
/* Finishes the batch, which may be empty, and advances b->from to `end`, but by at most
 * MIGRATION_SPAN_MAX. `end` is above b->from and all records. The caller frees *out. Returns 0 or
 * SLUICE_E_MEMORY. */
int migration_batch_finish(struct migration_batch *b, uint64_t end, void **out, size_t *out_len);

#endif
