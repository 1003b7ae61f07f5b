/* Seeded write traffic for tests of the autoscaler, and the measurement of what is refused. Rates
 * are in units of one shard's limit. */
#ifndef SLUICE_TEST_SCALING_TRAFFIC_H
#define SLUICE_TEST_SCALING_TRAFFIC_H

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/batch.h"
#include "proto/util/lower_bound.h"

enum {
    TICK_MS = 100,
    SHARD_RATE = 100, /* records per second */
    BATCH_SIZE = 25,
    LARGE_PERCENT = 86,
    SHARDS_MAX = 1024,
    BACKLOG_MAX = 100000,
    BACKFILL_WINDOW = 30 * SHARD_RATE,
    QUIET_S = 30 /* before the traffic, because a new shard overrates its first load */
};

struct traffic_pattern {
    const char *name;
    unsigned needed;   /* the fewest shards that serve the peak */
    double rate;       /* over random keys */
    double hot_key;    /* more load, on one key */
    unsigned key_s;    /* that key changes in this interval, as a timestamp does */
    double backfill;   /* seconds of one shard's limit, sent as fast as they are accepted */
    unsigned period_s; /* one second of `rate` is sent at once, in this interval */
    unsigned day_s;    /* the rate follows a sine wave, between a tenth and all of `rate` */
    bool skewed;       /* 80 % of the records are in 1/64 of the hash keys */
    bool narrow;       /* all hash keys are below 2^84 */
    bool retries;      /* after 0.1 to 1 s; otherwise a refused record is dropped */
    bool large;        /* each record takes LARGE_PERCENT of a shard's limit on bytes */
    unsigned max_shards;
    /* With saved capacity, nothing is refused. Without it, refusals count from this time on, or the
     * pattern is not run if it is 0. */
    unsigned settle_s;
};

static const struct traffic_pattern traffic_patterns[] = {
    {"light", 2, .rate = 1.5, .settle_s = 1},
    {"steady", 10, .rate = 10, .settle_s = 60},
    {"spike", 40, .rate = 40, .settle_s = 60},
    {"daily", 10, .rate = 10, .day_s = 1440},
    {"skew", 10, .rate = 10, .skewed = true, .settle_s = 90},
    {"narrow", 6, .rate = 6, .narrow = true, .settle_s = 90},
    {"hot-key", 5, .rate = 3, .hot_key = 3, .settle_s = 90},
    {"moving-key", 5, .rate = 3, .hot_key = 3, .key_s = 200},
    {"large-records", 4, .rate = 3.44, .large = true},
    {"large-spike", 40, .rate = 39.56, .large = true},
    {"maximum", 6, .rate = 5.5, .skewed = true, .max_shards = 8, .settle_s = 200},
    {"bursts-5s", 10, .rate = 50, .period_s = 5},
    {"bursts-15s", 10, .rate = 150, .period_s = 15},
    {"bursts-1m", 10, .rate = 600, .period_s = 60},
    {"fitting-bursts-1m", 3, .rate = 180, .period_s = 60},
    {"fitting-bursts-10m", 2, .rate = 900, .period_s = 600},
    {"backfill", 2, .backfill = 1000, .retries = true},
};

struct traffic_record {
    struct hash128 key;
    uint64_t due_ms;
    bool counts; /* it is the first attempt, and splitting can help it */
};

struct traffic_batch {
    unsigned shard, n; /* the shard's position among the open ones */
    struct traffic_record records[BATCH_SIZE];
};

struct traffic_source {
    struct traffic_pattern pattern;
    uint64_t random, now_ms, key_offset;
    bool saves;  /* the shards save capacity */
    double owed; /* the fraction of a record that the last tick has left */
    /* The caller sets the first keys of the open shards before each tick. */
    struct hash128 firsts[SHARDS_MAX];
    unsigned n_shards;
    /* Must lead to traffic_settle(), but not before the tick has returned. */
    void (*send)(struct traffic_source *t, const struct traffic_batch *b);
    struct traffic_batch open[SHARDS_MAX];
    struct traffic_record waiting[BACKLOG_MAX];
    unsigned n_waiting, in_flight, most_shards;
    uint64_t created, counted, refused, refused_in_all, last_refusal_ms;
};

