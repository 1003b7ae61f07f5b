/* frame_cursor.h: one function of OPERATOR_FRAMES, whose frame can move to any row of a key.
 *
 * A cursor has the function's state for a range of the key's sorted rows. Moving it costs the rows
 * that enter or leave the range, or the size of the new range if that is less. */
#ifndef SLUICE_QUERY_FRAME_CURSOR_H
#define SLUICE_QUERY_FRAME_CURSOR_H

#include "client/query/operators/accumulator.h"
#include "client/query/operators/ranking.h"

/* The positions [begin, end) in a key's rows. */
struct row_range {
    size_t begin, end;
};

/* Returns the frame of the row at a position. It may be empty. */
struct row_range frame_find_rows(const struct operator_frame *frame, const struct ranking_order *o,
                                 struct row_node *rows, size_t position);
/* Returns a range with the rows whose frames may change if `row` is inserted at a position. It
 * includes that position, at least as its end. If the row is removed from there instead, one more
 * row may change. */
struct row_range frame_find_readers(const struct operator_frame *frame,
                                    const struct ranking_probe *row, struct row_node *rows,
                                    size_t position);

/* Describes a function for all keys. The state of a key is `size` bytes that start as zeros. */
struct frame_cursor {
    const struct operator_call *call;
    const struct ranking_order *order;
    struct accumulator accumulator; /* for counts of values and sums */
    size_t size;
    uint64_t n_steps; /* rows that have entered or left the range, for all keys */
};

void frame_cursor_init(struct frame_cursor *c, const struct operator_call *call,
                       const struct ranking_order *o);
void frame_cursor_release(const struct frame_cursor *c, void *state);
/* These two must be called for every row that is inserted at a position or removed from one. */
void frame_cursor_insert_row(struct frame_cursor *c, void *state, size_t position,
                             const struct row_node *node);
void frame_cursor_remove_row(struct frame_cursor *c, void *state, size_t position,
                             const struct row_node *node);
/* Moves to the frame of the row at a position. */
void frame_cursor_move(struct frame_cursor *c, void *state, struct row_node *rows, size_t position);
/* Appends the result as a cell. Returns false and fills `err` if a sum is out of range. */
bool frame_cursor_put_result(const struct frame_cursor *c, const void *state,
                             struct out_buffer *out, char err[ERR_MAX]);

#endif
