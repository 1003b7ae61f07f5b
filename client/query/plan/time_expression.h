/* time_expression.h: analyzes expressions that compute a time. No function here records an error:
 * an expression that cannot be analyzed is still valid. */
#ifndef SLUICE_QUERY_TIME_EXPRESSION_H
#define SLUICE_QUERY_TIME_EXPRESSION_H

#include "client/query/plan/planner.h"

/* Returns true for the timestamp types that have no digits after the microseconds, and for DATE. */
bool time_is_type(const char *type);
/* Returns SQL for the microseconds since the epoch of an expression that has such a type. */
const char *time_to_us_sql(struct planner *p, const char *sql, const char *type);

bool tree_is_constant(json_t *e);
/* Returns the operand of a unary call of `name`, or NULL if e is something else. */
json_t *tree_get_argument(json_t *e, const char *name);
/* Returns 1 if e is a sum of two operands, -1 for a difference, and otherwise 0. */
int tree_get_sum_sign(json_t *e);

/* The limits of a duration. They differ for months, whose length varies. */
struct time_range {
    int64_t least, greatest;
};
/* Evaluates a constant INTERVAL in microseconds. Returns false if e is not one, or is huge. */
bool time_evaluate_interval(struct planner *p, json_t *e, struct time_range *out);

/* A time that equals `base` plus a constant. */
struct shifted_time {
    json_t *base;
    int64_t offset_us;
    bool picks_last; /* an aggregate chooses the greatest or the last value of `base` */
};
/* Separates a time or its microseconds from the conversions and constants around it. With
 * `in_group`, it also removes the aggregates that return one of their values. */
struct shifted_time time_find_base(struct planner *p, json_t *e, bool in_group);

#endif
