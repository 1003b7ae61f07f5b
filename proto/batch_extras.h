/* batch_extras.h: what a record can have in addition to its partition key and data: a producer's
 * timestamp, headers, a null value, and a key that differs from the partition key.
 *
 * They are stored in the batch's extras section, which follows the body and is not compressed. It
 * has one entry per record, in order. Records after the last entry have no extras.
 *
 *   entry  = u8 flags | [1: timestamp - previous timestamp] | [2: length | key]
 *            | [4: count | length | count x header]            flag 8: the value is null
 *   header = length | name | length, or -1 for null | value
 *
 * All numbers are zigzag varints, so a record's headers have the same bytes as in Kafka's format.
 * The functions are pure, and return the codes of batch.h. */
#ifndef SLUICE_BATCH_EXTRAS_H
#define SLUICE_BATCH_EXTRAS_H

#include "proto/batch.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The partition key of a record that has none. Kafka clients see a null key. */
#define BATCH_NO_KEY "\xff"

enum {
    BATCH_TIMESTAMP_AHEAD_MS = 3600 * 1000, /* a later timestamp gets SLUICE_E_TIMESTAMP */
    BATCH_DIGEST_KEY = 32                   /* the length of a key's MD5 in hex */
};

/* The extras of one record. All zero means none. The struct owns no memory. */
struct batch_extras {
    int64_t timestamp_ms;   /* valid with has_timestamp */
    const uint8_t *key;     /* the original key, which may be empty; NULL: the partition key */
    const uint8_t *headers; /* n_headers encoded headers, in headers_len bytes */
    uint32_t key_len, headers_len, n_headers;
    bool has_timestamp;
    bool null_value; /* requires empty data */
};

/* One header of a record. Names may repeat, and need not be UTF-8. */
struct batch_record_header {
    const void *name;
    const void *value; /* NULL: a null value */
    uint32_t name_len, value_len;
};

/* ---- writing ---- */

/* Returns the encoded size of n headers. */
size_t batch_headers_size(const struct batch_record_header *headers, size_t n);
/* Encodes n headers into `out`, which has batch_headers_size() bytes. */
void batch_headers_encode(const struct batch_record_header *headers, size_t n, void *out);

/* Sets r->key and x->key, with their lengths, for a Kafka key (NULL: null). A key of 1 to 256 UTF-8
 * characters is the partition key. For any other, the partition key is written to `digest`. */
void batch_set_kafka_key(struct batch_record *r, struct batch_extras *x, const void *key, size_t n,
                         char digest[BATCH_DIGEST_KEY]);

/* Makes space for n more bytes of records and extras, to save reallocations. It is optional. */
bool batch_builder_reserve(struct batch_builder *b, size_t n);
/* Returns at most how many bytes the next record's extras add to batch_builder_size_with(). */
size_t batch_builder_extras_size(const struct batch_builder *b, const struct batch_extras *x);
/* Works like batch_builder_add(), with which it can be mixed. r->hash is the record's hash key, and
 * r->has_hash stores it. The contents of x->headers are left to batch_check(). */
int batch_builder_add_extras(struct batch_builder *b, const struct batch_record *r,
                             const struct batch_extras *x);
/* Works like batch_builder_add_extras(), after batch_builder_begin_range(). The record is at
 * r->offset. Returns INVALID unless that is after the previous record, by less than 2^48. */
int batch_builder_add_at(struct batch_builder *b, const struct batch_record *r,
                         const struct batch_extras *x);

/* ---- reading ---- */

struct batch_extras_reader {
    const uint8_t *p, *end;
    int64_t timestamp_ms;
};
/* Opens the extras of an unsealed batch whose decoded header is `h`. The batch need not have any.
 * Results point into `batch` itself, also if its records are compressed. */
void batch_extras_open(struct batch_extras_reader *r, const struct batch_header *h,
                       const void *batch);
/* Reads the next record's extras. Call it once for each record, including those that you skip.
 * Returns false if the section is malformed. */
bool batch_extras_next(struct batch_extras_reader *r, struct batch_extras *x);
/* Reads the header at *position, which starts at 0, and advances it. Returns false after the last
 * header, or if it is malformed. */
bool batch_headers_next(const struct batch_extras *x, size_t *position,
                        struct batch_record_header *out);
/* Returns true if x->headers consists of exactly x->n_headers headers. */
bool batch_headers_ok(const struct batch_extras *x);

static inline bool batch_key_is_null(const void *key, size_t n)
{
    return n == 1 && *(const char *)key == BATCH_NO_KEY[0];
}
/* Returns the key that Kafka clients see and its length, or NULL for a null key. */
const uint8_t *batch_kafka_key(const struct batch_record *r, const struct batch_extras *x,
                               uint32_t *len);
/* Returns the producer's timestamp, or else the arrival time. */
static inline int64_t batch_timestamp(const struct batch_header *h, const struct batch_extras *x)
{
    return x->has_timestamp ? x->timestamp_ms : (int64_t)h->time_ms;
}

/* ---- for nodes ---- */

/* Writes highest_ms into an encoded batch. batch_stamp() must follow, to renew the checksum. */
void batch_stamp_highest(void *batch, uint64_t highest_ms);
/* Returns extras_len of an encoded header. */
uint32_t batch_extras_length(const void *batch);
/* Returns true if the batch uses a field that clients without Hello.extras refuse. */
bool batch_is_extended(const void *batch);
/* Removes those fields and the extras section from an unsealed batch with a valid header, in place.
 * A sparse batch stays sparse. Returns the new length. A damaged body still fails its checksum. */
size_t batch_strip(void *batch);

#ifdef __cplusplus
}
#endif
#endif
