/* Tests CloudWatch PutMetricData. Form, CBOR and JSON bodies are equivalent, invalid metrics are
 * rejected, and the number of series is limited. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "server/aws/aws_gunzip.h"
#include "server/aws/query/metric_series.h"

/* Parses a body. Returns a line with the first metric's labels and sums, or "! " and the error. */
static const char *read_as(const char *(*reader)(struct metric_data *, char *, size_t),
                           const void *body, size_t n)
{
    static char line[METRIC_LABELS_SIZE + 100];
    char *copy = malloc(n + 1), labels[METRIC_LABELS_SIZE];
    memcpy(copy, body, n);
    struct arena arena;
    arena_init(&arena, METRIC_DATA_MEMORY);
    struct metric_data m = {.arena = &arena};
    const char *wrong = reader(&m, copy, n);
    if (wrong == NULL) {
        assert_true(metric_labels(labels, "1", m.name_space, m.v[0]));
        snprintf(line, sizeof line, "%u {%s} %g %g %g", m.n, labels, m.v[0]->samples, m.v[0]->sum,
                 m.v[0]->maximum);
    } else {
        snprintf(line, sizeof line, "! %s", wrong);
    }
    arena_deinit(&arena);
    free(copy);
    return line;
}

static const char *parse_tree(struct metric_data *m, char *body, size_t n)
{
    // NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult): no body is empty
    return metric_data_tree(m, body[0] == '{' ? AWS_JSON : AWS_CBOR, body, n);
}

static const char *parse_form(const char *text)
{
    return read_as(metric_data_form, text, strlen(text));
}

#define ONE "Namespace=n&MetricData.member.1."

static void forms(void **state)
{
    (void)state;
    assert_string_equal(
        parse_form("Action=PutMetricData&" ONE
                   "MetricName=a%22b+c&MetricData.member.1.Value=-1.5e1&"
                   "MetricData.member.1.Timestamp=2026-01-01T00%3A00%3A00Z"),
        "1 {namespace=\"n\",metric=\"a\\\"b c\",dimensions=\"\",unit=\"\",account=\"1\"} 1 -15 "
        "-15");
    assert_string_equal(
        parse_form(
            ONE
            "MetricName=m&MetricData.member.1.Values.member.1=2&MetricData.member.1.Values.member."
            "2=5&MetricData.member.1.Counts.member.1=3&MetricData.member.1.Counts.member.2=1"
            "&MetricData.member.1.Dimensions.member.1.Name=z&MetricData.member.1.Dimensions."
            "member.1.Value=1&MetricData.member.1.Dimensions.member.2.Name=a&MetricData.member.1."
            "Dimensions.member.2.Value=2"),
        "1 {namespace=\"n\",metric=\"m\",dimensions=\"a=2,z=1\",unit=\"\",account=\"1\"} 4 11 5");
    static const char *const refused[] = {
        "",
        "Namespace=n",
        "Namespace=n&MetricData=",
        ONE "Value=1",
        ONE "MetricName=m",
        "MetricData.member.1.MetricName=m&MetricData.member.1.Value=1",
        ONE "MetricName=m&MetricData.member.1.Value=",
        ONE "MetricName=m&MetricData.member.1.Value=nan",
        ONE "MetricName=m&MetricData.member.1.Value=inf",
        ONE "MetricName=m&MetricData.member.1.Value=1x",
        ONE "MetricName=m&MetricData.member.1.Value=1e200",
        ONE "MetricName=&MetricData.member.1.Value=1",
        ONE "MetricName=%0a&MetricData.member.1.Value=1",
        ONE "MetricName=%c3%a9&MetricData.member.1.Value=1",
        ONE "MetricName=%4&MetricData.member.1.Value=1",
        ONE "MetricName=m&MetricData.member.1.Value=1&MetricData.member.1.Values.member.1=1",
        ONE "MetricName=m&MetricData.member.1.StatisticValues.Sum=1",
        ONE
        "MetricName=m&MetricData.member.1.Value=1&MetricData.member.1.Dimensions.member.1.Name=a",
        ONE "MetricName=m&MetricData.member.1.Value=1&MetricData.member.3.Value=1",
        ONE "MetricName=m&MetricData.member.1.Value=1&MetricData.member.1001.Value=1",
        ONE
        "MetricName=m&MetricData.member.1.Value=1&MetricData.member.1.Dimensions.member.31.Name=a",
        ONE "MetricName=m&MetricData.member.1.Values.member.2=1",
        ONE
        "MetricName=m&MetricData.member.1.Values.member.1=1&MetricData.member.1.Counts.member.1=-1",
        "Namespace=n&EntityMetricData.member.1.Entity=a",
    };
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++) {
        if (parse_form(refused[i])[0] != '!') {
            fail_msg("%s", refused[i]);
        }
    }
}

/* CBOR, with indefinite-length maps and lists, for {"Namespace": "n", "MetricData": [{"MetricName":
 * "m", "StatisticValues": {"SampleCount": 2, "Sum": 3.0, "Minimum": 1, "Maximum": 2}}]} */
