/* items.c: see items.h. Items are kept in a sorted array: there are at most a few tens of
 * thousands, and reads far outnumber new keys. */
#include "server/shard/items.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/array.h"
#include "proto/util/lower_bound.h"
#include "proto/util/str.h"

enum { WRITE_HEADER = 16, ITEM_HEADER = 14, ITEMS_HEADER = 12, SEALED = 0x8000 };

struct item_entry {
    uint64_t version;
    uint32_t key_len, value_len;
    bool sealed;
    uint8_t bytes[]; /* the key, followed by the value */
};

struct items {
    struct item_entry **at;
    size_t n, cap;
    uint64_t bytes, version;
};

struct items *items_new(void)
{
    return xcalloc(1, sizeof(struct items));
}

void items_skip_versions(struct items *it, uint64_t n, uint64_t floor)
{
    it->version = max_u64(it->version + n, floor);
}

void items_free(struct items *it)
{
    for (size_t i = 0; it != NULL && i < it->n; i++) {
        free(it->at[i]);
    }
    if (it != NULL) {
        free(it->at);
    }
    free(it);
}

size_t items_count(const struct items *it)
{
    return it->n;
}
uint64_t items_bytes(const struct items *it)
{
    return it->bytes;
}

/* Returns the index of the first key that is not less than `key`. */
static size_t lower_bound(const struct items *it, const void *key, size_t key_len)
{
    return LOWER_BOUND(i, it->n,
                       str_compare_bytes(it->at[i]->bytes, it->at[i]->key_len, key, key_len) < 0);
}

static struct item_entry *find_entry(const struct items *it, const void *key, size_t key_len,
                                     size_t *index)
{
    size_t i = lower_bound(it, key, key_len);
    *index = i;
    bool found =
        i < it->n && str_compare_bytes(it->at[i]->bytes, it->at[i]->key_len, key, key_len) == 0;
    return found ? it->at[i] : NULL;
}

static void entry_to_item(const struct item_entry *e, struct item *out)
{
    *out = (struct item){.key = e->bytes,
                         .key_len = e->key_len,
                         .value = e->bytes + e->key_len,
                         .value_len = e->value_len,
                         .version = e->version,
                         .sealed = e->sealed};
}

bool items_get(const struct items *it, const void *key, size_t key_len, struct item *out)
{
    size_t index;
    const struct item_entry *e = find_entry(it, key, key_len, &index);
    *out = (struct item){.key = key, .key_len = (uint32_t)key_len};
    if (e != NULL) {
        entry_to_item(e, out);
    }
    return e != NULL;
}

bool items_next(const struct items *it, const void *prefix, size_t prefix_len, const void *after,
                size_t after_len, struct item *out)
{
    size_t i = lower_bound(it, prefix, prefix_len);
    if (after_len > 0 && str_compare_bytes(after, after_len, prefix, prefix_len) >= 0) {
        bool found = find_entry(it, after, after_len, &i) != NULL;
        i += found;
    }
    if (i == it->n || it->at[i]->key_len < prefix_len ||
        (prefix_len > 0 && memcmp(it->at[i]->bytes, prefix, prefix_len) != 0)) {
        return false;
    }
    entry_to_item(it->at[i], out);
    return true;
}

/* ---- writes ---- */

static int by_key(const void *a, const void *b)
{
    const struct item_write *x = a, *y = b;
    return str_compare_bytes(x->key, x->key_len, y->key, y->key_len);
}

int items_writes_check(struct item_write *w, size_t n, const char **err)
{
    *err = n == 0                 ? "nothing to write"
           : n > ITEMS_WRITES_MAX ? "at most 1000 items can be written at once"
                                  : NULL;
    for (size_t i = 0; i < n && *err == NULL; i++) {
        if (w[i].key_len == 0 || w[i].key_len > ITEM_KEY_MAX) {
            *err = "an item's key must have 1 to 2048 bytes";
        } else if (w[i].value_len > ITEM_VALUE_MAX) {
            *err = "an item's value is limited to 400 KiB";
        } else if (w[i].op != ITEM_PUT && w[i].value_len > 0) {
            *err = "a value is allowed only when putting an item";
        }
    }
    if (*err != NULL) {
        return SLUICE_E_INVALID;
    }
    qsort(w, n, sizeof *w, by_key);
    for (size_t i = 1; i < n; i++) {
        if (by_key(&w[i - 1], &w[i]) == 0) {
            *err = "an item can be written only once in a request";
            return SLUICE_E_INVALID;
        }
    }
    if (items_writes_size(w, n) > ITEMS_ENTRY_MAX) {
        *err = "at most 4 MiB can be written at once";
        return SLUICE_E_INVALID;
    }
    return 0;
}

