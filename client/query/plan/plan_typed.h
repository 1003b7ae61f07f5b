/* plan_typed.h: the planner without the typing pass, which plan_make() runs first. */
#ifndef SLUICE_QUERY_PLAN_TYPED_H
#define SLUICE_QUERY_PLAN_TYPED_H

#include "client/query/plan/plan.h"

/* Plans a query with the columns that it has. `typed_text`, unless it is NULL, takes the place of
 * the translation of q->text. */
struct plan *plan_make_exact(struct duckdb *d, const Sluice__Query *q, const char *typed_text,
                             bool kafka_keys, char err[ERR_MAX]);

#endif
