/* Filter patterns, and the stored form of log groups. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/log_group.h"
#include "server/aws/logs/filter_pattern.h"
#include "tests/unit/golden.h"

static enum pattern_result match(const char *text, const char *message)
{
    char err[ERR_MAX];
    uint64_t cost = 0;
    struct filter_pattern *p = filter_pattern_parse(text, err);
    assert_string_equal(err, "");
    enum pattern_result result = filter_pattern_match(p, message, strlen(message), &cost);
    filter_pattern_free(p);
    return result;
}

static void test_patterns_select_messages(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        /* pattern, a message that matches, one that does not */
        {"ERROR disk", "disk: ERROR", "disk: error"},
        {"\"timed out\"", "it timed out.", "out timed"},
        {"?ERROR ?WARN", "WARN x", "INFO x"},
        {"?ERROR ?WARN disk", "disk", "ERROR"},
        {"ERROR -retry", "ERROR", "ERROR retry"},
        {"%^4[0-9]{2}$%", "404\n", "1404"},
        {"{ $.a.b[1] = \"x*z\" }", "INFO {\"a\":{\"b\":[0,\"xyz\"]}}", "{\"a\":{\"b\":[\"xyz\"]}}"},
        {"{ $.a = ab*ba }", "{\"a\":\"abba\"}", "{\"a\":\"aba\"}"},
        {"{ $.n >= 1e2 && $.n != 101 }", "{\"n\":100.0}", "{\"n\":101.0}"},
        {"{ $.n = 9007199254740993 }", "{\"n\":9007199254740993}", "{\"n\":9007199254740992}"},
        {"{ $.a = 1 || $.b = 1 && $.c = 1 }", "{\"a\":1}", "{\"b\":1}"},
        {"{ ($.a = 1 || $.b = 1) && $.c = 1 }", "{\"a\":1,\"c\":1}", "{\"a\":1}"},
        {"{ $.a IS NULL }", "{\"a\":null}", "{}"},
        {"{ $.a NOT EXISTS }", "{}", "no JSON"},
        {"{ $.['a.b'][*] = %^x% }", "{\"a.b\":[\"y\",\"x\"]}", "{\"a.b\":[\"yx\"]}"},
        {"[ip, time, request = *.html*, status = 4* || status = 500]",
         "::1 [1 May] \"GET /a.html\" 404\n", "::1 [1 May] \"GET /a.html\" 200\n"},
        {"[..., bytes > 1000]", "a b c 1001", "a 1001 c 1000"},
        {"[w1 = ERROR, w2]", "ERROR and much more", "ERROR"},
        {"[..., a = x, ...]", "w x", "w y z"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        if (match(cases[i][0], cases[i][1]) != PATTERN_MATCHES ||
            match(cases[i][0], cases[i][2]) != PATTERN_DIFFERS) {
            fail_msg("%s", cases[i][0]);
        }
    }
    assert_int_equal(match("", "x"), PATTERN_MATCHES);
    assert_int_equal(match("\" \"", "x"), PATTERN_MATCHES);
}

static void test_invalid_patterns_are_refused(void **state)
{
    (void)state;
    static const char *const cases[] = {
        "{",      "{}",    "{$.a}", "{$.a > x}", "{$.a = 1} x",      "{$[x] = 1}",
        "\"open", "%(a)%", "%[%",   "[a",        "[a = 1 && b = 2]", "?"};
    char err[ERR_MAX];
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_null(filter_pattern_parse(cases[i], err));
    }
}

static void test_matching_has_a_cost_limit(void **state)
{
    (void)state;
    char message[2000] = "";
    for (size_t i = 0; i + 1 < sizeof message; i++) {
        message[i] = "a "[i % 2];
    }
    assert_int_equal(match("%.*.*.*.*[xy]%", message), PATTERN_TOO_COSTLY);
    assert_int_equal(match("[..., a, ..., b, ..., c = x]", message), PATTERN_TOO_COSTLY);
}

static void test_stored_form(void **state)
{
    (void)state;
    const struct log_group_streams names = log_group_streams("abc");
    assert_string_equal(names.events.text, ">logs:900150983cd24fb0d6963f7d28e17f72");
    assert_string_equal(names.index.text, "@logs:900150983cd24fb0d6963f7d28e17f72");
    assert_true(internal_stream_is_of(names.index.text, INTERNAL_OF_LOG_GROUP));
    assert_false(internal_stream_is_of(">logs", INTERNAL_OF_LOG_GROUP));

    uint8_t golden[LOG_ITEM_VALUE_MAX], value[LOG_ITEM_VALUE_MAX];
    size_t n = golden_read("server_logs_fuzz.item", golden, sizeof golden);
    Sluice__LogStreamItem item = SLUICE__LOG_STREAM_ITEM__INIT;
    log_item_add_event(&item, 5, 950, 1000);
    log_item_add_event(&item, 9, 900, 2000);
    assert_int_equal(log_item_encode(&item, value).len, n);
    assert_memory_equal(value, golden, n);
    assert_int_equal(log_item_decode(&(Sluice__Item){.value = {n, golden}}).first_offset, 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_patterns_select_messages),
        cmocka_unit_test(test_invalid_patterns_are_refused),
        cmocka_unit_test(test_matching_has_a_cost_limit),
        cmocka_unit_test(test_stored_form),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
