/* backoff.h: exponential backoff. All delays of one call have the same unit, which the caller
 * chooses. Callers add jitter from their own source of randomness. */
#ifndef SLUICE_UTIL_BACKOFF_H
#define SLUICE_UTIL_BACKOFF_H

#include <stdint.h>

/* Returns first * 2^doublings, but at most max. Does not overflow. */
static inline uint64_t backoff_delay(uint64_t first, uint64_t max, uint64_t doublings)
{
    return doublings < 64 && first <= max >> doublings ? first << doublings : max;
}

/* Returns the delay that follows `previous`, which is 0 before the first failure: twice as long,
 * at least first, and at most max. */
static inline uint64_t backoff_next(uint64_t first, uint64_t max, uint64_t previous)
{
    uint64_t doubled = backoff_delay(previous, max, 1);
    return doubled >= first ? doubled : backoff_delay(first, max, 0);
}

#endif
