/* typing_patterns.c: follows the stars that choose their columns by name.
 *
 * A *pattern* is COLUMNS with any argument but a star, or a star with any operator, as in
 * `* NOT LIKE 'card%'`. This file does not interpret patterns: DuckDB reports what they match. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "client/query/typing/typing_impl.h"
#include "proto/util/strbuf.h"

static bool is_columns(json_t *e)
{
    return tree_is(e, "STAR") && json_is_true(json_object_get(e, "columns"));
}

json_t *typing_find_pattern_star(json_t *e)
{
    if (tree_is(e, "STAR")) {
        return json_is_object(json_object_get(e, "expr")) ? e : NULL;
    }
    json_t *call = tree_is(e, "OPERATOR_NOT") ? get_child(e, 0) : e, *star = get_child(call, 0);
    bool has_operands = tree_is(call, "FUNCTION") && get_child(call, 1) != NULL;
    return has_operands && tree_is(star, "STAR") && !is_columns(star) ? star : NULL;
}

/* ---- matching ---- */

/* A visitor for tree_find(), which never finds anything. */
static bool remove_qualifiers(json_t *e, void *unused)
{
    (void)unused;
    if (tree_is(e, "STAR")) {
        json_object_set_new(e, "relation_name", json_string(""));
        json_array_clear(json_object_get(e, "qualified_exclude_list"));
    }
    return false;
}

void typing_apply_pattern(struct typing *t, json_t *pattern, struct typed_row *row)
{
    struct planner *p = t->planner;
    json_t *bare = planner_own_tree(p, json_deep_copy(pattern));
    tree_find(bare, remove_qualifiers, NULL);
    const char *text = row->n > 0 ? planner_expression_text(p, bare) : NULL;
    if (text == NULL) {
        return;
    }
    struct strbuf names = {0};
    for (size_t i = 0; i < row->n; i++) {
        const char *name = row->v[i].name;
        if (name[0] != '\0' && typing_find_column(row, NULL, name) == &row->v[i]) {
            strbuf_printf(&names, "%sNULL AS %s", names.len > 0 ? ", " : "", planner_name(p, name));
        }
    }
    struct plan_columns matches = {0};
    if (names.len > 0 &&
        planner_describe(p, planner_text(p, "SELECT %s FROM (SELECT %s)", text, names.data), NULL,
                         false, &matches)) {
        size_t n = 0;
        for (size_t i = 0; i < row->n; i++) {
            if (plan_columns_contain(&matches, row->v[i].name)) {
                row->v[n++] = row->v[i];
            }
        }
        row->n = n;
    }
    plan_columns_free(&matches);
    strbuf_free(&names);
}

bool typing_pattern_names(json_t *pattern, const char *name)
{
    json_t *argument = json_object_get(pattern, "expr");
    bool is_list = strcmp(tree_text(argument, "function_name"), "list_value") == 0;
    bool found = strcmp(get_constant_text(argument), name) == 0;
    for (size_t i = 0; is_list && get_child(argument, i) != NULL; i++) {
        found |= strcasecmp(get_constant_text(get_child(argument, i)), name) == 0;
    }
    return found && name[0] != '\0';
}

/* ---- omitting ---- */

/* Returns true if the argument of COLUMNS is a regular expression instead of a list. */
static bool is_regex(struct planner *p, json_t *argument)
{
    const char *text = planner_expression_text(p, argument);
    struct plan_columns result = {0};
    bool is_string =
        text != NULL && tree_find(argument, tree_is_star, NULL) == NULL &&
        planner_describe(p, planner_text(p, "SELECT %s", text), NULL, false, &result) &&
        strcmp(result.v[0].type, "VARCHAR") == 0;
    plan_columns_free(&result);
    return is_string;
}

/* DuckDB treats `* SIMILAR TO` as COLUMNS, which can match a part of a name, unless the star has an
 * EXCLUDE. */
static bool is_regex_operator(json_t *pattern)
{
    return strcmp(tree_text(pattern, "function_name"), "regexp_full_match") == 0 &&
           json_array_size(json_object_get(get_child(pattern, 0), "exclude_list")) == 0 &&
           tree_is(get_child(pattern, 1), "CONSTANT");
}

