/* slot_table.h: a hash table of nonzero 64-bit slots, on which key tables and sets are built.
 *
 * The low bits of a hash select a segment (extendible hashing). A segment uses linear probing, and
 * is resized or split on its own, so growth causes neither a pause nor a peak of memory. The high
 * bits of a slot, its tag, must be hash bits: they give its position within the segment. */
#ifndef SLUICE_QUERY_SLOT_TABLE_H
#define SLUICE_QUERY_SLOT_TABLE_H

#include <stdbool.h>

#include "client/query/operators/state_pool.h"

enum { SLOT_TAG_SHIFT = 45 };

struct slot_segment {
    uint32_t capacity;
    uint32_t count : 27;
    uint32_t depth : 5; /* number of low hash bits that all slots share */
    uint64_t slots[];   /* 0 if empty; at least one is */
};

/* All zero bytes are an empty table. */
struct slot_table {
    union {
        struct slot_segment *only;       /* if depth is 0; may be NULL */
        struct slot_segment **directory; /* 2^depth elements */
    };
    uint64_t count : 56;
    uint64_t depth : 7;
    uint64_t sparse : 1; /* segments are 35 to 67 % full instead of 55 to 80 %, which is faster */
};

/* Returns the hash of a slot. */
typedef uint64_t slot_hash_fn(const void *user, uint64_t slot);

/* Returns NULL if the table has no segment yet. */
static inline struct slot_segment *slot_table_get_segment(const struct slot_table *t, uint64_t hash)
{
    return t->depth == 0 ? t->only : t->directory[hash & ((1ULL << t->depth) - 1)];
}

/* Returns the position at which the search for a slot, or for a hash with its tag, starts. */
static inline size_t slot_segment_get_home(const struct slot_segment *g, uint64_t slot)
{
    return (slot >> SLOT_TAG_SHIFT) * g->capacity >> (64 - SLOT_TAG_SHIFT);
}

static inline size_t slot_segment_get_next(const struct slot_segment *g, size_t i)
{
    return i + 1 < g->capacity ? i + 1 : 0;
}

/* Returns the address of a slot, or NULL if it is not in the table. */
static inline uint64_t *slot_table_find(const struct slot_table *t, uint64_t hash, uint64_t slot)
{
    struct slot_segment *g = slot_table_get_segment(t, hash);
    if (g == NULL) {
        return NULL;
    }
    size_t i = slot_segment_get_home(g, slot);
    while (g->slots[i] != 0 && g->slots[i] != slot) {
        i = slot_segment_get_next(g, i);
    }
    return g->slots[i] != 0 ? &g->slots[i] : NULL;
}

void slot_table_deinit(struct slot_table *t, struct state_pool *pool);
/* Adds a slot that is not in the table. */
void slot_table_insert(struct slot_table *t, struct state_pool *pool, uint64_t hash, uint64_t slot,
                       slot_hash_fn *get_hash, const void *user);
/* Removes a slot that is in the table. */
void slot_table_remove(struct slot_table *t, struct state_pool *pool, uint64_t hash, uint64_t slot);

/* All zero bytes are the start. An iteration during which the table changes is safe, but may miss
 * or repeat slots. */
struct slot_iterator {
    size_t segment, step;
};
/* Returns the next slot, or 0 at the end. */
uint64_t slot_table_next(const struct slot_table *t, struct slot_iterator *it);

#endif
