/* heat.h: estimates the recent write load of a shard, and its distribution over the hash key range.
 * No I/O; the caller passes the time.
 *
 * The load is sampled: a few records are drawn from a batch (proto/batch.h), each representing its
 * share of it. At high rates only some batches are sampled. Sums decay with a half-life of
 * HEAT_HALF_LIFE_MS. This finds the median key within a few percent, and every key with a tenth of
 * the load. Throttled batches count too, as unmet demand. A new load takes half a minute to show in
 * the sums, and a burst hardly shows, so overloads (overload.h), throttling and busy seconds are
 * tracked separately.
 *
 * A shard that is written to uses at most 4 KiB, others nothing. Used only on the shard's lane. */
#ifndef SLUICE_HEAT_H
#define SLUICE_HEAT_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/batch.h"
#include "server/limits.h"

enum {
    HEAT_HALF_LIFE_MS = 20000,
    HEAT_IDLE_MS = 60000,       /* without a batch for this long, a shard is idle */
    HEAT_BUCKETS = 256,         /* histogram buckets of equal width over the shard's range */
    HEAT_KEYS = 16,             /* number of hot key candidates tracked */
    HEAT_KEY_NAME = 40,         /* bytes of a partition key that are kept, for display only */
    HEAT_CUTS = 15,             /* maximum number of split points from heat_cuts() */
    HEAT_WINDOW_MS = 100,       /* window over which the batch rate is measured */
    HEAT_SAMPLED_BATCHES = 10,  /* approximate number of batches sampled per window */
    HEAT_BUSY_PERCENT = 40,     /* a second is busy above this percentage of the shard's limit */
    HEAT_THROTTLED_MS = 3000,   /* a shard counts as throttling for this long after a refusal */
    HEAT_THROTTLED_PERCENT = 1, /* unless it has refused less than this share of its load */
    /* a shard is full if it throttled in this many of the last HEAT_FULL_WINDOW_S seconds */
    HEAT_FULL_S = 5,
    HEAT_FULL_WINDOW_S = 8 /* window of that test, long enough to ignore short bursts */
};

struct heat;

struct heat_options {
    struct hash128 first, last; /* the shard's hash key range */
    struct write_limits limits; /* the shard's write limits */
    uint64_t since_ms; /* start of the observation period, which may be before the first write */
    bool names;        /* keep partition keys as well as their hash keys */
};
struct heat *heat_new(const struct heat_options *o);
void heat_free(struct heat *h);
/* Changes the options `limits` and `names`. */
void heat_configure(struct heat *h, struct write_limits limits, bool names);

/* Begins accounting for a batch. Returns a sample buffer, owned by h, to pass to
 * batch_check_and_draw(), or NULL if this batch is not sampled. */
struct batch_draws *heat_begin_batch(struct heat *h, uint64_t now_ms);
/* Adds the batch from the last heat_begin_batch() to the load, with its samples. A batch for a
 * Kafka partition is load only by its bytes. One child continues the partition, so a split does not
 * move that load. */
void heat_add(struct heat *h, const struct batch_header *batch, bool is_kafka);
/* Records that a batch already added was throttled by the shard's limits. */
void heat_refuse(struct heat *h, const struct batch_header *batch, bool is_kafka);

struct heat_rates {
    double bytes_per_s, records_per_s;                 /* offered load, accepted plus throttled */
    double refused_bytes_per_s, refused_records_per_s; /* throttled part of that load */
    double kafka_records_per_s;                        /* accepted from Kafka fronts */
    double overload, overload_s;                       /* see overload_measure() */
    double load; /* fraction of the shard's limit, by bytes or records, whichever is higher */
    bool full;   /* the shard is saturated now, whatever the average load is */
    bool idle;   /* the writes have ended, and the rates are only their remains */
    double rest; /* `load` without the hottest key or Kafka's load, whichever is larger */
    /* time from the first to the last refusal, without gaps of HEAT_IDLE_MS; 0 unless throttling */
    uint32_t throttled_ms;
    uint64_t busy_ago_ms; /* time since the last busy second; 0 if there was none */
    uint64_t observed_ms; /* length of the observation; it restarts on a new leader */
};
void heat_rates(const struct heat *h, uint64_t now_ms, struct heat_rates *out);

/* Computes hash keys that divide the load into n + 1 equal parts (n at most HEAT_CUTS), by bytes or
 * records, whichever is closer to its limit. Each is above the range's first key, so it can start
 * an upper child shard. Returns their number: fewer than n if one key spans several parts, and 0
 * without load or for a one-key range. */
unsigned heat_cuts(const struct heat *h, unsigned n, struct hash128 *out);

struct heat_key {
    struct hash128 hash;
    /* partition key as valid UTF-8, truncated at a character boundary; "" if not kept */
    char name[HEAT_KEY_NAME + 1];
    double share; /* fraction of the shard's load, 0 to 1 */
};
/* Stores the keys with more than `min_share` of the load in `out`, hottest first, and returns their
 * number (at most HEAT_KEYS). Keys with a tenth of the load are always found; those below a
 * twentieth may be missed. */
unsigned heat_keys(const struct heat *h, double min_share, struct heat_key *out);

#endif