size_t items_writes_size(const struct item_write *w, size_t n)
{
    size_t size = 4;
    for (size_t i = 0; i < n; i++) {
        size += WRITE_HEADER + w[i].key_len + w[i].value_len;
    }
    return size;
}

void items_writes_encode(const struct item_write *w, size_t n, uint8_t *out)
{
    put_u32(out, (uint32_t)n);
    out += 4;
    for (size_t i = 0; i < n; i++) {
        out[0] = (uint8_t)w[i].op;
        out[1] = w[i].sealed;
        put_u16(out + 2, (uint16_t)w[i].key_len);
        put_u32(out + 4, w[i].value_len);
        put_u64(out + 8, w[i].expected);
        memcpy(out + WRITE_HEADER, w[i].key, w[i].key_len);
        if (w[i].value_len > 0) {
            memcpy(out + WRITE_HEADER + w[i].key_len, w[i].value, w[i].value_len);
        }
        out += WRITE_HEADER + w[i].key_len + w[i].value_len;
    }
}

struct item_write_reader {
    const uint8_t *p;
    size_t left;
};

static struct item_write_reader writes_of(const uint8_t *data, size_t len)
{
    return (struct item_write_reader){data + 4, len - 4};
}

/* Decodes the next write. Returns false at the end, or if the rest is malformed. */
static bool next_write(struct item_write_reader *s, struct item_write *w)
{
    const uint8_t *p = s->p;
    if (s->left < WRITE_HEADER) {
        return false;
    }
    *w = (struct item_write){.op = (enum item_op)p[0],
                             .key_len = get_u16(p + 2),
                             .value_len = get_u32(p + 4),
                             .expected = get_u64(p + 8),
                             .sealed = p[1] == 1,
                             .key = p + WRITE_HEADER};
    w->value = p + WRITE_HEADER + w->key_len;
    size_t size = WRITE_HEADER + (size_t)w->key_len + w->value_len;
    if (size > s->left || w->op < ITEM_PUT || w->op > ITEM_CHECK || p[1] > 1 ||
        (w->sealed && w->op != ITEM_PUT) || w->key_len == 0 ||
        (w->op != ITEM_PUT && w->value_len > 0)) {
        return false;
    }
    s->p += size;
    s->left -= size;
    return true;
}

bool items_writes_ok(const uint8_t *data, size_t len)
{
    struct item_write w, last = {.key_len = 0};
    uint32_t n = 0;
    if (len < 4) {
        return false;
    }
    struct item_write_reader s = writes_of(data, len);
    while (next_write(&s, &w)) {
        if (last.key_len > 0 && by_key(&last, &w) >= 0) {
            return false;
        }
        last = w;
        n++;
    }
    return s.left == 0 && n > 0 && n == get_u32(data);
}

static uint64_t entry_cost(const struct item_entry *e)
{
    return e != NULL ? ITEM_COST + (uint64_t)e->key_len + e->value_len : 0;
}

void items_remove_prefix(struct items *it, const char *prefix)
{
    size_t len = strlen(prefix), kept = 0;
    for (size_t i = 0; i < it->n; i++) {
        struct item_entry *e = it->at[i];
        if (e->key_len >= len && memcmp(e->bytes, prefix, len) == 0) {
            it->bytes -= entry_cost(e);
            free(e);
        } else {
            it->at[kept++] = e;
        }
    }
    it->n = kept;
}

static struct item_entry *new_entry(const struct item_write *w, uint64_t version)
{
    struct item_entry *e = xmalloc(sizeof *e + w->key_len + w->value_len);
    *e = (struct item_entry){
        .version = version, .key_len = w->key_len, .value_len = w->value_len, .sealed = w->sealed};
    memcpy(e->bytes, w->key, w->key_len);
    memcpy(e->bytes + w->key_len, w->value, w->value_len);
    return e;
}

static void insert_entry(struct items *it, size_t index, struct item_entry *e)
{
    ARRAY_GROW(it->at, it->n, it->cap, 16);
    memmove(it->at + index + 1, it->at + index, (it->n - index) * sizeof(struct item_entry *));
    it->at[index] = e;
    it->n++;
    it->bytes += entry_cost(e);
}

