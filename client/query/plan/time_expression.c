/* time_expression.c: see time_expression.h. */
#include "client/query/plan/time_expression.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/db/rows.h"
#include "proto/base.h"
#include "proto/util/str.h"

#define DAY_US INT64_C(86400000000)
enum { INTERVAL_DAYS_MAX = 36600 }; /* sums of such intervals stay far from an overflow */

bool time_is_type(const char *type)
{
    static const char *const types[] = {"TIMESTAMP", "TIMESTAMP WITH TIME ZONE", "TIMESTAMP_MS",
                                        "TIMESTAMP_S", "DATE"};
    return type != NULL && str_in_list(type, types, ARRAY_LEN(types));
}

static bool has_microseconds(const char *type)
{
    return strcmp(type, "TIMESTAMP") == 0 || strcmp(type, "TIMESTAMP WITH TIME ZONE") == 0;
}

const char *time_to_us_sql(struct planner *p, const char *sql, const char *type)
{
    return has_microseconds(type) ? planner_text(p, "epoch_us(%s)", sql)
                                  : planner_text(p, "epoch_us(CAST(%s AS TIMESTAMP))", sql);
}

/* ---- trees ---- */

static bool is_variable(json_t *e, void *unused)
{
    (void)unused;
    return tree_is(e, "COLUMN_REF") || tree_is(e, "STAR") || tree_is(e, "SUBQUERY");
}

bool tree_is_constant(json_t *e)
{
    return tree_find(e, is_variable, NULL) == NULL;
}

static json_t *get_child(json_t *e, size_t i)
{
    return json_array_get(json_object_get(e, "children"), i);
}

json_t *tree_get_argument(json_t *e, const char *name)
{
    bool is_call = tree_is(e, "FUNCTION") && strcasecmp(tree_text(e, "function_name"), name) == 0;
    return is_call && get_child(e, 1) == NULL ? get_child(e, 0) : NULL;
}

int tree_get_sum_sign(json_t *e)
{
    const char *name = get_child(e, 1) != NULL ? tree_text(e, "function_name") : "";
    return (strcmp(name, "+") == 0) - (strcmp(name, "-") == 0);
}

/* ---- constants ---- */

/* Returns the value of a query as a string, or "". */
static const char *query_value(struct planner *p, const char *query)
{
    char ignored[ERR_MAX], *value = rows_value(p->duckdb, query, ignored);
    return value != NULL ? planner_own(p, value) : "";
}

bool time_evaluate_interval(struct planner *p, json_t *e, struct time_range *out)
{
    const char *sql = tree_is_constant(e) ? planner_expression_text(p, e) : NULL;
    if (sql == NULL ||
        strcmp(query_value(p, planner_text(p, "SELECT typeof(%s)", sql)), "INTERVAL") != 0) {
        return false;
    }
    const char *parts = query_value(
        p, planner_text(p,
                        "SELECT try(m || ' ' || epoch_us(i - to_months(m))) FROM (SELECT i, "
                        "CAST(12 * datepart('year', i) + datepart('month', i) AS INTEGER) AS m "
                        "FROM (SELECT try(%s) AS i))",
                        sql));
    char *end;
    int64_t months = strtoll(parts, &end, 10), us = strtoll(end, NULL, 10);
    if (end == parts || llabs(months) > INTERVAL_DAYS_MAX / 31 ||
        llabs(us / DAY_US) > INTERVAL_DAYS_MAX) {
        return false;
    }
    out->least = us + months * (months > 0 ? 28 : 31) * DAY_US;
    out->greatest = us + months * (months > 0 ? 31 : 28) * DAY_US;
    return true;
}

/* ---- the base of a time ---- */

static bool is_exact_cast(struct planner *p, json_t *e)
{
    if (!tree_is(e, "CAST")) {
        return false;
    }
    json_t *cast = planner_own_tree(p, json_copy(e));
    json_object_set(cast, "child", planner_expression(p, "NULL"));
    const char *sql = planner_expression_text(p, cast);
    return sql != NULL &&
           has_microseconds(query_value(p, planner_text(p, "SELECT typeof(%s)", sql)));
}

/* Removes a constant that is added to the base. A number counts only if the base is `in_us`. */
static bool remove_offset(struct planner *p, struct shifted_time *t, bool in_us)
{
    int sign = tree_get_sum_sign(t->base);
    if (sign == 0) {
        return false;
    }
    size_t constant = sign > 0 && tree_is_constant(get_child(t->base, 0)) ? 0 : 1;
    struct time_range by;
    if (in_us && tree_integer(get_child(t->base, constant), &by.least)) {
        by.greatest = by.least;
    } else if (!time_evaluate_interval(p, get_child(t->base, constant), &by)) {
        return false;
    }
    if (by.least != by.greatest || llabs(by.least / DAY_US) > INTERVAL_DAYS_MAX ||
        llabs(t->offset_us / DAY_US) > INTERVAL_DAYS_MAX) {
        return false;
    }
    t->offset_us += sign * by.least;
    t->base = get_child(t->base, 1 - constant);
    return true;
}

static bool remove_aggregate(struct shifted_time *t)
{
    static const char *const firsts[] = {"min",     "first",   "any_value", "arbitrary",
                                         "arg_min", "arg_max", "min_by",    "max_by"};
    static const char *const lasts[] = {"max", "last"};
    const char *name = tree_is(t->base, "FUNCTION") ? tree_text(t->base, "function_name") : "";
    bool is_last = str_in_list_ignoring_case(name, lasts, ARRAY_LEN(lasts));
    if (!is_last && !str_in_list_ignoring_case(name, firsts, ARRAY_LEN(firsts))) {
        return false;
    }
    t->picks_last |= is_last;
    t->base = get_child(t->base, 0);
    return true;
}

struct shifted_time time_find_base(struct planner *p, json_t *e, bool in_group)
{
    struct shifted_time t = {.base = e};
    for (bool in_us = true;;) {
        json_t *converted = tree_get_argument(t.base, "epoch_us");
        if (converted != NULL || is_exact_cast(p, t.base)) {
            t.base = converted != NULL ? converted : json_object_get(t.base, "child");
            in_us = false;
        } else if (tree_is(t.base, "OPERATOR_TRY")) {
            t.base = get_child(t.base, 0);
        } else if (!remove_offset(p, &t, in_us) && !(in_group && remove_aggregate(&t))) {
            return t;
        }
    }
}
