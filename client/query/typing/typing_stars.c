/* typing_stars.c: expands stars, and finds the built-in columns that would defeat their EXCLUDE,
 * REPLACE, pattern or DISTINCT.
 *
 * Such a column stays in the star's row, with an *omission*. If an enclosing query reads it by
 * name, the star keeps it, and the stars of that query omit it instead. */
#include <string.h>
#include <strings.h>

#include "client/query/db/stream_columns.h"
#include "client/query/typing/typing_impl.h"
#include "proto/util/str.h"

static const char leak_fault[] =
    "the fields that * EXCLUDE or * REPLACE names are still written, inside the column data: "
    "update the query, and add data to EXCLUDE";
static const char distinct_fault[] =
    "DISTINCT * removes no record, because it also compares sequence_number: update the query, and "
    "list its columns";

struct star_omission {
    struct star_omission *next;
    struct star_omission *inner; /* of the same column, by a subquery's star */
    struct star_omission *peer;  /* of the same position, in the next side of a set operation */
    json_t *star;                /* or a pattern */
    const char *table, *name;    /* the table is "" if the name is sufficient */
    bool is_pattern;
    bool hides_fields;
    bool is_in_from; /* the star's query is complete, and another one reads it */
    bool is_kept;
    bool is_null; /* its position is needed, so the star replaces it with NULL instead */
};

/* ---- the columns of a stream ---- */

static const char *make_unique_name(struct typing *t, const struct typed_row *row, const char *name,
                                    unsigned suffix)
{
    const char *unique = name;
    while (typing_find_column(row, NULL, unique) != NULL) {
        unique = planner_text(t->planner, "%s_%u", name, suffix++);
    }
    return unique;
}

enum column_role typing_get_role(const char *path)
{
    if (path[0] != '[') {
        return ROLE_FIELD;
    }
    return strcmp(path, RECORD_DATA_PATH) == 0 ? ROLE_DATA
           : strcmp(path, "[timestamp]") == 0  ? ROLE_METADATA
                                               : ROLE_NONE;
}

void typing_list_record(struct typing *t, Sluice__QueryColumn *const *columns, size_t n,
                        char *const *names, struct typed_row *out)
{
    struct planner *p = t->planner;
    t->n_records++;
    for (size_t i = 0; i < n; i++) {
        struct typed_column c = {
            .name = planner_text(p, "%s", names != NULL ? names[i] : columns[i]->name),
            .role = typing_get_role(columns[i]->path),
            .records = typing_get_record(t)};
        json_t *text_types =
            columns[i]->from_schema ? json_loads(columns[i]->sample, JSON_DECODE_ANY, NULL) : NULL;
        c.value.text_types = text_types != NULL ? planner_own_tree(p, text_types) : NULL;
        typing_add_column(t, out, &c);
    }
    for (size_t i = 0; i < STREAM_COLUMNS; i++) {
        const struct typed_column c = {.name = make_unique_name(t, out, stream_columns[i], 2),
                                       .role = i == STREAM_DATA              ? ROLE_DATA
                                               : i == STREAM_SEQUENCE_NUMBER ? ROLE_SEQUENCE
                                                                             : ROLE_METADATA,
                                       .records = typing_get_record(t)};
        typing_add_column(t, out, &c);
    }
}

/* ---- what a star says ---- */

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

static bool is_replaced(json_t *star, const struct typed_column *c)
{
    size_t i;
    json_t *e;
    bool replaced = false;
    json_array_foreach(json_object_get(star, "replace_list"), i, e)
    {
        replaced |= strcasecmp(tree_text(e, "key"), c->name) == 0;
    }
    return replaced;
}

/* Returns the name that RENAME gives the column, or NULL. */
static const char *find_new_name(json_t *star, const struct typed_column *c)
{
    size_t i;
    json_t *e;
    json_array_foreach(json_object_get(star, "rename_list"), i, e)
    {
        json_t *old = json_object_get(e, "key");
        const char *table = tree_text(old, "table");
        if (strcasecmp(tree_text(old, "column"), c->name) == 0 &&
            (table[0] == '\0' || strcasecmp(table, c->table) == 0)) {
            return tree_text(e, "value");
        }
    }
    return NULL;
}

static bool is_selected(json_t *star, const struct typed_column *c)
{
    const char *table = tree_text(star, "relation_name");
    return (table[0] != '\0' ? strcasecmp(table, c->table) == 0 : !c->is_hidden) &&
           !is_excluded(star, c);
}

/* ---- omissions ---- */

/* What a star does with the columns of one record. */
struct star_effect {
    bool has_fields, hides_fields, has_sequence;
    size_t n_same_name, n_hidden; /* the hidden ones are among those of the same name */
};

