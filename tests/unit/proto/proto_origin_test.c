/* Tests which requests a listener without authentication serves, using the headers of real
 * clients. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/origin.h"

/* Headers are written as "Name:value|Name:value". */
#define CHROME "User-Agent:Mozilla/5.0 (KHTML, like Gecko) Chrome/120|"
#define NEGOTIATES "Accept-Encoding:gzip, deflate|Accept-Language:en|"
#define LOCAL "Host:127.0.0.1:4571|"
#define NAMED "Host:db.test:4571|"

static struct origin_policy policy;
static bool tls;

static int setup(void **state)
{
    (void)state;
    policy = (struct origin_policy){0};
    tls = false;
    return 0;
}

/* Returns "allowed", or the list entry that the refusal suggests. */
static const char *decide(const char *method, const char *headers)
{
    static char missing[ORIGIN_SIZE];
    struct origin_request r = {.method = {method, strlen(method)}, .tls = tls};
    while (*headers != '\0') {
        size_t name = strcspn(headers, ":"), line = strcspn(headers, "|");
        origin_request_add_header(&r, (struct origin_span){headers, name},
                                  (struct origin_span){headers + name + 1, line - name - 1});
        headers += line + (headers[line] == '|');
    }
    return origin_request_is_allowed(&r, &policy, missing) ? "allowed" : missing;
}

#define EXPECT(result, method, headers) assert_string_equal(decide(method, headers), result)

static void programs_use_any_host(void **state)
{
    (void)state;
    EXPECT("allowed", "GET", "");
    EXPECT("allowed", "GET", NAMED "User-Agent:curl/8|Accept-Language:de");
    EXPECT("allowed", "GET", NAMED "User-Agent:python-requests/2|Accept-Encoding:gzip, deflate");
    EXPECT("allowed", "GET", NAMED "user-agent:node|sec-fetch-mode:cors|" NEGOTIATES);
    EXPECT("allowed", "GET", NAMED "User-Agent:Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4");
    EXPECT("allowed", "POST", NAMED CHROME NEGOTIATES);
}

static void foreign_origins_are_refused(void **state)
{
    (void)state;
    EXPECT("https://evil.test", "POST", LOCAL "Origin:https://evil.test");
    EXPECT("https://evil.test", "OPTIONS", LOCAL "ORIGIN:https://evil.test");
    EXPECT("https://evil.test", "GET", "origin:https://evil.test");
    EXPECT("http://127.0.0.1:3000", "POST", LOCAL "Origin:http://127.0.0.1:3000");
    EXPECT("http://127.0.0.1", "POST", LOCAL "Origin:http://127.0.0.1");
    EXPECT("http://localhost:4571", "POST", LOCAL "Origin:http://localhost:4571");
    EXPECT("https://127.0.0.1:4571", "POST", LOCAL "Origin:https://127.0.0.1:4571");
    EXPECT("", "POST", LOCAL "Origin:null");
    EXPECT("", "POST", LOCAL "Origin:null|Sec-Fetch-Site:cross-site");
    EXPECT("", "POST", LOCAL "Origin:");
    EXPECT("", "POST", LOCAL "Origin:http://a\"b");
}

static void embedding_is_refused_but_links_work(void **state)
{
    (void)state;
    EXPECT("", "GET", LOCAL "Sec-Fetch-Site:cross-site|Sec-Fetch-Mode:no-cors");
    EXPECT("", "GET",
           LOCAL "Sec-Fetch-Site:same-site|Sec-Fetch-Mode:navigate|Sec-Fetch-Dest:iframe");
    EXPECT("allowed", "GET",
           LOCAL "Sec-Fetch-Site:cross-site|Sec-Fetch-Mode:navigate|Sec-Fetch-Dest:document");
    EXPECT("allowed", "GET", LOCAL "Sec-Fetch-Site:none");
}

