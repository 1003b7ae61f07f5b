/* input.h: reads a file or standard input in large blocks on a helper thread, while the event loop
 * processes the previous block.
 *
 * Unless `raw` is set, a leading byte order mark is removed, and UTF-16 or UTF-32 that starts with
 * one is converted to UTF-8. */
#ifndef SLUICE_INPUT_H
#define SLUICE_INPUT_H

#include "client/cli/cli.h"
#include "client/common/encoding.h"
#include "proto/util/err.h"

enum { INPUT_BLOCK_BYTES = 1 << 20 };
enum input_status { INPUT_BLOCK, INPUT_WAIT, INPUT_END, INPUT_FAILED };

struct cli_input {
    struct env *env;
    int fd;
    bool raw;
    /* called after INPUT_WAIT, when input_next() should be retried; never from within it */
    void (*ready)(struct cli_input *i);
    /* The remaining fields are private to input.c. */
    struct env_job job;
    bool job_running, full, begun, ended;
    /* 0: being filled; 1: handed to the caller; 2: bytes before conversion to UTF-8 */
    char *buffers[3];
    size_t from, n; /* start and end of the data in buffers[0] */
    struct encoding_decoder decoder;
    char err[ERR_MAX];
};

/* Allocates the buffers. The caller sets env, fd, raw and ready first, and zeroes the rest. */
void input_open(struct cli_input *i);
/* Frees the buffers, unless a read is still in progress; in that case the process must exit. */
void input_close(struct cli_input *i);
/* Returns INPUT_BLOCK with the next block, which stays valid until the next call, or INPUT_WAIT or
 * INPUT_END. INPUT_FAILED comes after all data before the error, and `err` has the reason. */
enum input_status input_next(struct cli_input *i, const char **data, size_t *n);
/* Returns the input's detected encoding. Valid after the first block. */
static inline enum encoding_kind input_encoding(const struct cli_input *i)
{
    return i->decoder.kind;
}

#endif
