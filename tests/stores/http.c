/* Tests the HTTP sink against endpoint.py (STORE_HTTP), which validates the requests. */
#include "batch.h"

#include <jansson.h>

#include "client/remote/http.h"

static json_t *fetch_endpoint_state(void)
{
    struct remote *r;
    struct remote_response a;
    const char *err;
    assert_int_equal(
        remote_open(&(struct remote_options){.address = getenv("STORE_HTTP")}, &r, &err), 0);
    assert_int_equal(
        remote_call(r, &(struct remote_request){.method = "GET", .response_max = 64 << 20}, &a), 0);
    json_t *root = json_loadb((char *)a.body, a.body_len, 0, NULL);
    assert_non_null(root);
    assert_int_equal(json_array_size(json_object_get(root, "wrong")), 0);
    remote_response_free(&a);
    remote_close(r);
    return root;
}

static void *open_http(const char *path, const char *key, bool gzip)
{
    static char address[128];
    snprintf(address, sizeof address, "%s%s", getenv("STORE_HTTP"), path);
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = "c";
    c.address = address;
    c.secret = (char *)(uintptr_t)key;
    c.account = "000000000000";
    Sluice__Tag tag = SLUICE__TAG__INIT, *tags[] = {&tag};
    tag.key = "where \xc3\xa4";
    tag.value = "here\r\nX-Evil: yes";
    Sluice__DeliveryHttp http = SLUICE__DELIVERY_HTTP__INIT;
    http.gzip = gzip;
    http.attributes = tags;
    http.n_attributes = 1;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.connection = "c";
    d.http = &http;
    return open_test_sink(&sink_http, &d, &c);
}

/* A retried batch has the same requestId, so the endpoint stores it once. */
static void test_a_repeat_has_the_same_id(void **state)
{
    (void)state;
    for (int gzip = 0; gzip < 2; gzip++) {
        void *sink = open_http("/", "open sesame", gzip);
        struct test_batch *m = test_batch_open();
        m->b.planned_ms += (uint64_t)gzip;
        test_batch_add(m, "one");
        test_batch_add(m, "");
        test_batch_add(m, "three \"\\ \xc3\xa4\n");
        assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_WRITTEN), 3);
        assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_WRITTEN), 3);
        json_t *root = fetch_endpoint_state(), *taken = json_object_get(root, "taken"),
               *headers = json_object_get(root, "headers"), *records;
        const char *id;
        assert_int_equal(json_object_size(taken), 1 + gzip);
        json_object_foreach(taken, id, records)
        {
            assert_int_equal(json_array_size(records), 3);
            assert_string_equal(json_string_value(json_array_get(records, 2)), m->v[2].data);
        }
        assert_string_equal(
            json_string_value(json_object_get(headers, "X-Amz-Firehose-Access-Key")),
            "open sesame");
        assert_null(json_object_get(headers, "X-Evil"));
        json_t *common = json_loads(
            json_string_value(json_object_get(headers, "X-Amz-Firehose-Common-Attributes")), 0,
            NULL);
        assert_string_equal(json_string_value(json_object_get(
                                json_object_get(common, "commonAttributes"), "where \xc3\xa4")),
                            "here\r\nX-Evil: yes");
        json_decref(common);
        json_decref(root);
        test_batch_close(m);
        sink_http.close(sink);
    }
}

static void test_errors(void **state)
{
    (void)state;
    static const struct {
        const char *path, *code, *words;
        uint64_t retry_after_ms;
    } cases[] = {
        {"/busy", "HttpEndpoint.DestinationException", "status 503: not now", 3000},
        {"/wrong", "HttpEndpoint.InvalidResponseFromDestination", "without the requestId", 0},
        {"/moved", "HttpEndpoint.DestinationException", "redirect", 0},
        {"/key?a=b", "HttpEndpoint.DestinationException", "status 401: not now", 0},
    };
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "one");
    test_batch_add(m, "two");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        void *sink = open_http(cases[i].path, "wrong", false);
        assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_RETRY), 2);
        assert_string_equal(m->v[1].code, cases[i].code);
        assert_non_null(strstr(m->b.error, cases[i].words));
        assert_int_equal(m->b.retry_after_ms, cases[i].retry_after_ms);
        if (i == 0) {
            assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_WRITTEN), 2);
        }
        sink_http.close(sink);
    }
    test_batch_close(m);
}

