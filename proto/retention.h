/* retention.h: the limits of a stream's retention period. */
#ifndef SLUICE_RETENTION_H
#define SLUICE_RETENTION_H

#include <stdint.h>

enum {
    RETENTION_MIN_MS = 60000,
    RETENTION_HOUR_MS = 3600000,
    /* 114 years. "Forever" is a number of hours, so that older clients compute correctly. */
    RETENTION_FOREVER_HOURS = 1000000
};
#define RETENTION_FOREVER_MS ((uint64_t)RETENTION_FOREVER_HOURS * RETENTION_HOUR_MS)

/* Returns the period in effect, given the fields retention_ms and retention_hours of StreamInfo. */
static inline uint64_t retention_period_ms(uint64_t ms, uint32_t hours)
{
    return ms != 0 ? ms : (uint64_t)hours * RETENTION_HOUR_MS;
}

#endif
