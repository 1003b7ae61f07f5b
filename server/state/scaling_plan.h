/* scaling_plan.h: decides which shards of an on-demand stream to split or merge, from their write
 * load. It is a pure function, so every leader computes the same plan.
 *
 * The target shard count is at least SCALING_SHARDS_MIN, and enough for twice the peak of the last
 * 30 days and for the requested warm throughput. A shard that is hot, or has throttled for several
 * seconds, is split at its median key. A stream below its target splits its busiest shards, or the
 * widest if it is idle. A shard is not split because of a single key.
 *
 * Merging is more conservative: only above the target count, and only if both neighbors were cold
 * for the whole cool-down. A shard with unknown load is not cold. */
#ifndef SLUICE_SCALING_PLAN_H
#define SLUICE_SCALING_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "server/state/cluster_map.h"
#include "server/state/map_scaling.h"
#include "server/state/reshard_plan.h"

enum {
    SCALING_SHARDS_MIN = 4,
    SCALING_HOT_PERCENT = 60, /* a shard is split above this percentage of its limit */
    /* a split cannot help if one key has more than this percentage of the shard's load */
    SCALING_KEY_PERCENT = 50,
    /* two neighbors may be merged if their combined load is below this percentage of the limit */
    SCALING_COLD_PERCENT = 25,
    SCALING_HOT_MS = 5000, /* minimum observation time before a shard counts as hot */
    /* a merge needs this much continuous observation, and this much time since the last split */
    SCALING_COOL_MS = 15 * 60000,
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
    uint32_t rest_permille; /* load excluding the hottest key, relative to the limit */
    struct hash128 half;    /* hash key that halves the load; zero if unknown */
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
    unsigned shards_max; /* limit on the stream's open shards */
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

#endif
