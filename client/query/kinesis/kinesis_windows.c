/* kinesis_windows.c: determines the window of a SELECT from its clauses. kinesis_write.c lists the
 * kinds. */
#include "client/query/kinesis/kinesis_write.h"

bool kda_is_time_step(const struct kda_node *n)
{
    return n->kind == KDA_STEP && (n->of[0]->kind == KDA_ROWTIME || n->of[0]->follows_rowtime);
}

/* Derives the tumbling window of a grouped SELECT from the keys that increase with time. */
static void find_tumble(struct kda_writer *w, const struct kda_items *keys)
{
    bool rows = false;
    w->window = KDA_TUMBLE;
    w->grouped = !w->s->distinct;
    for (size_t i = 0; i < keys->n; i++) {
        const struct kda_node *n = keys->v[i].node;
        if (kda_is_time_step(n)) {
            if (n->months != 0) {
                kda_fail(w->k, n->at,
                         "windows have up to days; add up the days' results where they go");
            }
            w->us = w->us == 0 || n->us < w->us ? n->us : w->us;
        }
        rows |= n->kind == KDA_ROWTIME || (n->kind == KDA_COLUMN && n->follows_rowtime);
    }
    for (size_t i = 0; i < keys->n && w->us == 0; i++) {
        const struct kda_node *n = keys->v[i].node;
        if (n->monotonic && n->kind == KDA_STEP && n->of[0]->kind == KDA_COLUMN && n->months == 0) {
            w->us = n->us;
            w->time = n->of[0];
        }
    }
    if (w->us == 0 && rows) {
        /* grouped by ROWTIME itself: any window size keeps equal times together */
        w->us = 1000000;
        w->grouped = false;
    }
    if (w->us == 0) {
        kda_fail(
            w->k, w->s->aggregate != NULL ? w->s->aggregate : w->s->at,
            "results over an endless stream need a window; add GROUP BY STEP(\"%s\".ROWTIME BY "
            "INTERVAL '60' SECOND)",
            w->s->seen[0]->name);
    }
}

/* Derives the tumbling window within which ORDER BY sorts: the step of its first key, or one
 * second. */
static void find_sorted(struct kda_writer *w)
{
    const struct kda_node *first = w->s->order.v[0].node;
    w->window = KDA_TUMBLE;
    w->us = kda_is_time_step(first) && first->months == 0 ? first->us : 1000000;
    if ((!kda_is_time_step(first) && first->kind != KDA_ROWTIME) || w->s->order.v[0].descending) {
        kda_fail(
            w->k, first->at,
            "streams are sorted in windows; begin with ORDER BY FLOOR(\"%s\".ROWTIME TO SECOND)",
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

static void find_slide(struct kda_writer *w, size_t streams)
{
    const struct kda_select *s = w->s;
    w->window = KDA_SLIDE;
    w->us = s->over_us;
    for (size_t i = 0; i < s->n_from; i++) {
        const struct kda_over *o = s->from[i]->over;
        if (o != NULL && (o->rows >= 0 || o->n > 0)) {
            kda_fail(w->k, s->from[i]->at,
                     "streams are joined OVER (RANGE INTERVAL ... PRECEDING)");
        }
        w->us = o != NULL && o->us > w->us ? o->us : w->us;
    }
    if (streams > 1 && w->us == 0) {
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
                     "OVER in FROM is for joins; write it behind an aggregate");
        }
    }
    bool groups = s->grouped || s->distinct || s->stagger || s->aggregate != NULL;
    if (streams == 0) {
        kda_fail(w->k, s->at, "a pump reads at least one stream");
    } else if ((groups || kda_needs_sort(s)) && s->over != NULL) {
        kda_fail(w->k, s->at,
                 "GROUP BY and OVER are steps of their own; put the first into a stream, and the "
                 "other into another pump");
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
