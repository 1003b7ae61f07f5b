/* Java's date patterns. The expected texts follow the manual of DateTimeFormatter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/query/dialect/time_pattern.h"
#include "proto/base.h"

#define FEBRUARY_9_US INT64_C(1612828800000000) /* 2021-02-09 00:00, a Tuesday */
#define MINUTE_US INT64_C(60000000)

static void expect_text(const struct zoned_time *t, const char *pattern, const char *text)
{
    char err[ERR_MAX];
    struct strbuf out = {0};
    assert_true(time_pattern_check(pattern, err));
    time_pattern_format(pattern, t, &out);
    assert_string_equal(out.data, text);
    strbuf_free(&out);
}

static void test_formatting(void **state)
{
    (void)state;
    struct zoned_time t = {FEBRUARY_9_US + 5 * MINUTE_US + 7012345, 19800, true, "Asia/Kolkata"};
    expect_text(&t, "y yy uuuu M MM MMM LLLL d dd D DDD E EEEE",
                "2021 21 2021 2 02 Feb February 9 09 40 040 Tue Tuesday");
    expect_text(&t, "H kk K hh a m:ss S SSS SSSSSSSSS", "0 24 0 12 AM 5:07 0 012 012345000");
    expect_text(&t, "X XX XXXXX x Z ZZZZ ZZZZZ O z VV",
                "+0530 +0530 +05:30 +0530 +0530 GMT+05:30 +05:30 GMT+5:30 IST Asia/Kolkata");
    expect_text(&t, "'o''clock' ''[H'h']'['", "o'clock '0h[");
    t = (struct zoned_time){-1, 0, true, "UTC"};
    expect_text(&t, "yyyy-MM-dd HH:mm:ss.SSS X xxx Z OOOO z",
                "1969-12-31 23:59:59.999 Z +00:00 +0000 GMT UTC");
    t = (struct zoned_time){0, -7 * 3600, true, "America/Los_Angeles"};
    expect_text(&t, "X z", "-07 PDT");
    t = (struct zoned_time){0, -1800, true, "Atlantic/Unknown"};
    expect_text(&t, "XXXXX z", "-00:30 GMT-00:30");
}

static void test_parsing(void **state)
{
    (void)state;
    static const struct {
        const char *pattern, *text;
        int64_t us;         /* after FEBRUARY_9_US */
        int offset_minutes; /* -1 if the text has none */
        const char *zone;
    } cases[] = {
        {"yyyy-MM-dd'T'HH:mm:ssX", "2021-02-09T00:01:00Z", MINUTE_US, 0, ""},
        {"yyyyMMddHHmmssSSSZ", "20210209000000250-0130", 250000, -90, ""},
        {"yy-DDD SSSSSSSSS", "21-040 123456789", 123456, -1, ""},
        {"E, d MMM y hh:mm a O", "tue, 9 FEB 2021 12:01 AM GMT+8", MINUTE_US, 480, ""},
        {"d MMMM y h a z", "9 February 2021 12 PM CEST", 720 * MINUTE_US, 120, "CEST"},
        {"y-M-d VV", "2021-2-9 Etc/GMT+1", 0, -1, "Etc/GMT+1"},
        {"y-M-dXXX'['VV']'", "2021-2-9+01:00[Europe/Paris]", 0, 60, "Europe/Paris"},
        {"y-M-d[ HH[:mm[:ss]]][X]", "2021-2-9 00:02+01", 2 * MINUTE_US, 60, ""},
        {"y-M-d[ HH'h'][ mm'm']", "2021-2-9 03m", 3 * MINUTE_US, -1, ""},
        {"ss", "01", 1000000 - FEBRUARY_9_US, -1, ""},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct zoned_time t;
        if (!time_pattern_parse(cases[i].pattern, cases[i].text, &t)) {
            fail_msg("%s", cases[i].text);
        }
        assert_int_equal(t.local_us - FEBRUARY_9_US, cases[i].us);
        assert_int_equal(t.has_offset ? t.offset_s / 60 : -1, cases[i].offset_minutes);
        assert_string_equal(t.zone, cases[i].zone);
    }
}

static void test_invalid_input(void **state)
{
    (void)state;
    static const char *const texts[][2] = {{"y-M-d", "2021-02-29"},
                                           {"y-M-d", "2021-13-01"},
                                           {"y-D", "2021-366"},
                                           {"HH", "24"},
                                           {"hh", "00"},
                                           {"HH", "10 "},
                                           {"HHX", "10"},
                                           {"X", "+18:01"},
                                           {"X", "+01:60"},
                                           {"X", "CET"},
                                           {"VV", ""},
                                           {"MMM", "Fe"}};
    static const char *const patterns[] = {"YYYY", "ww", "HHH", "V", "OO", "H]", "'H", "HH:mmT"};
    struct zoned_time t;
    char err[ERR_MAX];
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        assert_false(time_pattern_parse(texts[i][0], texts[i][1], &t));
    }
    for (size_t i = 0; i < ARRAY_LEN(patterns); i++) {
        assert_false(time_pattern_check(patterns[i], err));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_formatting),
        cmocka_unit_test(test_parsing),
        cmocka_unit_test(test_invalid_input),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
