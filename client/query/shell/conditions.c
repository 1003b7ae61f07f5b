/* conditions.c: see conditions.h. DuckDB tells how it understands a statement as a tree in JSON.
 *
 * Each place where a stream stands in a FROM gets the range that its SELECT's conditions leave; the stream is
 * then read as far as one of these places needs it. */
#include "client/query/shell/conditions.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/db/rows.h"
#include "client/query/db/sql.h"
#include "proto/base.h"

enum { SLACK_MS = 60000 }; /* now() is a little later when the statement runs */

struct place {
    const char *table, *alias;
};
struct places {
    struct place v[64];
    size_t n;
    bool many; /* more than these */
};
struct look {
    struct streams *streams;
    struct stream_table *const *tables;
    size_t n;
    struct stream_range *needed; /* of each table; from_ms above until_ms: no place so far */
};

static const char *text(const json_t *o, const char *name)
{
    const char *s = json_string_value(json_object_get(o, name));
    return s != NULL ? s : "";
}

/* ---- the tables of a FROM ---- */

static void find_places(const json_t *from, struct places *out)
{
    const char *type = text(from, "type");
    if (strcmp(type, "JOIN") == 0) {
        find_places(json_object_get(from, "left"), out);
        find_places(json_object_get(from, "right"), out);
    } else if (from != NULL) { /* subqueries and functions have no table's name */
        const char *alias = text(from, "alias"), *table = text(from, "table_name");
        out->many |= out->n == ARRAY_LEN(out->v);
        if (!out->many) {
            out->v[out->n++] = (struct place){table, alias[0] != '\0' ? alias : table};
        }
    }
}

/* ---- values ---- */

static bool constant(const json_t *e)
{
    const char *class = text(e, "class"), *key;
    json_t *value;
    size_t i;
    if (strcmp(class, "COLUMN_REF") == 0 || strcmp(class, "SUBQUERY") == 0 ||
        strcmp(class, "PARAMETER") == 0 || strcmp(class, "WINDOW") == 0) {
        return false;
    }
    bool ok = true;
    if (json_is_array(e)) {
        json_array_foreach(e, i, value)
        {
            ok = ok && constant(value);
        }
    } else if (json_is_object(e)) {
        json_object_foreach((json_t *)(uintptr_t)e, key, value)
        {
            ok = ok && constant(value);
        }
    }
    return ok;
}

/* What DuckDB makes of a constant expression, by `format` with a %s for it; to be freed, or NULL. */
static char *evaluate(struct look *l, const json_t *e, const char *before, const char *behind)
{
    if (!constant(e)) {
        return NULL;
    }
    char *shape = sql_tree(l->streams->duckdb, "SELECT 1");
    json_t *tree = shape != NULL ? json_loads(shape, 0, NULL) : NULL;
    json_t *node = json_object_get(json_array_get(json_object_get(tree, "statements"), 0), "node");
    free(shape);
    if (json_array_set(json_object_get(node, "select_list"), 0, (json_t *)(uintptr_t)e) != 0) {
        json_decref(tree);
        return NULL;
    }
    char *packed = json_dumps(tree, JSON_COMPACT), *value = NULL;
    struct sql s;
    sql_begin(&s);
    fputs("SELECT json_deserialize_sql(", s.out);
    sql_text(s.out, packed);
    fputs("::JSON)", s.out);
    char *select = sql_value(&s, l->streams->duckdb);
    if (select != NULL) {
        struct sql whole;
        sql_begin(&whole);
        fprintf(whole.out, "SELECT %s(%s)%s", before, select, behind);
        value = sql_value(&whole, l->streams->duckdb);
    }
    free(select);
    free(packed);
    json_decref(tree);
    return value;
}

/* ---- conditions ---- */

/* Does the expression name this column of this place? Without a table's name it must be the only one. */
static bool names(const json_t *e, const struct places *all, const struct place *p,
                  enum stream_column column)
{
    const json_t *parts = json_object_get(e, "column_names");
    size_t n = json_array_size(parts);
    const char *last = json_string_value(json_array_get(parts, n - 1));
    const char *table = n == 2 ? json_string_value(json_array_get(parts, 0)) : NULL;
    return strcmp(text(e, "class"), "COLUMN_REF") == 0 && last != NULL &&
           strcasecmp(last, stream_columns[column]) == 0 &&
           (n == 1 ? all->n == 1 : table != NULL && strcasecmp(table, p->alias) == 0);
}

static void after(struct look *l, const json_t *e, struct stream_range *r)
{
    char *ms = evaluate(l, e, "epoch_ms((", ")::TIMESTAMPTZ)");
    long long v = ms != NULL ? strtoll(ms, NULL, 10) : 0;
    r->from_ms = v > 0 ? max_u64(r->from_ms, (uint64_t)v) : r->from_ms;
    free(ms);
}

static void before(struct look *l, const json_t *e, struct stream_range *r)
{
    char *ms = evaluate(l, e, "epoch_ms((", ")::TIMESTAMPTZ)");
    long long v = ms != NULL ? strtoll(ms, NULL, 10) : -1;
    r->until_ms = v >= 0 ? min_u64(r->until_ms, (uint64_t)v + SLACK_MS) : r->until_ms;
    free(ms);
}

