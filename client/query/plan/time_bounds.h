/* time_bounds.h: carries watermarks through the steps of a plan, by bounds and probes (plan.h). */
#ifndef SLUICE_QUERY_TIME_BOUNDS_H
#define SLUICE_QUERY_TIME_BOUNDS_H

#include "client/query/plan/planner.h"

/* Returns the scan of a probe. `rows` is a SELECT with __at and __time, and `time` is SQL over it
 * for an event time in microseconds. */
const char *probe_scan_sql(struct planner *p, const char *rows, const char *time);
/* Returns the scan of a probe for e, a time over a feed's columns, or NULL if it cannot be printed.
 * If possible, it also counts the rows that the feed filters out. */
const char *probe_feed_sql(struct planner *p, const struct plan_feed *f, json_t *e);
/* Adds a probe to a statement that has all its other feeds. Returns its index in s->feeds. */
unsigned probe_add(struct plan_statement *s, unsigned relation, const char *scan, int64_t delay_us);

/* Gives bounds to the feeds that read event times from earlier steps, where they can be derived. */
void time_bounds_derive(struct planner *p);
/* Returns a statement whose event times come from a join and have no bounds, or NULL. */
const struct plan_statement *time_bounds_find_missing(const struct plan *plan);

#endif
