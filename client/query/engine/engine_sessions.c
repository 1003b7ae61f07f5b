/* engine_sessions.c: PLAN_SESSION and PLAN_STAGGER, where each key has its own windows. Their
 * bounds are computed from the key's rows when it is due. */
#include "client/query/engine/engine_impl.h"
#include "proto/util/array.h"

struct closed_window {
    struct window_key *key;
    int64_t start, end;
    bool is_first, is_last;      /* of the key's windows that close now */
    size_t from[PLAN_FEEDS_MAX]; /* the bytes of each feed's rows that contain the window's */
    size_t until[PLAN_FEEDS_MAX];
};
struct closed_windows {
    struct closed_window *v;
    size_t n, cap;
};

void sessions_add(struct engine_task *t, const struct engine_feed *f, const struct block_row *r)
{
    const struct plan_statement *s = &t->engine->plan->statements[f->statement];
    struct window_keys *keys = &t->states[f->statement].keys;
    struct window_key *key = window_keys_at(keys, r->key, r->key_len);
    int64_t end = r->time + s->size_us;
    if (r->time < key->first) {
        key->covered = end > key->first && key->covered > end ? key->covered : end;
        key->first = r->time;
        if (key->due > end) {
            window_keys_set_due(keys, key, end);
        }
    } else if (r->time < key->covered && end > key->covered) {
        key->covered = end;
    }
    windows_count(t, f->statement, (int64_t)block_put_row(&key->rows[f->index], r));
}

int64_t sessions_get_oldest_start(const struct engine_task *t, unsigned s)
{
    const struct window_keys *keys = &t->states[s].keys;
    int64_t oldest = INT64_MAX;
    for (size_t i = 0; i < keys->n; i++) {
        oldest = keys->heap[i]->first < oldest ? keys->heap[i]->first : oldest;
    }
    return oldest;
}

/* ---- finding windows ---- */

static int compare_times(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return x < y ? -1 : x > y;
}

/* Returns the sorted times of a key's rows, which the caller frees. */
static int64_t *collect_times(const struct window_key *key, size_t n_feeds, size_t *n)
{
    struct out_buffer all = {0};
    for (size_t f = 0; f < n_feeds; f++) {
        const struct out_buffer *rows = &key->rows[f];
        for (size_t at = 0; at < rows->len; at += block_row_size(rows->data + at)) {
            if (block_row_time(rows->data + at) != WINDOW_ROW_REMOVED) {
                out_i64(&all, block_row_time(rows->data + at));
            }
        }
    }
    *n = all.len / sizeof(int64_t);
    int64_t *times = (int64_t *)(void *)all.data;
    if (*n > 0) {
        qsort(times, *n, sizeof *times, compare_times);
    }
    return times;
}

/* Adds the key's windows that have ended by `watermark`. Returns the end of its next window, or
 * INT64_MAX if it has no further rows. */
static int64_t find_closed_windows(const struct plan_statement *s, struct window_key *key,
                                   int64_t watermark, struct closed_windows *out)
{
    size_t n, i = 0;
    int64_t *times = collect_times(key, s->n_feeds, &n), next = INT64_MAX;
    while (i < n) {
        int64_t start = times[i], end = start + s->size_us;
        for (i++; i < n && times[i] < end; i++) {
            end = s->window == PLAN_SESSION ? times[i] + s->size_us : end;
        }
        if (end > watermark) {
            next = end;
            break;
        }
        ARRAY_GROW(out->v, out->n, out->cap, 16);
        out->v[out->n++] = (struct closed_window){.key = key, .start = start, .end = end};
    }
    free(times);
    return next;
}

/* Sets the bytes that each of a key's n closed windows must scan. Version 2 sorts the rows if there
 * are several windows, so that each scans only its own. */
