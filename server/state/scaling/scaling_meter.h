/* scaling_meter.h: derives a stream's demand from the load of its shards over time. No I/O.
 *
 * The controller's leader keeps a meter for each stream in memory. A new one is all zero. */
#ifndef SLUICE_SCALING_METER_H
#define SLUICE_SCALING_METER_H

#include "server/state/scaling/scaling_plan.h"

enum { SCALING_SUSTAINED_MINUTES = 5 };

struct scaling_meter {
    uint32_t demand;    /* shards that the lasting load has filled lately */
    uint64_t demand_ms; /* when that was last set */
    uint32_t highest;   /* the most shards that the load has filled since then */
    uint64_t rises_until_ms;
    uint64_t minute_ms, samples, bytes, records; /* the start and the sums of the current minute */
    struct scaling_peak minutes[SCALING_SUSTAINED_MINUTES]; /* average loads, newest first */
};

/* Adds the load of in->shards, and updates m->demand. Call it once a second. */
void scaling_meter_sample(struct scaling_meter *m, const struct scaling_input *in, uint64_t now_ms);
/* Sets *out to the load that each of the last SCALING_SUSTAINED_MINUTES minutes has reached.
 * Returns true if it should be recorded, because it is 10 % above today's peak. */
bool scaling_meter_find_peak(const struct scaling_meter *m, const struct scaling_input *in,
                             struct scaling_peak *out);
/* Returns true if the last minute had no load, so that gaps between samples change no peak. */
bool scaling_meter_is_idle(const struct scaling_meter *m);

#endif
