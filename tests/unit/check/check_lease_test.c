/* Tests the lease checker: a valid history passes, and each violation is reported as the right kind
 * of anomaly. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "tests/check/check.h"

#define MS 1000000ull
enum { SHARDS = 4, TURNS = 5, TURN_MS = 1000, RECORDS = 100 };

/* Builds a history in which workers take turns holding each shard. A checkpoint is saved halfway
 * through a turn and at its end, where the next worker starts. */
static void build_valid_history(struct history *h)
{
    history_init(h);
    for (uint32_t shard = 0; shard < SHARDS; shard++) {
        for (uint32_t turn = 0; turn < TURNS; turn++) {
            uint64_t start = (1 + turn) * TURN_MS * MS, from = turn * RECORDS;
            uint32_t worker = 1 + (shard + turn) % 3;
            for (uint64_t i = 1; i <= 2; i++) {
                const uint64_t end = start + i * 400 * MS;
                const struct check_hold hold = {.process = worker,
                                                .shard = shard,
                                                .session = shard * TURNS + turn,
                                                .start = start,
                                                .end = end,
                                                .from = from};
                history_hold(h, &hold);
                history_checkpoint(h, &(struct check_checkpoint){.process = worker,
                                                                 .shard = shard,
                                                                 .session = hold.session,
                                                                 .start = end,
                                                                 .end = end + MS,
                                                                 .to = from + i * RECORDS / 2});
            }
        }
    }
    history_shares(h, &(struct check_shares){.since = 0, .at = 9000 * MS, .least = 1, .most = 2});
}

/* Asserts that the checker finds anomalies of this kind only, or none if `kind` is 0. Frees the
 * history. */
static void assert_anomalies(struct history *h, unsigned kind)
{
    static struct check_summary s;
    check(h, &s, NULL);
    assert_int_equal(s.anomalies, kind != 0 ? s.by_kind[kind] : 0);
    assert_true(kind == 0 || s.anomalies > 0);
    assert_int_equal(s.changed_hands, SHARDS * (TURNS - 1));
    history_deinit(h);
}

static void test_workers_that_take_turns(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    assert_anomalies(&h, 0);
}

static void test_mistakes(void **state)
{
    (void)state;
    struct history h;
    build_valid_history(&h);
    h.holds[3].end += 700 * MS; /* overlaps the next worker's lease */
    assert_anomalies(&h, 17);
    build_valid_history(&h);
    h.checkpoints[3].start += 700 * MS;
    assert_anomalies(&h, 18);
    build_valid_history(&h);
    h.checkpoints[3].start += 700 * MS;
    h.checkpoints[3].result = CHECK_FAIL; /* the stale checkpoint is correctly rejected */
    assert_anomalies(&h, 0);
    build_valid_history(&h);
    h.checkpoints[3].to++;
    assert_anomalies(&h, 19);
    build_valid_history(&h);
    h.shares[0].most = 3;
    assert_anomalies(&h, 27);
    build_valid_history(&h);
    h.shares[0].at = 11000 * MS;
    assert_anomalies(&h, 27);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_workers_that_take_turns),
        cmocka_unit_test(test_mistakes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
