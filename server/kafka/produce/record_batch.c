/* See record_batch.h. The header's numbers are big-endian, and a record's are zigzag varints:
 *
 *   record = length | u8 attributes | timestamp delta | offset delta | key | value | headers */
#include "server/kafka/produce/record_batch.h"

#include "client/lib/aggregate.h"
#include "proto/batch_extras.h"
#include "proto/crc32c.h"
#include "proto/error.h"
#include "proto/util/varint.h"
#include "server/kafka/protocol/batch_header.h"
#include "server/kafka/protocol/errors.h"

enum {
    NO_TIMESTAMP = -1,
    RECORD_SIZE_MIN = 7,
    RECORD_GROWTH = 21, /* how much larger a stored record usually is, at most */
    AGGREGATE_FIRST_BYTE = 0xf3,
    MD5_BLOCK = 64,
    WORK_MAX = 48 << 20
};

#define ACCEPTED ((struct kafka_refusal){0})
#define GOLDEN_RATIO UINT64_C(0x9e3779b97f4a7c15) /* spreads a checksum over 64 bits */

static struct kafka_refusal refuse(int16_t error, const char *message)
{
    return (struct kafka_refusal){.error = error, .message = message};
}

/* ---- the header ---- */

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
    if ((attributes & TRANSACTIONAL) != 0) {
        return refuse(KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, KAFKA_NO_TRANSACTIONS);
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
    if (b->count > BATCH_RECORDS_MAX) {
        return refuse(KAFKA_E_MESSAGE_TOO_LARGE,
                      "the batch has more than 65536 records; lower batch.size");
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
        .records = {in.data + HEADER_SIZE, in.len - HEADER_SIZE}};
    struct kafka_refusal refusal = check_framing(in);
    return refusal.error != 0 ? refusal
                              : check_fields(out, attributes, header_u32(in, AT_LAST_OFFSET_DELTA));
}

/* ---- records ---- */

/* A negative number is returned as a very large one. */
static inline uint64_t read_number(struct cursor *c)
{
    return unzigzag(cursor_varint(c));
}

/* Returns NULL for null, and if the cursor is bad. */
static inline const uint8_t *read_bytes(struct cursor *c, uint32_t *len)
{
    uint64_t n = read_number(c);
    const uint8_t *bytes = n != UINT64_MAX ? cursor_take(c, n) : NULL;
    *len = bytes != NULL ? (uint32_t)n : 0;
    return bytes;
}

/* Reads one record with its Kafka key. Returns false if it is malformed. */
static bool read_record(struct cursor *records, int64_t base_timestamp_ms, struct batch_record *r,
                        struct batch_extras *x)
{
    uint32_t len;
    const uint8_t *record = read_bytes(records, &len);
    struct cursor c = {.p = record, .left = len};
    cursor_u8(&c); /* no attribute is defined */
    x->timestamp_ms = (int64_t)((uint64_t)base_timestamp_ms + read_number(&c));
    read_number(&c); /* the shard assigns offsets */
    r->key = read_bytes(&c, &r->key_len);
    r->data = read_bytes(&c, &r->data_len);
    x->null_value = r->data == NULL;
    uint64_t n_headers = read_number(&c);
    if (c.bad || n_headers > c.left) {
        return false;
    }
    if (n_headers == 0) {
        return c.left == 0;
    }
    x->n_headers = (uint32_t)n_headers;
    x->headers = c.p;
    x->headers_len = (uint32_t)c.left;
    return batch_headers_ok(x);
}

static struct kafka_refusal check_record(const struct kafka_batch_target *t,
                                         const struct batch_record *r, const struct batch_extras *x)
{
    if (r->key == NULL && t->keys_required) {
        return refuse(KAFKA_E_INVALID_RECORD, "a record for a compacted topic must have a key");
    }
    if (x->has_timestamp && x->timestamp_ms != NO_TIMESTAMP &&
        (x->timestamp_ms < t->earliest_ms || x->timestamp_ms > t->latest_ms)) {
        return refuse(KAFKA_E_INVALID_TIMESTAMP,
                      "a record's timestamp is outside the range that the topic allows");
    }
    return ACCEPTED;
}

/* If the value is an aggregate with a hash key outside the shard, gives the record that key.
 * Inner records can share keys, so a small aggregate could take minutes to hash. The bytes are
 * therefore added to *work. Returns false if that exceeds its limit. */
