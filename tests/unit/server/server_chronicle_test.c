/* The history of metrics: figures add up in minutes, 5 minutes and hours; a report counts once; old rows go, and sooner when there is no room; a snapshot has it all. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/chronicle.h"

enum { HOUR_MS = 3600000 };
static const uint64_t began_ms = 1767225600000; /* a day's first minute */

static void name_key(const char *metric, char key[CHRONICLE_KEY_MAX + 1])
{
    struct chronicle_name name = {.account = "1",
                                  .name_space = "n",
                                  .metric = metric,
                                  .unit = "Count",
                                  .dimensions = {{"z", "1"}, {"a", "2"}},
                                  .n = 2};
    assert_true(chronicle_key(&name, key));
}

/* One figure in a report of its own. */
static void report(struct chronicle *h, uint64_t number, const char *metric, uint64_t at_ms,
                   double v, uint64_t now_ms)
{
    char key[CHRONICLE_KEY_MAX + 1];
    struct out_buffer figures = {0};
    struct out_buffer bytes = {0};
    struct chronicle_figure last = {0};
    struct chronicle_row row = {.at = at_ms / CHRONICLE_MINUTE_MS, .stat = {1, v, v, v}};
    name_key(metric, key);
    chronicle_figure_encode(&last, key, &row, &figures);
    chronicle_report_encode(
        &(struct chronicle_report){
            .node = 1, .life = 7, .number = number, .figures = figures.data, .len = figures.len},
        &bytes);
    struct chronicle_report r;
    struct cursor c = {.p = bytes.data, .left = bytes.len};
    chronicle_report_decode(&r, &c);
    assert_true(!c.bad && c.left == 0);
    chronicle_take(h, &r, now_ms);
    free(figures.data);
    free(bytes.data);
}

/* The rows as text: number of the period since it began, samples, sum, minimum, maximum. */
static const char *rows(const struct chronicle *h, const char *metric, unsigned tier)
{
    static char text[4000];
    char key[CHRONICLE_KEY_MAX + 1];
    name_key(metric, key);
    uint32_t at = chronicle_place(h, key);
    uint64_t first = began_ms / CHRONICLE_MINUTE_MS / chronicle_tiers[tier].minutes;
    size_t n = 0;
    text[0] = '\0';
    if (at == h->n || strcmp(h->v[at]->key, key) != 0) {
        return "none";
    }
    struct chronicle_reader r;
    chronicle_rows_begin(&r, &h->v[at]->tiers[tier]);
    while (chronicle_rows_read(&r) && n < sizeof text - 100) {
        const struct chronicle_stat *s = &r.row.stat;
        n += (size_t)snprintf(text + n, sizeof text - n, "%lld: %g %g %g %g; ",
                              (long long)(r.row.at - first), s->samples, s->sum, s->minimum,
                              s->maximum);
    }
    return text;
}

static void adds_up(void **state)
{
    (void)state;
    struct chronicle h = {0};
    uint64_t now = began_ms + 10 * CHRONICLE_MINUTE_MS;
    report(&h, 1, "m", began_ms, 3, now);
    report(&h, 2, "m", began_ms + 6 * CHRONICLE_MINUTE_MS, 0.5, now);
    report(&h, 2, "m", began_ms + 6 * CHRONICLE_MINUTE_MS, 0.5, now); /* it came twice */
    report(&h, 1, "m", began_ms, 3, now);                             /* and so late */
    report(&h, 3, "m", began_ms + 6 * CHRONICLE_MINUTE_MS, -2, now);
    report(&h, 4, "m", began_ms + 2 * CHRONICLE_MINUTE_MS, 1e300, now); /* of a while ago */
    report(&h, 5, "m", began_ms, 4, now);
    report(&h, 6, "other", began_ms, 1, now);
    assert_string_equal(rows(&h, "m", 0),
                        "0: 2 7 3 4; 2: 1 1e+300 1e+300 1e+300; 6: 2 -1.5 -2 0.5; ");
    assert_string_equal(rows(&h, "m", 1), "0: 3 1e+300 3 1e+300; 1: 2 -1.5 -2 0.5; ");
    assert_string_equal(rows(&h, "m", 2), "0: 5 1e+300 -2 1e+300; ");
    assert_string_equal(rows(&h, "other", 0), "0: 1 1 1 1; ");

    struct out_buffer out = {0};
    struct out_buffer again = {0};
    chronicle_encode(&h, &out);
    struct chronicle copy;
    struct cursor c = {.p = out.data, .left = out.len};
    chronicle_decode(&copy, &c);
    assert_true(!c.bad && c.left == 0);
    report(&copy, 6, "other", began_ms, 1, now); /* it knows what it has heard */
    chronicle_encode(&copy, &again);
    assert_true(again.len == out.len && memcmp(again.data, out.data, out.len) == 0);
    chronicle_deinit(&copy);
    for (size_t n = 0; n < out.len; n++) { /* no part of it is one */
        c = (struct cursor){.p = out.data, .left = n};
        chronicle_decode(&copy, &c);
        assert_true(c.bad);
        chronicle_deinit(&copy);
    }
    free(out.data);
    free(again.data);
    chronicle_deinit(&h);
}

