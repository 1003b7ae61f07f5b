/* Runs hours of seeded traffic through the real limiter, heat, meter and planner. Load reports are
 * 0.3 s old, and a reshard takes 0.2 s. SEEDS=n runs more seeds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "server/quota.h"
#include "server/shard/heat.h"
#include "server/state/scaling/scaling_meter.h"
#include "tests/unit/server/scaling_traffic.h"

enum { RESHARD_MS = 200, REPORT_AGE_MS = 300, HOUR_S = 3600, DAY_MS = 86400000, SAVED_S = 300 };

static const struct write_limits limits = {1 << 20, SHARD_RATE};

struct modeled_shard {
    struct map_shard map;
    struct quota limiter;
    struct heat *heat;
    struct scaling_shard report;
    uint64_t opened_ms;
};

struct modeled_stream {
    struct traffic_source traffic;
    struct modeled_shard shards[SHARDS_MAX];
    struct traffic_batch sent[4 * SHARDS_MAX];
    unsigned n, n_sent, next_number, reshards, scale;
    uint64_t now_ms, shortest_life_ms; /* of the children that were split */
    struct scaling_meter meter;
    struct scaling_plan plan;
    struct map_scaling *history;
};

static struct modeled_shard open_shard(struct modeled_stream *m, struct hash128 first,
                                       struct hash128 last)
{
    struct modeled_shard s = {
        .map = {.shard = m->next_number++,
                .opened = true,
                .first = first,
                .last = last,
                .n_parents = m->now_ms != 0},
        .opened_ms = m->now_ms,
        .heat = heat_new(&(struct heat_options){first, last, limits, m->now_ms, false})};
    quota_init(&s.limiter, SHARD_RATE, m->traffic.saves ? SAVED_S * SHARD_RATE : 0, m->now_ms);
    return s;
}

static void collect_batch(struct traffic_source *t, const struct traffic_batch *b)
{
    struct modeled_stream *m = container_of(t, struct modeled_stream, traffic);
    sluice_assert(m->n_sent < ARRAY_LEN(m->sent));
    m->sent[m->n_sent++] = *b;
}

static enum traffic_outcome put_batch(struct modeled_stream *m, const struct traffic_batch *b)
{
    struct modeled_shard *s = &m->shards[b->shard];
    bool large = m->traffic.pattern.large;
    uint32_t size = large ? (uint32_t)(limits.bytes_per_s * LARGE_PERCENT / 100) : 1;
    uint64_t tokens = large ? LARGE_PERCENT : b->n;
    const struct batch_header header = {.record_count = b->n,
                                        .raw_len = b->n * (BATCH_RECORD_HEADER + size)};
    struct batch_draws *d = heat_begin_batch(s->heat, m->now_ms);
    unsigned n = (unsigned)min_u64(b->n, BATCH_DRAWS);
    float weight = (float)b->n / (float)n;
    for (; d != NULL && d->n < n; d->n++) {
        d->draws[d->n] =
            (struct batch_draw){.hash = b->records[(d->n * b->n + d->random % b->n) / n].key,
                                .bytes = weight * (float)size,
                                .records = weight};
    }
    heat_add(s->heat, &header, false);
    if (quota_wait_ms(&s->limiter, tokens, m->now_ms) > 0) {
        heat_refuse(s->heat, &header, false);
        return BATCH_THROTTLED;
    }
    quota_take(&s->limiter, tokens, m->now_ms);
    return BATCH_ACCEPTED;
}

static void report_load(struct modeled_shard *s, uint64_t now_ms)
{
    struct heat_rates r;
    heat_rates(s->heat, now_ms, &r);
    struct scaling_shard *x = &s->report;
    *x = (struct scaling_shard){.known = true, .observed_ms = r.observed_ms};
    if (r.idle) {
        return;
    }
    struct heat_key keys[HEAT_KEYS];
    x->key_permille = heat_keys(s->heat, 0.075, keys) > 0 ? (uint32_t)(keys[0].share * 1000) : 0;
    x->load_permille = (uint32_t)(r.load * 1000);
    x->rest_permille = (uint32_t)(r.rest * 1000);
    x->overload_permille = (uint32_t)(r.overload * 1000);
    x->overload_s = (uint32_t)r.overload_s;
    x->throttling = r.throttled_ms != 0;
    x->accepted_bytes_per_s = (uint64_t)(r.bytes_per_s - r.refused_bytes_per_s);
    x->accepted_records_per_s = (uint64_t)(r.records_per_s - r.refused_records_per_s);
    x->n_cuts = x->load_permille >= 300 ? heat_cuts(s->heat, HEAT_REPORTED_CUTS, x->cuts) : 0;
    if (x->n_cuts < HEAT_REPORTED_CUTS) {
        x->n_cuts = heat_cuts(s->heat, 1, x->cuts);
    }
}

