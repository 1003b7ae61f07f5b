/* view_names.c: resolves the names in the user's expressions to column ids. See lower.h. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/lower.h"
#include "proto/base.h"

/* ---- the columns that a SELECT needs ---- */

json_t *names_all(struct lowering *l)
{
    return planner_own_tree(l->planner, json_pack("{s:b}", "*", true));
}

struct name_collector {
    struct lowering *lowering;
    json_t *names;
    json_t *from; /* of the SELECT */
};

static const char *get_latest_key(struct planner *p, const char *name)
{
    return planner_lower(p, planner_text(p, "latest() %s", name));
}

/* Returns true if a FROM clause joins a stream with this alias, other than through latest(). */
static bool has_stream_alias(const struct planner_stmt *s, json_t *from, const char *alias)
{
    if (tree_is(from, "JOIN")) {
        return has_stream_alias(s, json_object_get(from, "left"), alias) ||
               has_stream_alias(s, json_object_get(from, "right"), alias);
    }
    bool found = false;
    for (size_t i = 0; i < s->n; i++) {
        found |= s->refs[i].from == from && strcasecmp(s->refs[i].alias, alias) == 0 &&
                 table_ref_relation(s, &s->refs[i])->kind != PLAN_LATEST;
    }
    return found;
}

/* Adds each name, and a second key if it may be that of a column of latest(). */
static void add_names(struct name_collector *c, json_t *list, bool is_qualified_by_stream)
{
    size_t i;
    json_t *name;
    json_array_foreach(list, i, name)
    {
        json_object_set_new(c->names, planner_lower(c->lowering->planner, json_string_value(name)),
                            json_true());
        if (i == 0 || !is_qualified_by_stream) {
            json_object_set_new(c->names,
                                get_latest_key(c->lowering->planner, json_string_value(name)),
                                json_true());
        }
    }
}

static bool collect_names(json_t *e, void *user)
{
    struct name_collector *c = user;
    json_t *names = json_object_get(e, "column_names");
    add_names(c, names,
              json_array_size(names) > 1 &&
                  has_stream_alias(c->lowering->stmt, c->from,
                                   json_string_value(json_array_get(names, 0))));
    add_names(c, json_object_get(e, "using_columns"), false);
    if (strcmp(tree_text(e, "ref_type"), "NATURAL") == 0) {
        json_object_set_new(c->names, "*", json_true());
    }
    return false;
}

/* Returns true if the number or the order of a SELECT's columns affects its rows. */
static bool uses_all_items(json_t *select)
{
    size_t i;
    json_t *e;
    bool all = tree_modifier(select, "DISTINCT_MODIFIER") != NULL ||
               json_array_size(json_object_get(select, "group_expressions")) > 0 ||
               strcmp(tree_text(select, "aggregate_handling"), "FORCE_AGGREGATES") == 0;
    json_array_foreach(json_object_get(tree_modifier(select, "ORDER_MODIFIER"), "orders"), i, e)
    {
        json_t *by = json_object_get(e, "expression");
        all = all || tree_is(by, "CONSTANT") || tree_is(by, "STAR");
    }
    return all;
}

json_t *names_needed(struct lowering *l, json_t *select, json_t *wanted)
{
    struct planner *p = l->planner;
    struct name_collector c = {.lowering = l,
                               .names = planner_own_tree(p, json_object()),
                               .from = json_object_get(select, "from_table")};
    bool all = json_object_get(wanted, "*") != NULL || uses_all_items(select);
    size_t i;
    json_t *item;
    tree_find_all(select, collect_names, &c);
    json_array_foreach(json_object_get(select, "select_list"), i, item)
    {
        const char *table = tree_text(item, "relation_name");
        if (!tree_is(item, "STAR")) {
            continue;
        }
        if (!all) {
            json_object_update(c.names, wanted);
        } else {
            const char *key = table[0] != '\0' ? planner_text(p, "%s.*", table) : "*";
            json_object_set_new(c.names, planner_lower(p, key), json_true());
        }
    }
    return c.names;
}

