/* See batch_convert.h. */
#include "server/codec/batch_convert.h"

#include <lz4.h>
#include <stdlib.h>

#include "proto/batch_layout.h"
#include "proto/batch_source.h"
#include "proto/crc32c.h"
#include "proto/error.h"
#include "server/codec/kafka_batch.h"

enum { RECORD_GROWTH = 24 }; /* how much larger a native record usually is than Kafka's, at most */

bool batch_needs_conversion(const struct batch_conversion *c, const void *batch)
{
    const uint8_t *header = batch;
    unsigned codec = header[POS_CODEC];
    if (codec <= BATCH_LZ4) {
        return false;
    }
    if (codec > BATCH_KAFKA_ZSTD || (c->accepts >> codec & 1) == 0) {
        return true;
    }
    uint64_t start = codec == BATCH_KAFKA_PLAIN ? c->from : c->horizon;
    return codec != BATCH_ZSTD && get_u64(header + POS_FIRST_OFFSET) < start;
}

size_t batch_conversion_bytes(const struct batch_conversion *c, const void *batch)
{
    const uint8_t *header = batch;
    if (!batch_needs_conversion(c, batch)) {
        return get_u32(header + POS_TOTAL_LEN);
    }
    uint64_t more = header[POS_CODEC] == BATCH_ZSTD
                        ? batch_extras_len(header)
                        : (uint64_t)get_u32(header + POS_RECORD_COUNT) * RECORD_GROWTH;
    return min_u64(BATCH_HEADER_SIZE + more + get_u32(header + POS_RAW_LEN), BATCH_BYTES_MAX);
}

/* Makes space for n more bytes. Returns NULL if memory is short. */
static uint8_t *reserve_output(struct out_buffer *out, size_t n)
{
    if (n > out->cap - out->len) {
        size_t capacity = max_u64(out->len + n, out->len + out->len / 2);
        uint8_t *data = realloc(out->data, capacity);
        if (data == NULL) {
            return NULL;
        }
        out->data = data;
        out->cap = capacity;
    }
    return out->data + out->len;
}

static int append_batch(struct batch_conversion *c, const void *batch, size_t n, uint64_t end)
{
    uint8_t *to = reserve_output(&c->out, n);
    if (to == NULL) {
        return SLUICE_E_MEMORY;
    }
    memcpy(to, batch, n);
    c->out.len += n;
    c->next_offset = end;
    return 0;
}

/* ---- zstd ---- */

/* Replaces only the body's compression. */
static int append_recoded(struct batch_conversion *c, const struct batch_reader *r,
                          const uint8_t *batch)
{
    struct batch_header h = r->header;
    uint8_t *to = reserve_output(&c->out, (size_t)BATCH_HEADER_SIZE + h.raw_len + h.extras_len);
    if (to == NULL) {
        return SLUICE_E_MEMORY;
    }
    uint8_t *body = to + BATCH_HEADER_SIZE;
    int raw_len = (int)h.raw_len;
    int len = c->lz4 ? LZ4_compress_default((const char *)r->p, (char *)body, raw_len, raw_len) : 0;
    h.codec = len > 0 ? BATCH_LZ4 : BATCH_PLAIN;
    if (len <= 0) {
        len = raw_len;
        memcpy(body, r->p, h.raw_len);
    }
    memcpy(body + len, batch + h.total_len - h.extras_len, h.extras_len);
    h.total_len = BATCH_HEADER_SIZE + (uint32_t)len + h.extras_len;
    h.body_crc = crc32c(0, body, h.total_len - BATCH_HEADER_SIZE);
    batch_header_encode(&h, to);
    c->out.len += c->strip_extras ? batch_strip(to) : h.total_len;
    c->stripped += c->strip_extras && h.extras_len > 0;
    c->used += BATCH_HEADER_SIZE + h.raw_len + h.extras_len;
    c->next_offset = batch_header_end(&h);
    return 0;
}

static int convert_zstd(struct batch_conversion *c, const uint8_t *batch, size_t n)
{
    struct batch_reader r;
    void *scratch = NULL;
    size_t scratch_size = 0;
    int code = batch_reader_open_verified(&r, batch, n, &scratch, &scratch_size, NULL);
    if (code == 0) {
        code = append_recoded(c, &r, batch);
    }
    free(scratch);
    return code;
}

/* ---- Kafka's records ---- */

