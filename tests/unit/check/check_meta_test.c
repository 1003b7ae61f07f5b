/* Calls about streams: orders that exist are found, also with hundreds of calls at once and of unknown outcome; where none exists it is told as anomaly 23. */
#include "tests/check/check.h"

#include "proto/base.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define MS 1000000ull

static uint64_t draw(uint64_t *random, uint64_t below)
{
    *random = *random * 6364136223846793005u + 1442695040888963407u;
    return (*random >> 33) % below;
}

static void call(struct history *h, uint64_t start, uint64_t end, enum check_result result, enum check_call what, uint32_t hours)
{
    history_meta(h, &(struct check_meta){.process = 1, .stream = 1, .start = start * MS, .end = end * MS, .result = result, .call = what, .hours = hours});
}

/* Number of anomalies 23; -1: undecided. */
static int judge(struct history *h)
{
    static struct check_summary s;
    check(h, &s, NULL);
    assert_int_equal(s.anomalies, s.by_kind[23]);
    history_deinit(h);
    return s.n_reasons > 0 ? -1 : (int)s.anomalies;
}

/* Small histories whose verdict is seen at once. */
static void test_by_hand(void **state)
{
    (void)state;
    struct history h;
    history_init(&h);
    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0);
    call(&h, 3, 4, CHECK_OK, CHECK_DESCRIBE, 24);
    call(&h, 5, 6, CHECK_OK, CHECK_RETENTION, 48);
    call(&h, 5, 7, CHECK_OK, CHECK_DESCRIBE, 24);
    call(&h, 8, 9, CHECK_OK, CHECK_DESCRIBE, 48);
    call(&h, 10, 11, CHECK_OK, CHECK_DELETE, 0);
    call(&h, 12, 13, CHECK_OK, CHECK_DESCRIBE, 0);
    assert_int_equal(judge(&h), 0);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* a stale answer */
    call(&h, 3, 4, CHECK_OK, CHECK_RETENTION, 48);
    call(&h, 5, 6, CHECK_OK, CHECK_DESCRIBE, 24);
    assert_int_equal(judge(&h), 1);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* made twice */
    call(&h, 3, 4, CHECK_OK, CHECK_CREATE, 0);
    assert_int_equal(judge(&h), 1);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* deleted in between, by a call that nobody knows the outcome of, and much later */
    call(&h, 2, 3, CHECK_INFO, CHECK_DELETE, 0);
    call(&h, 4, 5, CHECK_OK, CHECK_DESCRIBE, 24);
    call(&h, 60, 61, CHECK_OK, CHECK_CREATE, 0);
    assert_int_equal(judge(&h), 0);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* one such call explains one new stream, not two */
    call(&h, 2, 3, CHECK_INFO, CHECK_DELETE, 0);
    call(&h, 4, 5, CHECK_OK, CHECK_CREATE, 0);
    call(&h, 6, 7, CHECK_OK, CHECK_CREATE, 0);
    assert_int_equal(judge(&h), 1);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* it explains nothing before it began */
    call(&h, 3, 4, CHECK_OK, CHECK_DESCRIBE, 48);
    call(&h, 5, 6, CHECK_INFO, CHECK_RETENTION, 48);
    assert_int_equal(judge(&h), 1);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* a failed one explains nothing at all */
    call(&h, 2, 3, CHECK_FAIL, CHECK_RETENTION, 48);
    call(&h, 4, 5, CHECK_OK, CHECK_DESCRIBE, 48);
    assert_int_equal(judge(&h), 1);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* two at once: both orders are seen, one after the other */
    call(&h, 3, 9, CHECK_OK, CHECK_RETENTION, 48);
    call(&h, 3, 9, CHECK_OK, CHECK_RETENTION, 72);
    call(&h, 4, 5, CHECK_OK, CHECK_DESCRIBE, 72);
    call(&h, 6, 7, CHECK_OK, CHECK_DESCRIBE, 48);
    assert_int_equal(judge(&h), 0);

    call(&h, 1, 2, CHECK_OK, CHECK_CREATE, 0); /* but not back again */
    call(&h, 3, 9, CHECK_OK, CHECK_RETENTION, 48);
    call(&h, 3, 9, CHECK_OK, CHECK_RETENTION, 72);
    call(&h, 4, 5, CHECK_OK, CHECK_DESCRIBE, 72);
    call(&h, 6, 7, CHECK_OK, CHECK_DESCRIBE, 48);
    call(&h, 8, 9, CHECK_OK, CHECK_DESCRIBE, 72);
    assert_int_equal(judge(&h), 1);
}

/* Whether any order explains the calls, by trying all. done: those that are ordered. */
static bool explains(const struct check_meta *v, unsigned n, unsigned done, uint32_t hours)
{
    uint64_t now = UINT64_MAX;
    for (unsigned i = 0; i < n; i++) {
        now = !(done >> i & 1) && v[i].result == CHECK_OK ? min_u64(now, v[i].end) : now;
    }
    if (now == UINT64_MAX) {
        return true;
    }
    for (unsigned i = 0; i < n; i++) {
        const struct check_meta *m = &v[i];
        if (done >> i & 1 || m->start > now || m->result == CHECK_FAIL) {
            continue;
        }
        bool right = m->call == CHECK_CREATE ? hours == 0 : m->call == CHECK_DESCRIBE ? m->result != CHECK_OK || hours == m->hours : hours != 0;
        uint32_t then = m->call == CHECK_CREATE ? 24 : m->call == CHECK_DELETE ? 0 : m->call == CHECK_RETENTION ? m->hours : hours;
        if ((right || m->result == CHECK_INFO) && explains(v, n, done | 1u << i, right ? then : hours)) {
            return true;
        }
    }
    return false;
}

