/* rewrite_order.c: makes first(), last(), list(), LAG, ROW_NUMBER() and the like follow the total
 * order of rows, by appending it to their ORDER BY. */
#include <string.h>

#include "client/query/shell/rewrite_impl.h"
#include "proto/base.h"
#include "proto/util/str.h"

static const char *const ordered_aggregates[] = {
    "first", "last", "list", "array_agg", "string_agg", "group_concat", "listagg"};

struct order_terms {
    struct planner *planner;
    /* the hidden columns of the total order; none while the SELECT is only being examined */
    const char *columns[REWRITE_ITEMS_MAX * 2];
    size_t n;
    bool grouped;
};

static bool is_ordered_aggregate(json_t *e)
{
    return str_in_list_ignoring_case(tree_text(e, "function_name"), ordered_aggregates,
                                     ARRAY_LEN(ordered_aggregates)) &&
           !json_is_true(json_object_get(e, "distinct"));
}

bool rewrite_is_ordered_function(const struct script_token *t)
{
    bool found = script_is(t, "over");
    for (size_t i = 0; i < ARRAY_LEN(ordered_aggregates) && !found; i++) {
        found = script_is(t, ordered_aggregates[i]);
    }
    return found;
}

/* Returns true if the window function's result depends on the order of rows that are peers. */
static bool counts_rows(json_t *e)
{
    bool framed = tree_is(e, "WINDOW_AGGREGATE") || strstr(tree_text(e, "type"), "_VALUE") != NULL;
    return framed ? strstr(tree_text(e, "start"), "_ROWS") != NULL ||
                        strstr(tree_text(e, "end"), "_ROWS") != NULL
                  : tree_is(e, "WINDOW_ROW_NUMBER") || tree_is(e, "WINDOW_LAG") ||
                        tree_is(e, "WINDOW_LEAD") || tree_is(e, "WINDOW_NTILE");
}

/* Appends the total order to an ORDER BY. As in the planner, it is reversed after a descending
 * time. Only DuckDB can determine whether the last term is a time. */
static void append_terms(json_t *orders, const struct order_terms *terms)
{
    struct planner *p = terms->planner;
    json_t *last = json_array_get(orders, json_array_size(orders) - 1);
    const char *descending = tree_is(last, "DESCENDING")
                                 ? planner_expression_text(p, json_object_get(last, "expression"))
                                 : NULL;
    struct sql *q = sql_statement("SELECT 1 ORDER BY ");
    for (size_t i = 0; i < terms->n && descending != NULL; i++) {
        fprintf(q->out, "CASE WHEN regexp_matches(typeof(%s), '^(TIME|DATE$)') THEN %s END DESC, ",
                descending, terms->columns[i]);
    }
    for (size_t i = 0; i < terms->n; i++) {
        fprintf(q->out, "%s%s", i > 0 ? ", " : "", terms->columns[i]);
    }
    json_t *parsed = planner_parse(p, planner_end(p, q), NULL);
    json_array_extend(orders, json_object_get(tree_modifier(parsed, "ORDER_MODIFIER"), "orders"));
}

/* tree_find() visitor. Without terms, returns true at a function that depends on the order. With
 * terms, appends them to each such function. */
static bool visit_function(json_t *e, void *user)
{
    const struct order_terms *terms = user;
    bool window = tree_is_window(e, NULL), by_rows = window && counts_rows(e);
    bool picks_values =
        is_ordered_aggregate(e) || (window && strstr(tree_text(e, "type"), "_VALUE") != NULL);
    if ((window && terms->grouped) || (!by_rows && !picks_values)) {
        return false;
    }
    if (terms->n == 0) {
        return true;
    }
    if (!window) {
        append_terms(json_object_get(json_object_get(e, "order_bys"), "orders"), terms);
    } else if (by_rows) {
        append_terms(json_object_get(e, "orders"), terms);
    } else { /* the frame must keep its peers, so the order goes to the function's arguments */
        if (json_array_size(json_object_get(e, "arg_orders")) == 0) {
            json_object_set_new(e, "arg_orders", json_deep_copy(json_object_get(e, "orders")));
        }
        append_terms(json_object_get(e, "arg_orders"), terms);
    }
    return false;
}

static bool has_total_order(const struct select_source *s)
{
    return !s->probed && !s->replaced &&
           (s->stream != NULL || rewrite_is_watermark(s) ||
            (s->call != NULL && s->origin == ORIGIN_WINDOW));
}

static void add_hidden_columns(struct rewriter *r, struct select_sources *all,
                               struct select_source *s)
{
    struct planner *p = &r->planner;
    s->order = rewrite_new_name(r, "__order");
    rewrite_hide_column(all, s, s->order);
    if (s->origin != ORIGIN_WINDOW) {
        s->replaced = true;
        rewrite_replace_source(
            r, s,
            planner_text(p, "SELECT * EXCLUDE (" RECORD_COLUMN_NAMES "), %s AS %s FROM %s",
                         s->call != NULL ? RECORD_TIEBREAK : RECORD_ARRIVAL, s->order,
                         rewrite_source_records_sql(r, s)));
    } else {
        s->time = rewrite_new_name(r, "__time");
        rewrite_hide_column(all, s, s->time);
    }
}

void rewrite_order(struct rewriter *r, struct select_sources *all)
{
    struct order_terms terms = {.planner = &r->planner};
    if (tree_find_in_outputs(all->select, visit_function, &terms) == NULL ||
        rewrite_exposes_hidden(all)) {
        return;
    }
    terms.grouped = tree_find_in_outputs(all->select, tree_is_window, NULL) != NULL &&
                    rewrite_is_grouped(r, all->select);
    for (size_t i = 0; i < all->n; i++) {
        struct select_source *s = &all->v[i];
        if (!has_total_order(s)) {
            continue;
        }
        add_hidden_columns(r, all, s);
        if (s->time != NULL) {
            terms.columns[terms.n++] = s->time;
        }
        terms.columns[terms.n++] = s->order;
    }
    if (terms.n > 0) {
        tree_find_in_outputs(all->select, visit_function, &terms);
    }
}
