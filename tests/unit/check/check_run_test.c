/* Runs with faults: silence, late calls and exits are anomalies 21 and 22 only as far as the cluster could do better, and an idle run is not called valid. */
#include "tests/check/check.h"

#include "proto/base.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define MS 1000000ull
enum { SHARDS = 4, SECONDS = 60 };

struct silence { uint64_t from, to; }; /* ms in which shard 0 acknowledges nothing */

/* A put to each shard every 10 ms, all of them acknowledged after 2 ms; those that come in a silence are held until its end. */
static void play(struct history *h, const struct silence *quiet, size_t n_quiet)
{
    history_init(h);
    uint64_t offsets[SHARDS] = {0}, value = 0;
    static struct check_record records[SHARDS][SECONDS * 100];
    for (uint64_t at = 1000; at < 1000 + SECONDS * 1000; at += 10) {
        for (uint32_t shard = 0; shard < SHARDS; shard++) {
            struct check_put p = {.process = 1 + shard, .shard = shard, .start = at * MS, .end = (at + 2) * MS, .value = ++value, .offset = offsets[shard]};
            for (size_t i = 0; i < n_quiet && shard == 0; i++) {
                p.end = at + 2 > quiet[i].from && at < quiet[i].to ? (quiet[i].to + 2) * MS + offsets[0] : p.end;
            }
            records[shard][offsets[shard]] = (struct check_record){offsets[shard], value};
            offsets[shard]++;
            history_put(h, &p);
        }
    }
    for (uint32_t i = 0; i < 3 * SHARDS; i++) {
        history_final(h, (struct check_final){.shard = i / 3, .node = 1 + i % 3}, records[i / 3], offsets[i / 3]);
    }
}

static void strike(struct history *h, const char *kind, const char *row, uint64_t from, uint64_t to, uint64_t nodes, bool majority)
{
    struct check_fault f = {.start = from * MS, .end = to * MS, .nodes = nodes, .disturbs = true, .majority = majority, .struck = true};
    snprintf(f.kind, sizeof f.kind, "%s", kind);
    snprintf(f.row, sizeof f.row, "%s", row);
    snprintf(f.target, sizeof f.target, "leader");
    history_fault(h, &f);
    history_leader(h, &(struct check_leader){0, 1 + (uint32_t)h->n_leaders % 2, from * MS});
    history_leader(h, &(struct check_leader){0, 1 + (uint32_t)h->n_leaders % 2, to * MS});
}

/* Judges and forgets. Returns how many anomalies of the kind there are; all there are must be of it. */
static size_t judge(struct history *h, unsigned kind, unsigned *reasons)
{
    static struct check_summary s;
    struct check_run r;
    struct check_bounds b = check_bounds_default;
    b.disturbed_min = 50;
    check(h, &s, NULL);
    check_run(h, &b, &s, &r);
    assert_int_equal(s.anomalies, s.by_kind[kind]);
    check_run_deinit(&r);
    history_deinit(h);
    *reasons = s.n_reasons;
    return s.anomalies;
}

/* What the machine below the nodes did not do is not held against them; what is left may still be too long. */
static void test_stalled_machine(void **state)
{
    (void)state;
    for (unsigned stalled = 0; stalled < 2; stalled++) {
        struct history h;
        unsigned reasons;
        play(&h, &(struct silence){10000, 18000}, 1);
        strike(&h, "kill", "B1", 10000, 19000, 2, true);
        history_stall(&h, 9000 * MS, (stalled ? 16500 : 14000) * MS);
        assert_int_equal(judge(&h, 21, &reasons), stalled ? 0 : 1);
    }
}

static void test_silence(void **state)
{
    (void)state;
    static const struct {
        struct silence quiet;
        const char *kind, *row;
        uint64_t from, to, nodes;
        bool majority;
        size_t anomalies;
    } cases[] = {
        {{10000, 11500}, "kill", "B1", 10000, 14000, 2, true, 0},      /* an election */
        {{10000, 12500}, "kill", "B1", 10000, 14000, 2, true, 1},      /* too long for one */
        {{10000, 18000}, "slow disk", "C8", 10000, 25000, 2, true, 0}, /* a gray fault may be noticed late */
        {{10000, 21000}, "slow disk", "C8", 10000, 25000, 2, true, 1},
        {{10000, 40000}, "kill", "B3", 10000, 38000, 12, false, 0},    /* without a majority nothing can be acknowledged */
        {{10000, 54500}, "kill", "B3", 10000, 38000, 12, false, 1},    /* but soon after the heal */
        {{10000, 40000}, "kill", "B3", 10000, 38000, 14, true, 0},     /* it says majority, and names all nodes */
        {{10000, 25500}, "kill", "B1", 50000, 51000, 2, true, 1},      /* no fault was on */
        {{10000, 13500}, "kill", "B1", 10000, 11500, 2, true, 0},      /* the fault's own part is short, and so is what follows */
        {{40000, 90000}, "kill", "B1", 30000, 39000, 2, true, 1},      /* for ever */
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct history h;
        unsigned reasons;
        play(&h, &cases[i].quiet, 1);
        strike(&h, cases[i].kind, cases[i].row, cases[i].from, cases[i].to, cases[i].nodes, cases[i].majority);
        size_t found = judge(&h, 21, &reasons);
        if ((found > 0) != (cases[i].anomalies > 0)) {
            fail_msg("case %zu: %zu anomalies", i, found);
        }
    }
}

