/* Tests of the calendar, with the C library as the reference. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/util/calendar.h"

static void conversions_agree_with_the_c_library(void **state)
{
    (void)state;
    unsigned seed = 1;
    /* From the year 1000, where strftime() starts to write four digits, to 9999. */
    for (time_t s = -30610224000; s < 253402300800; s += rand_r(&seed) % 20000000) {
        struct tm tm;
        gmtime_r(&s, &tm);
        struct calendar_time t = calendar_from_seconds(s);
        assert_in_range(t.day, 1, calendar_month_days(t.year, t.month));
        char expected[64], text[CALENDAR_TEXT_MAX];
        int64_t parsed;
        uint32_t us;
        strftime(expected, sizeof expected, "%Y-%m-%dT%H:%M:%SZ", &tm);
        assert_string_equal(calendar_format_iso(text, s), expected);
        assert_true(calendar_parse_iso(text, strlen(text), 0, &parsed, &us) && parsed == s);
        strftime(expected, sizeof expected, "%Y%m%dT%H%M%SZ", &tm);
        assert_string_equal(calendar_format_basic(text, s), expected);
        assert_true(calendar_parse_basic(text, strlen(text), &parsed) && parsed == s);
        strftime(expected, sizeof expected, "%a, %d %b %Y %H:%M:%S GMT", &tm);
        assert_string_equal(calendar_format_http(text, s), expected);
        assert_true(calendar_parse_http(text, strlen(text), &parsed) && parsed == s);
        strftime(expected, sizeof expected, "%a %b %d %H:%M:%S UTC %Y", &tm);
        assert_string_equal(calendar_format_java(text, s), expected);
    }
}

static void extreme_times_are_formatted(void **state)
{
    (void)state;
    char text[CALENDAR_TEXT_MAX];
    assert_string_equal(calendar_format_iso_ms(text, 5), "1970-01-01T00:00:00.005Z");
    assert_string_equal(calendar_format_iso(text, INT64_MAX), "292277026596-12-04T15:30:07Z");
    assert_string_equal(calendar_format_basic(text, INT64_MAX), "99991231T235959Z");
    assert_string_equal(calendar_format_basic(text, INT64_MIN), "00000101T000000Z");
}

static void each_iso_option_admits_its_form(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        unsigned option;
        int64_t seconds;
    } cases[] = {
        {"1971", ISO_PARTIAL_DATE, 365 * 86400},
        {"1970-02", ISO_PARTIAL_DATE, 31 * 86400},
        {"1970-01-02", ISO_PARTIAL_DATE, 86400},
        {"1970-02-29T00:00:00Z", ISO_ANY_DAY, 59 * 86400},
        {"1970/01/02T00:00:00Z", ISO_SLASHES, 86400},
        {"1970-01-01 00:00:01Z", ISO_SPACE, 1},
        {"1970-01-01T00:01Z", ISO_OPTIONAL_SECONDS, 60},
        {"1970-01-01T00:00:60Z", ISO_LEAP_SECOND, 60},
        {"1970-01-01T00:00:01.Z", ISO_EMPTY_FRACTION, 1},
        {"1970-01-01T00:00:01", ISO_LOOSE_ZONE, 1},
        {"1970-01-01T00:00:00+02", ISO_LOOSE_ZONE, -7200},
        {"1970-01-01T00:00:00-0130", ISO_LOOSE_ZONE, 5400},
    };
    int64_t seconds;
    uint32_t us;
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        const char *text = cases[i].text;
        assert_false(calendar_parse_iso(text, strlen(text), ~cases[i].option, &seconds, &us));
        assert_true(calendar_parse_iso(text, strlen(text), cases[i].option, &seconds, &us));
        assert_int_equal(seconds, cases[i].seconds);
    }
    const char *fine = "1970-01-01T01:00:00.1234567+01:00";
    assert_false(calendar_parse_iso(fine, strlen(fine), ISO_EXACT, &seconds, &us));
    assert_true(calendar_parse_iso(fine, strlen(fine), 0, &seconds, &us));
    assert_int_equal(seconds, 0);
    assert_int_equal(us, 123456);
    struct calendar_instant t;
    assert_true(calendar_parse_instant(fine, strlen(fine), 0, &t) && !t.is_truncated);
    assert_int_equal(t.ns, 123456700);
    fine = "1970-01-01T00:00:00.1234567891Z";
    assert_true(calendar_parse_instant(fine, strlen(fine), 0, &t) && t.is_truncated);
    assert_int_equal(t.ns, 123456789);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conversions_agree_with_the_c_library),
        cmocka_unit_test(extreme_times_are_formatted),
        cmocka_unit_test(each_iso_option_admits_its_form),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