static void gets_old(void **state)
{
    (void)state;
    struct chronicle h = {0};
    uint64_t number = 0;
    for (uint64_t at = began_ms; at < began_ms + 50ull * 24 * HOUR_MS; at += HOUR_MS / 2) {
        report(&h, ++number, "m", at, 1, at);
    }
    uint64_t end = began_ms + 50ull * 24 * HOUR_MS;
    report(&h, ++number, "future", end + CHRONICLE_AHEAD_MS + 2 * CHRONICLE_MINUTE_MS, 1, end);
    report(&h, ++number, "past", began_ms, 1, end);
    assert_string_equal(rows(&h, "future", 0), "none");
    assert_string_equal(rows(&h, "past", 2), "none");
    const struct chronicle_rows *tiers = h.v[0]->tiers;
    for (unsigned t = 0; t < CHRONICLE_TIERS; t++) {
        uint64_t kept = (tiers[t].last - tiers[t].first) * chronicle_tiers[t].minutes;
        uint64_t wanted = (uint64_t)chronicle_tiers[t].rows * chronicle_tiers[t].minutes;
        assert_in_range(kept, wanted - 60, wanted * 9 / 8 + 60);
    }
    report(&h, ++number, "other", end + 40ull * 24 * HOUR_MS, 1, end + 40ull * 24 * HOUR_MS);
    assert_string_equal(rows(&h, "m", 2), "none");
    assert_int_equal(h.n, 1);
    chronicle_deinit(&h);
}

static void has_bounds(void **state)
{
    (void)state;
    struct chronicle h = {0};
    char metric[32];
    char key[CHRONICLE_KEY_MAX + 1];
    uint64_t number = 0;
    uint64_t now = began_ms;
    for (unsigned minute = 0; minute < 100; minute++, now += CHRONICLE_MINUTE_MS) {
        struct out_buffer figures = {0};
        struct chronicle_figure last = {0};
        for (unsigned i = 0; i < 9000; i++) {
            struct chronicle_row row = {.at = now / CHRONICLE_MINUTE_MS,
                                        .stat = {7, i + 0.1, 0.1, i + 0.1}};
            snprintf(metric, sizeof metric, "m%05u", i);
            name_key(metric, key);
            chronicle_figure_encode(&last, key, &row, &figures);
        }
        struct chronicle_report r = {
            .node = 1, .life = 7, .number = ++number, .figures = figures.data, .len = figures.len};
        chronicle_take(&h, &r, now);
        free(figures.data);
        assert_true(chronicle_bytes(&h) <= CHRONICLE_BYTES_MAX);
    }
    assert_int_equal(h.n, 9000); /* older minutes went, no metric */
    assert_true(h.v[0]->tiers[0].n > 10 && h.v[0]->tiers[0].last == now / CHRONICLE_MINUTE_MS - 1);
    for (unsigned i = 0; i < CHRONICLE_SERIES_MAX; i += 200) {
        snprintf(metric, sizeof metric, "x%05u", i);
        name_key(metric, key);
        struct out_buffer figures = {0};
        struct chronicle_figure last = {0};
        chronicle_figure_encode(
            &last, key, &(struct chronicle_row){now / CHRONICLE_MINUTE_MS + 5, {1, 1, 1, 1}},
            &figures);
        struct chronicle_report r = {
            .node = 1, .life = 7, .number = ++number, .figures = figures.data, .len = figures.len};
        chronicle_take(&h, &r, now);
        free(figures.data);
    }
    assert_true(h.n <= CHRONICLE_SERIES_MAX && chronicle_bytes(&h) <= CHRONICLE_BYTES_MAX);
    assert_string_not_equal(rows(&h, metric, 0), "none"); /* the newest is there */
    chronicle_deinit(&h);
}

static void names(void **state)
{
    (void)state;
    char key[CHRONICLE_KEY_MAX + 1];
    struct chronicle_name name;
    name_key("m", key);
    assert_true(chronicle_name_of(&name, key));
    assert_string_equal(name.dimensions[0].name, "a");
    assert_string_equal(name.dimensions[1].value, "1");
    assert_string_equal(name.unit, "Count");
    struct chronicle_name bad = {.account = "1", .name_space = "n\x1f", .metric = "m", .unit = ""};
    assert_false(chronicle_key(&bad, key));
    char longest[CHRONICLE_KEY_MAX + 1];
    memset(longest, 'x', CHRONICLE_KEY_MAX);
    longest[CHRONICLE_KEY_MAX] = '\0';
    bad = (struct chronicle_name){.account = "1", .name_space = longest, .metric = "m", .unit = ""};
    assert_false(chronicle_key(&bad, key));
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
        if (chronicle_name_of(&name, key)) {
            fail_msg("%zu is a name", i);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(adds_up), cmocka_unit_test(gets_old),
                                       cmocka_unit_test(has_bounds), cmocka_unit_test(names)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
