/* pack_columns.h: stores rows of fixed size field by field, as differences from similar earlier
 * rows. Fields that are constant or count up become runs of equal bytes, which compress well. */
#ifndef SLUICE_PACK_COLUMNS_H
#define SLUICE_PACK_COLUMNS_H

#include "proto/util/cursor.h"

/* A field of 1, 4 or 8 bytes is a little-endian number. A wider one is stored if it differs. */
struct pack_column {
    uint16_t pos, width;
    uint16_t follows; /* position of an earlier column that usually changes alike; 0: none */
    bool adjacent;    /* compare with the previous row instead of the similar one */
};

enum { PACK_ROW_MAX = 320 };

/* Byte 0 of each row is the distance back to its similar row, or 0 for a row of zeros. */
struct pack_rows {
    uint8_t *bytes;
    size_t n, size;
    const struct pack_column *columns;
    size_t n_columns;
};

void pack_columns_encode(const struct pack_rows *rows, struct out_buffer *out);
/* Fills the columns of rows->n rows. Errors are recorded in the cursor. */
void pack_columns_decode(const struct pack_rows *rows, struct cursor *c);

#endif
