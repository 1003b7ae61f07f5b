/* input.h: a file or the standard input, read in large blocks on a helper thread while the loop works on the block before.
 *
 * A byte order mark at the very beginning is left out, and UTF-16 and UTF-32 that begin with one come as UTF-8, unless the input is wanted as it is. */
#ifndef SLUICE_INPUT_H
#define SLUICE_INPUT_H

#include "client/cli/cli.h"
#include "client/common/encoding.h"
#include "proto/util/err.h"

enum { INPUT_BLOCK_BYTES = 1 << 20 };
enum input_got { INPUT_BLOCK, INPUT_WAIT, INPUT_END, INPUT_FAILED };

struct input {
    struct env *env;
    int fd;
    bool as_it_is;
    void (*ready)(struct input *i); /* after INPUT_WAIT: ask again. Never within input_next() */
    /* The module's own. */
    struct env_job job;
    bool runs, full, begun, ended;
    char *buffers[3]; /* being read; given out; what is read before it is UTF-8 */
    size_t from, n;   /* of buffers[0] */
    struct encoding_decoder decoder;
    char why[ERR_MAX];
};

/* env, fd, as_it_is and ready are set, the rest is zero. */
void input_open(struct input *i);
/* Frees, but for a job that still runs: then the process must end. */
void input_close(struct input *i);
/* INPUT_BLOCK: *data is valid until the next call. INPUT_FAILED: why tells, and everything before it was given out. */
enum input_got input_next(struct input *i, const char **data, size_t *n);
/* How the text was saved, as soon as there was a block. */
static inline enum encoding_kind input_encoding(const struct input *i) { return i->decoder.kind; }

#endif
