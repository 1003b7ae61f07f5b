/* kinesis_select.c: parses a SELECT. FROM and WINDOW define names, so they are parsed before the
 * other clauses. */
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_write.h"
#include "proto/base.h"

/* Returns the token index of the keyword `clause` in the current SELECT, outside parentheses, or 0
 * if it is absent. */
static size_t find_clause(const struct kda *k, const char *clause)
{
    int depth = 0;
    for (size_t i = k->at; k->tokens[i].kind != KDA_END && depth >= 0; i++) {
        const struct kda_token *t = &k->tokens[i];
        depth += kda_is(t, "(") - kda_is(t, ")");
        if (depth == 0 && kda_is(t, clause) && !(i > 0 && kda_is(t - 1, "DISTINCT"))) {
            return i;
        }
        if (depth == 0 && (kda_is(t, ";") || (kda_is(t, "UNION") && i > k->at))) {
            return 0;
        }
    }
    return 0;
}

/* Reports a SELECT without FROM. Blames an unclosed parenthesis if there is one, because it may
 * hide the FROM. */
static void report_missing_from(struct kda *k, const struct kda_select *s)
{
    const struct kda_token *open = NULL;
    int depth = 0;
    for (size_t i = k->at; k->tokens[i].kind != KDA_END && depth >= 0; i++) {
        const struct kda_token *t = &k->tokens[i];
        open = depth == 0 && kda_is(t, "(") ? t : open;
        depth += kda_is(t, "(") - kda_is(t, ")");
    }
    kda_fail(k, depth > 0 ? open : s->at,
             depth > 0 ? "unclosed parenthesis" : "the SELECT has no FROM");
}

/* Parses the definitions in WINDOW a AS (...), b AS (...). */
static void read_windows(struct kda *k, struct kda_select *s)
{
    do {
        const char *name = kda_name(k)->text;
        kda_expect(k, "AS");
        struct kda_over *o = kda_over(k, s->windows);
        o->name = name;
        o->next = s->windows;
        s->windows = o;
    } while (kda_accept(k, ","));
}

/* ---- items ---- */

/* Parses the select item source.* or record.*, and adds its columns. Returns false if the next item
 * is something else. */
static bool parse_qualified_star(struct kda *k, struct kda_select *s)
{
    size_t i = k->at;
    while ((k->tokens[i].kind == KDA_WORD || k->tokens[i].kind == KDA_QUOTED) &&
           kda_is(&k->tokens[i + 1], ".")) {
        i += 2;
    }
    if (i == k->at || !kda_is(&k->tokens[i], "*")) {
        return false;
    }
    for (size_t j = 0; j < s->n_seen && i == k->at + 2; j++) {
        if (kda_names_equal(s->seen[j]->name, kda_peek(k)->text)) {
            kda_expand_star(k, &s->items, s->seen[j]);
            k->at = k->failed ? k->at : i + 1;
            return true;
        }
    }
    struct kda_token dot = k->tokens[i - 1]; /* hide ".*" while the name is resolved */
    k->tokens[i - 1].kind = KDA_END;
    struct kda_node *record = kda_lookup(k);
    k->tokens[i - 1] = dot;
    if (record->kind != KDA_RECORD) {
        kda_fail(k, &k->tokens[i], "* can follow only the name of a stream or a record");
        return true;
    }
    for (size_t j = 0; j < record->n; j++) {
        kda_add(k, &s->items, record->names[j], record->of[j]);
    }
    k->at = k->failed ? k->at : i + 1;
    return true;
}

static void read_item(struct kda *k, struct kda_select *s)
{
    if (kda_accept(k, "*")) {
        for (size_t i = 0; i < s->n_seen; i++) {
            kda_expand_star(k, &s->items, s->seen[i]);
        }
        return;
    }
    if (parse_qualified_star(k, s)) {
        return;
    }
    size_t start = k->at;
    struct kda_node *n = kda_expression(k);
    const struct kda_token *last = &k->tokens[k->at - (k->at > start)];
    bool path = true;
    for (size_t i = start; i < k->at; i++) {
        const struct kda_token *t = &k->tokens[i];
        path &=
            (i - start) % 2 != 0 ? kda_is(t, ".") : t->kind == KDA_WORD || t->kind == KDA_QUOTED;
    }
    bool as = kda_accept(k, "AS");
    const struct kda_token *t = kda_peek(k);
    const char *name = path ? last->text : kda_format(k, "EXPR$%zu", s->items.n);
    if (as || t->kind == KDA_QUOTED || (t->kind == KDA_WORD && !kda_is(t, "FROM"))) {
        name = kda_name(k)->text;
    }
    kda_add(k, &s->items, name, n);
}

