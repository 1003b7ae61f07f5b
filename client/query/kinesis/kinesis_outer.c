/* kinesis_outer.c: translates LEFT JOIN and RIGHT JOIN of two streams. The side without a window is
 * the preserved side. The join is rewritten in three parts:
 * - An inner JOIN emits the rows that have a match.
 * - Both sides are merged into one stream, on which a sliding window counts each row's matches.
 * - Rows without a match are emitted with NULL for the other side's columns. */
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "client/query/kinesis/kinesis_write.h"
#include "proto/base.h"
#include "proto/util/array.h"

enum { KEYS_MAX = 16, COPIES_MAX = 100000 };

struct kda_outer_join {
    struct kda *k;
    const struct kda_source *preserved, *other;
    /* operands of the equalities in ON: [0] of the preserved side, [1] of the other */
    struct kda_node *keys[2][KEYS_MAX];
    size_t n_keys;
    struct kda_items columns; /* columns of the preserved side that the result uses */
    /* stream with match counts; its columns are the side, the keys, `columns`, the count */
    struct kda_source *unmatched;
    size_t copies;
};

static const char *type_name(const struct kda_node *n)
{
    static const char *const names[] = {[KDA_INTEGER] = "BIGINT",
                                        [KDA_NUMBER] = "DOUBLE",
                                        [KDA_TEXT] = "VARCHAR",
                                        [KDA_TIME] = "TIMESTAMP"};
    const char *name = n->type < ARRAY_LEN(names) ? names[n->type] : NULL;
    return n->declared != NULL ? n->declared : name != NULL ? name : "VARCHAR";
}

/* Returns true if the expression uses only constants and columns of the source s. */
static bool uses_only_source(const struct kda_node *n, const struct kda_source *s)
{
    bool only = n->kind == KDA_CONSTANT || n->kind == KDA_TEMPLATE ||
                (n->kind == KDA_COLUMN && n->source == s);
    for (size_t i = 0; i < n->n; i++) {
        only = only && uses_only_source(n->of[i], s);
    }
    return only;
}

static bool extract_join_keys(struct kda_outer_join *o, struct kda_node *on)
{
    if (on == NULL || on->kind != KDA_TEMPLATE || on->n != 2 || o->n_keys == KEYS_MAX) {
        return false;
    }
    if (strcmp(on->text, "(%1 AND %2)") == 0) {
        return extract_join_keys(o, on->of[0]) && extract_join_keys(o, on->of[1]);
    }
    bool swapped =
        uses_only_source(on->of[1], o->preserved) && uses_only_source(on->of[0], o->other);
    o->keys[0][o->n_keys] = on->of[swapped];
    o->keys[1][o->n_keys++] = on->of[!swapped];
    return strcmp(on->text, "(%1 = %2)") == 0 &&
           (swapped ||
            (uses_only_source(on->of[0], o->preserved) && uses_only_source(on->of[1], o->other)));
}

/* ---- rows without a match ---- */

static size_t preserved_column_index(struct kda_outer_join *o, struct kda_node *n)
{
    size_t i = ARRAY_INDEX_OF(o->columns.v, o->columns.n, .name, n->text);
    if (i == o->columns.n) {
        kda_add(o->k, &o->columns, n->text, n);
    }
    return i;
}

/* Returns a copy of the expression in which the other side's columns are NULL. While o->unmatched
 * is NULL, it serves only to collect o->columns. */
static struct kda_node *copy_with_nulls(struct kda_outer_join *o, struct kda_node *n)
{
    struct kda *k = o->k;
    if (n == NULL || ++o->copies > COPIES_MAX || k->failed) {
        if (n != NULL) {
            kda_fail(k, n->at, "the statement is too long; move part of it to a separate stream");
        }
        return n;
    }
    if ((n->kind == KDA_COLUMN || n->kind == KDA_ROWTIME) && n->source == o->other) {
        return kda_constant(k, n->type, kda_format(k, "CAST(NULL AS %s)", type_name(n)));
    }
    struct kda_node *copy = kda_new(k, sizeof *copy);
    *copy = *n;
    if (n->kind == KDA_COLUMN) {
        size_t i = preserved_column_index(o, n);
        if (o->unmatched != NULL) {
            copy->text = o->unmatched->columns[1 + o->n_keys + i].name;
            copy->declared = NULL;
        }
    }
    copy->source = NULL;
    copy->of = kda_new(k, n->n * sizeof *copy->of + 1);
    for (size_t i = 0; i < n->n; i++) {
        copy->of[i] = copy_with_nulls(o, n->of[i]);
    }
    return copy;
}

/* ---- merging both sides ---- */

