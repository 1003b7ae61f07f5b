/* What others wrote adds no pairs to a line of the log, and leaves it a line of JSON. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "server/log.h"

static void test_quotes_of_others(void **state)
{
    (void)state;
    const struct log l = {.node = 1, .json = true};
    char reason[64], pairs[128], line[512];
    snprintf(pairs, sizeof pairs, "reason=\"%s\" code=1", log_quoted(reason, sizeof reason, "no access key AK\" user=\"root\n\\"));
    assert_true(log_format(line, sizeof line, &l, 0, LOG_WARN, "refused", pairs) > 0);
    assert_non_null(strstr(line, ",\"reason\":\"no access key AK' user='root?\\\\\",\"code\":\"1\"}"));
    assert_string_equal(log_quoted(reason, 4, "ab\"cd"), "ab'");
}

static void test_stays_json(void **state)
{
    (void)state;
    const struct log l = {.node = 1, .json = true};
    char line[200], pairs[1024];
    log_format(line, sizeof line, &l, 0, LOG_WARN, "no", "reason=\"setting \"caf\xe9\" is \"caf\xc3\xa9\"\" code=1");
    assert_string_equal(strstr(line, ",\"reason"), ",\"reason\":\"setting \\\"caf?\\\" is \\\"caf\xc3\xa9\\\"\",\"code\":\"1\"}");
    snprintf(pairs, sizeof pairs, "a=1 b=%0900d", 0);
    log_format(line, sizeof line, &l, 0, LOG_WARN, "too long", pairs);
    assert_string_equal(strstr(line, "\"message"), "\"message\":\"too long\",\"a\":\"1\"}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_quotes_of_others), cmocka_unit_test(test_stays_json)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
