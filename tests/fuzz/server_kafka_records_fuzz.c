/* Kafka's record batches. The first byte, which is part of the ignored base offset, has flags. A
 * converted batch must be readable and have as many records as the producer's. */
#include "fuzz.h"

#include "proto/crc32c.h"
#include "proto/error.h"
#include "server/codec/batch_convert.h"
#include "server/kafka/produce/record_batch.h"

enum { KEEP_CHECKSUM = 1, NATIVE_FORMAT = 2, LOG_APPEND_TIME = 4, KEYS_REQUIRED = 8 };
enum { CODEC_SHIFT = 4 }; /* the other bits select another codec than the producer's */
enum { AT_LENGTH = 8, AFTER_LENGTH = 12, AT_CRC = 17, AFTER_CRC = 21 };

static void check_stored(const struct kafka_converted *out, uint32_t count)
{
    struct batch_conversion c = {.limit = UINT64_MAX, .max_bytes = SIZE_MAX};
    if (batch_needs_conversion(&c, out->data)) {
        sluice_assert(batch_convert(&c, out->data, out->len) == 0 && c.next_offset == count);
        free(c.out.data);
        return;
    }
    void *scratch = NULL;
    size_t size = 0;
    struct batch_header h;
    int code = batch_check(out->data, out->len, BATCH_RECORD_BYTES_MAX, &scratch, &size, &h, NULL);
    sluice_assert(code == SLUICE_E_TOO_LARGE || (code == 0 && h.record_count == count));
    free(scratch);
}

static void check_conversion(const struct kafka_record_batch *batch, uint8_t flags)
{
    static const uint8_t stream_id[16] = {1};
    static uint8_t buffer[KAFKA_LANE_BUFFER_SIZE];
    const struct kafka_batch_target target = {.identity.stream_id = stream_id,
                                              .last = {{0x80}},
                                              .earliest_ms = INT64_MIN,
                                              .latest_ms = INT64_MAX,
                                              .codec = (batch->codec + (flags >> CODEC_SHIFT)) %
                                                       KAFKA_CODECS,
                                              .kafka_format = (flags & NATIVE_FORMAT) == 0,
                                              .log_append_time = (flags & LOG_APPEND_TIME) != 0,
                                              .keys_required = (flags & KEYS_REQUIRED) != 0};
    struct kafka_converted out;
    if (kafka_record_batch_convert(batch, &target, buffer, &out).error != 0) {
        sluice_assert(out.data == NULL);
        out_free(&out.also_invalid);
        return;
    }
    check_stored(&out, batch->count);
    memset((uint8_t *)out.data + out.len, 0, BATCH_SEAL_BYTES);
    free(out.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t *p = fuzz_copy(data, size);
    if (size >= AFTER_CRC && (data[0] & KEEP_CHECKSUM) == 0) {
        put_u32(p + AT_LENGTH, __builtin_bswap32((uint32_t)size - AFTER_LENGTH));
        put_u32(p + AT_CRC, __builtin_bswap32(crc32c(0, p + AFTER_CRC, size - AFTER_CRC)));
    }
    struct kafka_record_batch batch;
    if (kafka_record_batch_parse((struct kafka_bytes){p, size}, &batch).error == 0) {
        check_conversion(&batch, data[0]);
    }
    free(p);
    return 0;
}
