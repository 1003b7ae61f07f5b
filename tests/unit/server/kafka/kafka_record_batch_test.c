/* Converts batches from Kafka's Java client; refuses damaged ones and compression bombs (K2). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>
#include <lz4frame.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

#include "proto/base.h"
#include "proto/batch_extras.h"
#include "proto/crc32c.h"
#include "proto/error.h"
#include "server/codec/batch_convert.h"
#include "server/codec/kafka_batch.h"
#include "server/kafka/produce/record_batch.h"
#include "server/kafka/protocol/errors.h"
#include "tests/unit/golden.h"

enum { SAMPLE_MAX = 512, HEADER = 61, CODECS = 5, COMPRESSED_MAX = 16 << 20, LIMIT = 10 << 20 };

struct sample_batch {
    uint8_t bytes[SAMPLE_MAX];
    size_t len;
};

static const uint8_t stream_id[16] = {1};
static const struct kafka_batch_target any_record = {.identity.stream_id = stream_id,
                                                     .first = {{0x40}},
                                                     .last = {{0x41}},
                                                     .earliest_ms = INT64_MIN,
                                                     .latest_ms = INT64_MAX};

static struct sample_batch read_golden(const char *prefix, unsigned codec)
{
    static const char *const names[] = {"none", "gzip", "snappy", "lz4", "zstd"};
    char name[64];
    snprintf(name, sizeof name, "%s%s", prefix, names[codec]);
    struct sample_batch s = {0};
    s.len = golden_read(name, s.bytes, sizeof s.bytes);
    return s;
}

static struct sample_batch read_sample(unsigned codec)
{
    return read_golden("server_kafka_records_fuzz.", codec);
}

static struct kafka_batch_target in_kafka_format(enum kafka_codec codec)
{
    struct kafka_batch_target t = any_record;
    t.kafka_format = true;
    t.codec = codec;
    return t;
}

static struct sample_batch with_valid_framing(struct sample_batch s)
{
    put_u32(s.bytes + 8, __builtin_bswap32((uint32_t)s.len - 12));
    put_u32(s.bytes + 17, __builtin_bswap32(crc32c(0, s.bytes + 21, s.len - 21)));
    return s;
}

static struct kafka_refusal convert(struct sample_batch s, const struct kafka_batch_target *t,
                                    struct kafka_converted *out)
{
    struct kafka_record_batch b;
    static uint8_t buffer[KAFKA_LANE_BUFFER_SIZE];
    struct kafka_refusal r = kafka_record_batch_parse((struct kafka_bytes){s.bytes, s.len}, &b);
    *out = (struct kafka_converted){0};
    if (r.error == 0) {
        r = kafka_record_batch_convert(&b, t, buffer, out);
    }
    return r;
}

static int16_t error_of(struct sample_batch s)
{
    struct kafka_converted out = {0};
    const struct kafka_batch_target t = in_kafka_format(KAFKA_CODEC_LZ4);
    int16_t error = convert(s, &any_record, &out).error;
    free(out.data);
    assert_int_equal(convert(s, &t, &out).error, error);
    free(out.data);
    return error;
}

/* Checks what a native reader gets of a stored sample. */
static void check_stored_records(const void *stored, size_t len)
{
    struct batch_conversion c = {.limit = UINT64_MAX, .max_bytes = SIZE_MAX};
    assert_int_equal(batch_convert(&c, stored, len), 0);
    const struct out_buffer out = c.out;
    void *scratch = NULL;
    size_t size = 0;
    struct batch_header h;
    assert_int_equal(batch_check(out.data, out.len, SAMPLE_MAX, &scratch, &size, &h, NULL), 0);
    assert_true(h.record_count == 3 && h.hash_min.b[0] == 0x40 && h.hash_max.b[0] == 0x40);
    struct batch_reader reader;
    struct batch_extras_reader extras;
    struct batch_record r[3];
    struct batch_extras x[3];
    assert_int_equal(batch_reader_open(&reader, out.data, out.len, &scratch, &size, NULL), 0);
    batch_extras_open(&extras, &h, out.data);
    for (int i = 0; i < 3; i++) {
        assert_true(batch_reader_next(&reader, &r[i]) == 1 && batch_extras_next(&extras, &x[i]));
    }
    assert_true(r[0].key_len == 3 && r[0].data_len == 23 && x[0].timestamp_ms == 1700000000000);
    assert_memory_equal(r[0].key, "key", 3);
    assert_memory_equal(r[0].data, "value value value value", 23);
    assert_true(x[0].n_headers == 2 && x[0].headers_len == 7);
    assert_memory_equal(x[0].headers, "\002h\0021\002h\001", 7);
    assert_true(batch_key_is_null(r[1].key, r[1].key_len) && r[1].data_len == 0);
    assert_true(!x[1].null_value && x[1].timestamp_ms == 1699999999000);
    assert_true(x[2].key != NULL && x[2].key_len == 0);
    assert_true(x[2].null_value && x[2].timestamp_ms == 1700000000005);
    free(scratch);
    free(out.data);
}

