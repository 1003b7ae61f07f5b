/* Reads the record batch (magic 2) that a producer sends for one partition, and converts it to one
 * stored batch (K2, K10). No I/O. */
#ifndef SLUICE_KAFKA_RECORD_BATCH_H
#define SLUICE_KAFKA_RECORD_BATCH_H

#include "proto/batch.h"
#include "proto/util/cursor.h"
#include "server/codec/kafka_codec.h"
#include "server/kafka/protocol/types.h"

/* Why a batch is refused. All zero means that it is not. */
struct kafka_refusal {
    int16_t error;       /* KAFKA_E_* */
    const char *message; /* not owned */
    uint32_t record;     /* the invalid record, counted from 1; 0: the batch as a whole */
};

struct kafka_record_batch {
    enum kafka_codec codec;
    uint32_t count;
    int64_t base_timestamp_ms;
    int64_t producer_id; /* negative: the producer is not idempotent */
    uint32_t epoch, sequence;
    bool transactional;
    struct kafka_bytes records; /* still compressed; points into the input */
};

/* Checks the header and the checksum. The producer's fields and the count are set also for a
 * refused batch, if it has a whole header. */
struct kafka_refusal kafka_record_batch_parse(struct kafka_bytes in,
                                              struct kafka_record_batch *out);

/* The shard that will store a batch, and the rules of its topic. */
struct kafka_batch_target {
    struct batch_identity identity;
    struct hash128 first, last;     /* the shard's range */
    uint64_t random;                /* selects the hash key of records without a key */
    int64_t earliest_ms, latest_ms; /* the range of valid timestamps */
    bool log_append_time;           /* the arrival time replaces the producer's */
    bool keys_required;
    enum kafka_codec codec; /* in which the records are stored */
    bool kafka_format;      /* the feature level allows batches with a Kafka codec */
};

struct kafka_converted {
    void *data; /* malloc'ed with BATCH_SEAL_BYTES to spare; NULL after a refusal */
    size_t len;
    uint64_t work; /* bytes that were decompressed or hashed, also after a refusal */
    bool keyed;    /* at least one record has a key */
    bool deferred; /* nothing was done, because the batch takes too long for a lane */
    uint32_t kafka_bytes, largest_record, kib, put_units; /* as in Put of proto/sluice.proto */
    /* The u32 indexes of further records that the topic refuses. The caller frees them. */
    struct out_buffer also_invalid;
};

enum { KAFKA_LANE_BUFFER_SIZE = (1 << 20) + 1 };

/* Decompresses and checks the records, and builds the stored batch. A lane passes a buffer of
 * KAFKA_LANE_BUFFER_SIZE bytes. If that sets out->deferred, a helper thread calls it with NULL.
 *
 * Each record gets an explicit hash key in the shard's range. The exception is a KPL aggregate with
 * a key outside that range, which gets that hash key. The shard then refuses the batch, unless it
 * is a retry of one that was stored before a split (K9). */
struct kafka_refusal kafka_record_batch_convert(const struct kafka_record_batch *batch,
                                                const struct kafka_batch_target *target,
                                                uint8_t *lane_buffer, struct kafka_converted *out);

#endif
