/* Blocks of lines, each freed when all of its lines are acknowledged. */
#include "client/cli/records/rest.h"

#include <stdlib.h>

#include "client/cli/cli.h"

enum { BLOCK_LINES = 1024 };

struct block { char *text; size_t len, room, ends[BLOCK_LINES]; unsigned n, acknowledged; bool done[BLOCK_LINES]; };

struct rest { struct block **blocks; size_t n_blocks, bytes; }; /* one per BLOCK_LINES lines since the first; NULL: freed */

struct rest *rest_open(void) { return xcalloc(1, sizeof(struct rest)); }

static void block_free(struct rest *r, size_t i)
{
    struct block *b = r->blocks[i];
    if (b != NULL) {
        r->bytes -= b->len;
        free(b->text);
        free(b);
        r->blocks[i] = NULL;
    }
}

void rest_close(struct rest *r)
{
    for (size_t i = 0; r != NULL && i < r->n_blocks; i++) {
        block_free(r, i);
    }
    if (r != NULL) {
        free(r->blocks);
        free(r);
    }
}

size_t rest_bytes(const struct rest *r) { return r->bytes; }

void rest_add(struct rest *r, const char *line, size_t n)
{
    struct block *b = r->n_blocks > 0 ? r->blocks[r->n_blocks - 1] : NULL;
    if (b == NULL || b->n == BLOCK_LINES) {
        b = xcalloc(1, sizeof *b);
        r->blocks = xrealloc(r->blocks, (r->n_blocks + 1) * sizeof(struct block *));
        r->blocks[r->n_blocks++] = b;
    }
    if (b->len + n + 1 > b->room) {
        b->room = 2 * b->room + n + 1;
        b->text = xrealloc(b->text, b->room);
    }
    if (n > 0) {
        memcpy(b->text + b->len, line, n);
    }
    b->text[b->len + n] = '\n';
    b->len += n + 1;
    r->bytes += n + 1;
    b->ends[b->n++] = b->len;
}

void rest_acknowledged(struct rest *r, uint64_t line)
{
    size_t i = (size_t)((line - 1) / BLOCK_LINES);
    struct block *b = r->blocks[i];
    sluice_assert(b != NULL && !b->done[(line - 1) % BLOCK_LINES]);
    b->done[(line - 1) % BLOCK_LINES] = true;
    if (++b->acknowledged == BLOCK_LINES) {
        block_free(r, i);
    }
}

int64_t rest_write(const struct rest *r, int fd)
{
    int64_t written = 0;
    for (size_t i = 0; i < r->n_blocks; i++) {
        const struct block *b = r->blocks[i];
        for (unsigned k = 0; b != NULL && k < b->n; k++) {
            size_t from = k > 0 ? b->ends[k - 1] : 0;
            if (!b->done[k] && !cli_write(fd, b->text + from, b->ends[k] - from)) {
                return -1;
            }
            written += !b->done[k];
        }
    }
    return written;
}
