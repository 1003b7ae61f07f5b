/* Secrets are removed from messages, in each form in which a server may repeat them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/util/secret_mask.h"

static void expect_masked(const char *secret, const char *message, const char *expected)
{
    char *text = xstrdup(message);
    assert_int_equal(secret_mask(text, strlen(text), secret), strlen(expected));
    assert_string_equal(text, expected);
    free(text);
}

static void test_escapes(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"s3cret", "s3cret, s3crets3cret", "***, ******"},
        {"a/b c&d=e", "q=a%2Fb%20c%26d%3de, a%2fb+c%26d=e.", "q=***, ***."},
        {"a/b\"c\\d", "{\"e\":\"a\\/b\\\"c\\\\d\"}", "{\"e\":\"***\"}"},
        {"k\xc3\xa4se\xf0\x9f\x94\x91", "'k\\u00e4se\\ud83d\\udd11'", "'***'"},
        {"a<b>&'c", "<M>a&lt;b&#62;&amp;&#x27;c</M>", "<M>***</M>"},
        {"100%25&amp;\\n", "is 100%25&amp;\\n!", "is ***!"},
        {"0123456789abcdef", "0123456789ab... or 012345", "***... or ***"},
        {"password123", "password refused", "password refused"},
        {"short", "short", "short"},
        {"s3cret", "% %7 \\ \\u12 \\ud83d\\u & &# &#x110000; %",
         "% %7 \\ \\u12 \\ud83d\\u & &# &#x110000; %"},
        {NULL, "text", "text"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        expect_masked(cases[i][0], cases[i][1], cases[i][2]);
    }
}

static void test_base64_at_every_offset(void **state)
{
    (void)state;
    static const char *const users[] = {"", "a:", "ab:", "abc:"};
    static const char *const secrets[] = {"s3cret", "s3cret?", "s3cret??"};
    for (size_t i = 0; i < ARRAY_LEN(users) * ARRAY_LEN(secrets); i++) {
        const char *secret = secrets[i / ARRAY_LEN(users)];
        char pair[32], digits[48] = "", message[64];
        snprintf(pair, sizeof pair, "%s%s", users[i % ARRAY_LEN(users)], secret);
        base64_encode(digits, pair, strlen(pair));
        snprintf(message, sizeof message, "Basic %s is wrong", digits);
        expect_masked(secret, message, "Basic *** is wrong");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_escapes),
                                       cmocka_unit_test(test_base64_at_every_offset)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
