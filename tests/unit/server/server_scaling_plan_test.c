/* Tests the scaling plan of an on-demand stream: splits at the load's midpoint, capacity,
 * conservative merges, and no useless splits. A small model applies each plan immediately. Its
 * shards save no capacity. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/state/scaling/scaling_plan.h"

enum { SHARDS = 512, KEYS = 2000, MIB = 1 << 20, LASTING_MS = 10000 };

struct scaling_world {
    struct map_stream stream;
    struct write_limits limits;      /* write limits of one shard */
    struct map_shard shards[SHARDS]; /* open shards, in hash order */
    unsigned n;
    uint32_t next;
    uint64_t seen_ms[SHARDS];  /* time since which each shard is observed, by shard number */
    struct hash128 keys[KEYS]; /* hash keys, sorted */
    double load[KEYS];         /* load of each key, in permille of a shard's limit */
    struct scaling_peak peaks[SCALING_DAYS];
    unsigned n_peaks;
    uint64_t now_ms, split_ms;
    unsigned splits, merges, scale;
    uint32_t warm_mibps, max_shards, quota;
    bool splits_paused, merges_paused;
    struct scaling_move move;
    unsigned generations[SHARDS]; /* by shard number */
    bool silent[SHARDS];          /* by shard number, whether the shard's leader sends no reports */
};

static int in_order(const void *a, const void *b)
{
    return hash_compare(a, b);
}

static void world_make(struct scaling_world *w)
{
    memset(w, 0, sizeof *w);
    w->scale = 1;
    w->limits = (struct write_limits){.bytes_per_s = MIB, .records_per_s = 1000};
    w->now_ms = 100 * (uint64_t)SCALING_COOL_MS;
    for (uint32_t i = 0; i < SCALING_SHARDS_MIN; i++) {
        w->shards[i] = (struct map_shard){.shard = i, .opened = true};
        hash_range(i, SCALING_SHARDS_MIN, &w->shards[i].first, &w->shards[i].last);
        w->seen_ms[i] = w->now_ms;
    }
    w->n = w->next = SCALING_SHARDS_MIN;
    for (uint32_t i = 0; i < KEYS; i++) {
        hash_key_of(&i, sizeof i, &w->keys[i]);
    }
    qsort(w->keys, KEYS, sizeof w->keys[0], in_order);
}

static void load_evenly(struct scaling_world *w, double mib_per_s)
{
    for (unsigned i = 0; i < KEYS; i++) {
        w->load[i] = mib_per_s * 1000 / KEYS;
    }
}

static void sample_shards(const struct scaling_world *w, struct scaling_shard *out)
{
    unsigned k = 0;
    for (unsigned i = 0; i < w->n; i++) {
        const struct map_shard *s = &w->shards[i];
        unsigned from = k;
        double sum = 0;
        double most = 0;
        for (; k < KEYS && hash_compare(&w->keys[k], &s->last) <= 0; k++) {
            sum += w->load[k];
            most = w->load[k] > most ? w->load[k] : most;
        }
        out[i] = (struct scaling_shard){.shard = s,
                                        .known = true,
                                        .observed_ms = w->now_ms - w->seen_ms[s->shard],
                                        .load_permille = (uint32_t)sum,
                                        .key_permille = sum > 0 ? (uint32_t)(most * 1000 / sum) : 0,
                                        .rest_permille = (uint32_t)(sum - most)};
        if (w->silent[s->shard]) {
            out[i] = (struct scaling_shard){.shard = s};
            continue;
        }
        out[i].accepted_bytes_per_s = (uint64_t)(sum * MIB / 1000);
        out[i].overload_permille =
            sum > 1000 && out[i].observed_ms >= LASTING_MS ? (uint32_t)sum : 0;
        double below = 0;
        for (unsigned j = from; j < k && sum > 0; j++) {
            if (below + w->load[j] >= sum / 2) {
                /* cut before or after the key, as shard/heat.c does */
                bool before = j > from && sum / 2 - below < w->load[j] / 2;
                if (before || j + 1 < k) {
                    out[i].cuts[out[i].n_cuts++] = w->keys[before ? j : j + 1];
                }
                break;
            }
            below += w->load[j];
        }
    }
}

