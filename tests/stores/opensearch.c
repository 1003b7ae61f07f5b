/* Tests the OpenSearch sink against bulk.py (STORE_BULK) if set, otherwise against a real server
 * (STORE_OPENSEARCH). */
#include "batch.h"

#include <jansson.h>

#include "client/remote/http.h"
#include "proto/util/err.h"

static const char *address(void)
{
    return getenv("STORE_BULK") != NULL ? getenv("STORE_BULK") : getenv("STORE_OPENSEARCH");
}

static bool key_as_id;

static void *open_index(const char *name, Sluice__DeliveryIndex__Rotation rotation,
                        const char *id_path, const char *secret)
{
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = "c";
    c.address = address();
    c.user = "me";
    c.secret = secret;
    Sluice__DeliveryIndex index = SLUICE__DELIVERY_INDEX__INIT;
    index.name = name;
    index.rotation = rotation;
    index.id_path = id_path;
    index.key_as_id = key_as_id;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.to = SLUICE__CONNECTION__KIND__OPENSEARCH;
    d.connection = "c";
    d.index = &index;
    return open_test_sink(&sink_opensearch, &d, &c);
}

/* Sends a request and returns the parsed JSON response. `body` may be NULL. */
static json_t *call_json(const char *method, const char *path, const char *body)
{
    static const struct remote_header type = {"Content-Type", "application/json"};
    struct remote *r;
    struct remote_response a;
    const char *err;
    assert_int_equal(remote_open(&(struct remote_options){.address = address()}, &r, &err), 0);
    const struct remote_request q = {.method = method,
                                     .path = path,
                                     .headers = &type,
                                     .n_headers = 1,
                                     .body = body,
                                     .body_len = body != NULL ? strlen(body) : 0,
                                     .response_max = 64 << 20};
    assert_int_equal(remote_call(r, &q, &a), 0);
    json_t *root =
        json_loadb((char *)a.body, a.body_len, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    assert_non_null(root);
    remote_response_free(&a);
    remote_close(r);
    return root;
}

static json_t *get_json(const char *path)
{
    return call_json("GET", path, NULL);
}

static void administer(const char *method, const char *path, const char *body)
{
    json_t *response = call_json(method, path, body);
    assert_true(json_is_true(json_object_get(response, "acknowledged")));
    json_decref(response);
}

/* Returns the field "n" of a document, or 0 if there is no such document. */
static int get_n(const char *index, const char *id)
{
    char path[300];
    snprintf(path, sizeof path, "/%s/_doc/%s", index, id);
    json_t *root = get_json(path);
    int n = (int)json_number_value(json_object_get(json_object_get(root, "_source"), "n"));
    json_decref(root);
    return n;
}

static size_t count_documents(const char *index)
{
    char path[300];
    if (getenv("STORE_BULK") != NULL) {
        json_t *root = get_json("/");
        size_t n = json_object_size(json_object_get(root, index));
        json_decref(root);
        return n;
    }
    snprintf(path, sizeof path, "/%s/_refresh", index);
    json_decref(get_json(path));
    snprintf(path, sizeof path, "/%s/_count", index);
    json_t *root = get_json(path);
    size_t n = (size_t)json_number_value(json_object_get(root, "count"));
    json_decref(root);
    return n;
}

static void test_a_repeat_is_harmless(void **state)
{
    (void)state;
    void *sink =
        open_index("logs-\xc3\xa4", SLUICE__DELIVERY_INDEX__ROTATION__DAY, "", "open sesame");
    struct test_batch *m = test_batch_open();
    for (int i = 0; i < 5000; i++) {
        test_batch_add(m, i % 2 == 0 ? "\xef\xbb\xbf{\"n\": 1,\r\n \"text\": \"a\\nb \xc3\xa4 \\\" "
                                       "99999999999999999999\", \"big\": 1e30}\n"
                                     : "{\"n\":2}");
    }
    m->v[1].sub = 7; /* as in an aggregate: two records share one sequence number */
    m->v[1].offset = m->v[0].offset;
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 5000);
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 5000);
    assert_int_equal(count_documents(getenv("STORE_BULK") != NULL ? "logs-\xc3\xa4-2023-11-14"
                                                                  : "logs-%C3%A4-2023-11-14"),
                     5000);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_names_of_indexes(void **state)
{
    (void)state;
    static const struct {
        Sluice__DeliveryIndex__Rotation rotation;
        uint64_t s;
        const char *name;
    } cases[] = {
        {SLUICE__DELIVERY_INDEX__ROTATION__NEVER, 1456405200, "logs"},
        {SLUICE__DELIVERY_INDEX__ROTATION__HOUR, 1456405200, "logs-2016-02-25-13"},
        {SLUICE__DELIVERY_INDEX__ROTATION__DAY, 1456405200, "logs-2016-02-25"},
        {SLUICE__DELIVERY_INDEX__ROTATION__MONTH, 1456405200, "logs-2016-02"},
        {SLUICE__DELIVERY_INDEX__ROTATION__WEEK, 1704067199,
         "logs-2024-w01"}, /* Sunday, 2023-12-31 */
        {SLUICE__DELIVERY_INDEX__ROTATION__WEEK, 1703980799,
         "logs-2023-w52"}, /* the Saturday before */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        void *sink = open_index("logs", cases[i].rotation, "", "open sesame");
        struct test_batch *m = test_batch_open();
        test_batch_add(m, "{}");
        m->v[0].time_ms = cases[i].s * 1000;
        assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 1);
        assert_int_equal(count_documents(cases[i].name), 1);
        test_batch_close(m);
        sink_opensearch.close(sink);
    }
}

