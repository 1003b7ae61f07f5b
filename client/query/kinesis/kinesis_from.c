/* kinesis_from.c: parses the FROM clause: streams, tables, subqueries, joins and window
 * specifications. */
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_tree.h"
#include "proto/base.h"

/* maximum time span of a ROWS window, in µs, so that its state is bounded */
enum { ROWS_US = 3600 * 1000000LL };

/* ---- windows ---- */

static void parse_over_keys(struct kda *k, struct kda_over *o)
{
    struct kda_items keys = {.n = 0};
    if (kda_accept(k, "PARTITION")) {
        kda_expect(k, "BY");
        do {
            kda_add(k, &keys, "", kda_expression(k));
        } while (kda_accept(k, ","));
    }
    o->n = keys.n;
    o->keys = kda_new(k, keys.n * sizeof *o->keys + 1);
    for (size_t i = 0; i < keys.n; i++) {
        o->keys[i] = keys.v[i].node;
    }
    if (kda_accept(k, "ORDER")) {
        kda_expect(k, "BY");
        const struct kda_token *at = kda_peek(k);
        if (kda_expression(k)->kind != KDA_ROWTIME) {
            kda_fail(k, at, "windows are always ordered by ROWTIME; remove ORDER BY");
        }
    }
}

static void parse_over_size(struct kda *k, struct kda_over *o)
{
    const struct kda_token *at = kda_peek(k);
    bool rows = kda_accept(k, "ROWS");
    if (!rows && !kda_accept(k, "RANGE")) {
        kda_fail(k, at, "a window needs a size, as in RANGE INTERVAL '1' MINUTE PRECEDING");
    }
    bool between = kda_accept(k, "BETWEEN");
    if (kda_accept(k, "CURRENT")) {
        kda_expect(k, "ROW");
        o->rows = rows ? 0 : -1;
    } else if (kda_accept(k, "UNBOUNDED")) {
        kda_fail(k, at, "unbounded windows are not supported; specify an INTERVAL");
    } else {
        const struct kda_node *size = kda_expression(k);
        o->rows = rows ? strtol(size->text, NULL, 10) : -1;
        o->us = rows ? ROWS_US : size->us;
        if (rows ? size->kind != KDA_CONSTANT || size->type != KDA_INTEGER
                 : size->kind != KDA_INTERVAL || size->months != 0 || size->us < 0) {
            kda_fail(k, at,
                     rows ? "ROWS takes a number"
                          : "RANGE takes an INTERVAL in days or smaller units");
        }
        kda_expect(k, "PRECEDING");
    }
    if (between) {
        kda_expect(k, "AND");
        if (kda_peek(k)->kind == KDA_DIGITS && strcmp(kda_peek(k)->text, "0") == 0) {
            kda_consume(k);
            kda_expect(k, "PRECEDING");
        } else {
            kda_expect(k, "CURRENT");
            kda_expect(k, "ROW");
        }
    }
}

struct kda_over *kda_over(struct kda *k, const struct kda_over *named)
{
    struct kda_over *o = kda_new(k, sizeof *o);
    o->rows = -1;
    if (kda_accept(k, "(")) {
        parse_over_keys(k, o);
        parse_over_size(k, o);
        kda_expect(k, ")");
        return o;
    }
    const struct kda_token *name = kda_name(k);
    while (named != NULL && !kda_names_equal(named->name, name->text)) {
        named = named->next;
    }
    if (named == NULL) {
        kda_fail(k, name, "there is no WINDOW %s", name->text);
        return o;
    }
    *o = *named;
    return o;
}

/* ---- items ---- */

static bool ends_item(const struct kda_token *t)
{
    static const char *const words[] = {
        "WHERE", "GROUP", "HAVING", "WINDOW", "WINDOWED", "ORDER",    "UNION", "EXCEPT",
        "JOIN",  "INNER", "LEFT",   "RIGHT",  "FULL",     "CROSS",    "OUTER", "NATURAL",
        "ON",    "USING", "OVER",   "LIMIT",  "FETCH",    "INTERSECT"};
    bool ends = t->kind != KDA_WORD && t->kind != KDA_QUOTED;
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        ends |= kda_is(t, words[i]);
    }
    return ends;
}

/* Parses the optional alias of a FROM item: [AS] name [(columns)]. */
static void read_alias(struct kda *k, struct kda_source *s)
{
    bool as = kda_accept(k, "AS");
    if (!as && ends_item(kda_peek(k))) {
        return;
    }
    s->name = kda_name(k)->text;
    if (!kda_accept(k, "(")) {
        return;
    }
    struct kda_column *columns = kda_new(k, s->n * sizeof *columns + 1);
    memcpy(columns, s->columns, s->n * sizeof *columns);
    for (size_t i = 0; i < s->n; i++) {
        const char *name = kda_name(k)->text;
        if (columns[i].is == NULL) {
            kda_fail(k, NULL, "only the columns of a SELECT can be renamed here");
        }
        columns[i].name = name;
        if (i + 1 < s->n) {
            kda_expect(k, ",");
        }
    }
    s->columns = columns;
    kda_expect(k, ")");
}

static void bind_stream(struct kda_source *s, struct kda_stream *stream)
{
    s->stream = stream;
    s->name = stream->name;
    s->columns = stream->columns;
    s->n = stream->n;
    stream->read = true;
}

/* Parses a subquery in FROM. If it is row-by-row and the only item, returns it to be merged into
 * the outer SELECT. Otherwise emits it as an intermediate stream and returns NULL. */
