/* Read-ahead: one block is read, and converted to UTF-8 if needed, while the previous one is
 * processed. */
#include "client/cli/records/input.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

void input_open(struct cli_input *i)
{
    for (size_t k = 0; k < ARRAY_LEN(i->buffers); k++) {
        i->buffers[k] = xmalloc(ENCODING_OUTPUT_MAX(INPUT_BLOCK_BYTES));
    }
}

void input_close(struct cli_input *i)
{
    for (size_t k = 0; k < ARRAY_LEN(i->buffers) && !i->job_running; k++) {
        free(i->buffers[k]);
    }
}

static void swap_buffers(char **a, char **b)
{
    char *was = *a;
    *a = *b;
    *b = was;
}

static void decode_block(struct cli_input *i)
{
    const char *name = encoding_name(i->decoder.kind);
    swap_buffers(&i->buffers[0], &i->buffers[2]);
    bool good =
        encoding_decode(&i->decoder, i->buffers[2] + i->from, i->n - i->from, i->buffers[0], &i->n);
    i->from = 0;
    if (!good || (i->ended && !encoding_is_complete(&i->decoder))) {
        snprintf(i->err, sizeof i->err,
                 "the input has a %s byte order mark, but is not valid %s here; use --raw to write "
                 "the bytes unchanged",
                 name, name);
    }
}

/* Reads one block on the helper thread: blocks for the first bytes, then takes only what is
 * available. */
static void read_block(struct env_job *j)
{
    struct cli_input *i = container_of(j, struct cli_input, job);
    i->from = i->n = 0;
    while (i->n < INPUT_BLOCK_BYTES && !i->ended && i->err[0] == '\0') {
        ssize_t r = cli_read(i->fd, i->buffers[0] + i->n, INPUT_BLOCK_BYTES - i->n);
        i->n += r > 0 ? (size_t)r : 0;
        i->ended = r == 0;
        if (r < 0) {
            snprintf(i->err, sizeof i->err, "cannot read the input: %s", strerror(errno));
        }
        struct pollfd now = {.fd = i->fd, .events = POLLIN};
        bool encoding_known = i->begun || i->raw || !encoding_undecided(i->buffers[0], i->n);
        if (i->n > 0 && encoding_known && poll(&now, 1, 0) == 0) {
            break; /* a slow writer's lines should not wait for a full block */
        }
    }
    if (!i->begun && !i->raw) {
        i->decoder.kind = encoding_detect(i->buffers[0], i->n, &i->from);
    }
    i->begun = true;
    if (i->decoder.kind > ENCODING_UTF8 && i->err[0] == '\0') {
        decode_block(i);
    }
}

static void on_block_read(struct env_job *j)
{
    struct cli_input *i = container_of(j, struct cli_input, job);
    i->job_running = false;
    i->full = true;
    i->ready(i);
}

enum input_status input_next(struct cli_input *i, const char **data, size_t *n)
{
    if (i->job_running) {
        return INPUT_WAIT;
    }
    bool full = i->full;
    if (full) {
        swap_buffers(&i->buffers[0], &i->buffers[1]);
        *data = i->buffers[1] + i->from;
        *n = i->n - i->from;
        i->full = false;
    }
    if (!i->ended && i->err[0] == '\0') {
        i->job_running = true;
        env_job_submit(i->env, ENV_QUEUE_BULK, &i->job, read_block, on_block_read);
    }
    return full                ? INPUT_BLOCK
           : i->job_running    ? INPUT_WAIT
           : i->err[0] != '\0' ? INPUT_FAILED
                               : INPUT_END;
}
