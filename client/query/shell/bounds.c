/* bounds.c: see bounds.h. */
#include "client/query/shell/bounds.h"

#include <string.h>

static bool begin(void *user, const char *const *names, size_t n)
{
    struct bounds *b = user;
    bool more = b->to.begin(b->to.user, names, n);
    b->bytes = output_size(b->output);
    return more;
}

static bool row(void *user, const struct row_text *values, size_t n)
{
    struct bounds *b = user;
    if (b->rows == b->rows_max) {
        b->cut = BOUNDS_ROWS;
        return false;
    }
    bool more = b->to.row(b->to.user, values, n);
    uint64_t bytes = output_size(b->output);
    if (bytes > b->bytes_max) {
        b->cut = BOUNDS_BYTES;
        return false;
    }
    b->bytes = bytes;
    b->rows++;
    return more;
}

struct rows_sink bounds_sink(struct bounds *b, struct output *o)
{
    b->rows = b->bytes = 0;
    b->cut = BOUNDS_WHOLE;
    b->output = o;
    b->to = output_sink(o);
    return (struct rows_sink){.begin = begin, .row = row, .user = b};
}

size_t bounds_end(struct bounds *b, enum output_format format, const char *text, size_t n)
{
    bool programs = format == OUTPUT_CSV || format == OUTPUT_JSON;
    if (programs && b->cut == BOUNDS_BYTES) {
        return b->bytes;
    }
    if (n > b->bytes_max) { /* a table: its first rows were written when there was no other */
        const char *end = memrchr(text, '\n', b->bytes_max);
        b->cut = BOUNDS_BYTES;
        return end != NULL ? (size_t)(end + 1 - text) : 0;
    }
    return n;
}
