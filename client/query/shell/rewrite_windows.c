/* rewrite_windows.c: tumble(), hop(), cumulate(), session() and stagger().
 *
 *   WITH <each call's rows, with the __id of their window>, __windows AS (<each __id>)
 *   SELECT __s.* FROM __windows AS __w, LATERAL (<the user's query>) AS __s
 *
 * Within the user's query, a call becomes its rows whose __id is that of __w. The ids rise with the
 * ends of the windows. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "client/query/shell/rewrite_impl.h"
#include "proto/base.h"

/* ---- the rows of a call ---- */

struct column_use {
    const char *name, *alias;
};

static bool contains_name(json_t *names, const char *name)
{
    size_t i;
    json_t *each;
    json_array_foreach(names, i, each)
    {
        if (strcasecmp(json_string_value(each), name) == 0) {
            return true;
        }
    }
    return false;
}

static bool may_use_column(json_t *e, void *user)
{
    const struct column_use *c = user;
    json_t *names = json_object_get(e, "column_names");
    return tree_is(e, "STAR") || tree_is(e, "POSITIONAL_REFERENCE") ||
           strcmp(tree_text(e, "ref_type"), "NATURAL") == 0 || contains_name(names, c->name) ||
           (json_array_size(names) == 1 && contains_name(names, c->alias)) ||
           contains_name(json_object_get(e, "using_columns"), c->name);
}

/* Writes a SELECT of the columns that `node` may use, and of __t, __o and __k: the row's time, the
 * order of ties, and the window's key. */
static void write_timed_rows(struct rewriter *r, FILE *out, json_t *node,
                             const struct stream_call *call)
{
    struct planner *p = &r->planner;
    const struct table_ref *ref = &call->ref;
    struct plan_columns columns = {.v = NULL};
    bool renamed = json_array_size(json_object_get(ref->from, "column_name_alias")) > 0;
    rewrite_describe_input(r, call, &columns);
    fputs("SELECT ", out);
    for (size_t i = 0; i < columns.n; i++) {
        struct column_use c = {.name = columns.v[i].name, .alias = ref->alias};
        bool hidden =
            strcasecmp(c.name, "window_start") == 0 || strcasecmp(c.name, "window_end") == 0;
        if (!hidden && (renamed || strcmp(c.name, stream_columns[STREAM_ARRIVAL_TIME]) == 0 ||
                        tree_find_all(node, may_use_column, &c) != NULL)) {
            fprintf(out, "%s, ", planner_name(p, c.name));
        }
    }
    plan_columns_free(&columns);
    fprintf(out, "%s AS __t, %s AS __o, struct_pack(k := 0", rewrite_time_sql(r, ref),
            rewrite_order_sql(ref));
    for (size_t i = 0; i < ref->n_keys; i++) {
        fprintf(out, ", k%zu := (%s)", i, ref->keys[i]);
    }
    fprintf(out, ") AS __k FROM %s AS %s WHERE " RECORD_STATE " = %d AND __t IS NOT NULL",
            rewrite_records_sql(r, call->stream), planner_name(p, ref->alias), RECORD_VALID);
}

/* ---- windows ---- */

/* Returns SQL that rounds a column down to a multiple of `width`. */
static const char *floor_sql(struct rewriter *r, const char *column, int64_t width)
{
    return planner_text(&r->planner, "%s - (%s %% %" PRId64 " + %" PRId64 ") %% %" PRId64, column,
                        column, width, width, width);
}

/* The id of a tumbling or hopping window is its start, and that of a cumulative one its end. */
static void write_hops(struct rewriter *r, FILE *out, json_t *node, struct stream_call **calls,
                       size_t n)
{
    int64_t size = calls[0]->ref.size_us, slide = calls[0]->ref.slide_us;
    const char *id = floor_sql(r, "__t", slide);
    const char *start = "__id", *end = planner_text(&r->planner, "__id + %" PRId64, size);
    if (calls[0]->ref.cumulative) {
        start = floor_sql(r, "__t", size);
        end = "__id";
        id = planner_text(&r->planner, "unnest(range(%s + %" PRId64 ", %s, -%" PRId64 "))", start,
                          size, id, slide);
    } else if (slide != size) {
        id = planner_text(&r->planner, "unnest(range(%s, __t - %" PRId64 ", -%" PRId64 "))", id,
                          size, slide);
    }
    for (size_t i = 0; i < n; i++) {
        fprintf(out,
                "%s AS MATERIALIZED (SELECT *, make_timestamptz(%s) AS window_start, "
                "make_timestamptz(%s) AS window_end FROM (SELECT * EXCLUDE (__k), "
                "%s AS __id FROM (",
                calls[i]->rows, start, end, id);
        write_timed_rows(r, out, node, calls[i]);
        fputs("))), ", out);
    }
    fputs("__windows AS (SELECT DISTINCT __id FROM (", out);
    for (size_t i = 0; i < n; i++) {
        fprintf(out, "%sSELECT __id FROM %s", i > 0 ? " UNION ALL " : "", calls[i]->rows);
    }
    fputs("))", out);
}

