/* revision.h: the stored formats with which workers agree on the settings that a query runs, and
 * on the progress of an update. They are items of the query's application. No I/O.
 *
 *   revision  u32 version 1 | u32 phase | u64 generation | u64 job version | u64 run | u32 step
 *             | u32 partitions | u64 first offset of each partition
 *   progress  u32 version 1 | u64 generation | u64 offset | u8 saved
 *
 * Numbers are little-endian. */
#ifndef SLUICE_WORKER_QUERY_REVISION_H
#define SLUICE_WORKER_QUERY_REVISION_H

#include "client/worker/queries/alignment.h"
#include "proto/util/cursor.h"

#define QUERY_REVISION_KEY "j/q/"
#define QUERY_SETTINGS_KEY "j/q/s"   /* the packed Query that is in effect */
#define QUERY_PROGRESS_PREFIX "j/p/" /* followed by a shard, as in the key of its report */
enum { QUERY_REVISION_FEATURE_LEVEL = 15 };

enum query_phase {
    QUERY_RUNNING,
    /* Each shard stops after the last record of which a target has outputs. The state is kept. */
    QUERY_SETTLING,
    /* Source shards stop likewise, and partitions write the results of all their rows. */
    QUERY_DRAINING
};

struct query_revision {
    enum query_phase phase;
    uint64_t generation;  /* rises with each change of phase; 0: the query has no revision */
    uint64_t job_version; /* of the worker that began the generation */
    uint64_t run;         /* of the application, when the settings took effect */
    uint32_t step;        /* QUERY_DRAINING: the last step of the plan whose input has ended */
    uint32_t partitions;
    /* The blocks and states before these offsets belong to plans that were drained or reset. */
    uint64_t first_offsets[QUERY_PARTITIONS_MAX];
};

/* How far a shard is during an update. A shard that has stopped has only its generation. */
struct query_progress {
    uint64_t generation;
    uint64_t offset; /* the outputs of all earlier records are written */
    bool saved;      /* the checkpoint covers these records */
};

void query_revision_write(const struct query_revision *r, struct out_buffer *out);
void query_progress_write(const struct query_progress *p, struct out_buffer *out);
/* These two return false if the value is damaged or has an unknown version. */
bool query_revision_read(const void *data, size_t len, struct query_revision *r);
bool query_progress_read(const void *data, size_t len, struct query_progress *p);

#endif
