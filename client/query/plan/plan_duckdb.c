/* plan_duckdb.c: the planner's use of DuckDB to parse SQL, print parse trees and resolve types. See
 * planner.h. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/db/duckdb_api.h"
#include "client/query/plan/name_hint.h"
#include "client/query/plan/planner.h"
#include "client/query/db/rows.h"
#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/err.h"

/* ---- memory ---- */

struct planner_memory {
    struct planner_memory *next;
    void *memory;
    json_t *tree;
};

static void track_allocation(struct planner *p, void *memory, json_t *tree)
{
    struct planner_memory *m = xmalloc(sizeof *m);
    *m = (struct planner_memory){.next = p->memory, .memory = memory, .tree = tree};
    p->memory = m;
}

void *planner_own(struct planner *p, void *memory)
{
    track_allocation(p, memory, NULL);
    return memory;
}

json_t *planner_own_tree(struct planner *p, json_t *tree)
{
    track_allocation(p, NULL, tree);
    return tree;
}

void planner_free(struct planner *p)
{
    for (struct planner_memory *m = p->memory, *next; m != NULL; m = next) {
        next = m->next;
        free(m->memory);
        json_decref(m->tree);
        free(m);
    }
    p->memory = NULL;
}

/* ---- strings ---- */

char *planner_end(struct planner *p, struct sql *s)
{
    fclose(s->out);
    return planner_own(p, s->text);
}

char *planner_text(struct planner *p, const char *format, ...)
{
    struct sql s;
    sql_begin(&s);
    va_list args;
    va_start(args, format);
    vfprintf(s.out, format, args);
    va_end(args);
    return planner_end(p, &s);
}

char *planner_name(struct planner *p, const char *name)
{
    return planner_end(p, sql_statement("%I", name));
}

char *planner_lower(struct planner *p, const char *name)
{
    char *lower = planner_own(p, xstrdup(name));
    for (char *c = lower; *c != '\0'; c++) {
        *c = (char)(*c >= 'A' && *c <= 'Z' ? *c | 32 : *c);
    }
    return lower;
}

const char *planner_empty_part(struct planner *p, size_t relation)
{
    const struct plan_columns *c = &p->plan->relations[relation].columns;
    struct sql q;
    sql_begin(&q);
    fprintf(q.out, "part_%zu AS (SELECT CAST(0 AS BIGINT) AS __at, CAST(0 AS BIGINT) AS __time",
            relation);
    for (size_t i = 0; i < c->n; i++) {
        sql_write(q.out, ", CAST(NULL AS %s) AS %I", c->v[i].type, c->v[i].name);
    }
    fputs(")", q.out);
    return planner_end(p, &q);
}

bool planner_fail(struct planner *p, const char *at, const char *format, ...)
{
    if (p->failed) {
        return false;
    }
    p->failed = true;
    int n = 0;
    if (at != NULL) {
        unsigned line, column;
        script_line_column(p->text, at, &line, &column);
        n = p->translated ? snprintf(p->err, ERR_MAX, "line %u: ", line)
                          : snprintf(p->err, ERR_MAX, "%u:%u: ", line, column);
    }
    va_list args;
    va_start(args, format);
    vsnprintf(p->err + n, (size_t)(ERR_MAX - n), format, args);
    va_end(args);
    return false;
}

/* ---- DuckDB's errors ---- */

/* Reduces a DuckDB error message to one line, without the list of candidate functions and the
 * quoted SQL. */
static void shorten_error(char *text)
{
    char *list = strstr(text, "\n\tCandidate functions");
    char *quote = strstr(text, "\n\nLINE ");
    if (quote != NULL) {
        *quote = '\0';
    }
    if (list != NULL && (quote == NULL || list < quote)) {
        *list = '\0';
    }
    char *to = text;
    for (char *c = text; *c != '\0'; c++) {
        bool space = strchr("\n\t ", *c) != NULL;
        if (!space || (to > text && to[-1] != ' ')) {
            *to++ = (char)(space ? ' ' : *c);
        }
    }
    *to = '\0';
}

/* Records DuckDB's error for SQL that starts at `at` in the query. If that SQL is the user's text,
 * adds the error's own position, which errors_as_json provides. Returns false. */
static bool report_duckdb_error(struct planner *p, const char *error, const char *at,
                                bool is_user_text)
{
    const char *object = strchr(error, '{');
    json_t *m = object != NULL ? json_loads(object, 0, NULL) : NULL;
    const char *message = json_string_value(json_object_get(m, "exception_message"));
    const char *position = json_string_value(json_object_get(m, "position"));
    char *text = xstrdup(message != NULL ? message : error);
    shorten_error(text);
    planner_fail(p, at + (position != NULL && is_user_text ? strtoul(position, NULL, 10) : 0), "%s",
                 text);
    free(text);
    json_decref(m);
    return false;
}

