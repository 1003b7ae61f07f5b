/* plan_table_refs.c: finds the references to streams and tables in a statement's FROM clauses. */
#include <string.h>
#include <strings.h>

#include "client/query/db/stream_columns.h"
#include "client/query/plan/planner.h"
#include "proto/util/spelling.h"
#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

/* ---- relations ---- */

const struct plan_relation *table_ref_relation(const struct planner_stmt *s,
                                               const struct table_ref *p)
{
    return &s->planner->plan->relations[p->relation];
}

bool table_ref_names_table(const struct planner_stmt *s, const struct table_ref *p)
{
    const struct plan_relation *r = table_ref_relation(s, p);
    const Sluice__Query *q = s->planner->query; /* NULL in the shell */
    return q != NULL && q->revision >= 3 && r->kind == PLAN_SOURCE && q->inputs[r->of]->is_table;
}

static bool has_window_columns(const struct table_ref *p)
{
    return p->kind == TABLE_REF_WINDOW && p->window != PLAN_SLIDE;
}

const struct plan_column *table_ref_column(const struct planner_stmt *s, const struct table_ref *p,
                                           const char *name)
{
    const struct plan_columns *c = &table_ref_relation(s, p)->columns;
    bool hidden = has_window_columns(p) &&
                  (strcasecmp(name, "window_start") == 0 || strcasecmp(name, "window_end") == 0);
    size_t i = ARRAY_INDEX_BY(strcasecmp, c->v, c->n, .name, name);
    return i < c->n - (p->is_table ? STREAM_COLUMNS : 0) && !hidden ? &c->v[i] : NULL;
}

static bool fail_unknown_relation(struct planner_stmt *s, const char *name, const char *at)
{
    const struct plan *plan = s->planner->plan;
    const char *near = NULL;
    unsigned least = (unsigned)(strlen(name) + 2) / 3;
    for (size_t i = 0; i < plan->n_relations; i++) {
        unsigned d = spelling_distance(name, plan->relations[i].name);
        if (d <= least) {
            near = plan->relations[i].name;
            least = d;
        }
    }
    return planner_fail(s->planner, at, "the query has no stream or table '%s'%s%s%s", name,
                        near != NULL ? "; did you mean '" : "", near != NULL ? near : "",
                        near != NULL ? "'?" : "");
}

/* Names are case-insensitive, as in SQL. */
bool stmt_find_relation(struct planner_stmt *s, const char *name, const char *at, unsigned *out)
{
    const struct plan *plan = s->planner->plan;
    for (unsigned i = 0; i < plan->n_relations; i++) {
        if (plan->relations[i].kind != PLAN_LATEST &&
            strcasecmp(plan->relations[i].name, name) == 0) {
            *out = i;
            return true;
        }
    }
    return fail_unknown_relation(s, name, at);
}

/* Points p at the PLAN_LATEST relation of its stream, which is created on first use. */
bool table_ref_use_latest(struct planner_stmt *s, struct table_ref *p, const char *at)
{
    struct plan *plan = s->planner->plan;
    const struct plan_relation *of = &plan->relations[p->relation];
    if (of->kind != PLAN_SOURCE) {
        return planner_fail(s->planner, at,
                            "latest() takes a stream of the cluster, whose records have partition "
                            "keys; '%s' is not one",
                            of->name);
    }
    for (unsigned i = 0; i < plan->n_relations; i++) {
        if (plan->relations[i].kind == PLAN_LATEST && plan->relations[i].of == of->of) {
            p->relation = i;
            return true;
        }
    }
    struct plan_relation r = {.kind = PLAN_LATEST,
                              .of = of->of,
                              .name = xstrdup(of->name),
                              .is_changelog = plan->version >= 2};
    plan_columns_add_all(&r.columns, &of->columns);
    plan->relations = xrealloc(plan->relations, (plan->n_relations + 1) * sizeof r);
    p->relation = (unsigned)plan->n_relations;
    plan->relations[plan->n_relations++] = r;
    return true;
}

/* ---- table references ---- */

static struct table_ref *add_table_ref(struct planner_stmt *s, json_t *from)
{
    int most = s->planner->plan->revision >= 4 ? PLAN_REFS_MAX : PLAN_FEEDS_MAX;
    if (s->n == (size_t)most) {
        planner_fail(
            s->planner, stmt_position(s, tree_offset(from)),
            "a statement can read at most %d streams and tables: split it with CREATE STREAM",
            most);
        return NULL;
    }
    struct table_ref *p = &s->refs[s->n++];
    *p = (struct table_ref){.from = from,
                            .alias = planner_text(s->planner, "%s", tree_text(from, "alias"))};
    p->renamed = json_array_size(json_object_get(from, "column_name_alias")) > 0;
    return p;
}

static bool visit_base_table(struct planner_stmt *s, json_t *from)
{
    const char *name = tree_text(from, "table_name"), *at = stmt_position(s, tree_offset(from));
    if (tree_text(from, "schema_name")[0] != '\0') {
        return planner_fail(
            s->planner, at,
            "streams have no schema: '%s.%s' cannot be read. A name with a dot needs double quotes",
            tree_text(from, "schema_name"), name);
    }
    struct table_ref *p = add_table_ref(s, from);
    if (p == NULL || !stmt_find_relation(s, name, at, &p->relation)) {
        return false;
    }
    p->alias = p->alias[0] != '\0' ? p->alias : planner_text(s->planner, "%s", name);
    p->kind = table_ref_relation(s, p)->kind == PLAN_TABLE ? TABLE_REF_TABLE : TABLE_REF_STREAM;
    p->is_table = table_ref_names_table(s, p);
    return !p->is_table || table_ref_use_latest(s, p, at);
}

