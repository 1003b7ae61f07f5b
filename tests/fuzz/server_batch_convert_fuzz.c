/* Stored batches with zstd or a Kafka codec. The first byte has flags, and the second one the
 * reader's start and size limit. The harness corrects the batch's length and checksums. Whatever is
 * converted must be dense batches that a released client reads, without a missing offset. */
#include "fuzz.h"

#include "proto/batch_extras.h"
#include "proto/batch_layout.h"
#include "proto/batch_source.h"
#include "proto/crc32c.h"
#include "server/codec/batch_convert.h"

enum { LZ4 = 1, STRIP_EXTRAS = 2, SOURCE_CODEC = 4, OPTIONS_SIZE = 2, BYTES_UNIT = 64 };

static void check_output(const struct batch_conversion *c, bool records_are_checked)
{
    void *scratch = NULL;
    size_t scratch_size = 0;
    uint64_t next = 0;
    for (size_t at = 0, len; at < c->out.len; at += len) {
        struct batch_header h;
        sluice_assert(batch_header_decode(&h, c->out.data + at, c->out.len - at, false, NULL) == 0);
        len = h.total_len;
        struct batch_reader reader;
        sluice_assert(
            batch_reader_open(&reader, c->out.data + at, len, &scratch, &scratch_size, NULL) == 0);
        sluice_assert(h.codec <= BATCH_LZ4 && (at == 0 || h.first_offset == next));
        struct batch_record r;
        for (uint32_t i = 0; records_are_checked && i <= h.record_count; i++) {
            sluice_assert(batch_reader_next(&reader, &r) == (i < h.record_count));
        }
        next = batch_header_end(&h);
    }
    sluice_assert(next == c->next_offset);
    free(scratch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < OPTIONS_SIZE + BATCH_HEADER_SIZE) {
        return 0;
    }
    size_t n = size - OPTIONS_SIZE;
    uint8_t *p = fuzz_copy(data + OPTIONS_SIZE, n);
    put_u32(p + POS_TOTAL_LEN, (uint32_t)n);
    put_u32(p + POS_FIRST_OFFSET + 4, 0);
    put_u32(p + POS_BODY_CRC, crc32c(0, p + BATCH_HEADER_SIZE, n - BATCH_HEADER_SIZE));
    put_u32(p + POS_HEADER_CRC, batch_header_crc(p));
    struct batch_conversion c = {.lz4 = (data[0] & LZ4) != 0,
                                 .strip_extras = (data[0] & STRIP_EXTRAS) != 0,
                                 .from = get_u64(p + POS_FIRST_OFFSET) + (data[1] & 3),
                                 .limit = UINT64_MAX,
                                 .max_bytes = (size_t)(data[1] >> 2) * BYTES_UNIT};
    c.accepts = (data[0] & SOURCE_CODEC) != 0 ? BATCH_ACCEPTS_SOURCE_CODEC : 0;
    if (batch_needs_conversion(&c, p) && batch_convert(&c, p, n) == 0) {
        check_output(&c, p[POS_CODEC] != BATCH_ZSTD);
    }
    free(c.out.data);
    free(p);
    return 0;
}
