/* scaling_meter.c: see scaling_meter.h. */
#include "server/state/scaling/scaling_meter.h"

#include <string.h>

#include "proto/base.h"

enum { MINUTE_MS = 60000 };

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

/* The demand rises only during an overload, and while the children of its splits measure their
 * load. It falls to the highest load of each cool-down, and earlier as far as it has ended before
 * it got its shards. */
static void sample_demand(struct scaling_meter *m, const struct scaling_input *in, uint64_t now_ms)
{
    for (unsigned i = 0; i < in->n; i++) {
        if (in->shards[i].overload_permille != 0) {
            m->rises_until_ms = now_ms + SCALING_SPACING_MS / in->scale + 1;
        }
    }
    uint32_t shards = scaling_current_demand(in);
    bool rises = shards > m->demand && now_ms < m->rises_until_ms;
    m->highest = (uint32_t)max_u64(m->highest, shards);
    if (rises || scaling_is_cool_down_over(in, now_ms - m->demand_ms)) {
        m->demand = rises ? shards : (uint32_t)min_u64(m->demand, m->highest);
        m->demand_ms = now_ms;
        m->highest = 0;
    }
    if (now_ms >= m->rises_until_ms && shards < m->demand / 2) {
        m->demand = (uint32_t)min_u64(m->demand, max_u64(shards, in->n / 2));
    }
}

void scaling_meter_sample(struct scaling_meter *m, const struct scaling_input *in, uint64_t now_ms)
{
    if (in->stream->on_demand && in->splits_paused) {
        *m = (struct scaling_meter){0}; /* raised limits serve this load, so it needs no shards */
        return;
    }
    sample_minute(m, in, now_ms);
    if (in->stream->on_demand) {
        sample_demand(m, in, now_ms);
    } else {
        m->demand = 0;
    }
}

bool scaling_meter_is_idle(const struct scaling_meter *m)
{
    return m->bytes + m->records + m->minutes[0].kib_per_s + m->minutes[0].records_per_s == 0;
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
