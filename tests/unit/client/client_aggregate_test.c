/* Tests record aggregation: the encoding matches other libraries byte for byte, records round-trip,
 * and a malformed aggregate is treated as a plain record. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/lib/aggregate.h"
#include "proto/base.h"
#include "proto/md5.h"

static struct batch_record make_record(const char *key, const char *data, const char *hash)
{
    struct batch_record r = {.key = (const uint8_t *)key,
                             .key_len = (uint32_t)strlen(key),
                             .data = (const uint8_t *)data,
                             .data_len = (uint32_t)strlen(data)};
    if (hash != NULL) {
        r.has_hash = true;
        assert_true(hash_from_decimal(hash, &r.hash));
    }
    return r;
}

static void assert_same(const struct batch_record *a, const struct batch_record *b)
{
    assert_int_equal(a->key_len, b->key_len);
    assert_memory_equal(a->key, b->key, a->key_len);
    assert_int_equal(a->data_len, b->data_len);
    assert_memory_equal(a->data, b->data, a->data_len);
    assert_int_equal(a->has_hash, b->has_hash);
    if (a->has_hash) {
        assert_int_equal(hash_compare(&a->hash, &b->hash), 0);
    }
}

/* Aggregates the n records. Returns a buffer of *len bytes, which the caller frees. */
static uint8_t *build_aggregate(const struct batch_record *v, size_t n, size_t *len)
{
    struct aggregate_builder b;
    aggregate_builder_init(&b);
    for (size_t i = 0; i < n; i++) {
        size_t before = aggregate_builder_size(&b);
        assert_int_equal(aggregate_builder_add(&b, &v[i]), 0);
        assert_true(aggregate_builder_size(&b) - before <= aggregate_record_size(&v[i]));
    }
    *len = aggregate_builder_size(&b);
    uint8_t *out = malloc(*len);
    aggregate_builder_write(&b, out);
    aggregate_builder_deinit(&b);
    return out;
}

/* Decodes tests/golden/<name>.hex, in which '#' starts a comment. Returns a buffer of *n bytes,
 * which the caller frees. */
static uint8_t *golden_alloc(const char *name, size_t *n)
{
    char path[1000], line[4096];
    snprintf(path, sizeof path, "%s/%s.hex", SLUICE_GOLDEN_DIR, name);
    FILE *f = fopen(path, "r");
    assert_non_null(f);
    uint8_t *bytes = malloc(4096);
    *n = 0;
    while (fgets(line, sizeof line, f) != NULL) {
        unsigned v;
        for (const char *p = line; *p != '#' && sscanf(p, " %2x", &v) == 1; *n += 1) {
            assert_true(*n < 4096);
            bytes[*n] = (uint8_t)v;
            p += strspn(p, " ") + 2;
        }
    }
    fclose(f);
    return bytes;
}

static void assert_golden(const char *name, const struct batch_record *v, size_t n)
{
    size_t len, wanted;
    uint8_t *ours = build_aggregate(v, n, &len), *theirs = golden_alloc(name, &wanted);
    assert_int_equal(len, wanted);
    assert_memory_equal(ours, theirs, len);
    struct aggregate_reader r = {0};
    struct batch_record got;
    assert_true(aggregate_open(&r, theirs, wanted));
    assert_int_equal(r.n, n);
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(r.next, i);
        assert_true(aggregate_next(&r, &got));
        assert_same(&got, &v[i]);
    }
    assert_false(aggregate_next(&r, &got));
    aggregate_reader_deinit(&r);
    free(ours);
    free(theirs);
}

static void test_the_bytes_of_other_libraries(void **state)
{
    (void)state;
    static const char max[] = "340282366920938463463374607431768211455";
    char many[131] = "";
    memset(many, 'x', 130);
    struct batch_record v[] = {make_record("k\u00e9y", "one", NULL), make_record("b", "", NULL),
                               make_record("k\u00e9y", "", "0"), make_record("c", many, max),
                               make_record("b", "last", "0")};
    v[2].data = (const uint8_t *)"\0\xff";
    v[2].data_len = 2;
    assert_golden("aggregate_python", v, ARRAY_LEN(v));
    v[1] = make_record("b", "two", NULL);
    v[3] = make_record("c", "xyz", max);
    assert_golden("aggregate_kpl", v, ARRAY_LEN(v));
}

/* Compares the length and the MD5 trailer (last 16 bytes) of a large aggregate with the output of
 * aws_kinesis_agg for the same records. */
static void test_the_bytes_of_a_large_one(void **state)
{
    (void)state;
    enum { N = 1000 };
    static const uint8_t digest[] = {0xd4, 0xed, 0xad, 0xb0, 0x86, 0xc5, 0x53, 0x3e,
                                     0x0a, 0x63, 0xe1, 0x09, 0x55, 0xed, 0x9a, 0xcc};
    static char keys[N][16], hashes[N][48], data[300];
    static struct batch_record v[N];
    memset(data, 'd', sizeof data);
    for (uint64_t i = 0; i < N; i++) {
        snprintf(keys[i], sizeof keys[i], "key-%d", (int)(i * i % 613));
        unsigned top = (unsigned)((unsigned __int128)i * 1000000000000000000u / 7 % 97);
        snprintf(hashes[i], sizeof hashes[i], top > 0 ? "%u%030d" : "%u", top, 0);
        v[i] = make_record(keys[i], "", i % 3 == 0 ? hashes[i] : NULL);
        v[i].data = (const uint8_t *)data;
        v[i].data_len = (uint32_t)(i * 7 % 300);
    }
    size_t len;
    uint8_t *out = build_aggregate(v, N, &len);
    assert_int_equal(len, 162314);
    assert_memory_equal(out + len - sizeof digest, digest, sizeof digest);
    free(out);
}