/* Invalid records are refused, and the rest of the batch is written. */
static void test_records_that_are_refused(void **state)
{
    (void)state;
    void *sink =
        open_index("logs.refused", SLUICE__DELIVERY_INDEX__ROTATION__NEVER, "", "open sesame");
    struct test_batch *m = test_batch_open();
    static const char *const records[] = {"{\"n\": 1}",
                                          "no JSON",
                                          "[1]",
                                          "",
                                          "{\"n\": \"abc\", \"bad\": 1}",
                                          "{\"n\": 2}",
                                          "{\"n\": 1}, {\"n\": 2}",
                                          "{\"n\":\"\\ud800\"}"};
    for (size_t i = 0; i < ARRAY_LEN(records); i++) {
        test_batch_add(m, records[i]);
    }
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_REFUSED), 6);
    assert_string_equal(m->v[1].message, "the record is not a JSON object");
    assert_string_equal(m->v[4].code, "400 mapper_parsing_exception");
    assert_non_null(strstr(m->v[4].message, "failed to parse"));
    assert_non_null(strstr(m->v[4].detail, "\"esIndexName\":\"logs.refused\""));
    assert_int_equal(m->v[5].outcome, SINK_WRITTEN);
    assert_int_equal(count_documents("logs.refused"), 2);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_ids_of_users(void **state)
{
    (void)state;
    void *sink =
        open_index("logs.ids", SLUICE__DELIVERY_INDEX__ROTATION__NEVER, "$.user.id", "open sesame");
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "{\"user\": {\"id\": \"a\\\"b/c\"}}");
    test_batch_add(m, "{\"user\": {\"id\": \"a\\\"b/c\"}, \"n\": 2}");
    test_batch_add(m, "{\"user\": {\"id\": 17}}");
    test_batch_add(m, "{\"user.id\": 17}");
    test_batch_add(m, "{\"n\": 17}");
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 5);
    assert_int_equal(count_documents("logs.ids"), 3);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

/* A record with an overlong id is refused up front; otherwise the store would reject the whole
 * request at every retry. */
