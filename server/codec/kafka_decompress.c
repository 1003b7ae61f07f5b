/* See kafka_codec.h. Output that fills the buffer's spare byte is too large. All codecs accept
 * several frames in a row. */
#include "server/codec/kafka_codec.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "proto/error.h"
#include "proto/util/cursor.h"

enum { LZ4_MAGIC = 0x184d2204, LZ4_INDEPENDENT_BLOCKS = 1 << 5, LZ4_HAS_DICTIONARY = 1 };
enum { LZ4_HAS_SIZE = 1 << 3, LZ4_BLOCK_CHECKSUMS = 1 << 4 };
enum { ZSTD_SINGLE_SEGMENT = 1 << 5, ZSTD_WINDOW_BITS_MIN = 10, ZSTD_WINDOW_MAX = 128 << 20 };
enum { ZSTD_LAST_BLOCK = 1, ZSTD_RUN_BLOCK = 1 };

static int decompress_gzip(struct cursor in, struct kafka_decompressed *d)
{
    z_stream z = {.next_in = in.p,
                  .avail_in = (uInt)in.left,
                  .next_out = d->data,
                  .avail_out = (uInt)d->limit + 1};
    if (inflateInit2(&z, GZIP_WINDOW_BITS) != Z_OK) {
        return SLUICE_E_MEMORY;
    }
    int status = inflate(&z, Z_FINISH);
    while (status == Z_STREAM_END && z.avail_in > 0) {
        d->irregular = true;
        inflateReset(&z);
        status = inflate(&z, Z_FINISH);
    }
    d->len = d->limit + 1 - z.avail_out;
    inflateEnd(&z);
    return status == Z_STREAM_END ? 0 : status == Z_MEM_ERROR ? SLUICE_E_MEMORY : SLUICE_E_INVALID;
}

static int append_snappy_block(struct kafka_decompressed *d, const void *block, size_t block_len)
{
    size_t len;
    if (snappy_uncompressed_length(block, block_len, &len) != SNAPPY_OK) {
        return SLUICE_E_INVALID;
    }
    if (len > d->limit - d->len) {
        return SLUICE_E_TOO_LARGE;
    }
    char *out = (char *)d->data + d->len;
    d->len += len;
    return snappy_uncompress(block, block_len, out, &len) == SNAPPY_OK ? 0 : SLUICE_E_INVALID;
}

static bool skip_xerial_header(struct cursor *c)
{
    return c->left >= XERIAL_HEADER_SIZE && memcmp(c->p, XERIAL_HEADER, XERIAL_MAGIC_SIZE) == 0 &&
           cursor_take(c, XERIAL_HEADER_SIZE) != NULL;
}

static int decompress_snappy(struct cursor in, struct kafka_decompressed *d)
{
    if (!skip_xerial_header(&in)) {
        return append_snappy_block(d, in.p, in.left);
    }
    d->irregular = memcmp(in.p - XERIAL_HEADER_SIZE, XERIAL_HEADER, XERIAL_HEADER_SIZE) != 0;
    int code = 0;
    while (code == 0 && in.left > 0) {
        if (skip_xerial_header(&in)) {
            d->irregular = true;
            continue;
        }
        size_t len = __builtin_bswap32(cursor_u32(&in));
        const void *block = cursor_take(&in, len);
        code = block != NULL ? append_snappy_block(d, block, len) : SLUICE_E_INVALID;
    }
    return code;
}

/* Checks the first frame. Java's client takes an empty block for the frame's end. */
static bool is_regular_lz4(struct cursor in)
{
    uint32_t magic = cursor_u32(&in);
    unsigned flags = cursor_u8(&in);
    if (magic != LZ4_MAGIC ||
        (flags & (LZ4_INDEPENDENT_BLOCKS | LZ4_HAS_DICTIONARY)) != LZ4_INDEPENDENT_BLOCKS) {
        return false;
    }
    /* The block size, the content's size and the header's checksum. */
    cursor_take(&in, 2 + ((flags & LZ4_HAS_SIZE) != 0 ? sizeof(uint64_t) : 0));
    for (uint32_t block; (block = cursor_u32(&in)) != 0;) {
        size_t len = block & INT32_MAX; /* the highest bit marks an uncompressed block */
        if (len == 0 || block == 1) {   /* one compressed byte yields nothing */
            return false;
        }
        cursor_take(&in, len + ((flags & LZ4_BLOCK_CHECKSUMS) != 0 ? sizeof(uint32_t) : 0));
    }
    return !in.bad;
}

