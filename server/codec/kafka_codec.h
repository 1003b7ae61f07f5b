/* Kafka's compression codecs. The functions keep no state, so any thread may call them. */
#ifndef SLUICE_KAFKA_CODEC_FORMATS_H
#define SLUICE_KAFKA_CODEC_FORMATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum kafka_codec {
    KAFKA_CODEC_NONE,
    KAFKA_CODEC_GZIP,
    KAFKA_CODEC_SNAPPY, /* one raw block, or blocks in the framing of Java's xerial library */
    KAFKA_CODEC_LZ4,    /* the frame format */
    KAFKA_CODEC_ZSTD,
    KAFKA_CODECS
};

/* Sets *out to the codec that a value of `compression.type` names. Returns false, and leaves *out
 * unchanged, for "producer" and for NULL. */
bool kafka_codec_from_setting(const char *value, enum kafka_codec *out);

struct kafka_decompressed {
    uint8_t *data; /* set by the caller, with space for limit + 1 bytes */
    size_t limit;
    size_t len;
    /* The input has a form that some of Kafka's clients refuse or read only in part: several
     * frames, linked or empty LZ4 blocks, oversized zstd blocks, or an extreme zstd window. */
    bool irregular;
};

/* Decompresses n bytes, and stops at out->limit whatever the input claims (K2). Returns 0,
 * SLUICE_E_INVALID, SLUICE_E_TOO_LARGE or SLUICE_E_MEMORY. */
int kafka_decompress(enum kafka_codec codec, const uint8_t *in, size_t n,
                     struct kafka_decompressed *out);

/* Compresses n bytes in the form that all clients read, at Kafka's default level or the fastest
 * one. The codec is not NONE. Returns malloc'ed memory, or NULL if memory is short. */
uint8_t *kafka_compress(enum kafka_codec codec, bool fastest, const uint8_t *in, size_t n,
                        size_t *out_len);

/* The start of the xerial framing: a magic and two version numbers. */
#define XERIAL_HEADER "\x82SNAPPY\0\0\0\0\1\0\0\0\1"
enum { XERIAL_MAGIC_SIZE = 8, XERIAL_HEADER_SIZE = 16 };
enum { GZIP_WINDOW_BITS = 15 + 16 }; /* zlib's largest window; 16 selects the gzip header */

#endif
