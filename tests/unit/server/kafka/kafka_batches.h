/* Encodes and decodes Kafka's record batches, independently of the product. The including file
 * defines CHECK(). */
#ifndef SLUICE_KAFKA_BATCHES_H
#define SLUICE_KAFKA_BATCHES_H

#include <zstd.h>

#include "proto/crc32c.h"
#include "proto/util/varint.h"
#include "tests/unit/server/kafka/kafka_client.h"

enum { PRODUCE_VERSION = 9, FETCH_VERSION = 12, BATCH_HEADER = 61, ZSTD_ATTRIBUTE = 4 };

struct test_batch {
    struct out_buffer records;
    uint32_t count, sequence;
    int64_t producer; /* 0: not idempotent */
    uint16_t epoch;
    int32_t partition, timeout_ms; /* 0: 30 s */
    bool no_acks, zstd, corrupt;
    const char *transactional_id; /* NULL: not in a transaction */
};

/* Appends a key, a value or a part of a header. NULL is null. */
static inline void out_field(struct out_buffer *o, const void *data, size_t len)
{
    out_varint(o, zigzag(data != NULL ? len : UINT64_MAX));
    out_bytes(o, data, data != NULL ? len : 0);
}

static inline struct kafka_bytes fields_of(const char *key, const void *value, size_t len)
{
    struct out_buffer o = {0};
    out_field(&o, key, key != NULL ? strlen(key) : 0);
    out_field(&o, value, len);
    out_u8(&o, 0);
    return (struct kafka_bytes){o.data, o.len};
}

static inline void add_record(struct test_batch *b, int64_t timestamp_ms, struct kafka_bytes fields)
{
    uint8_t head[1 + 2 * VARINT_BYTES_MAX] = {0};
    size_t n = 1 + varint_write(head + 1, zigzag((uint64_t)timestamp_ms));
    n += varint_write(head + n, zigzag(b->count++));
    out_varint(&b->records, zigzag(n + fields.len));
    out_bytes(&b->records, head, n);
    out_bytes(&b->records, fields.data, fields.len);
}

static inline struct kafka_bytes encode_batch(struct test_batch b)
{
    size_t len = b.records.len, capacity = ZSTD_compressBound(len);
    uint8_t *p = xcalloc(1, BATCH_HEADER + capacity);
    if (b.zstd) {
        len = ZSTD_compress(p + BATCH_HEADER, capacity, b.records.data, len, 1);
    } else if (b.records.data != NULL) {
        memcpy(p + BATCH_HEADER, b.records.data, len);
    }
    len += BATCH_HEADER;
    put_u32(p + 8, htobe32((uint32_t)len - 12));
    p[16] = 2;
    p[22] = (b.zstd ? ZSTD_ATTRIBUTE : 0) | (b.transactional_id != NULL ? 0x10 : 0);
    put_u32(p + 23, htobe32(b.count - 1));
    put_u64(p + 43, htobe64((uint64_t)(b.producer != 0 ? b.producer : -1)));
    put_u16(p + 51, htobe16(b.epoch));
    put_u32(p + 53, htobe32(b.sequence));
    put_u32(p + 57, htobe32(b.count));
    put_u32(p + 17, htobe32(crc32c(0, p + 21, len - 21) + b.corrupt));
    return (struct kafka_bytes){p, len};
}

struct fetched_record {
    int64_t offset, timestamp_ms;
    struct kafka_bytes fields;
};

struct fetched {
    int error;
    int64_t start, end;
    int64_t next; /* after the last batch; -1 if there is none */
    struct fetched_record *records;
    size_t n, markers; /* control records are not in `records` */
};

static inline void decode_fetched_batch(struct cursor *c, struct fetched *f)
{
    const uint8_t *h = cursor_take(c, BATCH_HEADER);
    CHECK(h != NULL && h[16] == 2);
    size_t len = 12 + be32toh(get_u32(h + 8)), count = be32toh(get_u32(h + 57));
    int64_t base = (int64_t)be64toh(get_u64(h));
    CHECK(len <= BATCH_HEADER + c->left && base >= f->next && count > 0);
    CHECK(crc32c(0, h + 21, len - 21) == be32toh(get_u32(h + 17)));
    f->next = base + be32toh(get_u32(h + 23)) + 1;
    f->records = xrealloc(f->records, (f->n + count + 1) * sizeof *f->records);
    while (count-- > 0) {
        struct cursor r = {.left = unzigzag(cursor_varint(c))};
        r.p = cursor_take(c, r.left);
        CHECK(r.p != NULL && cursor_u8(&r) == 0);
        int64_t time_ms = (int64_t)(be64toh(get_u64(h + 27)) + unzigzag(cursor_varint(&r)));
        int64_t offset = base + (int64_t)unzigzag(cursor_varint(&r));
        CHECK(offset < f->next && time_ms <= (int64_t)be64toh(get_u64(h + 35)));
        f->records[f->n] = (struct fetched_record){offset, time_ms, {r.p, r.left}};
        *((h[22] & 0x20) != 0 ? &f->markers : &f->n) += 1;
    }
    CHECK(c->p == h + len);
}

/* Decodes a partition of a response to a read_committed Fetch. */
static inline struct fetched fetched_committed(const struct kafka_fetch_response *r, int i)
{
    CHECK(r != NULL);
    const struct kafka_fetch_response_partition_data *p = &r->responses->partitions[i];
    struct fetched f = {
        .error = p->error_code, .start = p->log_start_offset, .end = p->high_watermark, .next = -1};
    CHECK(p->records.data != NULL && p->last_stable_offset <= p->high_watermark);
    for (struct cursor c = {.p = p->records.data, .left = p->records.len}; c.left > 0;) {
        decode_fetched_batch(&c, &f);
    }
    CHECK(f.next <= p->last_stable_offset);
    return f;
}

/* Decodes a partition that has no open transaction. */
static inline struct fetched fetched_of(const struct kafka_fetch_response *r, int i)
{
    struct fetched f = fetched_committed(r, i);
    CHECK(r->responses->partitions[i].last_stable_offset == f.end);
    return f;
}

#endif
