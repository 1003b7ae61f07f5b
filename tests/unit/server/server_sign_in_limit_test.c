/* Guessing a secret is slow, and the failures of one party do not lock out others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "proto/error.h"
#include "server/console/sign_in_limit.h"

#define CHOSEN "a-chosen-secret!"
#define GENERATED "0123456789012345678901234567890123456789"

static struct sign_in_limit limit;
static uint64_t now_ms;

static int setup(void **state)
{
    (void)state;
    memset(&limit, 0, sizeof limit);
    now_ms = 0;
    return 0;
}

static int attempt(const char *source, const char *key, const char *expected, const char *secret)
{
    const struct sign_in_attempt a = {source, key, expected, secret, strlen(secret)};
    return sign_in_limit_verify(&limit, &a, now_ms);
}

/* Guesses until it is throttled. Returns the number of guesses that were evaluated. */
static unsigned guess(const char *source, const char *key, const char *expected)
{
    unsigned n = 0;
    while (n < 1000 && attempt(source, key, expected, "wrong") == SLUICE_E_UNAUTHENTICATED) {
        n++;
    }
    return n;
}

static void chosen_secrets_are_guessed_slowly(void **state)
{
    (void)state;
    assert_int_equal(guess("10.0.0.1", "A", CHOSEN), 20);
    assert_int_equal(attempt("10.0.0.1", "A", CHOSEN, CHOSEN), SLUICE_E_THROTTLED);
    now_ms = 9999;
    assert_int_equal(guess("10.0.0.1", "A", CHOSEN), 0);
    now_ms = 10000;
    assert_int_equal(attempt("10.0.0.1", "A", CHOSEN, CHOSEN), 0);
    assert_int_equal(guess("10.0.0.1", "A", CHOSEN), 1); /* the success did not reset the limit */
    now_ms = 1000000;
    assert_int_equal(guess("10.0.0.1", "A", CHOSEN), 20);
}

static void others_are_not_locked_out(void **state)
{
    (void)state;
    char key[16];
    for (unsigned i = 0; i < 2 * SIGN_IN_PAIRS_MAX; i++) {
        snprintf(key, sizeof key, "K%u", i);
        assert_int_equal(guess("10.0.0.1", key, NULL), i == 0 ? 20 : 0);
    }
    guess("10.0.0.1", "A", CHOSEN);
    guess("10.0.0.1", "G", GENERATED);
    assert_int_equal(attempt("10.0.0.2", "A", CHOSEN, CHOSEN), 0);
    assert_int_equal(attempt("10.0.0.1", "B", CHOSEN, CHOSEN), 0);
    assert_int_equal(attempt("10.0.0.1", "G", GENERATED, GENERATED), 0);
}

static void partial_secrets_are_wrong(void **state)
{
    (void)state;
    assert_int_equal(attempt("10.0.0.1", "A", NULL, ""), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(attempt("10.0.0.1", "A", CHOSEN, "a-chosen"), SLUICE_E_UNAUTHENTICATED);
    assert_int_equal(attempt("10.0.0.1", "A", CHOSEN, CHOSEN "x"), SLUICE_E_UNAUTHENTICATED);
}

static void an_ipv6_network_is_one_source(void **state)
{
    (void)state;
    assert_int_equal(guess("2001:db8::1", "A", CHOSEN), 20);
    assert_int_equal(guess("2001:db8::ffff:2", "A", CHOSEN), 0);
    assert_int_equal(guess("2001:db8:0:1::1", "A", CHOSEN), 20);
    assert_int_equal(guess("::ffff:10.0.0.1", "A", CHOSEN), 20);
    assert_int_equal(guess("::ffff:10.0.0.2", "A", CHOSEN), 20);
}

static void many_addresses_do_not_reset_the_limit(void **state)
{
    (void)state;
    char source[32];
    unsigned total = 0;
    for (unsigned i = 0; i < 4 * SIGN_IN_PAIRS_MAX; i++) {
        snprintf(source, sizeof source, "10.0.%u.%u", i / 256, i % 256);
        total += guess(source, "A", CHOSEN);
    }
    assert_int_equal(total, 20 * (SIGN_IN_PAIRS_MAX + 1));
    assert_int_equal(guess("10.0.0.0", "A", CHOSEN), 0);
    assert_int_equal(attempt("10.9.9.9", "G", GENERATED, GENERATED), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(chosen_secrets_are_guessed_slowly, setup),
        cmocka_unit_test_setup(others_are_not_locked_out, setup),
        cmocka_unit_test_setup(partial_secrets_are_wrong, setup),
        cmocka_unit_test_setup(an_ipv6_network_is_one_source, setup),
        cmocka_unit_test_setup(many_addresses_do_not_reset_the_limit, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
