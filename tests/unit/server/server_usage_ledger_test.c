/* Tests the usage ledger. Rows survive a round trip, reports count once, hours roll up into days,
 * old days expire, a snapshot restores the same ledger, and 1,000 busy streams fit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/usage/usage_ledger.h"
#include "server/state/usage/usage_stored.h"
#include "tests/unit/golden.h"

enum { HOUR = 3600000, DAY = 24 };
static const uint64_t BEGIN = 480000ull * HOUR; /* midnight UTC */

static uint64_t random_state;
static uint64_t random_below(uint64_t n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (random_state >> 33) % n;
}

/* ---- series ---- */

/* Returns a random row of zero, small and very large values. There are few distinct rows, so
 * repeats are common. */
static struct usage_row random_row(void)
{
    static const uint64_t values[] = {0, 0, 1, 127, 128, 1ull << 40, UINT64_MAX};
    struct usage_row row = {0};
    for (unsigned k = random_below(4); k > 0; k--) {
        row.n[random_below(USAGE_BASIC_COUNTERS)] = values[random_below(ARRAY_LEN(values))];
    }
    return row;
}

static void expect_rows(const struct usage_series *s, const struct usage_row *rows, uint64_t first,
                        uint64_t end)
{
    struct usage_reader r;
    usage_read_begin(&r, s);
    for (uint64_t at = first; at < end; at++) {
        assert_true(usage_read(&r));
        assert_int_equal(r.at, at + 1);
        assert_memory_equal(&r.row, &rows[at], sizeof r.row);
    }
    assert_false(usage_read(&r));
}

static void rows_come_back(void **state)
{
    (void)state;
    enum { ROWS = 300 };
    for (random_state = 0; random_state < 200; random_state++) {
        uint64_t seed = random_state;
        struct usage_series s = {0};
        struct usage_row rows[ROWS] = {0};
        uint64_t begin = random_below(5), end = begin;
        while (end < ROWS - 12) {
            struct usage_row row = random_row();
            uint64_t gap = s.rows > 0 ? random_below(3) : 0, times = 1 + random_below(8);
            usage_series_add(&s, end + gap, &row, times);
            for (uint64_t i = 0; i < times; i++) {
                rows[end + gap + i] = row;
            }
            end += gap + times;
            if (random_below(10) == 0) {
                uint64_t to = begin + random_below(end - begin + 2);
                usage_series_drop(&s, to);
                begin = to >= end ? end : max_u64(begin, to);
                if (s.rows == 0) {
                    begin = end;
                }
            }
            expect_rows(&s, rows, begin, end);
        }
        struct out_buffer out = {0}, again = {0};
        usage_series_encode(&s, &out);
        struct usage_series copy;
        struct cursor c = {.p = out.data, .left = out.len};
        usage_series_decode(&copy, ROWS, &c);
        assert_true(!c.bad && c.left == 0);
        expect_rows(&copy, rows, begin, end);
        usage_series_encode(&copy, &again);
        assert_int_equal(out.len, again.len);
        assert_memory_equal(out.data, again.data, out.len);
        struct usage_row row = {.n = {7}};
        usage_series_add(&s, end, &row, 2); /* the original and the copy append identically */
        usage_series_add(&copy, end, &row, 2);
        assert_int_equal(s.len, copy.len);
        assert_memory_equal(s.bytes, copy.bytes, s.len);
        usage_series_deinit(&s);
        usage_series_deinit(&copy);
        free(out.data);
        free(again.data);
        random_state = seed;
    }
}

/* ---- the ledger ---- */

struct ledger_test_stream {
    struct map_stream s;
    struct map_shard shards[4];
    struct map_consumer consumers[2];
};

