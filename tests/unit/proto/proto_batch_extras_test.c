/* The extras section of a batch: its bytes, limits, validation, encryption and removal. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/batch_extras.h"
#include "proto/batch_layout.h"
#include "proto/batch_seal.h"
#include "proto/crc32c.h"
#include "proto/error.h"
#include "tests/unit/golden.h"

enum { BATCH_SPACE = 8192 };
struct test_batch {
    uint8_t p[BATCH_SPACE];
    size_t n;
};

static const uint8_t producer_id[16] = {1}, stream_id[16] = {2};

static int add_record(struct batch_builder *b, const char *key, size_t key_len, const char *data,
                      struct batch_extras x)
{
    char digest[BATCH_DIGEST_KEY];
    struct batch_record r = {.data = (const uint8_t *)data, .data_len = (uint32_t)strlen(data)};
    batch_set_kafka_key(&r, &x, key, key_len, digest);
    hash_key_of(r.key, r.key_len, &r.hash);
    return batch_builder_add_extras(b, &r, &x);
}

static struct test_batch finish(struct batch_builder *b, uint32_t flags, bool lz4)
{
    struct batch_identity id = {stream_id, 7, producer_id, 3, 41, flags};
    struct test_batch t;
    void *bytes;
    assert_int_equal(batch_builder_finish(b, &id, lz4, &bytes, &t.n), 0);
    assert_true(t.n + BATCH_SEAL_BYTES <= BATCH_SPACE);
    memcpy(t.p, bytes, t.n);
    free(bytes);
    return t;
}

static int check(const struct test_batch *t, uint32_t record_max, struct batch_header *h)
{
    void *scratch = NULL;
    int code = batch_check(t->p, t->n, record_max, &scratch, &(size_t){0}, h, NULL);
    free(scratch);
    return code;
}

static struct test_batch read_golden(void)
{
    struct test_batch t;
    t.n = golden_read("batch_extras", t.p, sizeof t.p);
    return t;
}

static void builder_writes_the_golden_batch(void **state)
{
    (void)state;
    const struct batch_record_header headers[] = {{"h", "v", 1, 1}, {"h", NULL, 1, 0}};
    uint8_t encoded[7];
    assert_int_equal(batch_headers_size(headers, 2), sizeof encoded);
    batch_headers_encode(headers, 2, encoded);
    const struct batch_extras none = {0};
    const struct batch_extras first = {.has_timestamp = true,
                                       .timestamp_ms = 1000,
                                       .headers = encoded,
                                       .headers_len = sizeof encoded,
                                       .n_headers = 2};
    const struct batch_extras third = {
        .has_timestamp = true, .timestamp_ms = 998, .null_value = true};
    struct batch_builder b;
    batch_builder_init(&b);
    for (int reuse = 0; reuse < 2; reuse++) {
        assert_int_equal(add_record(&b, "key", 3, "hello", first), 0);
        assert_int_equal(add_record(&b, NULL, 0, "b", none), 0);
        assert_int_equal(add_record(&b, "key", 3, "not null", third), SLUICE_E_INVALID);
        assert_int_equal(add_record(&b, "\x80", 2, "", third), 0);
        assert_int_equal(add_record(&b, "key", 3, "d", none), 0);
        struct test_batch built = finish(&b, BATCH_KAFKA_SEQUENCE, false), golden = read_golden();
        assert_int_equal(built.n, golden.n);
        assert_memory_equal(built.p, golden.p, golden.n);
    }
    batch_builder_deinit(&b);
}

static void reader_returns_the_golden_extras(void **state)
{
    (void)state;
    struct test_batch t = read_golden();
    struct batch_header h;
    assert_int_equal(check(&t, 34, &h), 0); /* a digest and the key itself */
    assert_true(h.max_timestamp_ms == 1000 && h.n_timestamps == 2);
    struct batch_extras_reader r;
    struct batch_extras x[4];
    batch_extras_open(&r, &h, t.p);
    for (size_t i = 0; i < ARRAY_LEN(x); i++) {
        assert_true(batch_extras_next(&r, &x[i]));
        assert_int_equal(x[i].has_timestamp, i % 2 == 0);
        assert_int_equal(x[i].null_value, i == 2);
    }
    assert_true(x[0].timestamp_ms == 1000 && x[2].timestamp_ms == 998 && x[2].key_len == 2);
    struct batch_record_header header;
    size_t position = 0;
    assert_true(batch_headers_next(&x[0], &position, &header));
    assert_memory_equal(header.value, "v", 1);
    assert_true(batch_headers_next(&x[0], &position, &header) && header.value == NULL);
    assert_false(batch_headers_next(&x[0], &position, &header));
    assert_int_equal(check(&t, 33, &h), SLUICE_E_TOO_LARGE);
}