/* ---- running ---- */

bool planner_run(struct planner *p, const char *sql)
{
    char err[ERR_MAX];
    return duckdb_run(p->duckdb, sql, err) || planner_fail(p, NULL, "DuckDB: %s", err);
}

static bool add_column(void *user, const struct row_text *v, size_t n)
{
    if (n >= 2 && v[0].p != NULL && v[1].p != NULL) {
        char *name = strndup(v[0].p, v[0].n), *type = strndup(v[1].p, v[1].n);
        plan_columns_add(user, name, type);
        free(name);
        free(type);
    }
    return true;
}

void plan_columns_add(struct plan_columns *c, const char *name, const char *type)
{
    c->v = xrealloc(c->v, (c->n + 1) * sizeof *c->v);
    c->v[c->n++] = (struct plan_column){.name = xstrdup(name), .type = xstrdup(type)};
}

void plan_columns_add_all(struct plan_columns *c, const struct plan_columns *from)
{
    for (size_t i = 0; i < from->n; i++) {
        plan_columns_add(c, from->v[i].name, from->v[i].type);
    }
}

bool plan_columns_contain(const struct plan_columns *c, const char *name)
{
    return ARRAY_HAS_BY(strcasecmp, c->v, c->n, .name, name);
}

void plan_columns_free(struct plan_columns *c)
{
    for (size_t i = 0; i < c->n; i++) {
        free(c->v[i].name);
        free(c->v[i].type);
    }
    free(c->v);
    *c = (struct plan_columns){.v = NULL};
}

bool planner_describe(struct planner *p, const char *query, const char *at, bool is_user_text,
                      struct plan_columns *out)
{
    const struct rows_sink sink = {.row = add_column, .user = out};
    char err[ERR_MAX];
    plan_columns_free(out);
    if (rows_run(p->duckdb, planner_text(p, "DESCRIBE %s", query), &sink, err)) {
        return true;
    }
    if (at != NULL) {
        /* prepare the bare query, to get an untruncated error with a position relative to it */
        struct duckdb *d = p->duckdb;
        void *prepared = NULL;
        if (d->prepare(d->connection, query, &prepared) != 0) {
            report_duckdb_error(p, d->prepare_error(prepared), at, is_user_text);
        }
        d->destroy_prepare(&prepared);
        planner_fail(p, at, "%s", err);
    }
    return false;
}

/* ---- parse trees ---- */

/* Runs SELECT <prefix>'<text>'<suffix>. Returns its value, which the planner owns, or NULL on
 * failure. */
static char *eval_with_string(struct planner *p, const char *prefix, const char *text,
                              const char *suffix)
{
    struct sql *s = sql_statement("SELECT %s%L%s", prefix, text, suffix);
    char *value = rows_value(p->duckdb, planner_end(p, s), p->duckdb_error);
    return value != NULL ? planner_own(p, value) : NULL;
}

static json_t *parse_to_json(struct planner *p, const char *query)
{
    struct sql *s = sql_statement("SELECT ");
    sql_serialized(s->out, query);
    char *packed = rows_value(p->duckdb, planner_end(p, s), p->duckdb_error);
    json_t *tree = packed != NULL ? json_loads(packed, 0, NULL) : NULL;
    free(packed);
    return tree;
}

/* Returns the word before the syntax error at `position` if it is both a column name and an SQL
 * keyword, such as `at`. Returns NULL otherwise. */
static const char *find_keyword_column(struct planner *p, const char *query, size_t position)
{
    struct script_token t, last = {.p = query};
    const char *c = query;
    while (script_next(&c, &t) && t.kind != SCRIPT_END && t.p < query + position) {
        last = t;
    }
    char name[SCRIPT_NAME_MAX], err[ERR_MAX];
    bool column = false;
    bool bare = last.kind == SCRIPT_WORD && script_name(&last, name);
    for (size_t i = 0; bare && i < p->plan->n_relations; i++) {
        const struct plan_columns *all = &p->plan->relations[i].columns;
        for (size_t k = 0; k < all->n; k++) {
            column = column || strcasecmp(all->v[k].name, name) == 0;
        }
    }
    char *word =
        column ? rows_value(
                     p->duckdb,
                     planner_text(p,
                                  "SELECT keyword_name FROM duckdb_keywords() WHERE keyword_name = "
                                  "lower('%s') AND keyword_category <> 'unreserved'",
                                  name),
                     err)
               : NULL;
    return word != NULL ? planner_own(p, word) : NULL;
}