static struct map_stream *init_stream(struct ledger_test_stream *x, uint32_t number,
                                      unsigned shards)
{
    *x = (struct ledger_test_stream){
        .s = {.settings = {.retention_hours = 24}, .created_ms = BEGIN, .n_shards = shards}};
    put_u32(x->s.id, number);
    snprintf(x->s.account, sizeof x->s.account, "000000000000");
    snprintf(x->s.name, sizeof x->s.name, "stream-%u", number);
    x->s.shards = x->shards;
    x->s.consumers = x->consumers;
    return &x->s;
}

static struct usage_count make_count(uint32_t number, uint64_t consumer, uint64_t records)
{
    struct usage_count c = {.key = {.consumer = consumer}, .n = {[USAGE_RECORDS_IN] = records}};
    put_u32(c.key.stream, number);
    return c;
}

static void apply_report(struct usage_ledger *l, uint32_t node, uint64_t life, struct usage_count c)
{
    usage_ledger_apply_report(
        l, &(struct usage_report){.node = node, .life = life, .counts = &c, .n_counts = 1});
}

/* Returns the sum of a subject's hourly (or daily) rows from `from` on. */
static struct usage_row sum_rows(const struct usage_ledger *l, uint32_t number, uint64_t consumer,
                                 bool days, uint64_t from, uint64_t now_ms)
{
    struct usage_count c = make_count(number, consumer, 0);
    bool found;
    uint32_t at = usage_ledger_search(l, &c.key, &found);
    assert_true(found);
    struct usage_subject v;
    struct usage_row all = {0};
    struct usage_reader r;
    usage_view_begin(&v, l, l->subjects[at], now_ms);
    usage_read_begin(&r, days ? &v.days : &v.hours);
    while (usage_read(&r)) {
        if (r.at > from) {
            usage_row_add(&all, &r.row);
        }
    }
    usage_view_end(&v);
    return all;
}

static void reports_count_once(void **state)
{
    (void)state;
    struct ledger_test_stream a;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    usage_ledger_stream(l, init_stream(&a, 1, 2)->id, &a.s);
    apply_report(l, 1, 5, make_count(1, 0, 10));
    apply_report(l, 1, 5, make_count(1, 0, 10)); /* a duplicate */
    apply_report(l, 1, 5, make_count(1, 0, 7));  /* an older report that arrives late */
    apply_report(l, 2, 5, make_count(1, 0, 100));
    apply_report(l, 1, 5, make_count(1, 0, 12));
    assert_int_equal(sum_rows(l, 1, 0, false, 0, BEGIN).n[USAGE_RECORDS_IN], 112);
    apply_report(l, 1, 6, make_count(1, 0, 3));  /* the node restarted and counts from zero */
    apply_report(l, 1, 5, make_count(1, 0, 50)); /* a late report from its previous incarnation */
    assert_int_equal(sum_rows(l, 1, 0, false, 0, BEGIN).n[USAGE_RECORDS_IN], 115);
    struct usage_count more = make_count(1, 0, 4), same = make_count(1, 0, 3),
                       unknown = make_count(9, 0, 4);
    assert_true(usage_ledger_lacks(l, 1, 6, &more));
    assert_false(usage_ledger_lacks(l, 1, 6, &same));
    assert_true(usage_ledger_lacks(l, 1, 7, &same));
    assert_false(usage_ledger_lacks(l, 1, 6, &unknown));
    usage_ledger_free(l);
}

/* Shard time is accounted for two shards for 90 minutes, then four, with on-demand mode from the
 * third hour. */
