/* rewrite_ctes.c: common table expressions. One that reads a window must be evaluated for each
 * window, so its uses are replaced with copies of its definition. */
#include <string.h>

#include "client/query/shell/rewrite_impl.h"

enum { EXPANDED_BYTES_MAX = 16 << 20 };

struct cte_walk {
    struct rewriter *rewriter;
    bool expand;
    size_t bytes; /* of the copies, as JSON */
};

static json_t *definition_query(json_t *definition)
{
    return json_object_get(json_object_get(definition, "query"), "node");
}

static bool is_recursive(json_t *definition)
{
    return tree_is(definition_query(definition), "RECURSIVE_CTE_NODE");
}

static bool resolve_use(struct cte_walk *w, json_t *use, json_t *definition)
{
    struct rewriter *r = w->rewriter;
    if (!w->expand || is_recursive(definition)) {
        json_array_append(r->cte_uses, use);
        return true;
    }
    w->bytes += json_dumpb(definition, NULL, 0, JSON_COMPACT);
    if (w->bytes > EXPANDED_BYTES_MAX) {
        return rewrite_fail(r, use, "too many references to WITH queries");
    }
    const char *alias = tree_text(use, "alias");
    json_t *item = planner_from(&r->planner, "(SELECT 1) AS t");
    json_t *names = json_object_get(use, "column_name_alias");
    json_object_set_new(item, "alias",
                        json_string(alias[0] != '\0' ? alias : tree_text(use, "table_name")));
    json_object_set(item, "column_name_alias",
                    json_array_size(names) > 0 ? names : json_object_get(definition, "aliases"));
    json_object_set(item, "sample", json_object_get(use, "sample"));
    json_object_set(json_object_get(item, "subquery"), "node", definition_query(definition));
    tree_replace(use, item);
    return !r->planner.failed;
}

static bool check_call(struct cte_walk *w, json_t *call, const struct cte_scope *scope)
{
    json_t *arguments = json_object_get(json_object_get(call, "function"), "children");
    json_t *names = json_object_get(json_array_get(arguments, 0), "column_names");
    return !w->expand || json_array_size(names) != 1 ||
           tree_find_cte(scope, json_string_value(json_array_get(names, 0))) == NULL ||
           rewrite_fail(w->rewriter, call,
                        "this function cannot read a WITH query: define it with CREATE VIEW");
}

static bool resolve_part(struct cte_walk *w, json_t *part, const struct cte_scope *outer)
{
    if (tree_is(part, "BASE_TABLE") && tree_text(part, "schema_name")[0] == '\0') {
        json_t *definition = tree_find_cte(outer, tree_text(part, "table_name"));
        return definition == NULL || resolve_use(w, part, definition);
    }
    struct cte_scope scope = {.map = json_object_get(json_object_get(part, "cte_map"), "map"),
                              .outer = outer};
    bool ok = !tree_is(part, "TABLE_FUNCTION") || check_call(w, part, outer);
    const char *key;
    json_t *child;
    size_t i;
    json_array_foreach(scope.map, i, child)
    {
        json_t *definition = json_object_get(child, "value");
        scope.visible = is_recursive(definition) ? i + 1 : i;
        ok = ok && resolve_part(w, definition, &scope);
    }
    scope.visible = json_array_size(scope.map);
    json_array_foreach(part, i, child)
    {
        ok = ok && resolve_part(w, child, &scope);
    }
    json_object_foreach(part, key, child)
    {
        ok = ok && (strcmp(key, "cte_map") == 0 || resolve_part(w, child, &scope));
    }
    for (i = json_array_size(scope.map); w->expand && i-- > 0;) {
        if (!is_recursive(json_object_get(json_array_get(scope.map, i), "value"))) {
            json_array_remove(scope.map, i);
        }
    }
    return ok;
}

bool rewrite_resolve_ctes(struct rewriter *r, json_t *node, bool expand)
{
    return resolve_part(&(struct cte_walk){.rewriter = r, .expand = expand}, node, NULL);
}
