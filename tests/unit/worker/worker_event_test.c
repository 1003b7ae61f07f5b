/* Tests the events that a mapping sends to a function and the parsing of its responses, field by
 * field against Lambda's JSON formats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include "client/worker/functions/event.h"
#include "proto/base.h"

enum { N = 4 };

static const struct event_source source = {.account = "123456789012",
                                           .region = "us-east-2",
                                           .stream = "lambda-stream",
                                           .function = "count",
                                           .shard = 6,
                                           .created_s = 1545000000};

static struct sluice_consumer_record records[N];
static const struct sluice_consumer_record *list[N];

static int setup(void **state)
{
    (void)state;
    for (unsigned i = 0; i < N; i++) {
        records[i] = (struct sluice_consumer_record){.key = "1",
                                                     .key_len = 1,
                                                     .data = "Hello, this is a test.",
                                                     .data_len = 22,
                                                     .offset = 100 + 3 * i,
                                                     .time_ms = 1545084650987 + i,
                                                     .subs = 1};
        list[i] = &records[i];
    }
    return 0;
}

static json_t *make_event(size_t n, const struct event_window *w)
{
    size_t len;
    char *text = event_write(&source, list, n, w, &len);
    assert_int_equal(strlen(text), len);
    json_t *o = json_loadb(text, len, 0, NULL);
    assert_non_null(o);
    free(text);
    return o;
}

static const char *text_at(json_t *o, const char *key)
{
    return json_string_value(json_object_get(o, key));
}

static void test_a_record(void **state)
{
    (void)state;
    char sequence[SEQNO_TEXT_MAX], id[100];
    event_sequence(&source, list[0], sequence);
    size_t len;
    char *text = event_write(&source, list, 1, NULL, &len), *wanted = xmalloc(2000);
    assert_true(len <= event_record_size(&source, list[0]) + 32);
    snprintf(id, sizeof id, "shardId-000000000006:%s", sequence);
    snprintf(
        wanted, 2000,
        "{\"Records\":[{\"kinesis\":{\"kinesisSchemaVersion\":\"1.0\",\"partitionKey\":\"1\","
        "\"sequenceNumber\":\"%s\",\"data\":\"SGVsbG8sIHRoaXMgaXMgYSB0ZXN0Lg==\","
        "\"approximateArrivalTimestamp\":1545084650.987},\"eventSource\":\"aws:kinesis\","
        "\"eventVersion\":\"1.0\",\"eventID\":\"%s\",\"eventName\":\"aws:kinesis:record\","
        "\"invokeIdentityArn\":\"arn:aws:iam::123456789012:role/count\","
        "\"awsRegion\":\"us-east-2\","
        "\"eventSourceARN\":\"arn:aws:kinesis:us-east-2:123456789012:stream/lambda-stream\"}]}",
        sequence, id);
    assert_string_equal(text, wanted);
    free(text);
    free(wanted);
}

static void test_any_key(void **state)
{
    (void)state;
    records[0].key = "a\"\\\n\x01\xc3\xa9";
    records[0].key_len = 7;
    records[1].key = "\xff";
    records[2].key = "caf\xe9";
    records[2].key_len = 4;
    records[2].data_len = 0;
    json_t *o = make_event(N, NULL), *all = json_object_get(o, "Records");
    assert_int_equal(json_array_size(all), N);
    assert_string_equal(text_at(json_object_get(json_array_get(all, 0), "kinesis"), "partitionKey"),
                        "a\"\\\n\x01\xc3\xa9");
    assert_string_equal(text_at(json_object_get(json_array_get(all, 1), "kinesis"), "partitionKey"),
                        "");
    json_t *binary = json_object_get(json_array_get(all, 2), "kinesis");
    assert_string_equal(text_at(binary, "partitionKey"), "caf?");
    assert_string_equal(text_at(binary, "partitionKeyBase64"), "Y2Fm6Q==");
    assert_string_equal(text_at(binary, "data"), "");
    json_decref(o);
}

static void test_a_window(void **state)
{
    (void)state;
    const char *counts = "{\"1\":282,\"2\":715}";
    struct event_window w = {.start_ms = 1607497440000,
                             .end_ms = 1607497560000,
                             .state = counts,
                             .state_len = strlen(counts)};
    json_t *o = make_event(1, &w), *window = json_object_get(o, "window");
    assert_string_equal(text_at(window, "start"), "2020-12-09T07:04:00Z");
    assert_string_equal(text_at(window, "end"), "2020-12-09T07:06:00Z");
    assert_int_equal(json_integer_value(json_object_get(json_object_get(o, "state"), "2")), 715);
    assert_string_equal(text_at(o, "shardId"), "shardId-000000000006");
    assert_string_equal(text_at(o, "eventSourceARN"),
                        "arn:aws:kinesis:us-east-2:123456789012:stream/lambda-stream");
    assert_true(json_is_false(json_object_get(o, "isFinalInvokeForWindow")));
    assert_true(json_is_false(json_object_get(o, "isWindowTerminatedEarly")));
    json_decref(o);
    w = (struct event_window){.end_ms = 1000, .final = true};
    o = make_event(0, &w);
    assert_int_equal(json_array_size(json_object_get(o, "Records")), 0);
    assert_true(json_is_object(json_object_get(o, "state")));
    assert_true(json_is_true(json_object_get(o, "isFinalInvokeForWindow")));
    json_decref(o);
}

/* ---- responses ---- */

