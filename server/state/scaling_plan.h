/* scaling_plan.h: decides which shards of an on-demand stream to split or merge, from their write
 * load. It is a pure function, so every leader computes the same plan.
 *
 * The target shard count is at least SCALING_SHARDS_MIN, and enough for the warm throughput, and
 * for twice the recent load and the peak of the last 30 days (scaling_meter.h). A shard that is
 * near its limit, or keeps throttling, is split at its median key, unless that would move little
 * load. A stream below its target splits its busiest shards, or the widest if it is idle.
 *
 * Merging is more conservative: only above the target count, and only if neither neighbor had a
 * busy second during the cool-down. A shard with unknown load is not cold. A stream above its
 * maximum merges regardless of its load. */
#ifndef SLUICE_SCALING_PLAN_H
#define SLUICE_SCALING_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "server/state/cluster_map.h"
#include "server/state/map_scaling.h"
#include "server/state/reshard_plan.h"

enum {
    SCALING_SHARDS_MIN = 4,
    SCALING_HOT_PERCENT = 70, /* a shard is split above this percentage of its limit */
    /* a split cannot help if one key has more than this percentage of the shard's load */
    SCALING_KEY_PERCENT = 50,
    /* two neighbors may be merged if their combined load is below this percentage of the limit */
    SCALING_COLD_PERCENT = 50,
    SCALING_HOT_MS = 5000, /* minimum observation time before a shard counts as hot */
    /* a merge needs this much continuous observation, and this much time since the last split */
    SCALING_COOL_MS = 15 * 60000,
    SCALING_PERIOD_MAX_MS = 3 * 3600000, /* bursts that are further apart are unrelated */
    SCALING_STEPS_MAX = 16
};

/* Load information about one open shard. */
struct scaling_shard {
    const struct map_shard *shard;
    bool known;             /* the shard's leader has reported its load */
    uint64_t observed_ms;   /* how long that leader has observed it */
    uint32_t load_permille; /* load relative to the shard's limit, including throttled writes */
    uint32_t key_permille;  /* the hottest key's share of the load */
    bool full;              /* the shard is throttling now, even if its average load is low */
    uint32_t rest_permille; /* load that a split can move, relative to the limit */
    struct hash128 half;    /* hash key that halves the load; zero if unknown */
    uint32_t throttled_ms;  /* how long the shard has been throttling; 0 if it is not */
    uint64_t busy_ago_ms;   /* time since its last busy second; 0 if none is known */
    uint64_t accepted_bytes_per_s, accepted_records_per_s;
};

/* The results of scaling_meter.h about a stream's recent past. */
struct scaling_demand {
    uint32_t shards; /* shards that the recently accepted load fills */
    /* A shard is split once it has throttled for this long; 0: the throttling has not lasted. */
    uint32_t split_after_ms;
    bool backlog; /* retries of throttled records may still inflate the average loads */
};

struct scaling_input {
    const struct map_stream *stream;
    struct write_limits limits;         /* write limits of one shard */
    const struct scaling_shard *shards; /* all open shards, sorted by first hash key */
    unsigned n;
    const struct scaling_peak *peaks;
    unsigned n_peaks;
    uint32_t today;
    uint32_t warm_mibps;
    uint64_t since_split_ms; /* time since the stream's last split */
    unsigned scale;          /* speed-up factor for history and cool-downs; 1 is real time */
    /* the stream's closed shards, and the limit that merges must not exceed */
    unsigned closed, closed_max;
    unsigned shards_max; /* splits stop at this number of open shards, because of a quota */
    struct scaling_demand demand;
    uint32_t max_shards, period_ms;    /* as in struct scaling_limits */
    bool splits_paused, merges_paused; /* warm throughput is provided in spite of a pause */
};

struct scaling_step {
    struct reshard_step_plan plan;
    enum scaling_reason reason;
};

struct scaling_plan {
    uint64_t capacity; /* the stream's target capacity, in bytes per second */
    uint32_t wanted;   /* open shards needed for that capacity */
    /* steps that can start now; no shard is in two of them, or in a reshard in progress */
    struct scaling_step steps[SCALING_STEPS_MAX];
    unsigned n_steps;
    /* number of shards that are hot because of a single key, so that no split helps */
    unsigned hot_keys;
};
void scaling_plan(const struct scaling_input *in, struct scaling_plan *out);
/* Returns true if the shard is hot but is not split, because one key causes most of its load. */
bool scaling_held_by_key(const struct scaling_shard *x);
/* Returns false if most of the shard's load is one key's or Kafka's, and the rest is small. */
bool scaling_split_helps(const struct scaling_shard *x);
/* Returns the number of shards that provide a warm throughput. */
uint64_t scaling_warm_shards(struct write_limits limits, uint32_t mibps);
/* Returns false and fills `err` if that many partitions exceed the stream's maximum. */
bool scaling_admits_partitions(const struct map_stream *s, uint32_t count, char err[ERR_MAX]);

#endif