bool names_have(struct lowering *l, json_t *names, const char *table, const char *name)
{
    struct planner *p = l->planner;
    return json_object_get(names, "*") != NULL ||
           json_object_get(names, planner_lower(p, name)) != NULL ||
           json_object_get(names, planner_lower(p, planner_text(p, "%s.*", table))) != NULL;
}

void view_keep_names(struct lowering *l, struct row_view *v, json_t *names)
{
    size_t kept = 0;
    for (size_t i = 0; i < v->n_columns; i++) {
        const struct view_column c = v->columns[i];
        if (c.hidden ? json_object_get(names, c.name) != NULL
                     : names_have(l, names, c.table, c.name)) {
            v->columns[kept++] = c;
            json_object_set_new(l->planner->id_names, c.id, json_string(c.name));
        }
    }
    v->n_columns = kept;
}

void view_keep_latest_names(struct lowering *l, struct row_view *v, json_t *names)
{
    struct planner *p = l->planner;
    json_t *own = planner_own_tree(p, json_copy(names));
    for (size_t i = 0; i < v->n_columns && p->plan->revision >= 1; i++) {
        if (json_object_get(names, get_latest_key(p, v->columns[i].name)) == NULL) {
            json_object_del(own, planner_lower(p, v->columns[i].name));
        }
    }
    view_keep_names(l, v, own);
}

/* ---- expressions ---- */

const struct view_column *view_find(const struct row_view *v, const char *table, const char *name)
{
    for (size_t i = 0; i < v->n_columns; i++) {
        const struct view_column *c = &v->columns[i];
        if (strcasecmp(c->name, name) == 0 &&
            (table != NULL ? strcasecmp(c->table, table) == 0 : !c->qualified)) {
            return c;
        }
    }
    return NULL;
}

static json_t *find_item(const struct select_items *items, const char *name)
{
    for (size_t i = 0; items != NULL && i < items->n; i++) {
        if (strcasecmp(items->v[i].name, name) == 0) {
            return items->v[i].e;
        }
    }
    return NULL;
}

struct resolver {
    struct lowering *lowering;
    const struct row_view *view;
    const struct select_items *items;
    bool aggregates_first; /* the name of an aggregating item hides a column */
    bool qualified_only;   /* inside a subquery, whose own tables may hide the view's columns */
};

static void resolve_column(const struct resolver *r, json_t *e)
{
    json_t *names = json_object_get(e, "column_names");
    const char *first = json_string_value(json_array_get(names, 0));
    const char *second = json_string_value(json_array_get(names, 1));
    const struct view_column *c = second != NULL ? view_find(r->view, first, second) : NULL;
    if (c != NULL) {
        json_array_remove(names, 0);
        json_array_set_new(names, 0, json_string(c->id));
        return;
    }
    if (r->qualified_only) {
        return;
    }
    c = view_find(r->view, NULL, first);
    json_t *item = second == NULL ? find_item(r->items, first) : NULL;
    if (item != NULL &&
        (c == NULL || (r->aggregates_first &&
                       tree_find(item, tree_is_aggregate, r->lowering->planner) != NULL))) {
        json_t *alias = json_string(tree_text(e, "alias"));
        tree_replace(e, item);
        json_object_set_new(e, "alias", alias);
    } else if (c != NULL) {
        json_array_set_new(names, 0, json_string(c->id));
    }
}

/* Gives the unnamed arguments of struct_pack() the names that their columns had. */
static void name_members(json_t *e)
{
    size_t i;
    json_t *child;
    bool packs = strcmp(tree_text(e, "function_name"), "struct_pack") == 0;
    json_array_foreach(json_object_get(e, "children"), i, child)
    {
        json_t *names = json_object_get(child, "column_names");
        if (packs && names != NULL && tree_text(child, "alias")[0] == '\0') {
            json_object_set(child, "alias", json_array_get(names, json_array_size(names) - 1));
        }
    }
}

