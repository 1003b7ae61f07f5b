/* Tests the metric history. Data points are aggregated per minute, 5 minutes and hour. A report
 * counts once. Old rows expire, earlier if memory is short. A snapshot holds the full state. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/history/metric_history.h"

enum { HOUR_MS = 3600000 };
static const uint64_t began_ms = 1767225600000; /* midnight UTC */

static void make_key(const char *metric, char key[HISTORY_KEY_MAX + 1])
{
    struct history_name name = {.account = "1",
                                .name_space = "n",
                                .metric = metric,
                                .unit = "Count",
                                .dimensions = {{"z", "1"}, {"a", "2"}},
                                .n = 2};
    assert_true(history_key_encode(&name, key));
}

/* Applies a report that contains a single data point. */
static void report_point(struct metric_history *h, uint64_t number, const char *metric,
                         uint64_t at_ms, double v, uint64_t now_ms)
{
    char key[HISTORY_KEY_MAX + 1];
    struct out_buffer points = {0};
    struct out_buffer bytes = {0};
    struct history_point last = {0};
    struct history_row row = {.at = at_ms / HISTORY_MINUTE_MS, .stat = {1, v, v, v}};
    make_key(metric, key);
    history_point_encode(&last, key, &row, &points);
    history_report_encode(
        &(struct history_report){
            .node = 1, .life = 7, .number = number, .points = points.data, .len = points.len},
        &bytes);
    struct history_report r;
    struct cursor c = {.p = bytes.data, .left = bytes.len};
    history_report_decode(&r, &c);
    assert_true(!c.bad && c.left == 0);
    history_apply_report(h, &r, now_ms);
    free(points.data);
    free(bytes.data);
}

/* Formats one tier of a metric. Each row has the period since began_ms, samples, sum, minimum and
 * maximum. */
static const char *format_rows(const struct metric_history *h, const char *metric, unsigned tier)
{
    static char text[4000];
    char key[HISTORY_KEY_MAX + 1];
    make_key(metric, key);
    uint32_t at = history_lower_bound(h, key);
    uint64_t first = began_ms / HISTORY_MINUTE_MS / history_tiers[tier].minutes;
    size_t n = 0;
    text[0] = '\0';
    if (at == h->n || strcmp(h->v[at]->key, key) != 0) {
        return "none";
    }
    struct history_reader r;
    history_rows_begin(&r, &h->v[at]->tiers[tier]);
    while (history_rows_read(&r) && n < sizeof text - 100) {
        const struct history_stat *s = &r.row.stat;
        n += (size_t)snprintf(text + n, sizeof text - n, "%lld: %g %g %g %g; ",
                              (long long)(r.row.at - first), s->samples, s->sum, s->minimum,
                              s->maximum);
    }
    return text;
}

static void adds_up(void **state)
{
    (void)state;
    struct metric_history h = {0};
    uint64_t now = began_ms + 10 * HISTORY_MINUTE_MS;
    report_point(&h, 1, "m", began_ms, 3, now);
    report_point(&h, 2, "m", began_ms + 6 * HISTORY_MINUTE_MS, 0.5, now);
    report_point(&h, 2, "m", began_ms + 6 * HISTORY_MINUTE_MS, 0.5, now); /* a duplicate */
    report_point(&h, 1, "m", began_ms, 3, now);                           /* a late duplicate */
    report_point(&h, 3, "m", began_ms + 6 * HISTORY_MINUTE_MS, -2, now);
    /* for an earlier minute */
    report_point(&h, 4, "m", began_ms + 2 * HISTORY_MINUTE_MS, 1e300, now);
    report_point(&h, 5, "m", began_ms, 4, now);
    report_point(&h, 6, "other", began_ms, 1, now);
    assert_string_equal(format_rows(&h, "m", 0),
                        "0: 2 7 3 4; 2: 1 1e+300 1e+300 1e+300; 6: 2 -1.5 -2 0.5; ");
    assert_string_equal(format_rows(&h, "m", 1), "0: 3 1e+300 3 1e+300; 1: 2 -1.5 -2 0.5; ");
    assert_string_equal(format_rows(&h, "m", 2), "0: 5 1e+300 -2 1e+300; ");
    assert_string_equal(format_rows(&h, "other", 0), "0: 1 1 1 1; ");

    struct out_buffer out = {0};
    struct out_buffer again = {0};
    history_encode(&h, &out);
    struct metric_history copy;
    struct cursor c = {.p = out.data, .left = out.len};
    history_decode(&copy, &c);
    assert_true(!c.bad && c.left == 0);
    /* the snapshot keeps the deduplication state */
    report_point(&copy, 6, "other", began_ms, 1, now);
    history_encode(&copy, &again);
    assert_true(again.len == out.len && memcmp(again.data, out.data, out.len) == 0);
    metric_history_deinit(&copy);
    for (size_t n = 0; n < out.len; n++) { /* every truncated snapshot is rejected */
        c = (struct cursor){.p = out.data, .left = n};
        history_decode(&copy, &c);
        assert_true(c.bad);
        metric_history_deinit(&copy);
    }
    free(out.data);
    free(again.data);
    metric_history_deinit(&h);
}