static bool visit_node(struct planner_stmt *s, json_t *part, const struct cte_scope *scope);
static bool visit_members(struct planner_stmt *s, json_t *o, const struct cte_scope *scope)
{
    struct cte_scope here = {.map = json_object_get(json_object_get(o, "cte_map"), "map"),
                             .outer = scope};
    size_t n = json_array_size(here.map);
    for (; here.visible < n; here.visible++) {
        if (!visit_node(s, json_object_get(json_array_get(here.map, here.visible), "value"),
                        &here)) {
            return false;
        }
    }
    const char *name;
    json_t *v;
    json_object_foreach(o, name, v)
    {
        if (strcmp(name, "cte_map") != 0 && !visit_node(s, v, &here)) {
            return false;
        }
    }
    return true;
}

static bool visit_table_function(struct planner_stmt *s, json_t *from,
                                 const struct cte_scope *scope)
{
    static const char *const harmless[] = {"unnest", "range", "generate_series", "json_each",
                                           "json_tree"};
    const char *name = tree_text(json_object_get(from, "function"), "function_name");
    if (str_in_list_ignoring_case(name, harmless, ARRAY_LEN(harmless))) {
        return visit_members(s, from, scope);
    }
    json_t *arguments = json_object_get(json_object_get(from, "function"), "children");
    json_t *names = json_object_get(json_array_get(arguments, 0), "column_names");
    const char *source = json_string_value(json_array_get(names, 0));
    if (source != NULL && tree_find_cte(scope, source) != NULL && s->planner->plan->version >= 2) {
        return planner_fail(s->planner, stmt_position(s, tree_offset(from)),
                            "%s() reads a stream, not a name from WITH: define '%s' with CREATE "
                            "STREAM name AS SELECT ...",
                            name, source);
    }
    struct table_ref *p = add_table_ref(s, from);
    return p != NULL && table_ref_parse_function(s, p, name);
}

static bool add_cte_use(struct planner_stmt *s, json_t *from, json_t *with)
{
    if (s->n_ctes == PLAN_CTES_MAX) {
        return planner_fail(s->planner, stmt_position(s, tree_offset(from)),
                            "too many references to WITH queries");
    }
    json_t *query = json_object_get(json_object_get(with, "query"), "node");
    s->ctes[s->n_ctes].from = from;
    s->ctes[s->n_ctes].query = query;
    s->ctes[s->n_ctes].names = json_object_get(with, "aliases");
    s->ctes[s->n_ctes].renamed = json_array_size(json_object_get(with, "aliases")) > 0;
    s->ctes[s->n_ctes++].refs = stmt_refs_in(s, query);
    return true;
}

static bool visit_node(struct planner_stmt *s, json_t *part, const struct cte_scope *scope)
{
    size_t i;
    json_t *v;
    json_array_foreach(part, i, v)
    {
        if (!visit_node(s, v, scope)) {
            return false;
        }
    }
    if (!json_is_object(part)) {
        return true;
    }
    const char *type = tree_text(part, "type"), *at = stmt_position(s, tree_offset(part));
    json_t *with = strcmp(type, "BASE_TABLE") == 0 && tree_text(part, "schema_name")[0] == '\0'
                       ? tree_find_cte(scope, tree_text(part, "table_name"))
                       : NULL;
    if (with != NULL) {
        return add_cte_use(s, part, with);
    }
    if (strcmp(type, "RECURSIVE_CTE_NODE") == 0 || strcmp(type, "PIVOT") == 0 ||
        strcmp(type, "SHOW_REF") == 0) {
        return planner_fail(s->planner, at, "a continuous query cannot have %s",
                            type[0] == 'R'   ? "WITH RECURSIVE"
                            : type[0] == 'P' ? "PIVOT"
                                             : "DESCRIBE or SHOW");
    }
    return strcmp(type, "BASE_TABLE") == 0       ? visit_base_table(s, part)
           : strcmp(type, "TABLE_FUNCTION") == 0 ? visit_table_function(s, part, scope)
                                                 : visit_members(s, part, scope);
}

uint64_t stmt_refs_at(const struct planner_stmt *s, const json_t *node)
{
    uint64_t found = 0;
    for (size_t i = 0; i < s->n; i++) {
        found |= s->refs[i].from == node ? UINT64_C(1) << i : 0;
    }
    for (size_t i = 0; i < s->n_ctes; i++) {
        found |= s->ctes[i].from == node ? s->ctes[i].refs : 0;
    }
    return found;
}

uint64_t stmt_refs_in(struct planner_stmt *s, json_t *part)
{
    uint64_t found = stmt_refs_at(s, part);
    size_t i;
    const char *name;
    json_t *v;
    json_array_foreach(part, i, v)
    {
        found |= stmt_refs_in(s, v);
    }
    if (json_is_object(part)) {
        json_object_foreach(part, name, v)
        {
            found |= strcmp(name, "cte_map") == 0 ? 0 : stmt_refs_in(s, v);
        }
    }
    return found;
}

/* ---- the statement ---- */

bool stmt_parse(struct planner_stmt *s)
{
    const struct script_piece *q = &s->script->query;
    s->text = s->generated != NULL ? planner_text(s->planner, "%s", s->generated)
                                   : planner_text(s->planner, "%.*s", (int)q->n, q->p);
    script_rename_time(s->text);
    s->node = planner_parse(s->planner, s->text, s->generated == NULL ? q->p : NULL);
    return s->node != NULL && visit_node(s, s->node, NULL);
}
