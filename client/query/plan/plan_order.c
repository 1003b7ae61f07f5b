/* plan_order.c: makes results and their order deterministic, regardless of the order in which rows
 * were buffered. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/planner.h"
#include "proto/base.h"
#include "proto/util/str.h"

/* ---- order of input rows ---- */

bool aggregate_ignores_order(json_t *e)
{
    static const char *const order_independent[] = {
        "count", "count_star", "sum",     "min",     "max",
        "avg",   "bool_and",   "bool_or", "bit_and", "bit_or",
        "mean",  "count_if",   "countif", "bit_xor", "approx_count_distinct"};
    const char *name = tree_text(e, "function_name");
    return str_in_list(name, order_independent, ARRAY_LEN(order_independent)) &&
           json_array_size(json_object_get(e, "children")) <= 1;
}

static bool is_order_sensitive(json_t *e, void *planner)
{
    return tree_is_window(e, NULL) || tree_is(e, "LIMIT_MODIFIER") ||
           tree_is(e, "LIMIT_PERCENT_MODIFIER") ||
           json_array_size(json_object_get(e, "distinct_on_targets")) > 0 ||
           (tree_is_aggregate(e, planner) && !aggregate_ignores_order(e));
}

static bool is_any_aggregate(json_t *e, void *planner)
{
    return tree_is_aggregate(e, planner);
}

/* Any aggregate counts as order-sensitive if there are floating-point columns, because the order
 * affects the last digits of a sum. */
bool order_matters(struct planner_stmt *s, const struct plan_columns *c)
{
    bool floating = false;
    for (size_t i = 0; i < c->n; i++) {
        floating = floating || planner_is_floating(c->v[i].type);
    }
    return tree_find_all(s->node, is_order_sensitive, s->planner) != NULL ||
           (floating && tree_find_all(s->node, is_any_aggregate, s->planner) != NULL);
}

/* ---- ties in the user's ORDER BY clauses ---- */

bool window_sees_peers(json_t *e)
{
    if (tree_is(e, "WINDOW_AGGREGATE") || strstr(tree_text(e, "type"), "_VALUE") != NULL) {
        const char *start = tree_text(e, "start"), *end = tree_text(e, "end");
        const char *excluded = tree_text(e, "exclude_clause");
        return strstr(start, "_RANGE") != NULL || strstr(end, "_RANGE") != NULL ||
               strstr(start, "_GROUPS") != NULL || strstr(end, "_GROUPS") != NULL ||
               strcmp(excluded, "GROUP") == 0 || strcmp(excluded, "TIES") == 0;
    }
    return strstr(tree_text(e, "type"), "RANK") != NULL || tree_is(e, "WINDOW_CUME_DIST");
}

bool order_prefers_newest(json_t *term, const char *type)
{
    return tree_is(term, "DESCENDING") && type != NULL &&
           (strncmp(type, "TIME", 4) == 0 || strcmp(type, "DATE") == 0);
}

struct tie_breaker {
    struct planner_stmt *stmt;
    const struct table_ref *ref;
    const char *const *columns;
    size_t n;
    bool grouped; /* the SELECT's window functions see groups, not the stream's rows */
    bool used;
};

static bool has_order(json_t *e, void *unused)
{
    (void)unused;
    return tree_is_window(e, NULL) ||
           json_array_size(json_object_get(json_object_get(e, "order_bys"), "orders")) > 0;
}

static void append_tie_breakers(struct tie_breaker *t, json_t *orders)
{
    struct planner *p = t->stmt->planner;
    json_t *last = json_array_get(orders, json_array_size(orders) - 1);
    const char *text = planner_expression_text(p, json_object_get(last, "expression"));
    struct table_ref quiet = *t->ref;
    quiet.kind = TABLE_REF_STREAM; /* an expression over other tables is not an error */
    bool newest = text != NULL && order_prefers_newest(last, stmt_expr_type(t->stmt, &quiet, text));
    for (size_t i = 0; i < t->n; i++) {
        json_t *column = planner_expression(
            p, planner_text(p, "%s.%s", planner_name(p, t->ref->alias), t->columns[i]));
        json_array_append_new(orders, json_pack("{s:s, s:s, s:O}", "type",
                                                newest ? "DESCENDING" : "ASCENDING", "null_order",
                                                "ORDER_DEFAULT", "expression", column));
    }
    t->used = true;
}

static bool break_function_ties(json_t *e, void *user)
{
    struct tie_breaker *t = user;
    bool window = tree_is_window(e, NULL);
    json_t *orders = window ? json_object_get(e, "orders")
                            : json_object_get(json_object_get(e, "order_bys"), "orders");
    if (json_array_size(orders) > 0 &&
        (window ? !t->grouped && !window_sees_peers(e)
                : tree_is_aggregate(e, t->stmt->planner) &&
                      !json_is_true(json_object_get(e, "distinct")))) {
        append_tie_breakers(t, orders);
    }
    return false;
}

