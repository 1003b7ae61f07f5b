/* plan_build.c: generates a statement's SQL from the user's SELECT. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/plan_keys.h"
#include "client/query/plan/planner.h"
#include "proto/base.h"

/* ---- table references ---- */

/* Returns true if the buffered rows of a stream have the column __order. */
static bool has_row_order(const struct planner_stmt *s, const struct table_ref *p)
{
    return s->planner->plan->version >= 2 && s->out->feeds[p->feed].merge == NULL;
}

/* Puts rows that tie in the user's ORDER BY clauses into the total order. Returns the hidden
 * columns that this needs, for build_table_ref(). */
static const char *break_ties(struct planner_stmt *s, const struct table_ref *p)
{
    static const char *const columns[] = {"__row_time", "__row_order"};
    return has_row_order(s, p) && order_break_ties(s, p, columns, ARRAY_LEN(columns))
               ? "__time AS __row_time, __order AS __row_order, "
               : "";
}

void build_table_ref(struct planner_stmt *s, struct table_ref *p, const char *hidden,
                     const char *source)
{
    struct planner *r = s->planner;
    const struct plan_columns *c =
        s->window == PLAN_EACH || table_ref_relation(s, p)->kind == PLAN_TABLE
            ? &table_ref_relation(s, p)->columns
            : &s->out->feeds[p->feed].columns;
    bool window = p->kind == TABLE_REF_WINDOW && p->window != PLAN_SLIDE;
    bool time = s->uses_time && p->kind != TABLE_REF_TABLE && strstr(hidden, "__time, ") == NULL;
    struct sql q;
    sql_begin(&q);
    fprintf(q.out, "(SELECT %s%s", hidden, time ? "__time, " : "");
    for (size_t i = 0; i < c->n; i++) {
        fprintf(q.out, "%s%s", i > 0 ? ", " : "", planner_name(r, c->v[i].name));
    }
    bool none = c->n == 0 && hidden[0] == '\0' && !time;
    fprintf(q.out, "%s FROM %s",
            window      ? c->n > 0 ? ", window_start, window_end" : "window_start, window_end"
            : none      ? "1"
            : c->n == 0 ? "1 AS __none"
                        : "",
            source);
    if (s->window != PLAN_EACH && s->window != PLAN_ARRIVED && order_matters(s, c)) {
        fputs(p->kind == TABLE_REF_TABLE ? " ORDER BY "
              : has_row_order(s, p)      ? " ORDER BY __time, __order, "
                                         : " ORDER BY __time, ",
              q.out);
        for (size_t i = 0; i < c->n; i++) {
            fprintf(q.out, "%s%s", i > 0 ? ", " : "", planner_name(r, c->v[i].name));
        }
        fputs(c->n == 0 ? "__key" : "", q.out);
    }
    fprintf(q.out, ") AS %s", planner_name(r, p->alias));
    json_t *from = planner_from(r, planner_end(r, &q)),
           *names = json_object_get(p->from, "column_name_alias");
    if (from != NULL) {
        json_object_set(from, "column_name_alias", names != NULL ? names : json_array());
        tree_replace(p->from, from);
    }
}

const char *state_table_name(struct planner_stmt *s, const struct table_ref *p)
{
    return planner_text(s->planner, "kept_%u_%u", s->number, p->feed);
}

static void build_tables(struct planner_stmt *s)
{
    for (size_t i = 0; i < s->n; i++) {
        struct table_ref *p = &s->refs[i];
        if ((s->streams >> i & 1) == 0) {
            build_table_ref(s, p, "", planner_text(s->planner, "table_%u", p->relation));
        }
    }
}

/* ---- hidden columns ---- */

void build_column(struct planner_stmt *s, const char *expression)
{
    json_t *e = planner_expression(s->planner, expression);
    if (e != NULL) {
        json_array_append(json_object_get(s->node, "select_list"), e);
    }
}

static bool exposes_all_columns(json_t *e, void *user)
{
    struct planner_stmt *s = user;
    json_t *names = json_object_get(e, "column_names"), *pattern = json_object_get(e, "expr");
    for (size_t i = 0; i < s->n && json_array_size(names) == 1; i++) {
        const struct table_ref *p = &s->refs[i];
        const char *name = json_string_value(json_array_get(names, 0));
        if (strcasecmp(p->alias, name) == 0 && table_ref_column(s, p, name) == NULL) {
            return true;
        }
    }
    return tree_is(e, "STAR") && pattern != NULL && !json_is_null(pattern);
}

