/* lineage.h: follows an expression back through the SQL of a plan's statement or feed. */
#ifndef SLUICE_QUERY_LINEAGE_H
#define SLUICE_QUERY_LINEAGE_H

#include "client/query/plan/planner.h"

/* Returns a copy of e, an expression over the result of `sql`, that computes the same value from
 * the columns of one part_<r> or kept_<s>_<f> table, and sets *table to that table's name. Of a
 * UNION, only the first SELECT counts. Returns NULL if there is no such expression, or if it is not
 * found. Records no error. */
json_t *lineage_trace(struct planner *p, const char *sql, json_t *e, const char **table);

#endif
