/* plan_order.c: makes results and their order deterministic, regardless of the order in which rows
 * were buffered. */
#include <string.h>

#include "client/query/plan/planner.h"
#include "proto/base.h"

/* ---- order of input rows ---- */

static bool is_order_sensitive(json_t *e, void *planner)
{
    static const char *const order_independent[] = {
        "count", "count_star", "sum",     "min",     "max",
        "avg",   "bool_and",   "bool_or", "bit_and", "bit_or",
        "mean",  "count_if",   "countif", "bit_xor", "approx_count_distinct"};
    const char *name = tree_text(e, "function_name");
    if (tree_is_window(e, NULL) || tree_is(e, "LIMIT_MODIFIER") ||
        tree_is(e, "LIMIT_PERCENT_MODIFIER") ||
        json_array_size(json_object_get(e, "distinct_on_targets")) > 0) {
        return true;
    }
    for (size_t i = 0; i < ARRAY_LEN(order_independent); i++) {
        if (strcmp(order_independent[i], name) == 0 &&
            json_array_size(json_object_get(e, "children")) <= 1) {
            return false;
        }
    }
    return tree_is_aggregate(e, planner);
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
        floating =
            floating || strcmp(c->v[i].type, "DOUBLE") == 0 || strcmp(c->v[i].type, "FLOAT") == 0;
    }
    return tree_find_all(s->node, is_order_sensitive, s->planner) != NULL ||
           (floating && tree_find_all(s->node, is_any_aggregate, s->planner) != NULL);
}

/* ---- order of results ---- */

/* Appends all result columns to the SELECT's ORDER BY, to break ties. */
static void make_order_total(struct planner *p, json_t *node, size_t columns)
{
    json_t *order = tree_modifier(node, "ORDER_MODIFIER"),
           *modifiers = json_object_get(node, "modifiers");
    struct sql q;
    sql_begin(&q);
    fputs("SELECT 1 ORDER BY ", q.out);
    for (size_t i = 0; i < columns; i++) {
        fprintf(q.out, "%s%zu", i > 0 ? ", " : "", i + 1);
    }
    json_t *ours = planner_parse(p, planner_end(p, &q), NULL),
           *all = tree_modifier(ours, "ORDER_MODIFIER");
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