static void time_is_counted(void **state)
{
    (void)state;
    struct ledger_test_stream a;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    usage_ledger_stream(l, init_stream(&a, 1, 2)->id, &a.s);
    usage_ledger_time(l, BEGIN + HOUR * 3 / 2);
    init_stream(&a, 1, 4);
    a.s.settings.retention_hours = 48;
    a.s.n_consumers = 1;
    a.consumers[0] = (struct map_consumer){.id = 77, .name = "c"};
    usage_ledger_stream(l, a.s.id, &a.s);
    usage_ledger_time(l, BEGIN + HOUR * 2);
    a.s.on_demand = true;
    usage_ledger_stream(l, a.s.id, &a.s);
    struct usage_row s = sum_rows(l, 1, 0, false, 0, BEGIN + HOUR * 10);
    assert_int_equal(s.n[USAGE_SHARD_MS], 2 * HOUR * 3 / 2 + 4 * HOUR / 2);
    assert_int_equal(s.n[USAGE_EXTENDED_MS], 4 * HOUR / 2);
    assert_int_equal(s.n[USAGE_ON_DEMAND_MS], 8ull * HOUR);
    s = sum_rows(l, 1, 77, false, 0, BEGIN + HOUR * 10);
    assert_int_equal(s.n[USAGE_SHARD_MS], 4 * HOUR / 2);
    assert_int_equal(s.n[USAGE_ON_DEMAND_MS], 0);
    /* Once the consumer and the stream are deleted, no more time accrues, and late reports are
     * accepted only briefly. */
    a.s.n_consumers = 0;
    usage_ledger_time(l, BEGIN + HOUR * 10);
    usage_ledger_stream(l, a.s.id, &a.s);
    usage_ledger_stream(l, a.s.id, NULL);
    apply_report(l, 1, 1, make_count(1, 0, 5));
    usage_ledger_time(l, BEGIN + HOUR * 11);
    apply_report(l, 1, 1, make_count(1, 0, 9));
    s = sum_rows(l, 1, 0, false, 0, BEGIN + HOUR * 20);
    assert_int_equal(s.n[USAGE_ON_DEMAND_MS], 8ull * HOUR);
    assert_int_equal(s.n[USAGE_RECORDS_IN], 5);
    usage_ledger_free(l);
}

static void hours_become_days(void **state)
{
    (void)state;
    struct ledger_test_stream a, b;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    usage_ledger_stream(l, init_stream(&a, 1, 1)->id, &a.s);
    usage_ledger_stream(l, init_stream(&b, 2, 1)->id, &b.s);
    usage_ledger_stream(l, b.s.id, NULL);
    uint64_t first = BEGIN / HOUR;
    for (uint64_t h = 0; h < 40 * DAY; h++) {
        usage_ledger_time(l, BEGIN + h * HOUR);
        apply_report(l, 1, 1, make_count(1, 0, 100 * (h + 1)));
    }
    uint64_t now = BEGIN + (40 * DAY - 1) * (uint64_t)HOUR;
    const struct usage_subject *s = l->subjects[0];
    assert_int_equal(s->days.first, first / DAY);
    assert_int_equal(s->days.rows, 4);
    assert_int_equal(s->hours.first, first + 4 * DAY);
    struct usage_row days = sum_rows(l, 1, 0, true, 0, now),
                     hours = sum_rows(l, 1, 0, false, 0, now);
    assert_int_equal(days.n[USAGE_RECORDS_IN], 4 * DAY * 100);
    assert_int_equal(days.n[USAGE_SHARD_MS], 4ull * DAY * HOUR);
    assert_int_equal(hours.n[USAGE_RECORDS_IN], 36 * DAY * 100);
    /* The stream that was deleted at once is forgotten. The other still has its daily rows 13
     * months later. */
    assert_int_equal(l->n, 1);
    usage_ledger_time(l, BEGIN + 396ull * DAY * HOUR);
    assert_int_equal(sum_rows(l, 1, 0, true, 0, l->time_ms).n[USAGE_RECORDS_IN], 40 * DAY * 100);
    usage_ledger_time(l, BEGIN + 500ull * DAY * HOUR);
    assert_int_equal(sum_rows(l, 1, 0, true, 0, l->time_ms).n[USAGE_RECORDS_IN], 0);
    /* The clock jumps ahead by more than a century. */
    usage_ledger_time(l, BEGIN + 50000ull * DAY * HOUR);
    assert_int_equal(sum_rows(l, 1, 0, true, 0, l->time_ms).n[USAGE_SHARD_MS],
                     (USAGE_DAYS - USAGE_HOURS_DAYS) * (uint64_t)DAY * HOUR);
    usage_ledger_free(l);
}

