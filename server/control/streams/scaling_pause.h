/* scaling_pause.h: explains why an on-demand stream does not grow while it is compacted or Kafka
 * clients use it. The command line, the console and the log share this wording. */
#ifndef SLUICE_SCALING_PAUSE_H
#define SLUICE_SCALING_PAUSE_H

#include "server/state/scaling/scaling_plan.h"
#include "sluice.pb-c.h"

struct scaling_pause {
    Sluice__ScalingPause message; /* it points to `remedy` */
    char remedy[ERR_MAX + NAME_MAX_LEN];
};

/* Describes the stream's pause. `load` may be NULL, and makes the remedy specific. Returns false if
 * the stream is not paused. */
bool scaling_pause_describe(struct scaling_pause *out, const struct map_stream *s,
                            const struct settings *settings, uint64_t now_ms,
                            const struct scaling_input *load);
/* Returns true if the shard of a paused stream stays above the nominal limits, and more shards
 * could share its load. */
bool scaling_pause_holds_back(const struct scaling_shard *x);

#endif