static void locate_rows(const struct engine *e, unsigned s, struct closed_window *windows, size_t n)
{
    const struct engine_statement *statement = &e->statements[s];
    bool sorts = engine_is_version_2(e) && n > 1;
    for (size_t f = 0; f < statement->plan->n_feeds; f++) {
        struct out_buffer *rows = &windows->key->rows[f];
        if (sorts) {
            window_rows_sort(rows, statement->feeds[f].has_order);
        }
        for (size_t k = 0, at = 0; k < n; k++) {
            windows[k].from[f] = at;
            while (sorts && at < rows->len && block_row_time(rows->data + at) < windows[k].end) {
                at += block_row_size(rows->data + at);
            }
            windows[k].until[f] = sorts ? at : rows->len;
        }
    }
    windows[0].is_first = windows[n - 1].is_last = true;
}

static void close_due_keys(struct engine_task *t, unsigned s, int64_t watermark,
                           struct closed_windows *closed)
{
    const struct plan_statement *plan = &t->engine->plan->statements[s];
    struct window_keys *keys = &t->states[s].keys;
    /* Version 1 always computes the exact end, which is part of its saved state. */
    bool skips_open = engine_is_version_2(t->engine) && plan->window == PLAN_SESSION;
    for (struct window_key *key;
         (key = window_keys_first(keys)) != NULL && key->due <= watermark;) {
        size_t first = closed->n;
        if (!skips_open || key->covered <= watermark) {
            key->covered = find_closed_windows(plan, key, watermark, closed);
        }
        window_keys_set_due(keys, key, key->covered);
        if (closed->n > first) {
            locate_rows(t->engine, s, closed->v + first, closed->n - first);
        }
    }
}

/* ---- running ---- */

static int compare_windows(const void *a, const void *b)
{
    const struct closed_window *x = a, *y = b;
    if (x->end != y->end) {
        return x->end < y->end ? -1 : 1;
    }
    int order = memcmp(x->key->key, y->key->key, min_u64(x->key->key_len, y->key->key_len));
    return order != 0 ? order : (int)x->key->key_len - (int)y->key->key_len;
}

/* Drops the key's rows before `until`. */
static void drop_closed_rows(struct engine_task *t, unsigned s, struct window_key *key,
                             int64_t until)
{
    key->first = INT64_MAX;
    for (size_t f = 0; f < t->engine->plan->statements[s].n_feeds; f++) {
        struct out_buffer left = {0}, *rows = &key->rows[f];
        struct cursor c = {.p = rows->data, .left = rows->len};
        for (struct block_row r; block_take_row(&c, &r);) {
            if (r.time >= until && r.time != WINDOW_ROW_REMOVED) {
                block_put_row(&left, &r);
                key->first = r.time < key->first ? r.time : key->first;
            }
        }
        windows_count(t, s, (int64_t)left.len - (int64_t)rows->len);
        out_free(rows);
        *rows = left;
    }
}

static bool run_closed_windows(struct engine_task *t, unsigned s, const struct closed_windows *all)
{
    struct span_list spans[PLAN_FEEDS_MAX] = {{0}};
    for (size_t k = 0; k < all->n; k++) {
        const struct closed_window *x = &all->v[k];
        const struct row_span window = {
            .from = x->start, .until = x->end, .window_start = x->start, .window_end = x->end};
        for (size_t f = 0; f < t->engine->plan->statements[s].n_feeds; f++) {
            if (x->until[f] > x->from[f]) {
                span_list_add(&spans[f], x->key->rows[f].data + x->from[f],
                              x->until[f] - x->from[f], &window);
            }
        }
    }
    return windows_run(t, s, spans);
}

bool sessions_run(struct engine_task *t, unsigned s, int64_t watermark)
{
    struct closed_windows closed = {0};
    bool ok = true;
    close_due_keys(t, s, watermark, &closed);
    if (closed.n > 0) {
        qsort(closed.v, closed.n, sizeof *closed.v, compare_windows);
        ok = run_closed_windows(t, s, &closed);
    }
    for (size_t k = 0; k < closed.n; k++) {
        if (closed.v[k].is_last) {
            drop_closed_rows(t, s, closed.v[k].key, closed.v[k].end);
        }
    }
    for (size_t k = 0; k < closed.n; k++) {
        if (closed.v[k].is_first && closed.v[k].key->due == INT64_MAX) {
            window_keys_remove(&t->states[s].keys, closed.v[k].key);
        }
    }
    free(closed.v);
    t->states[s].done = watermark;
    return ok;
}
