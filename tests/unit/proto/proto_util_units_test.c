/* Tests proto/util/units.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/util/units.h"

struct units_case {
    const char *text;
    uint64_t value;
};

static void test_sizes_round_trip(void **state)
{
    (void)state;
    static const struct units_case cases[] = {
        {"0", 0},
        {"1025B", 1025},
        {"64KiB", 65536},
        {"1536KiB", 1572864},
        {"5MiB", 5242880},
        {"10GiB", 10737418240},
        {"18446744073709551615B", UINT64_MAX},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char text[UNITS_TEXT_MAX];
        uint64_t bytes;
        assert_true(units_parse_size(cases[i].text, 1, &bytes));
        assert_int_equal(bytes, cases[i].value);
        assert_string_equal(units_format_size(bytes, text), cases[i].text);
    }
}

static void test_durations_round_trip(void **state)
{
    (void)state;
    static const struct units_case cases[] = {
        {"0", 0},          {"1500ms", 1500},   {"90s", 90000},    {"5m", 300000},
        {"24h", 86400000}, {"36h", 129600000}, {"7d", 604800000},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char text[UNITS_TEXT_MAX];
        uint64_t ms;
        assert_true(units_parse_duration(cases[i].text, 1, &ms));
        assert_int_equal(ms, cases[i].value);
        assert_string_equal(units_format_duration(ms, text), cases[i].text);
    }
}

static void test_other_spellings(void **state)
{
    (void)state;
    static const struct units_case sizes[] = {
        {"2k", 2048},       {"2K", 2048},       {"5m", 5242880}, {"5M", 5242880},
        {"1g", 1073741824}, {"1G", 1073741824}, {"3", 3145728},
    };
    static const struct units_case durations[] = {
        {"1d", 86400000}, {"2w", 1209600000}, {"48", 172800000}};
    uint64_t n;
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        assert_true(units_parse_size(sizes[i].text, UNITS_MIB, &n));
        assert_int_equal(n, sizes[i].value);
    }
    for (size_t i = 0; i < ARRAY_LEN(durations); i++) {
        assert_true(units_parse_duration(durations[i].text, UNITS_HOUR_MS, &n));
        assert_int_equal(n, durations[i].value);
    }
}

static void test_invalid_values(void **state)
{
    (void)state;
    static const char *const invalid[] = {
        "",
        "m",
        "-5m",
        "+5m",
        " 5m",
        "5m ",
        "5 m",
        "1.5m",
        "0x10",
        "5MB",
        "5mm",
        "5Mi",
        "5ns",
        "5m5s",
        "18446744073709551616",
        "18446744073709551615m",
        "18446744073709551615",
    };
    uint64_t n = 7;
    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        assert_false(units_parse_size(invalid[i], 2, &n));
        assert_false(units_parse_duration(invalid[i], 2, &n));
    }
    assert_false(units_parse_size("5s", 1, &n));
    assert_false(units_parse_duration("5MiB", 1, &n));
    assert_int_equal(n, 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sizes_round_trip),
        cmocka_unit_test(test_durations_round_trip),
        cmocka_unit_test(test_other_spellings),
        cmocka_unit_test(test_invalid_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
