/* key_table.c: see key_table.h. A slot has the tag of the hash and the entry's address / 8. */
#include "client/query/operators/key_table.h"

#include "proto/base.h"
#include "proto/util/hash_bytes.h"

static const uint64_t ADDRESS_MASK = (1ULL << SLOT_TAG_SHIFT) - 1;

struct key_probe key_probe_make(const uint8_t *bytes, size_t len)
{
    return (struct key_probe){bytes, len, hash_bytes(bytes, len)};
}

static struct keyed_entry *get_entry(uint64_t slot)
{
    return (struct keyed_entry *)(uintptr_t)((slot & ADDRESS_MASK) * 8);
}

static uint64_t make_slot(uint64_t hash, const struct keyed_entry *e)
{
    uint64_t address = (uintptr_t)e / 8;
    sluice_assert(address <= ADDRESS_MASK);
    return (hash & ~ADDRESS_MASK) | address;
}

static uint64_t hash_entry(const struct key_table *t, struct keyed_entry *e)
{
    return key_probe_make(key_table_get_key(t, e), e->key_len).hash;
}

static uint64_t hash_slot(const void *table, uint64_t slot)
{
    return hash_entry(table, get_entry(slot));
}

static size_t get_entry_size(const struct key_table *t, size_t key_len, size_t tail_len)
{
    sluice_assert(tail_len < 1U << 30);
    return sizeof(struct keyed_entry) + t->value_size + key_len + tail_len;
}

void key_table_deinit(struct key_table *t)
{
    struct slot_iterator it = {0};
    for (struct keyed_entry *e; (e = key_table_next(t, &it)) != NULL;) {
        key_table_free_detached(t, e);
    }
    slot_table_deinit(&t->slots, t->pool);
}

struct keyed_entry *key_table_find(const struct key_table *t, const struct key_probe *key)
{
    const struct slot_segment *g = slot_table_get_segment(&t->slots, key->hash);
    if (g == NULL) {
        return NULL;
    }
    for (size_t i = slot_segment_get_home(g, key->hash); g->slots[i] != 0;
         i = slot_segment_get_next(g, i)) {
        struct keyed_entry *e = get_entry(g->slots[i]);
        if ((g->slots[i] ^ key->hash) <= ADDRESS_MASK && e->key_len == key->len &&
            (key->len == 0 || memcmp(key_table_get_key(t, e), key->bytes, key->len) == 0)) {
            return e;
        }
    }
    return NULL;
}

struct keyed_entry *key_table_insert(struct key_table *t, const struct key_probe *key,
                                     size_t tail_len)
{
    struct keyed_entry *e = state_pool_alloc(t->pool, get_entry_size(t, key->len, tail_len));
    *e = (struct keyed_entry){.key_len = (uint32_t)key->len, .tail_len = (uint32_t)tail_len};
    memset(e->value, 0, t->value_size);
    if (key->len > 0) {
        memcpy(key_table_get_key(t, e), key->bytes, key->len);
    }
    slot_table_insert(&t->slots, t->pool, key->hash, make_slot(key->hash, e), hash_slot, t);
    return e;
}

struct keyed_entry *key_table_resize(struct key_table *t, struct keyed_entry *e, size_t tail_len)
{
    if (tail_len == e->tail_len) {
        return e;
    }
    uint64_t hash = hash_entry(t, e), *slot = slot_table_find(&t->slots, hash, make_slot(hash, e));
    sluice_assert(slot != NULL);
    e = state_pool_resize(t->pool, e, get_entry_size(t, e->key_len, e->tail_len),
                          get_entry_size(t, e->key_len, tail_len));
    e->tail_len = (uint32_t)tail_len;
    *slot = make_slot(hash, e);
    return e;
}

void key_table_detach(struct key_table *t, struct keyed_entry *e)
{
    uint64_t hash = hash_entry(t, e);
    slot_table_remove(&t->slots, t->pool, hash, make_slot(hash, e));
}

void key_table_free_detached(struct key_table *t, struct keyed_entry *e)
{
    state_pool_free(t->pool, e, get_entry_size(t, e->key_len, e->tail_len));
}

void key_table_remove(struct key_table *t, struct keyed_entry *e)
{
    key_table_detach(t, e);
    key_table_free_detached(t, e);
}

struct keyed_entry *key_table_next(const struct key_table *t, struct slot_iterator *it)
{
    return get_entry(slot_table_next(&t->slots, it));
}
