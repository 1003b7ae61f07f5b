/* lineage.c: see lineage.h. */
#include "client/query/plan/lineage.h"

#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { NODES_MAX = 20000 }; /* each step may repeat its input, so copies can grow exponentially */
enum { INLINED_MAX = 16 };  /* references to WITH queries, whose columns can double as well */

/* A column of a FROM item or a SELECT. Without a name, it represents all columns of an item. */
struct visible_column {
    const char *table, *name;
    json_t *e, *from;  /* its expression, and the FROM that has its operands; NULL if unknown */
    const char *input; /* without a name: the plan's table that the item is, or NULL */
    bool qualified;    /* USING has merged it into a column of the left side */
};
struct visible_columns {
    struct visible_column *v;
    size_t n, cap;
};

struct lineage {
    struct planner *planner;
    const char *table;
    unsigned nodes, inlined;
};

/* ---- WITH ---- */

struct with_scope {
    const struct with_scope *outer;
    json_t *entry; /* of a cte_map */
};

/* Turns a table reference into a subquery, if it names a WITH query. */
static void inline_reference(struct lineage *t, json_t *from, const struct with_scope *scope)
{
    const char *name = tree_text(from, "table_name");
    while (scope != NULL && strcasecmp(tree_text(scope->entry, "key"), name) != 0) {
        scope = scope->outer;
    }
    json_t *with = scope != NULL ? json_object_get(scope->entry, "value") : NULL;
    json_t *names = json_object_get(with, "aliases");
    json_t *own_names = json_object_get(from, "column_name_alias");
    if (with == NULL || ++t->inlined > INLINED_MAX) {
        return;
    }
    for (size_t i = json_array_size(own_names); i < json_array_size(names); i++) {
        json_array_append(own_names, json_array_get(names, i));
    }
    json_object_set_new(from, "type", json_string("SUBQUERY"));
    json_object_set(from, "subquery", json_object_get(with, "query"));
}

static void inline_with_queries(struct lineage *t, json_t *e, const struct with_scope *scope)
{
    const char *key;
    json_t *child;
    size_t i;
    if (tree_is(e, "BASE_TABLE")) {
        inline_reference(t, e, scope);
        return;
    }
    json_array_foreach(json_object_get(json_object_get(e, "cte_map"), "map"), i, child)
    {
        inline_with_queries(t, child, scope);
        struct with_scope *inner = planner_own(t->planner, xmalloc(sizeof *inner));
        *inner = (struct with_scope){.outer = scope, .entry = child};
        scope = inner;
    }
    json_array_foreach(e, i, child)
    {
        inline_with_queries(t, child, scope);
    }
    json_object_foreach(e, key, child)
    {
        if (strcmp(key, "cte_map") != 0) {
            inline_with_queries(t, child, scope);
        }
    }
}

/* ---- listing columns ---- */

static void add_column(struct visible_columns *all, struct visible_column c)
{
    ARRAY_GROW(all->v, all->n, all->cap, 16);
    all->v[all->n++] = c;
}

static bool has_name(json_t *names, const char *name)
{
    bool found = false;
    for (size_t i = 0; name != NULL && i < json_array_size(names); i++) {
        found |= strcasecmp(json_string_value(json_array_get(names, i)), name) == 0;
    }
    return found;
}

static bool is_excluded(json_t *star, const struct visible_column *c)
{
    json_t *list = json_object_get(star, "qualified_exclude_list");
    bool found = has_name(json_object_get(star, "exclude_list"), c->name);
    for (size_t i = 0; c->name != NULL && i < json_array_size(list); i++) {
        found |= strcasecmp(tree_text(json_array_get(list, i), "table"), c->table) == 0 &&
                 strcasecmp(tree_text(json_array_get(list, i), "column"), c->name) == 0;
    }
    return found;
}

static void list_from(json_t *from, struct visible_columns *out);

static void list_star(json_t *star, json_t *from, struct visible_columns *out)
{
    const char *table = tree_text(star, "relation_name");
    struct visible_columns all = {0};
    list_from(from, &all);
    for (size_t i = 0; i < all.n; i++) {
        struct visible_column c = all.v[i];
        if ((table[0] != '\0' ? strcasecmp(table, c.table) == 0 : !c.qualified) &&
            !is_excluded(star, &c)) {
            c.qualified = false;
            add_column(out, c);
        }
    }
    free(all.v);
}

static bool is_plain_star(json_t *e)
{
    return tree_is(e, "STAR") && !json_is_object(json_object_get(e, "expr")) &&
           json_array_size(json_object_get(e, "replace_list")) == 0 &&
           json_array_size(json_object_get(e, "rename_list")) == 0;
}

static void list_select(json_t *select, struct visible_columns *out)
{
    json_t *from = json_object_get(select, "from_table"), *item;
    size_t i;
    if (!tree_is(select, "SELECT_NODE")) {
        add_column(out, (struct visible_column){.table = ""});
    }
    json_array_foreach(json_object_get(select, "select_list"), i, item)
    {
        const char *name = tree_text(item, "alias"), *column = tree_column_name(item);
        name = name[0] == '\0' && column != NULL ? column : name;
        if (is_plain_star(item)) {
            list_star(item, from, out);
        } else if (tree_find(item, tree_is_star, NULL) != NULL) {
            add_column(out, (struct visible_column){.table = ""});
        } else {
            add_column(out,
                       (struct visible_column){.table = "", .name = name, .e = item, .from = from});
        }
    }
}