/* Appends the builder's records as one batch. */
static int flush_builder(struct batch_conversion *c, struct batch_builder *b,
                         const struct batch_header *source)
{
    void *batch;
    size_t len;
    uint64_t end = b->next_offset;
    bool has_extras = b->extras_len > 0;
    c->used += b->len + b->extras_len;
    int code =
        batch_builder_finish_range(b, source, end, c->lz4 ? BATCH_LZ4 : BATCH_PLAIN, &batch, &len);
    if (code != 0) {
        return code;
    }
    c->stripped += c->strip_extras && has_extras;
    code = append_batch(c, batch, c->strip_extras ? batch_strip(batch) : len, end);
    free(batch);
    batch_builder_begin_range(b, end);
    return code;
}

/* Returns true if the reply has records already, and no space for this one. */
static bool is_reply_full(const struct batch_conversion *c, const struct batch_builder *b,
                          const struct batch_record *r, const struct batch_extras *x)
{
    size_t size = batch_builder_size_with(b, r->key_len, r->data_len, true);
    return (c->used > 0 || b->count > 0) &&
           c->used + size + x->key_len + x->headers_len > c->max_bytes;
}

static int add_records(struct batch_conversion *c, struct batch_builder *b,
                       const struct batch_header *h, const struct kafka_batch *k,
                       struct kafka_record_reader *reader)
{
    uint64_t end = min_u64(batch_header_end(h), c->limit);
    while (b->next_offset < end) {
        struct batch_record r;
        struct batch_extras x;
        char digest[BATCH_DIGEST_KEY];
        if (!kafka_record_read_native(reader, h, &r, &x, digest)) {
            return SLUICE_E_CORRUPT;
        }
        r.offset = b->next_offset;
        x.has_timestamp = !k->append_time;
        if (is_reply_full(c, b, &r, &x)) {
            break;
        }
        int code = batch_builder_add_at(b, &r, &x);
        if (code == SLUICE_E_TOO_LARGE && b->count > 0) {
            code = flush_builder(c, b, h);
            code = code != 0 ? code : batch_builder_add_at(b, &r, &x);
        }
        if (code != 0) {
            return code;
        }
    }
    return b->count > 0 ? flush_builder(c, b, h) : 0;
}

static int convert_records(struct batch_conversion *c, const struct batch_header *h,
                           const struct kafka_batch *k, struct cursor records)
{
    struct kafka_record_reader reader = {.in = records, .base_timestamp_ms = k->base_timestamp_ms};
    uint64_t first = max_u64(h->first_offset, c->from);
    while (reader.index < first - h->first_offset) {
        if (kafka_record_skip(&reader) == 0) {
            return SLUICE_E_CORRUPT;
        }
    }
    struct batch_header like = *h;
    if ((c->accepts & BATCH_ACCEPTS_SOURCE_CODEC) != 0) {
        batch_set_source_codec(&like, k->codec);
    }
    struct batch_builder b;
    batch_builder_init(&b);
    batch_builder_begin_range(&b, first);
    size_t expected = reader.in.left + (size_t)(h->record_count - reader.index) * RECORD_GROWTH;
    (void)batch_builder_reserve(&b, min_u64(expected, c->max_bytes));
    int code = add_records(c, &b, &like, k, &reader);
    batch_builder_deinit(&b);
    c->partial = c->next_offset < batch_header_end(h);
    return code;
}

static int convert_kafka(struct batch_conversion *c, const struct batch_header *h,
                         const uint8_t *batch)
{
    struct kafka_batch k;
    if (!kafka_batch_open(&k, h, batch)) {
        return SLUICE_E_CORRUPT;
    }
    uint8_t *buffer = malloc(k.codec != KAFKA_CODEC_NONE ? (size_t)h->raw_len + 1 : 1);
    struct cursor records;
    int code = buffer != NULL ? kafka_batch_records(&k, h, buffer, &records) : SLUICE_E_MEMORY;
    if (code == 0) {
        code = convert_records(c, h, &k, records);
    }
    free(buffer);
    return code;
}

int batch_convert(struct batch_conversion *c, const uint8_t *batch, size_t n)
{
    struct batch_header h;
    if (batch_header_decode(&h, batch, n, false, NULL) != 0) {
        return SLUICE_E_CORRUPT;
    }
    if (!batch_needs_conversion(c, batch)) {
        c->used += n;
        return append_batch(c, batch, n, batch_header_end(&h));
    }
    if (!batch_body_ok(batch, n)) { /* the result gets a new checksum */
        return SLUICE_E_CORRUPT;
    }
    c->converted++;
    int code = batch_is_kafka(&h) ? convert_kafka(c, &h, batch) : convert_zstd(c, batch, n);
    return code == 0 || code == SLUICE_E_MEMORY ? code : SLUICE_E_CORRUPT;
}
