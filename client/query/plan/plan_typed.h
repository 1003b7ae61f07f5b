/* plan_typed.h: the planner's two halves. plan_make() runs the typing pass first. */
#ifndef SLUICE_QUERY_PLAN_TYPED_H
#define SLUICE_QUERY_PLAN_TYPED_H

#include "client/query/plan/plan.h"

/* Plans a query with the columns that it has. `typed_text`, unless it is NULL, takes the place of
 * the translation of q->text. */
struct plan *plan_make_exact(struct duckdb *d, const Sluice__Query *q, const char *typed_text,
                             bool kafka_keys, char err[ERR_MAX]);

/* Appends the warnings about a valid plan to `notice`, each after a semicolon if it is not the
 * first. `d` is the database that has made the plan. */
void plan_append_warnings(struct duckdb *d, const struct plan *plan, char notice[ERR_MAX]);

#endif