bool build_is_direct(struct planner_stmt *s)
{
    struct from_clause f;
    unsigned direct = 0;
    if (!tree_is(s->node, "SELECT_NODE")) {
        return false;
    }
    from_read(&f, s, s->node);
    for (size_t i = 0; i < f.n; i++) {
        bool here = f.items[i].ref != NULL && !f.items[i].ref->renamed;
        direct |= here ? f.items[i].streams : 0;
    }
    return direct == s->streams && tree_find_all(s->node, exposes_all_columns, s) == NULL;
}

/* ---- partition keys of the output ---- */

static bool is_data_column(json_t *e, void *unused)
{
    (void)unused;
    const char *last = tree_column_name(e);
    return last != NULL && strcasecmp(last, "window_start") != 0 &&
           strcasecmp(last, "window_end") != 0;
}

/* Returns an SQL expression for the output's partition key: the GROUP BY values, or else the first
 * join key, as a string. Returns NULL if there is none. */
static const char *group_key(struct planner_stmt *s)
{
    struct planner *p = s->planner;
    struct from_clause f;
    json_t *list[PLAN_GROUPS_MAX];
    size_t n = 0, used = 0;
    if (!tree_is(s->node, "SELECT_NODE") || tree_modifier(s->node, "DISTINCT_MODIFIER") != NULL) {
        return NULL;
    }
    from_read(&f, s, s->node);
    if (!from_groups(&f, s->node, list, &n) ||
        (n == 0 && (f.n_equals == 0 || tree_find(json_object_get(s->node, "select_list"),
                                                 tree_is_aggregate, p) != NULL))) {
        return NULL;
    }
    if (n == 0) {
        list[n++] = f.equals[0].a;
    }
    struct sql q;
    sql_begin(&q);
    for (size_t i = 0; i < n; i++) {
        const char *text = tree_find(list[i], is_data_column, NULL) != NULL
                               ? planner_expression_text(p, list[i])
                               : NULL;
        if (text != NULL) {
            fprintf(q.out, "%sCAST((%s) AS VARCHAR)", used++ > 0 ? ", " : "", text);
        }
    }
    const char *keys = planner_end(p, &q);
    return used == 0   ? NULL
           : used == 1 ? keys
                       : planner_text(p, "CAST(to_json([%s]) AS VARCHAR)", keys);
}

/* ---- kinds of statements ---- */

/* Rewrites GROUP BY as an explicit list of expressions, so that GROUP BY ALL does not pick up the
 * hidden columns. */
static void make_groups_explicit(struct planner_stmt *s)
{
    struct from_clause f;
    json_t *list[PLAN_GROUPS_MAX], *groups = json_array(), *set = json_array();
    size_t n = 0;
    from_read(&f, s, s->node);
    if (tree_is(s->node, "SELECT_NODE") && from_groups(&f, s->node, list, &n) && n > 0) {
        for (size_t i = 0; i < n; i++) {
            json_t *e = json_deep_copy(list[i]);
            json_object_set_new(e, "alias", json_string(""));
            json_array_append_new(groups, e);
            json_array_append_new(set, json_integer((json_int_t)i));
        }
        json_object_set(s->node, "group_expressions", groups);
        json_object_set_new(s->node, "group_sets", json_pack("[O]", set));
        json_object_set_new(s->node, "aggregate_handling", json_string("STANDARD_HANDLING"));
    }
    json_decref(groups);
    json_decref(set);
}

/* Builds a hopping or tumbling statement, whose SQL runs once per window. Returns false on
 * error. */
static bool build_hop(struct planner_stmt *s, struct sql_wrapper *f)
{
    const char *key = group_key(s);
    make_groups_explicit(s);
    f->order = order_total(s, s->result.n) ? "" : f->order;
    f->time = "CAST(0 AS BIGINT)";
    if (key != NULL) {
        build_column(s, key);
        f->hidden = ", __k";
        f->key = "__k";
    }
    if (!stmt_preaggregate(s) && !stmt_build_feeds(s)) {
        return false;
    }
    for (size_t i = 0; i < s->n; i++) {
        if ((s->streams >> i & 1) != 0) {
            build_table_ref(s, &s->refs[i], break_ties(s, &s->refs[i]),
                            state_table_name(s, &s->refs[i]));
        }
    }
    return true;
}

/* Builds a session or stagger statement, whose SQL runs for many windows at once. A lateral join
 * runs the user's SELECT over the rows of each window. */
