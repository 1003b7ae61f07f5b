/* edit_preview.h: plans the update of a query, and describes what it does to the query's state.
 * The command line, the shell and the console all show this preview, which is a JSON object:
 *
 *   state        {line, operation, outcome, reason, streams} for each step that has state. The
 *                outcome is "kept", "rebuilt" (from `streams`) or "starts_empty".
 *   discarded    {line, operation, ends_early} for each step of the stored SQL that is not kept
 *   corrected    the targets whose changed rows are rewritten, and whose stale rows are deleted
 *   sources      {stream, from_ms, changelog, added} for each stream that is read again. from_ms
 *                is 0 for the oldest record. edit_sources_check() adds `complete`.
 *   loses_state  true if state is discarded that cannot be computed again
 *   summary      {label, text}: the same as lines for people */
#ifndef SLUICE_QUERY_EDIT_PREVIEW_H
#define SLUICE_QUERY_EDIT_PREVIEW_H

#include <jansson.h>

#include "client/query/plan/plan.h"

struct edit_request {
    bool may_keep_engine;    /* the user has not chosen one */
    Sluice__JobInfo *stored; /* has a query */
    uint32_t feature_level;
    json_t *preview; /* set by edit_preview_plan() */
};

/* Moves q->edit, which must be present, to `out`. Call edit_request_deinit() even on failure. */
bool edit_request_init(struct edit_request *out, Sluice__Query *q, char err[ERR_MAX]);
void edit_request_deinit(struct edit_request *r);

/* Like plan_make(), for a query that replaces the stored one. Gives `q` the columns and the
 * revision that keep the most state, and sets r->preview. Does no I/O. */
struct plan *edit_preview_plan(struct duckdb *d, Sluice__Query *q, struct edit_request *r,
                               char err[ERR_MAX]);

/* Appends a line to the summary, unless it has that line already. */
void edit_preview_add_line(json_t *preview, const char *label, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

struct streams;
/* Checks whether the streams that are read again still have their records, and adds the result to
 * the preview. `complete` is null if a request fails. The console has the same check
 * (web/src/jobs/query_preview.ts). */
void edit_sources_check(struct streams *s, json_t *preview);

#endif
