/* pack_frame.h: converts consecutive data blocks of a segment to a frame and back (PACKING.md).
 *
 * A frame's metadata describes all headers. Its data is the remaining bytes of the records,
 * unchanged. The functions do no I/O, and the decoder is safe for any input. */
#ifndef SLUICE_PACK_FRAME_H
#define SLUICE_PACK_FRAME_H

#include "proto/util/cursor.h"
#include "storage/journal/journal_format.h"

enum { PACK_FRAME_ROWS_MAX = 65536 }; /* blocks plus records */

/* Zero it, then set the first two fields. */
struct pack_encoder {
    uint64_t salt; /* from the segment's header */
    uint32_t pos;  /* in the segment, of the first block */
    uint32_t length, n_blocks, n_records, prev_crc;
    struct out_buffer blocks, records, checksums, data;
};

/* Adds the next block, whose decoded header is `h`. Returns false if it is damaged or has too many
 * records. Padding and redundant headers are not checked, so the caller compares the result. */
bool pack_encoder_add(struct pack_encoder *e, const struct jf_block_header *h,
                      const uint8_t *block);
/* Appends the metadata to `out`. The data is in e->data. */
void pack_encoder_finish(const struct pack_encoder *e, struct out_buffer *out);
void pack_encoder_free(struct pack_encoder *e);

struct pack_frame {
    uint32_t pos, end; /* in the segment */
    uint32_t n_blocks, n_records;
    struct jf_block_header *blocks;
    uint8_t *records;   /* rows */
    uint8_t *directory; /* encoded entries of all records */
    uint32_t *data_pos; /* n_records + 1 positions in the frame's data */
};

/* A buffer for the segment's bytes from `pos` to `end`, or for those of a frame's data. */
struct pack_range {
    uint8_t *bytes;
    uint64_t pos, end;
};

/* Returns NULL if the metadata is invalid. `salt` and `position` are the segment's. */
struct pack_frame *pack_frame_decode(const uint8_t *meta, size_t len, uint64_t salt,
                                     uint64_t position);
void pack_frame_free(struct pack_frame *f); /* accepts NULL */
/* Returns the part of the frame's data that `out` needs, without a buffer. */
struct pack_range pack_frame_data_range(const struct pack_frame *f, const struct pack_range *out);
/* Writes the frame's share of `out`, which must be zeroed. `data` has at least the needed part. */
void pack_frame_expand(const struct pack_frame *f, const struct pack_range *data,
                       const struct pack_range *out);
/* Copies those of the n bytes for `pos` that are within the range. */
void pack_range_put(const struct pack_range *out, uint64_t pos, const void *bytes, size_t n);
/* Copies the header and the trailer of the block at `pos`, as far as they are within the range. */
void pack_range_put_block(const struct pack_range *out, uint64_t pos,
                          const struct jf_block_header *h);

#endif
