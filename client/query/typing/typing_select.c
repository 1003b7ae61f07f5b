/* typing_select.c: follows fields through SELECTs, their FROM clauses and set operations. */
#include <string.h>
#include <strings.h>

#include "client/query/typing/typing_impl.h"

/* ---- rows ---- */

void typing_add_column(struct typing *t, struct typed_row *row, const struct typed_column *c)
{
    if (row->n == row->cap) {
        row->cap = row->cap * 2 + 16;
        struct typed_column *v = planner_own(t->planner, xcalloc(row->cap, sizeof *v));
        for (size_t i = 0; i < row->n; i++) {
            v[i] = row->v[i];
        }
        row->v = v;
    }
    row->v[row->n++] = *c;
}

const struct typed_column *typing_find_column(const struct typed_row *row, const char *table,
                                              const char *name)
{
    for (size_t i = 0; i < row->n; i++) {
        const struct typed_column *c = &row->v[i];
        if (strcasecmp(c->name, name) == 0 && (table == NULL || strcasecmp(c->table, table) == 0)) {
            return c;
        }
    }
    return NULL;
}

/* Rules out the columns of other fields, where the number of columns matters. */
static void drop_other_fields(struct typed_row *row)
{
    size_t n = 0;
    for (size_t i = 0; i < row->n; i++) {
        if (row->v[i].has_other_fields) {
            typing_mark(&row->v[i].value, USE_VALUE);
        } else {
            row->v[n++] = row->v[i];
        }
    }
    row->n = n;
}

static void rename_columns(struct typing *t, struct typed_row *row, json_t *names)
{
    if (json_array_size(names) > 0) {
        drop_other_fields(row);
    }
    for (size_t i = 0; i < row->n && i < json_array_size(names); i++) {
        row->v[i].name =
            planner_text(t->planner, "%s", json_string_value(json_array_get(names, i)));
    }
}

/* ---- FROM ---- */

static struct typed_row find_table(const struct typing_scope *s, const char *name)
{
    struct typing *t = s->typing;
    struct typed_row row = {0};
    while (s != NULL && (s->cte_name == NULL || strcasecmp(s->cte_name, name) != 0)) {
        s = s->outer;
    }
    for (size_t i = 0; s != NULL && i < s->cte.n; i++) {
        typing_add_column(t, &row, &s->cte.v[i]);
    }
    if (s == NULL) {
        t->find_table(t, name, &row);
    }
    return row;
}

/* Visits the arguments of a window or of latest(), which see the stream's columns. */
static void visit_stream_arguments(const struct typing_scope *s, json_t *from, const char *stream,
                                   struct typed_row *row)
{
    struct typing_scope inner = {.typing = s->typing, .outer = s};
    json_t *call = json_object_get(from, "function");
    for (size_t i = 0; i < 2 * row->n; i++) { /* under both of the stream's names */
        struct typed_column c = row->v[i / 2];
        c.table = i % 2 == 0 ? stream : tree_text(from, "alias");
        typing_add_column(s->typing, &inner.columns, &c);
    }
    const char *name = tree_text(call, "function_name");
    size_t i;
    json_t *e;
    bool has_as_of = false, has_time = false;
    json_array_foreach(json_object_get(call, "children"), i, e)
    {
        const char *option = tree_text(e, "alias");
        bool is_option = option[0] != '\0', is_as_of = strcasecmp(option, "as_of") == 0;
        has_as_of |= is_as_of;
        has_time |= is_option && !is_as_of && strcasecmp(option, "delay") != 0;
        if (i > 0) {
            typing_use(is_as_of ? s : &inner, e, USE_VALUE | (is_option ? USE_TIME : 0));
        }
    }
    for (i = 0; i < row->n && has_as_of && !has_time; i++) { /* see versioned_time_sql() */
        struct field *f = row->v[i].value.field;
        if (f != NULL && f->type == FIELD_TIME) {
            f->uses |= USE_VALUE | USE_TIME;
        }
    }
    if (strncasecmp(name, "random_cut_forest", strlen("random_cut_forest")) == 0 ||
        strcasecmp(name, "hotspots") == 0) { /* they read every numeric column */
        typing_mark_row(row, USE_VALUE);
    } else if (strcasecmp(name, "latest") != 0 && strcasecmp(name, "slide") != 0 &&
               strcasecmp(name, "watermark") != 0) {
        struct typed_column limit = {.name = "window_start", .value.hint = USE_TIME};
        typing_add_column(s->typing, row, &limit);
        limit.name = "window_end";
        typing_add_column(s->typing, row, &limit);
    }
}

