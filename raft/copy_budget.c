/* copy_budget.c: see copy_budget.h.
 *
 * Commits are *delayed* if their mean latency is well above the baseline in two intervals. The
 * rate then falls by a sixth, and otherwise it rises, ever faster while no delay appears.
 *
 * The baseline is the latency that copies do not cause. It can always fall, but it rises only while
 * the node's copies are *quiet*: there are none, or they have been reduced to a fraction. A delay
 * with another cause therefore slows the copies for a moment, and then becomes the baseline. */
#include "raft/copy_budget.h"

#include "proto/base.h"

enum {
    RATE_MIN = 256 << 10,
    RATE_FIRST = 512 << 10,
    OUTRUN_FACTOR = 2, /* a replica that gets no more than is written never catches up */
    BURST_MS = 8,      /* the bucket's size, which makes up for late timers */
    REFILL_US = 100,

    ALLOWANCE_MIN_US = 9000,
    OUTLIER_US = 100000, /* a sample counts at most this much above twice the limit */
    COUNT_SHIFT = 40,
    SMOOTHING = 8,
    TRAFFIC_SMOOTHING = 32, /* a burst is no peak */
    PEAK_SMOOTHING = 256,
    HOPELESS_INTERVALS = 20, /* by then, all sources have fallen to a sixth */
    CAUTIOUS_INTERVALS = 12,
    BOLD_INTERVALS = 24,

    EFFECT_MS = 150,  /* the latency does not show a reduction before then */
    VERDICT_MS = 350, /* a delay lasts this long without new samples */
    SLOWEST_MAX_MS = 3000,
    FRESH_MS = 1000,
    FORGET_MS = 5000, /* after a pause of this length, copies start from the first rate again */
    PAUSE_MS = 4000,  /* puts that resume within this time must not find full queues */
    DOUBT_MS = 20000
};

/* ---- the bucket ---- */

void copy_budget_set_limit(struct copy_budget *b, uint64_t bytes_per_s)
{
    b->setting = bytes_per_s != 0 ? max_u64(bytes_per_s, COPY_LIMIT_MIN) : 0;
}

uint64_t copy_budget_rate(const struct copy_budget *b)
{
    uint64_t setting = b->setting, steered = b->steered;
    return setting == 0 || steered == 0 ? setting + steered : min_u64(setting, steered);
}

uint64_t copy_budget_charge(struct copy_budget *b, uint64_t bytes)
{
    return copy_budget_rate(b) != 0 ? atomic_fetch_add(&b->charged, bytes) + bytes : 0;
}

static void refill(struct copy_budget *b, uint64_t bytes_per_ms, uint64_t now_us)
{
    uint64_t last_us = b->refilled_us;
    if (now_us < last_us + REFILL_US ||
        !atomic_compare_exchange_strong(&b->refilled_us, &last_us, now_us)) {
        return;
    }
    uint64_t earned = min_u64(now_us - last_us, 1000000) * bytes_per_ms / 1000;
    uint64_t full = b->charged + BURST_MS * bytes_per_ms, granted = b->granted;
    /* This also removes what was saved at a higher rate. */
    atomic_compare_exchange_strong(&b->granted, &granted, min_u64(granted + earned, full));
}

uint64_t copy_budget_wait_us(struct copy_budget *b, uint64_t ticket, uint64_t now_us)
{
    uint64_t bytes_per_ms = copy_budget_rate(b) / 1000;
    if (bytes_per_ms == 0) {
        return 0;
    }
    refill(b, bytes_per_ms, now_us);
    uint64_t granted = b->granted;
    if (granted >= ticket) {
        return 0;
    }
    b->waited = true;
    return max_u64((ticket - granted) * 1000 / bytes_per_ms + 1, REFILL_US);
}

/* ---- commit latency ---- */

void copy_budget_add_sample(const struct copy_budget *b, struct commit_samples *samples,
                            enum commit_role role, uint64_t latency_us)
{
    uint64_t max_us = 2 * b->sensors[role].limit_us + OUTLIER_US;
    samples->packed[role] += (UINT64_C(1) << COUNT_SHIFT) + min_u64(latency_us, max_us);
    samples->slowest_us[role] = max_u64(samples->slowest_us[role], latency_us);
}

void copy_budget_report(struct copy_budget *b, struct commit_samples *samples)
{
    for (unsigned i = 0; i < COMMIT_ROLES; i++) {
        struct commit_sensor *s = &b->sensors[i];
        if (samples->slowest_us[i] > s->slowest_us) {
            s->slowest_us = samples->slowest_us[i]; /* a race loses at most one maximum */
        }
        s->samples += samples->packed[i];
    }
    b->outrun_bytes += samples->outrun_bytes;
    *samples = (struct commit_samples){0};
}