static const char cbor[] =
    "\xbf\x69Namespace\x61n\x6aMetricData\x9f\xbf\x6aMetricName\x61m\x6fStatisticValues\xbf\x6bSamp"
    "leCount\x02\x63Sum\xfb\x40\x08\0\0\0\0\0\0\x67Minimum\x01\x67Maximum\x02\xff\xff\xff\xff";

static void in_cbor(void **state)
{
    (void)state;
    assert_string_equal(
        read_as(parse_tree, cbor, sizeof cbor - 1),
        "1 {namespace=\"n\",metric=\"m\",dimensions=\"\",unit=\"\",account=\"1\"} 2 3 2");
    for (size_t n = 0; n < sizeof cbor - 1; n++) {
        assert_int_equal(read_as(parse_tree, cbor, n)[0], '!');
    }
    static const char json[] = "{\"Namespace\":\"n\",\"MetricData\":[{\"MetricName\":\"a\\u0062\","
                               "\"Values\":[1,2.5],\"Unit\":\"Count\",\"Timestamp\":1e9}]}";
    assert_string_equal(
        read_as(parse_tree, json, sizeof json - 1),
        "1 {namespace=\"n\",metric=\"ab\",dimensions=\"\",unit=\"Count\",account=\"1\"} 2 3.5 2.5");
    char deep[4096];
    memset(deep, 0x9f, sizeof deep); /* deeply nested lists */
    assert_int_equal(read_as(parse_tree, deep, sizeof deep)[0], '!');
}

static void a_user_evicts_only_their_own_series(void **state)
{
    (void)state;
    struct metric_series *s = calloc(1, sizeof *s);
    for (unsigned i = 0; i < METRIC_SERIES_MAX + 10; i++) {
        char labels[32];
        snprintf(labels, sizeof labels, "s%u", i);
        const struct tenant tenant = {"1", i == 0 ? "ann" : "bob", false};
        metric_series_add(s, &tenant, labels, &(struct metric_datum){0}, i);
    }
    assert_string_equal(s->v[0].labels, "s0");
    assert_int_equal(s->pool.used, METRIC_SERIES_MAX);
    metric_series_free(s);
}

static void series(void **state)
{
    (void)state;
    struct metric_series *a = calloc(1, sizeof *a), *b = calloc(1, sizeof *b);
    struct metric_datum d = {.samples = 1, .sum = 2, .maximum = 2};
    char labels[32];
    for (unsigned i = 0; i < METRIC_SERIES_MAX; i++) {
        snprintf(labels, sizeof labels, "s%u", i);
        assert_false(metric_series_add(a, &(struct tenant){0}, labels, &d, 10 + i));
    }
    assert_false(
        metric_series_add(a, &(struct tenant){0}, "s0", &d, 5000)); /* so s1 is the oldest now */
    assert_true(metric_series_add(a, &(struct tenant){0}, "new", &d, 5001));
    assert_int_equal(a->n, METRIC_SERIES_MAX);
    d.maximum = 7;
    assert_false(metric_series_add(b, &(struct tenant){0}, "s0", &d, 6000));
    assert_false(metric_series_add(b, &(struct tenant){0}, "s1", &d, 6000));

    struct metric_sum *all = NULL;
    size_t n = 0;
    metric_sums_copy(a, &all, &n);
    metric_sums_copy(NULL, &all, &n);
    metric_sums_copy(b, &all, &n);
    assert_int_equal(n, METRIC_SERIES_MAX + 2);
    n = metric_sums_merge(all, n);
    assert_int_equal(n, METRIC_SERIES_MAX + 1);
    assert_string_equal(all[0].labels, "new");
    assert_string_equal(all[1].labels, "s0");
    assert_true(all[1].samples == 3 && all[1].sum == 6 && all[1].last_maximum == 7);
    assert_string_equal(all[2].labels, "s1");
    assert_true(all[2].samples == 1); /* the evicted series' samples are lost */
    metric_sums_free(all, n);
    metric_series_free(a);
    metric_series_free(b);
}

static void packed(void **state)
{
    (void)state;
    static const uint8_t hello[] = {0x1f, 0x8b, 8,    0,    0,    0,    0, 0, 2,
                                    3,    0xcb, 0x48, 0xcd, 0xc9, 0xc9, 7, 0, 0x86,
                                    0xa6, 0x10, 0x36, 5,    0,    0,    0};
    size_t n;
    char *text = aws_gunzip(hello, sizeof hello, 5, &n);
    assert_non_null(text);
    assert_int_equal(n, 5);
    assert_memory_equal(text, "hello", 5);
    free(text);
    assert_null(aws_gunzip(hello, sizeof hello, 4, &n));
    for (size_t i = 0; i < sizeof hello; i++) {
        assert_null(aws_gunzip(hello, i, 5, &n));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(forms), cmocka_unit_test(in_cbor), cmocka_unit_test(series),
        cmocka_unit_test(a_user_evicts_only_their_own_series), cmocka_unit_test(packed)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