static struct scaling_plan plan_of(const struct scaling_world *w)
{
    static struct scaling_shard seen[SHARDS];
    struct scaling_plan plan;
    sample_shards(w, seen);
    scaling_plan(&(struct scaling_input){.stream = &w->stream,
                                         .limits = w->limits,
                                         .shards = seen,
                                         .n = w->n,
                                         .peaks = w->peaks,
                                         .n_peaks = w->n_peaks,
                                         .today = (uint32_t)(w->now_ms / 86400000),
                                         .since_split_ms = w->now_ms - w->split_ms,
                                         .scale = w->scale,
                                         .warm_mibps = w->warm_mibps,
                                         .max_shards = w->max_shards,
                                         .splits_paused = w->splits_paused,
                                         .merges_paused = w->merges_paused,
                                         .move = w->move,
                                         .closed_max = 1000,
                                         .shards_max = w->quota != 0 ? w->quota : SHARDS},
                 &plan);
    return plan;
}

static unsigned index_of(const struct scaling_world *w, uint32_t shard)
{
    for (unsigned i = 0; i < w->n; i++) {
        if (w->shards[i].shard == shard) {
            return i;
        }
    }
    fail_msg("shard %u is not open", shard);
    return 0;
}

static void apply_step(struct scaling_world *w, const struct scaling_step *step)
{
    unsigned i = index_of(w, step->plan.parents[0]);
    struct map_shard *a = &w->shards[i];
    unsigned generation = 1 + (unsigned)max_u64(w->generations[a->shard],
                                                w->generations[a[step->plan.n_parents - 1].shard]);
    w->generations[w->next % SHARDS] = w->generations[(w->next + 1) % SHARDS] = generation;
    if (step->plan.n_parents == 1) {
        assert_true(hash_compare(&step->plan.at, &a->first) > 0 &&
                    hash_compare(&step->plan.at, &a->last) <= 0);
        memmove(a + 1, a, (w->n - i) * sizeof *a);
        a[1].first = step->plan.at;
        hash_before(&step->plan.at, &a[0].last);
        a[0].shard = w->next++ % SHARDS;
        a[1].shard = w->next++ % SHARDS;
        w->seen_ms[a[0].shard] = w->seen_ms[a[1].shard] = w->now_ms;
        w->n++;
        w->splits++;
        w->split_ms = w->now_ms;
        return;
    }
    assert_int_equal(w->shards[i + 1].shard, step->plan.parents[1]);
    a->last = a[1].last;
    a->shard = w->next++ % SHARDS;
    w->seen_ms[a->shard] = w->now_ms;
    memmove(a + 1, a + 2, (w->n - i - 2) * sizeof *a);
    w->n--;
    w->merges++;
}

/* Advances time by `ms`, planning and applying every `step_ms`. Records daily peaks as the
 * controller does. */
static void advance_time(struct scaling_world *w, uint64_t ms, uint64_t step_ms)
{
    for (uint64_t end = w->now_ms + ms; w->now_ms < end; w->now_ms += step_ms) {
        double sum = 0;
        for (unsigned i = 0; i < KEYS; i++) {
            sum += w->load[i];
        }
        uint32_t day = (uint32_t)(w->now_ms / 86400000);
        struct scaling_peak *p = &w->peaks[day % SCALING_DAYS];
        if (p->day != day) {
            *p = (struct scaling_peak){.day = day};
        }
        p->kib_per_s =
            (uint32_t)(sum * 1.024) > p->kib_per_s ? (uint32_t)(sum * 1.024) : p->kib_per_s;
        w->n_peaks = SCALING_DAYS;
        struct scaling_plan plan = plan_of(w);
        free(w->move.boundaries);
        w->move = plan.move;
        for (unsigned i = 0; i < plan.n_steps; i++) {
            apply_step(w, &plan.steps[i]);
            assert_true(w->max_shards == 0 || w->n <= w->max_shards || plan.move.n > 0);
        }
    }
}

