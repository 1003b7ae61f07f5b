/* bounds.h: a result that is kept in memory, and cut off at a row's end where it has enough rows or bytes. */
#ifndef SLUICE_QUERY_BOUNDS_H
#define SLUICE_QUERY_BOUNDS_H

#include "client/query/shell/output.h"

struct bounds {
    uint64_t rows_max, bytes_max; /* set by the caller */
    uint64_t rows, bytes;         /* what there is, in whole rows */
    enum bounds_cut { BOUNDS_WHOLE, BOUNDS_ROWS, BOUNDS_BYTES } cut;
    struct output *output;
    struct rows_sink to;
};

/* The sink of `o`, within the bounds. Counts from nothing again. */
struct rows_sink bounds_sink(struct bounds *b, struct output *o);
/* After output_close(): how much of what was written there belongs to the answer. */
size_t bounds_end(struct bounds *b, enum output_format format, const char *text, size_t n);

#endif
