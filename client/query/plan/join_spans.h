/* join_spans.h: finds the conditions of a join that limit how far the times of its sides differ. */
#ifndef SLUICE_QUERY_JOIN_SPANS_H
#define SLUICE_QUERY_JOIN_SPANS_H

#include "client/query/plan/lower.h"

enum { JOIN_SPANS_MAX = 8 };

/* In every result, times[1] - times[0] is within the inclusive limits. */
struct join_span {
    json_t *times[2];     /* resolved expressions of the left and the right side */
    int64_t lower, upper; /* microseconds; -OPERATOR_UNBOUNDED or OPERATOR_UNBOUNDED for none */
    bool is_integer;      /* the times and limits are integers, whose unit is unknown */
    bool is_equality;
};
struct join_spans {
    struct join_span v[JOIN_SPANS_MAX];
    size_t n;
    bool slides; /* the join is one of slide() */
};

/* Returns the spans in an array of resolved conditions. The planner owns them. */
struct join_spans *join_spans_find(struct lowering *l, json_t *conditions,
                                   const struct row_view *left, const struct row_view *right);

#endif