static void plan_reshards(struct modeled_stream *m)
{
    static const struct map_stream stream = {.on_demand = true};
    static struct scaling_shard reports[SHARDS_MAX];
    for (unsigned i = 0; i < m->n; i++) {
        reports[i] = m->shards[i].report;
        reports[i].shard = &m->shards[i].map;
    }
    struct scaling_input in = {.stream = &stream,
                               .limits = limits,
                               .saved_s = m->traffic.saves ? SAVED_S : 0,
                               .max_shards = m->traffic.pattern.max_shards,
                               .move = m->plan.move,
                               .shards = reports,
                               .n = m->n,
                               .peaks = m->history->peaks,
                               .n_peaks = m->history->n_peaks,
                               .today = (uint32_t)(m->now_ms * m->scale / DAY_MS),
                               .since_split_ms = m->now_ms - m->history->split_ms,
                               .scale = m->scale,
                               .closed_max = SHARDS_MAX,
                               .shards_max = SHARDS_MAX,
                               .period_ms = m->history->limits.period_ms};
    scaling_meter_sample(&m->meter, &in, m->now_ms);
    in.demand = m->meter.demand;
    scaling_plan(&in, &m->plan);
    free(in.move.boundaries);
    struct scaling_peak peak;
    if (scaling_meter_find_peak(&m->meter, &in, &peak)) {
        map_scaling_peak(&m->history, &peak);
    }
}

static void finish_reshard(struct modeled_stream *m, const struct scaling_step *step)
{
    const struct scaling_decision d = {m->now_ms, step->reason, (uint8_t)step->plan.n_parents, 0};
    map_scaling_measure_period(&m->history, &d);
    map_scaling_decided(&m->history, &d);
    struct modeled_shard *s = m->shards, *end = s + m->n;
    while (s->map.shard != step->plan.parents[0]) {
        s++;
    }
    heat_free(s->heat);
    struct hash128 last;
    m->reshards++;
    if (d.n_parents == 1) {
        if (s->map.n_parents != 0) {
            m->shortest_life_ms = min_u64(m->shortest_life_ms, m->now_ms - s->opened_ms);
        }
        memmove(s + 1, s, (size_t)(end - s) * sizeof *s);
        s[1] = open_shard(m, step->plan.at, s->map.last);
        hash_before(&step->plan.at, &last);
        m->n++;
    } else {
        last = s[1].map.last;
        heat_free(s[1].heat);
        memmove(s + 1, s + 2, (size_t)(end - s - 2) * sizeof *s);
        m->n--;
    }
    *s = open_shard(m, s->map.first, last);
}

static void run_seconds(struct modeled_stream *m, uint64_t seconds)
{
    for (uint64_t end = m->now_ms + seconds * 1000; m->now_ms < end; m->now_ms += TICK_MS) {
        for (unsigned i = 0; m->now_ms % 1000 == RESHARD_MS && i < m->plan.n_steps; i++) {
            finish_reshard(m, &m->plan.steps[i]);
        }
        for (unsigned i = 0; i < m->n; i++) {
            m->traffic.firsts[i] = m->shards[i].map.first;
            if (m->now_ms % 1000 == 1000 - REPORT_AGE_MS) {
                report_load(&m->shards[i], m->now_ms);
            }
        }
        if (m->now_ms % 1000 == 0) {
            plan_reshards(m);
        }
        m->traffic.n_shards = m->n;
        m->n_sent = 0;
        traffic_tick(&m->traffic);
        for (unsigned i = 0; i < m->n_sent; i++) {
            traffic_settle(&m->traffic, &m->sent[i], put_batch(m, &m->sent[i]));
        }
    }
}

