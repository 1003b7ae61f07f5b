/* See record_batch.h. This file reads the header, whose numbers are big-endian. */
#include "server/kafka/produce/record_batch.h"

#include "proto/base.h"
#include "proto/crc32c.h"
#include "server/kafka/protocol/batch_header.h"
#include "server/kafka/protocol/errors.h"

#define ACCEPTED ((struct kafka_refusal){0})

static struct kafka_refusal refuse(int16_t error, const char *message)
{
    return (struct kafka_refusal){.error = error, .message = message};
}

static uint32_t header_u32(struct kafka_bytes in, size_t position)
{
    return __builtin_bswap32(get_u32(in.data + position));
}

static struct kafka_refusal check_framing(struct kafka_bytes in)
{
    uint64_t len = (uint64_t)header_u32(in, AT_LENGTH) + AT_LEADER_EPOCH;
    if (len != in.len) {
        return refuse(KAFKA_E_INVALID_RECORD, "a partition must have exactly one record batch");
    }
    if (crc32c(0, in.data + AT_ATTRIBUTES, in.len - AT_ATTRIBUTES) != header_u32(in, AT_CRC)) {
        return refuse(KAFKA_E_CORRUPT_MESSAGE, "the record batch has a wrong checksum");
    }
    return ACCEPTED;
}

static struct kafka_refusal check_fields(const struct kafka_record_batch *b, unsigned attributes,
                                         uint32_t last_offset_delta)
{
    if ((attributes & CONTROL) != 0) {
        return refuse(KAFKA_E_INVALID_RECORD, "clients may not write control records");
    }
    if (b->transactional && b->producer_id < 0) {
        return refuse(KAFKA_E_INVALID_RECORD, "a transactional batch must have a producer id");
    }
    if ((attributes & LOG_APPEND_TIME) != 0) {
        return refuse(KAFKA_E_INVALID_TIMESTAMP, "a producer's timestamp type must be CreateTime");
    }
    if (b->codec > KAFKA_CODEC_ZSTD) {
        return refuse(KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE, "unknown compression codec");
    }
    if (b->count == 0 || b->count > INT32_MAX || b->count - 1 != last_offset_delta) {
        return refuse(KAFKA_E_INVALID_RECORD, "the batch's record count is invalid");
    }
    if (b->producer_id >= 0 && (b->epoch > INT16_MAX || b->sequence > INT32_MAX)) {
        return refuse(KAFKA_E_INVALID_RECORD, "the producer's epoch or sequence is negative");
    }
    return ACCEPTED;
}

struct kafka_refusal kafka_record_batch_parse(struct kafka_bytes in, struct kafka_record_batch *out)
{
    *out = (struct kafka_record_batch){.producer_id = -1};
    if (in.len > AT_MAGIC && in.data[AT_MAGIC] != MAGIC) {
        return refuse(KAFKA_E_INVALID_RECORD,
                      "only message format 2 (Kafka 0.11 and later) is supported");
    }
    if (in.len < HEADER_SIZE) {
        return refuse(KAFKA_E_INVALID_RECORD, "the record batch is missing or truncated");
    }
    unsigned attributes = __builtin_bswap16(get_u16(in.data + AT_ATTRIBUTES));
    *out = (struct kafka_record_batch){
        .codec = (enum kafka_codec)(attributes & CODEC_MASK),
        .count = header_u32(in, AT_COUNT),
        .base_timestamp_ms = (int64_t)__builtin_bswap64(get_u64(in.data + AT_BASE_TIMESTAMP)),
        .producer_id = (int64_t)__builtin_bswap64(get_u64(in.data + AT_PRODUCER_ID)),
        .epoch = __builtin_bswap16(get_u16(in.data + AT_EPOCH)),
        .sequence = header_u32(in, AT_SEQUENCE),
        .transactional = (attributes & TRANSACTIONAL) != 0,
        .records = {in.data + HEADER_SIZE, in.len - HEADER_SIZE}};
    struct kafka_refusal refusal = check_framing(in);
    return refusal.error != 0 ? refusal
                              : check_fields(out, attributes, header_u32(in, AT_LAST_OFFSET_DELTA));
}
