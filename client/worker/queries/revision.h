/* revision.h: the stored formats with which workers agree on the settings that a query runs, and
 * on the progress of an update. They are items of the query's application. No I/O.
 *
 *   revision  u32 version 1 | u32 phase | u64 generation | u64 job version | u64 run | u32 step
 *             | u8 Kafka output | u8 restarts | u64 lookup time | u64 attempt
 *             | finished statements (statement_set.h)
 *             | u32 partitions | (u64 first offset | u8 has a state | its note (state.h))...
 *             | u32 streams | (u64 MD5 of the name, truncated | u64 time)... | text
 *             From feature level 17, once partitions are added, the version is 2, and it ends with
 *             u32 partitions of the division | u32 shard of each partition
 *   progress  u32 version 1 | u64 generation | u64 offset | u8 saved
 *   rebuild   u32 version 1 | u64 generation | u64 job version | u64 done | u64 total | text
 *   text      u8 length | bytes
 *
 * Numbers are little-endian. */
#ifndef SLUICE_WORKER_QUERY_REVISION_H
#define SLUICE_WORKER_QUERY_REVISION_H

#include "client/query/plan/statement_set.h"
#include "client/worker/queries/alignment.h"
#include "client/worker/queries/state.h"
#include "proto/feature_levels.h"
#include "proto/util/cursor.h"

#define QUERY_REVISION_KEY "j/q/"
#define QUERY_FAILURE_KEY "j/q/f" /* text: the last generation in which a partition has failed */
/* text: JobInfo.acknowledged_ms when the query first stopped after the last restore */
#define QUERY_RESTORE_KEY "j/q/x"
#define QUERY_REBUILD_KEY "j/q/r"
#define QUERY_PROGRESS_PREFIX "j/p/" /* followed by a shard, as in the key of its report */
enum { QUERY_SOURCES_MAX = 64, QUERY_TEXT_SIZE = 256 };

enum query_phase {
    QUERY_RUNNING,
    /* Each shard stops after the last record of which a target has outputs. The plan stays. */
    QUERY_SETTLING,
    /* Source shards stop likewise, and partitions process all blocks in flight. */
    QUERY_DRAINING,
    /* No shard runs, and one worker computes the new state. This follows QUERY_DRAINING in the same
     * generation, unless the query restarts. */
    QUERY_REBUILDING,
    /* The new settings are stored. Partitions write the corrections, and source shards wait. */
    QUERY_CORRECTING
};

/* A rebuild has read this stream's records before the time, so the query passes over them. */
struct query_skip {
    uint64_t stream, until_ms;
};

struct query_revision {
    enum query_phase phase;
    uint64_t generation;  /* rises when shards must start again; 0: the query has no revision */
    uint64_t job_version; /* of the worker that began the generation */
    uint64_t run;         /* of the application, when the settings took effect */
    uint32_t step;        /* QUERY_DRAINING: the last step of the plan whose input has ended */
    bool kafka_output;    /* of the stored settings; see JobInfo */
    bool restarts;        /* QUERY_REBUILDING: the query was resumed at another position */
    uint64_t lookup_ms;   /* QUERY_DRAINING: changelogs are read up to this time; 0: not yet */
    uint64_t attempt;     /* random id of the rebuild whose corrections are valid */
    struct statement_set finished; /* the statements that the update ends, or has ended */
    uint32_t partitions;
    uint32_t shards[QUERY_PARTITIONS_MAX]; /* of the hidden stream, for each partition */
    /* QUERY_REBUILDING: the state is divided among this many partitions, and the shards above may
     * already be closed. 0: the partitions stay. */
    uint32_t divides_into;
    /* The records before these offsets belong to plans that were drained or reset. A partition
     * whose checkpoint is not past its offset has this state, which may have no pieces. */
    uint64_t first_offsets[QUERY_PARTITIONS_MAX];
    struct query_note states[QUERY_PARTITIONS_MAX];
    uint32_t n_skips;
    struct query_skip skips[QUERY_SOURCES_MAX];
    char incomplete[QUERY_TEXT_SIZE]; /* what the last rebuild could not read; "": nothing */
};

/* How far a shard is during an update. A shard that has stopped has only its generation. */
struct query_progress {
    uint64_t generation;
    uint64_t offset; /* the outputs of all earlier records are written */
    bool saved;      /* the checkpoint covers these records */
};

/* The worker that rebuilds writes this every second. Others take over if it stops doing so. */
struct query_rebuild_progress {
    uint64_t generation, job_version;
    uint64_t done, total; /* records */
    char error[QUERY_TEXT_SIZE];
};

void query_revision_write(const struct query_revision *r, struct out_buffer *out);
void query_progress_write(const struct query_progress *p, struct out_buffer *out);
void query_rebuild_progress_write(const struct query_rebuild_progress *p, struct out_buffer *out);
/* These three return false if the value is damaged or has an unknown version. */
bool query_revision_read(const void *data, size_t len, struct query_revision *r);
bool query_progress_read(const void *data, size_t len, struct query_progress *p);
bool query_rebuild_progress_read(const void *data, size_t len, struct query_rebuild_progress *p);

/* Returns the time before which the query passes over a stream's records, or 0. */
uint64_t query_revision_get_skip(const struct query_revision *r, const char *stream);
/* Adds a stream, unless `until_ms` is 0. */
void query_revision_add_skip(struct query_revision *r, const char *stream, uint64_t until_ms);

/* Returns the partition that a shard of the hidden stream holds, or QUERY_NO_PARTITION. */
#define QUERY_NO_PARTITION UINT32_MAX
uint32_t query_find_partition(const uint32_t *shards, uint32_t partitions, uint32_t shard);

/* A partition's checkpoint, with the note as it is stored. */
struct query_checkpoint {
    uint32_t partition;
    uint64_t offset;
    const void *note;
    size_t note_len;
};
/* Sets *state to the state with which a partition continues from its checkpoint. Returns false if
 * the note cannot be read. */
bool query_revision_find_state(const struct query_revision *r, const struct query_checkpoint *c,
                               struct query_note *state);

#endif