/* Shard 0 closes after 10 s, and its child goes on, at once or late. The last put to shard 0 is told of after 18 s, as it went through a node that was paused. */
static void test_a_closed_shard_is_silent(void **state)
{
    (void)state;
    for (unsigned late = 0; late < 2; late++) {
        static struct check_record records[2][1000];
        uint64_t n[2] = {0}, value = 0;
        struct history h;
        history_init(&h);
        for (uint64_t at = 1000; at < 20000; at = at == 9990 && late ? 14000 : at + 10) {
            uint32_t shard = at >= 10000;
            struct check_put p = {.process = 1, .shard = shard, .start = at * MS, .end = (at + 2) * MS, .value = ++value, .offset = n[shard]};
            if (at == 9990) {
                p.process = 2;
                p.end = 18002 * MS;
            }
            records[shard][n[shard]] = (struct check_record){n[shard], value};
            n[shard]++;
            history_put(&h, &p);
        }
        for (uint32_t i = 0; i < 6; i++) {
            history_final(&h, (struct check_final){.shard = i / 3, .node = 1 + i % 3, .closed = i < 3}, records[i / 3], n[i / 3]);
        }
        struct hash128 last;
        memset(&last, 0xff, sizeof last);
        history_shard(&h, &(struct check_shard){.shard = 0, .closed = true, .last = last});
        history_shard(&h, &(struct check_shard){.shard = 1, .n_parents = 1, .last = last});
        strike(&h, "pause-long", "B5", 9995, 18000, 2, true);
        unsigned reasons;
        assert_int_equal(judge(&h, 21, &reasons), late);
    }
}

/* Two faults that each leave a majority, and together do not. */
static void test_faults_together(void **state)
{
    (void)state;
    struct history h;
    unsigned reasons;
    play(&h, &(struct silence){10000, 20500}, 1);
    strike(&h, "kill", "B1", 9000, 20000, 1 << 1, true);
    strike(&h, "isolate", "A1", 10000, 20000, 1 << 2, true);
    assert_int_equal(judge(&h, 21, &reasons), 0);
}

static void test_deadlines(void **state)
{
    (void)state;
    struct history h;
    unsigned reasons;
    play(&h, NULL, 0);
    h.puts[100].limit = 1 * MS;
    assert_int_equal(judge(&h, 21, &reasons), 0);
    play(&h, NULL, 0);
    history_meta(&h, &(struct check_meta){.process = 9, .start = 2000 * MS, .end = 9000 * MS, .result = CHECK_INFO, .call = CHECK_DELETE, .limit = 5000 * MS});
    assert_int_equal(judge(&h, 21, &reasons), 1);
}

static void test_exits(void **state)
{
    (void)state;
    static const struct { struct check_exit e; size_t anomalies; } cases[] = {
        {{.node = 1, .at = 5000 * MS, .code = -9, .planned = true}, 0},
        {{.node = 1, .at = 5000 * MS, .code = 134, .planned = false, .text = "assertion failed: a == b"}, 1},
        {{.node = 1, .at = 5000 * MS, .code = 1, .planned = true, .text = "==7==ERROR: AddressSanitizer: heap-use-after-free"}, 1},
        {{.node = 1, .at = 5000 * MS, .code = 0, .planned = false}, 1},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct history h;
        unsigned reasons;
        play(&h, NULL, 0);
        history_exit(&h, &cases[i].e);
        assert_int_equal(judge(&h, 22, &reasons), cases[i].anomalies);
    }
}

static void test_idle_runs(void **state)
{
    (void)state;
    struct history h;
    unsigned reasons;
    play(&h, &(struct silence){10000, 11000}, 1);
    strike(&h, "kill", "B1", 10000, 14000, 2, true);
    assert_int_equal(judge(&h, 21, &reasons), 0);
    assert_int_equal(reasons, 0);

    play(&h, NULL, 0); /* nobody noticed that the leader was gone */
    strike(&h, "kill", "B1", 10000, 10005, 2, true);
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 1);

    play(&h, &(struct silence){10000, 11000}, 1); /* the leader stayed */
    strike(&h, "kill", "B1", 10000, 14000, 2, true);
    h.leaders[1].node = h.leaders[0].node;
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 1);

    play(&h, NULL, 0); /* a follower's end disturbs nobody, */
    strike(&h, "kill", "B1", 10000, 14000, 2, true);
    snprintf(h.faults[0].target, sizeof h.faults[0].target, "follower");
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 0);

    play(&h, NULL, 0); /* but somebody must have seen it */
    for (unsigned i = 0; i < 3; i++) {
        strike(&h, "kill", "B1", 10000 + 5000 * i, 14000 + 5000 * i, 2, true);
        snprintf(h.faults[i].target, sizeof h.faults[i].target, "follower");
        h.faults[i].struck = i == 0;
    }
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 1);

    play(&h, NULL, 0); /* next to no puts */
    h.n_puts = 900;
    for (size_t i = 0; i < h.n_finals; i++) {
        h.finals[i].n = 900 / SHARDS;
    }
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 1);

    play(&h, NULL, 0); /* no replica was read */
    h.n_finals = 0;
    judge(&h, 21, &reasons);
    assert_int_equal(reasons, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_silence), cmocka_unit_test(test_a_closed_shard_is_silent), cmocka_unit_test(test_stalled_machine),
        cmocka_unit_test(test_faults_together),
        cmocka_unit_test(test_deadlines),
        cmocka_unit_test(test_exits),
        cmocka_unit_test(test_idle_runs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
