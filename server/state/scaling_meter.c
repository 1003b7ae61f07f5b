/* scaling_meter.c: see scaling_meter.h. */
#include "server/state/scaling_meter.h"

#include <string.h>

#include "proto/base.h"

enum {
    MINUTE_MS = 60000,
    SETTLED_MS = 20000, /* the average load of a younger shard may be one burst or a backlog */
    LASTING_MS = 1000,  /* shorter throttling splits nothing, unless it recurs */
    GAP_MS = 3000,      /* a longer pause ends a period of throttling; a split takes less */
    BACKLOG_MS = 60000, /* how long after throttling the retries show in average loads */
    FAST_MS = 6000,     /* for this long after throttling began, splits do not wait */
    SLOWDOWN = 4        /* later, they wait for the time since it began, divided by this */
};

static void sample_minute(struct scaling_meter *m, const struct scaling_input *in, uint64_t now_ms)
{
    if (m->samples++ == 0) {
        m->minute_ms = now_ms;
    }
    for (unsigned i = 0; i < in->n; i++) {
        m->bytes += in->shards[i].accepted_bytes_per_s;
        m->records += in->shards[i].accepted_records_per_s;
    }
    if ((now_ms - m->minute_ms) * in->scale >= MINUTE_MS) {
        memmove(m->minutes + 1, m->minutes, sizeof m->minutes - sizeof m->minutes[0]);
        m->minutes[0].kib_per_s = (uint32_t)min_u64(m->bytes / m->samples >> 10, UINT32_MAX);
        m->minutes[0].records_per_s = (uint32_t)min_u64(m->records / m->samples, UINT32_MAX);
        m->samples = m->bytes = m->records = 0;
    }
}

/* A young shard counts as at most half full, so that it does not raise the target by itself. */
static void sample_recent_load(struct scaling_meter *m, const struct scaling_input *in,
                               uint64_t now_ms)
{
    uint64_t permille = 0;
    for (unsigned i = 0; i < in->n; i++) {
        const struct scaling_shard *x = &in->shards[i];
        uint64_t load = max_u64(x->accepted_bytes_per_s * 1000 / in->limits.bytes_per_s,
                                x->accepted_records_per_s * 1000 / in->limits.records_per_s);
        permille += x->observed_ms >= SETTLED_MS ? load : min_u64(load, 500);
    }
    uint32_t shards = (uint32_t)min_u64((permille + 999) / 1000, UINT32_MAX);
    if (shards >= m->demand.shards || (now_ms - m->demand_ms) * in->scale >= SCALING_COOL_MS) {
        m->demand.shards = shards;
        m->demand_ms = now_ms;
    }
}

/* The first splits follow each other at once. Later ones wait longer, because clients have built up
 * a backlog by then, which fills any number of new shards for a moment. */
static void sample_throttling(struct scaling_meter *m, const struct scaling_input *in,
                              uint64_t now_ms)
{
    uint64_t longest_ms = 0;
    for (unsigned i = 0; i < in->n; i++) {
        if (scaling_split_helps(&in->shards[i])) {
            longest_ms = max_u64(longest_ms, in->shards[i].throttled_ms);
        }
    }
    uint64_t gap_ms = m->throttled_to_ms != 0 ? now_ms - m->throttled_to_ms : UINT64_MAX;
    m->demand.backlog = longest_ms > 0 || gap_ms < BACKLOG_MS;
    if (longest_ms == 0) {
        return;
    }
    bool lasting = m->demand.split_after_ms != 0;
    if (gap_ms > GAP_MS) {
        m->throttled_from_ms = now_ms;
        lasting = gap_ms <= SCALING_PERIOD_MAX_MS;
    }
    m->throttled_to_ms = now_ms;
    uint64_t age_ms = now_ms - m->throttled_from_ms;
    uint64_t wait_ms = age_ms > FAST_MS ? min_u64(age_ms / SLOWDOWN, SCALING_HOT_MS) : 0;
    m->demand.split_after_ms = lasting || longest_ms >= LASTING_MS ? (uint32_t)wait_ms + 1 : 0;
}

void scaling_meter_sample(struct scaling_meter *m, const struct scaling_input *in, uint64_t now_ms)
{
    sample_minute(m, in, now_ms);
    if (in->stream->on_demand) {
        sample_recent_load(m, in, now_ms);
        sample_throttling(m, in, now_ms);
    } else {
        m->demand = (struct scaling_demand){0};
    }
}

bool scaling_meter_find_peak(const struct scaling_meter *m, const struct scaling_input *in,
                             struct scaling_peak *out)
{
    *out = m->minutes[0];
    out->day = in->today;
    for (unsigned i = 1; i < SCALING_SUSTAINED_MINUTES; i++) {
        out->kib_per_s = (uint32_t)min_u64(out->kib_per_s, m->minutes[i].kib_per_s);
        out->records_per_s = (uint32_t)min_u64(out->records_per_s, m->minutes[i].records_per_s);
    }
    /* The capacity always exceeds half of one shard's limit. */
    uint64_t kib = in->limits.bytes_per_s >> 11, records = in->limits.records_per_s / 2;
    for (unsigned i = 0; i < in->n_peaks; i++) {
        if (in->peaks[i].day == in->today) {
            kib = max_u64(kib, (uint64_t)in->peaks[i].kib_per_s * 11 / 10);
            records = max_u64(records, (uint64_t)in->peaks[i].records_per_s * 11 / 10);
        }
    }
    return out->kib_per_s > kib || out->records_per_s > records;
}