static void build_keyed_windows(struct planner_stmt *s, struct sql_wrapper *f)
{
    struct planner *p = s->planner;
    struct sql q;
    bool first = true;
    order_total(s, s->result.n);
    sql_begin(&q);
    fputs("(", q.out);
    for (size_t i = 0; i < s->n; i++) {
        if ((s->streams >> i & 1) != 0) {
            const char *rows = state_table_name(s, &s->refs[i]);
            fprintf(q.out, "%sSELECT %s__key, window_start, window_end FROM %s",
                    first ? "" : " UNION ", first ? "DISTINCT " : "", rows);
            first = false;
            build_table_ref(
                s, &s->refs[i], break_ties(s, &s->refs[i]),
                planner_text(
                    p,
                    "%s AS __r WHERE __r.__key = __w.__key AND __r.window_start = __w.window_start",
                    rows));
        }
    }
    fputs(") AS __w, LATERAL ", q.out);
    f->rows = planner_end(p, &q);
    f->time = "epoch_us(__w.window_end) - 1";
    f->key = s->n_keys == 0 ? NULL : s->n_keys == 1 ? "substr(__w.__key, 2)" : "__w.__key";
}

static bool is_unnest(json_t *e, void *unused)
{
    (void)unused;
    return strcasecmp(tree_text(e, "function_name"), "unnest") == 0;
}

/* Builds a statement without a window. Its SQL processes each record independently, and tags each
 * result row with its source record. */
static void build_each(struct planner_stmt *s, struct sql_wrapper *f)
{
    struct planner *p = s->planner;
    struct table_ref *m = s->main;
    bool arrived = s->window == PLAN_ARRIVED;
    const char *source = arrived ? state_table_name(s, m) : planner_text(p, "part_%u", m->relation);
    const char *mark = arrived ? "__key" : "__at", *alias = planner_name(p, m->alias);
    f->at = arrived ? "" : "__at, ";
    f->time = "__time";
    f->key = arrived ? "__key" : NULL;
    if (build_is_direct(s)) {
        bool ordered = arrived && has_row_order(s, m);
        build_table_ref(s, m, planner_text(p, "%s, __time, %s", mark, ordered ? "__order, " : ""),
                        source);
        tree_hide_column(s->node, m->alias, mark);
        tree_hide_column(s->node, m->alias, "__time");
        build_column(s, planner_text(p, "%s.%s", alias, mark));
        build_column(s, planner_text(p, "%s.__time", alias));
        f->hidden = planner_text(p, ", %s, __time%s", mark, ordered ? ", __order" : "");
        if (ordered) {
            tree_hide_column(s->node, m->alias, "__order");
            build_column(s, planner_text(p, "%s.__order", alias));
            f->row_order = "__order";
        }
        bool alone = json_object_get(s->node, "from_table") == m->from &&
                     table_ref_relation(s, m)->kind == PLAN_SOURCE &&
                     tree_find(json_object_get(s->node, "select_list"), is_unnest, NULL) == NULL;
        /* if `alone`, each record yields at most one row, so __at orders the output fully */
        f->order = alone && !arrived ? " ORDER BY __at" : f->order;
        return;
    }
    f->at = arrived ? "" : "__w.__at AS __at, ";
    f->time = "__w.__time";
    f->key = arrived ? "__w.__key" : NULL;
    f->rows =
        planner_text(p, "(SELECT DISTINCT %s, __time FROM %s) AS __w, LATERAL ", mark, source);
    build_table_ref(s, m, "",
                    planner_text(p, "%s AS __r WHERE __r.%s = __w.%s AND __r.__time = __w.__time",
                                 source, mark, mark));
}

/* ---- assembly ---- */

static bool reads_relation(const struct planner_stmt *s, size_t relation)
{
    bool found = false;
    for (size_t i = 0; i < s->n; i++) {
        found = found || s->refs[i].relation == relation;
    }
    return found;
}

/* Returns a WITH clause that defines dummy versions of the plan's tables, so that DuckDB can
 * validate the generated SQL. */
static const char *empty_tables_cte(struct planner_stmt *s)
{
    struct sql *q = sql_statement(
        "WITH now AS (SELECT CAST(0 AS BIGINT) AS new_from, CAST(0 AS BIGINT) AS new_until)");
    for (size_t i = 0; i < s->planner->plan->n_relations; i++) {
        if (reads_relation(s, i)) {
            fprintf(q->out, ", %s, table_%zu AS (SELECT * EXCLUDE (__at, __time) FROM part_%zu)",
                    planner_empty_part(s->planner, i), i, i);
        }
    }
    for (size_t i = 0; i < s->out->n_feeds; i++) {
        fprintf(q->out,
                ", kept_%u_%zu AS (SELECT *, CAST(NULL AS TIMESTAMPTZ) AS window_start, CAST(NULL "
                "AS TIMESTAMPTZ) AS window_end, CAST(0 AS UHUGEINT) AS __order FROM (%s))",
                s->number, i, s->out->feeds[i].scan);
    }
    return planner_end(s->planner, q);
}

