/* window_rows.h: the rows that a partition stores for its windows, in the format of block.h. No
 * I/O; the same calls give the same order. */
#ifndef SLUICE_QUERY_WINDOW_ROWS_H
#define SLUICE_QUERY_WINDOW_ROWS_H

#include "client/query/engine/block.h"
#include "client/query/operators/row_order.h"
#include "proto/util/id_table.h"

#define WINDOW_TIME_MAX (INT64_C(1) << 60) /* limit of a row's time, before and after the epoch */
#define WINDOW_ROW_REMOVED INT64_MAX       /* the time of a row that made its statement fail */

/* Returns `time`, rounded down to a multiple of `width`. */
int64_t time_floor(int64_t time, int64_t width);

/* Returns the order of the row that ends at `end`, which must have an order cell. */
static inline row_order window_row_order(const uint8_t *end)
{
    row_order order;
    memcpy(&order, end - sizeof order, sizeof order);
    return order;
}
/* Sorts rows by time, then by their order cell if they have one, then by their bytes. */
void window_rows_sort(struct out_buffer *rows, bool has_order);

/* The rows with times in [start, start + width), in the order of their arrival. */
struct pane {
    int64_t start;
    struct out_buffer rows;
    uint64_t n;      /* number of rows */
    uint64_t merged; /* number of rows after the last merge of partial aggregates */
};
struct panes {
    int64_t width;
    struct pane *v; /* ordered by start */
    size_t n, cap;
};
void panes_init(struct panes *p, int64_t width);
void panes_deinit(struct panes *p);
/* Finds or adds the pane for a time. */
struct pane *panes_at(struct panes *p, int64_t time);
/* Drops the panes that end at or before `until`. Returns the bytes of their rows. */
size_t panes_drop(struct panes *p, int64_t until);
/* Moves the rows with a time before `until` to `out`. Returns their bytes. */
size_t panes_take(struct panes *p, int64_t until, struct out_buffer *out);

/* The rows of one key, for windows that each key has separately. */
struct window_key {
    char *key;
    uint32_t key_len;
    struct out_buffer *rows; /* one buffer per feed */
    int64_t first;           /* time of the earliest row */
    int64_t due;             /* no window of the key ends earlier */
    int64_t covered;         /* the first session is known to last until this time; not saved */
    size_t slot;             /* index in the heap */
};
struct window_keys {
    size_t n_feeds;
    struct id_table table;
    size_t n, cap;            /* of the heap */
    struct window_key **heap; /* ordered by due time, then by key */
};
void window_keys_init(struct window_keys *k, size_t n_feeds);
void window_keys_deinit(struct window_keys *k);
/* Finds or adds a key. */
struct window_key *window_keys_at(struct window_keys *k, const char *key, uint32_t key_len);
void window_keys_set_due(struct window_keys *k, struct window_key *key, int64_t due);
/* Returns the key that is due first, or NULL if there is none. */
struct window_key *window_keys_first(const struct window_keys *k);
void window_keys_remove(struct window_keys *k, struct window_key *key);

#endif