static uint32_t hottest(const struct scaling_world *w)
{
    static struct scaling_shard seen[SHARDS];
    uint32_t most = 0;
    sample_shards(w, seen);
    for (unsigned i = 0; i < w->n; i++) {
        most = seen[i].load_permille > most ? seen[i].load_permille : most;
    }
    return most;
}

/* An idle stream keeps the capacity of a new stream and is never resharded. */
static void an_idle_stream_keeps_four_shards(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    advance_time(w, 3 * SCALING_COOL_MS, 60000);
    assert_int_equal(plan_of(w).capacity, SCALING_SHARDS_MIN * MIB);
    assert_int_equal(w->splits + w->merges, 0);
    free(w);
}

/* Soon after each doubling of the load no shard is above its limit, and there is capacity for the
 * next doubling. */
static void doubling_load_gets_shards(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    for (unsigned rate = 1; rate <= 40; rate *= 2) {
        load_evenly(w, rate);
        advance_time(w, 20000, 1000);
        assert_true(hottest(w) < 1000);
        assert_true(w->n >= 2 * rate);
    }
    assert_int_equal(w->merges, 0);
    free(w);
}

/* A peak counts for 30 days. After that, cold neighbors are merged step by step, down to four
 * shards. */
static void capacity_goes_after_thirty_days(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    load_evenly(w, 20);
    advance_time(w, 60000, 1000);
    assert_true(w->n >= 40);
    load_evenly(w, 0);
    advance_time(w, 29 * 86400000ull, 600000);
    assert_int_equal(w->n, 40);
    advance_time(w, 3 * 86400000ull, 600000);
    assert_int_equal(w->n, SCALING_SHARDS_MIN);
    free(w);
}

/* A single key at three times a shard's limit causes no split, because none would help. */
static void a_hot_key_is_not_split_in_vain(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    w->load[KEYS / 3] = 3000;
    struct scaling_plan plan;
    w->now_ms += LASTING_MS;
    plan = plan_of(w);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    assert_true(scaling_held_by_key(&seen[1]) && !scaling_held_by_key(&seen[0]));
    for (unsigned i = 0; i < plan.n_steps; i++) {
        assert_int_not_equal(plan.steps[i].reason, SCALING_HOT_SHARD);
    }
    free(w);
}

/* Keys that share a shard with a hot key are split off from it. */
static void neighbours_of_a_hot_key_are_split_off(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    load_evenly(w, 3);
    w->load[KEYS / 3] = 2000;
    advance_time(w, 60000, 1000);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    for (unsigned i = 0; i < w->n; i++) {
        assert_true(seen[i].load_permille < 1000 || seen[i].key_permille > 800);
    }
    free(w);
}

/* A key that saturates its shard is soon isolated, however small the load of the other keys, so
 * that they are not throttled. */
static void a_hot_key_gets_a_shard_of_its_own(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    load_evenly(w, 0.4); /* 100 permille of each shard's limit */
    w->load[KEYS / 3] = 2000;
    advance_time(w, 3ull * LASTING_MS, 1000);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    for (unsigned i = 0; i < w->n; i++) {
        assert_true(seen[i].load_permille < 1000 || seen[i].key_permille > 980);
    }
    free(w);
}

