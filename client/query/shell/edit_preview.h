/* edit_preview.h: plans the update of a query, and describes what it does to the query's state.
 * The command line, the shell and the console all show this preview, which is a JSON object:
 *
 *   state        {line, operation, outcome, reason, streams} for each step that has state. The
 *                outcome is "kept", "rebuilt" (from `streams`) or "starts_empty".
 *                A kept step has `streams` if they fill its new aggregates or columns.
 *   discarded    {line, operation, ends_early} for each step of the stored SQL that is not kept
 *   corrected    the targets whose changed rows are rewritten, and whose stale rows are deleted
 *   sources      {stream, from_ms, changelog, added} for each stream that is read again. from_ms
 *                is 0 for the oldest record. edit_sources_check() adds `complete`. `changelog`
 *                means that only the newest record of each key is needed.
 *                `fills` names the columns that are computed from the stream, and
 *                `replaces_state` is true if its records take the place of discarded state.
 *   snapshot     true if the previous state is kept for a day
 *   restores     if present, the rebuild starts from the snapshot from before this version
 *   rebuild_memory_mib  if present, one worker converts the whole state with at least this memory.
 *   memory_grows        with it: true if that worker's query-memory is the only limit.
 *                edit_memory_check() adds `exceeds_memory`.
 *   loses_state  true if state is discarded that cannot be computed again
 *   keeps_failures      true if rows that fail are written to a stream
 *   summary      {label, text}: the same as lines for people */
#ifndef SLUICE_QUERY_EDIT_PREVIEW_H
#define SLUICE_QUERY_EDIT_PREVIEW_H

#include <jansson.h>

#include "client/common/query_items.h"
#include "client/query/plan/plan.h"

struct edit_snapshot {
    uint64_t version;
    Sluice__Query *query;
    json_t *positions;
};

struct edit_request {
    bool may_keep_engine;    /* the user has not chosen one */
    Sluice__JobInfo *stored; /* has a query */
    Sluice__Query *running;  /* has the columns that workers have widened; may be NULL */
    uint32_t feature_level;
    json_t *preview;                                     /* set by edit_preview_plan() */
    struct edit_snapshot snapshots[QUERY_SNAPSHOTS_MAX]; /* newest first */
    size_t n_snapshots;
    const struct edit_snapshot *restored; /* set by edit_preview_plan(); may be NULL */
};

/* Moves q->edit, which must be present, to `out`. Call edit_request_deinit() even on failure. */
bool edit_request_init(struct edit_request *out, Sluice__Query *q, char err[ERR_MAX]);
void edit_request_deinit(struct edit_request *r);

/* Returns the version whose inferred columns and rules `q` continues: the stored query, unless `q`
 * returns to the text of a snapshot. */
const Sluice__Query *edit_request_get_base(const struct edit_request *r, const Sluice__Query *q);

/* Like plan_make(), for a query that replaces the stored one. Gives `q` the columns and the
 * revision that keep the most state, and sets r->preview. Does no I/O. */
struct plan *edit_preview_plan(struct duckdb *d, Sluice__Query *q, struct edit_request *r,
                               char err[ERR_MAX]);

/* Appends a line to the summary, unless it has that line already. */
void edit_preview_add_line(json_t *preview, const char *label, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

struct streams;
/* Sets r->running, and r->snapshots to those that can be read. */
void edit_snapshots_load(struct streams *s, struct edit_request *r);
/* Adds a warning to r->preview if the current state is too large for a rebuild. */
void edit_memory_check(struct streams *s, const struct edit_request *r);
/* Checks whether the streams that are read again still have their records, and adds the result to
 * the preview. `complete` is null if a request fails. The console has the same check
 * (web/src/jobs/query_preview.ts). */
void edit_sources_check(struct streams *s, const struct edit_request *r);

#endif
