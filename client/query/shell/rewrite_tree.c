/* rewrite_tree.c: helpers for the other rewrite_*.c files. See rewrite_impl.h. */
#include <string.h>
#include <strings.h>

#include "client/query/db/rows.h"
#include "client/query/shell/rewrite_impl.h"
#include "proto/base.h"

bool rewrite_fail(struct rewriter *r, const json_t *node, const char *message)
{
    return planner_fail(&r->planner, stmt_position(&r->stmt, tree_offset(node)), "%s", message);
}

const char *rewrite_new_name(struct rewriter *r, const char *prefix)
{
    return planner_text(&r->planner, "%s%u", prefix, r->n_names++);
}

/* ---- inputs ---- */

struct stream_table *rewrite_find_stream(const struct rewriter *r, const char *name)
{
    const struct streams *s = &r->session->streams;
    for (size_t i = 0; i < s->n_tables; i++) {
        if (s->tables[i]->used && strcmp(s->tables[i]->name, name) == 0) {
            return s->tables[i];
        }
    }
    return NULL;
}

struct stream_call *rewrite_find_call(struct rewriter *r, const json_t *from)
{
    for (size_t i = 0; i < r->n_calls; i++) {
        if (r->calls[i].ref.from == from) {
            return &r->calls[i];
        }
    }
    return NULL;
}

const char *rewrite_records_sql(struct rewriter *r, const char *name)
{
    struct planner *p = &r->planner;
    const struct stream_table *t = rewrite_find_stream(r, name);
    if (t == NULL) {
        return planner_text(p,
                            "(SELECT *, row_number() OVER () AS " RECORD_ARRIVAL ", " RECORD_ARRIVAL
                            " AS " RECORD_TIEBREAK ", %d AS " RECORD_STATE " FROM %s)",
                            RECORD_VALID, planner_name(p, name));
    }
    if (t->kept[0] != '\0') {
        return planner_name(p, t->kept);
    }
    return planner_end(p, sql_statement("sluice_records(%L)", name));
}

bool rewrite_is_watermark(const struct select_source *s)
{
    return s->call != NULL && !s->call->latest && s->call->ref.kind == TABLE_REF_STREAM;
}

const char *rewrite_source_records_sql(struct rewriter *r, const struct select_source *s)
{
    struct planner *p = &r->planner;
    if (!rewrite_is_watermark(s)) {
        return rewrite_records_sql(r, s->stream);
    }
    return planner_text(p, "(SELECT * FROM %s AS %s WHERE " RECORD_STATE " = %d AND (%s) NOTNULL)",
                        rewrite_records_sql(r, s->call->stream), planner_name(p, s->alias),
                        RECORD_VALID, s->call->ref.time);
}

const char *rewrite_time_sql(struct rewriter *r, const struct table_ref *ref)
{
    return planner_text(&r->planner, "epoch_us(CAST((%s) AS TIMESTAMPTZ))",
                        ref->time != NULL ? ref->time : stream_columns[STREAM_ARRIVAL_TIME]);
}

const char *rewrite_order_sql(const struct table_ref *ref)
{
    return ref->time != NULL ? RECORD_TIEBREAK : RECORD_ARRIVAL;
}

bool rewrite_describe_input(struct rewriter *r, const struct stream_call *call,
                            struct plan_columns *columns)
{
    struct planner *p = &r->planner;
    const char *query = planner_text(p, "SELECT * EXCLUDE (" RECORD_COLUMN_NAMES ") FROM %s",
                                     rewrite_records_sql(r, call->stream));
    if (!planner_describe(p, query, NULL, false, columns)) {
        return rewrite_fail(r, call->ref.from,
                            planner_text(p, "there is no stream or table %s", call->stream));
    }
    bool has_time = call->ref.time != NULL;
    for (size_t i = 0; i < columns->n; i++) {
        has_time |= strcasecmp(columns->v[i].name, stream_columns[STREAM_ARRIVAL_TIME]) == 0;
    }
    return has_time ||
           rewrite_fail(r, call->ref.from,
                        planner_text(p, "%s has no arrival time: name its time with time := column",
                                     call->stream));
}

/* ---- editing a SELECT ---- */

void rewrite_replace_source(struct rewriter *r, const struct select_source *source, const char *sql)
{
    struct planner *p = &r->planner;
    json_t *item =
        planner_from(p, planner_text(p, "(%s) AS %s", sql, planner_name(p, source->alias)));
    if (item != NULL) {
        json_object_set(item, "column_name_alias",
                        json_object_get(source->from, "column_name_alias"));
        json_object_set(item, "sample", json_object_get(source->from, "sample"));
        tree_replace(source->from, item);
    }
    r->changed = true;
}

void rewrite_hide_column(struct select_sources *all, const struct select_source *source,
                         const char *name)
{
    if (!source->probed) {
        tree_hide_column(all->select, source->alias, name);
    }
}

/* Returns true for COLUMNS('pattern'), and for a table's name as a value. */
static bool is_whole_row(json_t *e, void *user)
{
    const struct select_sources *all = user;
    json_t *names = json_object_get(e, "column_names");
    for (size_t i = 0; i < all->n && json_array_size(names) == 1; i++) {
        if (strcasecmp(all->v[i].alias, json_string_value(json_array_get(names, 0))) == 0) {
            return true;
        }
    }
    return tree_is(e, "STAR") && json_is_object(json_object_get(e, "expr"));
}

bool rewrite_exposes_hidden(struct select_sources *all)
{
    return tree_find(json_object_get(all->select, "select_list"), is_whole_row, all) != NULL;
}

void rewrite_add_condition(json_t *node, const char *member, json_t *condition)
{
    json_t *before = json_object_get(node, member);
    if (!json_is_object(before)) {
        json_object_set(node, member, condition);
        return;
    }
    json_object_set_new(node, member,
                        json_pack("{s:s, s:s, s:s, s:[O, O]}", "class", "CONJUNCTION", "type",
                                  "CONJUNCTION_AND", "alias", "", "children", before, condition));
}

/* ---- aggregates ---- */

static bool add_aggregate(void *user, const struct row_text *values, size_t n)
{
    (void)n;
    json_object_setn_new(user, values[0].p, values[0].n, json_true());
    return true;
}

bool rewrite_is_aggregate(json_t *e, void *rewriter)
{
    struct sql_session *s = ((struct rewriter *)rewriter)->session;
    if (strcmp(tree_text(e, "class"), "FUNCTION") != 0 ||
        json_is_true(json_object_get(e, "is_operator"))) {
        return false;
    }
    if (json_object_size(s->aggregates) == 0) { /* loaded on demand, because that takes a while */
        char ignored[ERR_MAX];
        rows_run(s->duckdb,
                 "SELECT function_name FROM duckdb_functions() WHERE function_type = 'aggregate'",
                 &(struct rows_sink){.row = add_aggregate, .user = s->aggregates}, ignored);
    }
    return json_object_get(s->aggregates, tree_text(e, "function_name")) != NULL;
}

bool rewrite_is_grouped(struct rewriter *r, json_t *select)
{
    return json_array_size(json_object_get(select, "group_expressions")) > 0 ||
           tree_find_in_outputs(select, rewrite_is_aggregate, r) != NULL;
}