/* Writes a SELECT of the key, start and end of each session in __times. */
static void write_session_bounds(FILE *out, int64_t gap)
{
    fprintf(out,
            "SELECT __k, min(__t) AS __start, max(__t) + %" PRId64 " AS __end FROM (SELECT *, "
            "count(*) FILTER (WHERE __pause >= %" PRId64 ") OVER (PARTITION BY __k ORDER BY __t) "
            "AS __n FROM (SELECT *, __t - lag(__t) OVER (PARTITION BY __k ORDER BY __t) AS __pause "
            "FROM __times)) GROUP BY __k, __n",
            gap, gap);
}

/* A stagger window starts with the first row after the previous window, so this is recursive. */
static void write_stagger_bounds(FILE *out, int64_t size)
{
    fprintf(out,
            "WITH RECURSIVE __steps AS MATERIALIZED (SELECT *, first_value(__t) OVER (PARTITION BY "
            "__k ORDER BY __t RANGE BETWEEN %" PRId64 " FOLLOWING AND UNBOUNDED FOLLOWING) AS "
            "__next FROM __times), __starts AS (SELECT __k, min(__t) AS __start FROM __steps GROUP "
            "BY __k UNION ALL SELECT s.__k, s.__next FROM __starts AS b JOIN __steps AS s ON s.__k "
            "IS NOT DISTINCT FROM b.__k AND s.__t = b.__start WHERE s.__next IS NOT NULL) SELECT "
            "*, __start + %" PRId64 " AS __end FROM __starts",
            size, size);
}

/* The rows of all calls together define the windows of a key. */
static void write_keyed_windows(struct rewriter *r, FILE *out, json_t *node,
                                struct stream_call **calls, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        fprintf(out, "%s_all AS MATERIALIZED (", calls[i]->rows);
        write_timed_rows(r, out, node, calls[i]);
        fputs("), ", out);
    }
    fputs("__times AS (SELECT DISTINCT __k, __t FROM (", out);
    for (size_t i = 0; i < n; i++) {
        fprintf(out, "%sSELECT __k, __t FROM %s_all", i > 0 ? " UNION ALL " : "", calls[i]->rows);
    }
    fputs(")), __windows AS MATERIALIZED (SELECT *, row_number() OVER (ORDER BY __end, __k) AS "
          "__id FROM (",
          out);
    if (calls[0]->ref.window == PLAN_SESSION) {
        write_session_bounds(out, calls[0]->ref.size_us);
    } else {
        write_stagger_bounds(out, calls[0]->ref.size_us);
    }
    fputs("))", out);
    for (size_t i = 0; i < n; i++) {
        fprintf(out,
                ", %s AS MATERIALIZED (SELECT __r.* EXCLUDE (__k), __id, make_timestamptz(__start) "
                "AS window_start, make_timestamptz(__end) AS window_end FROM %s_all AS __r ASOF "
                "JOIN __windows ON __r.__k IS NOT DISTINCT FROM __windows.__k AND __t >= __start)",
                calls[i]->rows, calls[i]->rows);
    }
}

const char *rewrite_assign_windows(struct rewriter *r, json_t *node, struct stream_call **calls,
                                   size_t n)
{
    struct sql q;
    for (size_t i = 0; i < n; i++) {
        calls[i]->rows = rewrite_new_name(r, "__rows");
    }
    sql_begin(&q);
    fputs("WITH ", q.out);
    if (calls[0]->ref.window == PLAN_HOP) {
        write_hops(r, q.out, node, calls, n);
    } else {
        write_keyed_windows(r, q.out, node, calls, n);
    }
    return planner_end(&r->planner, &q);
}

void rewrite_window_source(struct rewriter *r, const struct select_source *source)
{
    struct planner *p = &r->planner;
    const char *hidden = source->time != NULL ? planner_text(p, ", __t AS %s, __o AS %s",
                                                             source->time, source->order)
                                              : "";
    rewrite_replace_source(r, source,
                           planner_text(p,
                                        "SELECT * EXCLUDE (__t, __o, __id)%s FROM %s AS __r WHERE "
                                        "__r.__id = __w.__id ORDER BY __t, __o",
                                        hidden, source->call->rows));
}

/* ---- the order of the results ---- */

static bool picks_rows_by_order(json_t *node)
{
    json_t *distinct = tree_modifier(node, "DISTINCT_MODIFIER");
    return tree_modifier(node, "LIMIT_MODIFIER") != NULL ||
           json_array_size(json_object_get(distinct, "distinct_on_targets")) > 0;
}

