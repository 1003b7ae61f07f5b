/* engine_edit.h: computes the state of an edited query from the state of its previous version and
 * from the records of its streams, as plan_edit.h has decided. All partitions run in this process,
 * and pass their blocks to each other directly. The results are new states, and corrections for
 * the updating targets. The caller:
 *
 * 1. opens the partitions of both versions, restores the previous ones, and passes tables to the
 *    new ones;
 * 2. calls engine_edit_begin(), after which the previous partitions can be closed;
 * 3. runs each source shard up to the query's position;
 * 4. calls engine_edit_end(), and saves the new partitions and the corrections.
 *
 * If plan_edit.is_local is set, it may take steps 1, 2 and 4 for one partition at a time. After a
 * failure, the edit must be closed. */
#ifndef SLUICE_QUERY_ENGINE_EDIT_H
#define SLUICE_QUERY_ENGINE_EDIT_H

#include <jansson.h>

#include "client/query/engine/engine.h"
#include "client/query/plan/plan_edit.h"

struct engine_edit;

struct engine_edit_options {
    struct engine_options previous;
    struct statement_set finished; /* this and `restarts`: see struct plan_edit_options */
    bool restarts;
};
/* `next` must have no tasks, and can afterwards only be used for the edit. Returns NULL and fills
 * `err` if the previous version cannot be planned. */
struct engine_edit *engine_edit_open(struct engine *next, const struct engine_edit_options *o,
                                     char err[ERR_MAX]);
/* Plans the edit again, before any task is opened. If the snapshot `o` has the state that
 * the rebuild computes, the rebuild continues that state: the caller also opens and restores the
 * snapshot's partitions in step 1, and passes only later records in step 3. Otherwise, or if `o` is
 * NULL, the edit has no snapshot. */
void engine_edit_set_snapshot(struct engine_edit *x, const struct engine_edit_options *o,
                              enum edit_restore restore);
/* Returns the engine of the snapshot's version, or NULL. */
struct engine *engine_edit_get_snapshot(const struct engine_edit *x);
/* See plan_edit_discards_state(). */
bool engine_edit_discards_state(const struct engine_edit *x);
/* All tasks must be closed. */
void engine_edit_close(struct engine_edit *x);
const struct plan_edit *engine_edit_get_plan(const struct engine_edit *x);
struct engine *engine_edit_get_previous(const struct engine_edit *x);
/* Returns a bit for each of Query.tables that the caller must pass to the new partitions. */
uint64_t engine_edit_get_tables(const struct engine_edit *x);

/* Makes a partition of either version part of the edit. Returns false if its number is invalid. */
bool engine_edit_add_task(struct engine_edit *x, struct engine_task *t);
/* Call this before closing any task. */
void engine_edit_remove_task(struct engine_edit *x, const struct engine_task *t);

/* Replaces engine_run(). A previous partition gets the blocks after its saved state, if any.
 * `failures` gets the new version's ENGINE_REJECTED and ENGINE_ERRORS, without an input record. */
bool engine_edit_run(struct engine_edit *x, struct engine_task *t, const struct engine_input *in,
                     const struct engine_sink *failures, char err[ERR_MAX]);
/* `horizons_ms` has a time for each of Query.inputs, before which records may have expired.
 * `failures` is as in engine_edit_run(). */
bool engine_edit_begin(struct engine_edit *x, const uint64_t *horizons_ms,
                       const struct engine_sink *failures, char err[ERR_MAX]);
/* Returns a time before which step 3 needs no records. It is 0 unless only windows are filled. */
uint64_t engine_edit_get_first_ms(const struct engine_edit *x);
/* Returns a bit for each of Query.inputs whose failed records step 3 adds to the results. */
uint64_t engine_edit_get_retried_inputs(const struct engine_edit *x);
/* Sets `counts` to the late and failed records of the whole rebuild. `failures` gets those of this
 * call, as in engine_edit_run(). */
bool engine_edit_end(struct engine_edit *x, const struct engine_sink *failures,
                     struct engine_counts *counts, char err[ERR_MAX]);
/* Returns a new array with the names of plan_incomplete.h, after step 4. `lacking_inputs` has a bit
 * for each of Query.inputs of which step 3 could not read all records. A second line of
 * `previous_names` has those of the snapshot. */
json_t *engine_edit_list_incomplete(const struct engine_edit *x, uint64_t lacking_inputs,
                                    const char *previous_names);
/* Passes the corrections on, as records for the hidden stream. */
void engine_edit_save_results(struct engine_edit *x,
                              void (*block)(void *user, const void *data, size_t len), void *user);

#endif