static void test_an_id_that_is_too_long(void **state)
{
    (void)state;
    void *sink =
        open_index("logs.long", SLUICE__DELIVERY_INDEX__ROTATION__NEVER, "id", "open sesame");
    struct test_batch *m = test_batch_open();
    char records[2][600];
    for (int i = 0; i < 2; i++) {
        snprintf(records[i], sizeof records[i], "{\"id\": \"%0*d\"}", 513 - i, 0);
        test_batch_add(m, records[i]);
    }
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 1);
    assert_int_equal(m->v[0].outcome, SINK_REFUSED);
    assert_int_equal(count_documents("logs.long"), 1);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_a_store_that_is_busy(void **state)
{
    (void)state;
    if (getenv("STORE_BULK") == NULL) {
        return; /* a real server is busy only under load */
    }
    void *sink =
        open_index("logs.busy", SLUICE__DELIVERY_INDEX__ROTATION__NEVER, "", "open sesame");
    struct test_batch *m = test_batch_open();
    test_batch_add(m, "{\"n\": 1}");
    test_batch_add(m, "{\"busy\": 1}");
    test_batch_add(m, "{\"bad\": 1}");
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_RETRY), 1);
    assert_string_equal(m->v[1].code, "429 rejected_execution_exception");
    assert_string_equal(m->b.error, "queue is full");
    assert_int_equal(m->v[2].outcome, SINK_REFUSED);
    assert_string_equal(m->v[2].message, "failed to parse: not a number");
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_RETRY), 1);
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_WRITTEN), 2);
    assert_int_equal(count_documents("logs.busy"), 2);
    sink_opensearch.close(sink);

    sink = open_index("logs.busy", SLUICE__DELIVERY_INDEX__ROTATION__NEVER, "", "wrong");
    assert_int_equal(test_batch_write(m, &sink_opensearch, sink, SINK_RETRY), 3);
    assert_string_equal(m->b.error, "the server responded with status 401: missing authentication");
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void *open_plain(const char *index, const char *id_path)
{
    return open_index(index, SLUICE__DELIVERY_INDEX__ROTATION__NEVER, id_path, "open sesame");
}