static struct usage_ledger *through_snapshot(struct usage_ledger *l, size_t *bytes)
{
    struct out_buffer a = {0}, b = {0};
    usage_ledger_encode(l, &a);
    struct cursor c = {.p = a.data, .left = a.len};
    struct usage_ledger *copy = usage_ledger_decode(&c);
    assert_true(!c.bad && c.left == 0);
    usage_ledger_encode(copy, &b);
    assert_int_equal(a.len, b.len);
    assert_memory_equal(a.data, b.data, a.len);
    for (size_t n = 0; n < a.len; n += a.len / 100 + 1) {
        c = (struct cursor){.p = a.data, .left = n};
        usage_ledger_free(usage_ledger_decode(&c));
        assert_true(c.bad);
    }
    usage_ledger_free(l);
    *bytes = a.len;
    free(a.data);
    free(b.data);
    return copy;
}

/* Builds a ledger of `streams` streams over `days` days. Each gets up to 300 records/s of about 300
 * bytes, read once, with a daily cycle. */
static struct usage_ledger *make_busy_ledger(unsigned streams, unsigned days)
{
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    struct usage_count *c = xcalloc(streams, sizeof *c);
    random_state = 1;
    for (uint32_t i = 0; i < streams; i++) {
        struct ledger_test_stream a;
        usage_ledger_stream(l, init_stream(&a, i, 2)->id, &a.s);
        c[i] = make_count(i, 0, 0);
    }
    for (uint64_t h = 0; h < days * DAY; h++) {
        usage_ledger_time(l, BEGIN + h * HOUR);
        for (uint32_t i = 0; i < streams; i++) {
            uint64_t records = (300 + i % 7 * 100) * (6 + h % DAY) * (90 + random_below(20)),
                     bytes = records * (290 + random_below(20));
            c[i].n[USAGE_RECORDS_IN] += records;
            c[i].n[USAGE_KIB_IN] += records;
            c[i].n[USAGE_PUT_UNITS] += records;
            c[i].n[USAGE_RECORDS_OUT] += records - random_below(1000);
            c[i].n[USAGE_BYTES_IN] += bytes;
            c[i].n[USAGE_BYTES_OUT] += bytes - random_below(300000);
        }
        for (uint32_t i = 0; i < streams; i += USAGE_REPORT_MAX) {
            usage_ledger_apply_report(
                l, &(struct usage_report){.node = 1,
                                          .life = 1,
                                          .counts = c + i,
                                          .n_counts =
                                              (uint32_t)min_u64(streams - i, USAGE_REPORT_MAX)});
        }
    }
    free(c);
    return l;
}

static void a_thousand_busy_streams_fit(void **state)
{
    (void)state;
    size_t bytes; /* snapshot size for 100 streams */
    struct usage_ledger *l = through_snapshot(make_busy_ledger(100, USAGE_DAYS), &bytes);
    print_message("a busy stream takes %.1f KiB for 13 months\n", (double)bytes / 102400);
    assert_int_equal(l->lost_day, 0);
    assert_int_equal(l->subjects[0]->days.rows + l->subjects[0]->hours.rows / DAY, USAGE_DAYS - 1);
    assert_true(bytes * 10 < USAGE_BYTES_MAX * 2 / 3);
    usage_ledger_free(l);
}

/* Checks the computed storage of a stream that gets 10 KiB per hour with ten days of retention, in
 * both daily and hourly rows. */
