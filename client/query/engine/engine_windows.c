/* engine_windows.c: the rows that a partition keeps, and windows that have ended. */
#include <stdio.h>

#include "client/query/engine/engine_impl.h"
#include "proto/util/err.h"

#define SECOND_US INT64_C(1000000)
#define SINCE_EVER (-(INT64_C(1) << 60))

/* ---- beginning and end ---- */

static bool by_time(const struct engine_statement *s)
{
    return s->is->window == PLAN_HOP || s->is->window == PLAN_SLIDE;
}

void windows_open(struct engine_task *t)
{
    struct engine *e = t->engine;
    watermarks_init(&t->marks, e->rules, e->n_feeds);
    t->windows = xcalloc(e->plan->n_statements + 1, sizeof *t->windows);
    t->tables = xcalloc(e->plan->n_relations + 1, sizeof *t->tables);
    t->clocks = xcalloc(e->n_feeds + 1, sizeof *t->clocks);
    for (size_t i = 0; i < e->n_feeds; i++) {
        t->clocks[i] = BLOCK_NEVER;
    }
    for (size_t i = 0; i < e->plan->n_statements; i++) {
        const struct engine_statement *s = &e->statements[i];
        struct engine_windows *w = &t->windows[i];
        size_t n = s->is->n_feeds;
        w->done = BLOCK_NEVER;
        w->panes = xcalloc(n + 1, sizeof *w->panes);
        w->arrived = xcalloc(n + 1, sizeof *w->arrived);
        w->newest = xcalloc(n + 1, sizeof *w->newest);
        w->late = xcalloc(n + 1, sizeof *w->late);
        kept_keys_init(&w->keys, n);
        for (size_t k = 0; k < n; k++) {
            kept_panes_init(&w->panes[k], by_time(s) ? s->pane_us : 1);
            kept_keys_init(&w->newest[k], 1);
        }
        if (s->is->function != NULL) {
            w->function = row_state_open(s->is->function, NULL, 0);
            sluice_assert(w->function != NULL); /* nothing was saved that could be damaged */
        }
    }
}

void windows_close(struct engine_task *t)
{
    struct engine *e = t->engine;
    for (size_t i = 0; i < e->plan->n_statements; i++) {
        struct engine_windows *w = &t->windows[i];
        for (size_t k = 0; k < e->statements[i].is->n_feeds; k++) {
            kept_panes_deinit(&w->panes[k]);
            kept_keys_deinit(&w->newest[k]);
            out_free(&w->arrived[k]);
            out_free(&w->late[k]);
        }
        kept_keys_deinit(&w->keys);
        free(w->panes);
        free(w->arrived);
        free(w->newest);
        free(w->late);
        if (w->function != NULL) {
            row_state_close(w->function);
        }
    }
    tables_close(t);
    e->kept -= t->kept;
    free(t->windows);
    free(t->clocks);
    watermarks_deinit(&t->marks);
}

void windows_count(struct engine_task *t, int64_t bytes)
{
    t->kept += (uint64_t)bytes;
    t->engine->kept += (uint64_t)bytes;
}

/* ---- rows ---- */

static bool is_late(const struct engine_statement *s, const struct engine_windows *w, int64_t time)
{
    if (w->done == BLOCK_NEVER) {
        return false;
    }
    switch (s->is->window) {
    case PLAN_HOP:
        return kept_floor(time, s->is->slide_us) + s->is->size_us <= w->done;
    case PLAN_SESSION:
    case PLAN_STAGGER:
        return time + s->is->size_us <= w->done;
    case PLAN_SLIDE:
        return time < w->done;
    default:
        return false;
    }
}

static void keep_newest(struct engine_task *t, struct kept_keys *k, const struct block_row *r)
{
    struct kept_key *key = kept_keys_at(k, r->key, r->key_len);
    windows_count(t, -(int64_t)key->rows->len);
    key->rows->len = 0;
    kept_row_add(key->rows, r);
    windows_count(t, (int64_t)key->rows->len);
}