static struct modeled_stream *open_stream(struct traffic_pattern pattern, uint64_t seed, bool saves)
{
    struct modeled_stream *m = xcalloc(1, sizeof *m);
    m->traffic.pattern = pattern;
    m->traffic.random = seed;
    m->traffic.saves = saves;
    m->shortest_life_ms = UINT64_MAX;
    m->traffic.send = collect_batch;
    m->scale = pattern.day_s != 0 ? DAY_MS / 1000 / pattern.day_s : 1;
    map_scaling_began(&m->history, 0);
    for (; m->n < SCALING_SHARDS_MIN; m->n++) {
        struct hash128 first, last;
        hash_range(m->n, SCALING_SHARDS_MIN, &first, &last);
        m->shards[m->n] = open_shard(m, first, last);
    }
    m->now_ms = QUIET_S * 1000ull + traffic_random(&m->traffic) % 10 * TICK_MS;
    return m;
}

static void close_stream(struct modeled_stream *m)
{
    for (unsigned i = 0; i < m->n; i++) {
        heat_free(m->shards[i].heat);
    }
    map_scaling_unref(m->history);
    free(m->plan.move.boundaries);
    free(m);
}

/* The stream has to settle in the first half, unless its hot key moves. */
static bool pattern_is_served(const struct traffic_pattern *p, uint64_t seed, bool saves)
{
    struct modeled_stream *m = open_stream(*p, seed, saves);
    uint64_t half_s = p->day_s != 0 ? 2 * p->day_s : getenv("SEEDS") != NULL ? HOUR_S : 600;
    run_seconds(m, p->narrow ? 3 * half_s : half_s); /* few samples make its boundaries coarse */
    m->reshards = 0;
    run_seconds(m, half_s);
    bool served = traffic_report(&m->traffic) && (m->reshards == 0 || p->key_s != 0);
    if (!served) {
        printf("seed %llu failed, with %u late reshards\n", (unsigned long long)seed, m->reshards);
    }
    close_stream(m);
    return served;
}

static void run_patterns(bool saves)
{
    const char *seeds = getenv("SEEDS");
    unsigned failed = 0;
    for (size_t i = 0; i < ARRAY_LEN(traffic_patterns); i++) {
        const struct traffic_pattern *p = &traffic_patterns[i];
        for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 1); seed++) {
            failed += (saves || p->settle_s != 0) && !pattern_is_served(p, seed, saves);
        }
    }
    assert_int_equal(failed, 0);
}

static void every_pattern_is_served(void **state)
{
    (void)state;
    run_patterns(true);
}

static void steady_patterns_are_served_without_saved_capacity(void **state)
{
    (void)state;
    run_patterns(false);
}

/* The KCL needs about 30 s to follow a split. */
static void steps_of_any_size_are_served_by_spaced_generations(void **state)
{
    (void)state;
    static const unsigned rates[] = {3, 5, 9, 15, 24, 40};
    for (unsigned i = 0; i < ARRAY_LEN(rates); i++) {
        const struct traffic_pattern p = {"step", rates[i], .rate = rates[i]};
        struct modeled_stream *m = open_stream(p, i, true);
        run_seconds(m, 450);
        assert_true(traffic_report(&m->traffic));
        assert_true(m->n >= 2 * rates[i]);
        assert_true(m->shortest_life_ms >= 50000);
        close_stream(m);
    }
}

/* Generations do not wait if the saved capacity would not last. */
static void a_twentyfold_spike_is_not_refused(void **state)
{
    (void)state;
    struct modeled_stream *m =
        open_stream((struct traffic_pattern){"huge", 80, .rate = 80}, 1, true);
    run_seconds(m, 200);
    assert_true(traffic_report(&m->traffic));
    close_stream(m);
}

static void retries_do_not_count_as_demand(void **state)
{
    (void)state;
    const struct traffic_pattern p = {"retries", 12, .rate = 10, .retries = true, .settle_s = 60};
    struct modeled_stream *m = open_stream(p, 1, false);
    run_seconds(m, 600);
    assert_true(traffic_report(&m->traffic));
    close_stream(m);
}

/* Returns the number of shards two hours after the traffic. */
static unsigned count_shards_kept(struct traffic_pattern p, unsigned seconds)
{
    struct modeled_stream *m = open_stream(p, 1, true);
    run_seconds(m, seconds);
    m->traffic.pattern = (struct traffic_pattern){0};
    run_seconds(m, 2ull * HOUR_S);
    unsigned n = m->n;
    close_stream(m);
    return n;
}