static inline uint64_t traffic_random(struct traffic_source *t)
{
    uint64_t z = t->random += 0x9e3779b97f4a7c15u;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

static inline void traffic_enqueue(struct traffic_source *t, struct traffic_record r)
{
    sluice_assert(t->n_waiting < BACKLOG_MAX);
    t->waiting[t->n_waiting++] = r;
}

static inline void traffic_create(struct traffic_source *t, double count, bool hot)
{
    if (hot && t->pattern.key_s != 0 && t->now_ms % (t->pattern.key_s * 1000ull) == 0) {
        t->key_offset = traffic_random(t);
    }
    if (t->pattern.large && !hot) {
        t->owed += count / LARGE_PERCENT;
        count = floor(t->owed);
        t->owed -= count;
    }
    for (unsigned i = 0; i < count; i++, t->created++) {
        uint64_t high = hot ? UINT64_MAX / 3 + t->key_offset : traffic_random(t);
        high = t->pattern.skewed && traffic_random(t) % 5 != 0 ? high / 64 : high;
        high = t->pattern.narrow ? high >> 44 : high;
        struct traffic_record r = {.counts = !hot};
        put_u64(r.key.b, __builtin_bswap64(high));
        traffic_enqueue(t, r);
    }
}

static inline double traffic_count_due(const struct traffic_source *t)
{
    const struct traffic_pattern *p = &t->pattern;
    if (p->backfill > 0) {
        return fmin(BACKFILL_WINDOW - t->n_waiting - t->in_flight,
                    p->backfill * SHARD_RATE - (double)t->created);
    }
    if (p->period_s != 0) {
        return t->now_ms % (p->period_s * 1000ull) == 0 ? p->rate * SHARD_RATE : 0;
    }
    double days = p->day_s != 0 ? (double)t->now_ms / 1000 / p->day_s : 0.5;
    return p->rate * (0.55 - 0.45 * cos(2 * M_PI * days)) * SHARD_RATE * TICK_MS / 1000;
}

static inline void traffic_flush(struct traffic_source *t, unsigned shard)
{
    struct traffic_batch *b = &t->open[shard];
    if (b->n > 0) {
        b->shard = shard;
        t->in_flight += b->n;
        t->send(t, b);
        b->n = 0;
    }
}

/* Sends the records of the next TICK_MS. */
static inline void traffic_tick(struct traffic_source *t)
{
    traffic_create(t, traffic_count_due(t), false);
    traffic_create(t, t->pattern.hot_key * SHARD_RATE * TICK_MS / 1000, true);
    unsigned n = t->n_waiting;
    t->n_waiting = 0;
    for (unsigned i = 0; i < n; i++) {
        const struct traffic_record r = t->waiting[i];
        if (r.due_ms > t->now_ms) {
            traffic_enqueue(t, r);
            continue;
        }
        unsigned at = (unsigned)LOWER_BOUND(k, t->n_shards - 1,
                                            memcmp(&t->firsts[k + 1], &r.key, sizeof r.key) <= 0);
        t->open[at].records[t->open[at].n++] = r;
        if (t->open[at].n == (t->pattern.large ? 1 : BATCH_SIZE)) {
            traffic_flush(t, at);
        }
    }
    for (unsigned i = 0; n > 0 && i < t->n_shards; i++) {
        traffic_flush(t, i);
    }
    t->most_shards = (unsigned)max_u64(t->most_shards, t->n_shards);
    t->now_ms += TICK_MS;
}

enum traffic_outcome { BATCH_ACCEPTED, BATCH_THROTTLED, BATCH_MISDIRECTED };

static inline void traffic_settle(struct traffic_source *t, const struct traffic_batch *b,
                                  enum traffic_outcome outcome)
{
    bool settled = t->saves || t->now_ms >= 1000ull * t->pattern.settle_s;
    uint64_t retry_ms = t->now_ms + traffic_random(t) % 900;
    t->in_flight -= b->n;
    for (unsigned i = 0; i < b->n; i++) {
        const struct traffic_record *r = &b->records[i];
        if (outcome == BATCH_MISDIRECTED) {
            traffic_enqueue(t, *r);
            continue;
        }
        t->counted += r->counts && settled;
        if (outcome == BATCH_THROTTLED && r->counts) {
            t->refused += settled;
            t->refused_in_all++;
            t->last_refusal_ms = t->now_ms;
        }
        if (outcome == BATCH_THROTTLED && t->pattern.retries) {
            traffic_enqueue(t, (struct traffic_record){.key = r->key, .due_ms = retry_ms});
        }
    }
}

/* Prints the results. Returns true if the stream had at most three times the shards needed, and
 * refused nothing. Without saved capacity, it may refuse 1 % once it has settled. */
static inline bool traffic_report(const struct traffic_source *t)
{
    const struct traffic_pattern *p = &t->pattern;
    double percent = 100.0 * (double)t->refused / (double)max_u64(t->counted, 1);
    printf("%-18s shards: %2u needed, %3u at most, %3u at the end; refused: %5.2f %%, "
           "%6llu in all, until %.1f s\n",
           p->name, p->needed, t->most_shards, t->n_shards, percent,
           (unsigned long long)t->refused_in_all, (double)t->last_refusal_ms / 1000);
    fflush(stdout);
    return t->counted > 0 && (t->saves ? t->refused == 0 : percent < 1) &&
           t->most_shards <= (p->max_shards != 0 ? p->max_shards : 3 * p->needed) &&
           (p->backfill == 0 || (traffic_count_due(t) == 0 && t->n_waiting == 0));
}

#endif
