/* aggregate.h: packs many records into one, in the public aggregation format of the Kinesis
 * Producer Library (KPL).
 *
 *   aggregate = F3 89 9A C2 | message | MD5 of the message, 16 bytes
 *   message AggregatedRecord { repeated string partition_key_table = 1;
 *                              repeated string explicit_hash_key_table = 2;
 *                              repeated Record records = 3; }
 *   message Record { required uint64 partition_key_index = 1;
 *                    optional uint64 explicit_hash_key_index = 2;
 *                    required bytes data = 3;
 *                    repeated Tag tags = 4; }        // no library gives them a meaning
 *   message Tag { required string key = 1; optional string value = 2; }
 *
 * The records inside are called user records. A user record's zero-based index is its sub-sequence
 * number. All user records must belong to one shard, because AWS's consumer library drops the whole
 * aggregate if any hash key is outside the shard's range.
 *
 * The functions do no I/O. A reader or builder is used by one thread at a time. */
#ifndef SLUICE_AGGREGATE_H
#define SLUICE_AGGREGATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/batch.h"
#include "proto/util/id_table.h"

/* ---- reading ---- */

/* Iterator over the user records of an aggregate. Zero it before first use. Its memory is reused
 * for the next aggregate, and is at most eight times the size of the largest one. */
struct aggregate_reader {
    uint32_t n;    /* number of user records */
    uint32_t next; /* sub-sequence number of the next user record */
    const uint8_t *p, *end;
    struct aggregate_key {
        uint32_t pos, len;
    } * keys; /* partition keys; `pos` is relative to `message` */
    struct hash128 *hashes;
    const uint8_t *message;
    size_t n_keys, keys_cap, n_hashes, hashes_cap;
};
/* Validates `data` as an aggregate and prepares to iterate over it. `data` must stay valid until
 * the last aggregate_next().
 * Returns false if `data` must be treated as a plain record: it is not a valid aggregate down to
 * the last byte, or has no user records. De-aggregation therefore never loses a record. */
bool aggregate_open(struct aggregate_reader *r, const void *data, size_t len);
/* Reads the next user record's key, data and explicit hash key into *out; `out->offset` is not
 * changed. Returns false after the last record. */
bool aggregate_next(struct aggregate_reader *r, struct batch_record *out);
void aggregate_reader_deinit(struct aggregate_reader *r);

/* ---- building ---- */

/* Table of partition keys or hash keys. A key that several records share is stored once. */
struct aggregate_table {
    uint8_t *text; /* table entries in protobuf encoding */
    size_t len, cap;
    uint32_t n;
    struct id_table by_hash; /* values are numbers: an entry's index << 32 | its position + 1 */
};
struct aggregate_builder {
    uint32_t n;               /* number of user records */
    struct batch_record last; /* last record added; its key and data pointers are not valid */
    struct aggregate_table keys, hashes;
    uint8_t *records;
    size_t len, cap;
};
void aggregate_builder_init(struct aggregate_builder *b);
void aggregate_builder_deinit(struct aggregate_builder *b);
/* empties the builder but keeps its buffers */
void aggregate_builder_reset(struct aggregate_builder *b);
/* Returns an upper limit on the bytes that the record adds to an aggregate. */
size_t aggregate_record_size(const struct batch_record *r);
/* Copies the record's key (not empty), data and explicit hash key into the builder. Do not add keys
 * that are not UTF-8: other libraries decode them as strings and compute a different hash key.
 * Returns 0, or SLUICE_E_MEMORY with the builder unchanged. */
int aggregate_builder_add(struct aggregate_builder *b, const struct batch_record *r);
/* Returns true if the builder holds exactly one record, which needs no aggregation. *out then
 * describes that record and points into the builder. */
bool aggregate_builder_only(const struct aggregate_builder *b, struct batch_record *out);
/* Returns the current encoded size of the aggregate. The caller must keep it below 4 GiB. */
size_t aggregate_builder_size(const struct aggregate_builder *b);
/* Writes the encoded aggregate (aggregate_builder_size() bytes) to `out`. The builder is
 * unchanged. */
void aggregate_builder_write(const struct aggregate_builder *b, void *out);

#endif