static bool expose_foreign_hash(const struct kafka_batch_target *t, struct batch_record *r,
                                uint64_t *work)
{
    struct aggregate_reader reader = {0};
    struct batch_record inner;
    bool is_aggregate = aggregate_open(&reader, r->data, r->data_len);
    while (is_aggregate && *work <= WORK_MAX && aggregate_next(&reader, &inner)) {
        struct hash128 hash;
        hash_keys_of(&inner, 1, &hash);
        *work += MD5_BLOCK + inner.key_len;
        if (hash_compare(&hash, &t->first) < 0 || hash_compare(&hash, &t->last) > 0) {
            r->hash = hash;
            break;
        }
    }
    aggregate_reader_deinit(&reader);
    return *work <= WORK_MAX;
}

static struct kafka_refusal refuse_with_code(int code)
{
    switch (code) {
    case SLUICE_E_OK:
        return ACCEPTED;
    case SLUICE_E_TOO_LARGE:
        return refuse(KAFKA_E_MESSAGE_TOO_LARGE,
                      "the batch exceeds 10 MiB without compression; lower batch.size");
    case SLUICE_E_MEMORY:
        return refuse(KAFKA_E_KAFKA_STORAGE_ERROR, sluice_error_text(code));
    default:
        return refuse(KAFKA_E_INVALID_RECORD, "the batch's records cannot be decoded");
    }
}

static struct kafka_refusal add_records(struct batch_builder *builder,
                                        const struct kafka_record_batch *batch,
                                        const struct kafka_batch_target *t,
                                        struct kafka_bytes records, uint64_t *work)
{
    struct cursor c = {.p = records.data, .left = records.len};
    struct hash128 keyless_hash;
    hash_within(&t->first, &t->last, t->random, &keyless_hash);
    for (uint32_t i = 0; i < batch->count; i++) {
        struct batch_record r = {.has_hash = true, .hash = keyless_hash};
        struct batch_extras x = {.has_timestamp = !t->log_append_time};
        struct kafka_refusal refusal = read_record(&c, batch->base_timestamp_ms, &r, &x)
                                           ? check_record(t, &r, &x)
                                           : refuse_with_code(SLUICE_E_INVALID);
        if (refusal.error != 0) {
            refusal.record = i + 1;
            return refusal;
        }
        if (r.key != NULL) { /* a key keeps its hash key, so that hot keys are detected */
            hash_within(&t->first, &t->last, crc32c(0, r.key, r.key_len) * GOLDEN_RATIO, &r.hash);
        }
        if (r.data_len > 0 && r.data[0] == AGGREGATE_FIRST_BYTE &&
            !expose_foreign_hash(t, &r, work)) {
            return refuse_with_code(SLUICE_E_TOO_LARGE);
        }
        char digest[BATCH_DIGEST_KEY];
        batch_set_kafka_key(&r, &x, r.key, r.key_len, digest);
        int code = batch_builder_add_extras(builder, &r, &x);
        if (code != 0) {
            return refuse_with_code(code);
        }
    }
    return c.left == 0 ? ACCEPTED : refuse_with_code(SLUICE_E_INVALID);
}

struct kafka_refusal kafka_record_batch_convert(const struct kafka_record_batch *batch,
                                                const struct kafka_batch_target *target,
                                                struct kafka_decompressor *d,
                                                struct kafka_converted *out)
{
    struct kafka_bytes records;
    int code = kafka_decompress(d, batch->codec, batch->records, &records);
    *out = (struct kafka_converted){.work = d->len};
    if (code != 0 || batch->count > records.len / RECORD_SIZE_MIN) {
        return refuse_with_code(code != 0 ? code : SLUICE_E_INVALID);
    }
    struct batch_builder builder;
    batch_builder_init(&builder);
    batch_builder_reserve(&builder, records.len + (size_t)(batch->count + 1) * RECORD_GROWTH +
                                        BATCH_SEAL_BYTES);
    struct kafka_refusal refusal = add_records(&builder, batch, target, records, &out->work);
    if (refusal.error == 0) {
        code = batch_builder_finish(&builder, &target->identity, target->compress, &out->data,
                                    &out->len);
        refusal = refuse_with_code(code);
    }
    if (refusal.error == 0) {
        out->data = xrealloc(out->data, out->len + BATCH_SEAL_BYTES);
    }
    batch_builder_deinit(&builder);
    return refusal;
}
