/* overload.h: detects that a shard's write load lasts above its limit. No I/O.
 *
 * The excess is the load that the limit has not yet covered, in seconds of that limit. It equals
 * the saved capacity in use, unless writes are throttled. A burst raises it once, and load whose
 * average fits the limit lets it return to 0. The shard is overloaded if the excess still reaches
 * new heights after OVERLOAD_LASTING_S, and is too large to be chance. */
#ifndef SLUICE_OVERLOAD_H
#define SLUICE_OVERLOAD_H

#include <stdint.h>

#include "server/limits.h"

/* All zero at first. The fields describe the time since the excess was last 0. */
struct overload {
    uint64_t began_ms, added_ms, peak_ms;
    double excess_s, peak_s;
    double largest_s; /* of the batches */
    double later_s;   /* the load after the first second, which may have been a burst */
};

/* Adds a batch that takes `load_s` seconds of the limit. */
void overload_add(struct overload *o, double load_s, uint64_t now_ms);
/* Returns the average load as a multiple of the limit, and sets *excess_s. Both are 0 unless the
 * shard is overloaded. */
double overload_measure(const struct overload *o, uint64_t now_ms, double *excess_s);

#endif