static struct event_result parse_response(const char *payload, bool partial, bool window)
{
    const struct event_batch q = {
        .source = &source, .v = list, .n = N, .partial = partial, .window = window};
    struct event_result a;
    event_result_parse(&q, payload, strlen(payload), &a);
    return a;
}

static void test_partial_answers(void **state)
{
    (void)state;
    static const char *const good[] = {
        "", "null", "{}", "{\"batchItemFailures\":[]}", "\"done\"", "{\"batchItemFailures\":null}"};
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        assert_int_equal(parse_response(good[i], true, false).failed, N);
    }
    static const char *const bad[] = {"{\"batchItemFailures\":[{\"itemIdentifier\":\"\"}]}",
                                      "{\"batchItemFailures\":[{\"itemIdentifier\":null}]}",
                                      "{\"batchItemFailures\":[{\"itemidentifier\":\"1\"}]}",
                                      "{\"batchItemFailures\":[{\"itemIdentifier\":\"4959\"}]}",
                                      "{\"batchItemFailures\":\"all\"}",
                                      "{\"batchItemFailures\":"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        struct event_result a = parse_response(bad[i], true, false);
        assert_true(a.failed == 0 && !a.named && a.err[0] != '\0');
        /* ignored unless partial batch responses are enabled */
        assert_int_equal(parse_response(bad[i], false, false).failed, N);
    }
}

static void test_the_first_that_failed_counts(void **state)
{
    (void)state;
    char second[SEQNO_TEXT_MAX], third[SEQNO_TEXT_MAX], text[400];
    event_sequence(&source, list[1], second);
    event_sequence(&source, list[2], third);
    snprintf(text, sizeof text,
             "{\"batchItemFailures\":[{\"itemIdentifier\":\"%s\"},{\"itemIdentifier\":\"%s\"}]}",
             third, second);
    struct event_result a = parse_response(text, true, false);
    assert_true(a.failed == 1 && a.named);
    snprintf(text, sizeof text,
             "{\"batchItemFailures\":[{\"itemIdentifier\":\"%s\"},{\"itemIdentifier\":\"x\"}]}",
             second);
    a = parse_response(text, true, false);
    assert_true(a.failed == 0 && !a.named);
}