static void only_sustained_accepted_load_is_remembered(void **state)
{
    (void)state;
    assert_int_equal(count_shards_kept((struct traffic_pattern){.rate = 7.9}, 120), 4);
    assert_int_equal(count_shards_kept((struct traffic_pattern){.rate = 7.9}, 480), 16);
    assert_int_equal(count_shards_kept((struct traffic_pattern){.hot_key = 7.9}, 480), 4);
}

/* Returns the most shards that a stream gets for a load of this duration. */
static unsigned count_shards_for_spike(double rate, unsigned seconds, bool saves)
{
    struct modeled_stream *m = open_stream((struct traffic_pattern){.rate = rate}, 1, saves);
    run_seconds(m, seconds);
    m->traffic.pattern.rate = 2;
    run_seconds(m, 600);
    unsigned n = m->traffic.most_shards;
    assert_int_equal(m->plan.wanted, n); /* `sluice stream explain` promises no further split */
    close_stream(m);
    return n;
}

static void only_lasting_demand_adds_shards(void **state)
{
    (void)state;
    assert_int_equal(count_shards_for_spike(40, 9, true), 4);
    assert_int_equal(count_shards_for_spike(40, 9, false), 4);
    assert_int_equal(count_shards_for_spike(40, 15, true), 8); /* and only while it lasts */
}

/* Each key overloads whichever shard it has, so no number of shards would serve it. */
static void a_changing_hot_key_adds_few_shards(void **state)
{
    (void)state;
    static const unsigned intervals_s[] = {1, 30, 200};
    for (unsigned i = 0; i < 2 * ARRAY_LEN(intervals_s); i++) {
        const struct traffic_pattern p = {.rate = 1, .hot_key = 3, .key_s = intervals_s[i / 2]};
        struct modeled_stream *m = open_stream(p, 1, i % 2);
        run_seconds(m, HOUR_S);
        assert_in_range(m->traffic.most_shards, 4, 15);
        close_stream(m);
    }
}

/* Hot keys have used up the maximum, and then the load is even at 69 % of the capacity. */
static void boundaries_follow_the_load_at_the_maximum(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 6; seed++) {
        const struct traffic_pattern hot = {
            "moved", 6, .rate = 1.5, .hot_key = 3, .key_s = 250, .max_shards = 8};
        struct modeled_stream *m = open_stream(hot, seed, seed % 2);
        run_seconds(m, 1000);
        assert_int_equal(m->n, 8);
        m->traffic.pattern = (struct traffic_pattern){"moved", 6, .rate = 5.5, .max_shards = 8};
        run_seconds(m, m->traffic.saves ? HOUR_S : 60);
        m->reshards = m->traffic.counted = m->traffic.refused = 0;
        run_seconds(m, 1000);
        assert_true(traffic_report(&m->traffic));
        assert_true(m->reshards == 0 || !m->traffic.saves); /* which has had an hour to settle */
        close_stream(m);
    }
}

/* New shards would have new saved capacity, and so let the stream exceed its maximum. */
static void an_overloaded_stream_rests_at_its_maximum(void **state)
{
    (void)state;
    static const double rates[] = {5.7, 6.3, 12};
    for (unsigned i = 0; i < 2 * ARRAY_LEN(rates); i++) {
        const struct traffic_pattern p = {.rate = rates[i / 2], .max_shards = 6};
        struct modeled_stream *m = open_stream(p, i, i % 2);
        run_seconds(m, HOUR_S);
        m->reshards = 0;
        run_seconds(m, HOUR_S);
        assert_true(m->traffic.most_shards == 6 && m->n == 6);
        assert_int_equal(m->reshards, 0);
        close_stream(m);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_pattern_is_served),
        cmocka_unit_test(steady_patterns_are_served_without_saved_capacity),
        cmocka_unit_test(steps_of_any_size_are_served_by_spaced_generations),
        cmocka_unit_test(a_twentyfold_spike_is_not_refused),
        cmocka_unit_test(retries_do_not_count_as_demand),
        cmocka_unit_test(only_sustained_accepted_load_is_remembered),
        cmocka_unit_test(only_lasting_demand_adds_shards),
        cmocka_unit_test(a_changing_hot_key_adds_few_shards),
        cmocka_unit_test(boundaries_follow_the_load_at_the_maximum),
        cmocka_unit_test(an_overloaded_stream_rests_at_its_maximum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
