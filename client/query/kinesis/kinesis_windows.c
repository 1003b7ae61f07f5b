/* kinesis_windows.c: determines the window of a SELECT from its clauses. kinesis_write.c lists the
 * kinds. */
#include "client/query/kinesis/kinesis_write.h"

#include <string.h>

bool kda_is_time_step(const struct kda_node *n)
{
    return n->kind == KDA_STEP && (n->of[0]->kind == KDA_ROWTIME || n->of[0]->follows_rowtime);
}

/* Returns the size of the tumbling window that a key of GROUP BY or DISTINCT implies by following
 * ROWTIME, or 0. */
static int64_t kda_arrival_step(const struct kda_node *n)
{
    if (kda_is_time_step(n)) {
        return n->us > n->of[0]->step_us ? n->us : n->of[0]->step_us;
    }
    return n->follows_rowtime ? n->step_us : 0;
}

void kda_describe_time(const struct kda_node *n, struct kda_column *c)
{
    const struct kda_node *step = n->groups_like != NULL ? n->groups_like : n;
    c->step_us = kda_arrival_step(step);
    c->follows_rowtime = n->kind == KDA_ROWTIME || n->follows_rowtime || kda_is_time_step(step);
    c->monotonic = !c->follows_rowtime && n->monotonic && n->type == KDA_TIME;
    if (c->monotonic) {
        c->step_us = n->kind == KDA_STEP ? n->us : n->step_us;
    }
}

/* ---- basic forms ---- */

static void replace_with_steps(struct kda_items *keys)
{
    for (size_t i = 0; i < keys->n; i++) {
        struct kda_node *step = keys->v[i].node->groups_like;
        keys->v[i].node = step != NULL ? step : keys->v[i].node;
    }
}

/* Rewrites a DISTINCT that has a step of ROWTIME among its items to a sliding window that keeps the
 * first of equal rows. As in AWS, ROWTIME itself is not compared, and no row waits for the end of
 * the step. */
static void keep_first_rows(struct kda *k, struct kda_select *s)
{
    struct kda_over *o = kda_new(k, sizeof *o);
    *o = (struct kda_over){.rows = -1, .unframed = true};
    o->keys = kda_new(k, s->items.n * sizeof *o->keys + 1);
    for (size_t i = 0; i < s->items.n; i++) {
        struct kda_node *n = s->items.v[i].node;
        n = n->groups_like != NULL ? n->groups_like : n;
        int64_t us = kda_arrival_step(n);
        o->us = us != 0 && (o->us == 0 || us < o->us) ? us : o->us;
        if (n->kind != KDA_ROWTIME && n->kind != KDA_CONSTANT) {
            o->keys[o->n++] = n;
        }
    }
    if (o->us == 0) {
        return;
    }
    struct kda_node *previous =
        kda_make(k, KDA_INTEGER, "lag(%1)", kda_constant(k, KDA_INTEGER, "1"));
    previous->kind = KDA_AGGREGATE;
    previous->over = o;
    s->having = kda_make(k, KDA_OTHER, "(%1 IS NULL)", previous);
    s->distinct = false;
    s->over = s->at;
    s->over_us = o->us;
}

void kda_normalize(struct kda *k, struct kda_select *s)
{
    if (s->stagger) {
        return;
    }
    replace_with_steps(&s->keys);
    replace_with_steps(&s->order);
    if (s->distinct && !s->grouped && s->aggregate == NULL && s->over == NULL &&
        s->having == NULL && !kda_needs_sort(s)) {
        keep_first_rows(k, s);
    }
}

/* ---- windows ---- */

/* Uses the key n as the window's event time if it is a step that was declared MONOTONIC. */
static void find_event_time(struct kda_writer *w, const struct kda_node *n)
{
    if (n->kind == KDA_STEP && n->months == 0 &&
        (w->k->version_2 ? n->monotonic || n->of[0]->monotonic
                         : n->monotonic && n->of[0]->kind == KDA_COLUMN)) {
        w->us = n->us;
        w->time = n->of[0];
    } else if (n->monotonic && n->step_us != 0) {
        w->us = n->step_us;
        w->time = n;
    }
}

/* Derives the tumbling window of a grouped SELECT from the keys that increase with time. */
static void find_tumble(struct kda_writer *w, const struct kda_items *keys)
{
    bool rows = false;
    w->window = KDA_TUMBLE;
    w->grouped = !w->s->distinct;
    for (size_t i = 0; i < keys->n; i++) {
        const struct kda_node *n = keys->v[i].node;
        if (kda_is_time_step(n) || kda_arrival_step(n) != 0) {
            int64_t us = kda_arrival_step(n);
            if (n->months != 0) {
                kda_fail(w->k, n->at,
                         "windows of months or years are not supported; aggregate daily results in "
                         "the destination");
            }
            w->us = w->us == 0 || us < w->us ? us : w->us;
        }
        rows |= n->kind == KDA_ROWTIME || (n->kind == KDA_COLUMN && n->follows_rowtime);
    }
    for (size_t i = 0; i < keys->n && w->us == 0; i++) {
        find_event_time(w, keys->v[i].node);
    }
    if (w->us == 0 && rows) {
        /* grouped by ROWTIME itself: any window size keeps equal times together */
        w->us = 1000000;
        w->grouped = false;
    }
    if (w->us == 0) {
        kda_fail(w->k, w->s->aggregate != NULL ? w->s->aggregate : w->s->at,
                 "aggregating an unbounded stream needs a window; add GROUP BY STEP(\"%s\".ROWTIME "
                 "BY INTERVAL '60' SECOND)",
                 w->s->seen[0]->name);
    }
}

