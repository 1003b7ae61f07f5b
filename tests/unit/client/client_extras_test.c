/* Tests the packed and JSON forms of a record's extras, and Kafka's hash of keys. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/common/extras_json.h"
#include "client/lib/partitions.h"
#include "proto/base.h"
#include "tests/unit/golden.h"

enum { GOLDEN_MAX = 64 };

static const char golden_json[] =
    "{\"timestamp_ms\":1000,\"null_value\":true,\"key_base64\":\"/gA=\",\"headers\":["
    "{\"name\":\"a\",\"value\":\"1\"},{\"name\":\"b\",\"value\":null},"
    "{\"name_base64\":\"/w==\",\"value\":\"\\\"\\n\"},{\"name\":\"a\",\"value_base64\":\"AAE=\"}]}";

static bool parse(const char *text, struct extras_buffer *out)
{
    char err[ERR_MAX];
    json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);
    assert_non_null(value);
    bool ok = extras_json_parse(value, out, err);
    json_decref(value);
    return ok;
}

static void test_golden_converts_to_json_and_back(void **state)
{
    (void)state;
    uint8_t golden[GOLDEN_MAX];
    uint8_t packed[GOLDEN_MAX];
    size_t n = golden_read("record_extras", golden, sizeof golden);
    struct batch_extras x;
    struct strbuf json = {0};
    assert_true(extras_unpack(golden, n, &x));
    extras_json_add_member(&json, &x);
    assert_string_equal(json.data + strlen(",\"extras\":"), golden_json);
    assert_int_equal(extras_json_member_size(&x), json.len);
    strbuf_truncate(&json, 0);
    extras_json_add_header_map(&json, &x);
    assert_string_equal(json.data, "{\"a\":{\"base64\":\"AAE=\"},\"b\":null}");
    strbuf_free(&json);

    struct extras_buffer parsed = {0};
    assert_true(parse(golden_json, &parsed));
    assert_int_equal(extras_packed_size(&parsed.extras), n);
    extras_pack(&parsed.extras, packed);
    assert_memory_equal(packed, golden, n);
    extras_buffer_free(&parsed);
}

static void test_malformed_bytes_are_refused(void **state)
{
    (void)state;
    uint8_t golden[GOLDEN_MAX] = {0};
    size_t n = golden_read("record_extras", golden, sizeof golden);
    struct batch_extras x;
    for (size_t len = 1; len <= n + 1; len++) {
        assert_int_equal(extras_unpack(golden, len, &x), len == n);
    }
    golden[0] = 0x0f; /* an unknown flag */
    assert_false(extras_unpack(golden, n, &x));
    golden[0] = 0x05; /* a key length without a key */
    assert_false(extras_unpack(golden, n, &x));
}

static void test_invalid_json_is_refused(void **state)
{
    (void)state;
    static const char *const cases[] = {"[]",
                                        "{\"header\":[]}",
                                        "{\"timestamp_ms\":1.5}",
                                        "{\"null_value\":1}",
                                        "{\"key\":\"a\",\"key_base64\":\"YQ==\"}",
                                        "{\"key_base64\":\"!\"}",
                                        "{\"headers\":{\"a\":\"b\"}}",
                                        "{\"headers\":[{\"value\":\"b\"}]}",
                                        "{\"headers\":[{\"name\":\"a\",\"value\":1}]}"};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct extras_buffer parsed = {0};
        assert_false(parse(cases[i], &parsed));
        extras_buffer_free(&parsed);
    }
}

static void test_extras_must_fit_their_record(void **state)
{
    (void)state;
    static const char md5_of_nothing[] = "d41d8cd98f00b204e9800998ecf8427e";
    const struct batch_extras empty_key = {.key = (const uint8_t *)""};
    assert_null(extras_check(&empty_key, md5_of_nothing, BATCH_DIGEST_KEY, 1));
    assert_non_null(extras_check(&empty_key, "k", 1, 1));
    assert_non_null(extras_check(&(struct batch_extras){.null_value = true}, "k", 1, 1));
    assert_non_null(extras_check(&(struct batch_extras){.n_headers = 1}, "k", 1, 1));
}

/* tests/kafka/writers.py also compares the partitions with those of librdkafka. */
static void test_murmur2(void **state)
{
    (void)state;
    assert_int_equal(partitions_murmur2("", 0), 275646681);
    assert_int_equal(partitions_murmur2("21", 2), (uint32_t)-973932308);
    assert_int_equal(partitions_murmur2("abc", 3), 479470107);
    assert_int_equal(partitions_murmur2("foobar", 6), (uint32_t)-790332482);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_golden_converts_to_json_and_back),
        cmocka_unit_test(test_malformed_bytes_are_refused),
        cmocka_unit_test(test_invalid_json_is_refused),
        cmocka_unit_test(test_extras_must_fit_their_record),
        cmocka_unit_test(test_murmur2),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