static struct star_effect find_effect(const struct typed_row *row, json_t *star,
                                      const struct typed_column *of)
{
    struct star_effect effect = {0};
    for (const struct typed_column *c = row->v; c < row->v + row->n; c++) {
        bool has_same_name = strcasecmp(c->name, of->name) == 0;
        effect.n_same_name += has_same_name;
        effect.n_hidden += has_same_name && c->is_hidden;
        if ((c->records & of->records) != 0 && c->role == ROLE_FIELD) {
            effect.has_fields = true;
            effect.hides_fields |= is_excluded(star, c) || is_replaced(star, c);
        } else if ((c->records & of->records) != 0 && c->role == ROLE_SEQUENCE) {
            effect.has_sequence |= is_selected(star, c);
        }
    }
    return effect;
}

static bool removes_columns(json_t *star)
{
    return json_array_size(json_object_get(star, "exclude_list")) > 0 ||
           json_array_size(json_object_get(star, "qualified_exclude_list")) > 0 ||
           json_array_size(json_object_get(star, "replace_list")) > 0;
}

static struct star_omission *add_omission(struct typing *t, json_t *star,
                                          const struct typed_column *c, bool leaks)
{
    struct star_omission *o = planner_own(t->planner, xmalloc(sizeof *o));
    *o = (struct star_omission){.next = t->omissions,
                                .inner = c->omission,
                                .star = planner_own_tree(t->planner, json_incref(star)),
                                .table = "",
                                .name = c->name,
                                .hides_fields =
                                    leaks || (c->omission != NULL && c->omission->hides_fields)};
    t->omissions = o;
    t->n_changes++;
    return o;
}

/* Returns the star's omission of a built-in column, or NULL if it passes the column on. */
static struct star_omission *omit_column(const struct typing_scope *s, json_t *star,
                                         const struct typed_column *c)
{
    struct typing *t = s->typing;
    const struct star_effect effect = find_effect(&s->columns, star, c);
    bool leaks = c->role == ROLE_DATA && effect.hides_fields;
    bool differs =
        s->is_distinct && effect.has_sequence && (c->role != ROLE_DATA || effect.has_fields);
    /* If the records have no fields, `data` is all that they contain. */
    bool may_leak =
        t->guards_all_stars && c->role == ROLE_DATA && effect.has_fields && removes_columns(star);
    if (!leaks && !may_leak && !differs && c->omission == NULL) {
        return NULL;
    }
    struct star_omission *o = add_omission(t, star, c, leaks);
    /* If a join merges two columns, excluding one of them only reveals the other. */
    size_t n_visible = effect.n_same_name - (t->guards_all_stars ? effect.n_hidden : 0);
    if (n_visible > 1 && tree_text(star, "relation_name")[0] == '\0') {
        o->table = c->table;
    }
    t->fault = differs && t->fault == NULL ? distinct_fault : t->fault;
    return o;
}

static void keep_omitted(struct star_omission *o)
{
    for (; o != NULL && !o->is_kept; o = o->peer) {
        o->is_kept = o->is_in_from;
        keep_omitted(o->inner);
    }
}

void typing_keep_column(const struct typed_column *c)
{
    keep_omitted(c->omission);
}

void typing_drop_omitted(struct typing *t, struct typed_row *row)
{
    size_t n = 0;
    for (size_t i = 0; i < row->n; i++) {
        if (row->v[i].omission == NULL) {
            row->v[n++] = row->v[i];
        } else if (row->v[i].omission->hides_fields) {
            t->fault = leak_fault;
            t->n_leaks++;
        }
    }
    row->n = n;
}

/* DuckDB numbers the columns of a subquery that have the same name. Keeping one of them later
 * would change the numbers, so such an omission is final. */
void typing_enter_from(struct typing *t, struct typed_row *row)
{
    struct typed_row unique = {0};
    for (size_t i = 0; i < row->n; i++) {
        struct typed_column c = row->v[i];
        if (c.omission != NULL && find_effect(row, NULL, &c).n_same_name > 1) {
            typing_drop_omitted(t, &(struct typed_row){.v = &c, .n = 1});
            continue;
        }
        for (struct star_omission *o = c.omission; o != NULL; o = o->peer) {
            o->is_in_from = true;
        }
        c.name = c.role != ROLE_NONE ? make_unique_name(t, &unique, c.name, 1) : c.name;
        typing_add_column(t, &unique, &c);
    }
    *row = unique;
}

static json_t *get_star_list(json_t *star, const char *name)
{
    if (json_object_get(star, name) == NULL) {
        json_object_set_new(star, name, json_array());
    }
    return json_object_get(star, name);
}

