/* plan_slide.c: builds statements over slide(), which emit a result for each new row, computed over
 * the rows of the preceding `size`.
 *
 * Aggregates become window functions, so one run over all buffered rows yields the results of all
 * new rows. A statement with row-based frames instead runs once per new row. */
#include <inttypes.h>
#include <string.h>

#include "client/query/plan/planner.h"
#include "client/query/db/stream_columns.h"
#include "proto/base.h"

static const char is_new[] =
    "__t >= (SELECT new_from FROM now) AND __t < (SELECT new_until FROM now)";

static bool fail_unsupported(struct planner_stmt *s, const char *err)
{
    return planner_fail(s->planner, s->script->query.p,
                        "%s: split the statement into steps with CREATE STREAM name AS SELECT ...",
                        err);
}

/* ---- joins ---- */

static bool check_join_types(struct planner_stmt *s, const struct from_clause *f)
{
    bool simple = !f->keeps_table_rows;
    for (size_t i = 0; i < f->n; i++) {
        simple = simple && (f->items[i].streams == 0 || !f->items[i].nullable);
    }
    return simple ||
           fail_unsupported(s, "slide() supports only inner joins, and LEFT JOIN with tables");
}

/* Builds a join of sliding windows. Joined rows are at most `size` apart, and each result is
 * emitted when its latest row arrives. */
static void build_join(struct planner_stmt *s, struct sql_wrapper *f)
{
    struct planner *p = s->planner;
    struct sql q;
    size_t n = 0;
    sql_begin(&q);
    for (size_t i = 0; i < s->n; i++) {
        struct table_ref *m = &s->refs[i];
        if ((s->streams >> i & 1) != 0) {
            const char *time = planner_text(p, "__t%zu", i), *key = planner_text(p, "__k%zu", i);
            build_table_ref(s, m, planner_text(p, "__time AS %s, __key AS %s, ", time, key),
                            state_table_name(s, m));
            tree_hide_column(s->node, m->alias, time);
            tree_hide_column(s->node, m->alias, key);
            fprintf(q.out, "%s%s.%s", n++ > 0 ? ", " : "", planner_name(p, m->alias), time);
            f->key = planner_text(p, "%s.%s", planner_name(p, m->alias), key);
        }
    }
    const char *times = planner_end(p, &q);
    build_column(s, planner_text(p, "greatest(%s)", times));
    build_column(s, planner_text(p, "least(%s)", times));
    build_column(s, f->key);
    f->key = "__k";
    f->hidden = ", __t, __first, __k";
    f->where = planner_text(p, "%s AND __t - __first <= %" PRId64, is_new, s->size_us);
}

/* ---- aggregates ---- */

static void aggregates_to_windows(struct planner_stmt *s, json_t *e, const char *over)
{
    struct planner *p = s->planner;
    const char *key;
    json_t *v;
    size_t i;
    if (json_is_object(e) && tree_is_aggregate(e, p)) {
        const char *text = planner_expression_text(p, e);
        json_t *window = text != NULL
                             ? planner_expression(p, planner_text(p, "%s OVER (%s)", text, over))
                             : NULL;
        if (window != NULL) {
            tree_replace(e, window);
        }
        return;
    }
    json_array_foreach(e, i, v)
    {
        aggregates_to_windows(s, v, over);
    }
    if (json_is_object(e)) {
        json_object_foreach(e, key, v)
        {
            if (strcmp(key, "subquery") != 0) {
                aggregates_to_windows(s, v, over);
            }
        }
    }
}

static const char *frame_text(struct planner_stmt *s, int64_t us)
{
    return planner_text(s->planner,
                        "ORDER BY %s.__t RANGE BETWEEN %" PRId64 " PRECEDING AND CURRENT ROW",
                        planner_name(s->planner, s->main->alias), us);
}