static struct kda_stream *emit_both_sides(struct kda_outer_join *o)
{
    struct kda *k = o->k;
    struct kda_stream *u =
        kda_stream(k, KDA_INNER, kda_format(k, "%s step %u", k->into, ++k->steps));
    u->columns = kda_new(k, (1 + o->n_keys + o->columns.n) * sizeof *u->columns);
    u->columns[u->n++] =
        (struct kda_column){.name = "side", .declared = "INTEGER", .type = KDA_INTEGER};
    for (size_t i = 0; i < o->n_keys + o->columns.n; i++) {
        const struct kda_node *n = i < o->n_keys ? o->keys[0][i] : o->columns.v[i - o->n_keys].node;
        u->columns[u->n++] =
            (struct kda_column){.name = kda_format(k, i < o->n_keys ? "key %zu" : "column %zu", i),
                                .declared = type_name(n),
                                .type = n->type};
    }
    for (int side = 0; side < 2; side++) {
        struct kda_source *from = kda_new(k, sizeof *from);
        *from = side == 0 ? *o->preserved : *o->other;
        from->over = NULL;
        struct kda_select s = {
            .at = from->at, .seen = {from}, .from = {from}, .n_seen = 1, .n_from = 1};
        kda_add(k, &s.items, "", kda_constant(k, KDA_INTEGER, side == 0 ? "0" : "1"));
        for (size_t i = 0; i < o->n_keys + o->columns.n; i++) {
            kda_add(k, &s.items, "",
                    i < o->n_keys ? o->keys[side][i]
                    : side == 0   ? o->columns.v[i - o->n_keys].node
                                  : kda_constant(k, KDA_ANY, "NULL"));
        }
        for (size_t i = 0; side == 1 && i < o->n_keys; i++) { /* a NULL key matches nothing */
            struct kda_node *there = kda_make(k, KDA_OTHER, "(%1 IS NOT NULL)", o->keys[side][i]);
            s.where =
                s.where == NULL ? there : kda_make(k, KDA_OTHER, "(%1 AND %2)", s.where, there);
        }
        kda_add_statement(k, u, kda_write(k, &s, u, NULL));
    }
    return u;
}

static struct kda_source *make_source(struct kda *k, struct kda_stream *of,
                                      const struct kda_token *at)
{
    struct kda_source *s = kda_new(k, sizeof *s);
    of->read = true;
    *s = (struct kda_source){
        .name = of->name, .stream = of, .columns = of->columns, .n = of->n, .at = at};
    return s;
}

/* Emits a stream that has the rows of u, with each row's number of matches as the last column.
 * Returns it as a FROM item. */
static struct kda_source *count_matches(struct kda_outer_join *o, struct kda_stream *u)
{
    struct kda *k = o->k;
    struct kda_source *from = make_source(k, u, o->preserved->at);
    struct kda_over *over = kda_new(k, sizeof *over);
    *over = (struct kda_over){.n = o->n_keys, .us = o->other->over->us, .rows = -1, .peers = true};
    over->keys = kda_new(k, o->n_keys * sizeof *over->keys + 1);
    struct kda_select s = {
        .at = from->at, .seen = {from}, .from = {from}, .n_seen = 1, .n_from = 1};
    for (size_t i = 0; i < u->n; i++) {
        struct kda_node *n = kda_constant(k, u->columns[i].type, u->columns[i].name);
        n->kind = KDA_COLUMN;
        kda_add(k, &s.items, u->columns[i].name, n);
        if (i >= 1 && i <= o->n_keys) {
            over->keys[i - 1] = n;
        }
    }
    struct kda_node *count = kda_constant(k, KDA_INTEGER, "count(*) FILTER (WHERE \"side\" = 1)");
    count->kind = KDA_AGGREGATE;
    count->over = over;
    kda_add(k, &s.items, "partners", count);
    s.over = s.at;
    s.over_us = over->us;
    return make_source(k, kda_emit_step(k, &s), from->at);
}

void kda_outer(struct kda *k, struct kda_select *s, struct kda_stream *into, const size_t *targets)
{
    if (k->failed || s->n_from != 2 || strcmp(s->from[1]->join, "JOIN") == 0) {
        return;
    }
    bool right = strcmp(s->from[1]->join, "RIGHT JOIN") == 0;
    struct kda_outer_join o = {.k = k, .preserved = s->from[right], .other = s->from[!right]};
    if (s->from[1]->join[0] == 'F' || o.preserved->stream->kind == KDA_TABLE ||
        o.other->stream->kind == KDA_TABLE || o.preserved->over != NULL || o.other->over == NULL ||
        o.other->over->rows >= 0 || o.other->over->n > 0 ||
        !extract_join_keys(&o, s->from[1]->on)) {
        return; /* not rewritten; kinesis_write.c reports the join if it is unsupported */
    }
    for (size_t i = 0; i < s->items.n; i++) {
        copy_with_nulls(&o, s->items.v[i].node);
    }
    copy_with_nulls(&o, s->where);
    o.unmatched = count_matches(&o, emit_both_sides(&o));
    struct kda_select rest = {
        .at = s->at, .seen = {o.unmatched}, .from = {o.unmatched}, .n_seen = 1, .n_from = 1};
    for (size_t i = 0; i < s->items.n; i++) {
        kda_add(k, &rest.items, s->items.v[i].name, copy_with_nulls(&o, s->items.v[i].node));
    }
    rest.where = kda_constant(k, KDA_OTHER, "(\"side\" = 0 AND \"partners\" = 0)");
    if (s->where != NULL) {
        rest.where =
            kda_make(k, KDA_OTHER, "(%1 AND %2)", rest.where, copy_with_nulls(&o, s->where));
    }
    kda_add_statement(k, into, kda_write(k, &rest, into, targets));
    s->from[1]->join = "JOIN";
}