static void equal(struct look *l, const json_t *e, enum stream_column column,
                  struct stream_range *r)
{
    char *value = evaluate(l, e, "(", ")::VARCHAR");
    static const char prefix[] = "shardId-";
    if (value != NULL && column == STREAM_PARTITION_KEY && strlen(value) < sizeof r->key) {
        snprintf(r->key, sizeof r->key, "%s", value);
    } else if (value != NULL && column == STREAM_SHARD_ID &&
               strncmp(value, prefix, sizeof prefix - 1) == 0) {
        r->shard = (uint32_t)strtoul(value + sizeof prefix - 1, NULL, 10);
    }
    free(value);
}

static void compare(struct look *l, const char *type, const json_t *column, const json_t *value,
                    const struct places *all, const struct place *p, struct stream_range *r)
{
    bool equals = strcmp(type, "COMPARE_EQUAL") == 0;
    if (names(column, all, p, STREAM_ARRIVAL_TIME)) {
        if (equals || strncmp(type, "COMPARE_GREATERTHAN", 19) == 0) {
            after(l, value, r);
        }
        if (equals || strncmp(type, "COMPARE_LESSTHAN", 16) == 0) {
            before(l, value, r);
        }
    }
    for (enum stream_column c = STREAM_PARTITION_KEY; equals && c <= STREAM_SHARD_ID; c++) {
        if (names(column, all, p, c)) {
            equal(l, value, c, r);
        }
    }
}

static const char *mirrored(const char *type)
{
    return strncmp(type, "COMPARE_GREATERTHAN", 19) == 0 ? "COMPARE_LESSTHAN"
           : strncmp(type, "COMPARE_LESSTHAN", 16) == 0  ? "COMPARE_GREATERTHAN"
                                                         : type;
}

/* Only what all rows must fulfil: conditions that AND joins. */
static void where(struct look *l, const json_t *e, const struct places *all, const struct place *p,
                  struct stream_range *r)
{
    const char *class = text(e, "class"), *type = text(e, "type");
    const json_t *child;
    size_t i;
    if (strcmp(type, "CONJUNCTION_AND") == 0) {
        json_array_foreach(json_object_get(e, "children"), i, child)
        {
            where(l, child, all, p, r);
        }
    } else if (strcmp(class, "COMPARISON") == 0) {
        const json_t *left = json_object_get(e, "left"), *right = json_object_get(e, "right");
        compare(l, type, left, right, all, p, r);
        compare(l, mirrored(type), right, left, all, p, r);
    } else if (strcmp(type, "COMPARE_BETWEEN") == 0 &&
               names(json_object_get(e, "input"), all, p, STREAM_ARRIVAL_TIME)) {
        after(l, json_object_get(e, "lower"), r);
        before(l, json_object_get(e, "upper"), r);
    }
}

/* ---- the whole ---- */

/* As much as both together. */
static void widen(struct stream_range *r, const struct stream_range *by)
{
    if (r->from_ms > r->until_ms) {
        *r = *by;
        return;
    }
    r->from_ms = min_u64(r->from_ms, by->from_ms);
    r->until_ms = max_u64(r->until_ms, by->until_ms);
    r->key[0] = strcmp(r->key, by->key) == 0 ? r->key[0] : '\0';
    r->shard = r->shard == by->shard ? r->shard : UINT32_MAX;
}

static void look_at_select(struct look *l, const json_t *node)
{
    struct places all = {.n = 0};
    const json_t *from = json_object_get(node, "from_table");
    find_places(from, &all);
    for (size_t i = 0; i < all.n; i++) {
        for (size_t t = 0; t < l->n; t++) {
            struct stream_range r = {.until_ms = UINT64_MAX, .shard = UINT32_MAX};
            if (strcasecmp(all.v[i].table, l->tables[t]->name) != 0) {
                continue;
            }
            if (!all.many) {
                where(l, json_object_get(node, "where_clause"), &all, &all.v[i], &r);
            }
            if (r.from_ms > r.until_ms) { /* nothing fulfils it */
                r.from_ms = r.until_ms;
            }
            widen(&l->needed[t], &r);
        }
    }
}

static void walk(struct look *l, const json_t *e)
{
    const char *key;
    json_t *value;
    size_t i;
    if (json_is_array(e)) {
        json_array_foreach(e, i, value)
        {
            walk(l, value);
        }
    } else if (json_is_object(e)) {
        if (strcmp(text(e, "type"), "SELECT_NODE") == 0) {
            look_at_select(l, e);
        }
        json_object_foreach((json_t *)(uintptr_t)e, key, value)
        {
            walk(l, value);
        }
    }
}

void conditions_apply(struct streams *s, struct stream_table *const *tables, size_t n,
                      const char *query)
{
    char *packed = sql_tree(s->duckdb, query);
    json_t *tree = packed != NULL ? json_loads(packed, 0, NULL) : NULL;
    free(packed);
    if (tree == NULL) {
        return;
    }
    struct look l = {
        .streams = s, .tables = tables, .n = n, .needed = xcalloc(n + 1, sizeof *l.needed)};
    for (size_t i = 0; i < n; i++) {
        l.needed[i].from_ms = 1;
    }
    walk(&l, json_object_get(tree, "statements"));
    for (size_t i = 0; i < n; i++) {
        if (l.needed[i].from_ms <= l.needed[i].until_ms) {
            tables[i]->range = l.needed[i];
        }
    }
    free(l.needed);
    json_decref(tree);
}