/* The children of a split wait for their consumers, unless their saved capacity is running out. */
static void a_young_shard_waits_while_its_saved_capacity_lasts(void **state)
{
    (void)state;
    static const struct {
        uint32_t parents, observed_s, overload_permille, overload_s, rest_permille;
        bool throttling, splits;
    } cases[] = {
        {0, 99, 0, 0, 5000, true, false}, /* the load has not lasted */
        {0, 10, 5000, 40, 5000, false, true},
        {1, 10, 5000, 40, 5000, false, false},
        {1, 59, 2000, 59, 2000, false, false},
        {1, 60, 2000, 60, 2000, false, true},
        {1, 54, 5000, 218, 5000, false, false},
        {1, 55, 5000, 219, 5000, false, true},
        {1, 10, 5000, 40, 5000, true, true},
        /* A hot key is isolated only in time to spare the other keys. */
        {0, 99, 5000, 40, 299, false, false},
        {0, 99, 5000, 40, 300, false, true},
        {0, 99, 5000, 250, 1, false, true},
        {0, 99, 5000, 250, 0, true, false},
    };
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        w->shards[2].n_parents = cases[i].parents;
        seen[2].observed_ms = cases[i].observed_s * 1000ull;
        seen[2].load_permille = seen[2].overload_permille = cases[i].overload_permille;
        seen[2].overload_s = cases[i].overload_s;
        seen[2].rest_permille = cases[i].rest_permille;
        seen[2].throttling = cases[i].throttling;
        struct scaling_plan plan;
        scaling_plan(&(struct scaling_input){.stream = &w->stream,
                                             .limits = w->limits,
                                             .saved_s = 300,
                                             .shards = seen,
                                             .n = w->n,
                                             .scale = 1,
                                             .shards_max = SHARDS},
                     &plan);
        assert_int_equal(plan.n_steps, cases[i].splits);
        assert_true(plan.n_steps == 0 || plan.steps[0].plan.parents[0] == 2);
    }
    free(w);
}

/* A shard is not merged if its leader has observed it only briefly or sends no reports. */
static void unknown_is_not_cold(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    load_evenly(w, 10);
    advance_time(w, 30000, 1000);
    load_evenly(w, 0);
    w->n_peaks = 0; /* as after 30 days */
    w->now_ms += SCALING_COOL_MS;
    for (unsigned i = 0; i < w->n; i += 2) {
        w->seen_ms[w->shards[i].shard] = w->now_ms - 1000;
    }
    assert_int_equal(plan_of(w).n_steps, 0);
    w->now_ms += SCALING_COOL_MS;
    w->splits_paused = true; /* that includes merges of cold shards */
    assert_int_equal(plan_of(w).n_steps, 0);
    w->splits_paused = false;
    assert_true(plan_of(w).n_steps > 0);
    for (unsigned i = 0; i < w->n; i += 2) {
        w->silent[w->shards[i].shard] = true;
    }
    assert_int_equal(plan_of(w).n_steps, 0);
    free(w);
}

/* The same peak needs more shards when the per-shard byte or record limit is lower. */
static void capacity_goes_by_what_a_shard_takes(void **state)
{
    (void)state;
    static const struct {
        struct write_limits limits;
        uint32_t warm_mibps, wanted;
    } cases[] = {
        {{MIB, 1000}, 0, 20},
        {{2 * MIB, 2000}, 0, 10},
        {{MIB / 4, 1000}, 0, 80},
        {{MIB, 100}, 0, 180},
        {{100 * MIB, 100000}, 0, SCALING_SHARDS_MIN},
        {{2 * MIB, 2000}, 100, 50},
    };
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    const struct scaling_peak peak = {.day = 1, .kib_per_s = 10 * 1024, .records_per_s = 9000};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        struct scaling_plan plan;
        scaling_plan(&(struct scaling_input){.stream = &w->stream,
                                             .limits = cases[i].limits,
                                             .shards = seen,
                                             .n = w->n,
                                             .peaks = &peak,
                                             .n_peaks = 1,
                                             .today = 2,
                                             .warm_mibps = cases[i].warm_mibps,
                                             .scale = 1,
                                             .shards_max = SHARDS},
                     &plan);
        assert_int_equal(plan.wanted, cases[i].wanted);
        assert_int_equal(plan.capacity, cases[i].wanted * cases[i].limits.bytes_per_s);
    }
    free(w);
}

