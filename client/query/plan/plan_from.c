/* plan_from.c: analyzes a SELECT's FROM: which items it joins, and on which columns. A construct
 * that is not understood here only makes the query slower, because all rows then go to one
 * partition. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/planner.h"
#include "proto/base.h"

/* ---- columns ---- */

bool from_output(json_t *query, const char *name, json_t **what)
{
    size_t i;
    json_t *e;
    bool star = false;
    json_array_foreach(json_object_get(query, "select_list"), i, e)
    {
        const char *alias = tree_text(e, "alias");
        const char *last = tree_column_name(e);
        const char *output_name = alias[0] != '\0' ? alias : tree_is(e, "COLUMN_REF") ? last : "";
        if (strcasecmp(output_name, name) == 0) {
            *what = e;
            return true;
        }
        star = star || tree_is(e, "STAR");
    }
    *what = NULL;
    return star;
}

static bool has_column(struct from_clause *f, const struct from_item *item, const char *name)
{
    json_t *what;
    return item->ref != NULL     ? table_ref_column(f->stmt, item->ref, name) != NULL
           : item->query != NULL ? from_output(item->query, name, &what)
                                 : false;
}

static struct from_item *owner_of_column(struct from_clause *f, json_t *names)
{
    const char *first = json_string_value(json_array_get(names, 0));
    const char *second = json_string_value(json_array_get(names, 1));
    for (size_t i = 0; i < f->n && second != NULL; i++) {
        if (strcasecmp(f->items[i].alias, first) == 0) {
            return has_column(f, &f->items[i], second) ? &f->items[i] : NULL;
        }
    }
    for (size_t i = 0; i < f->n; i++) {
        if (has_column(f, &f->items[i], first)) {
            return &f->items[i];
        }
    }
    return NULL;
}

struct owner_search {
    struct from_clause *from;
    struct from_item *found_owner;
};

/* tree_find() predicate. Returns true at a node which shows that the expression does not belong to
 * one FROM item: a column of a second or unknown item, a subquery, an aggregate, a window function
 * or a star. */
static bool breaks_single_owner(json_t *e, void *user)
{
    struct owner_search *o = user;
    if (tree_is_subquery(e, NULL) || tree_is_window(e, NULL) || tree_is(e, "STAR") ||
        tree_is_aggregate(e, o->from->stmt->planner)) {
        return true;
    }
    if (!tree_is(e, "COLUMN_REF")) {
        return false;
    }
    struct from_item *item = owner_of_column(o->from, json_object_get(e, "column_names"));
    bool other = item == NULL || (o->found_owner != NULL && o->found_owner != item);
    o->found_owner = item;
    return other;
}

struct from_item *from_owner(struct from_clause *f, json_t *e)
{
    struct owner_search o = {.from = f};
    return tree_find(e, breaks_single_owner, &o) == NULL ? o.found_owner : NULL;
}

/* ---- joins ---- */

static void add_equal(struct from_clause *f, json_t *a, json_t *b)
{
    if (f->n_equals < ARRAY_LEN(f->equals)) {
        f->equals[f->n_equals].a = a;
        f->equals[f->n_equals++].b = b;
    }
}

/* Records the equalities among the AND-ed conditions in e. For a join, only those between an item
 * before `middle` and an item from `middle` on count, because others do not constrain the join's
 * rows. `middle` is 0 for WHERE. */
static void add_conditions(struct from_clause *f, json_t *e, size_t first, size_t middle)
{
    size_t i;
    json_t *child;
    if (tree_is(e, "CONJUNCTION_AND")) {
        json_array_foreach(json_object_get(e, "children"), i, child)
        {
            add_conditions(f, child, first, middle);
        }
    } else if (tree_is(e, "COMPARE_EQUAL")) {
        json_t *a = json_object_get(e, "left"), *b = json_object_get(e, "right");
        const struct from_item *left = from_owner(f, a), *right = from_owner(f, b);
        if (left > right) {
            const struct from_item *other = left;
            left = right;
            right = other;
        }
        if (left != NULL && right != NULL && left != right && left >= f->items + first &&
            (middle == 0 || (left < f->items + middle && right >= f->items + middle))) {
            add_equal(f, a, b);
        }
    }
}

static json_t *make_column_expr(struct from_clause *f, const struct from_item *item,
                                const char *name)
{
    struct planner *p = f->stmt->planner;
    return planner_expression(
        p, planner_text(p, "%s.%s", planner_name(p, item->alias), planner_name(p, name)));
}

static void add_using(struct from_clause *f, json_t *names, size_t first, size_t middle)
{
    size_t i;
    json_t *name;
    json_array_foreach(names, i, name)
    {
        const char *text = json_string_value(name);
        struct from_item *a = &f->items[first], *b = &f->items[middle], *end = f->items + f->n;
        while (a < f->items + middle && !has_column(f, a, text)) {
            a++;
        }
        while (b < end && !has_column(f, b, text)) {
            b++;
        }
        if (a < f->items + middle && b < end) {
            add_equal(f, make_column_expr(f, a, text), make_column_expr(f, b, text));
        }
    }
}

static unsigned streams_in_range(const struct from_clause *f, size_t first, size_t end)
{
    unsigned found = 0;
    for (size_t i = first; i < end; i++) {
        found |= f->items[i].streams;
    }
    return found;
}

static void mark_nullable(struct from_clause *f, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        f->items[i].nullable = true;
    }
}

static void read_item(struct from_clause *f, json_t *from);

