/* engine_panes.c: PLAN_HOP and PLAN_SLIDE, whose rows are stored in panes of time. */
#include "client/query/engine/engine_impl.h"
#include "client/query/engine/hop_bounds.h"

#define BEFORE_ALL_ROWS (-WINDOW_TIME_MAX)
enum { MERGE_ROWS_MIN = 4096 };

/* Drops the panes that end at or before `until`. */
static void drop_panes(struct engine_task *t, unsigned s, int64_t until)
{
    for (size_t f = 0; f < t->engine->plan->statements[s].n_feeds; f++) {
        windows_count(t, s, -(int64_t)panes_drop(&t->states[s].feeds[f].panes, until));
    }
}

/* ---- merging partial aggregates ---- */

static void add_merged_row(void *user, const struct cells *c, uint64_t row)
{
    struct engine *e = user;
    size_t key_len;
    const char *key = cells_text(&c[1], row, &key_len);
    size_t at = block_row_begin(&e->run.merged, cells_bigint(&c[0], row), cells_bigint(&c[2], row),
                                key, (uint32_t)key_len);
    cells_put_row(c + FEED_HEADS, e->run.feed->merge.n - FEED_HEADS, row, &e->run.merged);
    block_row_end(&e->run.merged, at);
    e->run.n_merged++;
}

static bool merge_pane(struct engine_task *t, struct engine_feed *f, struct pane *p)
{
    struct engine *e = t->engine;
    char message[ERR_MAX];
    const struct row_span span = ROW_SPAN_ALL(p->rows.data, p->rows.data + p->rows.len);
    f->rows.spans = &span;
    f->rows.n_spans = 1;
    e->run.statement = &e->statements[f->statement];
    e->run.feed = f;
    e->run.merged = (struct out_buffer){0};
    e->run.n_merged = 0;
    bool ok = prepared_run(&f->merge, add_merged_row, e, message);
    f->rows.spans = NULL;
    f->rows.n_spans = 0;
    if (!ok) {
        return engine_fail_statement(e, message);
    }
    windows_count(t, f->statement, (int64_t)e->run.merged.len - (int64_t)p->rows.len);
    out_free(&p->rows);
    p->rows = e->run.merged;
    p->n = p->merged = e->run.n_merged;
    return true;
}

bool hop_merge_panes(struct engine_task *t, unsigned s)
{
    const struct engine_statement *statement = &t->engine->statements[s];
    bool ok = true;
    for (size_t f = 0; f < statement->plan->n_feeds; f++) {
        struct panes *panes = &t->states[s].feeds[f].panes;
        for (size_t k = 0; statement->plan->feeds[f].merge != NULL && k < panes->n && ok; k++) {
            struct pane *p = &panes->v[k];
            ok = p->n < p->merged * 2 + MERGE_ROWS_MIN || merge_pane(t, &statement->feeds[f], p);
        }
    }
    return ok;
}

/* Moves the partial aggregates before `until` into the first pane, so that a step of a cumulative
 * window does not read those of every earlier step. Later windows have all of them or none. */
static bool fold_panes(struct engine_task *t, unsigned s, int64_t until)
{
    struct engine_feed *f = &t->engine->statements[s].feeds[0];
    struct panes *panes = &t->states[s].feeds[0].panes;
    struct pane *first = panes->v;
    size_t n = 1;
    for (; f->plan->merge != NULL && n < panes->n && first[n].start < until; n++) {
        out_append(&first->rows, first[n].rows.data, first[n].rows.len);
        first->n += first[n].n;
        out_free(&first[n].rows);
    }
    if (n == 1) {
        return true;
    }
    memmove(first + 1, first + n, (panes->n - n) * sizeof *first);
    panes->n -= n - 1;
    return first->n < first->merged * 2 || merge_pane(t, f, first);
}

/* ---- PLAN_HOP ---- */

