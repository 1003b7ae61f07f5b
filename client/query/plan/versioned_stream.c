/* versioned_stream.c: see versioned_stream.h. */
#include "client/query/plan/versioned_stream.h"

#include <string.h>

#include "client/query/db/stream_columns.h"
#include "client/query/plan/time_expression.h"

const char *versioned_time_sql(struct planner_stmt *s, const struct table_ref *ref,
                               const struct plan_columns *columns)
{
    const char *name = NULL;
    size_t n = 0;
    for (const struct plan_column *c = columns->v; c < columns->v + columns->n; c++) {
        if (time_is_type(c->type) && strcmp(c->name, stream_columns[STREAM_ARRIVAL_TIME]) != 0 &&
            strcmp(c->name, "record_timestamp") != 0) {
            name = c->name;
            n++;
        }
    }
    if (ref->time != NULL || n == 1) {
        return ref->time != NULL ? ref->time : planner_name(s->planner, name);
    }
    planner_fail(s->planner, stmt_position(s, tree_offset(ref->from)),
                 "'%s' has %zu timestamp columns, so name the time of its versions: JOIN "
                 "latest(stream, time := updated_at, as_of := ...)",
                 ref->alias, n);
    return NULL;
}
