/* map_scaling.h: a stream's load history and scaling decisions, kept for provisioned streams too.
 * Immutable and reference-counted; changes are copy-on-write.
 *
 *   encoding = u64 split_ms
 *              | u8 n | n * (u32 day | u32 kib_per_s | u32 records_per_s)
 *              | u8 n | n * (u64 ms | u8 reason | u8 parents | u32 shard)
 *              | [u32 max_shards | u32 period_ms | u64 merges_paused_until_ms]
 *              | [u64 read_until_ms | u8 ignores_readers]
 *
 * The optional parts need the feature levels 16 and 18. Each is present if any of its fields is not
 * 0, and then adds 128 or 64 to the number of decisions. */
#ifndef SLUICE_MAP_SCALING_H
#define SLUICE_MAP_SCALING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "proto/feature_levels.h"
#include "proto/util/cursor.h"

enum { SCALING_DAYS = 30, SCALING_DECISIONS = 10 };

/* A stream's highest sustained load on one day. Days count from the epoch on the reporting leader's
 * clock; the setting time-scale shortens them. */
struct scaling_peak {
    uint32_t day, kib_per_s, records_per_s;
};

enum scaling_reason {
    SCALING_HOT_SHARD = 0, /* a shard was above its limit; a merge moves a boundary for it */
    SCALING_CAPACITY = 1,  /* the stream needed more shards for its capacity */
    SCALING_COLD = 2,      /* adjacent cold shards were merged */
    SCALING_MAXIMUM = 3,   /* shards were merged because the stream was above its maximum */
    SCALING_REASON_LAST = SCALING_MAXIMUM
};
struct scaling_decision {
    uint64_t ms; /* timestamp in the controller's log */
    enum scaling_reason reason;
    uint8_t n_parents;
    uint32_t shard; /* first parent shard */
};

struct scaling_limits {
    uint32_t max_shards; /* 0: no maximum */
    /* Time between the last two splits that had merges between them, or 0. Those merges came too
     * early for the load's period. */
    uint32_t period_ms;
    uint64_t merges_paused_until_ms; /* Kafka producers need a shard for every partition */
    uint64_t read_until_ms;          /* Kafka clients count as readers until then */
    bool ignores_readers;            /* the option kafka-splits is automatic */
};

struct map_scaling {
    atomic_uint references;
    /* time of the last split or of the switch to on-demand; 0 if neither has happened */
    uint64_t split_ms;
    struct scaling_peak peaks[SCALING_DAYS]; /* oldest day first */
    unsigned n_peaks;
    struct scaling_decision decisions[SCALING_DECISIONS]; /* oldest first */
    unsigned n_decisions;
    struct scaling_limits limits;
};

/* Takes a reference and returns s. NULL stands for a stream without scaling history. */
struct map_scaling *map_scaling_ref(struct map_scaling *s);
void map_scaling_unref(struct map_scaling *s);
/* Replaces *s by a copy that includes the peak. It can only raise its day's values, and is ignored
 * if it is older than all SCALING_DAYS retained days. */
void map_scaling_peak(struct map_scaling **s, const struct scaling_peak *p);
/* records that the stream became on-demand at `ms` */
void map_scaling_began(struct map_scaling **s, uint64_t ms);
void map_scaling_decided(struct map_scaling **s, const struct scaling_decision *d);
/* Updates limits.period_ms. Call it before map_scaling_decided(). */
void map_scaling_measure_period(struct map_scaling **s, const struct scaling_decision *d);
/* Forgets the peaks and the period. */
void map_scaling_reset_peak(struct map_scaling **s);
void map_scaling_set_max(struct map_scaling **s, uint32_t max_shards);
void map_scaling_pause_merges(struct map_scaling **s, uint64_t until_ms);
void map_scaling_record_readers(struct map_scaling **s, uint64_t until_ms);
void map_scaling_ignore_readers(struct map_scaling **s, bool ignores);

/* Returns the limits, which are all 0 if `s` is NULL. */
static inline struct scaling_limits map_scaling_limits(const struct map_scaling *s)
{
    return s != NULL ? s->limits : (struct scaling_limits){0};
}

/* Returns the time until which Kafka's readers pause automatic splits and merges, or 0. */
static inline uint64_t map_scaling_read_pause_end_ms(const struct map_scaling *s)
{
    return s != NULL && !s->limits.ignores_readers ? s->limits.read_until_ms : 0;
}

#define SCALING_PAUSE_FOREVER_MS UINT64_C(253402300799000) /* the end of the year 9999 */

struct map_stream;
struct settings;
/* Returns the time until which Kafka's keyed writes pause automatic splits and merges, or 0. That
 * is as long as their records are retained, unless the option kafka-splits is automatic. */
uint64_t map_scaling_keyed_pause_end_ms(const struct map_stream *s, const struct settings *set);
/* Returns the time until which compaction, Kafka's readers or keyed writes pause automatic splits
 * and merges, or 0. */
uint64_t map_scaling_pause_end_ms(const struct map_stream *s, const struct settings *set);
/* Returns the time until which splits cannot relieve an on-demand stream, or 0. That is the end of
 * the pause. Other Kafka producers find new partitions only after minutes, for which a cluster that
 * saves capacity makes up. */
uint64_t map_scaling_raised_until_ms(const struct map_stream *s, const struct settings *set);
/* Returns the limits of the stream's shards as a percentage of the cluster's. Until that time, the
 * open shards share the capacity of the stream's maximum, or of `quota_shards` if that is lower. */
uint32_t map_scaling_limit_percent(const struct map_stream *s, const struct settings *set,
                                   uint32_t quota_shards, uint64_t now_ms);

void map_scaling_encode(const struct map_scaling *s, struct out_buffer *out);
struct map_scaling *map_scaling_decode(struct cursor *c); /* errors are recorded in the cursor */

#endif
