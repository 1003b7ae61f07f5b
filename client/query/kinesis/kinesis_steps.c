/* kinesis_steps.c: divides a SELECT with a window or a join into several statements (version 2).
 *
 * A row that fails in a row-by-row statement is reported, and the others continue. An error in a
 * window's statement, such as a sum that overflows its column, would stop the whole window. So
 * expressions that can fail move into row-by-row statements:
 *
 *   before   WHERE, keys, arguments of aggregates
 *   window   the aggregates; one statement for each size of OVER, because slide() has one size
 *   after    HAVING, expressions of the aggregates, conversion to the target's columns
 *
 * A *cut* makes two SELECTs of one. The first writes some subexpressions to an intermediate stream.
 * The second has copies of the expressions, with that stream's columns in their place. */
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "client/query/kinesis/kinesis_write.h"
#include "proto/base.h"

enum { NODES_MAX = 100000, NODE_DEPTH_MAX = 1000 };

enum cut_kind { CUT_BEFORE, CUT_WINDOW, CUT_AFTER };

struct cut {
    struct kda *k;
    enum cut_kind kind;
    const struct kda_select *select;
    const struct kda_items *keys; /* expressions that only the first SELECT can evaluate */
    int64_t over_us;              /* CUT_WINDOW: the size of the windows that come first */
    const char *name;             /* for the next column that is not a plain column */
    struct kda_items moved;       /* the items of the first SELECT */
    bool needed;                  /* something is gained by this cut */
};

/* ---- expressions ---- */

/* Returns false if n is too large to be copied. Shared nodes count once per use. */
static bool fits_limits(const struct kda_node *n, unsigned depth, size_t *nodes)
{
    bool ok = n == NULL || (++*nodes <= NODES_MAX && depth <= NODE_DEPTH_MAX);
    for (size_t i = 0; ok && n != NULL && i < n->n; i++) {
        ok = fits_limits(n->of[i], depth + 1, nodes);
    }
    for (size_t i = 0; ok && n != NULL && n->over != NULL && i < n->over->n; i++) {
        ok = fits_limits(n->over->keys[i], depth + 1, nodes);
    }
    return ok;
}

static void check_limits(struct kda *k, const struct kda_select *s)
{
    const struct kda_items *lists[] = {&s->items, &s->keys, &s->order};
    size_t nodes = 0;
    bool ok = fits_limits(s->where, 0, &nodes) && fits_limits(s->having, 0, &nodes);
    for (size_t l = 0; l < ARRAY_LEN(lists); l++) {
        for (size_t i = 0; ok && i < lists[l]->n; i++) {
            ok = fits_limits(lists[l]->v[i].node, 0, &nodes);
        }
    }
    if (!ok) {
        kda_fail(k, s->at, "the statement is too long; move part of it to a separate stream");
    }
}

static bool can_fail(const struct kda_node *n)
{
    return n->lenient != NULL;
}

static bool is_aggregate(const struct kda_node *n)
{
    return n->kind == KDA_AGGREGATE || n->over != NULL;
}

static bool is_rowtime(const struct kda_node *n)
{
    return n->kind == KDA_ROWTIME;
}

static bool contains(const struct kda_node *n, bool (*test)(const struct kda_node *n))
{
    bool found = n != NULL && test(n);
    for (size_t i = 0; n != NULL && i < n->n && !found; i++) {
        found = contains(n->of[i], test);
    }
    return found;
}

static size_t count_streams(const struct kda_select *s)
{
    size_t n = 0;
    for (size_t i = 0; i < s->n_from; i++) {
        n += s->from[i]->stream->kind != KDA_TABLE;
    }
    return n;
}

static bool is_equal(const struct cut *c, const struct kda_node *a, const struct kda_node *b)
{
    bool same = a->kind == b->kind && a->n == b->n && a->us == b->us && a->months == b->months &&
                a->over == b->over && strcmp(a->text, b->text) == 0 &&
                (a->source == b->source || (is_rowtime(a) && count_streams(c->select) == 1));
    for (size_t i = 0; same && i < a->n; i++) {
        same = is_equal(c, a->of[i], b->of[i]);
    }
    return same;
}

/* Returns the index of the item that equals n, or items->n. */
static size_t find_equal(const struct cut *c, const struct kda_items *items,
                         const struct kda_node *n)
{
    size_t i = 0;
    while (i < items->n && !is_equal(c, items->v[i].node, n)) {
        i++;
    }
    return i;
}

static struct kda_node *make_and(struct kda *k, struct kda_node *a, struct kda_node *b)
{
    return a == NULL ? b : b == NULL ? a : kda_make(k, KDA_OTHER, "(%1 AND %2)", a, b);
}

