/* plan_feeds.c: builds a statement's input feeds, which send only the rows and columns that it
 * needs. */
#include <string.h>
#include <strings.h>

#include "client/query/plan/planner.h"
#include "proto/base.h"

/* ---- rows ---- */

static bool is_ungrouped_aggregate(json_t *e, void *planner)
{
    static const char *const parts[] = {"select_list", "having", "qualify"};
    bool aggregates = false;
    for (size_t i = 0; i < ARRAY_LEN(parts) && tree_is(e, "SELECT_NODE"); i++) {
        aggregates = aggregates ||
                     tree_find(json_object_get(e, parts[i]), tree_is_aggregate, planner) != NULL;
    }
    return aggregates && json_array_size(json_object_get(e, "group_expressions")) == 0 &&
           strcmp(tree_text(e, "aggregate_handling"), "FORCE_AGGREGATES") != 0;
}

/* Pushes a WHERE condition that involves only one stream down into that stream's feed. Returns true
 * if it did. */
static bool push_down_condition(struct from_clause *f, json_t *e)
{
    struct planner *p = f->stmt->planner;
    const struct from_item *item = from_owner(f, e);
    if (item == NULL || item->ref == NULL || item->nullable || item->ref->renamed ||
        item->ref->kind == TABLE_REF_TABLE) {
        return false;
    }
    const char *text = planner_expression_text(p, e), *before = item->ref->where;
    if (text == NULL) {
        return false;
    }
    item->ref->where = before != NULL ? planner_text(p, "%s AND (%s)", before, text)
                                      : planner_text(p, "(%s)", text);
    return true;
}

static void push_down_conditions(struct planner_stmt *s, json_t *select)
{
    struct from_clause f;
    from_read(&f, s, select);
    json_t *where = json_object_get(select, "where_clause");
    if (!tree_is(where, "CONJUNCTION_AND")) {
        if (json_is_object(where) && push_down_condition(&f, where)) {
            json_object_set_new(select, "where_clause", json_null());
        }
        return;
    }
    json_t *list = json_object_get(where, "children");
    for (size_t i = json_array_size(list); i-- > 0;) {
        if (push_down_condition(&f, json_array_get(list, i))) {
            json_array_remove(list, i);
        }
    }
    if (json_array_size(list) == 0) {
        json_object_set_new(select, "where_clause", json_null());
    } else if (json_array_size(list) == 1) {
        json_object_set(select, "where_clause", json_array_get(list, 0));
    }
}

static bool visit_select(json_t *e, void *user)
{
    if (tree_is(e, "SELECT_NODE")) {
        push_down_conditions(user, e);
    }
    return false;
}

/* ---- columns ---- */

struct used_columns {
    struct planner_stmt *stmt;
    json_t *names; /* set of the names that the statement uses, in lower case */
    bool all;
};

static void add_used_names(struct used_columns *w, json_t *list)
{
    size_t i;
    json_t *name;
    json_array_foreach(list, i, name)
    {
        const char *text = json_is_string(name) ? json_string_value(name) : "";
        json_object_set_new(w->names, planner_lower(w->stmt->planner, text), json_true());
    }
}

static bool collect_used_names(json_t *e, void *user)
{
    struct used_columns *w = user;
    json_t *names = json_object_get(e, "column_names");
    add_used_names(w, names);
    add_used_names(w, json_object_get(e, "using_columns"));
    w->all = w->all || tree_is(e, "STAR") || tree_is(e, "POSITIONAL_REFERENCE") ||
             strcmp(tree_text(e, "ref_type"), "NATURAL") == 0;
    for (size_t i = 0; i < w->stmt->n && json_array_size(names) == 1; i++) {
        /* a table alias used as a value means the whole row */
        const struct table_ref *p = &w->stmt->refs[i];
        const char *name = json_string_value(json_array_get(names, 0));
        w->all = w->all ||
                 (strcasecmp(p->alias, name) == 0 && table_ref_column(w->stmt, p, name) == NULL);
    }
    return false;
}

static bool is_column_used(const struct used_columns *w, const struct table_ref *p,
                           const char *name)
{
    return w->all || p->renamed ||
           json_object_get(w->names, planner_lower(w->stmt->planner, name)) != NULL;
}

/* ---- feeds ---- */

void stmt_add_feed(struct planner_stmt *s, struct table_ref *p, enum plan_partitioning spread,
                   const char *scan, struct plan_columns *columns)
{
    struct plan_statement *out = s->out;
    p->feed = (unsigned)out->n_feeds;
    out->feeds = xrealloc(out->feeds, (out->n_feeds + 1) * sizeof *out->feeds);
    out->feeds[out->n_feeds++] = (struct plan_feed){.relation = p->relation,
                                                    .spread = spread,
                                                    .scan = xstrdup(scan),
                                                    .columns = *columns,
                                                    .event_time = p->time != NULL,
                                                    .delay_us = p->delay_us,
                                                    .close_when_idle = p->close_when_idle};
    *columns = (struct plan_columns){.v = NULL};
}

const char *stmt_time_sql(struct planner_stmt *s, const struct table_ref *p)
{
    struct planner *r = s->planner;
    if (p->time == NULL) {
        return planner_text(r, "%s.__time", planner_name(r, p->alias));
    }
    const char *type = stmt_expr_type(s, p, p->time);
    if (type != NULL && strncmp(type, "TIMESTAMP", 9) != 0 && strcmp(type, "DATE") != 0) {
        planner_fail(r, stmt_position(s, p->begin),
                     "time := takes a TIMESTAMP, but '%s' is %s: convert epoch seconds with "
                     "to_timestamp(), or a string with CAST(... AS TIMESTAMPTZ)",
                     p->time, type);
    }
    if (r->failed || type == NULL) {
        return NULL;
    }
    /* The engine's time zone is UTC, so a TIMESTAMP can skip the slow conversion. */
    return r->plan->version >= 2 && strcmp(type, "TIMESTAMP") == 0
               ? planner_text(r, "epoch_us((%s))", p->time)
               : planner_text(r, "epoch_us(CAST((%s) AS TIMESTAMPTZ))", p->time);
}