static void kafka_keys_return_as_sent(void **state)
{
    (void)state;
    char umlauts[514];
    for (size_t i = 0; i < sizeof umlauts; i++) {
        umlauts[i] = "\xc3\xa4"[i % 2];
    }
    const struct {
        const char *key;
        uint32_t len, partition_key_len;
    } cases[] = {
        {NULL, 0, 1}, {"", 0, 32}, {BATCH_NO_KEY, 1, 32}, {umlauts, 512, 512}, {umlauts, 514, 32}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct batch_record r;
        struct batch_extras x;
        char digest[BATCH_DIGEST_KEY];
        uint32_t len;
        batch_set_kafka_key(&r, &x, cases[i].key, cases[i].len, digest);
        assert_int_equal(r.key_len, cases[i].partition_key_len);
        assert_ptr_equal(batch_kafka_key(&r, &x, &len), cases[i].key);
        assert_int_equal(len, cases[i].len);
    }
}

static int check_with_extras(const void *extras, uint32_t n)
{
    struct test_batch t = read_golden();
    struct batch_header h;
    t.n = batch_strip(t.p);
    memcpy(t.p + t.n, extras, n);
    t.n += n;
    put_u32(t.p + POS_EXTRAS, n);
    put_u32(t.p + POS_TOTAL_LEN, (uint32_t)t.n);
    put_u32(t.p + POS_BODY_CRC, crc32c(0, t.p + BATCH_HEADER_SIZE, t.n - BATCH_HEADER_SIZE));
    put_u32(t.p + POS_HEADER_CRC, batch_header_crc(t.p));
    return check(&t, BATCH_SPACE, &h);
}

static void malformed_extras_are_refused(void **state)
{
    (void)state;
    const struct {
        uint32_t n;
        uint8_t bytes[12];
    } cases[] = {
        {1, {16}},                                       /* an unknown flag */
        {1, {8}},                                        /* a null value with data */
        {5, {0}},                                        /* more entries than records */
        {2, {2, 1}},                                     /* a null key */
        {2, {2, 3}},                                     /* a negative length */
        {3, {4, 0, 0}},                                  /* no headers */
        {5, {4, 2, 4, 1, 1}},                            /* a null name */
        {7, {4, 2, 8, 0, 0, 0, 0}},                      /* more headers than counted */
        {7, {4, 4, 8, 2, 'h', 2, 'v'}},                  /* fewer */
        {10, {4, 2, 14, 128, 128, 128, 128, 128, 0, 0}}, /* an overlong length */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_int_equal(check_with_extras(cases[i].bytes, cases[i].n), SLUICE_E_INVALID);
    }
    const uint8_t entry[] = {7, 0xd0, 0x0f, 2, 'k', 2, 8, 2, 'h', 2, 'v'};
    for (uint32_t n = 1; n <= sizeof entry; n++) {
        assert_int_equal(check_with_extras(entry, n), n < sizeof entry ? SLUICE_E_INVALID : 0);
    }
}

