/* plan_tree.c: helpers for DuckDB's parse trees, as json_serialize_sql() returns them. See
 * planner.h. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/planner.h"
#include "proto/base.h"

const char *tree_text(const json_t *o, const char *name)
{
    const char *s = json_string_value(json_object_get(o, name));
    return s != NULL ? s : "";
}

const char *tree_column_name(const json_t *e)
{
    const json_t *names = json_object_get(e, "column_names");
    return json_string_value(json_array_get(names, json_array_size(names) - 1));
}

bool tree_is(const json_t *o, const char *type)
{
    return strcmp(tree_text(o, "type"), type) == 0 || strcmp(tree_text(o, "class"), type) == 0;
}

/* Returns true if two column references match, ignoring case and one extra qualifier: a.b.c matches
 * b.c. */
static bool same_names(json_t *a, json_t *b)
{
    size_t na = json_array_size(a), nb = json_array_size(b), n = na < nb ? na : nb;
    for (size_t i = 1; i <= n; i++) {
        if (strcasecmp(json_string_value(json_array_get(a, na - i)),
                       json_string_value(json_array_get(b, nb - i))) != 0) {
            return false;
        }
    }
    return na - n + nb - n <= 1;
}

static bool is_significant_key(const char *key)
{
    return strcmp(key, "query_location") != 0 && strcmp(key, "alias") != 0;
}

bool tree_same(json_t *a, json_t *b)
{
    const char *key;
    json_t *v;
    size_t i;
    if (json_typeof(a) != json_typeof(b)) {
        return false;
    }
    if (json_is_array(a)) {
        json_array_foreach(a, i, v)
        {
            if (json_array_size(b) != json_array_size(a) || !tree_same(v, json_array_get(b, i))) {
                return false;
            }
        }
        return json_array_size(a) == json_array_size(b);
    }
    if (!json_is_object(a)) {
        return json_equal(a, b);
    }
    if (tree_is(a, "COLUMN_REF") && tree_is(b, "COLUMN_REF")) {
        return same_names(json_object_get(a, "column_names"), json_object_get(b, "column_names"));
    }
    json_object_foreach(a, key, v)
    {
        json_t *other = json_object_get(b, key);
        if (is_significant_key(key) && (other == NULL || !tree_same(v, other))) {
            return false;
        }
    }
    return json_object_size(a) == json_object_size(b);
}

static json_t *find_node(json_t *e, bool (*is)(json_t *e, void *user), void *user, bool deep)
{
    const char *key;
    json_t *v, *found = NULL;
    size_t i;
    if (json_is_array(e)) {
        json_array_foreach(e, i, v)
        {
            found = found != NULL ? found : find_node(v, is, user, deep);
        }
    } else if (json_is_object(e)) {
        found = is(e, user) ? e : NULL;
        json_object_foreach(e, key, v)
        {
            bool inside = !deep && strcmp(key, "subquery") == 0;
            found = found != NULL || inside ? found : find_node(v, is, user, deep);
        }
    }
    return found;
}

json_t *tree_find(json_t *e, bool (*is)(json_t *e, void *user), void *user)
{
    return find_node(e, is, user, false);
}

json_t *tree_find_all(json_t *e, bool (*is)(json_t *e, void *user), void *user)
{
    return find_node(e, is, user, true);
}

bool tree_is_star(json_t *e, void *unused)
{
    (void)unused;
    return tree_is(e, "STAR");
}

bool tree_is_aggregate(json_t *e, void *planner)
{
    const struct planner *p = planner;
    return strcmp(tree_text(e, "class"), "FUNCTION") == 0 &&
           json_object_get(p->aggregates, tree_text(e, "function_name")) != NULL;
}

bool tree_is_window(json_t *e, void *unused)
{
    (void)unused;
    return strcmp(tree_text(e, "class"), "WINDOW") == 0;
}

bool tree_is_subquery(json_t *e, void *unused)
{
    (void)unused;
    return strcmp(tree_text(e, "class"), "SUBQUERY") == 0;
}

bool tree_is_collation(json_t *e, void *unused)
{
    (void)unused;
    return tree_is(e, "COLLATE");
}

json_t *tree_modifier(json_t *node, const char *type)
{
    size_t i;
    json_t *m;
    json_array_foreach(json_object_get(node, "modifiers"), i, m)
    {
        if (tree_is(m, type)) {
            return m;
        }
    }
    return NULL;
}

bool tree_integer(json_t *e, int64_t *value)
{
    json_t *constant = json_object_get(e, "value"), *number = json_object_get(constant, "value");
    const char *type = tree_text(json_object_get(constant, "type"), "id");
    if (!tree_is(e, "VALUE_CONSTANT") || !json_is_integer(number) ||
        (strcmp(type, "INTEGER") != 0 && strcmp(type, "BIGINT") != 0)) {
        return false;
    }
    *value = json_integer_value(number);
    return true;
}

size_t tree_offset(const json_t *e)
{
    json_t *at = json_object_get(e, "query_location");
    json_int_t n = json_is_integer(at) ? json_integer_value(at) : -1;
    return n >= 0 && n < INT32_MAX ? (size_t)n : SIZE_MAX;
}

void tree_replace(json_t *e, json_t *other)
{
    json_t *copy = json_deep_copy(other);
    json_object_clear(e);
    json_object_update(e, copy);
    json_decref(copy);
}

json_t *tree_find_cte(const struct cte_scope *scope, const char *name)
{
    for (; scope != NULL; scope = scope->outer) {
        for (size_t i = scope->visible; i-- > 0;) {
            json_t *entry = json_array_get(scope->map, i);
            if (strcasecmp(tree_text(entry, "key"), name) == 0) {
                return json_object_get(entry, "value");
            }
        }
    }
    return NULL;
}

json_t *tree_find_in_outputs(json_t *select, bool (*is)(json_t *e, void *user), void *user)
{
    static const char *const clauses[] = {"select_list", "having", "qualify", "modifiers"};
    json_t *found = NULL;
    for (size_t i = 0; i < ARRAY_LEN(clauses) && found == NULL; i++) {
        found = tree_find(json_object_get(select, clauses[i]), is, user);
    }
    return found;
}

struct hidden_column {
    const char *alias, *name;
};

static bool exclude_from_star(json_t *e, void *user)
{
    const struct hidden_column *c = user;
    const char *table = tree_text(e, "relation_name");
    if (tree_is(e, "STAR") && (table[0] == '\0' || strcasecmp(table, c->alias) == 0)) {
        json_array_append_new(json_object_get(e, "exclude_list"), json_string(c->name));
    }
    return false;
}

void tree_hide_column(json_t *select, const char *alias, const char *name)
{
    struct hidden_column c = {.alias = alias, .name = name};
    tree_find(json_object_get(select, "select_list"), exclude_from_star, &c);
}