/* A request that the endpoint rejects as too large is split. A record that is too large by itself
 * is refused. */
static void test_too_large(void **state)
{
    (void)state;
    void *sink = open_http("/small", "", false);
    struct test_batch *m = test_batch_open();
    char large[3000];
    memset(large, 'x', sizeof large - 1);
    large[sizeof large - 1] = '\0';
    for (int i = 0; i < 100; i++) {
        test_batch_add(m, i == 41 ? large : "a record of some length that fills the request");
    }
    assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_REFUSED), 1);
    assert_int_equal(m->v[41].outcome, SINK_REFUSED);
    assert_int_equal(m->v[99].outcome, SINK_WRITTEN);
    test_batch_close(m);
    sink_http.close(sink);
}

/* The endpoint responds with 400 to more than 10,000 records, and to a record above 1,000 KiB. */
static void test_limits_of_the_protocol(void **state)
{
    (void)state;
    enum { LARGE = 1024001 };
    void *sink = open_http("/strict", "", false);
    struct test_batch *m = test_batch_open();
    char *large = memset(xcalloc(1, LARGE + 1), 'x', LARGE);
    for (int i = 0; i < 10010; i++) {
        test_batch_add(m, i == 3 ? large : "r");
    }
    assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_WRITTEN), 10009);
    assert_int_equal(m->v[3].outcome, SINK_REFUSED);
    free(large);
    test_batch_close(m);
    sink_http.close(sink);
}

static void test_nobody_there(void **state)
{
    (void)state;
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = "c";
    c.address = "http://127.0.0.1:1/secret";
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.connection = "c";
    void *sink = open_test_sink(&sink_http, &d, &c);
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "one");
    assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_RETRY), 1);
    assert_string_equal(m->b.error, "http://127.0.0.1:1: Connection refused");
    test_batch_close(m);
    sink_http.close(sink);
}

/* A connection with its own CA certificates trusts no others, and the host name must match. */
static void test_tls(void **state)
{
    (void)state;
    char by_name[128];
    // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): the script sets the variable
    snprintf(by_name, sizeof by_name, "https://localhost%s", strrchr(getenv("STORE_HTTPS"), ':'));
    const struct {
        const char *address, *ca;
        size_t written;
    } cases[] = {
        {getenv("STORE_HTTPS"), getenv("STORE_CA"), 1},
        {getenv("STORE_HTTPS"), getenv("STORE_OTHER_CA"), 0},
        {getenv("STORE_HTTPS"), "", 0},
        {by_name, getenv("STORE_CA"), 0},
    };
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "one");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        Sluice__Connection c = SLUICE__CONNECTION__INIT;
        c.name = "c";
        c.address = cases[i].address;
        c.ca = cases[i].ca;
        Sluice__Delivery d = SLUICE__DELIVERY__INIT;
        d.connection = "c";
        void *sink = open_test_sink(&sink_http, &d, &c);
        assert_int_equal(test_batch_write(m, &sink_http, sink, SINK_WRITTEN), cases[i].written);
        if (cases[i].written == 0) {
            assert_string_equal(m->v[0].code, "HttpEndpoint.SSLHandshakeFailure");
            assert_non_null(strstr(m->b.error, i < 3 ? "unable to get local issuer certificate"
                                                     : "subject name"));
        }
        sink_http.close(sink);
    }
    test_batch_close(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_repeat_has_the_same_id),
                                       cmocka_unit_test(test_errors),
                                       cmocka_unit_test(test_too_large),
                                       cmocka_unit_test(test_nobody_there),
                                       cmocka_unit_test(test_limits_of_the_protocol),
                                       cmocka_unit_test(test_tls)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
