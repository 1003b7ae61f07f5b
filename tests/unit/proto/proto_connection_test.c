/* Tests the TLS modes of connections, especially of those that an older version stored.
 * tests/stores/connection_tls.sh covers new connections with real servers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/connection.h"

#define TLS(name) SLUICE__CONNECTION__TLS__##name

static Sluice__Connection database(const char *address, const char *ca, Sluice__Connection__Tls tls)
{
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = (char *)"db";
    c.kind = SLUICE__CONNECTION__KIND__POSTGRES;
    c.address = (char *)(uintptr_t)address;
    c.ca = (char *)(uintptr_t)ca;
    c.tls = tls;
    return c;
}

static void test_modes_and_warnings(void **state)
{
    (void)state;
    static const struct {
        const char *address, *ca;
        Sluice__Connection__Tls tls;
        const char *mode, *warning;
    } cases[] = {
        {"h/d", "", TLS(UNSET), "prefer", ""},
        {"h/d", "CA", TLS(UNSET), "verify-full", ""},
        {"h/d?sslmode=require", "", TLS(UNSET), "require", "server's certificate"},
        {"h/d?sslmode=verify-ca", "", TLS(UNSET), "verify-ca", "server's host name"},
        {"h/d?sslmode=verify-full", "", TLS(UNSET), "verify-full", ""},
        {"h/d?sslmode=disable", "", TLS(VERIFY), "disable", ""},
        {"h/d?sslmode=require", "", TLS(VERIFY), "verify-full", ""},
        {"h/d?sslmode=verify-full", "", TLS(NO_VERIFY), "require", ""},
        /* unknown TLS value from a later version */
        {"h/d?sslmode=require", "", 77, "verify-full", ""},
    };
    char warning[CONNECTION_WARNING_MAX];
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__Connection c = database(cases[i].address, cases[i].ca, cases[i].tls);
        assert_string_equal(connection_get_sslmode(&c), cases[i].mode);
        assert_int_equal(connection_format_warning(&c, true, warning), cases[i].warning[0] != 0);
        assert_non_null(strstr(warning, cases[i].warning));
    }
    Sluice__Connection c = database("h/d", "", TLS(UNSET));
    assert_true(connection_format_warning(&c, false, warning));
    assert_non_null(strstr(warning, "worker's own credentials"));
}

static void test_default_of_an_address_without_a_mode(void **state)
{
    (void)state;
    static const struct {
        const char *address;
        Sluice__Connection__Tls tls;
        const char *for_worker;
    } cases[] = {
        {"h:1/d", TLS(VERIFY), "h:1/d?sslmode=verify-full"},
        {"h/d", TLS(UNSET), "h/d?sslmode=verify-full"},
        {"h/d", TLS(NO_VERIFY), "h/d?sslmode=require"},
        {"127.0.0.1.example/d", TLS(VERIFY), "127.0.0.1.example/d?sslmode=verify-full"},
        {"localhost.example/d", TLS(VERIFY), "localhost.example/d?sslmode=verify-full"},
        {"[::12]:1/d", TLS(VERIFY), "[::12]:1/d?sslmode=verify-full"},
        {"h/d?sslmode=prefer", TLS(VERIFY), "h/d?sslmode=prefer"},
        {"127.0.0.2:1/d", TLS(VERIFY), "127.0.0.2:1/d"},
        {"localhost/d", TLS(VERIFY), "localhost/d"},
        {"[::1]:1/d", TLS(VERIFY), "[::1]:1/d"},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__Connection stored = database(cases[i].address, "", cases[i].tls);
        uint8_t body[200];
        size_t len = sluice__connection__pack(&stored, body);
        Sluice__Connection *c = sluice__connection__unpack(NULL, len, body);
        c->tls_by_default = true;
        connection_prepare_reply(c, true);
        assert_string_equal(c->address, cases[i].for_worker);
        sluice__connection__free_unpacked(c, NULL);
    }
}

static void test_changes_of_a_legacy_connection(void **state)
{
    (void)state;
    const Sluice__Connection stored = database("h/d?sslmode=require", "", TLS(UNSET));
    static const struct {
        const char *address, *ca;
        Sluice__Connection__Tls requested, chosen;
        bool needs_secret;
    } cases[] = {
        {"h/d?sslmode=require", "", TLS(UNSET), TLS(UNSET), false},
        {"h/d?sslmode=require", "", TLS(VERIFY), TLS(VERIFY), false},
        {"h/d?sslmode=require", "", TLS(NO_VERIFY), TLS(NO_VERIFY), false},
        {"h/d?sslmode=require", "CA", TLS(UNSET), TLS(VERIFY), false},
        {"other/d?sslmode=require", "", TLS(UNSET), TLS(VERIFY), true},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__Connection next = database(cases[i].address, cases[i].ca, cases[i].requested);
        next.tls = connection_choose_tls(&stored, &next);
        assert_int_equal(next.tls, cases[i].chosen);
        assert_int_equal(connection_needs_secret(&stored, &next) != NULL, cases[i].needs_secret);
    }
}

static void test_addresses_in_replies(void **state)
{
    (void)state;
    static const struct {
        const char *address;
        Sluice__Connection__Tls tls;
        const char *listed, *for_worker;
    } cases[] = {
        {"h/d?sslmode=require", TLS(VERIFY), "h/d?sslmode=require", "h/d?sslmode=verify-full"},
        {"h/d?sslmode=require", TLS(UNSET), "h/d?sslmode=require", "h/d?sslmode=require"},
        {"h/d", TLS(VERIFY), "h/d", "h/d"},
        {"me:p@ss@h:1/d", TLS(UNSET), "***@h:1/d", "***@h:1/d"},
        {"h/d?user=me&password=pass", TLS(UNSET), "h/d?***", "h/d?***"},
        {"@socket/d", TLS(UNSET), "@socket/d", "@socket/d"},
    };
    for (size_t i = 0; i < 2 * ARRAY_LEN(cases); i++) {
        Sluice__Connection stored = database(cases[i / 2].address, "", cases[i / 2].tls);
        uint8_t body[200];
        size_t len = sluice__connection__pack(&stored, body);
        Sluice__Connection *c = sluice__connection__unpack(NULL, len, body);
        connection_prepare_reply(c, i % 2);
        assert_string_equal(c->address, i % 2 ? cases[i / 2].for_worker : cases[i / 2].listed);
        assert_int_equal(c->warning[0] != '\0', c->tls == TLS(UNSET));
        sluice__connection__free_unpacked(c, NULL);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_modes_and_warnings),
                                       cmocka_unit_test(test_default_of_an_address_without_a_mode),
                                       cmocka_unit_test(test_changes_of_a_legacy_connection),
                                       cmocka_unit_test(test_addresses_in_replies)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
