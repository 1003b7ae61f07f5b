/* lines.h: splits a process's output into log lines, and keeps its tail. */
#ifndef SLUICE_FUNCTION_LINES_H
#define SLUICE_FUNCTION_LINES_H

#include <stdbool.h>
#include <stddef.h>

#include "client/worker/functions/functions.h"
#include "proto/util/strbuf.h"

struct line_splitter {
    void (*print)(void *user, const char *line);
    void *user;
    struct process_log *log; /* also gets all output; may be NULL */
    struct strbuf line;      /* the incomplete line, up to JOB_OUTPUT_LINE_MAX bytes */
    size_t excess;           /* bytes of that line beyond the limit, which are only counted */
    char tail[2 * FUNCTION_TAIL_MAX]; /* the most recent output since lines_reset_tail() */
    size_t n_tail;
};

/* Empties the tail. Called when a function call begins. */
void lines_reset_tail(struct line_splitter *l);
/* Reads the available output without blocking. Returns false if the pipe's write end is closed. */
bool lines_read(struct line_splitter *l, int fd);
/* Emits the buffered partial line, if there is one. */
void lines_flush(struct line_splitter *l);
/* Emits the buffered partial line, and frees the buffer. */
void lines_close(struct line_splitter *l);
/* Copies the last FUNCTION_TAIL_MAX bytes of output, or fewer, to `out` and appends a NUL. Returns
 * their number. */
size_t lines_tail(const struct line_splitter *l, char out[FUNCTION_TAIL_MAX + 1]);

#endif