/* Returns the statement's final SQL: the user's `select` wrapped as f describes. Output column i is
 * cast to its declared type if casts[i] is set. */
static const char *assemble_sql(struct planner_stmt *s, const struct sql_wrapper *f,
                                const char *select, const bool *casts)
{
    size_t key = stmt_partition_key_column(s);
    const struct plan_columns *c = &s->out->columns;
    struct sql q;
    sql_begin(&q);
    fprintf(q.out, "SELECT %s%s AS __time, ", f->at, f->time);
    if (key != SIZE_MAX) {
        const char *column = planner_text(s->planner, "c%zu", key);
        const char *text = planner_text(s->planner, "CAST(%s AS VARCHAR)", column);
        fprintf(q.out, "%s AS __key",
                key_add_chosen(s->planner, text, column, s->result.v[key].type));
    } else {
        fprintf(q.out, "%s AS __key",
                f->key != NULL && !s->out->inner
                    ? planner_text(s->planner, "nullif(left(%s, 256), '')", f->key)
                    : "CAST(NULL AS VARCHAR)");
    }
    if (f->row_order != NULL) {
        fprintf(q.out, ", %s AS __order", f->row_order);
    }
    for (size_t i = 0, k = 0; i < s->result.n; i++) {
        if (i == key) {
            continue;
        }
        if (casts[k]) {
            /* in version 2, a value that does not fit fails its row instead of becoming NULL */
            fprintf(q.out, ", %sCAST(c%zu AS %s)", s->planner->plan->version >= 2 ? "" : "TRY_", i,
                    c->v[k].type);
        } else {
            fprintf(q.out, ", c%zu", i);
        }
        fprintf(q.out, " AS %s", planner_name(s->planner, c->v[k++].name));
    }
    fprintf(q.out, " FROM %s(%s) AS __s(", f->rows, select);
    for (size_t i = 0; i < s->result.n; i++) {
        fprintf(q.out, "%sc%zu", i > 0 ? ", " : "", i);
    }
    fprintf(q.out, "%s)%s%s%s", f->hidden, f->where != NULL ? " WHERE " : "",
            f->where != NULL ? f->where : "", f->order);
    return planner_end(s->planner, &q);
}

/* Assembles and validates the statement's SQL, adding casts where the rewritten query's types
 * differ from those of the user's query. Returns false on error. */
static bool finish_sql(struct planner_stmt *s, const struct sql_wrapper *f)
{
    struct planner *p = s->planner;
    const struct plan_columns *wanted = &s->out->columns;
    const char *select = planner_query_text(p, s->node), *given = empty_tables_cte(s), *sql = NULL;
    bool *casts = planner_own(p, xcalloc(wanted->n + 1, sizeof *casts)), right = false;
    struct plan_columns c = {.v = NULL};
    size_t before = f->at[0] != '\0' || f->row_order != NULL ? 3 : 2;
    for (unsigned attempt = 0; attempt < 2 && !right && select != NULL; attempt++) {
        sql = assemble_sql(s, f, select, casts);
        if (!planner_describe(p, planner_text(p, "%s %s", given, sql), s->script->query.p, false,
                              &c) ||
            c.n != before + wanted->n) {
            break;
        }
        right = true;
        for (size_t i = 0; i < wanted->n; i++) {
            casts[i] = strcmp(c.v[before + i].type, wanted->v[i].type) != 0;
            right = right && !casts[i];
        }
    }
    plan_columns_free(&c);
    s->out->sql = right ? xstrdup(sql) : NULL;
    return right || planner_fail(p, s->script->query.p,
                                 "this SELECT cannot run continuously: split it into steps with "
                                 "CREATE STREAM name AS SELECT ...");
}

bool stmt_build_sql(struct planner_stmt *s)
{
    struct sql_wrapper f = {.at = "", .rows = "", .hidden = "", .order = " ORDER BY ALL"};
    bool ok = s->window == PLAN_EACH || s->window == PLAN_HOP || stmt_build_feeds(s);
    if (!ok) {
        return false;
    }
    switch (s->window) {
    case PLAN_HOP:
        ok = build_hop(s, &f);
        break;
    case PLAN_SESSION:
    case PLAN_STAGGER:
        build_keyed_windows(s, &f);
        break;
    case PLAN_SLIDE:
        ok = slide_build(s, &f);
        break;
    default:
        build_each(s, &f);
    }
    build_tables(s);
    return ok && !s->planner->failed && finish_sql(s, &f);
}
