/* rewrite_slide.c: slide(). Aggregates become window functions, and no frame reaches further back
 * than the interval. A join keeps the rows whose times are within the interval.
 *
 * A row's position is its time * 2^32 plus its rank among the rows of that time. A RANGE over
 * positions can then limit a frame by time and still see its rows in their total order. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "client/query/shell/rewrite_impl.h"
#include "proto/base.h"

#define RANKS "4294967296"

struct sliding_select {
    struct rewriter *rewriter;
    const struct select_source *source; /* its `order` is the position */
    const char *rank;                   /* hidden column with the rank */
    json_t *groups;
};

/* ---- frames ---- */

/* Returns the frame of the rows of the last `us` microseconds. With `peers`, it includes the later
 * rows that have the current row's time. */
static const char *time_frame(const struct sliding_select *s, int64_t us, bool peers)
{
    struct planner *p = &s->rewriter->planner;
    return planner_text(
        p,
        "ORDER BY %s RANGE BETWEEN CAST(%" PRId64 " AS HUGEINT) * " RANKS " + %s PRECEDING AND %s",
        s->source->order, us, s->rank,
        peers ? planner_text(p, RANKS " - 1 - %s FOLLOWING", s->rank) : "CURRENT ROW");
}

/* Returns the window function `call` with the given frame, over the partitions of `like`. */
static json_t *window_like(const struct sliding_select *s, json_t *like, const char *call,
                           const char *frame)
{
    struct planner *p = &s->rewriter->planner;
    json_t *e = planner_expression(p, planner_text(p, "%s OVER (%s)", call, frame));
    json_object_set(e, "partitions", json_object_get(like, "partitions"));
    return e;
}

/* Returns a copy of a window function with another order and frame. */
static json_t *with_frame(const struct sliding_select *s, json_t *e, const char *frame)
{
    static const char *const members[] = {"orders", "start", "end", "start_expr", "end_expr"};
    json_t *copy = planner_own_tree(&s->rewriter->planner, json_deep_copy(e));
    json_t *model = window_like(s, e, "count(*)", frame);
    json_object_set_new(copy, "alias", json_string(""));
    for (size_t i = 0; i < ARRAY_LEN(members); i++) {
        json_object_set(copy, members[i], json_object_get(model, members[i]));
    }
    return copy;
}

/* Returns an expression that is `inside` if the row `back` rows earlier is within the interval, and
 * otherwise `outside`. */
static json_t *choose_by_age(const struct sliding_select *s, json_t *e, const char *back,
                             json_t *inside, json_t *outside)
{
    struct planner *p = &s->rewriter->planner;
    const char *time = s->source->time;
    json_t *earlier = window_like(s, e, planner_text(p, "lag(%s, %s)", time, back),
                                  planner_text(p, "ORDER BY %s", s->source->order));
    json_t *choice = planner_expression(
        p, planner_text(p, "CASE WHEN 0 >= %s - %" PRId64 " THEN 0 ELSE NULL END", time,
                        s->source->call->ref.size_us));
    json_t *check = json_array_get(json_object_get(choice, "case_checks"), 0);
    json_object_set(json_object_get(check, "when_expr"), "left", earlier);
    json_object_set(check, "then_expr", inside);
    if (json_is_object(outside)) {
        json_object_set(choice, "else_expr", outside);
    }
    return choice;
}

/* ---- window functions ---- */

static bool is_ordered_by_time(const struct sliding_select *s, json_t *e)
{
    const char *time = s->source->call->ref.time;
    json_t *orders = json_object_get(e, "orders"), *first = json_array_get(orders, 0);
    json_t *own = planner_expression(&s->rewriter->planner,
                                     time != NULL ? time : stream_columns[STREAM_ARRIVAL_TIME]);
    return first == NULL || (json_array_size(orders) == 1 && !tree_is(first, "DESCENDING") &&
                             own != NULL && tree_same(json_object_get(first, "expression"), own));
}

/* Returns the replacement for an aggregate or value function, or NULL for any other frame. */
static json_t *limit_frame(const struct sliding_select *s, json_t *e)
{
    struct planner *p = &s->rewriter->planner;
    const char *start = tree_text(e, "start"), *end = tree_text(e, "end");
    json_t *bound = json_object_get(e, "start_expr");
    int64_t size = s->source->call->ref.size_us, us = size;
    bool peers = strcmp(end, "CURRENT_ROW_RANGE") == 0;
    if (!peers && strcmp(end, "CURRENT_ROW_ROWS") != 0) {
        return NULL;
    }
    if (strcmp(start, "EXPR_PRECEDING_ROWS") == 0) {
        const char *back = planner_expression_text(p, bound);
        const char *rows = planner_text(p, "ORDER BY %s ROWS %s PRECEDING", s->source->order, back);
        return choose_by_age(s, e, back, with_frame(s, e, rows),
                             with_frame(s, e, time_frame(s, size, false)));
    }
    bool ok = strcmp(start, "UNBOUNDED_PRECEDING") == 0 ||
              (strcmp(start, "EXPR_PRECEDING_RANGE") == 0 &&
               stmt_eval_interval(&s->rewriter->stmt, bound, &us));
    return ok ? with_frame(s, e, time_frame(s, us < size ? us : size, peers)) : NULL;
}