static uint64_t smooth(uint64_t mean, uint64_t sample, unsigned weight)
{
    return (mean * (weight - 1) + sample) / weight;
}

static void level_add(struct commit_level *level, uint64_t us)
{
    uint64_t mean_us = level->mean_us != 0 ? level->mean_us : us;
    uint64_t deviation_us = max_u64(us, mean_us) - min_u64(us, mean_us);
    level->spread_us = smooth(level->spread_us, deviation_us, SMOOTHING);
    level->mean_us = smooth(mean_us, us, SMOOTHING);
}

static bool has_samples(const struct commit_sensor *s, uint64_t now_ms)
{
    return s->expires_ms != 0 && now_ms < s->expires_ms + FRESH_MS;
}

/* `loud_ms` is when the node's copies were last not quiet. */
static void sensor_update(struct commit_sensor *s, uint64_t loud_ms, uint64_t now_ms)
{
    uint64_t packed = atomic_exchange(&s->samples, 0), count = packed >> COUNT_SHIFT;
    if (count == 0) {
        s->delayed = s->delayed && now_ms < s->expires_ms;
        return;
    }
    uint64_t us = (packed - (count << COUNT_SHIFT)) / count;
    /* Slow commits end in bursts, and describe the time at which they began. */
    uint64_t slowest_ms = min_u64(atomic_exchange(&s->slowest_us, 0) / 1000, SLOWEST_MAX_MS);
    bool quiet = loud_ms + slowest_ms < now_ms;
    s->expires_ms = now_ms + slowest_ms + VERDICT_MS;
    struct commit_level *base = &s->baseline;
    level_add(&s->recent, us);
    if (quiet || s->intervals_over >= HOPELESS_INTERVALS) {
        level_add(base, us);
    } else {
        base->mean_us = min_u64(base->mean_us, s->recent.mean_us);
        base->spread_us = min_u64(base->spread_us, s->recent.spread_us);
    }
    uint64_t allowance_us = max_u64(base->mean_us / 2, ALLOWANCE_MIN_US) + 3 * base->spread_us;
    s->limit_us = base->mean_us + allowance_us;
    s->intervals_over = us > s->limit_us ? s->intervals_over + 1 : 0;
    /* A single slow interval is no queue, and one that is draining needs no further reduction. */
    s->delayed = s->intervals_over >= 2 && us >= s->last_us - s->last_us / 4;
    s->last_us = us;
}

/* `traffic` is the rate of the copies that the node has sent and received in this interval. Returns
 * true if the latency is above its limit, even if that is no delay yet. */
static bool update_verdict(struct copy_budget *b, uint64_t traffic, uint64_t now_ms)
{
    b->traffic_rate = smooth(b->traffic_rate, traffic, TRAFFIC_SMOOTHING);
    b->peak_rate = max_u64(smooth(b->peak_rate, 0, PEAK_SMOOTHING), b->traffic_rate);
    bool quiet = traffic <= b->peak_rate / 4 + RATE_MIN;
    b->loud_ms = quiet ? b->loud_ms : now_ms;
    /* A baseline that includes a standing queue would never be corrected, so it is tested. */
    bool doubt = !quiet && now_ms - b->doubted_ms >= DOUBT_MS;
    b->doubted_ms = doubt || now_ms - b->loud_ms >= FORGET_MS ? now_ms : b->doubted_ms;
    for (struct commit_sensor *s = b->sensors; s < b->sensors + COMMIT_ROLES; s++) {
        s->baseline.mean_us /= doubt ? 2 : 1;
        sensor_update(s, b->loud_ms, now_ms);
    }
    /* A follower's samples are less exact, because a leader may postpone the news of a commit. */
    bool leads = has_samples(&b->sensors[COMMIT_AS_LEADER], now_ms);
    const struct commit_sensor *s = &b->sensors[leads ? COMMIT_AS_LEADER : COMMIT_AS_FOLLOWER];
    b->delayed = s->delayed;
    return s->intervals_over > 0 && now_ms < s->expires_ms;
}

/* ---- the rate ---- */

struct interval {
    uint64_t sent_rate;
    bool active;  /* copies were sent, or waited */
    bool delayed; /* commits were delayed here or on a receiver */
    bool suspect; /* the latency here was above its limit */
    bool commits; /* the node takes part in any */
};