/* Stores the sample with each codec, in both formats. */
static void check_sample_records(struct sample_batch s)
{
    for (unsigned i = 0; i < 2 * CODECS; i++) {
        struct kafka_batch_target t = in_kafka_format(i % CODECS);
        t.kafka_format = i >= CODECS;
        struct kafka_converted out;
        assert_int_equal(convert(s, &t, &out).error, 0);
        check_stored_records(out.data, out.len);
        free(out.data);
    }
}

static void test_golden_stored_batches(void **state)
{
    (void)state;
    for (unsigned codec = 0; codec < CODECS; codec++) {
        const struct sample_batch golden = read_golden("batch_kafka_", codec);
        check_stored_records(golden.bytes, golden.len);
        if (codec != KAFKA_CODEC_NONE) { /* so small a batch would be stored as a native one */
            const struct kafka_batch_target t = in_kafka_format(codec);
            struct kafka_converted out;
            assert_int_equal(convert(read_sample(codec), &t, &out).error, 0);
            assert_int_equal(out.len, golden.len);
            assert_memory_equal(out.data, golden.bytes, golden.len);
            assert_true(out.kib == 3 && out.put_units == 3 && out.largest_record == 33);
            free(out.data);
        }
    }
}

static void test_irregular_batches_are_not_passed_on(void **state)
{
    (void)state;
    struct kafka_converted out;
    const struct sample_batch plain = read_sample(KAFKA_CODEC_NONE);
    for (enum kafka_codec codec = KAFKA_CODEC_GZIP; codec < KAFKA_CODECS; codec++) {
        struct sample_batch s = read_sample(codec);
        s.len = HEADER;
        for (size_t at = HEADER, n = 10; at < plain.len; at += n, n = plain.len - at) {
            size_t len; /* two frames */
            uint8_t *frame = kafka_compress(codec, true, plain.bytes + at, n, &len);
            memcpy(s.bytes + s.len, frame, len);
            s.len += len;
            free(frame);
        }
        const struct kafka_batch_target t = in_kafka_format(codec);
        assert_int_equal(convert(with_valid_framing(s), &t, &out).error, 0);
        uint8_t records[SAMPLE_MAX];
        struct kafka_decompressed d = {.data = records, .limit = SAMPLE_MAX - 1};
        const size_t start = BATCH_HEADER_SIZE + KAFKA_BATCH_PREFIX;
        assert_int_equal(kafka_decompress(codec, (uint8_t *)out.data + start, out.len - start, &d),
                         0);
        assert_true(!d.irregular && d.len == plain.len - HEADER);
        free(out.data);
    }
    static const uint8_t attributes_and_offset_delta[] = {HEADER + 1, HEADER + 3};
    for (size_t i = 0; i < 2; i++) {
        struct sample_batch s = plain;
        s.bytes[attributes_and_offset_delta[i]] = 2;
        const struct kafka_batch_target t = in_kafka_format(KAFKA_CODEC_ZSTD);
        assert_int_equal(convert(with_valid_framing(s), &t, &out).error, 0);
        assert_true(((uint8_t *)out.data)[2] <= BATCH_LZ4);
        check_stored_records(out.data, out.len);
        free(out.data);
    }
}

static bool is_irregular(enum kafka_codec codec, const void *frame, size_t n, size_t len)
{
    struct kafka_decompressed d = {.data = xmalloc(len + 1), .limit = len};
    assert_int_equal(kafka_decompress(codec, frame, n, &d), 0);
    assert_int_equal(d.len, len);
    free(d.data);
    return d.irregular;
}