static void test_states(void **state)
{
    (void)state;
    struct event_result a =
        parse_response(" { \"batchItemFailures\" : [ ] , \"state\" : {\"a\\\"}\": "
                       "[1.10, {\"state\": 98765432109876543210}]} }",
                       true, true);
    assert_int_equal(a.failed, N);
    /* the state is preserved byte for byte */
    assert_string_equal(a.state, "{\"a\\\"}\": [1.10, {\"state\": 98765432109876543210}]}");
    assert_int_equal(a.state_len, strlen(a.state));
    free(a.state);
    a = parse_response("{\"state\":5,\"x\":\"\\\\\"}", false, true);
    assert_string_equal(a.state, "5");
    free(a.state);
    static const char *const none[] = {"", "null", "{}", "[]", "{\"states\":1}", "\"state\""};
    for (size_t i = 0; i < ARRAY_LEN(none); i++) {
        a = parse_response(none[i], false, true);
        assert_true(a.failed == 0 && a.state == NULL && strstr(a.err, "state") != NULL);
    }
}

static void test_a_message_about_failures(void **state)
{
    (void)state;
    static const uint8_t job[16] = {7};
    struct event_failure f = {.condition = EVENT_RETRIES_EXHAUSTED,
                              .invokes = 3,
                              .error = "Unhandled",
                              .first = records[0],
                              .last = records[3],
                              .n = 4,
                              .now_ms = 1573691886021};
    char *text = event_failure_write(&source, job, &f),
         *again = event_failure_write(&source, job, &f);
    assert_string_equal(text, again); /* even the request id is deterministic */
    free(again);
    json_t *o = json_loads(text, 0, NULL), *request = json_object_get(o, "requestContext"),
           *response = json_object_get(o, "responseContext"),
           *batch = json_object_get(o, "KinesisBatchInfo");
    free(text);
    assert_int_equal(strlen(text_at(request, "requestId")), 36);
    assert_string_equal(text_at(request, "functionArn"),
                        "arn:aws:lambda:us-east-2:123456789012:function:count");
    assert_string_equal(text_at(request, "condition"), "RetryAttemptsExhausted");
    assert_int_equal(json_integer_value(json_object_get(request, "approximateInvokeCount")), 3);
    assert_int_equal(json_integer_value(json_object_get(response, "statusCode")), 200);
    assert_string_equal(text_at(response, "executedVersion"), "$LATEST");
    assert_string_equal(text_at(response, "functionError"), "Unhandled");
    assert_string_equal(text_at(o, "version"), "1.0");
    assert_string_equal(text_at(o, "timestamp"), "2019-11-14T00:38:06.021Z");
    assert_string_equal(text_at(batch, "shardId"), "shardId-000000000006");
    char first[SEQNO_TEXT_MAX];
    event_sequence(&source, list[0], first);
    assert_string_equal(text_at(batch, "startSequenceNumber"), first);
    assert_string_equal(text_at(batch, "approximateArrivalOfLastRecord"),
                        "2018-12-17T22:10:50.990Z");
    assert_int_equal(json_integer_value(json_object_get(batch, "batchSize")), 4);
    assert_string_equal(text_at(batch, "streamArn"),
                        "arn:aws:kinesis:us-east-2:123456789012:stream/lambda-stream");
    json_decref(o);
    f.condition = EVENT_AGE_EXCEEDED;
    f.invokes = 0;
    text = event_failure_write(&source, job, &f);
    assert_non_null(strstr(text, "\"condition\":\"RecordAgeExceeded\""));
    assert_null(strstr(text, "responseContext"));
    assert_non_null(strstr(text, "\"approximateInvokeCount\":1"));
    free(text);
    f.invokes = 8;
    text = event_failure_write(&source, job, &f);
    assert_null(strstr(text, "responseContext"));
    free(text);
    f.condition = EVENT_RETRIES_EXHAUSTED;
    f.published = 7;
    text = event_failure_write(&source, job, &f);
    assert_non_null(strstr(text, "\"executedVersion\":\"7\""));
    free(text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_a_record, setup),
        cmocka_unit_test_setup(test_any_key, setup),
        cmocka_unit_test_setup(test_a_window, setup),
        cmocka_unit_test_setup(test_partial_answers, setup),
        cmocka_unit_test_setup(test_the_first_that_failed_counts, setup),
        cmocka_unit_test_setup(test_states, setup),
        cmocka_unit_test_setup(test_a_message_about_failures, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
