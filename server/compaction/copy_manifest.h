/* The manifest of a compacted copy: what one generation holds of each partition, and where. Pure.
 *
 * An *offset* is Kafka's, and a *position* is an offset of the copy's own shard. Little-endian:
 *
 *   manifest  = u8 version (1) | u64 first_position | u64 committed_ms | u64 marked_ms
 *               | u32 count | count x partition
 *   partition = u64 start | end | position_limit | newest_ms | tombstones_below | records | bytes
 *               | tombstones | u32 count | count x (u64 offset | u64 position | i64 highest_ms) */
#ifndef SLUICE_COPY_MANIFEST_H
#define SLUICE_COPY_MANIFEST_H

#include "proto/util/cursor.h"

enum { COPY_INDEX_ENTRIES = 65536 }; /* shared among a manifest's partitions */

/* Covers the batches up to the next entry. */
struct copy_index_entry {
    uint64_t offset, position; /* of the first one */
    int64_t highest_ms;        /* of the timestamps in them and in all earlier batches */
};

struct copy_partition {
    uint64_t start, end;       /* the copy replaces the offsets [start, end) */
    uint64_t position_limit;   /* after the partition's last batch */
    uint64_t newest_ms;        /* the latest arrival time below `end` */
    uint64_t tombstones_below; /* the mark: tombstones below it are the next to be removed */
    uint64_t records, bytes, tombstones;
    struct copy_index_entry *index;
    uint32_t n_index;
    uint64_t batches, thinnings; /* not stored: an entry covers 2^thinnings batches */
};

/* All zero is the manifest of an empty copy. */
struct copy_manifest {
    uint64_t first_position; /* nothing before it is needed */
    uint64_t committed_ms;
    /* Since when the values that the marked tombstones delete are unreadable. 0: not known yet. */
    uint64_t marked_ms;
    /* Element i of shard s is partition s + i * (the copy's shard count). */
    struct copy_partition *partitions;
    uint32_t n_partitions;
};

void copy_manifest_deinit(struct copy_manifest *m);
/* Returns element i, or an empty partition if the manifest has fewer. */
const struct copy_partition *copy_manifest_partition(const struct copy_manifest *m, uint32_t i);
bool copy_manifest_has_marks(const struct copy_manifest *m);
void copy_manifest_encode(const struct copy_manifest *m, struct out_buffer *out);
/* Returns 0, SLUICE_E_VERSION or SLUICE_E_CORRUPT. On an error, *m is all zero. */
int copy_manifest_decode(struct copy_manifest *m, const void *data, size_t len);

/* Indexes the next batch. At `max_entries`, which is even, neighboring entries are merged. */
void copy_index_add(struct copy_partition *p, struct copy_index_entry batch, uint32_t max_entries);
/* Returns a position at or before the first record at or after the offset. */
uint64_t copy_index_find_offset(const struct copy_partition *p, uint64_t offset);
/* Returns an offset at or before the first record with at least this timestamp, or else p->end. */
uint64_t copy_index_find_time(const struct copy_partition *p, int64_t time_ms);

#endif