static bool build_groups(struct planner_stmt *s, struct sql_wrapper *f, struct from_clause *from)
{
    struct planner *p = s->planner;
    json_t *list[PLAN_GROUPS_MAX], *having = json_object_get(s->node, "having");
    json_t *select = json_object_get(s->node, "select_list");
    size_t n;
    if (!from_groups(from, s->node, list, &n) || tree_find(select, tree_is_window, NULL) != NULL ||
        !json_is_null(json_object_get(s->node, "qualify"))) {
        return fail_unsupported(s, "slide() supports only a simple GROUP BY");
    }
    struct sql q;
    sql_begin(&q);
    for (size_t i = 0; i < n; i++) {
        fprintf(q.out, "%s(%s)", i == 0 ? "PARTITION BY " : ", ",
                planner_expression_text(p, list[i]));
    }
    fprintf(q.out, " %s", frame_text(s, s->size_us));
    const char *over = planner_end(p, &q);
    aggregates_to_windows(s, select, over);
    if (!json_is_null(having)) {
        aggregates_to_windows(s, having, over);
        json_array_append(select, having);
        f->hidden = ", __having";
        f->where = planner_text(p, "__having AND %s", is_new);
    }
    json_object_set_new(s->node, "having", json_null());
    json_object_set_new(s->node, "group_expressions", json_array());
    json_object_set_new(s->node, "group_sets", json_array());
    json_object_set_new(s->node, "aggregate_handling", json_string("STANDARD_HANDLING"));
    return true;
}

/* ---- window functions ---- */

/* Returns true if e is the expression that gives the stream's rows their time. */
static bool is_event_time(struct planner_stmt *s, json_t *e)
{
    const struct table_ref *m = s->main;
    const struct plan_relation *r = table_ref_relation(s, m);
    const char *last = tree_column_name(e);
    if (last != NULL && strcmp(last, "__time") == 0) {
        return true;
    }
    const char *time = m->time;
    if (time == NULL && r->kind == PLAN_SOURCE) {
        time = planner_name(s->planner,
                            r->columns.v[r->columns.n - STREAM_COLUMNS + STREAM_ARRIVAL_TIME].name);
    }
    json_t *ours = time != NULL ? planner_expression(s->planner, time) : NULL;
    return ours != NULL && tree_same(e, ours);
}

struct frame_analysis {
    struct planner_stmt *stmt;
    /* some window function has a frame that is not a time range ending at the current row */
    bool by_rows;
};

/* tree_find() visitor that limits a time-based window frame to the size of the sliding window, and
 * sets by_rows for any other frame. Returns false. */
static bool limit_frame(json_t *e, void *user)
{
    struct frame_analysis *w = user;
    struct planner_stmt *s = w->stmt;
    static const char *const fields[] = {"orders", "start", "end", "start_expr", "end_expr"};
    if (!tree_is_window(e, NULL)) {
        return false;
    }
    json_t *orders = json_object_get(e, "orders"), *first = json_array_get(orders, 0);
    const char *type = tree_text(e, "type"), *start = tree_text(e, "start");
    bool framed = strcmp(type, "WINDOW_AGGREGATE") == 0 || strstr(type, "_VALUE") != NULL;
    bool bounded = strcmp(start, "EXPR_PRECEDING_RANGE") == 0;
    bool by_time =
        json_array_size(orders) == 0 ||
        (json_array_size(orders) == 1 && strcmp(tree_text(first, "type"), "DESCENDING") != 0 &&
         is_event_time(s, json_object_get(first, "expression")));
    int64_t us = s->size_us;
    if (!framed || !by_time || (!bounded && strcmp(start, "UNBOUNDED_PRECEDING") != 0) ||
        strcmp(tree_text(e, "end"), "CURRENT_ROW_RANGE") != 0 ||
        (bounded && !stmt_eval_interval(s, json_object_get(e, "start_expr"), &us))) {
        w->by_rows = true;
        return false;
    }
    us = us < s->size_us ? us : s->size_us;
    json_t *ours = planner_expression(
        s->planner, planner_text(s->planner, "count(*) OVER (%s)", frame_text(s, us)));
    for (size_t i = 0; i < ARRAY_LEN(fields) && ours != NULL; i++) {
        json_t *v = json_object_get(ours, fields[i]);
        json_object_set(e, fields[i], v != NULL ? v : json_null());
    }
    return false;
}

/* Builds a statement that runs the SELECT once per new row, over the rows that precede it, and
 * keeps only the new row's result. */
