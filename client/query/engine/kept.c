/* kept.c: see kept.h. */
#include "client/query/engine/kept.h"

#include "proto/crc32c.h"

/* ---- by time ---- */

int64_t kept_floor(int64_t time, int64_t width)
{
    int64_t rest = time % width;
    return time - (rest < 0 ? rest + width : rest);
}

void kept_panes_init(struct kept_panes *p, int64_t width)
{
    *p = (struct kept_panes){.width = width};
}

void kept_panes_deinit(struct kept_panes *p)
{
    for (size_t i = 0; i < p->n; i++) {
        out_free(&p->v[i].rows);
    }
    free(p->v);
}

struct kept_pane *kept_panes_at(struct kept_panes *p, int64_t time)
{
    int64_t start = kept_floor(time, p->width);
    size_t i = p->n;
    while (i > 0 && p->v[i - 1].start > start) { /* mostly the last one */
        i--;
    }
    if (i > 0 && p->v[i - 1].start == start) {
        return &p->v[i - 1];
    }
    if (p->n == p->cap) {
        p->cap = p->cap * 2 + 4;
        p->v = xrealloc(p->v, p->cap * sizeof *p->v);
    }
    memmove(&p->v[i + 1], &p->v[i], (p->n - i) * sizeof *p->v);
    p->n++;
    p->v[i] = (struct kept_pane){.start = start};
    return &p->v[i];
}

void kept_row_add(struct out_buffer *rows, const struct block_row *r)
{
    size_t at = block_row_begin(rows, r->time, r->n, r->key, r->key_len);
    out_append(rows, r->cells, r->cells_len);
    block_row_end(rows, at);
}

size_t kept_panes_drop(struct kept_panes *p, int64_t until)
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

/* ---- by key ---- */

static void free_key(struct kept_keys *k, struct kept_key *key)
{
    for (size_t i = 0; i < k->n_feeds; i++) {
        out_free(&key->rows[i]);
    }
    free(key->rows);
    free(key->key);
    free(key);
}

void kept_keys_init(struct kept_keys *k, size_t n_feeds)
{
    *k = (struct kept_keys){.n_feeds = n_feeds};
}

void kept_keys_deinit(struct kept_keys *k)
{
    for (size_t i = 0; i < k->n; i++) {
        free_key(k, k->heap[i]);
    }
    free(k->heap);
    free(k->table);
}

static void grow(struct kept_keys *k)
{
    free(k->table);
    k->cap = k->cap > 0 ? k->cap * 2 : 64;
    k->table = xcalloc(k->cap, sizeof(struct kept_key *));
    k->heap = xrealloc(k->heap, k->cap * sizeof(struct kept_key *));
    for (size_t i = 0; i < k->n; i++) {
        size_t at = k->heap[i]->hash & (k->cap - 1);
        while (k->table[at] != NULL) {
            at = (at + 1) & (k->cap - 1);
        }
        k->table[at] = k->heap[i];
    }
}

/* Keys that end at the same time come by their names, so that the order does not depend on how they got here. */
static bool before(const struct kept_key *a, const struct kept_key *b)
{
    if (a->due != b->due) {
        return a->due < b->due;
    }
    uint32_t n = a->key_len < b->key_len ? a->key_len : b->key_len;
    int order = memcmp(a->key, b->key, n);
    return order != 0 ? order < 0 : a->key_len < b->key_len;
}

static void place(struct kept_keys *k, size_t slot, struct kept_key *key)
{
    k->heap[slot] = key;
    key->slot = slot;
}

static void sift(struct kept_keys *k, struct kept_key *key)
{
    size_t i = key->slot;
    while (i > 0 && before(key, k->heap[(i - 1) / 2])) {
        place(k, i, k->heap[(i - 1) / 2]);
        i = (i - 1) / 2;
    }
    for (size_t child; (child = 2 * i + 1) < k->n; i = child) {
        child += child + 1 < k->n && before(k->heap[child + 1], k->heap[child]);
        if (!before(k->heap[child], key)) {
            break;
        }
        place(k, i, k->heap[child]);
    }
    place(k, i, key);
}

struct kept_key *kept_keys_at(struct kept_keys *k, const char *key, uint32_t key_len)
{
    if (k->n * 2 >= k->cap) {
        grow(k);
    }
    uint32_t hash = crc32c(0, key, key_len);
    size_t at = hash & (k->cap - 1);
    for (; k->table[at] != NULL; at = (at + 1) & (k->cap - 1)) {
        struct kept_key *there = k->table[at];
        if (there->hash == hash && there->key_len == key_len &&
            memcmp(there->key, key, key_len) == 0) {
            return there;
        }
    }
    struct kept_key *made = xcalloc(1, sizeof *made);
    *made = (struct kept_key){.key = xmalloc(key_len + 1),
                              .key_len = key_len,
                              .hash = hash,
                              .rows = xcalloc(k->n_feeds, sizeof *made->rows),
                              .first = INT64_MAX,
                              .due = INT64_MAX,
                              .slot = k->n};
    memcpy(made->key, key, key_len);
    k->table[at] = made;
    k->n++;
    sift(k, made);
    return made;
}

void kept_keys_due(struct kept_keys *k, struct kept_key *key, int64_t due)
{
    key->due = due;
    sift(k, key);
}

struct kept_key *kept_keys_first(const struct kept_keys *k)
{
    return k->n > 0 ? k->heap[0] : NULL;
}

/* The ones behind it in the table move up, so that they are found. */
static void leave_table(struct kept_keys *k, const struct kept_key *key)
{
    size_t mask = k->cap - 1, hole = key->hash & mask;
    while (k->table[hole] != key) {
        hole = (hole + 1) & mask;
    }
    for (size_t i = (hole + 1) & mask; k->table[i] != NULL; i = (i + 1) & mask) {
        size_t home = k->table[i]->hash & mask;
        if (((i - home) & mask) >= ((i - hole) & mask)) {
            k->table[hole] = k->table[i];
            hole = i;
        }
    }
    k->table[hole] = NULL;
}

void kept_keys_remove(struct kept_keys *k, struct kept_key *key)
{
    leave_table(k, key);
    size_t slot = key->slot;
    struct kept_key *last = k->heap[--k->n];
    if (last != key) {
        place(k, slot, last);
        sift(k, last);
    }
    free_key(k, key);
}
