/* originals.h: reads back the source records that a partition has rejected.
 *
 * A partition has only the positions of its rows' records. Rejections come in runs, so one fetch
 * reads a range of a shard, and the last few ranges are cached. */
#ifndef SLUICE_WORKER_QUERY_ORIGINALS_H
#define SLUICE_WORKER_QUERY_ORIGINALS_H

#include "client/worker/job.h"
#include "client/worker/queries/error_record.h"
#include "client/worker/queries/outputs.h"

enum { QUERY_ORIGINAL_RANGES = 8 };

struct original_range {
    uint32_t input, shard;
    uint64_t from, until; /* offsets; those in the range that have no record have expired */
    uint64_t shard_created_s;
    struct sluice_consumer_record *v; /* in order; each `key` is allocated and has the data, too */
    size_t n, capacity, bytes;
};

/* Set the first two fields, and zero the rest. */
/* Appends the fetched records before `until`, up to a few MiB, and raises r->until past them. */
bool original_range_unpack(struct original_range *r, const struct sluice_fetched *f, uint64_t until,
                           char err[ERR_MAX]);
void original_range_clear(struct original_range *r);

struct query_originals {
    struct job *job;
    const Sluice__Query *query;
    struct original_range ranges[QUERY_ORIGINAL_RANGES];
    unsigned next; /* the range that the next fetch replaces */
};

/* Sets the record and shard_created_s of *error, or `expired`, for outputs[0], which is an
 * ENGINE_REJECTED. The other outputs up to `n` show how far to read ahead. The record is valid
 * until the next call. Returns false and fills `err` if the stream cannot be read now. Blocks. */
bool query_originals_get(struct query_originals *o, const struct query_output *outputs, size_t n,
                         struct query_error *error, char err[ERR_MAX]);
void query_originals_deinit(struct query_originals *o);

#endif