static bool is_inner_star(json_t *e, void *unused)
{
    (void)unused;
    return !tree_is(e, "STAR") && tree_find(e, tree_is_star, NULL) != NULL &&
           json_object_get(e, "class") != NULL;
}

static bool break_select_ties(json_t *select, void *user)
{
    struct tie_breaker *t = user;
    json_t *list = json_object_get(select, "select_list"), *item;
    json_t *from = json_object_get(select, "from_table");
    while (from != t->ref->from && tree_is(from, "JOIN") && stmt_refs_in(t->stmt, from) != 0) {
        json_t *left = json_object_get(from, "left");
        bool is_left = (stmt_refs_in(t->stmt, left) >> (t->ref - t->stmt->refs) & 1) != 0;
        from = is_left ? left : json_object_get(from, "right");
    }
    if (from != t->ref->from || tree_find(list, is_inner_star, NULL) != NULL ||
        tree_find(select, has_order, NULL) == NULL) {
        return false;
    }
    t->grouped = json_array_size(json_object_get(select, "group_expressions")) > 0 ||
                 tree_find(list, tree_is_aggregate, t->stmt->planner) != NULL;
    tree_find(list, break_function_ties, t);
    tree_find(json_object_get(select, "qualify"), break_function_ties, t);
    size_t i;
    json_array_foreach(list, i, item)
    {
        const char *of = tree_text(item, "relation_name");
        bool includes =
            tree_is(item, "STAR") && (of[0] == '\0' || strcasecmp(of, t->ref->alias) == 0);
        for (size_t k = 0; k < t->n && t->used && includes; k++) {
            json_array_append_new(json_object_get(item, "exclude_list"),
                                  json_string(t->columns[k]));
        }
    }
    return true;
}

bool order_break_ties(struct planner_stmt *s, const struct table_ref *p, const char *const *columns,
                      size_t n)
{
    struct tie_breaker t = {.stmt = s, .ref = p, .columns = columns, .n = n};
    if (!p->renamed) {
        tree_find_all(s->node, break_select_ties, &t);
    }
    return t.used;
}

/* ---- order of results ---- */

json_t *planner_order_by_all(struct planner *p, size_t n)
{
    struct sql *q = sql_statement("SELECT 1 ORDER BY ");
    for (size_t i = 0; i < n; i++) {
        fprintf(q->out, "%s%zu", i > 0 ? ", " : "", i + 1);
    }
    return tree_modifier(planner_parse(p, planner_end(p, q), NULL), "ORDER_MODIFIER");
}

/* Appends all result columns to the SELECT's ORDER BY, to break ties. */
static void make_order_total(struct planner *p, json_t *node, size_t columns)
{
    json_t *order = tree_modifier(node, "ORDER_MODIFIER"),
           *modifiers = json_object_get(node, "modifiers");
    json_t *all = planner_order_by_all(p, columns);
    if (order == NULL) {
        size_t at = json_array_size(modifiers) > 0 &&
                    tree_is(json_array_get(modifiers, 0), "DISTINCT_MODIFIER");
        json_array_insert(modifiers, at, all);
    } else if (tree_find(json_object_get(order, "orders"), tree_is_star, NULL) == NULL) {
        json_array_extend(json_object_get(order, "orders"), json_object_get(all, "orders"));
    }
}

static bool selects_by_order(json_t *node)
{
    json_t *distinct = tree_modifier(node, "DISTINCT_MODIFIER");
    return tree_modifier(node, "LIMIT_MODIFIER") != NULL ||
           tree_modifier(node, "LIMIT_PERCENT_MODIFIER") != NULL ||
           json_array_size(json_object_get(distinct, "distinct_on_targets")) > 0;
}

struct order_walk {
    struct planner *planner;
    json_t *top;
};

static bool order_subquery(json_t *e, void *user)
{
    const struct order_walk *o = user;
    json_t *list = json_object_get(e, "select_list");
    if (e != o->top && tree_is(e, "SELECT_NODE") && selects_by_order(e) &&
        tree_find(list, tree_is_star, NULL) == NULL) {
        make_order_total(o->planner, e, json_array_size(list));
    }
    return false;
}

bool order_total(struct planner_stmt *s, size_t columns)
{
    struct order_walk o = {.planner = s->planner, .top = s->node};
    tree_find_all(s->node, order_subquery, &o);
    bool own = selects_by_order(s->node) || tree_modifier(s->node, "ORDER_MODIFIER") != NULL;
    if (own) {
        make_order_total(s->planner, s->node, columns);
    }
    return own;
}
