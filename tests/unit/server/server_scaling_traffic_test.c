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
#include "server/state/scaling_meter.h"
#include "tests/unit/server/scaling_traffic.h"

enum { RESHARD_MS = 200, REPORT_AGE_MS = 300, HOUR_S = 3600, DAY_MS = 86400000 };

static const struct write_limits limits = {1 << 20, SHARD_RATE};

struct modeled_shard {
    struct map_shard map;
    struct quota limiter;
    struct heat *heat;
    struct scaling_shard report;
};

struct modeled_stream {
    struct traffic_source traffic;
    struct modeled_shard shards[SHARDS_MAX];
    struct traffic_batch sent[2 * SHARDS_MAX];
    unsigned n, n_sent, next_number, merges, scale;
    uint64_t now_ms;
    struct scaling_meter meter;
    struct scaling_plan plan;
    struct map_scaling *history;
};

static struct modeled_shard open_shard(struct modeled_stream *m, struct hash128 first,
                                       struct hash128 last)
{
    struct modeled_shard s = {
        .map = {.shard = m->next_number++, .opened = true, .first = first, .last = last},
        .heat = heat_new(&(struct heat_options){first, last, limits, m->now_ms, false})};
    quota_init(&s.limiter, SHARD_RATE, 0, m->now_ms);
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
    const struct batch_header header = {.record_count = b->n,
                                        .raw_len = b->n * (BATCH_RECORD_HEADER + 1)};
    struct batch_draws *d = heat_begin_batch(s->heat, m->now_ms);
    unsigned n = (unsigned)min_u64(b->n, BATCH_DRAWS);
    float weight = (float)b->n / (float)n;
    for (; d != NULL && d->n < n; d->n++) {
        d->draws[d->n] =
            (struct batch_draw){.hash = b->records[(d->n * b->n + d->random % b->n) / n].key,
                                .bytes = weight,
                                .records = weight};
    }
    heat_add(s->heat, &header);
    if (quota_wait_ms(&s->limiter, b->n, m->now_ms) > 0) {
        heat_refuse(s->heat, &header);
        return BATCH_THROTTLED;
    }
    quota_take(&s->limiter, b->n, m->now_ms);
    return BATCH_ACCEPTED;
}

static void report_load(struct modeled_shard *s, uint64_t now_ms)
{
    struct heat_rates r;
    heat_rates(s->heat, now_ms, &r);
    s->report = (struct scaling_shard){
        .known = true, .observed_ms = r.observed_ms, .busy_ago_ms = r.busy_ago_ms};
    if (!r.idle) {
        s->report.load_permille = (uint32_t)(r.load * 1000);
        s->report.rest_permille = (uint32_t)(r.rest * 1000);
        s->report.full = r.full;
        s->report.throttled_ms = r.throttled_ms;
        s->report.accepted_records_per_s = (uint64_t)(r.records_per_s - r.refused_records_per_s);
        heat_cuts(s->heat, 1, &s->report.half);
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
    if (d.n_parents == 1) {
        memmove(s + 1, s, (size_t)(end - s) * sizeof *s);
        s[1] = open_shard(m, step->plan.at, s->map.last);
        hash_before(&step->plan.at, &last);
        m->n++;
    } else {
        last = s[1].map.last;
        heat_free(s[1].heat);
        memmove(s + 1, s + 2, (size_t)(end - s - 2) * sizeof *s);
        m->n--;
        m->merges++;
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

static struct modeled_stream *open_stream(struct traffic_pattern pattern, uint64_t seed)
{
    struct modeled_stream *m = xcalloc(1, sizeof *m);
    m->traffic.pattern = pattern;
    m->traffic.random = seed;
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
    free(m);
}

/* In the second half, a merge would mean that shards are split and merged again and again. */
static bool pattern_is_served(const struct traffic_pattern *p, uint64_t seed)
{
    struct modeled_stream *m = open_stream(*p, seed);
    uint64_t half_s = p->backfill > 0 ? 2 * HOUR_S : max_u64(p->day_s + p->settle_s * 3 / 2, 1000);
    half_s = p->rate > 0 && p->period_s + p->day_s == 0 ? 150 : half_s; /* a constant load */
    run_seconds(m, half_s);
    m->merges = 0;
    run_seconds(m, half_s);
    bool served = traffic_report(&m->traffic) && m->merges <= 2 &&
                  (p->backfill == 0 || m->n == SCALING_SHARDS_MIN);
    if (!served) {
        printf("seed %llu failed, with %u late merges\n", (unsigned long long)seed, m->merges);
    }
    close_stream(m);
    return served;
}

static void every_pattern_is_served(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    unsigned failed = 0;
    for (size_t i = 0; i < ARRAY_LEN(traffic_patterns); i++) {
        for (uint64_t seed = 1; seed <= (seeds != NULL ? strtoull(seeds, NULL, 10) : 1); seed++) {
            failed += !pattern_is_served(&traffic_patterns[i], seed);
        }
    }
    assert_int_equal(failed, 0);
}

static void steps_of_any_size_are_served(void **state)
{
    (void)state;
    static const unsigned rates[] = {3, 5, 7, 9, 12, 15, 18, 24, 30};
    unsigned failed = 0;
    for (unsigned i = 0; i < 2 * ARRAY_LEN(rates); i++) {
        unsigned rate = rates[i / 2];
        const struct traffic_pattern p = {i % 2 ? "step-retries" : "step", rate, .rate = rate,
                                          .retries = i % 2};
        struct modeled_stream *m = open_stream(p, i);
        run_seconds(m, 90);
        failed += !traffic_report(&m->traffic);
        close_stream(m);
    }
    assert_int_equal(failed, 0);
}

/* Returns the number of shards two hours after the traffic. */
static unsigned count_shards_kept(struct traffic_pattern p, unsigned seconds)
{
    struct modeled_stream *m = open_stream(p, 1);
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

static void a_single_burst_splits_nothing(void **state)
{
    (void)state;
    struct modeled_stream *m =
        open_stream((struct traffic_pattern){.rate = 50, .period_s = 600}, 1);
    run_seconds(m, 300);
    assert_true(m->traffic.refused_in_all > 0);
    assert_int_equal(m->traffic.most_shards, 4);
    close_stream(m);
}

/* Each key overloads whichever shard it has, so no number of shards would serve it. */
static void a_changing_hot_key_adds_few_shards(void **state)
{
    (void)state;
    struct modeled_stream *m = open_stream((struct traffic_pattern){.hot_key = 3, .key_s = 1}, 1);
    run_seconds(m, 600);
    unsigned shards = m->n;
    assert_in_range(shards, 4, 64);
    /* A key that stays is still separated from the others. */
    m->traffic.pattern = (struct traffic_pattern){.rate = 1, .hot_key = 3, .skewed = true};
    m->traffic.key_offset = UINT64_MAX / 128 - UINT64_MAX / 3;
    run_seconds(m, 150);
    assert_true(m->n > shards);
    close_stream(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_pattern_is_served),
        cmocka_unit_test(steps_of_any_size_are_served),
        cmocka_unit_test(only_sustained_accepted_load_is_remembered),
        cmocka_unit_test(a_single_burst_splits_nothing),
        cmocka_unit_test(a_changing_hot_key_adds_few_shards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
