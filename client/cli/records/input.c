/* Reading ahead: one block is read, and turned into UTF-8 if need be, while the one before is worked on. */
#include "client/cli/records/input.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

void input_open(struct input *i)
{
    for (size_t k = 0; k < ARRAY_LEN(i->buffers); k++) {
        i->buffers[k] = xmalloc(ENCODING_ROOM(INPUT_BLOCK_BYTES));
    }
}

void input_close(struct input *i)
{
    for (size_t k = 0; k < ARRAY_LEN(i->buffers) && !i->runs; k++) {
        free(i->buffers[k]);
    }
}

static void swap(char **a, char **b)
{
    char *was = *a;
    *a = *b;
    *b = was;
}

static void decode(struct input *i)
{
    const char *name = encoding_name(i->decoder.kind);
    swap(&i->buffers[0], &i->buffers[2]);
    bool good = encoding_decode(&i->decoder, i->buffers[2] + i->from, i->n - i->from, i->buffers[0], &i->n);
    i->from = 0;
    if (!good || (i->ended && !encoding_whole(&i->decoder))) {
        snprintf(i->why, sizeof i->why, "the input begins as %s, but is not %s here; --raw puts the bytes as they are", name, name);
    }
}

/* On the helper thread. Waits for the first bytes, then takes what is there. */
static void work(struct env_job *j)
{
    struct input *i = container_of(j, struct input, job);
    i->from = i->n = 0;
    while (i->n < INPUT_BLOCK_BYTES && !i->ended && i->why[0] == '\0') {
        ssize_t r = cli_read(i->fd, i->buffers[0] + i->n, INPUT_BLOCK_BYTES - i->n);
        i->n += r > 0 ? (size_t)r : 0;
        i->ended = r == 0;
        if (r < 0) {
            snprintf(i->why, sizeof i->why, "the input cannot be read: %s", strerror(errno));
        }
        struct pollfd now = {.fd = i->fd, .events = POLLIN};
        bool told = i->begun || i->as_it_is || !encoding_undecided(i->buffers[0], i->n);
        if (i->n > 0 && told && poll(&now, 1, 0) == 0) {
            break; /* a slow writer's lines should not wait for a full block */
        }
    }
    if (!i->begun && !i->as_it_is) {
        i->decoder.kind = encoding_find(i->buffers[0], i->n, &i->from);
    }
    i->begun = true;
    if (i->decoder.kind > ENCODING_UTF8 && i->why[0] == '\0') {
        decode(i);
    }
}

static void done(struct env_job *j)
{
    struct input *i = container_of(j, struct input, job);
    i->runs = false;
    i->full = true;
    i->ready(i);
}

enum input_got input_next(struct input *i, const char **data, size_t *n)
{
    if (i->runs) {
        return INPUT_WAIT;
    }
    bool full = i->full;
    if (full) {
        swap(&i->buffers[0], &i->buffers[1]);
        *data = i->buffers[1] + i->from;
        *n = i->n - i->from;
        i->full = false;
    }
    if (!i->ended && i->why[0] == '\0') {
        i->runs = true;
        env_job_submit(i->env, ENV_QUEUE_BULK, &i->job, work, done);
    }
    return full ? INPUT_BLOCK : i->runs ? INPUT_WAIT : i->why[0] != '\0' ? INPUT_FAILED : INPUT_END;
}