static struct kda_select *parse_subquery(struct kda *k, struct kda_source *s)
{
    struct kda_select *q = kda_query(k);
    kda_expect(k, ")");
    size_t i = k->at; /* look ahead, past the alias, for another FROM item */
    i += kda_is(&k->tokens[i], "AS");
    i += k->tokens[i].kind != KDA_END && !ends_item(&k->tokens[i]);
    if (kda_is(&k->tokens[i], "(")) {
        while (k->tokens[i].kind != KDA_END && !kda_is(&k->tokens[i++], ")")) {
        }
    }
    static const char *const ends[] = {"WHERE", "GROUP", "HAVING", "WINDOW", "WINDOWED",
                                       "ORDER", "UNION", ")",      ";"};
    bool alone = k->tokens[i].kind == KDA_END;
    for (size_t j = 0; j < ARRAY_LEN(ends); j++) {
        alone |= kda_is(&k->tokens[i], ends[j]);
    }
    if (!alone || k->select->n_seen > 0 || !kda_is_row_by_row(q)) {
        bind_stream(s, kda_emit_step(k, q));
        return NULL;
    }
    s->name = "SELECT";
    s->n = q->items.n;
    s->columns = kda_new(k, s->n * sizeof *s->columns + 1);
    for (size_t j = 0; j < s->n; j++) {
        s->columns[j] = (struct kda_column){.name = q->items.v[j].name, .is = q->items.v[j].node};
    }
    return q;
}

static void read_over(struct kda *k, struct kda_source *s)
{
    if (kda_accept(k, "OVER")) {
        if (kda_is(kda_peek(k), "(")) {
            s->over = kda_over(k, NULL);
        } else {
            s->over_name_token = k->at;
            kda_name(k);
        }
    }
}

static struct kda_source *parse_from_item(struct kda *k, struct kda_select *to)
{
    struct kda_source *s = kda_new(k, sizeof *s);
    struct kda_select *merged = NULL;
    s->at = kda_peek(k);
    if (kda_accept(k, "(")) {
        merged = parse_subquery(k, s);
    } else if (kda_is(s->at, "TABLE") && kda_is(s->at + 1, "(")) {
        k->at += 2;
        bind_stream(s, kda_table_function(k));
        kda_expect(k, ")");
    } else {
        const struct kda_token *name = kda_name(k);
        while (kda_accept(k, ".")) { /* skip schema qualifiers */
            name = kda_name(k);
        }
        struct kda_stream *first = kda_find_parallel(k, name->text);
        if (first != NULL) { /* the first of the parallel streams has all records */
            to->where = kda_constant(k, KDA_OTHER, "false");
        }
        bind_stream(s, first != NULL ? first : kda_find(k, name));
        s->name = name->text;
    }
    read_over(k, s);
    read_alias(k, s);
    read_over(k, s);
    if (merged != NULL) {
        to->where = merged->where;
        to->n_from = merged->n_from;
        memcpy(to->from, merged->from, sizeof to->from);
    } else {
        to->from[to->n_from++] = s;
    }
    return to->seen[to->n_seen++] = s;
}

/* ---- joins ---- */

/* Parses USING (columns) and returns the join condition. Each column is resolved twice: in the last
 * FROM item, and in the earlier ones. */
static struct kda_node *parse_using(struct kda *k, struct kda_select *s)
{
    struct kda_node *all = NULL;
    struct kda_source *seen[KDA_FROM_MAX];
    size_t n = s->n_seen;
    memcpy(seen, s->seen, sizeof seen);
    kda_expect(k, "(");
    do {
        size_t at = k->at;
        s->seen[0] = seen[n - 1];
        s->n_seen = 1;
        struct kda_node *right = kda_lookup(k);
        memcpy(s->seen, seen, sizeof seen);
        s->n_seen = n - 1;
        k->at = k->failed ? k->at : at;
        struct kda_node *both = kda_make(k, KDA_OTHER, "(%1 = %2)", kda_lookup(k), right);
        all = all == NULL ? both : kda_make(k, KDA_OTHER, "(%1 AND %2)", all, both);
    } while (kda_accept(k, ","));
    s->n_seen = n;
    kda_expect(k, ")");
    return all;
}

/* Parses the join operator between two FROM items. Returns its DuckDB spelling, or NULL if none
 * follows. */
static const char *parse_join_type(struct kda *k)
{
    static const char *const kinds[][2] = {{"INNER", "JOIN"},
                                           {"LEFT", "LEFT JOIN"},
                                           {"RIGHT", "RIGHT JOIN"},
                                           {"FULL", "FULL JOIN"},
                                           {"CROSS", "JOIN"}};
    if (kda_accept(k, ",") || kda_accept(k, "JOIN")) {
        return "JOIN";
    }
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (kda_accept(k, kinds[i][0])) {
            kda_accept(k, "OUTER");
            kda_expect(k, "JOIN");
            return kinds[i][1];
        }
    }
    if (kda_is(kda_peek(k), "NATURAL") || kda_is(kda_peek(k), "OUTER")) {
        kda_fail(k, NULL, "write JOIN or LEFT JOIN, with ON");
    }
    return NULL;
}

void kda_from(struct kda *k, struct kda_select *s)
{
    parse_from_item(k, s);
    for (const char *how = parse_join_type(k); how != NULL && !k->failed;
         how = parse_join_type(k)) {
        if (s->n_from == KDA_FROM_MAX) {
            kda_fail(k, NULL, "a SELECT can read at most %d streams and tables", KDA_FROM_MAX);
            break;
        }
        struct kda_source *right = parse_from_item(k, s);
        right->join = how;
        if (kda_accept(k, "ON")) {
            right->on = kda_expression(k);
        } else if (kda_accept(k, "USING")) {
            right->on = parse_using(k, s);
        }
    }
}