void windows_add(struct engine_task *t, unsigned s, unsigned f, const struct block_row *r)
{
    struct engine_statement *of = &t->engine->statements[s];
    struct engine_windows *w = &t->windows[s];
    if (!of->feeds[f].from_stream) {
        keep_newest(t, &w->newest[f], r);
        return;
    }
    if (of->is->window == PLAN_HOP &&
        r->time - kept_floor(r->time, of->is->slide_us) >= of->is->size_us) {
        return; /* between two windows */
    }
    if (is_late(of, w, r->time)) {
        t->engine->run.late += (uint64_t)r->n;
        kept_row_add(&w->late[f], r);
        return;
    }
    if (of->is->window == PLAN_ARRIVED) {
        size_t had = w->arrived[f].len;
        kept_row_add(&w->arrived[f], r);
        windows_count(t, (int64_t)(w->arrived[f].len - had));
        return;
    }
    struct out_buffer *rows;
    if (by_time(of)) {
        struct kept_pane *p = kept_panes_at(&w->panes[f], r->time);
        p->n++;
        rows = &p->rows;
    } else {
        struct kept_key *key = kept_keys_at(&w->keys, r->key, r->key_len);
        rows = &key->rows[f];
        if (r->time < key->first) {
            key->first = r->time;
            if (key->due > r->time + of->is->size_us) {
                kept_keys_due(&w->keys, key, r->time + of->is->size_us);
            }
        }
    }
    size_t before = rows->len;
    kept_row_add(rows, r);
    windows_count(t, (int64_t)(rows->len - before));
}

/* ---- running a statement ---- */

void windows_span(struct spans *s, const struct out_buffer *rows, const struct row_span *like)
{
    if (rows->len == 0) {
        return;
    }
    if (s->n == s->cap) {
        s->cap = s->cap * 2 + 8;
        s->v = xrealloc(s->v, s->cap * sizeof *s->v);
    }
    s->v[s->n] = *like;
    s->v[s->n].p = rows->data;
    s->v[s->n++].end = rows->data + rows->len;
}

static const struct row_span any_time = {.from = INT64_MIN, .until = INT64_MAX};

static void each_result(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    const struct push_row r = {.at = e->run.at,
                               .time = e->run.result_time != BLOCK_NEVER ? e->run.result_time
                                                                         : push_number(&c[0], row),
                               .key = &c[1],
                               .cells = c + 2,
                               .row = row};
    push_result(e, e->run.of, &r);
}

/* Tables have been shown. spans: of each feed; they are freed. */
bool windows_run(struct engine_task *t, unsigned i, struct spans *spans)
{
    struct engine *e = t->engine;
    struct engine_statement *s = &e->statements[i];
    for (size_t k = 0; k < s->is->n_feeds; k++) {
        const struct kept_keys *newest = &t->windows[i].newest[k];
        for (size_t n = 0; n < newest->n; n++) {
            windows_span(&spans[k], newest->heap[n]->rows, &any_time);
        }
        s->feeds[k].kept.spans = spans[k].v;
        s->feeds[k].kept.n_spans = spans[k].n;
        struct engine_relation *r = &e->relations[s->is->feeds[k].relation];
        if (r->is->kind == PLAN_LATEST) {
            r->rows.spans = spans[k].v;
            r->rows.n_spans = spans[k].n;
        }
    }
    char why[ERR_MAX];
    e->run.of = s;
    e->run.feed = NULL;
    bool ok;
    while (!(ok = prepared_run(&s->query, each_result, e, why)) && faults_leave_out(t, why)) {
        e->run.feed = NULL;
    }
    ok = ok || push_fail(e, why);
    for (size_t k = 0; k < s->is->n_feeds; k++) {
        s->feeds[k].kept.n_spans = 0;
        struct engine_relation *r = &e->relations[s->is->feeds[k].relation];
        if (r->is->kind == PLAN_LATEST) { /* other tables stay: several windows may end at once */
            r->rows.n_spans = 0;
        }
        free(spans[k].v);
    }
    return ok;
}

/* ---- HOP ---- */

/* Merges the rows of a pane, once there are many more than the last time. */
static void each_merged(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    size_t key_len;
    const char *key = cells_text(&c[1], row, &key_len);
    size_t at = block_row_begin(&e->run.merged, push_number(&c[0], row), push_number(&c[2], row),
                                key, (uint32_t)key_len);
    for (size_t i = 3; i < e->run.feed->merge.n; i++) {
        cells_put(&c[i], row, &e->run.merged);
    }
    block_row_end(&e->run.merged, at);
    e->run.n_merged++;
}

