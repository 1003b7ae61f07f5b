/* value_set.c: see value_set.h. Uncounted values of at most 8 bytes are stored in the slots
 * themselves. All others are the keys of a key table. */
#include "client/query/operators/value_set.h"

#include "client/query/operators/key_table.h"
#include "proto/util/hash_bytes.h"

static bool is_narrow(const struct cell_type *t)
{
    return t->form == CELL_FIXED && t->width <= 8;
}

static bool is_inline(const struct value_set_type *t)
{
    return is_narrow(t->cell) && !t->counted;
}

/* Returns the bits of a narrow value. SQL has only one zero and one NaN. */
static inline uint64_t get_bits(const struct cell_type *t, const uint8_t *cell)
{
    uint64_t bits = 0;
    if (t->width == 8) {
        bits = get_u64(cell + 1);
    } else {
        memcpy(&bits, cell + 1, t->width);
    }
    if (t->id != DUCKDB_DOUBLE && t->id != DUCKDB_FLOAT) {
        return bits;
    }
    uint64_t infinity = t->width == 8 ? 0x7ff0000000000000 : 0x7f800000;
    uint64_t magnitude = bits & (t->width == 8 ? INT64_MAX : INT32_MAX);
    if (magnitude > infinity) {
        return infinity | infinity >> 1;
    }
    return magnitude == 0 ? 0 : bits;
}

static struct key_table get_table(const struct value_set *s, const struct value_set_type *t)
{
    return (struct key_table){s->slots, t->pool, t->counted ? sizeof(uint64_t) : 0};
}

/* The key is the cell without its first byte. The result may point to `bits`. */
static struct key_probe make_key(const struct cell_type *t, const uint8_t *cell, uint64_t *bits)
{
    if (is_narrow(t)) {
        *bits = get_bits(t, cell);
        return key_probe_make((const uint8_t *)bits, t->width);
    }
    return key_probe_make(cell + 1, (size_t)(cell_skip(t, cell) - cell) - 1);
}

static uint64_t hash_inline_slot(const void *user, uint64_t slot)
{
    (void)user;
    return slot;
}

static bool add_inline(struct value_set *s, struct state_pool *pool, uint64_t slot)
{
    if (slot == 0) {
        bool is_new = !s->has_zero;
        s->has_zero = true;
        return is_new;
    }
    if (slot_table_find(&s->slots, slot, slot) != NULL) {
        return false;
    }
    s->slots.sparse = true;
    slot_table_insert(&s->slots, pool, slot, slot, hash_inline_slot, NULL);
    return true;
}

void value_set_deinit(struct value_set *s, const struct value_set_type *t)
{
    struct key_table table = get_table(s, t);
    if (is_inline(t)) {
        slot_table_deinit(&table.slots, t->pool);
    } else {
        key_table_deinit(&table);
    }
    *s = (struct value_set){0};
}

/* Not inlined, so that its stack frame does not slow down the search for an inline value. */
__attribute__((noinline)) static bool add_key(struct value_set *s, const struct value_set_type *t,
                                              const uint8_t *cell, uint64_t count)
{
    uint64_t bits;
    struct key_table table = get_table(s, t);
    struct key_probe key = make_key(t->cell, cell, &bits);
    struct keyed_entry *e = key_table_find(&table, &key);
    bool is_new = e == NULL;
    if (is_new) {
        e = key_table_insert(&table, &key, 0);
        s->slots = table.slots;
    }
    if (t->counted) {
        e->value[0] += count;
    }
    return is_new;
}

void value_set_prefetch(const struct value_set *s, const struct value_set_type *t,
                        const uint8_t *cell)
{
    if (is_inline(t) && s->slots.count > 0) {
        uint64_t slot = hash_mix(get_bits(t->cell, cell));
        const struct slot_segment *g = slot_table_get_segment(&s->slots, slot);
        __builtin_prefetch(&g->slots[slot_segment_get_home(g, slot)]);
    }
}

bool value_set_add(struct value_set *s, const struct value_set_type *t, const uint8_t *cell,
                   uint64_t count)
{
    return is_inline(t) ? add_inline(s, t->pool, hash_mix(get_bits(t->cell, cell)))
                        : add_key(s, t, cell, count);
}

bool value_set_remove(struct value_set *s, const struct value_set_type *t, const uint8_t *cell)
{
    sluice_assert(t->counted);
    uint64_t bits;
    struct key_table table = get_table(s, t);
    struct key_probe key = make_key(t->cell, cell, &bits);
    struct keyed_entry *e = key_table_find(&table, &key);
    if (e == NULL || --e->value[0] > 0) {
        return false;
    }
    key_table_remove(&table, e);
    s->slots = table.slots;
    return true;
}

static void save_value(struct saved_state *w, const void *value, size_t len)
{
    out_u8(w->out, 1);
    state_write(w, value, len);
}

void value_set_save(const struct value_set *s, const struct value_set_type *t,
                    struct saved_state *w)
{
    struct slot_iterator it = {0};
    out_u64(w->out, (uint64_t)s->slots.count + s->has_zero);
    if (is_inline(t)) {
        uint64_t bits = 0;
        if (s->has_zero) {
            save_value(w, &bits, t->cell->width);
        }
        for (uint64_t slot; (slot = slot_table_next(&s->slots, &it)) != 0;) {
            bits = hash_unmix(slot);
            save_value(w, &bits, t->cell->width);
        }
        return;
    }
    struct key_table table = get_table(s, t);
    for (struct keyed_entry *e; (e = key_table_next(&table, &it)) != NULL;) {
        save_value(w, key_table_get_key(&table, e), e->key_len);
        state_write(w, e->value, table.value_size);
    }
}
