/* record_extras.h: the extras of one record outside a batch: checks, copies and a packed form.
 *
 *   packed = u8 flags | i64 timestamp_ms | u32 key_len | u32 n_headers | key | headers
 *   flags: 1 has a timestamp, 2 has a key, 4 the value is null
 *
 * Numbers are little-endian, and headers are as in batch_extras.h. Dead letters store the packed
 * form, so a change needs a new flag. NULL stands for a record without extras. */
#ifndef SLUICE_RECORD_EXTRAS_H
#define SLUICE_RECORD_EXTRAS_H

#include "proto/batch_extras.h"

enum { EXTRAS_PACKED_FIXED = 17, EXTRAS_PACKED_MAX = EXTRAS_PACKED_FIXED + BATCH_RECORD_BYTES_MAX };

/* Returns x, or NULL if it holds nothing. */
static inline const struct batch_extras *extras_or_null(const struct batch_extras *x)
{
    bool any =
        x != NULL && (x->has_timestamp || x->null_value || x->key != NULL || x->n_headers > 0);
    return any ? x : NULL;
}

/* Returns the bytes that count toward a record's size limit. */
static inline size_t extras_bytes(const struct batch_extras *x)
{
    return x != NULL ? (size_t)x->key_len + x->headers_len : 0;
}

/* Returns true if x has no key, or if the partition key is the one that stands for it. */
bool extras_key_matches(const struct batch_extras *x, const void *key, size_t key_len);
/* Returns NULL if a record with this partition key and data size can have x, or else the reason. */
const char *extras_check(const struct batch_extras *x, const void *key, size_t key_len,
                         size_t data_len);

/* Copies the key and headers of x, which must not be NULL, into extras_bytes() bytes at `out`.
 * Returns extras that point there. */
struct batch_extras extras_copy_bytes(const struct batch_extras *x, uint8_t *out);

static inline size_t extras_copy_size(const struct batch_extras *x)
{
    return x != NULL ? _Alignof(struct batch_extras) + sizeof *x + extras_bytes(x) : 0;
}
/* Copies x with its key and headers into extras_copy_size() bytes at `memory`, which need not be
 * aligned. Returns the copy. */
const struct batch_extras *extras_copy(const struct batch_extras *x, void *memory);
/* Returns the copy that extras_copy() has made at `memory`. */
const struct batch_extras *extras_copy_at(const void *memory);

static inline size_t extras_packed_size(const struct batch_extras *x)
{
    return x != NULL ? EXTRAS_PACKED_FIXED + extras_bytes(x) : 0;
}
/* Writes extras_packed_size() bytes. */
void extras_pack(const struct batch_extras *x, void *out);
/* Makes *x point into n packed bytes; 0 bytes give empty extras. Returns false, with empty extras,
 * if the bytes are malformed. */
bool extras_unpack(const void *packed, size_t n, struct batch_extras *x);

#endif
