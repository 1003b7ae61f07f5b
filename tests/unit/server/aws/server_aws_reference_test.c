/* Compares the optimized encoders of the Kinesis data path with plain ones, on seeded input. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <openssl/bn.h>
#include <openssl/evp.h>

#include "client/common/kinesis_answer.h"
#include "proto/base.h"
#include "proto/seqno.h"
#include "server/aws/aws_ids.h"
#include "server/aws/aws_writer.h"

enum { ROUNDS = 20000, LENGTH_MAX = 127 };

static uint64_t draw_bits(uint64_t *seed, unsigned bits)
{
    *seed = *seed * 6364136223846793005ULL + 1442695040888963407ULL;
    return *seed >> (64 - bits);
}

/* Returns a value of any magnitude, and often the largest. */
static uint64_t draw_field(uint64_t *seed, unsigned bits)
{
    uint64_t value = draw_bits(seed, bits), shift = draw_bits(seed, 8) % bits;
    return draw_bits(seed, 2) == 0 ? (1ULL << bits) - 1 : value >> shift;
}

static void test_sequence_numbers_and_shard_ids(void **state)
{
    (void)state;
    uint64_t seed = 1;
    for (unsigned i = 0; i < ROUNDS; i++) {
        struct seqno s = {.shard = (uint32_t)draw_field(&seed, 32)};
        s.shard_created_s = draw_field(&seed, 36);
        s.offset = draw_field(&seed, 63);
        s.time_s = draw_field(&seed, 36);
        char plain[100], actual[SEQNO_TEXT_MAX];
        snprintf(plain, sizeof plain, "2%09llx%x%016llx00%09llx%08x2",
                 (unsigned long long)s.shard_created_s, s.shard & 15, (unsigned long long)s.offset,
                 (unsigned long long)s.time_s, s.shard);
        BIGNUM *number = NULL;
        assert_int_equal(BN_hex2bn(&number, plain), 47);
        char *decimal = BN_bn2dec(number);
        seqno_format(&s, actual);
        assert_string_equal(actual, decimal);
        OPENSSL_free(decimal);
        BN_free(number);

        snprintf(plain, sizeof plain, "shardId-%012u", s.shard);
        aws_shard_id_format(actual, s.shard);
        assert_string_equal(actual, plain);
    }
}

/* Fills `string` with characters of which few need an escape, and prints it as JSON. */
static void draw_string(uint64_t *seed, char string[LENGTH_MAX + 1], FILE *json)
{
    size_t n = draw_bits(seed, 6);
    fputc('"', json);
    for (size_t i = 0; i < n; i++) {
        int c = (int)(draw_bits(seed, 3) == 0 ? draw_bits(seed, 7) % 127 + 1 : 'a' + i % 26);
        string[i] = (char)c;
        if (c == '"' || c == '\\' || c == '\n') {
            fprintf(json, "\\%c", c == '\n' ? 'n' : c);
        } else {
            fprintf(json, c < ' ' ? "\\u%04x" : "%c", c);
        }
    }
    string[n] = '\0';
    fputc('"', json);
}

static size_t draw_data(uint64_t *seed, uint8_t data[LENGTH_MAX])
{
    size_t n = draw_bits(seed, 7);
    for (size_t i = 0; i < n; i++) {
        data[i] = (uint8_t)draw_bits(seed, 8);
    }
    return n;
}

static void check_record(void *seed, const uint8_t *data, size_t n)
{
    uint8_t expected[LENGTH_MAX];
    assert_int_equal(n, draw_data(seed, expected));
    assert_memory_equal(data, expected, n);
}

/* The response spans about a hundred of the writer's blocks. */
static void test_records_are_written_and_read(void **state)
{
    (void)state;
    uint64_t seed = 2, write_seed = 3, read_seed = 3;
    char *expected;
    size_t expected_n, bytes;
    FILE *json = open_memstream(&expected, &expected_n);
    struct aws_writer w;
    aws_writer_init(&w, AWS_JSON, SIZE_MAX, NULL);
    aws_write_object(&w);
    aws_member_write_list(&w, "Records");
    for (unsigned i = 0; i < ROUNDS; i++) {
        char key[LENGTH_MAX + 1], value[LENGTH_MAX + 1];
        uint8_t data[LENGTH_MAX], encoded[2 * LENGTH_MAX];
        size_t n = draw_data(&write_seed, data);
        EVP_EncodeBlock(encoded, data, (int)n);
        fprintf(json, "%s{\"Data\":\"%s\",", i == 0 ? "{\"Records\":[" : "},", (char *)encoded);
        draw_string(&seed, key, json);
        fputc(':', json);
        draw_string(&seed, value, json);
        aws_write_object(&w);
        aws_write_key(&w, "Data");
        aws_write_blob(&w, data, n);
        aws_member_write_text(&w, key, value);
        aws_write_object_end(&w);
    }
    aws_write_list_end(&w);
    aws_write_object_end(&w);
    fputs("}]}", json);
    fclose(json);

    const struct iovec *iov;
    unsigned n_iov;
    assert_int_equal(aws_writer_end(&w, &iov, &n_iov, &bytes), 0);
    assert_int_equal(bytes, expected_n);
    for (size_t i = 0, at = 0; i < n_iov; at += iov[i++].iov_len) {
        assert_memory_equal(iov[i].iov_base, expected + at, iov[i].iov_len);
    }
    aws_writer_deinit(&w);

    struct out_buffer scratch = {0};
    struct kinesis_page page = {.on_record = check_record, .user = &read_seed, .scratch = &scratch};
    assert_true(kinesis_page_read(false, expected, expected_n, &page));
    assert_int_equal(page.records, ROUNDS);
    out_free(&scratch);
    free(expected);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sequence_numbers_and_shard_ids),
        cmocka_unit_test(test_records_are_written_and_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
