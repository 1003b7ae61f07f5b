/* Tests which loads count as a lasting overload of a shard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/shard/overload.h"

enum { START_MS = 1000000, NEVER = 0 };

/* Every `period_ms`, `batches` batches arrive that each take `batch_s` seconds of the limit. */
struct overload_case {
    unsigned period_ms, batches;
    double batch_s;
    unsigned detected_ms;
};

static unsigned run_until_detected(struct overload *o, const struct overload_case *c)
{
    for (unsigned ms = 0; ms < 3600000; ms += c->period_ms) {
        for (unsigned i = 0; i < c->batches; i++) {
            overload_add(o, c->batch_s, START_MS + ms);
        }
        double excess_s;
        if (overload_measure(o, START_MS + ms, &excess_s) != 0) {
            return ms == 0 ? 1 : ms;
        }
    }
    return NEVER;
}

static void only_an_average_above_the_limit_is_an_overload(void **state)
{
    (void)state;
    static const struct overload_case cases[] = {
        {125, 1, 0.125, NEVER},  /* exactly the limit */
        {125, 10, 0.125, 10000}, /* tenfold */
        {1000, 3, 0.5, 17000},   /* half a second more each second, from 1.5 s to 10 s */
        {60000, 59, 1, NEVER},   /* bursts whose average fits */
        {60000, 61, 1, 60000},   {1000, 1, 5, 24000}, /* twenty batches are 100 s */
        {1000, 1, 1000, 10000},                       /* the excess cannot reach twenty */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct overload o = {0};
        assert_int_equal(run_until_detected(&o, &cases[i]), cases[i].detected_ms);
    }
}

static void an_overload_ends_with_its_load(void **state)
{
    (void)state;
    struct overload o = {0};
    uint64_t now_ms = START_MS + run_until_detected(&o, &(struct overload_case){125, 10, 0.125, 0});
    double excess_s;
    assert_float_equal(overload_measure(&o, now_ms + 4999, &excess_s), 10, 0.01);
    assert_float_equal(excess_s, 81 * 1.25 - 10, 0.01);
    assert_float_equal(overload_measure(&o, now_ms + 5000, &excess_s), 0, 0);
    for (unsigned s = 5; s < 300; s++) { /* while the excess declines */
        overload_add(&o, 0.9, now_ms + s * 1000ull);
        assert_float_equal(overload_measure(&o, now_ms + s * 1000ull, &excess_s), 0, 0);
    }
}

static void retries_do_not_enlarge_an_overload(void **state)
{
    (void)state;
    struct overload o = {0};
    for (uint64_t ms = START_MS; ms <= START_MS + 20000; ms += 125) {
        for (unsigned i = 0; i < 10; i++) {
            overload_add(&o, 0.125, ms);
            if (i > 1) {
                overload_refuse(&o, 0.125);
            }
        }
    }
    double excess_s;
    assert_float_equal(overload_measure(&o, START_MS + 20000, &excess_s), 2, 0.01);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_average_above_the_limit_is_an_overload),
        cmocka_unit_test(an_overload_ends_with_its_load),
        cmocka_unit_test(retries_do_not_enlarge_an_overload),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
