/* cell_numbers.h: converts the cells of signed integers and decimals to DOUBLE. */
#ifndef SLUICE_QUERY_CELL_NUMBERS_H
#define SLUICE_QUERY_CELL_NUMBERS_H

#include "client/query/db/cells.h"

/* Returns the value of a cell that is not NULL. Uses only the type's width and scale. */
static inline double cell_get_exact_number(const struct cell_type *t, const uint8_t *cell)
{
    __extension__ __int128 value = cell[t->width] < 128 ? 0 : -1;
    double divisor = 1;
    memcpy(&value, cell + 1, t->width);
    for (unsigned i = 0; i < t->scale; i++) {
        divisor *= 10;
    }
    return (double)value / divisor;
}

static inline void cell_put_as_double(const struct cell_type *t, const uint8_t *cell,
                                      struct out_buffer *out)
{
    out_u8(out, *cell);
    if (*cell != 0) {
        double value = cell_get_exact_number(t, cell);
        out_append(out, &value, sizeof value);
    }
}

#endif