/* Moves the terms of a condition that can fail to *moved. Returns the other terms, or NULL. */
static struct kda_node *take_failing_terms(struct kda *k, struct kda_node *n,
                                           struct kda_node **moved)
{
    if (!contains(n, can_fail)) {
        return n;
    }
    if (n->kind != KDA_TEMPLATE || strcmp(n->text, "(%1 AND %2)") != 0) {
        *moved = make_and(k, *moved, n);
        return NULL;
    }
    struct kda_node *left = take_failing_terms(k, n->of[0], moved);
    return make_and(k, left, take_failing_terms(k, n->of[1], moved));
}

/* ---- cuts ---- */

/* Returns true if n belongs in the first SELECT. `per_row` is true if n is a key or an argument of
 * an aggregate. Such an expression moves as a whole, since a CASE may guard a part of it. */
static bool belongs_first(struct cut *c, const struct kda_node *n, bool per_row)
{
    if (n->kind == KDA_CONSTANT || n->kind == KDA_INTERVAL || n->kind == KDA_RECORD) {
        return false;
    }
    if (n->kind == KDA_COLUMN) {
        return true;
    }
    if (c->kind == CUT_WINDOW) {
        return n->over != NULL && n->over->us == c->over_us;
    }
    if (c->kind == CUT_AFTER) {
        return is_aggregate(n) || is_rowtime(n) || n->kind == KDA_CLOCK ||
               (n->kind == KDA_STEP && is_rowtime(n->of[0])) ||
               find_equal(c, c->keys, n) < c->keys->n;
    }
    /* A stagger window may have a step of ROWTIME as a key, once that is an ordinary column. */
    bool moves = per_row && !contains(n, is_aggregate) &&
                 ((n->kind == KDA_TEMPLATE && contains(n, can_fail)) ||
                  (c->select->stagger && n->kind == KDA_STEP && is_rowtime(n->of[0])));
    c->needed |= moves;
    return moves || find_equal(c, &c->moved, n) < c->moved.n;
}

/* Adds n to the first SELECT, and returns a reference to its column. */
static struct kda_node *move_to_column(struct cut *c, struct kda_node *n)
{
    size_t i = find_equal(c, &c->moved, n);
    if (i == c->moved.n) { /* the number makes the name unique */
        const char *name = n->kind == KDA_COLUMN ? n->text : c->name;
        kda_add(c->k, &c->moved, kda_format(c->k, "%.100s #%zu", name, i + 1), n);
    }
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): kda_add() adds it or sets `failed`
    struct kda_node *column = kda_constant(c->k, n->type, c->k->failed ? "" : c->moved.v[i].name);
    struct kda_column time = {.step_us = 0};
    kda_describe_time(n, &time);
    column->kind = KDA_COLUMN;
    column->at = n->at;
    column->follows_rowtime = time.follows_rowtime;
    column->monotonic = time.monotonic;
    column->step_us = time.step_us;
    return column;
}

/* Returns the second SELECT's copy of the expression n, which may be NULL. */
static struct kda_node *cut_node(struct cut *c, struct kda_node *n, bool per_row)
{
    struct kda *k = c->k;
    if (n == NULL || k->failed) {
        return n;
    }
    if (belongs_first(c, n, per_row)) {
        return move_to_column(c, n);
    }
    c->needed |= c->kind == CUT_AFTER ? can_fail(n) : c->kind == CUT_WINDOW && n->over != NULL;
    struct kda_node *copy = kda_new(k, sizeof *copy);
    *copy = *n;
    copy->source = NULL;
    copy->groups_like = NULL;
    copy->of = kda_new(k, n->n * sizeof *copy->of + 1);
    for (size_t i = 0; i < n->n; i++) {
        copy->of[i] = cut_node(c, n->of[i], per_row || is_aggregate(n));
    }
    if (n->over != NULL) {
        struct kda_over *over = kda_new(k, sizeof *over);
        *over = *n->over;
        over->keys = kda_new(k, over->n * sizeof *over->keys + 1);
        for (size_t i = 0; i < over->n; i++) {
            over->keys[i] = cut_node(c, n->over->keys[i], true);
        }
        copy->over = over;
    }
    return copy;
}

static struct kda_items cut_items(struct cut *c, const struct kda_items *items, bool per_row)
{
    struct kda_items copy = {.v = kda_new(c->k, items->n * sizeof *copy.v + 1), .n = items->n};
    for (size_t i = 0; i < items->n; i++) {
        c->name = items->v[i].name[0] != '\0' ? items->v[i].name : "key";
        copy.v[i] = items->v[i];
        copy.v[i].node = cut_node(c, items->v[i].node, per_row);
    }
    c->name = "condition";
    return copy;
}

/* Emits `first` with the moved expressions as its items, and makes `second` read its results. */
static void finish_cut(struct cut *c, struct kda_select *first, struct kda_select *second)
{
    struct kda *k = c->k;
    if (c->moved.n == 0) { /* no column is used, as with COUNT(*) */
        kda_add(k, &c->moved, "ONE", kda_constant(k, KDA_INTEGER, "1"));
    }
    first->items = c->moved;
    struct kda_source *from = kda_new(k, sizeof *from);
    from->stream = kda_emit_step(k, first);
    from->stream->read = true;
    from->name = from->stream->name;
    from->at = second->at;
    second->from[0] = second->seen[0] = from;
    second->n_from = second->n_seen = 1;
}

