/* kept.h: the rows that a partition keeps for its windows, as bytes of block.h. Pure; the same calls give the same order. */
#ifndef SLUICE_QUERY_KEPT_H
#define SLUICE_QUERY_KEPT_H

#include "client/query/engine/block.h"

#define KEPT_TIME_MAX (INT64_C(1) << 60) /* of any row, before and behind 1970 */

#define KEPT_GONE INT64_MAX /* the time of a row that was left out since */

/* Rows by time, in the order of their arrival within each pane [start, start + width). */
struct kept_pane {
    int64_t start;
    struct out_buffer rows;
    uint64_t n;      /* rows */
    uint64_t merged; /* rows that were left when they were last merged */
};
struct kept_panes {
    int64_t width;
    struct kept_pane *v; /* by start */
    size_t n, cap;
};
void kept_panes_init(struct kept_panes *p, int64_t width);
void kept_panes_deinit(struct kept_panes *p);
struct kept_pane *kept_panes_at(struct kept_panes *p, int64_t time);
/* Appends a row, which block_take_row() gave. */
void kept_row_add(struct out_buffer *rows, const struct block_row *r);
/* Drops panes that end by then. Returns the bytes that they had. */
size_t kept_panes_drop(struct kept_panes *p, int64_t until);
/* Rounded down to a multiple of width. */
int64_t kept_floor(int64_t time, int64_t width);

/* Rows by key, for windows that each key has for itself. */
struct kept_key {
    char *key;
    uint32_t key_len, hash;
    struct out_buffer *rows; /* of each feed */
    int64_t first;           /* the earliest row */
    int64_t due;             /* no window of it ends earlier */
    size_t slot;             /* in the heap */
};
struct kept_keys {
    size_t n_feeds;
    struct kept_key **table; /* open addressing */
    size_t n, cap;           /* cap: a power of two, or 0 */
    struct kept_key **heap;  /* by due, then key */
};
void kept_keys_init(struct kept_keys *k, size_t n_feeds);
void kept_keys_deinit(struct kept_keys *k);
/* Finds or makes it. */
struct kept_key *kept_keys_at(struct kept_keys *k, const char *key, uint32_t key_len);
/* After a change of `due`. */
void kept_keys_due(struct kept_keys *k, struct kept_key *key, int64_t due);
/* The key whose window may end first; NULL: there is none. */
struct kept_key *kept_keys_first(const struct kept_keys *k);
void kept_keys_remove(struct kept_keys *k, struct kept_key *key);

#endif
