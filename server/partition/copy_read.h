/* Reads a partition's records from its compacted copy. The copy's confirmed leader locates an
 * offset in the newest generation (K14), and any replica of the copy returns the batches. */
#ifndef SLUICE_COPY_READ_H
#define SLUICE_COPY_READ_H

#include "server/partition/partition_link.h"
#include "server/partition/stored_records.h"

struct copy_read;

/* `records` is valid during the callback, which may continue or free the read. */
typedef void (*copy_read_cb)(struct copy_read *read, int code, struct stored_records *records);

struct copy_read {
    /* Set by the owner. The other fields start as zero. */
    struct partition_link link;
    uint64_t offset, limit; /* the partition's offsets that are wanted */
    int64_t time_ms;        /* for the searches in `located` */
    uint32_t max_bytes;     /* of stored batches; the first batch may exceed it */

    Sluice__CompactionReply located; /* without its `error`; all zero if there is no copy */
    uint64_t skipped;                /* records from located.position that precede `offset` */
    size_t bytes;                    /* of the last result, as stored */

    uint64_t position; /* of the next fetch */
    bool from_leader;
    struct map_confirm *confirm;
    copy_read_cb cb;
};

/* Fills read->located. `cb` gets no records, and can run inside this function. */
void copy_read_locate(struct copy_read *read, copy_read_cb cb);
/* Fetches the next batches of the located generation, which have a record at or after the offset.
 * `cb` gets NULL if no wanted record is left, and EXPIRED if a newer generation has replaced this
 * one. It can run inside this function. */
void copy_read_fetch(struct copy_read *read, copy_read_cb cb);
/* Returns true if the last result had the partition's last batch. */
bool copy_read_at_end(const struct copy_read *read);
/* Cancels the callback. An idle or zeroed read is allowed. */
void copy_read_cancel(struct copy_read *read);

/* Returns true if the leader has counted records in `located`, as all do from feature level 15. */
static inline bool copy_read_has_counts(const struct copy_read *read)
{
    return read->located.newest_ms != 0;
}

/* Returns true if a copy can have records that belong to none of the stream's shards, because
 * shards were removed or the stream was restored. */
static inline bool copy_may_have_orphans(const struct map_stream *s)
{
    return s->next_shard != s->n_shards;
}

#endif