static void read_join(struct from_clause *f, json_t *from)
{
    size_t first = f->n;
    read_item(f, json_object_get(from, "left"));
    size_t middle = f->n;
    read_item(f, json_object_get(from, "right"));
    const char *type = tree_text(from, "join_type"), *how = tree_text(from, "ref_type");
    bool left = streams_in_range(f, first, middle) != 0,
         right = streams_in_range(f, middle, f->n) != 0;
    bool inner = strcmp(type, "INNER") == 0, keeps_left = !inner && strcmp(type, "RIGHT") != 0;
    bool keeps_right = !inner && strcmp(type, "LEFT") != 0 && strcmp(type, "SEMI") != 0 &&
                       strcmp(type, "ANTI") != 0;
    bool known =
        strcmp(how, "REGULAR") == 0 || strcmp(how, "CROSS") == 0 || strcmp(how, "DEPENDENT") == 0;
    /* Every partition would emit the unmatched rows of a table. */
    f->keeps_table_rows = f->keeps_table_rows || (keeps_left && right && !left) ||
                          (keeps_right && left && !right) || strcmp(how, "POSITIONAL") == 0;
    f->unpartitionable = f->unpartitionable ||
                         (!known && left && right && strcmp(how, "ASOF") != 0) ||
                         f->keeps_table_rows;
    if (keeps_left || !known) {
        mark_nullable(f, middle, f->n);
    }
    if (keeps_right) {
        mark_nullable(f, first, middle);
    }
    f->unpartitionable =
        f->unpartitionable ||
        (stmt_refs_in(f->stmt, json_object_get(from, "condition")) & f->stmt->streams) != 0;
    if (middle > first && f->n > middle) {
        add_conditions(f, json_object_get(from, "condition"), first, middle);
        add_using(f, json_object_get(from, "using_columns"), first, middle);
    }
}

static json_t *find_subquery(struct planner_stmt *s, json_t *from, bool *renamed)
{
    *renamed = json_array_size(json_object_get(from, "column_name_alias")) > 0;
    for (size_t i = 0; i < s->n_ctes; i++) {
        if (s->ctes[i].from == from) {
            *renamed = *renamed || s->ctes[i].renamed;
            return s->ctes[i].query;
        }
    }
    return json_object_get(json_object_get(from, "subquery"), "node");
}

static void read_item(struct from_clause *f, json_t *from)
{
    struct planner_stmt *s = f->stmt;
    if (tree_is(from, "JOIN")) {
        read_join(f, from);
        return;
    }
    if (f->n == ARRAY_LEN(f->items)) {
        f->unpartitionable = true;
        return;
    }
    struct from_item *item = &f->items[f->n++];
    const char *alias = tree_text(from, "alias");
    bool renamed;
    *item = (struct from_item){.query = find_subquery(s, from, &renamed),
                               .streams = stmt_refs_in(s, from) & s->streams};
    item->alias = alias[0] != '\0' ? alias : tree_text(from, "table_name");
    for (size_t i = 0; i < s->n; i++) {
        if (s->refs[i].from == from) {
            item->ref = &s->refs[i];
            item->alias = s->refs[i].alias;
        }
    }
    bool known = item->ref != NULL || (item->query != NULL && tree_is(item->query, "SELECT_NODE"));
    f->unpartitionable = f->unpartitionable || (item->streams != 0 && (renamed || !known)) ||
                         !json_is_null(json_object_get(from, "sample"));
}

void from_read(struct from_clause *f, struct planner_stmt *s, json_t *select)
{
    *f = (struct from_clause){.stmt = s};
    read_item(f, json_object_get(select, "from_table"));
    add_conditions(f, json_object_get(select, "where_clause"), 0, 0);
}

/* ---- GROUP BY ---- */

/* Collects the keys of GROUP BY ALL: the select items without an aggregate. Returns false if there
 * are too many or one has a window function. */
static bool group_all(struct from_clause *f, json_t *list, json_t **out, size_t *n)
{
    size_t i;
    json_t *e;
    json_array_foreach(list, i, e)
    {
        if (tree_find(e, tree_is_aggregate, f->stmt->planner) == NULL) {
            if (*n == PLAN_GROUPS_MAX || tree_find(e, tree_is_window, NULL) != NULL) {
                return false;
            }
            out[(*n)++] = e;
        }
    }
    return true;
}

/* Returns the expression that a GROUP BY item refers to. A number, or a name that FROM does not
 * have, refers to a select item. Returns NULL for an invalid number. */
static json_t *resolve_group_expr(struct from_clause *f, json_t *list, json_t *e)
{
    json_t *names = json_object_get(e, "column_names"), *what;
    if (tree_is(e, "VALUE_CONSTANT")) {
        json_t *n = json_object_get(json_object_get(e, "value"), "value");
        return json_is_integer(n) ? json_array_get(list, (size_t)json_integer_value(n) - 1) : NULL;
    }
    if (json_array_size(names) != 1 || owner_of_column(f, names) != NULL) {
        return e;
    }
    json_t *select = json_pack("{s:O}", "select_list", list);
    bool found = from_output(select, json_string_value(json_array_get(names, 0)), &what);
    json_decref(select);
    return found && what != NULL ? what : e;
}

bool from_groups(struct from_clause *f, json_t *select, json_t *out[PLAN_GROUPS_MAX], size_t *n)
{
    json_t *list = json_object_get(select, "select_list"), *e;
    size_t i;
    *n = 0;
    if (json_array_size(json_object_get(select, "group_sets")) > 1 ||
        tree_find(list, tree_is_star, NULL) != NULL) {
        return false;
    }
    if (strcmp(tree_text(select, "aggregate_handling"), "FORCE_AGGREGATES") == 0) {
        return group_all(f, list, out, n);
    }
    json_array_foreach(json_object_get(select, "group_expressions"), i, e)
    {
        out[*n] = resolve_group_expr(f, list, e);
        if (out[*n] == NULL || ++*n == PLAN_GROUPS_MAX) {
            return false;
        }
    }
    return true;
}