static void resolve_tree(struct resolver r, json_t *e)
{
    const char *key;
    json_t *child;
    size_t i;
    json_array_foreach(e, i, child)
    {
        resolve_tree(r, child);
    }
    if (!json_is_object(e)) {
        return;
    }
    if (tree_is(e, "COLUMN_REF")) {
        resolve_column(&r, e);
        return;
    }
    if (tree_is(e, "SELECT_NODE")) {
        json_t *from = json_object_get(e, "from_table");
        r.qualified_only |= !tree_is(from, "EMPTY") && !tree_is(from, "TABLE_FUNCTION");
    }
    r.aggregates_first &= !tree_is_aggregate(e, r.lowering->planner);
    name_members(e);
    json_object_foreach(e, key, child)
    {
        resolve_tree(r, child);
    }
}

/* Returns the select item that a whole ORDER BY or GROUP BY term names or numbers, or NULL. */
static json_t *item_of_term(const struct select_items *items, json_t *e, bool by_name)
{
    int64_t number;
    json_t *names = json_object_get(e, "column_names");
    if (tree_integer(e, &number)) {
        return number >= 1 && (size_t)number <= items->n ? items->v[number - 1].e : NULL;
    }
    return by_name && json_array_size(names) == 1
               ? find_item(items, json_string_value(json_array_get(names, 0)))
               : NULL;
}

json_t *view_resolve(struct lowering *l, const struct row_view *v, json_t *e,
                     const struct select_items *items, enum alias_rule rule)
{
    bool is_term = rule == ALIAS_ORDER || rule == ALIAS_GROUP;
    json_t *item = is_term ? item_of_term(items, e, rule == ALIAS_ORDER) : NULL;
    json_t *copy = planner_own_tree(l->planner, json_deep_copy(item != NULL ? item : e));
    const struct resolver r = {
        .lowering = l, .view = v, .items = items, .aggregates_first = rule == ALIAS_HAVING};
    if (item == NULL) {
        resolve_tree(r, copy);
    }
    return copy;
}

/* ---- select lists ---- */

static void add_item(struct select_items *items, const char *name, json_t *e)
{
    items->v[items->n++] = (struct select_item){.name = name, .e = e};
}

static bool is_excluded(json_t *star, const struct view_column *c)
{
    size_t i;
    json_t *e;
    bool excluded = false;
    json_array_foreach(json_object_get(star, "exclude_list"), i, e)
    {
        excluded = excluded || strcasecmp(json_string_value(e), c->name) == 0;
    }
    json_array_foreach(json_object_get(star, "qualified_exclude_list"), i, e)
    {
        excluded = excluded || (strcasecmp(tree_text(e, "column"), c->name) == 0 &&
                                strcasecmp(tree_text(e, "table"), c->table) == 0);
    }
    return excluded;
}

/* Returns the expression that the star's REPLACE list gives for the column, or NULL. */
static json_t *find_replacement(json_t *star, const char *name)
{
    size_t i;
    json_t *e;
    json_array_foreach(json_object_get(star, "replace_list"), i, e)
    {
        if (strcasecmp(tree_text(e, "key"), name) == 0) {
            return json_object_get(e, "value");
        }
    }
    return NULL;
}

static bool expand_star(struct lowering *l, const struct row_view *v, json_t *star,
                        struct select_items *out)
{
    const char *table = tree_text(star, "relation_name");
    if (table[0] != '\0' && view_find(v, NULL, table) != NULL) {
        return lower_refuse(l, "list the members of '%s' instead of %s.*", table, table);
    }
    for (size_t i = 0; i < v->n_columns; i++) {
        const struct view_column *c = &v->columns[i];
        if (c->hidden || (table[0] != '\0' ? strcasecmp(table, c->table) != 0 : c->qualified) ||
            is_excluded(star, c)) {
            continue;
        }
        json_t *other = find_replacement(star, c->name);
        add_item(out, c->name,
                 other != NULL ? view_resolve(l, v, other, NULL, ALIAS_LAST)
                               : id_expression(l, c->id));
    }
    return true;
}