static json_t *limit_window_function(const struct sliding_select *s, json_t *e)
{
    struct planner *p = &s->rewriter->planner;
    if (!is_ordered_by_time(s, e)) {
        return NULL;
    }
    if (tree_is(e, "WINDOW_ROW_NUMBER")) {
        return window_like(s, e, "count(*)", time_frame(s, s->source->call->ref.size_us, false));
    }
    if (tree_is(e, "WINDOW_LAG") && !json_is_true(json_object_get(e, "ignore_nulls"))) {
        json_t *offset = json_object_get(e, "offset_expr");
        return choose_by_age(s, e,
                             json_is_object(offset) ? planner_expression_text(p, offset) : "1",
                             with_frame(s, e, planner_text(p, "ORDER BY %s", s->source->order)),
                             json_object_get(e, "default_expr"));
    }
    bool framed = tree_is(e, "WINDOW_AGGREGATE") || strstr(tree_text(e, "type"), "_VALUE") != NULL;
    return framed ? limit_frame(s, e) : NULL;
}

static json_t *aggregate_to_window(const struct sliding_select *s, json_t *e)
{
    const char *call = planner_expression_text(&s->rewriter->planner, e);
    json_t *like =
        planner_own_tree(&s->rewriter->planner, json_pack("{s:O}", "partitions", s->groups));
    return call != NULL
               ? window_like(s, like, call, time_frame(s, s->source->call->ref.size_us, true))
               : NULL;
}

/* Replaces the aggregates and window functions within an expression. */
static void slide_functions(const struct sliding_select *s, json_t *e)
{
    bool window = tree_is_window(e, NULL);
    if (window || rewrite_is_aggregate(e, s->rewriter)) {
        json_t *replacement = window ? limit_window_function(s, e) : aggregate_to_window(s, e);
        if (replacement != NULL) {
            tree_replace(e, replacement);
        } else {
            rewrite_fail(s->rewriter, e,
                         "with slide(), the shell supports aggregates, LAG and ROW_NUMBER() over "
                         "frames that are ordered by time and end at the current row");
        }
        return;
    }
    const char *key;
    json_t *child;
    size_t i;
    json_array_foreach(e, i, child)
    {
        slide_functions(s, child);
    }
    json_object_foreach(e, key, child)
    {
        if (strcmp(key, "subquery") != 0) {
            slide_functions(s, child);
        }
    }
}

/* ---- GROUP BY ---- */

/* Returns the select item that a GROUP BY item names by its position or alias, or else e. */
static json_t *resolve_group(json_t *list, json_t *e, const struct plan_columns *columns)
{
    json_t *position = json_object_get(json_object_get(e, "value"), "value");
    json_t *names = json_object_get(e, "column_names"), *item;
    const char *name = json_string_value(json_array_get(names, 0));
    size_t i;
    json_array_foreach(list, i, item)
    {
        if ((json_is_integer(position) && json_integer_value(position) == (json_int_t)i + 1) ||
            (json_array_size(names) == 1 && strcasecmp(tree_text(item, "alias"), name) == 0 &&
             !plan_columns_contain(columns, name))) {
            return item;
        }
    }
    return e;
}

/* Returns the expressions of GROUP BY, and turns the SELECT into one without groups. */
static json_t *take_groups(struct rewriter *r, json_t *select, const struct plan_columns *columns)
{
    json_t *list = json_object_get(select, "select_list"), *e;
    json_t *groups = planner_own_tree(&r->planner, json_array());
    bool all = strcmp(tree_text(select, "aggregate_handling"), "FORCE_AGGREGATES") == 0;
    size_t i;
    json_array_foreach(all ? list : json_object_get(select, "group_expressions"), i, e)
    {
        if (tree_find(e, rewrite_is_aggregate, r) == NULL) {
            json_t *key = json_deep_copy(all ? e : resolve_group(list, e, columns));
            json_object_set_new(key, "alias", json_string(""));
            json_array_append_new(groups, key);
        }
    }
    if (json_is_object(json_object_get(select, "having"))) {
        rewrite_add_condition(select, "qualify", json_object_get(select, "having"));
    }
    json_object_set_new(select, "having", json_null());
    json_object_set_new(select, "group_expressions", json_array());
    json_object_set_new(select, "group_sets", json_array());
    json_object_set_new(select, "aggregate_handling", json_string("STANDARD_HANDLING"));
    return groups;
}

