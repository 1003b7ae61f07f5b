/* scaling_plan.h: chooses the boundaries that an on-demand stream should have, from its write load,
 * and the next steps toward them (reshard_steps.h). It is a pure function.
 *
 * The stream's capacity is at least SCALING_SHARDS_MIN shards, and enough for the warm throughput,
 * and for twice the demand and the peak of the last 30 days (scaling_meter.h).
 *
 * - An overloaded shard is split, and so are the heaviest shards of a stream below its capacity.
 *   Their saved capacity lets children wait SCALING_SPACING_MS, so that consumers can follow.
 * - If the stream may not or need not grow, light neighbors are merged in exchange. At the maximum,
 *   if there are none, the boundaries around the overloaded shard move.
 * - Above its capacity, cold neighbors are merged after a cool-down. A shard with unknown load is
 *   not cold. Above its maximum, a stream merges regardless of its load. */
#ifndef SLUICE_SCALING_PLAN_H
#define SLUICE_SCALING_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "server/state/map/map_scaling.h"
#include "server/state/scaling/reshard_steps.h"
#include "server/state/scaling/scaling_load.h"

enum {
    SCALING_SHARDS_MIN = 4,
    SCALING_SPACING_MS = 60000, /* twice the time that the KCL takes to follow a split */
    /* a merge needs this much continuous observation, and this much time since the last split */
    SCALING_COOL_MS = 15 * 60000,
    SCALING_STEPS_MAX = 16
};

/* Boundaries that take several rounds of merges and splits. The loads of the shards on the way say
 * little, so the caller passes them to later plans, until one of those no longer has them. */
struct scaling_move {
    struct hash128 *boundaries; /* allocated; NULL: there is no move */
    unsigned n;
    uint32_t shards_max; /* the limit on open shards for which they were chosen */
    enum scaling_reason reason;
};

struct scaling_input {
    const struct map_stream *stream;
    struct write_limits limits;         /* write limits of one shard */
    uint32_t saved_s;                   /* seconds of those limits that a shard saves */
    const struct scaling_shard *shards; /* all open shards, sorted by first hash key */
    unsigned n;
    const struct scaling_peak *peaks;
    unsigned n_peaks;
    uint32_t today;
    uint32_t warm_mibps;
    uint64_t since_split_ms; /* time since the stream's last split */
    unsigned scale;          /* speed-up factor for history and waiting; 1 is real time */
    /* the stream's closed shards, and the limit that merges must not exceed */
    unsigned closed, closed_max;
    unsigned shards_max; /* splits stop at this number of open shards, because of a quota */
    uint32_t demand;     /* shards that the recent, lasting load has filled (scaling_meter.h) */
    uint32_t max_shards, period_ms; /* as in struct scaling_limits */
    bool splits_paused;             /* only the warm throughput and the maximum change the shards */
    bool merges_paused;             /* not even the maximum causes merges */
    struct scaling_move move;       /* from the previous plan */
};

struct scaling_step {
    struct reshard_step_plan plan;
    enum scaling_reason reason;
};

struct scaling_plan {
    uint64_t capacity; /* the stream's target capacity, in bytes per second */
    uint32_t wanted;   /* open shards needed for that capacity */
    uint32_t needed;   /* what `wanted` would be without the maximum and the quota */
    /* steps that can start now; no shard is in two of them, or in a reshard in progress */
    struct scaling_step steps[SCALING_STEPS_MAX];
    unsigned n_steps;
    struct scaling_move move; /* the caller frees its boundaries */
};
void scaling_plan(const struct scaling_input *in, struct scaling_plan *out);

/* Returns the number of shards that the stream's demand fills now. */
uint32_t scaling_current_demand(const struct scaling_input *in);
/* Returns true if a cool-down has passed. If the load has returned after earlier merges, it is
 * extended to outlast that period. */
bool scaling_is_cool_down_over(const struct scaling_input *in, uint64_t elapsed_ms);
/* Returns true if one key causes most of a busy shard's load, and the rest is small. */
bool scaling_held_by_key(const struct scaling_shard *x);
/* Returns the number of shards that provide a warm throughput. */
uint64_t scaling_warm_shards(struct write_limits limits, uint32_t mibps);
/* Returns false and fills `err` if that many partitions exceed the stream's maximum. */
bool scaling_admits_partitions(const struct map_stream *s, uint32_t count, char err[ERR_MAX]);

#endif