/* ---- clauses ---- */

static void read_list(struct kda *k, struct kda_items *to)
{
    do {
        kda_add(k, to, "", kda_expression(k));
        if (kda_accept(k, "DESC") && to->n > 0) {
            to->v[to->n - 1].descending = true;
        }
        kda_accept(k, "ASC");
    } while (kda_accept(k, ","));
}

/* Returns the select item that the next sort key names by its position or alias, or NULL. */
static struct kda_node *accept_item_reference(struct kda *k, const struct kda_select *s)
{
    const struct kda_token *t = kda_peek(k), *after = t + (t->kind != KDA_END);
    if (after->kind == KDA_OPERATOR && strchr(",;)", after->text[0]) == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < s->items.n; i++) {
        bool is_name = t->kind == KDA_WORD || t->kind == KDA_QUOTED;
        if (is_name ? kda_names_equal(s->items.v[i].name, t->text)
                    : t->kind == KDA_DIGITS && strtoul(t->text, NULL, 10) == i + 1) {
            kda_consume(k);
            return s->items.v[i].node;
        }
    }
    return NULL;
}

static void read_sort_keys(struct kda *k, struct kda_select *s)
{
    do {
        struct kda_node *item = accept_item_reference(k, s);
        kda_add(k, &s->order, "", item != NULL ? item : kda_expression(k));
        struct kda_item *key = &s->order.v[s->order.n - 1];
        key->descending = kda_accept(k, "DESC");
        kda_accept(k, "ASC");
        if (kda_accept(k, "NULLS")) {
            key->nulls = kda_is(kda_peek(k), "FIRST") ? " NULLS FIRST" : " NULLS LAST";
            kda_expect(k, kda_is(kda_peek(k), "FIRST") ? "FIRST" : "LAST");
        }
    } while (kda_accept(k, ","));
}

/* Parses the rest of WINDOWED BY STAGGER (PARTITION BY ... RANGE INTERVAL ...). */
static void read_stagger(struct kda *k, struct kda_select *s)
{
    kda_expect(k, "BY");
    kda_expect(k, "STAGGER");
    kda_expect(k, "(");
    if (kda_accept(k, "PARTITION")) {
        kda_expect(k, "BY");
        read_list(k, &s->keys);
    }
    kda_expect(k, "RANGE");
    const struct kda_token *at = kda_peek(k);
    const struct kda_node *size = kda_expression(k);
    kda_accept(k, "PRECEDING");
    kda_expect(k, ")");
    if (size->kind != KDA_INTERVAL || size->us <= 0) {
        kda_fail(k, at, "expected an INTERVAL in days or smaller units");
    }
    s->stagger = true;
    s->stagger_us = size->us;
}

static void read_clauses(struct kda *k, struct kda_select *s, size_t window_end, bool in_union)
{
    if (kda_accept(k, "WHERE")) {
        struct kda_node *where = kda_expression(k);
        s->where =
            s->where == NULL ? where : kda_make(k, KDA_OTHER, "(%1 AND %2)", s->where, where);
    }
    if (kda_accept(k, "GROUP")) {
        kda_expect(k, "BY");
        s->grouped = true;
        read_list(k, &s->keys);
    }
    if (kda_accept(k, "HAVING")) {
        s->having = kda_expression(k);
    }
    if (kda_accept(k, "WINDOWED")) {
        read_stagger(k, s);
    }
    if (kda_is(kda_peek(k), "WINDOW")) {
        k->at = window_end;
    }
    if (!(k->version_2 && in_union) && kda_accept(k, "ORDER")) {
        kda_expect(k, "BY");
        s->named = true;
        if (k->version_2) {
            read_sort_keys(k, s);
        } else {
            read_list(k, &s->order);
        }
    }
    if (kda_is(kda_peek(k), "LIMIT") || kda_is(kda_peek(k), "FETCH")) {
        kda_fail(k, NULL,
                 "LIMIT and FETCH are not supported on a stream; use TOP_K_ITEMS_TUMBLING for the "
                 "top values of each window");
    }
}

/* Parses FROM, then WINDOW, and then resolves the window names used in FROM: windows refer to
 * columns of FROM, and OVER in FROM refers to windows. Sets *window_end to the token after the
 * WINDOW clause. */
static void read_from(struct kda *k, struct kda_select *s, size_t *window_end)
{
    size_t window = find_clause(k, "WINDOW");
    kda_from(k, s);
    size_t after_from = k->at;
    if (window > 0 && !k->failed) {
        k->at = window + 1;
        read_windows(k, s);
        *window_end = k->at;
    }
    for (size_t i = 0; i < s->n_seen && !k->failed; i++) {
        if (s->seen[i]->over_name_token > 0) {
            k->at = s->seen[i]->over_name_token;
            s->seen[i]->over = kda_over(k, s->windows);
        }
    }
    k->at = k->failed ? k->at : after_from;
}