static void test_several_documents(void **state)
{
    (void)state;
    void *sink = open_plain("logs.several", "");
    struct test_batch *m = TEST_BATCH("{'n':1}{'n':2}\n{'n':3}\n",
                                      "{'n':4} {'n':", "{'n':5}{'n':'abc','bad':'\\u0000'}{'n':6}");
    /* This record is larger than the mock accepts in one request. */
    char *large = calloc(3000, 100);
    for (int i = 0; i < 3000; i++) {
        sprintf(large + 90 * i, "{\"text\": \"%077d\"}\n", i);
    }
    test_batch_add(m, large);
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WRRW");
        assert_non_null(strstr(m->v[2].message, "2 of 3 documents are indexed"));
        assert_non_null(strstr(m->v[2].detail, "\"failedDocuments\":[2]"));
        assert_int_equal(count_documents("logs.several"), 3005);
    }
    free(large);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_ids_keep_their_digits(void **state)
{
    (void)state;
    void *sink = open_plain("logs.digits", "key.0");
    struct test_batch *m =
        TEST_BATCH("{'key':[2],'n':1}", "{'key':[2],'n':2,'ratio':1.5}", "{'key':[''],'n':3}",
                   "{'key':[9007199254740993],'n':4}{'key':[9007199254740992],'n':5}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WWWW");
    assert_int_equal(count_documents("logs.digits"), 4);
    assert_int_equal(get_n("logs.digits", "2"), 2);
    assert_int_equal(get_n("logs.digits", "9007199254740993"), 4);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static enum sink_test_result run_sink_test(const char *name, const char *secret)
{
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = "c";
    c.address = address();
    c.user = "me";
    c.secret = secret;
    const Sluice__Connection *connection = &c;
    Sluice__DeliveryIndex index = SLUICE__DELIVERY_INDEX__INIT;
    index.name = name;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.connection = "c";
    d.index = name != NULL ? &index : NULL;
    char message[ERR_MAX] = "";
    const struct sink_options o = {.delivery = &d, .connections = &connection, .n_connections = 1};
    enum sink_test_result result = sink_opensearch.test(&o, NULL, message);
    assert_true(message[0] != '\0');
    return result;
}

/* An index that cannot be written is not the fault of the records. */
static void test_closed_blocked_and_missing_indexes(void **state)
{
    (void)state;
    void *sink = open_plain("orders", "");
    struct test_batch *m = TEST_BATCH("{'n':1}", "{'n':2}{'n':3}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LL");
    assert_string_equal(m->v[0].code, "404 index_not_found_exception");
    assert_int_equal(run_sink_test(NULL, "open sesame"), SINK_TEST_PASSED);
    assert_int_equal(run_sink_test("orders", "open sesame"), SINK_TEST_INCONCLUSIVE);
    administer("PUT", "/orders", "{}");
    assert_int_equal(run_sink_test("orders", "open sesame"), SINK_TEST_PASSED);
    administer("POST", "/orders/_close", "");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LL");
    assert_string_equal(m->v[0].code, "400 index_closed_exception");
    assert_int_equal(run_sink_test("orders", "open sesame"), SINK_TEST_FAILED);
    administer("POST", "/orders/_open", "");
    administer("PUT", "/orders/_settings", "{\"index.blocks.write\": \"true\"}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LL");
    assert_int_equal(run_sink_test("orders", "open sesame"), SINK_TEST_FAILED);
    administer("PUT", "/orders/_settings", "{\"index.blocks.write\": \"false\"}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WW");
    assert_int_equal(count_documents("orders"), 3);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_data_streams(void **state)
{
    (void)state;
    administer("PUT", "/_index_template/logs.stream",
               "{\"index_patterns\": [\"logs.stream\"], \"data_stream\": {}}");
    void *sink = open_plain("logs.stream", "id");
    struct test_batch *m =
        TEST_BATCH("{'@timestamp':1,'id':'a'}", "{'@timestamp':2}", "{'@timestamp':3,'id':'a'}",
                   "{'@timestamp':4,'id':'b'}", "{'id':'a', '@timestamp':1}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WWRWD");
    assert_non_null(strstr(m->v[2].message, "a different document with the same id"));
    assert_non_null(strstr(m->b.warning, "duplicates of existing keys: 1 of 5 records"));
    assert_int_equal(count_documents("logs.stream"), 3);
    if (getenv("STORE_BULK") != NULL) {
        test_batch_close(m);
        m = TEST_BATCH("{'id':'private'}", "{'id':'private'}");
        assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WL");
        assert_non_null(strstr(m->v[1].message, "permission to read"));
    }
    test_batch_close(m);
    sink_opensearch.close(sink);
}

/* Only the mock can produce these responses on demand. */
static void test_unusual_responses(void **state)
{
    (void)state;
    if (getenv("STORE_BULK") == NULL) {
        return;
    }
    static const struct {
        const char *record, *outcomes;
    } cases[] = {
        {"{'response':'cut'}", "LLL"},
        {"{'response':'short'}", "LLL"},
        {"{'item':{'status':202}}", "WLW"},
        {"{'item':{'status':409}}", "WLW"},
        {"{'item':{'status':201,'error':'failed'}}", "WLW"},
        {"{'item':{'status':200,'result':'noop'}}", "WFW"},
        {"{'item':{'status':400,'error':{'type':'illegal_argument_exception',"
         "'reason':'no write index is defined for alias [a]'}}}",
         "WLW"},
        {"{'bad':'half'}", "WRW"},
        {"{'id':' '}", "WRW"},
    };
    void *sink = open_plain("logs.unusual", "id");
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct test_batch *m = TEST_BATCH("{'id':'a'}", cases[i].record, "{'id':'b'}");
        assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), cases[i].outcomes);
        test_batch_close(m);
    }
    /* A retried record must not replace a later one with its id. */
    struct test_batch *m =
        TEST_BATCH("{'id':'c','busy':1,'n':1}", "{'id':'d'}", "{'id':'c','n':2}");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LWL");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WWW");
    assert_int_equal(get_n("logs.unusual", "c"), 2);
    assert_int_equal(run_sink_test(NULL, "wrong"), SINK_TEST_FAILED);
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_delete_records(void **state)
{
    (void)state;
    key_as_id = true;
    void *sink = open_plain("logs.changes", "");
    key_as_id = false;
    struct test_batch *m = TEST_CHANGES("a", ""); /* before the index exists */
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "W");
    test_batch_close(m);
    m = TEST_CHANGES("a", "{'n':1}", "b", "{'n':2}", "['c','1']", "{'n':3}", "a", "", "d", "", "b",
                     "", "b", "{'n':4}", "\xff", "", "['c','1']", "");
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "WWWWWWWRW");
        assert_int_equal(count_documents("logs.changes"), 1);
        assert_int_equal(get_n("logs.changes", "b"), 4);
    }
    test_batch_close(m);
    if (getenv("STORE_BULK") != NULL) { /* a retried upsert must not outlive its delete */
        m = TEST_CHANGES("e", "{'busy':1}", "b", "{'n':5}", "e", "");
        assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LWL");
        test_batch_close(m);
    }
    sink_opensearch.close(sink);

    sink = open_plain("logs.changes", "id");
    m = TEST_CHANGES("b", "");
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "R");
    assert_non_null(strstr(m->v[0].message, "--key-as-id"));
    test_batch_close(m);
    sink_opensearch.close(sink);
}

