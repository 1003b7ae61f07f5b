/* versioned_stream.h: what the planner and the shell share about latest(..., as_of := ...). */
#ifndef SLUICE_QUERY_VERSIONED_STREAM_H
#define SLUICE_QUERY_VERSIONED_STREAM_H

#include "client/query/plan/planner.h"

/* Returns SQL for the time of a version: that of time :=, or else the only one of the stream's own
 * `columns` that is a timestamp. Returns NULL and records an error if there is none. */
const char *versioned_time_sql(struct planner_stmt *s, const struct table_ref *ref,
                               const struct plan_columns *columns);

#endif