/* ---- the SELECT ---- */

/* Gives a call of slide() its hidden columns, and gets its other columns. Returns the name of the
 * rank. */
static const char *replace_slide(struct rewriter *r, struct select_sources *all,
                                 struct select_source *source, struct plan_columns *columns)
{
    struct planner *p = &r->planner;
    const struct table_ref *ref = &source->call->ref;
    const char *rank = rewrite_new_name(r, "__rank");
    source->time = rewrite_new_name(r, "__time");
    source->order = rewrite_new_name(r, "__position");
    rewrite_describe_input(r, source->call, columns);
    rewrite_replace_source(
        r, source,
        planner_text(
            p,
            "SELECT *, CAST(%s AS HUGEINT) * " RANKS " + %s AS %s FROM (SELECT * EXCLUDE "
            "(" RECORD_COLUMN_NAMES "), %s AS %s, row_number() OVER (PARTITION BY %s "
            "ORDER BY %s) AS %s FROM %s AS %s WHERE " RECORD_STATE " = %d AND %s IS NOT NULL)",
            source->time, rank, source->order, rewrite_time_sql(r, ref), source->time, source->time,
            rewrite_order_sql(ref), rank, rewrite_records_sql(r, source->call->stream),
            planner_name(p, source->alias), RECORD_VALID, source->time));
    rewrite_hide_column(all, source, source->time);
    rewrite_hide_column(all, source, source->order);
    rewrite_hide_column(all, source, rank);
    return rank;
}

/* Returns the reason why the SELECT cannot be rewritten, or NULL. */
static const char *find_obstacle(struct rewriter *r, struct select_sources *all)
{
    bool grouped = rewrite_is_grouped(r, all->select);
    bool over = tree_find_in_outputs(all->select, tree_is_window, NULL) != NULL;
    const struct select_source *first = NULL;
    size_t streams = 0;
    bool direct = true, same = true, outer = all->keeps_right;
    for (size_t i = 0; i < all->n; i++) {
        const struct select_source *s = &all->v[i];
        if ((s->origin & ~(unsigned)ORIGIN_LATEST) != 0) {
            first = first != NULL ? first : s;
            streams++;
            direct = direct && s->call != NULL && s->origin == ORIGIN_SLIDE;
            same = direct && same && s->call->ref.size_us == first->call->ref.size_us;
            outer |= s->join != NULL && strcmp(tree_text(s->join, "join_type"), "INNER") != 0;
        }
    }
    if (streams > 1 && (!same || outer || grouped || over)) {
        return "the shell supports a join of slide() as an inner join, with the same interval on "
               "both sides, and without aggregates";
    }
    if (!direct && (grouped || over)) {
        return "in the shell, slide() must be in the FROM of the SELECT that aggregates it";
    }
    if ((grouped && over) || json_array_size(json_object_get(all->select, "group_sets")) > 1) {
        return "slide() supports either a simple GROUP BY or OVER in one SELECT";
    }
    return direct && (outer || rewrite_exposes_hidden(all))
               ? "with slide(), start FROM with the stream, and select columns by name or with *"
               : NULL;
}

void rewrite_slide(struct rewriter *r, struct select_sources *all)
{
    struct planner *p = &r->planner;
    struct sliding_select s = {.rewriter = r};
    struct plan_columns columns = {.v = NULL};
    const char *obstacle = find_obstacle(r, all), *times = NULL;
    if (obstacle != NULL) {
        rewrite_fail(r, all->v[0].from, obstacle);
        return;
    }
    for (size_t i = 0; i < all->n; i++) {
        struct select_source *source = &all->v[i];
        if (source->origin == ORIGIN_SLIDE && source->call != NULL) {
            s.source = source;
            s.rank = replace_slide(r, all, source, &columns);
            times = times != NULL ? planner_text(p, "%s, %s", times, source->time) : source->time;
        }
    }
    if (s.source != NULL && times != s.source->time) {
        const char *near = planner_text(p, "greatest(%s) - least(%s) <= %" PRId64, times, times,
                                        s.source->call->ref.size_us);
        rewrite_add_condition(all->select, "where_clause", planner_expression(p, near));
    } else if (s.source != NULL) {
        s.groups = take_groups(r, all->select, &columns);
        slide_functions(&s, json_object_get(all->select, "select_list"));
        slide_functions(&s, json_object_get(all->select, "qualify"));
        slide_functions(&s, json_object_get(all->select, "modifiers"));
    }
    plan_columns_free(&columns);
}