int64_t hop_get_next_end(const struct engine_task *t, unsigned s)
{
    const struct plan_statement *plan = &t->engine->plan->statements[s];
    const struct statement_state *w = &t->states[s];
    int64_t first = INT64_MAX, size = plan->size_us, slide = plan->slide_us;
    for (size_t f = 0; f < plan->n_feeds; f++) {
        const struct panes *p = &w->feeds[f].panes;
        size_t k = 0;
        while (k < p->n && hop_get_last_end(plan, p->v[k].start) <= w->done) {
            k++; /* the pane is only in closed windows */
        }
        first = k < p->n && p->v[k].start < first ? p->v[k].start : first;
    }
    if (first == INT64_MAX) {
        return first;
    }
    int64_t end = time_floor(first - size, slide) + slide + size;
    int64_t open = w->done == BLOCK_NEVER ? end : time_floor(w->done - size, slide) + slide + size;
    return end > open ? end : open;
}

static bool run_window(struct engine_task *t, unsigned s, int64_t end)
{
    const struct plan_statement *plan = &t->engine->plan->statements[s];
    int64_t start = hop_get_start(plan, end);
    struct span_list spans[PLAN_FEEDS_MAX] = {{0}};
    const struct row_span window = {
        .from = start, .until = end, .window_start = start, .window_end = end};
    for (size_t f = 0; f < plan->n_feeds; f++) {
        const struct panes *p = &t->states[s].feeds[f].panes;
        for (size_t k = 0; k < p->n && p->v[k].start < end; k++) {
            if (p->v[k].start >= start) {
                span_list_add(&spans[f], p->v[k].rows.data, p->v[k].rows.len, &window);
            }
        }
    }
    t->engine->run.result_time = end - 1;
    bool ok = windows_run(t, s, spans);
    t->engine->run.result_time = BLOCK_NEVER;
    t->states[s].done = end;
    drop_panes(t, s, hop_get_start(plan, end + plan->slide_us));
    return ok && (!plan->cumulative || fold_panes(t, s, end));
}

bool hop_run(struct engine_task *t, unsigned s, int64_t watermark)
{
    const struct plan_statement *plan = &t->engine->plan->statements[s];
    bool ok = true;
    for (int64_t end; ok && (end = hop_get_next_end(t, s)) <= watermark;) {
        ok = run_window(t, s, end);
    }
    int64_t closed = time_floor(watermark - plan->size_us, plan->slide_us) + plan->size_us;
    t->states[s].done = closed > t->states[s].done ? closed : t->states[s].done;
    return ok;
}

/* ---- PLAN_SLIDE ---- */

/* Runs the statement with the table `now` showing [from, until). */
static bool run_new_rows(struct engine_task *t, unsigned s, struct span_list *spans,
                         const struct row_span *range)
{
    struct engine *e = t->engine;
    struct out_buffer row = {0};
    block_row_end(&row, block_row_begin(&row, 0, 0, NULL, 0));
    struct row_span now = ROW_SPAN_ALL(row.data, row.data + row.len);
    now.window_start = range->from;
    now.window_end = range->until;
    e->now.spans = &now;
    e->now.n_spans = 1;
    bool ok = windows_run(t, s, spans);
    e->now.spans = NULL;
    e->now.n_spans = 0;
    out_free(&row);
    return ok;
}

bool slide_run(struct engine_task *t, unsigned s, int64_t watermark)
{
    const struct plan_statement *plan = &t->engine->plan->statements[s];
    struct statement_state *w = &t->states[s];
    struct span_list spans[PLAN_FEEDS_MAX] = {{0}};
    const struct row_span new_rows = {.from = w->done == BLOCK_NEVER ? BEFORE_ALL_ROWS : w->done,
                                      .until = watermark};
    const struct row_span visible = {.from = new_rows.from - plan->size_us, .until = watermark};
    bool any_new = false;
    for (size_t f = 0; f < plan->n_feeds; f++) {
        const struct panes *p = &w->feeds[f].panes;
        for (size_t k = 0; k < p->n && p->v[k].start < watermark; k++) {
            span_list_add(&spans[f], p->v[k].rows.data, p->v[k].rows.len, &visible);
            any_new |= p->v[k].start + p->width > new_rows.from;
        }
    }
    bool ok = !any_new || run_new_rows(t, s, spans, &new_rows);
    for (size_t f = 0; f < plan->n_feeds && !any_new; f++) {
        free(spans[f].v);
    }
    w->done = watermark;
    drop_panes(t, s, watermark - plan->size_us);
    return ok;
}
