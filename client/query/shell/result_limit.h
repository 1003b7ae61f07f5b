/* result_limit.h: truncates an in-memory result at a row boundary once it reaches a row or byte
 * limit. */
#ifndef SLUICE_SHELL_RESULT_LIMIT_H
#define SLUICE_SHELL_RESULT_LIMIT_H

#include "client/query/shell/output.h"

struct result_limit {
    uint64_t rows_max, bytes_max; /* limits, set by the caller */
    uint64_t rows, bytes;         /* size of the complete rows accepted so far */
    enum result_truncation { RESULT_COMPLETE, RESULT_ROW_LIMIT, RESULT_BYTE_LIMIT } cut;
    struct result_writer *output;
    struct rows_sink to;
};

/* Returns a sink that passes rows to o until a limit is reached. Resets the counts. */
struct rows_sink result_limit_sink(struct result_limit *b, struct result_writer *o);
/* Returns how many of the n output bytes at `text` are within the limits. Call it after
 * output_close(). */
size_t result_limit_length(struct result_limit *b, enum output_format format, const char *text,
                           size_t n);

#endif
