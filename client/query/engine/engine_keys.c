/* engine_keys.c: SESSION and STAGGER: each key has windows of its own. Where they begin and end is known when they close. */
#include "client/query/engine/engine_impl.h"

#define GONE INT64_MIN

struct key_window {
    struct kept_key *key;
    int64_t start, end;
};
struct key_windows {
    struct key_window *v;
    size_t n, cap;
};

static int by_number(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return x < y ? -1 : x > y;
}

static int64_t *times_of(const struct kept_key *key, size_t n_feeds, size_t *n)
{
    struct out_buffer all = {0};
    for (size_t f = 0; f < n_feeds; f++) {
        struct cursor c = {.p = key->rows[f].data, .left = key->rows[f].len};
        for (struct block_row r; block_take_row(&c, &r);) {
            if (r.time != KEPT_GONE) {
                out_i64(&all, r.time);
            }
        }
    }
    *n = all.len / sizeof(int64_t);
    int64_t *times = (int64_t *)(void *)all.data;
    if (*n > 0) {
        qsort(times, *n, sizeof *times, by_number);
    }
    return times;
}

/* Adds those that have ended by `mark`. Returns when the next one can end; INT64_MAX: no row is left. */
static int64_t ended(const struct engine_statement *s, struct kept_key *key, int64_t mark,
                     struct key_windows *out)
{
    size_t n, i = 0;
    int64_t *times = times_of(key, s->is->n_feeds, &n), size = s->is->size_us, next = INT64_MAX;
    while (i < n) {
        int64_t start = times[i], end = start + size;
        for (i++; i < n && times[i] < end; i++) {
            end = s->is->window == PLAN_SESSION ? times[i] + size : end;
        }
        if (end > mark) {
            next = end;
            break;
        }
        if (out->n == out->cap) {
            out->cap = out->cap * 2 + 16;
            out->v = xrealloc(out->v, out->cap * sizeof *out->v);
        }
        out->v[out->n++] = (struct key_window){key, start, end};
    }
    free(times);
    return next;
}

static int in_order(const void *a, const void *b)
{
    const struct key_window *x = a, *y = b;
    if (x->end != y->end) {
        return x->end < y->end ? -1 : 1;
    }
    uint32_t n = x->key->key_len < y->key->key_len ? x->key->key_len : y->key->key_len;
    int order = memcmp(x->key->key, y->key->key, n);
    return order != 0 ? order : (int)x->key->key_len - (int)y->key->key_len;
}

/* Rows of windows that are closed go. */
static void forget(struct engine_task *t, struct kept_key *key, size_t n_feeds, int64_t until)
{
    key->first = INT64_MAX;
    for (size_t f = 0; f < n_feeds; f++) {
        struct out_buffer left = {0}, *rows = &key->rows[f];
        struct cursor c = {.p = rows->data, .left = rows->len};
        for (struct block_row r; block_take_row(&c, &r);) {
            if (r.time >= until && r.time != KEPT_GONE) {
                kept_row_add(&left, &r);
                key->first = r.time < key->first ? r.time : key->first;
            }
        }
        windows_count(t, (int64_t)left.len - (int64_t)rows->len);
        out_free(rows);
        *rows = left;
    }
}

bool windows_run_keys(struct engine_task *t, unsigned i, int64_t mark)
{
    const struct engine_statement *s = &t->engine->statements[i];
    struct engine_windows *w = &t->windows[i];
    struct spans spans[PLAN_FEEDS_MAX] = {{0}};
    struct key_windows closed = {0};
    struct kept_key *key;
    while ((key = kept_keys_first(&w->keys)) != NULL && key->due <= mark) {
        kept_keys_due(&w->keys, key, ended(s, key, mark, &closed));
    }
    if (closed.n > 0) {
        qsort(closed.v, closed.n, sizeof *closed.v, in_order);
    }
    for (size_t k = 0; k < closed.n; k++) {
        const struct key_window *x = &closed.v[k];
        const struct row_span span = {
            .from = x->start, .until = x->end, .window_start = x->start, .window_end = x->end};
        for (size_t f = 0; f < s->is->n_feeds; f++) {
            windows_span(&spans[f], &x->key->rows[f], &span);
        }
    }
    bool ok = closed.n == 0 || windows_run(t, i, spans);
    for (size_t k = 0; k < closed.n; k++) {
        forget(t, closed.v[k].key, s->is->n_feeds, closed.v[k].end);
    }
    size_t n_gone = 0; /* a key may have had several windows */
    for (size_t k = 0; k < closed.n; k++) {
        key = closed.v[k].key;
        if (key->due == INT64_MAX && key->first != GONE) {
            key->first = GONE;
            closed.v[n_gone++].key = key;
        }
    }
    for (size_t k = 0; k < n_gone; k++) {
        kept_keys_remove(&w->keys, closed.v[k].key);
    }
    free(closed.v);
    w->done = mark;
    return ok;
}
