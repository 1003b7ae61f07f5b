/* Lines are stored in blocks. A block is freed when all of its lines are acknowledged. */
#include "client/cli/records/unacked.h"

#include <stdlib.h>

#include "client/cli/cli.h"
#include "proto/util/strbuf.h"

enum { BLOCK_LINES = 1024 };

struct line_block {
    struct strbuf text;
    size_t ends[BLOCK_LINES];
    unsigned n, acknowledged;
    bool done[BLOCK_LINES];
};

/* one block per BLOCK_LINES lines, counted from the first line; NULL once freed */
struct unacked_lines {
    struct line_block **blocks;
    size_t n_blocks, bytes;
};

struct unacked_lines *unacked_open(void)
{
    return xcalloc(1, sizeof(struct unacked_lines));
}

static void block_free(struct unacked_lines *r, size_t i)
{
    struct line_block *b = r->blocks[i];
    if (b != NULL) {
        r->bytes -= b->text.len;
        strbuf_free(&b->text);
        free(b);
        r->blocks[i] = NULL;
    }
}

void unacked_close(struct unacked_lines *r)
{
    for (size_t i = 0; r != NULL && i < r->n_blocks; i++) {
        block_free(r, i);
    }
    if (r != NULL) {
        free(r->blocks);
        free(r);
    }
}

size_t unacked_bytes(const struct unacked_lines *r)
{
    return r->bytes;
}

void unacked_add(struct unacked_lines *r, const char *line, size_t n)
{
    struct line_block *b = r->n_blocks > 0 ? r->blocks[r->n_blocks - 1] : NULL;
    if (b == NULL || b->n == BLOCK_LINES) {
        b = xcalloc(1, sizeof *b);
        r->blocks = xrealloc(r->blocks, (r->n_blocks + 1) * sizeof(struct line_block *));
        r->blocks[r->n_blocks++] = b;
    }
    strbuf_add(&b->text, line, n);
    strbuf_putc(&b->text, '\n');
    r->bytes += n + 1;
    b->ends[b->n++] = b->text.len;
}

void unacked_acknowledge(struct unacked_lines *r, uint64_t line)
{
    size_t i = (size_t)((line - 1) / BLOCK_LINES);
    struct line_block *b = r->blocks[i];
    sluice_assert(b != NULL && !b->done[(line - 1) % BLOCK_LINES]);
    b->done[(line - 1) % BLOCK_LINES] = true;
    if (++b->acknowledged == BLOCK_LINES) {
        block_free(r, i);
    }
}

int64_t unacked_write(const struct unacked_lines *r, int fd)
{
    int64_t written = 0;
    for (size_t i = 0; i < r->n_blocks; i++) {
        const struct line_block *b = r->blocks[i];
        for (unsigned k = 0; b != NULL && k < b->n; k++) {
            size_t from = k > 0 ? b->ends[k - 1] : 0;
            if (!b->done[k] && !cli_write(fd, b->text.data + from, b->ends[k] - from)) {
                return -1;
            }
            written += !b->done[k];
        }
    }
    return written;
}
