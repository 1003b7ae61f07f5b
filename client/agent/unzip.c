#include "client/agent/unzip.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include <zlib.h>

#include "proto/base.h"

/* Maximum number of decompressed bytes that are cached. The line reader rereads the bytes after its
 * last complete line, and seeking backward would mean decompressing from the start. */
enum { WINDOW_BYTES = 2 << 20 };

struct unzip {
    gzFile file;
    uint64_t at; /* number of bytes decompressed so far; the last n of them are in `window` */
    char *window;
    size_t n, capacity;
};

struct unzip *unzip_open(int fd)
{
    int own = dup(fd);
    gzFile file = own >= 0 ? gzdopen(own, "rb") : NULL;
    if (file == NULL) {
        if (own >= 0) {
            close(own);
        }
        return NULL;
    }
    struct unzip *u = xcalloc(1, sizeof *u);
    u->file = file;
    return u;
}

void unzip_close(struct unzip *u)
{
    if (u != NULL) {
        gzclose(u->file);
        free(u->window);
        free(u);
    }
}

/* Decompresses more data into the window. Returns the number of bytes added, 0 at the end, or
 * -EIO. */
static long decompress_more(struct unzip *u, size_t wanted)
{
    size_t add = min_u64(max_u64(wanted, 16384), WINDOW_BYTES / 2);
    if (u->n + add > WINDOW_BYTES) {
        size_t drop = u->n - WINDOW_BYTES / 2;
        memmove(u->window, u->window + drop, u->n - drop);
        u->n -= drop;
    }
    if (u->capacity < u->n + add) {
        u->capacity = min_u64(WINDOW_BYTES, (u->n + add) * 2);
        u->window = xrealloc(u->window, u->capacity);
    }
    int got = gzread(u->file, u->window + u->n, (unsigned)add), error = Z_OK;
    gzerror(u->file, &error);
    if (got < 0 || (got == 0 && error != Z_OK)) {
        return -EIO;
    }
    u->n += (size_t)got;
    u->at += (size_t)got;
    return got;
}

long unzip_read(struct unzip *u, uint64_t from, char *p, size_t n)
{
    size_t done = 0;
    if (from + u->n < u->at) { /* the offset is before the window: restart from the beginning */
        gzrewind(u->file);
        u->at = u->n = 0;
    }
    while (done < n) {
        uint64_t begin = u->at - u->n, want = from + done;
        if (want >= u->at) {
            long got = decompress_more(u, n - done);
            if (got < 0) {
                return got;
            }
            if (got == 0) {
                break;
            }
            continue;
        }
        size_t len = min_u64(n - done, u->at - want);
        memcpy(p + done, u->window + (want - begin), len);
        done += len;
    }
    return (long)done;
}