/* Thousands of small histories, most of them wrong: the verdict is that of trying everything. */
static void test_same_as_trying_all(void **state)
{
    (void)state;
    uint64_t random = 7;
    unsigned right = 0, wrong = 0;
    for (unsigned round = 0; round < 30000; round++) {
        struct history h;
        history_init(&h);
        unsigned n = 2 + (unsigned)draw(&random, 7);
        for (unsigned i = 0; i < n; i++) {
            uint64_t start = 1 + draw(&random, 12), what = draw(&random, 8), outcome = draw(&random, 10);
            enum check_call c = what < 2 ? CHECK_CREATE : what < 3 ? CHECK_DELETE : what < 5 ? CHECK_RETENTION : CHECK_DESCRIBE;
            uint32_t hours = c == CHECK_DESCRIBE ? (uint32_t)draw(&random, 4) * 24 : c == CHECK_RETENTION ? 24 + (uint32_t)draw(&random, 4) * 24 : 0;
            call(&h, start, start + draw(&random, 8), outcome < 7 ? CHECK_OK : outcome < 9 ? CHECK_INFO : CHECK_FAIL, c, hours);
        }
        bool can = explains(h.metas, n, 0, 0);
        right += can;
        wrong += !can;
        assert_int_equal(judge(&h), can ? 0 : 1);
    }
    assert_true(right > 3000 && wrong > 3000);
}

/* A register played in real time: each call takes effect at a moment between its beginning and its end, or, if its outcome is unknown, perhaps long after, or never. */
static void play(struct history *h, uint64_t seed, size_t n, uint64_t at_once, unsigned unknown)
{
    uint64_t random = seed * 77 + 5, now = 1000 * MS;
    uint32_t hours = 0, later[4096];
    size_t n_later = 0;
    history_init(h);
    for (size_t i = 0; i < n; i++) {
        now += 1 + draw(&random, 2 * MS);
        if (n_later > 0 && draw(&random, 20) == 0) { /* one of those that nobody waits for any more */
            uint32_t effect = later[--n_later];
            hours = effect == 0 || effect == 24 ? (effect == 24 && hours != 0 ? hours : effect) : hours != 0 ? effect : 0;
        }
        struct check_meta m = {.process = 1 + (uint32_t)draw(&random, 50), .stream = 1, .start = now - draw(&random, at_once * MS + 1), .end = now + draw(&random, at_once * MS + 1)};
        uint64_t what = draw(&random, 10);
        m.call = what < 5 ? CHECK_DESCRIBE : what < 8 ? CHECK_RETENTION : hours == 0 ? CHECK_CREATE : CHECK_DELETE;
        m.hours = m.call == CHECK_RETENTION ? 25 + (uint32_t)draw(&random, 40) : 0;
        if (m.call == CHECK_DESCRIBE) {
            m.hours = hours;
        } else if (draw(&random, 100) < unknown) {
            m.result = CHECK_INFO;
            if (draw(&random, 2) == 0 && n_later < ARRAY_LEN(later)) {
                later[n_later++] = m.call == CHECK_RETENTION ? m.hours : m.call == CHECK_CREATE ? 24 : 0;
            }
        } else if (m.call == CHECK_RETENTION && hours == 0) {
            m.result = CHECK_FAIL;
        } else {
            hours = m.call == CHECK_RETENTION ? m.hours : m.call == CHECK_CREATE ? 24 : 0;
        }
        history_meta(h, &m);
    }
}

/* Hundreds under way at any time, a third of them never heard of again: there is an order, and it is found. */
static void test_orders_are_found(void **state)
{
    (void)state;
    static const struct { size_t n; uint64_t at_once; unsigned unknown; } shapes[] = {{3000, 0, 0}, {3000, 2, 5}, {3000, 10, 30}, {3000, 30, 60}, {2000, 100, 30}, {2000, 400, 50}, {20000, 5, 50}};
    for (size_t i = 0; i < ARRAY_LEN(shapes); i++) {
        for (uint64_t seed = 1; seed <= 10; seed++) {
            struct history h;
            play(&h, seed, shapes[i].n, shapes[i].at_once, shapes[i].unknown);
            int found = judge(&h);
            if (found != 0) {
                fail_msg("%zu calls, %llu ms long, %u%% unknown, seed %llu: %s", shapes[i].n, (unsigned long long)shapes[i].at_once, shapes[i].unknown, (unsigned long long)seed,
                         found < 0 ? "undecided" : "called an anomaly");
            }
        }
    }
}

/* An answer that was right a while ago, among calls that overlap and calls of unknown outcome. */
static void test_stale_answers_are_found(void **state)
{
    (void)state;
    unsigned found = 0;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct history h;
        uint64_t random = seed;
        play(&h, seed, 2000, 1 + seed % 8, (unsigned)(seed % 4) * 10);
        struct check_meta *m = &h.metas[1000 + draw(&random, 900)];
        *m = (struct check_meta){.process = 60, .stream = 1, .start = m->start, .end = m->end, .call = CHECK_DESCRIBE, .hours = 99}; /* nobody ever asked for 99 */
        int verdict = judge(&h);
        assert_true(verdict != 0);
        found += verdict > 0;
    }
    assert_true(found >= 38);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_by_hand),
        cmocka_unit_test(test_same_as_trying_all),
        cmocka_unit_test(test_orders_are_found),
        cmocka_unit_test(test_stale_answers_are_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