/* Returns the columns of a function in FROM. Sets *name to its default alias. */
static struct typed_row visit_table_function(const struct typing_scope *s, json_t *from,
                                             const char **name)
{
    json_t *call = json_object_get(from, "function");
    json_t *first = json_array_get(json_object_get(call, "children"), 0);
    const char *stream = tree_column_name(first);
    struct typed_row row = {0};
    *name = tree_text(call, "function_name");
    bool takes_values = strcasecmp(*name, "unnest") == 0 || strncasecmp(*name, "json_", 5) == 0 ||
                        strcasecmp(*name, "range") == 0 ||
                        strcasecmp(*name, "generate_series") == 0;
    if (!takes_values && json_array_size(json_object_get(first, "column_names")) == 1) {
        row = find_table(s, stream);
    }
    if (row.n > 0) {
        *name = stream;
        visit_stream_arguments(s, from, stream, &row);
    } else if (takes_values) {
        const struct typed_column c = {.name = *name, .value = typing_visit_call(s, call)};
        typing_add_column(s->typing, &row, &c);
    }
    return row;
}

static void visit_from(struct typing_scope *s, json_t *from);

static void visit_join(struct typing_scope *s, json_t *join)
{
    size_t start = s->columns.n, i;
    json_t *name;
    visit_from(s, json_object_get(join, "left"));
    size_t middle = s->columns.n;
    visit_from(s, json_object_get(join, "right"));
    struct typed_column *v = s->columns.v;
    for (size_t right = middle; right < s->columns.n; right++) {
        bool is_key = strcmp(tree_text(join, "ref_type"), "NATURAL") == 0;
        json_array_foreach(json_object_get(join, "using_columns"), i, name)
        {
            is_key |= strcasecmp(json_string_value(name), v[right].name) == 0;
        }
        for (size_t left = start; is_key && left < middle; left++) {
            if (strcasecmp(v[left].name, v[right].name) == 0) {
                struct typed_value both = v[left].value;
                typing_merge(&both, &v[right].value);
                typing_add_numbers(&v[left].value, &both);
                v[right].is_hidden = true;
            }
        }
        v[right].is_hidden |= strcmp(tree_text(join, "join_type"), "SEMI") == 0 ||
                              strcmp(tree_text(join, "join_type"), "ANTI") == 0;
    }
    typing_use(s, json_object_get(join, "condition"), USE_VALUE | USE_BOOLEAN);
}

/* Adds the columns of a FROM item to the scope, whose earlier items it can see. */
static void visit_from(struct typing_scope *s, json_t *from)
{
    struct typing *t = s->typing;
    const char *name = tree_text(from, "table_name"), *alias = tree_text(from, "alias");
    struct typed_row row = {0};
    if (tree_is(from, "JOIN")) {
        visit_join(s, from);
    } else if (tree_is(from, "BASE_TABLE") && tree_text(from, "schema_name")[0] == '\0') {
        row = find_table(s, name);
    } else if (tree_is(from, "SUBQUERY")) {
        row = typing_visit_query(s, json_object_get(json_object_get(from, "subquery"), "node"));
    } else if (tree_is(from, "TABLE_FUNCTION")) {
        row = visit_table_function(s, from, &name);
    } else if (tree_is(from, "EXPRESSION_LIST")) {
        typing_use(s, json_object_get(from, "values"), USE_UNKNOWN);
    }
    rename_columns(t, &row, json_object_get(from, "column_name_alias"));
    name = planner_text(t->planner, "%s", alias[0] != '\0' ? alias : name);
    for (size_t i = 0; i < row.n; i++) {
        row.v[i].table = name;
        typing_add_column(t, &s->columns, &row.v[i]);
    }
}