/* `in_union` is true after UNION ALL, where an ORDER BY belongs to the whole union. */
static struct kda_select *read_select(struct kda *k, bool in_union)
{
    struct kda_select *s = kda_new(k, sizeof *s);
    size_t window_end = 0;
    s->at = kda_peek(k);
    s->outer = k->select;
    k->select = s;
    if (kda_is(s->at, "VALUES")) {
        kda_fail(k, NULL, "VALUES is not supported; a pump selects from streams");
    }
    kda_expect(k, "SELECT");
    kda_accept(k, "STREAM");
    s->distinct = kda_accept(k, "DISTINCT");
    kda_accept(k, "ALL");
    size_t items = k->at, from = find_clause(k, "FROM");
    if (from == 0) {
        report_missing_from(k, s);
        k->select = s->outer;
        return s;
    }
    k->at = from + 1;
    read_from(k, s, &window_end);
    size_t after_from = k->at;
    k->at = k->failed ? k->at : items;
    do {
        read_item(k, s);
    } while (kda_accept(k, ","));
    if (!k->failed && k->at != from) {
        kda_fail(k, NULL, "a comma or FROM is expected here, not %s", kda_peek(k)->text);
    }
    k->at = k->failed ? k->at : after_from;
    read_clauses(k, s, window_end, in_union);
    if (k->version_2 && !k->failed) {
        kda_normalize(k, s);
    }
    k->select = s->outer;
    return s;
}

/* Emits a UNION ALL as an intermediate stream. Returns a SELECT of that stream with the ORDER BY
 * that follows. */
static struct kda_select *sort_union(struct kda *k, struct kda_select *first)
{
    struct kda_stream *rows = kda_emit_step(k, first);
    struct kda_source *from = kda_new(k, sizeof *from);
    struct kda_select *s = kda_new(k, sizeof *s);
    rows->read = true;
    *from = (struct kda_source){.name = first->seen[0]->name,
                                .stream = rows,
                                .columns = rows->columns,
                                .n = rows->n,
                                .at = first->at};
    *s = (struct kda_select){
        .at = first->at, .seen = {from}, .from = {from}, .n_seen = 1, .n_from = 1};
    s->outer = k->select;
    k->select = s;
    kda_expand_star(k, &s->items, from);
    read_clauses(k, s, 0, false);
    if (!k->failed) {
        kda_normalize(k, s);
    }
    k->select = s->outer;
    return s;
}

struct kda_select *kda_query(struct kda *k)
{
    if (++k->depth > KDA_DEPTH_MAX) {
        kda_fail(k, NULL, "SELECTs are nested more than %d deep", KDA_DEPTH_MAX);
    }
    struct kda_select *first = read_select(k, false), *last = first;
    while (kda_accept(k, "UNION")) {
        if (!kda_accept(k, "ALL")) {
            kda_fail(k, NULL, "UNION of streams is not supported; write UNION ALL");
        }
        last = last->next = read_select(k, true);
        if (last->items.n != first->items.n) {
            kda_fail(k, last->at, "this SELECT has %zu columns, the first has %zu", last->items.n,
                     first->items.n);
        }
    }
    if (k->version_2 && first != last && kda_is(kda_peek(k), "ORDER")) {
        first = sort_union(k, first);
    }
    if (kda_is(kda_peek(k), "EXCEPT") || kda_is(kda_peek(k), "INTERSECT")) {
        kda_fail(k, NULL, "%s is not supported; filter with WHERE or a join", kda_peek(k)->text);
    }
    k->depth--;
    return first;
}

bool kda_is_rowtime(const struct kda_node *n)
{
    return n->kind == KDA_ROWTIME || (n->kind == KDA_STEP && n->of[0]->kind == KDA_ROWTIME);
}

bool kda_is_row_by_row(const struct kda_select *s)
{
    size_t streams = 0;
    for (size_t i = 0; i < s->n_from; i++) {
        streams += s->from[i]->stream->kind != KDA_TABLE;
    }
    bool ordered = false;
    for (size_t i = 0; i < s->order.n; i++) {
        ordered |= !kda_is_rowtime(s->order.v[i].node) || s->order.v[i].descending;
    }
    return s->next == NULL && !s->distinct && !s->grouped && !s->stagger && s->aggregate == NULL &&
           s->over == NULL && streams < 2 && !ordered;
}