static bool merge(struct engine_task *t, unsigned i, size_t f, struct kept_pane *p)
{
    enum { ROWS = 4096 };
    struct engine *e = t->engine;
    struct engine_feed *feed = &e->statements[i].feeds[f];
    char why[ERR_MAX];
    if (feed->is->merge == NULL || p->n < p->merged * 2 + ROWS) {
        return true;
    }
    struct row_span span = any_time;
    span.p = p->rows.data;
    span.end = p->rows.data + p->rows.len;
    feed->kept.spans = &span;
    feed->kept.n_spans = 1;
    e->run.of = &e->statements[i];
    e->run.feed = feed;
    e->run.merged = (struct out_buffer){0};
    e->run.n_merged = 0;
    bool ok = prepared_run(&feed->merge, each_merged, e, why) || push_fail(e, why);
    feed->kept.n_spans = 0;
    if (ok) {
        windows_count(t, (int64_t)e->run.merged.len - (int64_t)p->rows.len);
        out_free(&p->rows);
        p->rows = e->run.merged;
        p->n = p->merged = e->run.n_merged;
    } else {
        out_free(&e->run.merged);
    }
    return ok;
}

static bool merge_panes(struct engine_task *t, unsigned i)
{
    struct engine_windows *w = &t->windows[i];
    bool ok = true;
    for (size_t f = 0; f < t->engine->statements[i].is->n_feeds; f++) {
        for (size_t k = 0; k < w->panes[f].n && ok; k++) {
            ok = merge(t, i, f, &w->panes[f].v[k]);
        }
    }
    return ok;
}

/* The end of the first window that is not closed and has rows; INT64_MAX: there is none. */
static int64_t next_end(const struct engine_statement *s, const struct engine_windows *w)
{
    int64_t first = INT64_MAX, size = s->is->size_us, slide = s->is->slide_us;
    for (size_t f = 0; f < s->is->n_feeds; f++) {
        const struct kept_panes *p = &w->panes[f];
        size_t k = 0;
        while (k < p->n && w->done != BLOCK_NEVER && /* only in windows that are closed */
               kept_floor(p->v[k].start, slide) + size <= w->done) {
            k++;
        }
        first = k < p->n && p->v[k].start < first ? p->v[k].start : first;
    }
    if (first == INT64_MAX) {
        return first;
    }
    int64_t end = kept_floor(first - size, slide) + slide + size;
    int64_t after = w->done == BLOCK_NEVER ? end : kept_floor(w->done - size, slide) + slide + size;
    return end > after ? end : after;
}

static bool run_hop(struct engine_task *t, unsigned i, int64_t mark)
{
    const struct engine_statement *s = &t->engine->statements[i];
    struct engine_windows *w = &t->windows[i];
    int64_t size = s->is->size_us, slide = s->is->slide_us, end;
    bool ok = true;
    while (ok && (end = next_end(s, w)) <= mark) {
        struct spans spans[PLAN_FEEDS_MAX] = {{0}};
        const struct row_span window = {
            .from = end - size, .until = end, .window_start = end - size, .window_end = end};
        for (size_t f = 0; f < s->is->n_feeds; f++) {
            const struct kept_panes *p = &w->panes[f];
            for (size_t k = 0; k < p->n; k++) {
                if (p->v[k].start >= end - size && p->v[k].start < end) {
                    windows_span(&spans[f], &p->v[k].rows, &window);
                }
            }
        }
        t->engine->run.result_time = end - 1;
        ok = windows_run(t, i, spans);
        t->engine->run.result_time = BLOCK_NEVER;
        w->done = end;
        for (size_t f = 0; f < s->is->n_feeds; f++) {
            windows_count(t, -(int64_t)kept_panes_drop(&w->panes[f], end + slide - size));
        }
    }
    int64_t closed = kept_floor(mark - size, slide) + size;
    w->done = closed > w->done ? closed : w->done;
    return ok;
}

/* ---- SLIDE ---- */