/* ---- the select list ---- */

struct typed_value typing_visit_named(const struct typing_scope *s, json_t *e, const char **name)
{
    struct typing *t = s->typing;
    const char *alias = tree_text(e, "alias"), *column = tree_column_name(e);
    bool has_alias = alias[0] != '\0';
    *name = planner_text(t->planner, "%s", has_alias || column == NULL ? alias : column);
    json_t *original = t->rewrites ? planner_own_tree(t->planner, json_deep_copy(e)) : NULL;
    size_t n_changes = t->n_changes;
    const struct typed_value v = typing_use(s, e, 0);
    if (!has_alias && t->n_changes > n_changes && tree_find(e, tree_is_star, NULL) == NULL) {
        const char *text = **name != '\0' ? *name : planner_expression_text(t->planner, original);
        json_object_set_new(e, "alias", json_string(text != NULL ? text : ""));
    }
    return v;
}

static bool is_excluded(json_t *star, const struct typed_column *c)
{
    size_t i;
    json_t *e;
    bool excluded = false;
    json_array_foreach(json_object_get(star, "exclude_list"), i, e)
    {
        excluded |= strcasecmp(json_string_value(e), c->name) == 0;
    }
    json_array_foreach(json_object_get(star, "qualified_exclude_list"), i, e)
    {
        excluded |= strcasecmp(tree_text(e, "column"), c->name) == 0 &&
                    strcasecmp(tree_text(e, "table"), c->table) == 0;
    }
    return excluded;
}

static void expand_star(const struct typing_scope *s, json_t *star, struct typed_row *out)
{
    const char *table = tree_text(star, "relation_name");
    size_t start = out->n, i;
    json_t *e;
    for (i = 0; i < s->columns.n; i++) {
        struct typed_column c = s->columns.v[i];
        if ((table[0] != '\0' ? strcasecmp(table, c.table) == 0 : !c.is_hidden) &&
            !is_excluded(star, &c)) {
            c.is_hidden = false;
            typing_add_column(s->typing, out, &c);
        }
    }
    if (out->n == start) { /* it may expand a struct, or an outer query's table */
        for (const struct typing_scope *outer = s; outer != NULL; outer = outer->outer) {
            typing_mark_row(&outer->columns, USE_UNKNOWN);
        }
    }
    json_array_foreach(json_object_get(star, "replace_list"), i, e)
    {
        const struct typed_value v = typing_use(s, json_object_get(e, "value"), 0);
        for (size_t k = start; k < out->n; k++) {
            if (strcasecmp(out->v[k].name, tree_text(e, "key")) == 0) {
                out->v[k].value = v;
            }
        }
    }
}

static void visit_items(const struct typing_scope *s, json_t *select, struct typed_row *out)
{
    size_t i;
    json_t *e;
    json_array_foreach(json_object_get(select, "select_list"), i, e)
    {
        struct typed_column c = {.table = ""};
        if (tree_is(e, "STAR") && !json_is_true(json_object_get(e, "columns")) &&
            json_array_size(json_object_get(e, "rename_list")) == 0) {
            expand_star(s, e, out);
        } else {
            c.value = typing_visit_named(s, e, &c.name);
            typing_add_column(s->typing, out, &c);
        }
    }
}

/* ---- queries ---- */

/* Marks the item that a term of GROUP BY, DISTINCT ON or ORDER BY selects by its position, or all
 * of them for ALL. Returns false if the term is an expression. */
static bool mark_position(struct typed_row *items, json_t *term, unsigned uses)
{
    int64_t position = 0;
    if (!tree_integer(term, &position) && !tree_is(term, "STAR")) {
        return false;
    }
    drop_other_fields(items);
    for (size_t i = 0; i < items->n; i++) {
        typing_mark(&items->v[i].value, position == 0 || (size_t)position == i + 1 ? uses : 0);
    }
    return true;
}

