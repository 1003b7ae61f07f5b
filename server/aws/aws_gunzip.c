/* aws_gunzip.c: see aws_gunzip.h. */
#include "server/aws/aws_gunzip.h"

#include <stdint.h>
#include <stdlib.h>
#include <zlib.h>

#include "proto/base.h"

/* zlib's windowBits: the largest window, and the flag for the gzip format */
enum { WINDOW = 15, GZIP = 16 };

char *aws_gunzip(const void *p, size_t n, size_t max, size_t *out_n)
{
    z_stream z = {.next_in = (void *)(uintptr_t)p, .avail_in = (uInt)n};
    if (n > UINT32_MAX || max > UINT32_MAX || inflateInit2(&z, WINDOW + GZIP) != Z_OK) {
        return NULL;
    }
    char *out = xmalloc(max + 1);
    z.next_out = (void *)out;
    z.avail_out = (uInt)max;
    bool whole = inflate(&z, Z_FINISH) == Z_STREAM_END && z.avail_in == 0;
    *out_n = max - z.avail_out;
    inflateEnd(&z);
    if (!whole) {
        free(out);
        return NULL;
    }
    return out;
}
