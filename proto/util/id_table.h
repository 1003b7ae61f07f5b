/* id_table.h: a hash table from 64-bit ids to non-NULL pointers, which the caller owns.
 *
 * A key of up to 64 bits is its own id: use id_table_put(), _get() and _take(). The id of a longer
 * key is its hash, which entries may share: use id_table_add(), ID_TABLE_FIND() and _remove().
 *
 * To iterate, visit the slots whose value is not NULL. Their order depends only on the ids and the
 * order of the calls. After removing a slot's entry, visit the same slot again. */
#ifndef SLUICE_UTIL_ID_TABLE_H
#define SLUICE_UTIL_ID_TABLE_H

#include <stdlib.h>

#include "proto/base.h"

/* All zero bytes are an empty table. It uses linear probing, and is at most half full. */
struct id_table {
    struct id_slot {
        uint64_t id;
        void *value;
    } * slots;
    size_t cap, n; /* numbers of slots (a power of two, or 0) and of entries */
};

/* Returns the slot at which the search for an id starts. */
static inline size_t id_table_home(const struct id_table *t, uint64_t id)
{
    return (size_t)((id * 0x9e3779b97f4a7c15u) >> 20) & (t->cap - 1);
}

/* Returns the newest value with the id for which the expression `is_match` is true, or NULL. The
 * macro declares `type *e` for the expression. */
#define ID_TABLE_FIND(table, wanted_id, type, e, is_match) \
    __extension__({ \
        const struct id_table *table_ = (table); \
        void *found_ = NULL; \
        if (table_->n > 0) { \
            const uint64_t id_ = (wanted_id); \
            for (size_t at_ = id_table_home(table_, id_); \
                 (found_ = table_->slots[at_].value) != NULL; \
                 at_ = (at_ + 1) & (table_->cap - 1)) { \
                __typeof__(type) *(e) = found_; \
                if (table_->slots[at_].id == id_ && (is_match)) { \
                    break; \
                } \
            } \
        } \
        (__typeof__(type) *)found_; \
    })

/* Returns the newest value with the id, or NULL. */
static inline void *id_table_get(const struct id_table *t, uint64_t id)
{
    return ID_TABLE_FIND(t, id, void, value, value != NULL);
}

/* Makes space for n entries in all. Returns false if out of memory. Without this call, the table
 * grows with xcalloc(). */
bool id_table_reserve(struct id_table *t, size_t n);
/* Adds an entry, even if others have the same id. */
void id_table_add(struct id_table *t, uint64_t id, void *value);
/* Replaces the newest value with the id, or adds an entry. */
void id_table_put(struct id_table *t, uint64_t id, void *value);
/* Removes an entry, which must be in the table. */
void id_table_remove(struct id_table *t, uint64_t id, const void *value);
/* Removes the newest entry with the id. Returns its value, or NULL if there is none. */
void *id_table_take(struct id_table *t, uint64_t id);
/* Removes all entries, and keeps the memory. */
void id_table_clear(struct id_table *t);
/* Frees the memory, and leaves an empty table. */
void id_table_deinit(struct id_table *t);

#endif