static void apply_write(struct items *it, const struct item_write *w)
{
    size_t index;
    struct item_entry *old = find_entry(it, w->key, w->key_len, &index);
    it->version += w->op != ITEM_CHECK;
    if (w->op == ITEM_PUT && old != NULL) {
        it->at[index] = new_entry(w, it->version);
        it->bytes += entry_cost(it->at[index]) - entry_cost(old);
        free(old);
    } else if (w->op == ITEM_PUT) {
        insert_entry(it, index, new_entry(w, it->version));
    } else if (w->op == ITEM_REMOVE && old != NULL) {
        it->bytes -= entry_cost(old);
        it->n--;
        memmove(it->at + index, it->at + index + 1, (it->n - index) * sizeof(struct item_entry *));
        free(old);
    }
}

enum items_outcome items_apply(struct items *it, const uint8_t *data, size_t len,
                               uint64_t bytes_max)
{
    uint64_t added = 0, removed = 0;
    struct item_write w;
    size_t index;
    for (struct item_write_reader s = writes_of(data, len); next_write(&s, &w);) {
        const struct item_entry *old = find_entry(it, w.key, w.key_len, &index);
        if (w.expected != ITEM_ANY && w.expected != (old != NULL ? old->version : 0)) {
            return ITEMS_CONFLICT;
        }
        added += w.op == ITEM_PUT ? ITEM_COST + (uint64_t)w.key_len + w.value_len : 0;
        removed += w.op == ITEM_CHECK ? 0 : entry_cost(old);
    }
    if (added > removed && it->bytes + added - removed > bytes_max) {
        return ITEMS_FULL;
    }
    for (struct item_write_reader s = writes_of(data, len); next_write(&s, &w);) {
        apply_write(it, &w);
    }
    return ITEMS_DONE;
}

/* ---- snapshot ---- */

size_t items_encoded_size(const struct items *it)
{
    size_t size = ITEMS_HEADER;
    for (size_t i = 0; i < it->n; i++) {
        size += ITEM_HEADER + (size_t)it->at[i]->key_len + it->at[i]->value_len;
    }
    return size;
}

void items_encode(const struct items *it, uint8_t *out)
{
    put_u64(out, it->version);
    put_u32(out + 8, (uint32_t)it->n);
    out += ITEMS_HEADER;
    for (size_t i = 0; i < it->n; i++) {
        const struct item_entry *e = it->at[i];
        put_u16(out, (uint16_t)(e->key_len | (e->sealed ? SEALED : 0)));
        put_u32(out + 2, e->value_len);
        put_u64(out + 6, e->version);
        memcpy(out + ITEM_HEADER, e->bytes, (size_t)e->key_len + e->value_len);
        out += ITEM_HEADER + e->key_len + e->value_len;
    }
}

/* Decodes one snapshot item and appends it to the map. Returns its encoded length, or 0 if it is
 * malformed. */
static size_t decode_item(struct items *it, const uint8_t *data, size_t len)
{
    if (len < ITEM_HEADER) {
        return 0;
    }
    struct item_write w = {.key = data + ITEM_HEADER,
                           .key_len = get_u16(data) & (SEALED - 1u),
                           .value_len = get_u32(data + 2),
                           .sealed = (get_u16(data) & SEALED) != 0};
    uint64_t version = get_u64(data + 6);
    size_t size = ITEM_HEADER + (size_t)w.key_len + w.value_len;
    w.value = data + ITEM_HEADER + w.key_len;
    const struct item_entry *last = it->n > 0 ? it->at[it->n - 1] : NULL;
    if (size > len || w.key_len == 0 || version == 0 || version > it->version ||
        (last != NULL && str_compare_bytes(last->bytes, last->key_len, w.key, w.key_len) >= 0)) {
        return 0;
    }
    insert_entry(it, it->n, new_entry(&w, version));
    return size;
}

struct items *items_decode(const uint8_t *data, size_t len)
{
    if (len < ITEMS_HEADER) {
        return NULL;
    }
    struct items *it = items_new();
    it->version = get_u64(data);
    size_t at = ITEMS_HEADER;
    for (uint32_t i = get_u32(data + 8); i > 0; i--) {
        size_t size = decode_item(it, data + at, len - at);
        if (size == 0) {
            items_free(it);
            return NULL;
        }
        at += size;
    }
    if (at != len) {
        items_free(it);
        return NULL;
    }
    return it;
}