/* Java's client stops at an empty block, and then never gets past the batch. */
static void test_an_empty_lz4_block_is_irregular(void **state)
{
    (void)state;
    for (unsigned options = 0; options < 8; options++) {
        const LZ4F_preferences_t p = {.frameInfo = {.blockMode = LZ4F_blockIndependent,
                                                    .contentSize = options & 1,
                                                    .blockChecksumFlag = options >> 1 & 1,
                                                    .contentChecksumFlag = options >> 2}};
        static const uint8_t content[100000]; /* two blocks */
        uint8_t *frame = xmalloc(2 * sizeof content);
        size_t n = LZ4F_compressFrame(frame, 2 * sizeof content, content, sizeof content, &p);
        assert_false(is_irregular(KAFKA_CODEC_LZ4, frame, n, sizeof content));
        size_t checksum = p.frameInfo.blockChecksumFlag ? 4 : 0;
        size_t at = LZ4F_headerSize(frame, n);
        at += 4 + get_u32(frame + at) + checksum;
        memmove(frame + at + 4 + checksum, frame + at, n - at);
        memcpy(frame + at, "\0\0\0\x80\x05\x5d\xcc\x02", 4 + checksum);
        assert_true(is_irregular(KAFKA_CODEC_LZ4, frame, n + 4 + checksum, sizeof content));
        free(frame);
    }
}

static void test_an_oversized_zstd_block_is_irregular(void **state)
{
    (void)state;
    static const struct {
        uint32_t window_bits, len;
        bool irregular;
    } cases[] = {{21, 128 << 10, false}, {21, (128 << 10) + 1, true},
                 {10, 1024, false},      {10, 1025, true},
                 {27, 10, false},        {28, 10, true}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint8_t frame[10] = {0x28, 0xb5, 0x2f,
                             0xfd, 0,    (uint8_t)((cases[i].window_bits - 10) << 3)};
        put_u32(frame + 6, cases[i].len << 3 | 3); /* the last block, which repeats a zero */
        assert_int_equal(is_irregular(KAFKA_CODEC_ZSTD, frame, sizeof frame, cases[i].len),
                         cases[i].irregular);
    }
    for (size_t len = 1; len < 5000000; len *= 4) { /* each length of the header */
        uint8_t *content = xcalloc(1, len);
        size_t n;
        uint8_t *frame = kafka_compress(KAFKA_CODEC_ZSTD, true, content, len, &n);
        assert_false(is_irregular(KAFKA_CODEC_ZSTD, frame, n, len));
        free(frame);
        free(content);
    }
}

static void test_every_codec(void **state)
{
    (void)state;
    for (unsigned codec = 0; codec < CODECS; codec++) {
        struct sample_batch s = read_sample(codec);
        struct kafka_record_batch b;
        kafka_record_batch_parse((struct kafka_bytes){s.bytes, s.len}, &b);
        assert_true(b.codec == codec && b.producer_id == 77 && b.epoch == 3 && b.sequence == 41);
        check_sample_records(s);
    }
    enum { XERIAL_FRAMING = 20 }; /* librdkafka sends the block alone */
    struct sample_batch raw = read_sample(KAFKA_CODEC_SNAPPY);
    raw.len -= XERIAL_FRAMING;
    memmove(raw.bytes + HEADER, raw.bytes + HEADER + XERIAL_FRAMING, raw.len - HEADER);
    check_sample_records(with_valid_framing(raw));
}

static void test_wrong_lengths_and_flipped_bits(void **state)
{
    (void)state;
    for (unsigned codec = 0; codec < CODECS; codec++) {
        const struct sample_batch whole = read_sample(codec);
        struct sample_batch s = whole;
        for (s.len = 0; s.len < whole.len + 8; s.len += s.len + 1 == whole.len ? 2 : 1) {
            assert_int_equal(error_of(s), KAFKA_E_INVALID_RECORD);
            assert_true(s.len < HEADER ||
                        error_of(with_valid_framing(s)) == KAFKA_E_INVALID_RECORD);
        }
        for (size_t bit = (size_t)17 * 8; bit < whole.len * 8; bit++) {
            s = whole;
            s.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
            assert_int_equal(error_of(s), KAFKA_E_CORRUPT_MESSAGE);
        }
    }
}

static void test_invalid_fields(void **state)
{
    (void)state;
    static const struct {
        uint8_t position, value;
        int16_t error;
    } cases[] = {
        {16, 1, KAFKA_E_INVALID_RECORD}, /* magic */
        {22, 5, KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE},
        {22, 8, KAFKA_E_INVALID_TIMESTAMP},
        {22, 16, KAFKA_E_NONE},             /* transactional */
        {22, 32, KAFKA_E_INVALID_RECORD},   /* a control batch */
        {26, 3, KAFKA_E_INVALID_RECORD},    /* last offset delta */
        {51, 0x80, KAFKA_E_INVALID_RECORD}, /* epoch */
        {53, 0x80, KAFKA_E_INVALID_RECORD}, /* sequence */
        {60, 0, KAFKA_E_INVALID_RECORD},    /* count */
        {61, 1, KAFKA_E_INVALID_RECORD},    /* a record of length -1 */
        {65, 3, KAFKA_E_INVALID_RECORD},    /* a key of length -2 */
        {93, 6, KAFKA_E_INVALID_RECORD},    /* one header too many */
        {94, 1, KAFKA_E_INVALID_RECORD},    /* a null header name */
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct sample_batch s = read_sample(KAFKA_CODEC_NONE);
        s.bytes[cases[i].position] = cases[i].value;
        assert_int_equal(error_of(with_valid_framing(s)), cases[i].error);
    }
    struct sample_batch many = read_sample(KAFKA_CODEC_NONE);
    many.bytes[24] = many.bytes[58] = 1; /* it claims 65,539 records */
    assert_int_equal(error_of(with_valid_framing(many)), KAFKA_E_INVALID_RECORD);
}