/* Moves FROM and WHERE of s into a statement of their own, if that is needed. */
static void cut_input(struct cut *c, struct kda_select *s)
{
    struct kda_select first = {.at = s->at, .where = s->where}, second = *s;
    first.n_seen = s->n_seen;
    first.n_from = s->n_from;
    memcpy(first.seen, s->seen, sizeof first.seen);
    memcpy(first.from, s->from, sizeof first.from);
    if (c->kind == CUT_WINDOW) {
        first.over = s->over;
        first.over_us = c->over_us;
    }
    second.keys = cut_items(c, &s->keys, true);
    second.items = cut_items(c, &s->items, s->distinct);
    second.order = cut_items(c, &s->order, false);
    second.having = cut_node(c, s->having, false);
    second.where = NULL;
    if (c->needed && !c->k->failed) {
        finish_cut(c, &first, &second);
        *s = second;
    }
}

/* Returns the size of the shortest OVER window in n, or `us` if that is shorter. */
static int64_t shortest_window(const struct kda_node *n, int64_t us)
{
    us = n->over != NULL && n->over->us < us ? n->over->us : us;
    for (size_t i = 0; i < n->n; i++) {
        us = shortest_window(n->of[i], us);
    }
    return us;
}

/* Emits a statement for each size of OVER in s, except for the longest. */
static void cut_windows(struct kda *k, struct kda_select *s)
{
    for (bool needed = s->over != NULL; needed && !k->failed;) {
        struct cut c = {.k = k, .kind = CUT_WINDOW, .select = s, .over_us = s->over_us};
        for (size_t i = 0; i < s->items.n; i++) {
            c.over_us = shortest_window(s->items.v[i].node, c.over_us);
        }
        if (c.over_us < s->over_us) {
            cut_input(&c, s);
        }
        needed = c.needed;
    }
}

/* Emits s as an intermediate statement if its results need further work that can fail. Then
 * replaces s with a row-by-row SELECT, and returns true. `plain` has the unconverted items. */
static bool cut_results(struct kda *k, struct kda_select *s, const struct kda_items *plain)
{
    struct cut c = {.k = k, .kind = CUT_AFTER, .select = s, .keys = s->distinct ? plain : &s->keys};
    struct kda_select first = *s, second = {.at = s->at, .converted = true};
    bool groups = s->grouped || s->stagger || s->aggregate != NULL || s->distinct;
    struct kda_node *filter = groups ? NULL : s->having;
    first.having = groups ? take_failing_terms(k, s->having, &filter) : NULL;
    if (!groups && s->over == NULL && !kda_needs_sort(s)) { /* a join */
        first.where = take_failing_terms(k, s->where, &filter);
    }
    second.items = cut_items(&c, &s->items, false);
    second.where = cut_node(&c, filter, false);
    if ((!c.needed && filter == NULL) || k->failed) {
        return false;
    }
    finish_cut(&c, &first, &second);
    *s = second;
    return true;
}

/* ---- the SELECT ---- */

static struct kda_node *convert_to_column(struct kda *k, struct kda_node *n,
                                          const struct kda_column *c)
{
    if (c->declared != NULL) {
        const struct kda_declared to = {.sql = c->declared, .type = c->type, .length = c->length};
        n = kda_cast(k, n, &to);
    }
    if (c->not_null) {
        const char *message = kda_format(k, "the column %s is NOT NULL", c->name);
        n = kda_make(k, n->type, "%1", n, kda_quoted(k, message));
        n = kda_strict(k, n, "CASE WHEN %1 IS NULL THEN error(%2) ELSE %1 END");
    }
    return n;
}

struct kda_select *kda_make_steps(struct kda *k, const struct kda_select *s,
                                  const struct kda_stream *into, const size_t *targets)
{
    struct kda_select *last = kda_new(k, sizeof *last);
    *last = *s;
    last->next = NULL;
    last->converted = true;
    last->items = (struct kda_items){.n = 0};
    for (size_t i = 0; i < s->items.n && !k->failed; i++) {
        const struct kda_column *c = &into->columns[targets != NULL ? targets[i] : i];
        kda_add(k, &last->items, c->name, convert_to_column(k, s->items.v[i].node, c));
    }
    if (k->failed || (kda_is_row_by_row(last) && last->n_from == 1 && last->having == NULL)) {
        return last;
    }
    check_limits(k, last);
    if (k->failed || cut_results(k, last, &s->items) || count_streams(last) != 1) {
        return last;
    }
    struct cut c = {.k = k, .kind = CUT_BEFORE, .select = last};
    c.needed = contains(last->where, can_fail) || (last->over != NULL && last->n_from > 1);
    cut_input(&c, last);
    cut_windows(k, last);
    return last;
}
