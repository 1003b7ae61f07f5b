/* See kafka_codec.h. Each codec's function returns the output's length, or 0 if it fails. */
#include "server/codec/kafka_codec.h"

#define ZLIB_CONST
#include <lz4frame.h>
#include <snappy-c.h>
#include <stdlib.h>
#include <zlib.h>
#include <zstd.h>

#include "proto/base.h"

enum { XERIAL_BLOCK_SIZE = 32 << 10, GZIP_MEMORY_LEVEL = 8 };

bool kafka_codec_from_setting(const char *value, enum kafka_codec *out)
{
    static const char *const names[] = {"uncompressed", "gzip", "snappy", "lz4", "zstd"};
    for (enum kafka_codec codec = 0; value != NULL && codec < KAFKA_CODECS; codec++) {
        if (strcmp(value, names[codec]) == 0) {
            *out = codec;
            return true;
        }
    }
    return false;
}

static size_t compress_gzip(const uint8_t *in, size_t n, uint8_t *out, size_t capacity, int level)
{
    z_stream z = {.next_in = in, .avail_in = (uInt)n, .avail_out = (uInt)capacity};
    z.next_out = out;
    if (deflateInit2(&z, level, Z_DEFLATED, GZIP_WINDOW_BITS, GZIP_MEMORY_LEVEL,
                     Z_DEFAULT_STRATEGY) != Z_OK) {
        return 0;
    }
    size_t len = deflate(&z, Z_FINISH) == Z_STREAM_END ? z.total_out : 0;
    deflateEnd(&z);
    return len;
}

static size_t compress_snappy(const uint8_t *in, size_t n, uint8_t *out, size_t capacity)
{
    static const uint8_t header[] = XERIAL_HEADER;
    size_t len = XERIAL_HEADER_SIZE;
    memcpy(out, header, len);
    for (size_t at = 0; at < n; at += XERIAL_BLOCK_SIZE) {
        uint8_t *block = out + len + sizeof(uint32_t);
        size_t block_len = capacity - (size_t)(block - out);
        if (snappy_compress((const char *)in + at, min_u64(n - at, XERIAL_BLOCK_SIZE),
                            (char *)block, &block_len) != SNAPPY_OK) {
            return 0;
        }
        put_u32(out + len, __builtin_bswap32((uint32_t)block_len));
        len += sizeof(uint32_t) + block_len;
    }
    return len;
}

static size_t compress_lz4(const uint8_t *in, size_t n, uint8_t *out, size_t capacity)
{
    const LZ4F_preferences_t options = {.frameInfo.blockMode = LZ4F_blockIndependent};
    size_t len = LZ4F_compressFrame(out, capacity, in, n, &options);
    return LZ4F_isError(len) ? 0 : len;
}

static size_t compress_zstd(const uint8_t *in, size_t n, uint8_t *out, size_t capacity, int level)
{
    size_t len = ZSTD_compress(out, capacity, in, n, level);
    return ZSTD_isError(len) ? 0 : len;
}

uint8_t *kafka_compress(enum kafka_codec codec, bool fastest, const uint8_t *in, size_t n,
                        size_t *out_len)
{
    size_t capacity = n + n / 5 + 256; /* above the worst case of each codec */
    uint8_t *out = malloc(capacity);
    if (out == NULL) {
        return NULL;
    }
    switch (codec) {
    case KAFKA_CODEC_GZIP:
        *out_len = compress_gzip(in, n, out, capacity, fastest ? 1 : Z_DEFAULT_COMPRESSION);
        break;
    case KAFKA_CODEC_SNAPPY:
        *out_len = compress_snappy(in, n, out, capacity);
        break;
    case KAFKA_CODEC_LZ4:
        *out_len = compress_lz4(in, n, out, capacity);
        break;
    default:
        sluice_assert(codec == KAFKA_CODEC_ZSTD);
        *out_len = compress_zstd(in, n, out, capacity, fastest ? 1 : ZSTD_CLEVEL_DEFAULT);
    }
    if (*out_len == 0) {
        free(out);
        return NULL;
    }
    return out;
}
