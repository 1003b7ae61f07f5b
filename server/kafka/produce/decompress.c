/* See decompress.h. The buffer has the maximum size, but only the pages in use are resident. All
 * codecs accept several frames in a row. */
#include "server/kafka/produce/decompress.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "proto/error.h"
#include "proto/util/cursor.h"

enum {
    CAPACITY = KAFKA_DECOMPRESSED_MAX + 1, /* output that fills the buffer is too large */
    GZIP_WINDOW_BITS = MAX_WBITS + 16,     /* 16 selects the gzip header */
    XERIAL_HEADER_SIZE = 16                /* the magic and two version numbers */
};

static const uint8_t xerial_magic[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};

static int decompress_gzip(struct kafka_decompressor *d, struct kafka_bytes in)
{
    z_stream z = {
        .next_in = in.data, .avail_in = (uInt)in.len, .next_out = d->buffer, .avail_out = CAPACITY};
    if (inflateInit2(&z, GZIP_WINDOW_BITS) != Z_OK) {
        return SLUICE_E_MEMORY;
    }
    int status = inflate(&z, Z_FINISH);
    while (status == Z_STREAM_END && z.avail_in > 0) {
        inflateReset(&z);
        status = inflate(&z, Z_FINISH);
    }
    d->len = CAPACITY - z.avail_out;
    inflateEnd(&z);
    return status == Z_STREAM_END ? 0 : status == Z_MEM_ERROR ? SLUICE_E_MEMORY : SLUICE_E_INVALID;
}

static int append_snappy_block(struct kafka_decompressor *d, const void *block, size_t block_len)
{
    size_t len;
    if (snappy_uncompressed_length(block, block_len, &len) != SNAPPY_OK) {
        return SLUICE_E_INVALID;
    }
    if (len > KAFKA_DECOMPRESSED_MAX - d->len) {
        return SLUICE_E_TOO_LARGE;
    }
    char *out = (char *)d->buffer + d->len;
    d->len += len;
    return snappy_uncompress(block, block_len, out, &len) == SNAPPY_OK ? 0 : SLUICE_E_INVALID;
}

static bool skip_xerial_header(struct cursor *c)
{
    return c->left >= XERIAL_HEADER_SIZE && memcmp(c->p, xerial_magic, sizeof xerial_magic) == 0 &&
           cursor_take(c, XERIAL_HEADER_SIZE) != NULL;
}

static int decompress_snappy(struct kafka_decompressor *d, struct kafka_bytes in)
{
    struct cursor c = {.p = in.data, .left = in.len};
    if (!skip_xerial_header(&c)) {
        return append_snappy_block(d, in.data, in.len);
    }
    int code = 0;
    while (code == 0 && c.left > 0) {
        if (!skip_xerial_header(&c)) {
            size_t len = __builtin_bswap32(cursor_u32(&c));
            const void *block = cursor_take(&c, len);
            code = block != NULL ? append_snappy_block(d, block, len) : SLUICE_E_INVALID;
        }
    }
    return code;
}

static int decompress_lz4(struct kafka_decompressor *d, struct kafka_bytes in)
{
    if (d->lz4 == NULL && LZ4F_isError(LZ4F_createDecompressionContext(&d->lz4, LZ4F_VERSION))) {
        return SLUICE_E_MEMORY;
    }
    const LZ4F_decompressOptions_t options = {.stableDst = 1};
    size_t expected = 0; /* further input that the current frame needs */
    while (expected == 0 && in.len > 0) {
        size_t written = CAPACITY - d->len, read = in.len;
        expected = LZ4F_decompress(d->lz4, d->buffer + d->len, &written, in.data, &read, &options);
        d->len += written;
        in.data += read;
        in.len -= read;
    }
    return expected == 0 ? 0 : SLUICE_E_INVALID;
}

/* Decompression in one step allocates no window, whichever size the frame requests. */
static int decompress_zstd(struct kafka_decompressor *d, struct kafka_bytes in)
{
    if (d->zstd == NULL) {
        d->zstd = ZSTD_createDCtx();
    }
    if (d->zstd == NULL) {
        return SLUICE_E_MEMORY;
    }
    size_t len = ZSTD_decompressDCtx(d->zstd, d->buffer, CAPACITY, in.data, in.len);
    if (ZSTD_isError(len)) {
        return ZSTD_getErrorCode(len) == ZSTD_error_dstSize_tooSmall ? SLUICE_E_TOO_LARGE
                                                                     : SLUICE_E_INVALID;
    }
    d->len = len;
    return 0;
}

static int run_codec(struct kafka_decompressor *d, enum kafka_codec codec, struct kafka_bytes in)
{
    switch (codec) {
    case KAFKA_CODEC_GZIP:
        return decompress_gzip(d, in);
    case KAFKA_CODEC_SNAPPY:
        return decompress_snappy(d, in);
    case KAFKA_CODEC_LZ4:
        return decompress_lz4(d, in);
    case KAFKA_CODEC_ZSTD:
        return decompress_zstd(d, in);
    default:
        return SLUICE_E_INVALID;
    }
}

int kafka_decompress(struct kafka_decompressor *d, enum kafka_codec codec, struct kafka_bytes in,
                     struct kafka_bytes *out)
{
    d->len = 0;
    if (in.len > KAFKA_DECOMPRESSED_MAX) {
        return SLUICE_E_TOO_LARGE;
    }
    if (codec == KAFKA_CODEC_NONE) {
        *out = in;
        return 0;
    }
    if (d->buffer == NULL) {
        d->buffer = malloc(CAPACITY);
    }
    int code = d->buffer != NULL ? run_codec(d, codec, in) : SLUICE_E_MEMORY;
    if (d->len > KAFKA_DECOMPRESSED_MAX) {
        code = SLUICE_E_TOO_LARGE;
    }
    if (code != 0) {
        kafka_decompressor_reset(d); /* a context may be in the middle of a frame */
        d->len = CAPACITY;
        return code;
    }
    *out = (struct kafka_bytes){d->buffer, d->len};
    return 0;
}

void kafka_decompressor_reset(struct kafka_decompressor *d)
{
    free(d->buffer);
    LZ4F_freeDecompressionContext(d->lz4);
    ZSTD_freeDCtx(d->zstd);
    *d = (struct kafka_decompressor){0};
}