static void list_join(json_t *join, struct visible_columns *out)
{
    const char *type = tree_text(join, "join_type");
    json_t *using = json_object_get(join, "using_columns");
    bool keeps_left_values = strcmp(type, "INNER") == 0 || strcmp(type, "LEFT") == 0;
    size_t left = out->n;
    list_from(json_object_get(join, "left"), out);
    size_t right = out->n;
    if (strcmp(type, "SEMI") == 0 || strcmp(type, "ANTI") == 0) {
        return;
    }
    list_from(json_object_get(join, "right"), out);
    for (size_t i = left; i < out->n; i++) {
        bool is_merged = has_name(using, out->v[i].name);
        out->v[i].qualified |= is_merged && i >= right;
        out->v[i].e = is_merged && !keeps_left_values ? NULL : out->v[i].e;
    }
}

static void list_from(json_t *from, struct visible_columns *out)
{
    const char *name = tree_text(from, "table_name"), *alias = tree_text(from, "alias");
    size_t first = out->n;
    if (tree_is(from, "JOIN") && strcmp(tree_text(from, "ref_type"), "NATURAL") != 0) {
        list_join(from, out);
        return;
    }
    if (tree_is(from, "SUBQUERY")) {
        list_select(json_object_get(json_object_get(from, "subquery"), "node"), out);
    } else {
        bool is_input = str_has_prefix(name, "part_") || str_has_prefix(name, "kept_");
        add_column(out, (struct visible_column){.input = is_input ? name : NULL});
    }
    json_t *names = json_object_get(from, "column_name_alias");
    for (size_t i = 0; i < json_array_size(names); i++) {
        if (first + i >= out->n || out->v[first + i].name == NULL) { /* no position is known */
            out->n = first + i;
            add_column(out, (struct visible_column){0});
        }
        out->v[first + i].name = json_string_value(json_array_get(names, i));
    }
    for (size_t i = first; i < out->n; i++) {
        out->v[i].table = alias[0] != '\0' ? alias : name;
    }
}

/* ---- replacing columns ---- */

/* Returns the column, or else the plan's table that must have it, or NULL. `table` may be NULL. */
static const struct visible_column *find_column(const struct visible_columns *all,
                                                const char *table, const char *name)
{
    const struct visible_column *unnamed = NULL;
    size_t n_unnamed = 0;
    for (const struct visible_column *c = all->v; c != NULL && c < all->v + all->n; c++) {
        if (table != NULL ? strcasecmp(c->table, table) != 0 : c->qualified) {
            continue;
        }
        if (c->name != NULL && strcasecmp(c->name, name) == 0) {
            return c;
        }
        unnamed = c->name == NULL ? c : unnamed;
        n_unnamed += c->name == NULL;
    }
    return n_unnamed == 1 && unnamed->input != NULL ? unnamed : NULL;
}

static bool replace_columns(struct lineage *t, json_t *e, const struct visible_columns *all);

static bool replace_column(struct lineage *t, json_t *e, const struct visible_columns *all)
{
    json_t *names = json_object_get(e, "column_names");
    const char *first = json_string_value(json_array_get(names, 0));
    const char *second = json_string_value(json_array_get(names, 1));
    const struct visible_column *c = second != NULL ? find_column(all, first, second) : NULL;
    if (c != NULL) {
        json_array_remove(names, 0);
    } else if ((c = find_column(all, NULL, first)) == NULL) {
        return false;
    }
    if (c->name == NULL) {
        bool same = t->table == NULL || strcmp(t->table, c->input) == 0;
        t->table = c->input;
        return same;
    }
    if (c->e == NULL || (json_array_size(names) > 1 && !tree_is(c->e, "COLUMN_REF"))) {
        return false;
    }
    json_t *value = planner_own_tree(t->planner, json_deep_copy(c->e));
    json_array_remove(names, 0); /* the others are fields of a struct */
    json_array_extend(json_object_get(value, "column_names"), names);
    json_object_set(value, "alias", json_object_get(e, "alias"));
    json_object_clear(e);
    json_object_update(e, value);
    struct visible_columns operands = {0};
    list_from(c->from, &operands);
    bool ok = replace_columns(t, e, &operands);
    free(operands.v);
    return ok;
}

static bool replace_columns(struct lineage *t, json_t *e, const struct visible_columns *all)
{
    if (++t->nodes > NODES_MAX || tree_is_subquery(e, NULL) || tree_is_window(e, NULL) ||
        strcasecmp(tree_text(e, "function_name"), "unnest") == 0) {
        return false;
    }
    if (tree_is(e, "COLUMN_REF")) {
        return replace_column(t, e, all);
    }
    bool ok = true;
    const char *key;
    json_t *child;
    size_t i;
    json_array_foreach(e, i, child)
    {
        ok = ok && replace_columns(t, child, all);
    }
    json_object_foreach(e, key, child)
    {
        ok = ok && replace_columns(t, child, all);
    }
    return ok;
}

json_t *lineage_trace(struct planner *p, const char *sql, json_t *e, const char **table)
{
    bool had_failed = p->failed;
    json_t *select = e != NULL ? planner_parse(p, sql, NULL) : NULL;
    p->failed = had_failed; /* generated SQL may be too deep for a parse tree */
    struct lineage t = {.planner = p};
    inline_with_queries(&t, select, NULL);
    while (tree_is(select, "SET_OPERATION_NODE")) {
        select = json_object_get(select, "left");
    }
    if (select == NULL) {
        return NULL;
    }
    struct visible_columns results = {0};
    json_t *copy = planner_own_tree(p, json_deep_copy(e));
    list_select(select, &results);
    bool ok = replace_columns(&t, copy, &results) && t.table != NULL;
    free(results.v);
    *table = t.table;
    return ok ? copy : NULL;
}