static void gets_old(void **state)
{
    (void)state;
    struct metric_history h = {0};
    uint64_t number = 0;
    for (uint64_t at = began_ms; at < began_ms + 50ull * 24 * HOUR_MS; at += HOUR_MS / 2) {
        report_point(&h, ++number, "m", at, 1, at);
    }
    uint64_t end = began_ms + 50ull * 24 * HOUR_MS;
    report_point(&h, ++number, "future", end + HISTORY_AHEAD_MS + 2 * HISTORY_MINUTE_MS, 1, end);
    report_point(&h, ++number, "past", began_ms, 1, end);
    assert_string_equal(format_rows(&h, "future", 0), "none");
    assert_string_equal(format_rows(&h, "past", 2), "none");
    const struct history_rows *tiers = h.v[0]->tiers;
    for (unsigned t = 0; t < HISTORY_TIERS; t++) {
        uint64_t kept = (tiers[t].last - tiers[t].first) * history_tiers[t].minutes;
        uint64_t wanted = (uint64_t)history_tiers[t].rows * history_tiers[t].minutes;
        assert_in_range(kept, wanted - 60, wanted * 9 / 8 + 60);
    }
    report_point(&h, ++number, "other", end + 40ull * 24 * HOUR_MS, 1, end + 40ull * 24 * HOUR_MS);
    assert_string_equal(format_rows(&h, "m", 2), "none");
    assert_int_equal(h.n, 1);
    metric_history_deinit(&h);
}

static void has_bounds(void **state)
{
    (void)state;
    struct metric_history h = {0};
    char metric[32];
    char key[HISTORY_KEY_MAX + 1];
    uint64_t number = 0;
    uint64_t now = began_ms;
    for (unsigned minute = 0; minute < 100; minute++, now += HISTORY_MINUTE_MS) {
        struct out_buffer points = {0};
        struct history_point last = {0};
        for (unsigned i = 0; i < 9000; i++) {
            struct history_row row = {.at = now / HISTORY_MINUTE_MS,
                                      .stat = {7, i + 0.1, 0.1, i + 0.1}};
            snprintf(metric, sizeof metric, "m%05u", i);
            make_key(metric, key);
            history_point_encode(&last, key, &row, &points);
        }
        struct history_report r = {
            .node = 1, .life = 7, .number = ++number, .points = points.data, .len = points.len};
        history_apply_report(&h, &r, now);
        free(points.data);
        assert_true(history_bytes(&h) <= HISTORY_BYTES_MAX);
    }
    assert_int_equal(h.n, 9000); /* old minutes were evicted, but no metric */
    assert_true(h.v[0]->tiers[0].n > 10 && h.v[0]->tiers[0].last == now / HISTORY_MINUTE_MS - 1);
    for (unsigned i = 0; i < HISTORY_SERIES_MAX; i += 200) {
        snprintf(metric, sizeof metric, "x%05u", i);
        make_key(metric, key);
        struct out_buffer points = {0};
        struct history_point last = {0};
        history_point_encode(
            &last, key, &(struct history_row){now / HISTORY_MINUTE_MS + 5, {1, 1, 1, 1}}, &points);
        struct history_report r = {
            .node = 1, .life = 7, .number = ++number, .points = points.data, .len = points.len};
        history_apply_report(&h, &r, now);
        free(points.data);
    }
    assert_true(h.n <= HISTORY_SERIES_MAX && history_bytes(&h) <= HISTORY_BYTES_MAX);
    assert_string_not_equal(format_rows(&h, metric, 0), "none"); /* the newest metric is kept */
    metric_history_deinit(&h);
}