void typing_correct_stars(struct typing *t)
{
    for (const struct star_omission *o = t->omissions; o != NULL; o = o->next) {
        const struct typed_column c = {.table = o->table, .name = o->name};
        bool is_absent = o->inner != NULL && !o->inner->is_kept && !o->inner->is_null;
        if (o->is_kept || is_absent || is_excluded(o->star, &c)) {
            continue;
        }
        if (o->is_pattern) {
            typing_omit_from_pattern(t, o->star, o->name, o->is_null);
            continue;
        }
        bool is_qualified = o->table[0] != '\0';
        if (o->is_null && !is_qualified) {
            json_array_append_new(get_star_list(o->star, "replace_list"),
                                  json_pack("{s:s, s:O}", "key", o->name, "value",
                                            planner_expression(t->planner, "NULL")));
            continue;
        }
        const char *list = is_qualified ? "qualified_exclude_list" : "exclude_list";
        json_array_append_new(get_star_list(o->star, list),
                              is_qualified
                                  ? json_pack("{s:s, s:s}", "table", o->table, "column", o->name)
                                  : json_string(o->name));
    }
}

/* ---- set operations ---- */

static void replace_with_null(struct star_omission *o)
{
    for (; o != NULL && !o->is_null; o = o->peer) {
        o->is_null = true;
        replace_with_null(o->inner);
    }
}

void typing_keep_positions(const struct typed_row *row)
{
    for (size_t i = 0; i < row->n; i++) {
        replace_with_null(row->v[i].omission);
    }
}

/* Puts a star around one side, and makes it omit the column. */
static void omit_from_side(struct typing *t, json_t *node, const char *side, struct typed_column *c)
{
    json_t *outer = planner_parse(t->planner, "SELECT * FROM (SELECT 1)", NULL);
    if (outer == NULL) {
        return;
    }
    json_object_set(json_object_get(json_object_get(outer, "from_table"), "subquery"), "node",
                    json_object_get(node, side));
    json_object_set(node, side, outer);
    c->omission = planner_own(t->planner, xmalloc(sizeof *c->omission));
    *c->omission =
        (struct star_omission){.next = t->omissions,
                               .star = json_array_get(json_object_get(outer, "select_list"), 0),
                               .table = "",
                               .name = c->name};
    t->omissions = c->omission;
}

void typing_align_omissions(struct typing *t, json_t *node, struct typed_row *left,
                            struct typed_row *right)
{
    bool compares_rows = strcmp(tree_text(node, "setop_type"), "UNION") != 0 ||
                         json_is_false(json_object_get(node, "setop_all"));
    for (size_t i = 0; i < left->n; i++) {
        struct typed_column *a = &left->v[i], *b = &right->v[i];
        struct typed_column *omitted = a->omission != NULL ? a : b, *other = omitted == a ? b : a;
        if (omitted->omission == NULL) {
            continue;
        }
        if (other->omission == NULL && compares_rows && a->role == b->role) {
            omit_from_side(t, node, other == a ? "left" : "right", other);
        }
        if (a->omission == NULL || b->omission == NULL) {
            typing_drop_omitted(t, &(struct typed_row){.v = omitted, .n = 1});
            replace_with_null(omitted->omission);
            omitted->omission = NULL;
            continue;
        }
        struct star_omission *last = a->omission;
        while (last->peer != NULL) {
            last = last->peer;
        }
        last->peer = b->omission;
        a->omission->hides_fields |= b->omission->hides_fields;
    }
}

/* ---- whole rows ---- */

/* Returns the columns that a table's row has as a struct, or NULL if there is no such table. */
static const struct typed_row *list_table(const struct typing_scope *s, const char *table)
{
    struct typed_row *row = planner_own(s->typing->planner, xcalloc(1, sizeof *row));
    for (size_t i = 0; i < s->columns.n; i++) {
        struct typed_column c = s->columns.v[i];
        c.is_hidden = false;
        if (strcasecmp(c.table, table) == 0 && c.omission == NULL) {
            typing_add_column(s->typing, row, &c);
        }
    }
    return row->n > 0 ? row : NULL;
}