static void rebinding_is_refused(void **state)
{
    (void)state;
    EXPECT("http://db.test:4571", "POST", NAMED "Origin:http://db.test:4571");
    EXPECT("http://db.test:4571", "POST", NAMED "Origin:null|Sec-Fetch-Site:same-origin");
    EXPECT("http://db.test:4571", "GET", NAMED CHROME NEGOTIATES);
    EXPECT("http://db.test:4571", "HEAD", NAMED CHROME);
    /* The page has replaced every header that it can. */
    EXPECT("http://db.test:4571", "GET",
           NAMED "User-Agent:node|Accept-Language:*|Accept-Encoding:gzip, deflate");
    EXPECT("http://db.test:4571", "GET",
           NAMED "User-Agent:|Accept-Language:|Accept-Encoding:identity");
    EXPECT("http://127.0.0.1.evil.test", "GET", CHROME "Host:127.0.0.1.evil.test");
    EXPECT("http://localhost.evil.test", "GET", CHROME "Host:localhost.evil.test");
    EXPECT("", "GET", CHROME "Host:a$b.evil.test");
    EXPECT("", "GET", CHROME);
}

static void own_pages_work(void **state)
{
    (void)state;
    EXPECT("allowed", "POST", LOCAL "Origin:http://127.0.0.1:4571");
    EXPECT("allowed", "POST", LOCAL "Origin:null|Sec-Fetch-Site:same-origin");
    EXPECT("allowed", "POST", "Host:localhost:8080|Origin:http://localhost:8080");
    EXPECT("allowed", "POST", "Host:[::1]:4571|Origin:http://[::1]:4571");
    EXPECT("allowed", "GET", CHROME "Host:10.1.2.3");
    policy.own_host = "DB.test:4571";
    EXPECT("allowed", "GET", NAMED CHROME);
    tls = true;
    EXPECT("allowed", "POST", NAMED "Origin:https://db.test:4571");
    EXPECT("http://db.test:4571", "POST", NAMED "Origin:http://db.test:4571");
    EXPECT("https://db.test.evil", "GET", CHROME "Host:db.test.evil");
}

static void listed_origins_work(void **state)
{
    (void)state;
    policy.allowed = "https://App.test:443, http://db.test:4571";
    EXPECT("allowed", "POST", LOCAL "Origin:https://app.test");
    EXPECT("allowed", "OPTIONS", "Host:other.test|Origin:https://app.test");
    EXPECT("allowed", "GET", NAMED CHROME);
    EXPECT("allowed", "GET", CHROME "Host:app.test"); /* through a proxy that terminates TLS */
    EXPECT("http://app.test", "POST", LOCAL "Origin:http://app.test");
    EXPECT("https://app.test:444", "POST", LOCAL "Origin:https://app.test:444");
    EXPECT("https://app.test.evil", "POST", LOCAL "Origin:https://app.test.evil");
    EXPECT("https://evil.test", "POST", NAMED "Origin:https://evil.test");
    EXPECT("http://db.test:4567", "GET", CHROME "Host:db.test:4567");
    EXPECT("", "GET", NAMED "Sec-Fetch-Site:cross-site|Sec-Fetch-Mode:no-cors");
    policy.allowed = "*";
    EXPECT("allowed", "POST", LOCAL "Origin:null");
    EXPECT("allowed", "GET", NAMED "Sec-Fetch-Site:cross-site|Sec-Fetch-Mode:no-cors");
}

static void lists_are_validated(void **state)
{
    (void)state;
    static const char *const invalid[] = {
        "a.test",        "null",       "http://",    "://a",
        "http://a/",     "http://a:",  "http://a:0", "http://a:65536",
        "http://a:x",    "http://*.a", "http://u@a", "http://[::1",
        "http://[::1]x", "http://[]",  "http://:80", "http://a:4294967376"};
    struct origin_span entry;
    assert_true(origin_list_check("", &entry));
    assert_true(origin_list_check("*,http://a, https://[::1]:65535,moz-extension://a-b", &entry));
    for (size_t i = 0; i < ARRAY_LEN(invalid); i++) {
        assert_false(origin_list_check(invalid[i], &entry));
    }
    assert_false(origin_list_check("http://a,b,http://c", &entry));
    assert_true(entry.n == 1 && entry.p[0] == 'b');
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(programs_use_any_host, setup),
        cmocka_unit_test_setup(foreign_origins_are_refused, setup),
        cmocka_unit_test_setup(embedding_is_refused_but_links_work, setup),
        cmocka_unit_test_setup(rebinding_is_refused, setup),
        cmocka_unit_test_setup(own_pages_work, setup),
        cmocka_unit_test_setup(listed_origins_work, setup),
        cmocka_unit_test(lists_are_validated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
