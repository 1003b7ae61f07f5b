/* engine.h: runs a continuous query, without a word of where records come from and go to.
 *
 * There is a task for each shard that is read, and one for each partition of the query's hidden stream. Each gets its
 * shard's records in their order, and says what shall be written:
 *
 *   source shard ── engine_run() ──> targets, and the hidden stream ──> partition ── engine_run() ──> targets
 *                                          ^                                │
 *                                          └──────── further steps ─────────┘
 *
 * What a partition's task says depends on nothing but its saved state and the records since: so whoever takes it over
 * says the same. A source shard's task keeps nothing. All functions are for one thread; calls for different tasks may
 * come in any order. */
#ifndef SLUICE_QUERY_ENGINE_H
#define SLUICE_QUERY_ENGINE_H

#include "client/query/plan/plan.h"
#include "proto/batch.h"
#include "proto/util/err.h"

enum {
    ENGINE_BLOCK_MAX = 900 << 10, /* see engine_block_max() */
    ENGINE_ERROR_MAX = 512
};

/* The most data of a record for the hidden stream, or of a piece of state. record_max: of that stream, with keys
 * and what the worker puts before a piece; it never falls. 0: not known. */
static inline uint32_t engine_block_max(uint32_t record_max)
{
    uint32_t beside = 64;
    return record_max == 0 || record_max > ENGINE_BLOCK_MAX + beside ? ENGINE_BLOCK_MAX
           : record_max > beside                                     ? record_max - beside
                                                                     : 1;
}

struct engine;
struct engine_task;

struct engine_options {
    const Sluice__Query *query; /* stays until engine_close() */
    uint32_t partitions;        /* shards of the hidden stream; 0: there is none */
    uint64_t memory_max;        /* bytes, of DuckDB */
    uint32_t record_max;        /* of the hidden stream; 0: not known */
};
struct engine *engine_open(const struct engine_options *o, char why[ERR_MAX]);
void engine_close(struct engine *e);
/* DuckDB has met a fault of its own: nothing runs any more, and the process should end. */
bool engine_dead(const struct engine *e);
const struct plan *engine_plan(const struct engine *e);
/* By which records of the hidden stream are known as this plan's. */
uint32_t engine_id(const struct engine *e);

struct engine_task_options {
    bool partition;     /* of the hidden stream; else a shard that is read */
    const char *stream; /* that is read */
    uint8_t stream_id[16];
    uint32_t shard;             /* partition: its number, 0 to partitions - 1 */
    uint64_t created_s;         /* for sequence numbers */
    struct hash128 first, last; /* hash keys of the shard that is read */
};
struct engine_task *engine_task_open(struct engine *e, const struct engine_task_options *o);
/* A piece of what engine_save() gave, in its order, before the first engine_run(). False: it is damaged, or of another plan. */
bool engine_restore(struct engine_task *t, const void *piece, size_t len, char why[ERR_MAX]);
void engine_task_close(struct engine_task *t);

struct engine_record {
    const void *key, *data;
    uint32_t key_len, data_len;
    uint64_t offset, time_ms;
    uint32_t sub;
};
struct engine_input {
    const struct engine_record *records; /* in their order; none: time has passed */
    size_t n;
    /* Source shards: no record arrives with an earlier time any more, and all earlier ones were given. 0: that is not
     * known, as more records wait. */
    uint64_t tip_ms;
    /* Source shards: behind these offsets something was cut when it was written before. It is cut there again: so each
     * partition gets each record once, wherever the last worker stopped. Rising. */
    const uint64_t *cuts;
    size_t n_cuts;
    bool ended; /* the shard is closed, and this was its last record */
};

/* Where an output goes. */
enum { ENGINE_HIDDEN = -1, ENGINE_ERRORS = -2 }; /* else a target of the plan */
struct engine_output {
    int target;
    uint32_t partition; /* HIDDEN */
    size_t
        record; /* of the input, that it comes of. Never falls within a target; SIZE_MAX: of none, behind all */
    const void *key, *data; /* key_len 0: that of the record */
    uint32_t key_len, data_len;
};
struct engine_counts {
    uint64_t rows; /* that left the query: outputs to targets */
    uint64_t late,
        failed; /* records that came too late for their window; with a value that does not fit its column */
};
struct engine_sink {
    /* Valid until it returns. */
    void (*output)(void *user, const struct engine_output *o);
    /* Something that its owner should know, for `sluice query logs`. */
    void (*log)(void *user, const char *text);
    void *user;
};
/* False: it cannot go on, as a statement fails or needs more memory than there is; nothing that was said in this call
 * counts, and the task is to be closed. */
bool engine_run(struct engine_task *t, const struct engine_input *in, const struct engine_sink *to,
                struct engine_counts *counts, char why[ERR_MAX]);

/* Partitions: what must be known to go on behind the last record that was given, in pieces of engine_block_max() at most. */
bool engine_save(struct engine_task *t, void (*piece)(void *user, const void *data, size_t len),
                 void *user, char why[ERR_MAX]);
/* How much that would be, more or less; 0: nothing is kept, so that a successor needs nothing but the place. */
uint64_t engine_kept(const struct engine_task *t);

#endif