void rewrite_break_limit_ties(struct rewriter *r, json_t *node, size_t n)
{
    json_t *order = tree_modifier(node, "ORDER_MODIFIER");
    if (n == 0 || !picks_rows_by_order(node) || tree_find(order, tree_is_star, NULL) != NULL) {
        return;
    }
    json_t *ties = planner_order_by_all(&r->planner, n);
    if (order != NULL) {
        json_array_extend(json_object_get(order, "orders"), json_object_get(ties, "orders"));
    } else {
        json_array_insert(json_object_get(node, "modifiers"),
                          tree_modifier(node, "DISTINCT_MODIFIER") != NULL, ties);
    }
}

/* Returns SQL by which the enclosing SELECT can sort for a term of the query's ORDER BY. If it adds
 * a hidden column to the query, it appends the name to `hidden`. */
static const char *export_sort_key(struct rewriter *r, json_t *node, json_t *e, FILE *hidden)
{
    struct planner *p = &r->planner;
    json_t *list = json_object_get(node, "select_list"), *item;
    json_t *names = json_object_get(e, "column_names");
    const char *name = json_string_value(json_array_get(names, json_array_size(names) - 1));
    size_t i;
    if (tree_is(e, "STAR") || tree_is(e, "CONSTANT")) {
        return tree_is(e, "STAR") ? "__s" : planner_expression_text(p, e);
    }
    bool is_output = list == NULL, is_selected = false;
    json_array_foreach(list, i, item)
    {
        bool unnamed = tree_text(item, "alias")[0] == '\0';
        is_selected |= tree_same(item, e) || tree_is(item, "STAR");
        is_output |=
            json_array_size(names) == 1 &&
            (unnamed ? tree_same(item, e) : strcasecmp(tree_text(item, "alias"), name) == 0);
    }
    if (is_output) {
        return name != NULL ? planner_text(p, "__s.%s", planner_name(p, name)) : "__s";
    }
    if (!is_selected && tree_modifier(node, "DISTINCT_MODIFIER") != NULL) {
        return "__s"; /* a further column would make more rows distinct */
    }
    name = rewrite_new_name(r, "__sort");
    item = json_deep_copy(e);
    json_object_set_new(item, "alias", json_string(name));
    json_array_append_new(list, item);
    fprintf(hidden, "%s%s", ftell(hidden) == 0 ? " EXCLUDE (" : ", ", name);
    return name;
}

static const char *lateral_sql(struct rewriter *r, json_t *node, const char *with,
                               const char *exclude)
{
    struct planner *p = &r->planner;
    const char *query = planner_query_text(p, node);
    if (query == NULL) {
        planner_fail(p, NULL, "DuckDB cannot print this SELECT: %s", p->duckdb_error);
    }
    return planner_text(p, "%s SELECT __s.*%s FROM __windows AS __w, LATERAL (%s) AS __s", with,
                        exclude, query != NULL ? query : "");
}

void rewrite_run_per_window(struct rewriter *r, json_t *node, const char *with)
{
    struct planner *p = &r->planner;
    json_t *list = json_object_get(node, "select_list"), *term;
    if (picks_rows_by_order(node) &&
        (list == NULL || tree_find(list, tree_is_star, NULL) != NULL)) {
        struct plan_columns columns = {.v = NULL};
        planner_describe(p, lateral_sql(r, node, with, ""), NULL, false, &columns);
        rewrite_break_limit_ties(r, node, columns.n);
        plan_columns_free(&columns);
    }
    struct sql order, hidden;
    size_t i;
    sql_begin(&order);
    sql_begin(&hidden);
    json_array_foreach(json_object_get(tree_modifier(node, "ORDER_MODIFIER"), "orders"), i, term)
    {
        const char *key = export_sort_key(r, node, json_object_get(term, "expression"), hidden.out);
        fprintf(order.out, ", %s%s%s", key != NULL ? key : "__s",
                strcmp(tree_text(term, "type"), "DESCENDING") == 0 ? " DESC" : "",
                strcmp(tree_text(term, "null_order"), "NULLS FIRST") == 0 ||
                        strcmp(tree_text(term, "null_order"), "NULLS_FIRST") == 0
                    ? " NULLS FIRST"
                    : "");
    }
    fputs(ftell(hidden.out) > 0 ? ")" : "", hidden.out);
    const char *keys = planner_end(p, &order);
    const char *sql = lateral_sql(r, node, with, planner_end(p, &hidden));
    json_t *parsed =
        planner_parse(p, planner_text(p, "%s ORDER BY __w.__id%s, __s", sql, keys), NULL);
    if (parsed != NULL) {
        tree_replace(node, parsed);
    }
}
