/* result_limit.c: see result_limit.h. */
#include "client/query/shell/result_limit.h"

#include <string.h>

static bool limit_begin(void *user, const char *const *names, size_t n)
{
    struct result_limit *b = user;
    bool more = b->to.begin(b->to.user, names, n);
    b->bytes = output_size(b->output);
    return more;
}

static bool limit_row(void *user, const struct row_text *values, size_t n)
{
    struct result_limit *b = user;
    if (b->rows == b->rows_max) {
        b->cut = RESULT_ROW_LIMIT;
        return false;
    }
    bool more = b->to.row(b->to.user, values, n);
    uint64_t bytes = output_size(b->output);
    if (bytes > b->bytes_max) {
        b->cut = RESULT_BYTE_LIMIT;
        return false;
    }
    b->bytes = bytes;
    b->rows++;
    return more;
}

struct rows_sink result_limit_sink(struct result_limit *b, struct result_writer *o)
{
    b->rows = b->bytes = 0;
    b->cut = RESULT_COMPLETE;
    b->output = o;
    b->to = output_sink(o);
    return (struct rows_sink){.begin = limit_begin, .row = limit_row, .user = b};
}

size_t result_limit_length(struct result_limit *b, enum output_format format, const char *text,
                           size_t n)
{
    bool machine_readable = format == OUTPUT_CSV || format == OUTPUT_JSON;
    if (machine_readable && b->cut == RESULT_BYTE_LIMIT) {
        return b->bytes;
    }
    if (n > b->bytes_max) {
        /* the table format buffers its first rows, so they were not counted yet */
        const char *end = memrchr(text, '\n', b->bytes_max);
        b->cut = RESULT_BYTE_LIMIT;
        return end != NULL ? (size_t)(end + 1 - text) : 0;
    }
    return n;
}
