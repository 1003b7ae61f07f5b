/* join_side.h: the stored rows of one input of a join, by key.
 *
 * A stored row is a header, with only the fields that the join needs, and then its cells:
 *
 *   i64 time, or a whole stamp       `stamp_size` bytes
 *   u64 number of matches            if `counted`
 *
 * The rows of a key are in arrival order. For an updating input they are first sorted by their
 * cells, so that a retraction finds its row in O(log n), and in an interval join by event time. */
#ifndef SLUICE_QUERY_JOIN_SIDE_H
#define SLUICE_QUERY_JOIN_SIDE_H

#include "client/query/operators/key_table.h"
#include "client/query/operators/row_tree.h"
#include "client/query/operators/state_codec.h"

struct join_side {
    struct key_table *table;
    const struct cell_type *columns;
    size_t n_columns;
    bool updating, counted, by_event_time;
    /* Rows never move, and a removed row stays valid until `retired` is freed. */
    bool stable;
    size_t stamp_size, header_size;
    int64_t lifetime_us;
    struct row_node *retired;
};

struct stored_row {
    uint8_t *header; /* NULL for a row that is not stored */
    size_t len;      /* of the cells */
};

/* Returns 0 if the entry is NULL. */
size_t join_side_count(const struct join_side *side, struct keyed_entry *e);
/* The position must be less than the count. */
struct stored_row join_side_get(const struct join_side *side, struct keyed_entry *e,
                                size_t position);
/* Stores a row whose header starts with a copy of `stamp` and is otherwise zero. *e is the key's
 * entry or NULL, and is updated. */
struct stored_row join_side_insert(struct join_side *side, struct keyed_entry **e,
                                   const struct key_probe *key, const uint8_t *stamp,
                                   const uint8_t *cells, size_t len);
/* Returns the position of the oldest row with these cells that has not expired, or SIZE_MAX. */
size_t join_side_find(const struct join_side *side, struct keyed_entry *e, const uint8_t *cells,
                      size_t len, int64_t now);
/* If by_event_time: returns the position of the first row at or after an event time. */
size_t join_side_find_time(const struct join_side *side, struct keyed_entry *e, int64_t time);
/* Removes a row. Returns the entry, or NULL if it was removed with its last row. */
struct keyed_entry *join_side_remove(struct join_side *side, struct keyed_entry *e,
                                     size_t position);
/* Removes the expired rows. Returns like join_side_remove(). */
struct keyed_entry *join_side_expire(struct join_side *side, struct keyed_entry *e, int64_t now);
/* Frees what an entry points to. */
void join_side_release(const struct join_side *side, struct keyed_entry *e);
void join_side_save(const struct join_side *side, struct keyed_entry *e, struct saved_state *w);
/* Loads the rows of a new entry. */
void join_side_load(struct join_side *side, struct keyed_entry *e, struct cursor *c);

#endif
