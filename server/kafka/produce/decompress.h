/* Decompresses the records of a Kafka batch. Output stops at a fixed limit, whatever the input
 * claims (K2). No I/O; one thread at a time. */
#ifndef SLUICE_KAFKA_DECOMPRESS_H
#define SLUICE_KAFKA_DECOMPRESS_H

#include "proto/batch.h"
#include "server/kafka/protocol/types.h"

enum kafka_codec {
    KAFKA_CODEC_NONE,
    KAFKA_CODEC_GZIP,
    KAFKA_CODEC_SNAPPY, /* one raw block, or blocks in the framing of Java's xerial library */
    KAFKA_CODEC_LZ4,    /* the frame format */
    KAFKA_CODEC_ZSTD
};

enum { KAFKA_DECOMPRESSED_MAX = BATCH_RAW_MAX };

/* Memory that is reused between batches. Zero it before first use. */
struct kafka_decompressor {
    uint8_t *buffer;
    size_t len; /* the last output's length; after a failure, an upper limit of it */
    struct LZ4F_dctx_s *lz4;
    struct ZSTD_DCtx_s *zstd;
};

/* Sets *out, which is valid until the next call with `d`. With KAFKA_CODEC_NONE it is `in`. Returns
 * 0, SLUICE_E_INVALID, SLUICE_E_TOO_LARGE or SLUICE_E_MEMORY. */
int kafka_decompress(struct kafka_decompressor *d, enum kafka_codec codec, struct kafka_bytes in,
                     struct kafka_bytes *out);
/* Frees the memory. The decompressor can be used again. */
void kafka_decompressor_reset(struct kafka_decompressor *d);

#endif