/* Derives the tumbling window within which ORDER BY sorts: the step of its first key, or one
 * second. */
static void find_sorted(struct kda_writer *w)
{
    const struct kda_node *first = w->s->order.v[0].node;
    int64_t us = kda_arrival_step(first);
    w->window = KDA_TUMBLE;
    w->us = us != 0 ? us : 1000000;
    if ((us == 0 && !kda_is_time_step(first) && first->kind != KDA_ROWTIME) ||
        w->s->order.v[0].descending) {
        kda_fail(w->k, first->at,
                 "a stream can be sorted only within windows; start with ORDER BY "
                 "FLOOR(\"%s\".ROWTIME TO SECOND)",
                 w->s->seen[0]->name);
    }
}

bool kda_needs_sort(const struct kda_select *s)
{
    bool is = false;
    for (size_t i = 0; i < s->order.n; i++) {
        const struct kda_node *n = s->order.v[i].node;
        is |= s->order.v[i].descending ||
              (n->kind != KDA_ROWTIME && !(n->kind == KDA_STEP && n->of[0]->kind == KDA_ROWTIME));
    }
    return is;
}

/* Returns true if the condition requires the ROWTIME of two streams to be equal. */
static bool equates_rowtimes(const struct kda_node *n)
{
    for (; n != NULL && n->kind == KDA_TEMPLATE && n->n == 2; n = n->of[0]) {
        if (strcmp(n->text, "(%1 AND %2)") != 0) {
            return strcmp(n->text, "(%1 = %2)") == 0 && n->of[0]->kind == KDA_ROWTIME &&
                   n->of[1]->kind == KDA_ROWTIME;
        }
        if (equates_rowtimes(n->of[1])) {
            return true;
        }
    }
    return false;
}

static void find_slide(struct kda_writer *w, size_t streams)
{
    const struct kda_select *s = w->s;
    w->window = KDA_SLIDE;
    w->us = s->over_us;
    bool simultaneous = equates_rowtimes(s->where);
    for (size_t i = 0; i < s->n_from; i++) {
        simultaneous |= equates_rowtimes(s->from[i]->on);
        const struct kda_over *o = s->from[i]->over;
        if (o != NULL && (o->rows >= 0 || o->n > 0)) {
            kda_fail(w->k, s->from[i]->at,
                     "the window of a stream join must be OVER (RANGE INTERVAL ... PRECEDING)");
        }
        w->us = o != NULL && o->us > w->us ? o->us : w->us;
    }
    if (streams > 1 && w->us == 0 && !(simultaneous && w->k->version_2)) {
        kda_fail(w->k, s->from[1]->at,
                 "a join of streams needs a window; write \"%s\" OVER (RANGE INTERVAL '1' MINUTE "
                 "PRECEDING)",
                 s->from[1]->stream->name);
    }
    w->us = w->us == 0 ? 1000 : w->us;
}

void kda_find_window(struct kda_writer *w)
{
    const struct kda_select *s = w->s;
    size_t streams = 0;
    for (size_t i = 0; i < s->n_from; i++) {
        streams += s->from[i]->stream->kind != KDA_TABLE;
        if (s->from[i]->over != NULL && s->n_from == 1) {
            kda_fail(w->k, s->from[i]->at,
                     "OVER in FROM is only for joins; put it after an aggregate function");
        }
    }
    bool groups = s->grouped || s->distinct || s->stagger || s->aggregate != NULL;
    if (streams == 0) {
        kda_fail(w->k, s->at, "a pump must read at least one stream");
    } else if ((groups || kda_needs_sort(s)) && s->over != NULL) {
        kda_fail(w->k, s->at,
                 "GROUP BY and OVER cannot be combined; write the result of one to a stream, and "
                 "apply the other in a second pump");
    } else if (s->stagger) {
        w->window = KDA_STAGGER;
        w->us = s->stagger_us;
        w->grouped = true;
    } else if (groups) {
        find_tumble(w, s->distinct ? &s->items : &s->keys);
    } else if (s->over != NULL || streams > 1) {
        find_slide(w, streams);
    } else if (kda_needs_sort(s)) {
        find_sorted(w);
    }
}
