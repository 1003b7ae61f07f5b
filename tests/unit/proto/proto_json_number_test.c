/* Tests that the JSON reader converts fractions exactly like strtod(). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/json_reader.h"

static void check_number(char *text)
{
    double expected = strtod(text, NULL);
    struct json_reader reader = {.at = text, .end = text + strlen(text)};
    struct json_level level;
    assert_int_equal(json_reader_next(&reader, &level), JSON_IS_FLOAT);
    assert_true(json_reader_ended(&reader));
    assert_memory_equal(&reader.number, &expected, sizeof expected);
}

static void edge_cases_match(void **state)
{
    (void)state;
    char cases[][24] = {"-0.0",
                        "0.0",
                        "1e2",
                        "1.5E-3",
                        "0.00000000000001",
                        "99999999999999.9",
                        "999999999999999.9",
                        "1234567890123456789"};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        check_number(cases[i]);
    }
}

static void random_fractions_match(void **state)
{
    (void)state;
    unsigned short seed[3] = {1, 2, 3};
    for (int i = 0; i < 200000; i++) {
        char text[24] = "-";
        long len = 3 + nrand48(seed) % 17;
        for (long k = 1; k <= len; k++) {
            text[k] = (char)('0' + nrand48(seed) % 10);
        }
        // NOLINTNEXTLINE(clang-analyzer-core.DivideZero): nrand48() is never negative
        text[text[1] == '0' ? 2 : 2 + nrand48(seed) % (len - 2)] = '.';
        check_number(text + i % 2);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(edge_cases_match),
        cmocka_unit_test(random_fractions_match),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