static void extras_count_towards_limits_and_usage(void **state)
{
    (void)state;
    enum { HUGE_KEY = 6 << 20 };
    char *key = xcalloc(1, HUGE_KEY);
    struct batch_builder b;
    struct batch_header h;
    batch_builder_init(&b);
    assert_int_equal(add_record(&b, key, 3000, "x", (struct batch_extras){0}), 0);
    struct test_batch t = finish(&b, 0, false);
    assert_int_equal(check(&t, BATCH_SPACE, &h), 0);
    assert_int_equal(h.kib, 3);
    assert_int_equal(batch_header_weight(&h), 32 + 1 + 3 + 3000);
    assert_int_equal(add_record(&b, key, HUGE_KEY, "", (struct batch_extras){0}), 0);
    assert_int_equal(add_record(&b, key, HUGE_KEY, "", (struct batch_extras){0}),
                     SLUICE_E_TOO_LARGE);
    assert_int_equal(batch_builder_add(&b, "k", 1, key, HUGE_KEY, &h.hash_min, false),
                     SLUICE_E_TOO_LARGE);
    assert_int_equal(b.count, 1);
    batch_builder_deinit(&b);
    free(key);
}

static struct test_batch build_many(bool extras, bool lz4)
{
    struct batch_builder b;
    batch_builder_init(&b);
    for (int i = 0; i < 100; i++) {
        struct batch_extras x = {.has_timestamp = extras,
                                 .timestamp_ms = i % 2 ? INT64_MIN : INT64_MAX};
        assert_int_equal(add_record(&b, "key", 3, "data", x), 0);
    }
    struct test_batch t = finish(&b, extras ? BATCH_KAFKA_SEQUENCE : 0, lz4);
    batch_builder_deinit(&b);
    struct batch_header h;
    assert_int_equal(check(&t, BATCH_SPACE, &h), 0);
    assert_int_equal(h.codec, lz4);
    batch_stamp_highest(t.p, h.max_timestamp_ms);
    batch_stamp(t.p, 1, 2, 3, 4);
    return t;
}

static void stripping_gives_the_older_format(void **state)
{
    (void)state;
    for (int lz4 = 0; lz4 < 2; lz4++) {
        struct test_batch t = build_many(true, lz4), damaged = t, old = build_many(false, lz4);
        assert_true(batch_is_extended(t.p) && !batch_is_extended(old.p));
        assert_int_equal(batch_strip(t.p), old.n);
        assert_memory_equal(t.p, old.p, old.n);
        damaged.p[BATCH_HEADER_SIZE] ^= 1;
        assert_false(batch_body_ok(damaged.p, batch_strip(damaged.p)));
    }
}

static void extras_are_encrypted(void **state)
{
    (void)state;
    static const uint8_t key[CRYPT_KEY] = {1}, nonce[CRYPT_NONCE] = {2}, wrapped[BATCH_DATA_KEY];
    struct test_batch plain = build_many(true, false), sealed = plain, opened;
    struct crypt_gcm *g = crypt_gcm_make();
    struct batch_header h;
    sealed.n = batch_seal(g, key, nonce, wrapped, sealed.p, plain.n);
    assert_int_equal(batch_header_decode(&h, sealed.p, sealed.n, false, NULL), 0);
    assert_null(memmem(sealed.p, sealed.n, plain.p + plain.n - 16, 16));
    assert_true(batch_unseal(g, key, sealed.p, sealed.n, opened.p));
    assert_memory_equal(opened.p, plain.p, plain.n);
    sealed.p[POS_HIGHEST_MS] ^= 1;
    assert_false(batch_unseal(g, key, sealed.p, sealed.n, opened.p));
    crypt_gcm_free(g);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(builder_writes_the_golden_batch),
        cmocka_unit_test(reader_returns_the_golden_extras),
        cmocka_unit_test(kafka_keys_return_as_sent),
        cmocka_unit_test(malformed_extras_are_refused),
        cmocka_unit_test(extras_count_towards_limits_and_usage),
        cmocka_unit_test(stripping_gives_the_older_format),
        cmocka_unit_test(extras_are_encrypted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
