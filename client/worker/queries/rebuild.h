/* rebuild.h: computes the state of a query's new settings, while no shard runs.
 *
 *   rebuild.c          chooses the worker, and reports progress
 *   rebuild_state.c    one attempt: from the stored states to the commit
 *   rebuild_division.c one attempt to add partitions instead
 *   rebuild_columns.c  names the incomplete columns in the status
 *   rebuild_history.c  reads the source streams up to the query's position
 *   rebuild_restore.c  chooses a snapshot to start from
 *   rebuild_table.c    finds the rows that a view's table has without the query's state
 *   rebuild_notes.c    describes the result to users
 *   rebuild_failures.c keeps and counts the records that are late or fail
 *
 * An attempt changes nothing before its commit, which is one conditional write. Attempts may thus
 * fail, overlap or be replaced at any point. */
#ifndef SLUICE_WORKER_QUERY_REBUILD_H
#define SLUICE_WORKER_QUERY_REBUILD_H

#include "client/worker/queries/snapshot.h"

/* Rebuilds unless another worker does. Blocks until an attempt is committed or no longer needed.
 * Returns true if the revision's generation is over. */
bool query_rebuild_advance(struct query_update *u, const struct stored_revision *s,
                           char err[ERR_MAX]);

struct query_rebuild {
    struct query_update *update;
    struct query_run *run; /* has the new settings, and the attempt's engine */
    struct stored_revision stored;
    struct query_rebuild_progress progress;
    struct query_edit_needs needs; /* of the current attempt */
    uint64_t began_ms;             /* likewise, by the wall clock */
    uint32_t failed_outputs;       /* likewise */
    uint64_t reported_ms;
    uint64_t pending_records;         /* as counted in the metrics */
    bool is_obsolete;                 /* the revision has changed */
    bool engine_failed, write_failed; /* in the last attempt */
    char err[ERR_MAX];                /* The functions below fill it if they return false. */
};

/* ---- rebuild.c ---- */

/* Publishes the progress if that is due. Returns false if the rebuild must stop. */
bool rebuild_report(struct query_rebuild *b);
/* Shows b->err in the status, and waits. Returns like rebuild_report(). */
bool rebuild_wait(struct query_rebuild *b, uint64_t ms);
void rebuild_count_records(struct query_rebuild *b, uint64_t records);
void rebuild_count_incomplete(void);
void rebuild_count_restored(void);
void rebuild_count_division(void);

/* ---- rebuild_state.c ---- */

/* Returns true once the new settings are committed. */
bool rebuild_attempt(struct query_rebuild *b);
/* Commits a restart without state and corrections. */
bool rebuild_abandon(struct query_rebuild *b);
/* Passes a batch to the engine, which keeps its outputs. */
bool rebuild_run_task(struct query_rebuild *b, const struct query_task *t,
                      const struct query_input *in);
/* Like rebuild_run_task(), for a source shard. Waits at a record that the inferred columns cannot
 * hold. Returns false with an empty b->err if it has widened them. */
bool rebuild_run_source(struct query_rebuild *b, const char *stream, uint32_t shard,
                        const struct query_task *t, struct misfit_state *misfit,
                        const struct query_input *in);

/* ---- rebuild_table.c ---- */

/* Makes the rows of a restored or recovered view's table results of the task of a partition. */
bool rebuild_pass_table_keys(struct query_rebuild *b, const struct query_task *previous);

/* ---- rebuild_division.c ---- */

/* Removes the snapshots, and gives the run the new partitions of the revision's division. */
bool division_prepare(struct query_rebuild *b, struct query_run *q);
/* Returns true once the divided state is committed. */
bool division_attempt(struct query_rebuild *b);

/* ---- rebuild_restore.c ---- */

struct rebuild_origin {
    bool is_chosen; /* otherwise the rebuild starts from nothing */
    bool replaces_kept;
    struct query_snapshot snapshot;
    json_t *positions; /* the caller releases it, even if no snapshot is chosen */
};
/* Fills `origin`, which must be zeros, after the engine has opened the edit. Replaces the update's
 * `edit` and the engine's `lines` accordingly. */
bool rebuild_choose_origin(struct query_rebuild *b, struct rebuild_origin *origin, char **lines);

/* ---- rebuild_history.c ---- */

struct query_history;
/* Finds the range of each source shard, and sets b->progress.total. Returns NULL on failure.
 * The ranges begin at the query's start if `origin` is NULL. */
struct query_history *history_open(struct query_rebuild *b, const struct rebuild_origin *origin);
/* Returns true if records of the ranges have expired, or may have been compacted. */
bool history_lacks_records(const struct query_history *h);
/* Returns true if the query has yet to read records that the snapshot already has. */
bool history_precedes_origin(const struct query_history *h);
void history_close(struct query_history *h);
/* Returns the argument for query_edit_begin(). */
const uint64_t *history_get_horizons(const struct query_history *h);
/* Passes over the records before a time, which the engine does not need. */
bool history_skip_until(struct query_history *h, uint64_t time_ms);
/* Returns a bit for each of Query.inputs of which records were missing. `h` may be NULL. */
uint64_t history_get_lacking_inputs(const struct query_history *h);
/* Runs the records through the engine, roughly in the order of their arrival. */
bool history_replay(struct query_history *h);
/* Adds the streams that the query must pass over, and describes the records that were missing
 * from the `inputs`, which has a bit for each. */
void history_update_revision(const struct query_history *h, uint64_t inputs,
                             struct query_revision *r);
/* Extends the ranges of QUERY_RETRIED_KEY by the records that were replayed. */
void history_add_ranges(const struct query_history *h, json_t *ranges);

/* ---- rebuild_notes.c ---- */

/* Adds the writes that the commit must include. `h` is NULL if nothing was rebuilt. */
bool rebuild_add_notes(struct query_rebuild *b, const struct query_history *h,
                       struct query_writes *w);

/* ---- rebuild_failures.c ---- */

/* Writes the dead letters of the failures in the engine's reply. */
bool rebuild_write_dead_letters(struct query_rebuild *b, const struct query_reply *reply);
/* Adds the write that counts the `rejected` records and rows in the query's status. `is_complete`:
 * the rebuild has retried every record that had failed before. */
bool rebuild_count_failures(struct query_rebuild *b, uint64_t rejected, bool is_complete,
                            struct query_writes *w);

/* ---- rebuild_columns.c ---- */

/* Calls history_update_revision(), and adds the incomplete columns to its text. `h` and `origin`
 * may be NULL. */
bool rebuild_update_revision(struct query_rebuild *b, const struct query_history *h,
                             const struct rebuild_origin *origin, struct query_revision *r);
/* Returns the ranges of earlier rebuilds that still apply to the new state, or NULL on error. */
json_t *rebuild_load_earlier_ranges(struct query_rebuild *b);

#endif