/* Short names exceed the number of series, and long ones the bytes. */
static void an_account_evicts_only_its_own_metrics(void **state)
{
    (void)state;
    for (int width = 5; width < 2000; width += 1200) {
        struct metric_history h = {.by_account = true};
        report_point(&h, 1, "quiet", began_ms, 1, began_ms);
        const uint64_t now_ms = began_ms + 100 * HISTORY_MINUTE_MS;
        struct out_buffer points = {0};
        struct history_point last = {0};
        for (unsigned i = 0; i < HISTORY_SERIES_MAX; i++) {
            char metric[HISTORY_KEY_MAX], key[HISTORY_KEY_MAX + 1];
            snprintf(metric, sizeof metric, "%0*u", width, i);
            make_key(metric, key);
            key[0] = '0'; /* the account */
            history_point_encode(&last, key,
                                 &(struct history_row){now_ms / HISTORY_MINUTE_MS, {1, 1, 1, 1}},
                                 &points);
        }
        history_apply_report(&h, &(struct history_report){1, 7, 2, points.data, points.len},
                             now_ms);
        assert_in_range(h.n, HISTORY_SERIES_MAX / 2, HISTORY_SERIES_MAX);
        assert_true(history_bytes(&h) <= HISTORY_BYTES_MAX);
        assert_true(h.v[h.n - 1]->key[0] == '1' && h.v[h.n - 1]->tiers[0].n == 1);
        free(points.data);
        metric_history_deinit(&h);
    }
}

static void names(void **state)
{
    (void)state;
    char key[HISTORY_KEY_MAX + 1];
    struct history_name name;
    make_key("m", key);
    assert_true(history_key_parse(&name, key));
    assert_string_equal(name.dimensions[0].name, "a");
    assert_string_equal(name.dimensions[1].value, "1");
    assert_string_equal(name.unit, "Count");
    struct history_name bad = {.account = "1", .name_space = "n\x1f", .metric = "m", .unit = ""};
    assert_false(history_key_encode(&bad, key));
    char longest[HISTORY_KEY_MAX + 1];
    memset(longest, 'x', HISTORY_KEY_MAX);
    longest[HISTORY_KEY_MAX] = '\0';
    bad = (struct history_name){.account = "1", .name_space = longest, .metric = "m", .unit = ""};
    assert_false(history_key_encode(&bad, key));
    static const char *const none[] = {"",
                                       "1\x1fn\x1f",
                                       "1\x1fn\x1f\x1e",
                                       "1\x1fn\x1e"
                                       "m\x1f",
                                       "1\x1fn\x1f"
                                       "a\x1f\x1em\x1f",
                                       "1\x1fn\x1f\x1em\x1fu\x1f"};
    for (size_t i = 0; i < ARRAY_LEN(none); i++) {
        snprintf(key, sizeof key, "%s", none[i]);
        if (history_key_parse(&name, key)) {
            fail_msg("%zu is a name", i);
        }
    }
}

static void assert_restores(const struct metric_history *h)
{
    struct out_buffer first = {0};
    struct out_buffer second = {0};
    struct metric_history copy;
    history_encode(h, &first);
    struct cursor c = {.p = first.data, .left = first.len};
    history_decode(&copy, &c);
    assert_true(!c.bad && c.left == 0);
    history_encode(&copy, &second);
    assert_int_equal(first.len, second.len);
    assert_memory_equal(first.data, second.data, first.len);
    metric_history_deinit(&copy);
    free(first.data);
    free(second.data);
}

/* A machine without a battery-backed clock starts in the first hour of 1970. */
static void restores_rows_of_any_time(void **state)
{
    (void)state;
    const uint64_t times_ms[] = {0, HOUR_MS / 2, UINT64_MAX / 2};
    for (size_t i = 0; i < ARRAY_LEN(times_ms); i++) {
        struct metric_history h = {0};
        report_point(&h, 1, "m", times_ms[i], 1, times_ms[i]);
        assert_int_equal(h.n, 1);
        assert_restores(&h);
        metric_history_deinit(&h);
    }
}

static void restores_sums_that_overflowed(void **state)
{
    (void)state;
    struct metric_history h = {0};
    for (uint64_t i = 0; i < 2; i++) {
        report_point(&h, 2 * i + 1, "high", began_ms, 1.5e308, began_ms);
        report_point(&h, 2 * i + 2, "low", began_ms, -1.5e308, began_ms);
    }
    assert_restores(&h);
    metric_history_deinit(&h);
}

static void restores_after_many_nodes_have_reported(void **state)
{
    (void)state;
    struct metric_history h = {0};
    for (uint32_t node = 1; node <= 200; node++) {
        history_apply_report(&h, &(struct history_report){.node = node, .life = 1, .number = 1},
                             began_ms);
    }
    assert_int_equal(h.n_heard, 200);
    assert_restores(&h);
    metric_history_deinit(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(adds_up),
                                       cmocka_unit_test(gets_old),
                                       cmocka_unit_test(has_bounds),
                                       cmocka_unit_test(an_account_evicts_only_its_own_metrics),
                                       cmocka_unit_test(names),
                                       cmocka_unit_test(restores_rows_of_any_time),
                                       cmocka_unit_test(restores_sums_that_overflowed),
                                       cmocka_unit_test(restores_after_many_nodes_have_reported)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