const char *feed_progress_sql(struct planner_stmt *s, const struct table_ref *p, const char *time,
                              bool aggregated)
{
    return planner_text(s->planner,
                        "SELECT max(t) AS __time, CAST(NULL AS VARCHAR) AS __key, %s FROM (SELECT "
                        "try(%s) AS t, __time, __at FROM part_%u AS %s) WHERE t <= __time + %s "
                        "HAVING count(*) > 0",
                        aggregated ? "count(*) AS __n, [max(__at)] AS __rows" : "max(__at) AS __at",
                        time, p->relation, planner_name(s->planner, p->alias), PLAN_AHEAD_MAX_SQL);
}

void feed_write_filter(const struct planner_stmt *s, const struct table_ref *p, const char *where,
                       FILE *out)
{
    bool drops_null_times = p->time != NULL && s->planner->plan->version < 2;
    if (where != NULL || drops_null_times) {
        fprintf(out, " WHERE %s%s", where != NULL ? where : "",
                where != NULL && drops_null_times ? " AND " : "");
    }
    if (drops_null_times) {
        fprintf(out, "(%s) IS NOT NULL", p->time);
    }
}

/* Returns SQL for the third column of a feed whose rows are not aggregated. */
static const char *row_number_sql(const struct planner *p)
{
    return p->plan->version >= 2 ? "__at" : "CAST(1 AS BIGINT) AS __n";
}

static bool add_stream_feed(struct planner_stmt *s, struct table_ref *p,
                            const struct used_columns *w)
{
    struct planner *r = s->planner;
    const struct plan_relation *of = table_ref_relation(s, p);
    const char *time = stmt_time_sql(s, p), *alias = planner_name(r, p->alias);
    struct plan_columns columns = {.v = NULL};
    struct sql q;
    if (time == NULL) {
        return false;
    }
    sql_begin(&q);
    fprintf(q.out, "SELECT %s AS __time, %s AS __key, %s", time, stmt_key_sql(s, p),
            row_number_sql(r));
    for (size_t i = 0; i < of->columns.n; i++) {
        const struct plan_column *c = &of->columns.v[i];
        if (table_ref_column(s, p, c->name) != NULL && is_column_used(w, p, c->name)) {
            const char *name = planner_name(r, c->name);
            fprintf(q.out, ", %s.%s AS %s", alias, name, name);
            plan_columns_add(&columns, c->name, c->type);
        }
    }
    fprintf(q.out, " FROM part_%u AS %s", p->relation, alias);
    feed_write_filter(s, p, p->where, q.out);
    if (r->plan->version >= 2 && p->where != NULL && p->time != NULL) {
        fprintf(q.out, " UNION ALL BY NAME %s", feed_progress_sql(s, p, time, false));
    }
    stmt_add_feed(s, p, s->n_keys > 0 ? PLAN_BY_KEY : PLAN_ONE, planner_end(r, &q), &columns);
    return true;
}

/* Adds a feed that broadcasts a whole table to every partition. References to the same table within
 * a statement share one feed. */
static void add_table_feed(struct planner_stmt *s, struct table_ref *p)
{
    struct planner *r = s->planner;
    const struct plan_relation *of = table_ref_relation(s, p);
    struct plan_columns columns = {.v = NULL};
    for (size_t i = 0; i < s->out->n_feeds; i++) {
        if (s->out->feeds[i].relation == p->relation) {
            p->feed = (unsigned)i;
            return;
        }
    }
    struct sql q;
    sql_begin(&q);
    fprintf(q.out, "SELECT __time, coalesce(%s, '') AS __key, %s",
            of->kind == PLAN_LATEST ? planner_name(r, relation_partition_key(of)) : "''",
            row_number_sql(r));
    for (size_t i = 0; i < of->columns.n; i++) {
        fprintf(q.out, ", %s", planner_name(r, of->columns.v[i].name));
        plan_columns_add(&columns, of->columns.v[i].name, of->columns.v[i].type);
    }
    fprintf(q.out, " FROM part_%u", p->relation);
    stmt_add_feed(s, p, PLAN_ALL, planner_end(r, &q), &columns);
}

bool stmt_build_feeds(struct planner_stmt *s)
{
    /* no pushdown: filtered rows also define these windows */
    bool keyed_windows = s->window == PLAN_SESSION || s->window == PLAN_STAGGER;
    if (!keyed_windows && tree_find_all(s->node, is_ungrouped_aggregate, s->planner) == NULL) {
        tree_find_all(s->node, visit_select, s);
    }
    struct used_columns w = {.stmt = s, .names = planner_own_tree(s->planner, json_object())};
    tree_find_all(s->node, collect_used_names, &w);
    for (size_t i = 0; i < s->n; i++) {
        if ((s->streams >> i & 1) != 0 && !add_stream_feed(s, &s->refs[i], &w)) {
            return false;
        }
    }
    for (size_t i = 0; i < s->n; i++) {
        if ((s->streams >> i & 1) == 0) {
            add_table_feed(s, &s->refs[i]);
        }
    }
    return !s->planner->failed;
}