static void stored_records_are_reckoned(void **state)
{
    (void)state;
    struct ledger_test_stream a;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    struct usage_count c = make_count(1, 0, 0);
    init_stream(&a, 1, 1);
    a.s.settings.retention_hours = 240;
    usage_ledger_stream(l, a.s.id, &a.s);
    for (uint64_t h = 0; h < 60 * DAY; h++) {
        usage_ledger_time(l, BEGIN + h * HOUR);
        c.n[USAGE_BYTES_IN] += 10240;
        apply_report(l, 1, 1, c);
    }
    struct usage_subject v;
    struct usage_stored stored;
    struct usage_reader r;
    usage_view_begin(&v, l, l->subjects[0], l->time_ms);
    usage_stored_begin(&stored, &v);
    usage_read_begin(&r, &v.days);
    unsigned days = 0;
    for (; usage_read(&r); days++) {
        uint64_t extended = 0, long_term = 0;
        usage_stored_add(&stored, (r.at - 1) * DAY, DAY, &r.row, HOUR, &extended, &long_term);
        assert_int_equal(extended, days == 0 ? 0
                                   : days < 7
                                       ? 10 * DAY * DAY * (days - 1) + 10 * DAY * (DAY - 1) / 2
                                       : 10 * DAY * 144);
        assert_int_equal(long_term, days < 7 ? 0
                                    : days < 10
                                        ? 10 * DAY * DAY * (days - 7) + 10 * DAY * (DAY - 1) / 2
                                        : 10 * DAY * 72);
    }
    assert_int_equal(days, 24);
    usage_read_begin(&r, &v.hours);
    while (usage_read(&r) && r.at < BEGIN / HOUR + 60 * DAY) {
        uint64_t extended = 0, long_term = 0;
        usage_stored_add(&stored, r.at - 1, 1, &r.row, HOUR, &extended, &long_term);
        assert_int_equal(extended, 10 * 144);
        assert_int_equal(long_term, 10 * 72);
    }
    usage_stored_end(&stored);
    usage_view_end(&v);
    usage_ledger_free(l);
}

/* Ten records of 1 KiB arrive per hour and are kept for 48 hours. In hour 60, the oldest 105 are
 * deleted: those of hours 12 to 21, and half of hour 22. */
static void deleted_records_are_not_stored(void **state)
{
    (void)state;
    struct ledger_test_stream a;
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    struct usage_count c = make_count(1, 0, 0);
    init_stream(&a, 1, 1);
    a.s.settings.retention_hours = 48;
    usage_ledger_stream(l, a.s.id, &a.s);
    for (uint64_t h = 0; h <= 80; h++) {
        size_t bytes;
        usage_ledger_time(l, BEGIN + h * HOUR);
        c.n[USAGE_RECORDS_IN] += 10;
        c.n[USAGE_BYTES_IN] += 10240;
        c.deleted = h >= 60 ? 105 : 0;
        apply_report(l, 1, 1, c);
        l = through_snapshot(l, &bytes);
    }
    struct usage_stored stored;
    struct usage_reader r;
    usage_stored_begin(&stored, l->subjects[0]);
    usage_read_begin(&r, &l->subjects[0]->hours);
    for (uint64_t h = 0; usage_read(&r); h++) {
        uint64_t kib = 0;
        usage_stored_add(&stored, r.at - 1, 1, &r.row, HOUR, &kib, &kib);
        assert_true(h < 48 || kib == (h > 60 && h <= 70 ? (h - 24) * 10 - 225 : 240));
    }
    usage_stored_end(&stored);
    usage_ledger_free(l);
}

static void deletions_have_their_golden_bytes(void **state)
{
    (void)state;
    uint8_t golden[256];
    size_t n = golden_read("usage_deleted", golden, sizeof golden);
    struct cursor c = {.p = golden, .left = n};
    struct usage_report report = {0};
    usage_report_decode(&report, &c);
    struct usage_ledger *l = usage_ledger_decode(&c);
    assert_true(!c.bad && c.left == 0 && report.counts->deleted == 9);
    assert_int_equal(l->subjects[0]->now.n[USAGE_RECORDS_DELETED], 4);
    assert_int_equal(l->subjects[0]->heard->deleted, 9);
    struct out_buffer out = {0};
    usage_report_encode(&report, &out);
    usage_ledger_encode(l, &out);
    assert_int_equal(out.len, n);
    assert_memory_equal(out.data, golden, n);
    out_free(&out);
    free(report.counts);
    usage_ledger_free(l);
}