/* Warm throughput sets the capacity regardless of the actual load. */
static void warm_throughput_is_made_ahead(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    static struct scaling_shard seen[SHARDS];
    sample_shards(w, seen);
    struct scaling_plan plan;
    struct scaling_input in = {.stream = &w->stream,
                               .limits = w->limits,
                               .shards = seen,
                               .n = w->n,
                               .warm_mibps = 100,
                               .scale = 1,
                               .shards_max = 50};
    scaling_plan(&in, &plan);
    assert_int_equal(plan.capacity, 100 * MIB);
    assert_int_equal(plan.wanted, 50);
    assert_int_equal(plan.n_steps, 4);    /* each shard splits once per round */
    for (unsigned i = 0; i < w->n; i++) { /* also if each shard has only one key */
        seen[i].load_permille = 10;
        seen[i].key_permille = 1000;
    }
    scaling_plan(&in, &plan);
    assert_int_equal(plan.n_steps, 4);
    free(w);
}

static unsigned count_generations(const struct scaling_world *w)
{
    unsigned most = 0;
    for (unsigned i = 0; i < w->n; i++) {
        most = (unsigned)max_u64(most, w->generations[w->shards[i].shard]);
    }
    return most;
}

/* Returns the width of the widest shard, in percent of an even one's. */
static unsigned widest_percent(const struct scaling_world *w)
{
    double most = 0;
    for (unsigned i = 0; i < w->n; i++) {
        most = fmax(most, scaling_load_width(&(struct scaling_shard){.shard = &w->shards[i]}));
    }
    return (unsigned)round(most * w->n * 100);
}

static void warming_and_a_maximum_take_the_fewest_generations(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    w->warm_mibps = 100;
    advance_time(w, 20000, 1000);
    assert_true(w->n == 100 && w->splits == 96 && w->merges == 0);
    assert_int_equal(count_generations(w), 5);
    assert_int_equal(widest_percent(w), 100);
    memset(w->generations, 0, sizeof w->generations);
    w->warm_mibps = 0;
    w->max_shards = 5;
    advance_time(w, 20000, 1000);
    assert_true(w->n == 5 && w->splits == 96 && w->merges == 95);
    assert_int_equal(count_generations(w), 5);
    assert_int_equal(widest_percent(w), 100);
    free(w);
}

static void a_stream_at_its_maximum_merges_only_in_exchange(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    w->max_shards = 4;
    w->merges_paused = true;
    for (unsigned i = 0; i < KEYS; i++) {
        w->load[i] = i < KEYS / 5 ? 4 : 0.1;
    }
    advance_time(w, 60000, 1000);
    assert_int_equal(w->splits + w->merges, 0);
    w->merges_paused = false;
    w->quota = 4;
    advance_time(w, 60000, 1000);
    assert_int_equal(w->splits + w->merges, 0);
    w->quota = 5;
    advance_time(w, 60000, 1000);
    assert_true(w->splits == 1 && w->merges == 1 && hottest(w) < 1000);

    /* No two neighbors are light enough for one shard. */
    world_make(w);
    w->max_shards = 4;
    for (unsigned i = 0; i < KEYS; i++) {
        w->load[i] = w->keys[i].b[0] < 64 ? 2.8 : 1.2;
    }
    advance_time(w, 60000, 1000);
    assert_int_equal(w->n, 4);
    assert_in_range(hottest(w), 0, 900);
    assert_in_range(count_generations(w), 1, 4);
    free(w);
}