/* Recomputes the MD5 trailer of an aggregate whose message was modified. */
static void update_checksum(uint8_t *aggregate, size_t len)
{
    md5(aggregate + 4, len - 20, aggregate + len - 16);
}

static bool opens(const uint8_t *bytes, size_t len)
{
    struct aggregate_reader r = {0};
    /* exact size, so that the sanitizer detects an overread */
    uint8_t *copy = malloc(len > 0 ? len : 1);
    memcpy(copy, bytes, len);
    bool yes = aggregate_open(&r, copy, len);
    struct batch_record got;
    uint32_t n = 0;
    while (aggregate_next(&r, &got)) {
        n++;
    }
    assert_int_equal(n, yes ? r.n : 0);
    aggregate_reader_deinit(&r);
    free(copy);
    return yes;
}

static void test_what_is_damaged_is_a_plain_record(void **state)
{
    (void)state;
    const struct batch_record v[] = {make_record("one", "data", NULL),
                                     make_record("two", "more", "17")};
    size_t len;
    uint8_t *a = build_aggregate(v, 2, &len);
    assert_true(opens(a, len));
    for (size_t n = 0; n < len; n++) {
        assert_false(opens(a, n));
    }
    for (size_t bit = 0; bit < 8 * len; bit++) {
        a[bit / 8] ^= (uint8_t)(1 << bit % 8);
        assert_false(opens(a, len));
        a[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    free(a);
}

/* Wraps a protobuf message in the magic number and a valid checksum. Returns true if the result
 * opens as an aggregate. */
static bool message_opens(const char *message, size_t n)
{
    uint8_t a[200] = {0xf3, 0x89, 0x9a, 0xc2};
    assert_true(n + 20 <= sizeof a);
    memcpy(a + 4, message, n);
    update_checksum(a, n + 20);
    return opens(a, n + 20);
}
#define OPENS(text) message_opens(text, sizeof(text) - 1)

static void test_what_a_message_may_be(void **state)
{
    (void)state;
    assert_true(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x01x"));
    assert_true(OPENS("\x1a\x05\x08\0\x1a\x01x\x0a\x01k")); /* key table after the record */
    assert_true(OPENS("\x0a\x01k\x1a\x05\x1a\x01x\x08\0")); /* data before the index */
    assert_true(OPENS("\x0a\x01k\x1a\x04\x08\0\x1a\0"));    /* empty data */
    assert_true(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x01x\x22\x01z"));         /* unknown field */
    assert_true(OPENS("\x0a\x01k\x1a\x0a\x08\0\x1a\x01x\x22\x03\x0a\x01t")); /* a tag */
    assert_true(OPENS("\x0a\x01k\x12\x02"
                      "17\x1a\x07\x08\0\x10\0\x1a\x01x"));
    assert_false(OPENS("\x0a\x01k"));                              /* no record */
    assert_false(OPENS("\x1a\x05\x08\0\x1a\x01x"));                /* no key table */
    assert_false(OPENS("\x0a\x01k\x1a\x05\x08\1\x1a\x01x"));       /* key index out of range */
    assert_false(OPENS("\x0a\x01k\x1a\x07\x08\0\x10\0\x1a\x01x")); /* hash key index out of range */
    assert_false(OPENS("\x0a\x01k\x1a\x03\x1a\x01x"));             /* no key index */
    assert_false(OPENS("\x0a\x01k\x1a\x02\x08\0"));                /* no data field */
    assert_false(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x02x")); /* data extends past the record */
    assert_false(OPENS("\x0a\x01k\x1a\x06\x08\0\x1a\x01x")); /* record extends past the message */
    assert_false(OPENS("\x0a\x01k\x1a\x09\x08\0\x1a\x01x\x22\x02\x12\0")); /* a tag without a key */
    /* hash key is not a canonical decimal number */
    assert_false(OPENS("\x0a\x01k\x12\x02"
                       "07\x1a\x05\x08\0\x1a\x01x"));
    assert_false(OPENS("\x0a\x01k\x12\x02"
                       "7\0\x1a\x05\x08\0\x1a\x01x"));
    assert_false(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x01x\x80"));          /* truncated field */
    assert_false(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x01x\x02\0"));        /* field number 0 */
    assert_false(OPENS("\x0a\x01k\x1a\x05\x08\0\x1a\x01x\x2b\x2c"));      /* protobuf group */
    assert_false(OPENS("\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01k")); /* a length of 2^64 - 1 */
}

/* A builder is empty after a reset, and distinguishes keys that have a common prefix. */
static void test_a_builder_is_used_again(void **state)
{
    (void)state;
    struct aggregate_builder b;
    aggregate_builder_init(&b);
    char key[32];
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 500; i++) {
            snprintf(key, sizeof key, "%s%d", i % 2 != 0 ? "a long prefix, " : "", i / 4);
            struct batch_record r = make_record(key, "", NULL);
            assert_int_equal(aggregate_builder_add(&b, &r), 0);
        }
        assert_int_equal(b.n, 500);
        assert_int_equal(b.keys.n, 250);
        aggregate_builder_reset(&b);
        assert_int_equal(aggregate_builder_size(&b), 20);
    }
    aggregate_builder_deinit(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_bytes_of_other_libraries),
        cmocka_unit_test(test_the_bytes_of_a_large_one),
        cmocka_unit_test(test_what_is_damaged_is_a_plain_record),
        cmocka_unit_test(test_what_a_message_may_be),
        cmocka_unit_test(test_a_builder_is_used_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