static void build_by_rows(struct planner_stmt *s, struct sql_wrapper *f)
{
    struct planner *p = s->planner;
    struct table_ref *m = s->main;
    const struct plan_columns *c = &s->out->feeds[m->feed].columns;
    struct sql q;
    sql_begin(&q);
    static const char *const position[] = {"__row"};
    bool ordered = p->plan->version >= 2;
    fprintf(q.out, "(SELECT *, __time AS __t, row_number() OVER (ORDER BY __time, %s__key",
            ordered ? "__order, " : "");
    for (size_t i = 0; i < c->n; i++) {
        fprintf(q.out, ", %s", planner_name(p, c->v[i].name));
    }
    fprintf(q.out, ") AS __row FROM %s)", state_table_name(s, m));
    const char *rows = planner_end(p, &q);
    bool hidden = ordered && order_break_ties(s, m, position, 1);
    build_table_ref(
        s, m, "__row, ",
        planner_text(p,
                     "%s AS __r WHERE __r.__key = __w.__key AND __r.__time <= __w.__t AND "
                     "__r.__time >= __w.__t - %" PRId64,
                     rows, s->size_us));
    if (!hidden) {
        tree_hide_column(s->node, m->alias, "__row");
    }
    build_column(s, planner_text(p, "%s.__row = __w.__row", planner_name(p, m->alias)));
    f->rows =
        planner_text(p, "(SELECT __t, __key, %s__row FROM %s AS __r WHERE %s) AS __w, LATERAL ",
                     ordered ? "__order, " : "", rows, is_new);
    f->row_order = ordered ? "__w.__order" : NULL;
    f->time = "__w.__t";
    f->key = "__w.__key";
    f->hidden = ", __mine";
    f->where = "__mine";
}

/* ---- the statement ---- */

static bool build_single_stream(struct planner_stmt *s, struct sql_wrapper *f,
                                struct from_clause *from)
{
    struct planner *p = s->planner;
    struct table_ref *m = s->main;
    json_t *list = json_object_get(s->node, "select_list");
    bool groups = json_array_size(json_object_get(s->node, "group_expressions")) > 0 ||
                  tree_find(list, tree_is_aggregate, p) != NULL ||
                  tree_find(json_object_get(s->node, "having"), tree_is_aggregate, p) != NULL;
    struct frame_analysis w = {.stmt = s};
    f->where = is_new;
    if (!groups) {
        tree_find(list, limit_frame, &w);
        tree_find(json_object_get(s->node, "qualify"), limit_frame, &w);
        if (w.by_rows) {
            build_by_rows(s, f);
            return !p->failed;
        }
    } else if (!build_groups(s, f, from)) {
        return false;
    }
    bool ordered = p->plan->version >= 2; /* each result keeps the position of its row */
    build_table_ref(
        s, m, planner_text(p, "__time AS __t, __key AS __k, %s", ordered ? "__order AS __o, " : ""),
        state_table_name(s, m));
    tree_hide_column(s->node, m->alias, "__t");
    tree_hide_column(s->node, m->alias, "__k");
    build_column(s, planner_text(p, "%s.__t", planner_name(p, m->alias)));
    build_column(s, planner_text(p, "%s.__k", planner_name(p, m->alias)));
    f->hidden = planner_text(p, "%s, __t, __k%s", f->hidden, ordered ? ", __o" : "");
    if (ordered) {
        tree_hide_column(s->node, m->alias, "__o");
        build_column(s, planner_text(p, "%s.__o", planner_name(p, m->alias)));
        f->row_order = "__o";
    }
    return !p->failed;
}

bool slide_build(struct planner_stmt *s, struct sql_wrapper *f)
{
    struct from_clause from;
    size_t n = 0;
    if (!build_is_direct(s) || json_array_size(json_object_get(s->node, "modifiers")) > 0) {
        return fail_unsupported(s, "slide() must be in the statement's top-level FROM, without "
                                   "DISTINCT, ORDER BY or LIMIT");
    }
    from_read(&from, s, s->node);
    for (size_t i = 0; i < s->n; i++) {
        if ((s->streams >> i & 1) != 0) {
            s->main = &s->refs[i];
            n++;
        }
    }
    f->time = "__t";
    f->key = "__k";
    if (!check_join_types(s, &from)) {
        return false;
    }
    if (n == 1) {
        return build_single_stream(s, f, &from);
    }
    if (tree_find(s->node, tree_is_aggregate, s->planner) != NULL ||
        tree_find(s->node, tree_is_window, NULL) != NULL ||
        json_array_size(json_object_get(s->node, "group_expressions")) > 0) {
        return fail_unsupported(s, "a join of slide() cannot be aggregated in the same SELECT");
    }
    build_join(s, f);
    return !s->planner->failed;
}
