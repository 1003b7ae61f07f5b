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
    double later_s;   /* the accepted load after the first second, which may have been a burst */
};

/* Adds a batch that takes `load_s` seconds of the limit. */
void overload_add(struct overload *o, double load_s, uint64_t now_ms);
/* Notes that a batch which was just added is throttled. A client may repeat it any number of times,
 * so it shows that there is an overload, but not its size. */
void overload_refuse(struct overload *o, double load_s);
/* Returns the average accepted load as a multiple of the limit, at least 1, and sets *excess_s.
 * Both are 0 unless the shard is overloaded. */
double overload_measure(const struct overload *o, uint64_t now_ms, double *excess_s);

#endif