/* At the size limit, old hours are rolled up into days early, without losing any counts. */
static void the_ledger_is_bounded(void **state)
{
    (void)state;
    struct usage_ledger *l = make_busy_ledger(4000, 37);
    assert_true(usage_ledger_bytes(l) <= USAGE_BYTES_MAX);
    assert_true(l->subjects[0]->hours.rows < 34 * DAY && l->subjects[0]->hours.rows > 15 * DAY);
    assert_int_equal(l->lost_day, 0);
    uint64_t total = sum_rows(l, 0, 0, true, 0, l->time_ms).n[USAGE_RECORDS_IN] +
                     sum_rows(l, 0, 0, false, 0, l->time_ms).n[USAGE_RECORDS_IN];
    assert_int_equal(total, l->subjects[0]->heard[0].n[USAGE_RECORDS_IN]);
    usage_ledger_free(l);
}

/* 75,000 streams are deleted in each of three hours, and the limit holds about 170,000. */
static void many_deletions_in_a_day_are_bounded(void **state)
{
    (void)state;
    enum { PER_HOUR = 75000 };
    struct usage_ledger *l = usage_ledger_new(1, BEGIN);
    struct map_stream s = {.name = "s", .account = "000000000000", .settings.retention_hours = 24};
    for (uint32_t i = 0; i < 3 * PER_HOUR; i++) {
        uint64_t created_ms = BEGIN + (uint64_t)(i / PER_HOUR) * HOUR + i % PER_HOUR;
        usage_ledger_time(l, created_ms);
        for (unsigned k = 0; k < 4; k++) {
            s.id[k] = (uint8_t)(i >> (24 - 8 * k)); /* ascending, so that no subject is moved */
        }
        usage_ledger_stream(l, s.id, &s);
        usage_ledger_time(l, created_ms + 1);
        usage_ledger_stream(l, s.id, i > 0 ? NULL : &s);
    }
    usage_ledger_time(l, l->time_ms + 1);
    usage_ledger_limit_deleted(l);
    assert_int_equal(l->n, 1 + 2 * PER_HOUR);
    assert_int_equal(l->subjects[0]->ended_ms, 0);
    assert_int_equal(l->lost_day, BEGIN / HOUR / DAY + 1);
    usage_ledger_free(l);
}

static void a_full_ledger_spares_a_small_account(void **state)
{
    (void)state;
    struct usage_ledger *l = make_busy_ledger(2, 10);
    l->by_account = true;
    l->subjects[0]->account[0] = '9';
    struct map_stream s = {.id = {0xff}, .name = "s", .settings.retention_hours = 24};
    snprintf(s.account, sizeof s.account, "%s", l->subjects[1]->account);
    for (uint32_t i = 0; i < 200000; i++) {
        put_u32(s.id + 1, __builtin_bswap32(i)); /* ascending, so that no subject is moved */
        usage_ledger_stream(l, s.id, &s);
    }
    usage_ledger_time(l, l->time_ms + HOUR);
    assert_true(l->subjects[0]->hours.rows >= 10 * DAY && l->subjects[1]->hours.rows < 3 * DAY);
    usage_ledger_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_come_back),
        cmocka_unit_test(reports_count_once),
        cmocka_unit_test(time_is_counted),
        cmocka_unit_test(hours_become_days),
        cmocka_unit_test(stored_records_are_reckoned),
        cmocka_unit_test(deleted_records_are_not_stored),
        cmocka_unit_test(deletions_have_their_golden_bytes),
        cmocka_unit_test(a_thousand_busy_streams_fit),
        cmocka_unit_test(the_ledger_is_bounded),
        cmocka_unit_test(a_full_ledger_spares_a_small_account),
        cmocka_unit_test(many_deletions_in_a_day_are_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
