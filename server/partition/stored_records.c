/* See stored_records.h. */
#include "server/partition/stored_records.h"

#include <endian.h>

#include "proto/base.h"

enum { ORIGIN_PARTITION = 4, ORIGIN_OFFSET = 8 };

void stored_origin_encode(struct hash128 *hash, uint32_t partition, uint64_t offset)
{
    put_u32(hash->b + ORIGIN_PARTITION, htobe32(partition));
    put_u64(hash->b + ORIGIN_OFFSET, htobe64(offset));
}

static int open_batch(struct stored_records *s, const uint8_t *batch, size_t len)
{
    if (s->authenticated) {
        return batch_reader_open_verified(&s->reader, batch, len, s->scratch, s->scratch_size,
                                          NULL);
    }
    return batch_reader_open(&s->reader, batch, len, s->scratch, s->scratch_size, NULL);
}

bool stored_records_next_batch(struct stored_records *s)
{
    while (s->piece < s->n_pieces && s->position == s->pieces[s->piece].iov_len) {
        s->piece++;
        s->position = 0;
    }
    if (s->damaged || s->piece == s->n_pieces) {
        return false;
    }
    const uint8_t *batch = (const uint8_t *)s->pieces[s->piece].iov_base + s->position;
    size_t available = s->pieces[s->piece].iov_len - s->position;
    struct batch_header h;
    if (batch_header_decode(&h, batch, available, false, NULL) != 0 ||
        open_batch(s, batch, h.total_len) != 0) {
        s->damaged = true;
        return false;
    }
    batch_extras_open(&s->extras, &h, batch);
    s->position += h.total_len;
    return true;
}

bool stored_records_next_in_batch(struct stored_records *s, struct stored_record *out)
{
    while (s->reader.left > 0 && !s->damaged) {
        struct batch_record *r = &out->record;
        if (batch_reader_next(&s->reader, r) <= 0 || !batch_extras_next(&s->extras, &out->extras) ||
            (s->in_copy && !r->has_hash)) {
            s->damaged = true;
            break;
        }
        if (s->in_copy && be32toh(get_u32(r->hash.b + ORIGIN_PARTITION)) != s->partition) {
            continue;
        }
        out->offset =
            s->in_copy ? be64toh(get_u64(r->hash.b + ORIGIN_OFFSET)) : s->base + r->offset;
        out->timestamp_ms = batch_timestamp(&s->reader.header, &out->extras);
        if (out->offset >= s->from) {
            return true;
        }
    }
    return false;
}

bool stored_records_next(struct stored_records *s, struct stored_record *out)
{
    while (!stored_records_next_in_batch(s, out)) {
        if (!stored_records_next_batch(s)) {
            return false;
        }
    }
    return true;
}