static void visit_modifiers(const struct typing_scope *s, json_t *node, struct typed_row *items)
{
    /* In these clauses, a name alone is an alias before it is a column. */
    const struct typing_scope by_alias = {.typing = s->typing, .outer = s, .columns = *items};
    json_t *distinct = tree_modifier(node, "DISTINCT_MODIFIER"), *term;
    json_t *targets = json_object_get(distinct, "distinct_on_targets");
    size_t i;
    if (distinct != NULL && json_array_size(targets) == 0) {
        typing_mark_row(items, USE_VALUE);
    }
    json_array_foreach(targets, i, term)
    {
        if (!mark_position(items, term, USE_VALUE)) {
            typing_use(tree_is(term, "COLUMN_REF") ? &by_alias : s, term, USE_VALUE);
        }
    }
    json_array_foreach(json_object_get(tree_modifier(node, "ORDER_MODIFIER"), "orders"), i, term)
    {
        json_t *e = json_object_get(term, "expression");
        bool is_name = json_array_size(json_object_get(e, "column_names")) == 1;
        if (!mark_position(items, e, USE_VALUE)) {
            typing_use_orders(is_name ? &by_alias : s,
                              planner_own_tree(s->typing->planner, json_pack("[O]", term)));
        }
    }
}

static struct typed_row visit_select(const struct typing_scope *outer, json_t *select)
{
    struct typing_scope s = {.typing = outer->typing, .outer = outer};
    struct typed_row items = {0};
    size_t i;
    json_t *term;
    visit_from(&s, json_object_get(select, "from_table"));
    s.aliases = &items;
    visit_items(&s, select, &items);
    typing_use(&s, json_object_get(select, "where_clause"), USE_VALUE | USE_BOOLEAN);
    if (strcmp(tree_text(select, "aggregate_handling"), "FORCE_AGGREGATES") == 0) {
        typing_mark_row(&items, USE_VALUE);
    }
    json_array_foreach(json_object_get(select, "group_expressions"), i, term)
    {
        drop_other_fields(&items);
        if (!mark_position(&items, term, USE_VALUE)) {
            typing_use(&s, term, USE_VALUE);
        }
    }
    s.aliases_compete = true;
    typing_use(&s, json_object_get(select, "having"), USE_VALUE | USE_BOOLEAN);
    typing_use(&s, json_object_get(select, "qualify"), USE_VALUE | USE_BOOLEAN);
    visit_modifiers(&s, select, &items);
    return items;
}

static struct typed_row visit_set_operation(const struct typing_scope *s, json_t *node)
{
    struct typed_row left = typing_visit_query(s, json_object_get(node, "left"));
    struct typed_row right = typing_visit_query(s, json_object_get(node, "right"));
    drop_other_fields(&left);
    drop_other_fields(&right);
    if (left.n != right.n || strstr(tree_text(node, "setop_type"), "BY_NAME") != NULL ||
        !tree_is(node, "SET_OPERATION_NODE")) {
        typing_mark_row(&left, USE_UNKNOWN);
        typing_mark_row(&right, USE_UNKNOWN);
        return left;
    }
    for (size_t i = 0; i < left.n; i++) {
        typing_merge(&left.v[i].value, &right.v[i].value);
    }
    visit_modifiers(s, node, &left);
    return left;
}

struct typed_row typing_visit_query(const struct typing_scope *outer, json_t *node)
{
    struct typing *t = outer->typing;
    size_t i;
    json_t *entry;
    json_array_foreach(json_object_get(json_object_get(node, "cte_map"), "map"), i, entry)
    {
        json_t *with = json_object_get(entry, "value");
        struct typing_scope *defined = planner_own(t->planner, xmalloc(sizeof *defined));
        *defined = (struct typing_scope){
            .typing = t,
            .outer = outer,
            .cte_name = tree_text(entry, "key"),
            .cte =
                typing_visit_query(outer, json_object_get(json_object_get(with, "query"), "node"))};
        rename_columns(t, &defined->cte, json_object_get(with, "aliases"));
        outer = defined;
    }
    if (tree_is(node, "SELECT_NODE")) {
        return visit_select(outer, node);
    }
    return json_object_get(node, "left") != NULL ? visit_set_operation(outer, node)
                                                 : (struct typed_row){0};
}

struct typed_row typing_visit(struct typing *t, json_t *node)
{
    return typing_visit_query(&(struct typing_scope){.typing = t}, node);
}