const struct typed_row *typing_find_members(const struct typing_scope *s, json_t *e)
{
    static const char *const selecting[] = {
        "any_value", "arbitrary",   "arg_max", "arg_min", "argmax",     "argmin",
        "first",     "first_value", "lag",     "last",    "last_value", "lead",
        "max",       "max_by",      "min",     "min_by",  "nth_value"};
    if (tree_is(e, "OPERATOR_COALESCE") ||
        str_in_list_ignoring_case(tree_text(e, "function_name"), selecting, ARRAY_LEN(selecting))) {
        /* With a count, as in max(s, 3), the result is a list. */
        const json_t *arguments = json_object_get(e, "children");
        int64_t count;
        bool is_list =
            tree_is(e, "FUNCTION") &&
            tree_integer(json_array_get(arguments, json_array_size(arguments) - 1), &count);
        return is_list ? NULL : typing_find_members(s, json_array_get(arguments, 0));
    }
    const json_t *names = json_object_get(e, "column_names");
    size_t n = json_array_size(names);
    if (n != 1 && n != 2) {
        return NULL;
    }
    const char *first = json_string_value(json_array_get(names, 0));
    const struct typed_column *c =
        typing_find_column(&s->columns, n == 2 ? first : NULL, tree_column_name(e));
    return c != NULL ? c->members : n == 1 ? list_table(s, first) : NULL;
}

/* ---- expanding ---- */

static void add_star_column(const struct typing_scope *s, json_t *star, struct typed_column c,
                            struct typed_row *out)
{
    const char *new_name = find_new_name(star, &c);
    bool is_named = new_name != NULL || is_replaced(star, &c) || is_excluded(star, &c);
    if (is_named) {
        typing_keep_column(&c);
    }
    if (is_named && s->typing->marks_names) { /* under another name, the star would pass it on */
        typing_mark(&c.value, USE_VALUE);
    }
    if (is_selected(star, &c)) {
        c.omission = c.role > ROLE_FIELD && !is_named ? omit_column(s, star, &c) : NULL;
        c.name = new_name != NULL ? planner_text(s->typing->planner, "%s", new_name) : c.name;
        c.is_hidden = false;
        typing_add_column(s->typing, out, &c);
    }
}

/* Returns the members of the struct that a star's qualifier names, if there is one. */
static struct typed_row list_members(const struct typing_scope *s, json_t *star)
{
    const struct typed_column *whole =
        typing_find_column(&s->columns, NULL, tree_text(star, "relation_name"));
    struct typed_row row = {0};
    for (size_t i = 0; whole != NULL && whole->members != NULL && i < whole->members->n; i++) {
        typing_add_column(s->typing, &row, &whole->members->v[i]);
        row.v[i].table = whole->name;
    }
    return row;
}

static void expand_struct(const struct typing_scope *s, json_t *star, struct typed_row *out)
{
    const struct typing_scope inner = {
        .typing = s->typing, .is_distinct = s->is_distinct, .columns = list_members(s, star)};
    for (size_t i = 0; i < inner.columns.n; i++) {
        add_star_column(&inner, star, inner.columns.v[i], out);
    }
}

/* A pattern omits `data` even if it matches all known fields, because later records may have
 * others. DuckDB applies patterns to names, so the omissions have no table. */
static void expand_pattern(const struct typing_scope *s, json_t *pattern, struct typed_row *out)
{
    struct typing *t = s->typing;
    json_t *star = typing_find_pattern_star(pattern);
    const char *table = tree_text(star, "relation_name");
    struct typed_row row = {0};
    for (const struct typed_column *c = s->columns.v; c < s->columns.v + s->columns.n; c++) {
        if (table[0] != '\0' ? strcasecmp(table, c->table) == 0 : !c->is_hidden) {
            typing_add_column(t, &row, c);
        }
    }
    row = row.n > 0 ? row : list_members(s, star);
    typing_apply_pattern(t, pattern, &row);
    bool matches_only_data = true;
    for (size_t i = 0; i < row.n; i++) {
        matches_only_data &= row.v[i].role == ROLE_DATA;
    }
    for (size_t i = 0; i < row.n; i++) {
        struct typed_column c = row.v[i];
        if (matches_only_data || typing_pattern_names(pattern, c.name)) {
            typing_keep_column(&c);
            c.omission = NULL;
        } else if (c.role == ROLE_DATA || c.omission != NULL) {
            c.omission = add_omission(t, pattern, &c, c.role == ROLE_DATA);
            c.omission->is_pattern = true;
        }
        c.is_hidden = false;
        typing_add_column(t, out, &c);
    }
}

void typing_expand_star(const struct typing_scope *s, json_t *star, struct typed_row *out)
{
    if (typing_find_pattern_star(star) != NULL) {
        expand_pattern(s, star, out);
        return;
    }
    size_t start = out->n, i;
    json_t *e;
    for (i = 0; i < s->columns.n; i++) {
        add_star_column(s, star, s->columns.v[i], out);
    }
    if (out->n == start) { /* it may expand a struct, or an outer query's table */
        expand_struct(s, star, out);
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
                out->v[k].members = NULL;
            }
        }
    }
}