static uint64_t reduce_rate(struct copy_budget *b, const struct interval *in, uint64_t now_ms)
{
    if (now_ms - b->reduced_ms < EFFECT_MS && b->steered != 0) {
        return b->steered;
    }
    b->reduced_ms = now_ms;
    uint64_t used = max_u64(b->sent_rate, in->sent_rate);
    used = in->active ? used : max_u64(used, b->steered); /* a pause shows no rate */
    uint64_t rate = b->steered != 0 ? min_u64(b->steered, used) : used;
    bool overshot = b->calm_intervals >= BOLD_INTERVALS;
    b->calm_intervals = 0;
    return max_u64(overshot ? rate / 2 : rate - rate / 6, RATE_MIN);
}

static uint64_t raise_rate(struct copy_budget *b, const struct interval *in)
{
    uint64_t rate = b->steered;
    b->calm_intervals += b->calm_intervals < BOLD_INTERVALS;
    if (in->suspect) {
        return b->calm_intervals >= BOLD_INTERVALS ? max_u64(rate - rate / 4, RATE_MIN) : rate;
    }
    if (in->sent_rate < rate / 4) {
        return rate; /* a rate that is far from used proves nothing */
    }
    if (b->calm_intervals >= BOLD_INTERVALS) {
        return rate + rate / 6;
    }
    /* A node that receives more than it sends rises faster, so the sources' rates converge. */
    uint64_t scale = min_u64(max_u64(rate, b->traffic_rate / 2), 2 * rate);
    return rate + scale / (b->calm_intervals >= CAUTIOUS_INTERVALS ? 10 : 24);
}

static uint64_t choose_rate(struct copy_budget *b, const struct interval *in, uint64_t now_ms)
{
    bool reduced = b->reduced_ms != 0 && now_ms - b->reduced_ms < FORGET_MS;
    uint64_t last_ms =
        max_u64(b->sensors[COMMIT_AS_LEADER].expires_ms, b->sensors[COMMIT_AS_FOLLOWER].expires_ms);
    if (!in->commits && !in->delayed && last_ms != 0 && now_ms < last_ms + PAUSE_MS) {
        return b->steered;
    }
    if (!in->commits && !in->delayed && !reduced) {
        b->active_ms = in->active ? now_ms : 0;
        b->calm_intervals = BOLD_INTERVALS;
        return 0;
    }
    if (in->active || in->delayed) {
        b->active_ms = now_ms;
        return in->delayed ? reduce_rate(b, in, now_ms) : raise_rate(b, in);
    }
    if (b->active_ms != 0 && now_ms - b->active_ms < FORGET_MS) {
        return b->steered;
    }
    b->calm_intervals = BOLD_INTERVALS;
    return RATE_FIRST;
}

void copy_budget_steer(struct copy_budget *b, uint64_t now_ms)
{
    uint64_t ms = max_u64(now_ms - b->steered_ms, 1);
    b->steered_ms = now_ms;
    bool waited = atomic_exchange(&b->waited, false);
    struct interval in = {.sent_rate = atomic_exchange(&b->sent_bytes, 0) * 1000 / ms};
    uint64_t received_rate = atomic_exchange(&b->received_bytes, 0) * 1000 / ms;
    in.suspect = update_verdict(b, in.sent_rate + received_rate, now_ms);
    in.active = in.sent_rate > 0 || waited;
    in.delayed = atomic_exchange(&b->receiver_delayed, false) || (in.active && b->delayed);
    in.commits = has_samples(&b->sensors[COMMIT_AS_LEADER], now_ms) ||
                 has_samples(&b->sensors[COMMIT_AS_FOLLOWER], now_ms);
    b->sent_rate = smooth(b->sent_rate, in.sent_rate, SMOOTHING / 2);
    b->outrun_rate =
        smooth(b->outrun_rate, atomic_exchange(&b->outrun_bytes, 0) * 1000 / ms, SMOOTHING);

    uint64_t rate = choose_rate(b, &in, now_ms);
    b->steered = rate != 0 ? max_u64(rate, OUTRUN_FACTOR * b->outrun_rate) : 0;

    /* Bursts wait briefly even if the budget is far from used up. */
    uint64_t allowed = copy_budget_rate(b);
    if (waited && allowed != 0 && b->sent_rate >= allowed / 2) {
        b->waited_ms = now_ms;
        b->limit = allowed == b->setting ? COPY_LIMITED_BY_SETTING : COPY_LIMITED_BY_LATENCY;
    } else if (now_ms - b->waited_ms >= FRESH_MS) {
        b->limit = COPY_UNLIMITED;
    }
}