json_t *planner_parse(struct planner *p, const char *query, const char *at)
{
    json_t *tree = parse_to_json(p, query);
    if (tree == NULL) {
        planner_fail(p, at, "DuckDB cannot parse this statement: %s",
                     p->duckdb_error[0] != '\0' ? p->duckdb_error : "it is too complex");
        return NULL;
    }
    planner_own_tree(p, tree);
    json_t *statements = json_object_get(tree, "statements");
    json_t *node = json_object_get(json_array_get(statements, 0), "node");
    if (node == NULL || json_array_size(statements) != 1) {
        char message[ERR_MAX];
        err_set(message, "%s", tree_text(tree, "error_message"));
        name_hint_append(query, message);
        size_t position = strtoul(tree_text(tree, "position"), NULL, 10);
        const char *word = at != NULL ? find_keyword_column(p, query, position) : NULL;
        planner_fail(p, at != NULL ? at + position : NULL,
                     word != NULL ? "%s; column '%s' needs quotes: \"%s\"" : "%s",
                     message[0] != '\0' ? message : "expected a single SELECT", word, word);
        return NULL;
    }
    return node;
}

json_t *planner_expression(struct planner *p, const char *text)
{
    json_t *node = planner_parse(p, planner_text(p, "SELECT %s", text), NULL);
    return json_array_get(json_object_get(node, "select_list"), 0);
}

json_t *planner_from(struct planner *p, const char *text)
{
    json_t *node = planner_parse(p, planner_text(p, "SELECT 1 FROM %s", text), NULL);
    return json_object_get(node, "from_table");
}

char *planner_query_text(struct planner *p, json_t *node)
{
    json_t *tree = json_pack("{s:b, s:[{s:O, s:[]}]}", "error", 0, "statements", "node", node,
                             "named_param_map");
    char *packed = json_dumps(tree, JSON_COMPACT);
    char *text = eval_with_string(p, "json_deserialize_sql(", packed, "::JSON)");
    free(packed);
    json_decref(tree);
    return text;
}

char *planner_expression_text(struct planner *p, json_t *e)
{
    json_t *node = planner_parse(p, "SELECT 1", NULL), *bare = json_copy(e);
    if (node == NULL) {
        return NULL;
    }
    json_object_set_new(bare, "alias", json_string(""));
    json_array_set_new(json_object_get(node, "select_list"), 0, bare);
    char *text = planner_query_text(p, node);
    static const char select[] = "SELECT ";
    return text != NULL && strncmp(text, select, sizeof select - 1) == 0 ? text + sizeof select - 1
                                                                         : NULL;
}

/* ---- types ---- */

bool planner_is_type(struct planner *p, const char *type)
{
    if (json_object_get(p->types, type) != NULL) {
        return true;
    }
    json_t *tree = parse_to_json(p, planner_text(p, "SELECT CAST(NULL AS %s)", type));
    json_t *statements = json_object_get(tree, "statements");
    json_t *node = json_object_get(json_array_get(statements, 0), "node");
    json_t *list = json_object_get(node, "select_list"), *cast = json_array_get(list, 0);
    bool ok = json_array_size(statements) == 1 && json_array_size(list) == 1 &&
              tree_is(cast, "OPERATOR_CAST") &&
              tree_is(json_object_get(cast, "child"), "VALUE_CONSTANT") &&
              tree_is(json_object_get(node, "from_table"), "EMPTY");
    json_decref(tree);
    if (ok) {
        json_object_set_new(p->types, type, json_true());
    }
    return ok;
}

bool planner_types(struct planner *p, const char *whose, struct plan_columns *c, const char *at)
{
    struct sql *s = sql_statement("SELECT NULL");
    for (size_t i = 0; i < c->n; i++) {
        if (!planner_is_type(p, c->v[i].type)) {
            planner_end(p, s);
            return planner_fail(p, at, "%s: column %s has the unknown type %s", whose, c->v[i].name,
                                c->v[i].type);
        }
        fprintf(s->out, ", CAST(NULL AS %s)", c->v[i].type);
    }
    struct plan_columns types = {.v = NULL};
    bool ok = planner_describe(p, planner_end(p, s), NULL, false, &types) && types.n == c->n + 1;
    for (size_t i = 0; i < c->n && ok; i++) {
        free(c->v[i].type);
        c->v[i].type = xstrdup(types.v[i + 1].type);
    }
    for (size_t i = 0; i < c->n && !ok; i++) {
        if (!planner_describe(p, planner_text(p, "SELECT CAST(NULL AS %s)", c->v[i].type), NULL,
                              false, &types)) {
            planner_fail(p, at, "%s: column %s has the unknown type %s", whose, c->v[i].name,
                         c->v[i].type);
        }
    }
    plan_columns_free(&types);
    return ok;
}