static void exclude_from_operand(struct planner *p, json_t *pattern, const char *name)
{
    json_t *star = typing_find_pattern_star(pattern);
    json_t *excluded = json_object_get(star, "exclude_list"), *regex = get_child(pattern, 1);
    if (is_regex_operator(pattern)) {
        const char *whole = planner_text(p, "(?s:.*)(?:%s)(?s:.*)", get_constant_text(regex));
        json_object_set_new(json_object_get(regex, "value"), "value", json_string(whole));
    }
    json_array_append_new(excluded, json_string(name));
}

void typing_omit_from_pattern(struct typing *t, json_t *pattern, const char *name, bool as_null)
{
    struct planner *p = t->planner;
    while (tree_is(pattern, "CASE")) { /* of an earlier call */
        pattern = json_object_get(pattern, "else_expr");
    }
    json_t *argument = json_object_get(pattern, "expr");
    const char *literal = planner_end(p, sql_statement("%L", planner_lower(p, name)));
    bool has_regex = argument != NULL && is_regex(p, argument);
    if (argument == NULL) {
        exclude_from_operand(p, pattern, name);
    } else if (as_null && has_regex) { /* DuckDB cannot repeat a lambda in an expression */
        typing_replace(
            t, pattern,
            planner_text(p, "CASE WHEN lower(alias(__x)) = %s THEN NULL ELSE __x END", literal),
            pattern);
    } else {
        if (has_regex) {
            typing_replace(t, argument, "list_filter(*, lambda __c: regexp_matches(__c, __x))",
                           argument);
        }
        typing_replace(t, argument,
                       planner_text(p, "list_filter(__x, lambda __c: lower(__c) <> %s)", literal),
                       argument);
    }
}

/* ---- select items ---- */

static bool is_columns_or_unpacking(json_t *e, void *unused)
{
    (void)unused;
    return is_columns(e) || tree_is(e, "OPERATOR_UNPACK");
}

static bool is_other_columns(json_t *e, void *star)
{
    return is_columns(e) && e != star;
}

/* Returns true if the alias has \1 or another group of a regular expression. */
static bool has_group(const char *alias)
{
    for (const char *at = strchr(alias, '\\'); at != NULL; at = strchr(at + 1, '\\')) {
        if (isdigit((uint8_t)at[1]) && at[1] != '0') {
            return true;
        }
    }
    return false;
}

/* Returns the alias, with the column's name in place of each \0. */
static const char *expand_alias(struct planner *p, const char *alias, const char *name)
{
    const char *result = "";
    for (const char *at; (at = strstr(alias, "\\0")) != NULL; alias = at + 2) {
        result = planner_text(p, "%s%.*s%s", result, (int)(at - alias), alias, name);
    }
    return planner_text(p, "%s%s", result, alias);
}

bool typing_visit_pattern_item(const struct typing_scope *s, json_t *item, struct typed_row *out)
{
    struct typing *t = s->typing;
    bool is_pattern = typing_find_pattern_star(item) != NULL;
    if (is_pattern && is_regex_operator(item) && has_group(tree_text(item, "alias")) &&
        tree_text(get_child(item, 0), "relation_name")[0] == '\0') {
        typing_replace(t, item, "COLUMNS(__x)", get_child(item, 1));
    }
    json_t *star = is_pattern ? item : tree_find(item, is_columns_or_unpacking, NULL);
    if (star == NULL || tree_is(star, "OPERATOR_UNPACK")) {
        return false;
    }
    const char *alias = tree_text(item, "alias");
    struct typing_scope rest = *s;
    rest.expanded_star = star;
    /* Only an unchanged regular expression has groups, and can be repeated in an expression. */
    rest.keeps_positions =
        typing_find_pattern_star(star) == star &&
        (has_group(alias) || (star != item && tree_find(item, is_other_columns, star) != NULL));
    struct typed_row row = {0};
    typing_expand_star(s, star, &row);
    if (rest.keeps_positions) {
        typing_keep_positions(&row);
    }
    if (star != item) {
        typing_use(&rest, item, 0);
    }
    if (star != item || alias[0] != '\0') {
        typing_drop_omitted(t, &row);
    }
    for (size_t i = 0; i < row.n; i++) {
        struct typed_column c = row.v[i];
        if (star != item) {
            c.value = (struct typed_value){0};
            c.members = NULL;
        }
        c.name = alias[0] != '\0' ? expand_alias(t->planner, alias, c.name) : c.name;
        c.role = has_group(alias) ? ROLE_NONE : c.role;
        typing_add_column(t, out, &c);
    }
    return true;
}