static void test_topic_rules_name_the_record(void **state)
{
    (void)state;
    struct kafka_converted out;
    struct kafka_batch_target t = any_record;
    t.latest_ms = 1700000000004;
    struct kafka_refusal r = convert(read_sample(KAFKA_CODEC_NONE), &t, &out);
    assert_true(r.error == KAFKA_E_INVALID_TIMESTAMP && r.record == 3);
    t.keys_required = true;
    r = convert(read_sample(KAFKA_CODEC_NONE), &t, &out);
    assert_true(r.error == KAFKA_E_INVALID_TIMESTAMP && r.record == 2);
    assert_true(out.also_invalid.len == 4 && get_u32(out.also_invalid.data) == 2);
    out_free(&out.also_invalid);
    t.latest_ms = INT64_MAX;
    r = convert(read_sample(KAFKA_CODEC_NONE), &t, &out);
    assert_true(r.error == KAFKA_E_INVALID_RECORD && r.record == 2 && out.also_invalid.len == 0);
}

/* Writes one frame of n zeros, and returns its length. */
static size_t compress_zeros(enum kafka_codec codec, size_t n, uint8_t *out)
{
    uint8_t *zeros = xcalloc(1, n);
    size_t len = COMPRESSED_MAX / 2;
    if (codec == KAFKA_CODEC_GZIP) {
        z_stream z = {
            .next_in = zeros, .avail_in = (uInt)n, .next_out = out, .avail_out = (uInt)len};
        deflateInit2(&z, 1, Z_DEFLATED, MAX_WBITS + 16, 8, Z_DEFAULT_STRATEGY);
        deflate(&z, Z_FINISH);
        len = z.total_out;
        deflateEnd(&z);
    } else if (codec == KAFKA_CODEC_SNAPPY) {
        memcpy(out, read_sample(codec).bytes + HEADER, 16);
        snappy_compress((char *)zeros, n, (char *)out + 20, &len);
        put_u32(out + 16, __builtin_bswap32((uint32_t)len));
        len += 20;
    } else if (codec == KAFKA_CODEC_LZ4) {
        len = LZ4F_compressFrame(out, len, zeros, n, NULL);
    } else {
        len = ZSTD_compress(out, len, zeros, n, 1);
    }
    free(zeros);
    return len;
}

static void test_bombs_stop_at_the_limit(void **state)
{
    (void)state;
    static const size_t excess[] = {1 << 20, 1, 0};
    uint8_t *frames = xmalloc(COMPRESSED_MAX);
    struct kafka_decompressed d = {.data = xmalloc(LIMIT + 1), .limit = LIMIT};
    for (enum kafka_codec codec = KAFKA_CODEC_GZIP; codec <= KAFKA_CODEC_ZSTD; codec++) {
        size_t first = compress_zeros(codec, LIMIT / 2, frames);
        for (size_t i = 0; i < 3; i++) {
            size_t len = first + compress_zeros(codec, LIMIT / 2 + excess[i], frames + first);
            int code = kafka_decompress(codec, frames, len, &d);
            assert_int_equal(code, excess[i] > 0 ? SLUICE_E_TOO_LARGE : 0);
            assert_true(code != 0 || d.len == LIMIT);
        }
    }
    free(d.data);
    free(frames);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_codec),
        cmocka_unit_test(test_golden_stored_batches),
        cmocka_unit_test(test_irregular_batches_are_not_passed_on),
        cmocka_unit_test(test_an_empty_lz4_block_is_irregular),
        cmocka_unit_test(test_an_oversized_zstd_block_is_irregular),
        cmocka_unit_test(test_wrong_lengths_and_flipped_bits),
        cmocka_unit_test(test_invalid_fields),
        cmocka_unit_test(test_topic_rules_name_the_record),
        cmocka_unit_test(test_bombs_stop_at_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
