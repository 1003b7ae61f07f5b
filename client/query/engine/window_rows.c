/* window_rows.c: see window_rows.h. */
#include "client/query/engine/window_rows.h"

#include "proto/util/array.h"
#include "proto/util/hash_bytes.h"
#include "proto/util/lower_bound.h"

/* ---- sorting ---- */

struct sort_entry {
    int64_t time;
    row_order order;
    const uint8_t *row;
};

static int compare_entries(const void *a, const void *b)
{
    const struct sort_entry *x = a, *y = b;
    if (x->time != y->time) {
        return x->time < y->time ? -1 : 1;
    }
    if (x->order != y->order) {
        return x->order < y->order ? -1 : 1;
    }
    return memcmp(x->row, y->row, min_u64(block_row_size(x->row), block_row_size(y->row)));
}

void window_rows_sort(struct out_buffer *rows, bool has_order)
{
    struct out_buffer list = {0}, sorted = {0};
    for (size_t at = 0; at < rows->len; at += block_row_size(rows->data + at)) {
        const uint8_t *row = rows->data + at;
        const struct sort_entry entry = {
            .time = block_row_time(row),
            .order = has_order ? window_row_order(row + block_row_size(row)) : 0,
            .row = row};
        out_append(&list, &entry, sizeof entry);
    }
    struct sort_entry *entries = (struct sort_entry *)(void *)list.data;
    size_t n = list.len / sizeof *entries;
    if (n > 1) {
        qsort(entries, n, sizeof *entries, compare_entries);
        out_reserve(&sorted, rows->len);
        for (size_t i = 0; i < n; i++) {
            out_append(&sorted, entries[i].row, block_row_size(entries[i].row));
        }
        out_free(rows);
        *rows = sorted;
    }
    out_free(&list);
}

/* ---- by time ---- */

int64_t time_floor(int64_t time, int64_t width)
{
    int64_t remainder = time % width;
    return time - (remainder < 0 ? remainder + width : remainder);
}

void panes_init(struct panes *p, int64_t width)
{
    *p = (struct panes){.width = width};
}

void panes_deinit(struct panes *p)
{
    for (size_t i = 0; i < p->n; i++) {
        out_free(&p->v[i].rows);
    }
    free(p->v);
}

struct pane *panes_at(struct panes *p, int64_t time)
{
    int64_t start = time_floor(time, p->width);
    size_t i = p->n; /* the number of panes that start at or before `start` */
    if (i > 0 && p->v[i - 1].start > start) {
        i = LOWER_BOUND(k, p->n, p->v[k].start <= start);
    }
    if (i > 0 && p->v[i - 1].start == start) {
        return &p->v[i - 1];
    }
    ARRAY_GROW(p->v, p->n, p->cap, 4);
    memmove(&p->v[i + 1], &p->v[i], (p->n - i) * sizeof *p->v);
    p->n++;
    p->v[i] = (struct pane){.start = start};
    return &p->v[i];
}

size_t panes_drop(struct panes *p, int64_t until)
{
    size_t n = 0, bytes = 0;
    while (n < p->n && p->v[n].start + p->width <= until) {
        bytes += p->v[n].rows.len;
        out_free(&p->v[n++].rows);
    }
    if (n > 0) {
        memmove(p->v, p->v + n, (p->n - n) * sizeof *p->v);
        p->n -= n;
    }
    return bytes;
}

size_t panes_take(struct panes *p, int64_t until, struct out_buffer *out)
{
    size_t before = out->len;
    for (size_t i = 0; i < p->n && p->v[i].start < until; i++) {
        struct out_buffer *rows = &p->v[i].rows;
        size_t left = 0;
        for (size_t at = 0, size; at < rows->len; at += size) {
            size = block_row_size(rows->data + at);
            if (block_row_time(rows->data + at) < until) {
                out_append(out, rows->data + at, size);
            } else {
                memmove(rows->data + left, rows->data + at, size);
                left += size;
            }
        }
        rows->len = left;
    }
    panes_drop(p, until);
    return out->len - before;
}

/* ---- by key ---- */

static void free_key(struct window_keys *k, struct window_key *key)
{
    for (size_t i = 0; i < k->n_feeds; i++) {
        out_free(&key->rows[i]);
    }
    free(key->rows);
    free(key->key);
    free(key);
}

void window_keys_init(struct window_keys *k, size_t n_feeds)
{
    *k = (struct window_keys){.n_feeds = n_feeds};
}

void window_keys_deinit(struct window_keys *k)
{
    for (size_t i = 0; i < k->n; i++) {
        free_key(k, k->heap[i]);
    }
    free(k->heap);
    id_table_deinit(&k->table);
}

/* Keys with the same due time are ordered by their bytes, so that the order does not depend on the
 * order of insertion. */
static bool is_due_earlier(const struct window_key *a, const struct window_key *b)
{
    if (a->due != b->due) {
        return a->due < b->due;
    }
    uint32_t n = a->key_len < b->key_len ? a->key_len : b->key_len;
    int order = memcmp(a->key, b->key, n);
    return order != 0 ? order < 0 : a->key_len < b->key_len;
}

static void set_heap_slot(struct window_keys *k, size_t slot, struct window_key *key)
{
    k->heap[slot] = key;
    key->slot = slot;
}

static void restore_heap(struct window_keys *k, struct window_key *key)
{
    size_t i = key->slot;
    while (i > 0 && is_due_earlier(key, k->heap[(i - 1) / 2])) {
        set_heap_slot(k, i, k->heap[(i - 1) / 2]);
        i = (i - 1) / 2;
    }
    for (size_t child; (child = 2 * i + 1) < k->n; i = child) {
        child += child + 1 < k->n && is_due_earlier(k->heap[child + 1], k->heap[child]);
        if (!is_due_earlier(k->heap[child], key)) {
            break;
        }
        set_heap_slot(k, i, k->heap[child]);
    }
    set_heap_slot(k, i, key);
}

struct window_key *window_keys_at(struct window_keys *k, const char *key, uint32_t key_len)
{
    uint64_t hash = hash_bytes(key, key_len);
    struct window_key *found =
        ID_TABLE_FIND(&k->table, hash, struct window_key, x,
                      x->key_len == key_len && memcmp(x->key, key, key_len) == 0);
    if (found != NULL) {
        return found;
    }
    ARRAY_GROW(k->heap, k->n, k->cap, 64);
    struct window_key *added = xcalloc(1, sizeof *added);
    *added = (struct window_key){.key = xmalloc(key_len + 1),
                                 .key_len = key_len,
                                 .rows = xcalloc(k->n_feeds, sizeof *added->rows),
                                 .first = INT64_MAX,
                                 .due = INT64_MAX,
                                 .covered = BLOCK_NEVER,
                                 .slot = k->n};
    memcpy(added->key, key, key_len);
    id_table_add(&k->table, hash, added);
    k->n++;
    restore_heap(k, added);
    return added;
}

void window_keys_set_due(struct window_keys *k, struct window_key *key, int64_t due)
{
    key->due = due;
    restore_heap(k, key);
}

struct window_key *window_keys_first(const struct window_keys *k)
{
    return k->n > 0 ? k->heap[0] : NULL;
}

void window_keys_remove(struct window_keys *k, struct window_key *key)
{
    id_table_remove(&k->table, hash_bytes(key->key, key->key_len), key);
    size_t slot = key->slot;
    struct window_key *last = k->heap[--k->n];
    if (last != key) {
        set_heap_slot(k, slot, last);
        restore_heap(k, last);
    }
    free_key(k, key);
}