/* Splits and merges that are still in progress count as done, so that none is started twice. */
static void reshards_in_progress_count(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    world_make(w);
    w->now_ms += SCALING_COOL_MS;
    static struct scaling_shard seen[SHARDS];
    struct map_reshard in_progress[2] = {{.n_parents = 1, .n_children = 2},
                                         {.n_parents = 1, .n_children = 2}};
    w->shards[0].reshard = w->shards[1].reshard = 1;
    w->stream.reshards = in_progress;
    w->stream.n_reshards = 2;
    sample_shards(w, seen);
    struct scaling_plan plan;
    struct scaling_input in = {.stream = &w->stream,
                               .limits = w->limits,
                               .shards = seen,
                               .n = w->n,
                               .warm_mibps = 7,
                               .since_split_ms = SCALING_COOL_MS,
                               .scale = 1,
                               .closed_max = 1000,
                               .shards_max = SHARDS};
    scaling_plan(&in, &plan);
    assert_int_equal(plan.n_steps, 1); /* 4 shards exist and 2 are pending */
    in.shards_max = 6;
    scaling_plan(&in, &plan);
    assert_int_equal(plan.n_steps, 0);
    free(w);

    w = xcalloc(1, sizeof *w);
    world_make(w);
    load_evenly(w, 2.5);
    advance_time(w, 15000, 1000);
    unsigned n = w->n;
    assert_true(n > SCALING_SHARDS_MIN);
    load_evenly(w, 0);
    w->now_ms += SCALING_COOL_MS;
    sample_shards(w, seen);
    in = (struct scaling_input){.stream = &w->stream,
                                .limits = w->limits,
                                .shards = seen,
                                .n = n,
                                .since_split_ms = SCALING_COOL_MS,
                                .scale = 1,
                                .closed_max = 1000,
                                .shards_max = SHARDS};
    scaling_plan(&in, &plan);
    assert_int_equal(plan.n_steps, n - SCALING_SHARDS_MIN);
    w->shards[0].reshard = w->shards[1].reshard = 1;
    in_progress[0] = (struct map_reshard){.n_parents = 2, .n_children = 1};
    w->stream.reshards = in_progress;
    w->stream.n_reshards = 1;
    scaling_plan(&in, &plan);
    assert_int_equal(plan.n_steps, 0);
    free(w);
}

/* Under any load, no shard is in two steps, every split point is inside its shard, and the shard
 * limit holds. */
static void plans_can_be_carried_out(void **state)
{
    (void)state;
    struct scaling_world *w = xcalloc(1, sizeof *w);
    for (unsigned seed = 1; seed <= 60; seed++) {
        world_make(w);
        srand(seed);
        for (unsigned round = 0; round < 12; round++) {
            for (unsigned i = 0; i < KEYS; i++) {
                w->load[i] = rand() % 100 == 0 ? rand() % 900 : rand() % 10;
            }
            advance_time(w, 10000, 1000);
            if (rand() % 3 == 0) {
                w->n_peaks = 0;
                w->now_ms += SCALING_COOL_MS;
            }
        }
        assert_true(w->n < SHARDS);
        for (unsigned i = 1; i < w->n; i++) {
            assert_true(hash_follows(&w->shards[i - 1].last, &w->shards[i].first));
        }
    }
    free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_idle_stream_keeps_four_shards),
        cmocka_unit_test(doubling_load_gets_shards),
        cmocka_unit_test(capacity_goes_after_thirty_days),
        cmocka_unit_test(a_hot_key_is_not_split_in_vain),
        cmocka_unit_test(neighbours_of_a_hot_key_are_split_off),
        cmocka_unit_test(a_hot_key_gets_a_shard_of_its_own),
        cmocka_unit_test(a_young_shard_waits_while_its_saved_capacity_lasts),
        cmocka_unit_test(warming_and_a_maximum_take_the_fewest_generations),
        cmocka_unit_test(a_stream_at_its_maximum_merges_only_in_exchange),
        cmocka_unit_test(unknown_is_not_cold),
        cmocka_unit_test(capacity_goes_by_what_a_shard_takes),
        cmocka_unit_test(warm_throughput_is_made_ahead),
        cmocka_unit_test(reshards_in_progress_count),
        cmocka_unit_test(plans_can_be_carried_out),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