/* The mock takes only one of these records in a request, and always fails on the first. */
static void test_unsent_records(void **state)
{
    (void)state;
    if (getenv("STORE_BULK") == NULL) {
        return;
    }
    static char records[2][60000];
    void *sink = open_plain("logs.unsent", "");
    struct test_batch *m = test_batch_open();
    for (int i = 0; i < 2; i++) {
        snprintf(records[i], sizeof records[i], "{%s\"text\":\"%59000s\"}",
                 i == 0 ? "\"item\":{\"status\":500,\"error\":\"broken\"}," : "", "");
        test_batch_add(m, records[i]);
    }
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LL");
    assert_string_equal(m->b.error, "broken");
    assert_string_equal(m->v[1].message,
                        "not sent, because a request with earlier records failed: broken");
    assert_int_equal(m->v[0].unsent, 0);
    assert_int_equal(m->v[1].unsent, 1);
    m->b.last_attempt = true;
    assert_string_equal(test_batch_outcomes(m, &sink_opensearch, sink), "LW");
    test_batch_close(m);
    sink_opensearch.close(sink);
}

static void test_settings(void **state)
{
    (void)state;
    static const char *const wrong[] = {"", "Logs", "a b", "_logs", "a\"b", "a/b", "a\nb"};
    Sluice__Connection c = SLUICE__CONNECTION__INIT;
    c.name = "c";
    c.address = address();
    const Sluice__Connection *connection = &c;
    Sluice__DeliveryIndex index = SLUICE__DELIVERY_INDEX__INIT;
    Sluice__Delivery d = SLUICE__DELIVERY__INIT;
    d.connection = "c";
    d.index = &index;
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        char err[ERR_MAX] = "";
        index.name = wrong[i];
        assert_null(sink_opensearch.open(
            &(struct sink_options){.delivery = &d, .connections = &connection, .n_connections = 1},
            err));
        assert_true(err[0] != '\0');
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_repeat_is_harmless),
        cmocka_unit_test(test_names_of_indexes),
        cmocka_unit_test(test_records_that_are_refused),
        cmocka_unit_test(test_ids_of_users),
        cmocka_unit_test(test_a_store_that_is_busy),
        cmocka_unit_test(test_settings),
        cmocka_unit_test(test_an_id_that_is_too_long),
        cmocka_unit_test(test_several_documents),
        cmocka_unit_test(test_ids_keep_their_digits),
        cmocka_unit_test(test_closed_blocked_and_missing_indexes),
        cmocka_unit_test(test_data_streams),
        cmocka_unit_test(test_unusual_responses),
        cmocka_unit_test(test_delete_records),
        cmocka_unit_test(test_unsent_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