static int decompress_lz4(struct cursor in, struct kafka_decompressed *d)
{
    LZ4F_dctx *context;
    if (LZ4F_isError(LZ4F_createDecompressionContext(&context, LZ4F_VERSION))) {
        return SLUICE_E_MEMORY;
    }
    d->irregular = !is_regular_lz4(in);
    const LZ4F_decompressOptions_t options = {.stableDst = 1};
    size_t expected = 0; /* further input that the current frame needs */
    while (expected == 0 && in.left > 0) {
        size_t written = d->limit + 1 - d->len, read = in.left;
        expected = LZ4F_decompress(context, d->data + d->len, &written, in.p, &read, &options);
        d->len += written;
        cursor_take(&in, read);
        d->irregular |= in.left > 0;
    }
    LZ4F_freeDecompressionContext(context);
    return expected == 0 ? 0 : SLUICE_E_INVALID;
}

/* Reads a frame's header, and returns its window size. `len` is the size of its content. */
static uint64_t read_zstd_header(struct cursor *in, size_t len)
{
    static const uint8_t dictionary_bytes[] = {0, 1, 2, 4}, size_bytes[] = {0, 2, 4, 8};
    unsigned flags = cursor_u8(in);
    bool single_segment = (flags & ZSTD_SINGLE_SEGMENT) != 0;
    unsigned window = single_segment ? 0 : cursor_u8(in);
    cursor_take(in, dictionary_bytes[flags & 3] + max_u64(size_bytes[flags >> 6], single_segment));
    uint64_t base = UINT64_C(1) << (ZSTD_WINDOW_BITS_MIN + (window >> 3));
    return single_segment ? len : base + base / 8 * (window & 7);
}

/* Java's client decompresses as a stream, which enforces the format's limit on the size of blocks.
 * Decompression in one step does not. */
static bool is_regular_zstd(struct cursor in, size_t len)
{
    if (ZSTD_findFrameCompressedSize(in.p, in.left) != in.left ||
        cursor_u32(&in) != ZSTD_MAGICNUMBER) {
        return false;
    }
    uint64_t window = read_zstd_header(&in, len);
    uint64_t block_max = min_u64(window, ZSTD_BLOCKSIZE_MAX);
    bool regular = window <= ZSTD_WINDOW_MAX && window >= min_u64(len, ZSTD_BLOCKSIZE_MAX);
    for (uint32_t block = 0; regular && (block & ZSTD_LAST_BLOCK) == 0;) {
        block = cursor_u16(&in);
        block |= (uint32_t)cursor_u8(&in) << 16;
        cursor_take(&in, (block >> 1 & 3) == ZSTD_RUN_BLOCK ? 1 : block >> 3);
        regular = block >> 3 <= block_max && !in.bad;
    }
    return regular;
}

/* Decompression in one step allocates no window, whichever size the frame requests. */
static int decompress_zstd(struct cursor in, struct kafka_decompressed *d)
{
    size_t len = ZSTD_decompress(d->data, d->limit + 1, in.p, in.left);
    if (ZSTD_isError(len)) {
        ZSTD_ErrorCode error = ZSTD_getErrorCode(len);
        return error == ZSTD_error_dstSize_tooSmall    ? SLUICE_E_TOO_LARGE
               : error == ZSTD_error_memory_allocation ? SLUICE_E_MEMORY
                                                       : SLUICE_E_INVALID;
    }
    d->len = len;
    d->irregular = !is_regular_zstd(in, len);
    return 0;
}

static int run_codec(enum kafka_codec codec, struct cursor in, struct kafka_decompressed *d)
{
    switch (codec) {
    case KAFKA_CODEC_GZIP:
        return decompress_gzip(in, d);
    case KAFKA_CODEC_SNAPPY:
        return decompress_snappy(in, d);
    case KAFKA_CODEC_LZ4:
        return decompress_lz4(in, d);
    case KAFKA_CODEC_ZSTD:
        return decompress_zstd(in, d);
    default:
        return SLUICE_E_INVALID;
    }
}

int kafka_decompress(enum kafka_codec codec, const uint8_t *in, size_t n,
                     struct kafka_decompressed *out)
{
    out->len = 0;
    out->irregular = false;
    int code = run_codec(codec, (struct cursor){.p = in, .left = n}, out);
    return out->len > out->limit ? SLUICE_E_TOO_LARGE : code;
}
