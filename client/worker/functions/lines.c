#include "client/worker/functions/lines.h"

#include <errno.h>
#include <unistd.h>

#include "client/worker/functions/process_log.h"
#include "client/worker/job.h"
#include "proto/base.h"

enum {
    /* limits one lines_read(), so that endless output cannot stall the caller */
    CHUNK_BYTES = 16 << 10,
    CHUNKS_MAX = 16
};

void lines_reset_tail(struct line_splitter *l)
{
    l->n_tail = 0;
}

static void append_to_tail(struct line_splitter *l, const char *data, size_t n)
{
    size_t from = n > FUNCTION_TAIL_MAX ? n - FUNCTION_TAIL_MAX : 0;
    data += from;
    n -= from;
    if (l->n_tail + n > sizeof l->tail) {
        size_t stay = min_u64(l->n_tail, FUNCTION_TAIL_MAX);
        memmove(l->tail, l->tail + l->n_tail - stay, stay);
        l->n_tail = stay;
    }
    memcpy(l->tail + l->n_tail, data, n);
    l->n_tail += n;
}

void lines_flush(struct line_splitter *l)
{
    if (l->excess > 0) {
        strbuf_printf(&l->line, " (%zu more bytes omitted)", l->excess);
        l->excess = 0;
    }
    if (l->line.len > 0) {
        l->print(l->user, l->line.data);
        strbuf_truncate(&l->line, 0);
    }
}

void lines_close(struct line_splitter *l)
{
    lines_flush(l);
    strbuf_free(&l->line);
}

/* Splits output into lines and emits them. '\r' also ends a line, because AWS's runtime clients use
 * it within multi-line errors. */
static void split_lines(struct line_splitter *l, const char *data, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (data[i] == '\n' || data[i] == '\r') {
            lines_flush(l);
        } else if (l->line.len == JOB_OUTPUT_LINE_MAX) {
            l->excess++;
        } else if (data[i] == '\0') {
            strbuf_putc(&l->line, ' ');
        } else {
            strbuf_putc(&l->line, data[i]);
        }
    }
}

bool lines_read(struct line_splitter *l, int fd)
{
    char data[CHUNK_BYTES];
    for (int i = 0; i < CHUNKS_MAX; i++) {
        ssize_t n = read(fd, data, sizeof data);
        if (n <= 0) {
            return n < 0 && (errno == EAGAIN || errno == EINTR);
        }
        append_to_tail(l, data, (size_t)n);
        if (l->log != NULL) {
            process_log_add_output(l->log, data, (size_t)n);
        }
        split_lines(l, data, (size_t)n);
    }
    return true;
}

size_t lines_tail(const struct line_splitter *l, char out[FUNCTION_TAIL_MAX + 1])
{
    size_t n = min_u64(l->n_tail, FUNCTION_TAIL_MAX);
    memcpy(out, l->tail + l->n_tail - n, n);
    out[n] = '\0';
    return n;
}