static bool run_slide(struct engine_task *t, unsigned i, int64_t mark)
{
    struct engine *e = t->engine;
    const struct engine_statement *s = &e->statements[i];
    struct engine_windows *w = &t->windows[i];
    struct spans spans[PLAN_FEEDS_MAX] = {{0}};
    int64_t from = w->done == BLOCK_NEVER ? SINCE_EVER : w->done, size = s->is->size_us;
    const struct row_span seen = {.from = from - size, .until = mark};
    bool any = false;
    for (size_t f = 0; f < s->is->n_feeds; f++) {
        const struct kept_panes *p = &w->panes[f];
        for (size_t k = 0; k < p->n && p->v[k].start < mark; k++) {
            windows_span(&spans[f], &p->v[k].rows, &seen);
            any |= p->v[k].start + p->width > from;
        }
    }
    /* One row, for the table `now`. */
    struct out_buffer row = {0};
    block_row_end(&row, block_row_begin(&row, 0, 0, NULL, 0));
    const struct row_span now = {.p = row.data,
                                 .end = row.data + row.len,
                                 .from = INT64_MIN,
                                 .until = INT64_MAX,
                                 .window_start = from,
                                 .window_end = mark};
    e->now.spans = &now;
    e->now.n_spans = 1;
    bool ok = true;
    if (any) {
        ok = windows_run(t, i, spans);
    }
    e->now.n_spans = 0;
    out_free(&row);
    w->done = mark;
    for (size_t f = 0; f < s->is->n_feeds; f++) {
        windows_count(t, -(int64_t)kept_panes_drop(&w->panes[f], mark - size));
    }
    return ok;
}

/* ---- any ---- */

static bool run_arrived(struct engine_task *t, unsigned i, int64_t mark)
{
    struct engine_windows *w = &t->windows[i];
    struct spans spans[PLAN_FEEDS_MAX] = {{0}};
    bool any = false;
    for (size_t f = 0; f < t->engine->statements[i].is->n_feeds; f++) {
        any |= w->arrived[f].len > 0;
        windows_span(&spans[f], &w->arrived[f], &any_time);
    }
    bool ok = !any || windows_run(t, i, spans);
    for (size_t f = 0; f < t->engine->statements[i].is->n_feeds; f++) {
        windows_count(t, -(int64_t)w->arrived[f].len);
        w->arrived[f].len = 0;
    }
    w->done = mark;
    return ok;
}

/* The slowest feed counts. A quiet one holds up the others only as far as it was read. If all are, time goes on from their last
 * rows; without any there are no windows to close. */
static int64_t mark_of(const struct engine_task *t, unsigned i)
{
    const struct engine_statement *s = &t->engine->statements[i];
    const struct watermarks *w = &t->marks;
    int64_t mark = INT64_MAX;
    bool awake = false, any = false;
    for (size_t f = 0; f < s->is->n_feeds; f++) {
        awake |= s->feeds[f].from_stream && !w->quiet[s->feeds[f].number];
    }
    for (size_t f = 0; f < s->is->n_feeds; f++) {
        size_t n = s->feeds[f].number;
        bool quiet = w->quiet[n] && (awake || w->of[n] == BLOCK_NEVER);
        int64_t of = quiet ? w->free[n] : w->of[n];
        if (s->feeds[f].from_stream) {
            any |= !quiet;
            mark = of < mark ? of : mark;
        }
    }
    return any ? mark : BLOCK_NEVER;
}

static bool tell_late(struct engine_task *t, unsigned i)
{
    struct engine_statement *s = &t->engine->statements[i];
    bool ok = true;
    for (size_t f = 0; f < s->is->n_feeds && ok; f++) {
        struct out_buffer *late = &t->windows[i].late[f];
        ok = late->len == 0 || error_rows(t->engine, s, &s->feeds[f], late,
                                          "it came after its last window had been closed");
        late->len = 0;
    }
    return ok;
}

bool windows_advance(struct engine_task *t, unsigned i)
{
    const struct engine_statement *s = &t->engine->statements[i];
    int64_t mark = mark_of(t, i);
    if (!tell_late(t, i) || !merge_panes(t, i)) {
        return false;
    }
    if (!tables_show(t, i)) {
        return true; /* what is kept waits */
    }
    if (s->is->window == PLAN_ARRIVED) {
        return run_arrived(t, i, mark);
    }
    if (mark == BLOCK_NEVER || (t->windows[i].done != BLOCK_NEVER && mark <= t->windows[i].done)) {
        return true;
    }
    switch (s->is->window) {
    case PLAN_HOP:
        return run_hop(t, i, mark);
    case PLAN_SLIDE:
        return run_slide(t, i, mark);
    default:
        return windows_run_keys(t, i, mark);
    }
}

int64_t windows_clock(const struct engine_task *t, unsigned i)
{
    int64_t done = t->windows[i].done;
    if (done == BLOCK_NEVER || t->engine->statements[i].is->window == PLAN_HOP) {
        return done;
    }
    return kept_floor(done, SECOND_US); /* less would be told to everybody with each record */
}