static const char *item_name(struct lowering *l, json_t *e)
{
    json_t *names = json_object_get(e, "column_names");
    const char *alias = tree_text(e, "alias");
    const char *name = alias[0] != '\0' ? alias
                       : names != NULL
                           ? json_string_value(json_array_get(names, json_array_size(names) - 1))
                           : planner_expression_text(l->planner, e);
    return name != NULL ? name : "";
}

bool view_resolve_items(struct lowering *l, const struct row_view *v, json_t *select,
                        struct select_items *out)
{
    json_t *list = json_object_get(select, "select_list"), *e;
    size_t i, most = 0;
    json_array_foreach(list, i, e)
    {
        most += tree_is(e, "STAR") ? v->n_columns : 1;
    }
    *out = (struct select_items){.v = planner_own(l->planner, xcalloc(most + 1, sizeof *out->v))};
    json_array_foreach(list, i, e)
    {
        bool star = tree_is(e, "STAR") && !json_is_true(json_object_get(e, "columns")) &&
                    json_array_size(json_object_get(e, "rename_list")) == 0;
        if (!star && tree_find(e, tree_is_star, NULL) != NULL) {
            return lower_refuse(l, "COLUMNS(), RENAME and a star inside an expression are not "
                                   "supported here: list the columns");
        }
        if (!star) {
            add_item(out, item_name(l, e), view_resolve(l, v, e, out, ALIAS_LAST));
        } else if (!expand_star(l, v, e, out)) {
            return false;
        }
    }
    return true;
}

/* ---- resolved trees ---- */

struct id_collector {
    struct lowering *lowering;
    struct sql_list *ids;
    bool only_ids;
};

static bool collect_id(json_t *e, void *user)
{
    struct id_collector *c = user;
    const char *first = json_string_value(json_array_get(json_object_get(e, "column_names"), 0));
    if (first != NULL && id_type(c->lowering, first) != NULL) {
        list_add_once(c->lowering, c->ids, planner_text(c->lowering->planner, "%s", first));
    } else if (first != NULL) {
        c->only_ids = false;
    }
    return false;
}

bool tree_list_ids(struct lowering *l, json_t *e, struct sql_list *ids)
{
    struct id_collector c = {.lowering = l, .ids = ids, .only_ids = true};
    tree_find_all(e, collect_id, &c);
    return c.only_ids;
}

const char *tree_id(const struct lowering *l, json_t *e)
{
    json_t *names = json_object_get(e, "column_names");
    const char *name = json_string_value(json_array_get(names, 0));
    return json_array_size(names) == 1 && id_type(l, name) != NULL
               ? planner_text(l->planner, "%s", name)
               : NULL;
}

const char *lower_sql(struct lowering *l, json_t *e)
{
    const char *id = tree_id(l, e);
    const char *text = id == NULL ? planner_expression_text(l->planner, e) : NULL;
    if (id == NULL && text == NULL) {
        lower_refuse(l, "DuckDB cannot print an expression of this SELECT");
        return "(__unprintable)";
    }
    return id != NULL ? id : planner_text(l->planner, "(%s)", text);
}

bool lower_replace(struct lowering *l, json_t *e, const char *sql)
{
    json_t *other =
        id_type(l, sql) != NULL ? id_expression(l, sql) : planner_expression(l->planner, sql);
    if (other != NULL) {
        json_t *alias = json_string(tree_text(e, "alias"));
        tree_replace(e, other);
        json_object_set_new(e, "alias", alias);
    }
    return other != NULL;
}

void tree_add_conjuncts(json_t *array, json_t *e)
{
    size_t i;
    json_t *child;
    if (tree_is(e, "CONJUNCTION_AND")) {
        json_array_foreach(json_object_get(e, "children"), i, child)
        {
            tree_add_conjuncts(array, child);
        }
    } else if (json_is_object(e)) {
        json_array_append(array, e);
    }
}
