/* lease_clock.h: the clock by which the leader of an application expires leases. No I/O.
 *
 * A forward jump of the monotonic clock would expire leases that their holders still rely on. So
 * time that passes on the monotonic clock but not on the wall clock is skipped. A step of the wall
 * clock extends leases by at most the interval between two readings. */
#ifndef SLUICE_LEASE_CLOCK_H
#define SLUICE_LEASE_CLOCK_H

#include <stdint.h>

#include "proto/base.h"

/* smaller differences are drift, which the holder's 10 % safety margin covers */
enum { LEASE_CLOCK_JUMP_MS = 100 };

struct lease_clock {
    /* monotonic time of the last reading; total time skipped so far */
    uint64_t last_read_ms, skipped_ms;
    int64_t ahead_ms; /* monotonic time minus wall-clock time */
};

/* Returns the lease time in ms, which never decreases. A zeroed clock starts at the monotonic
 * time. */
static inline uint64_t lease_clock_ms(struct lease_clock *c, uint64_t mono_ms, uint64_t wall_ms)
{
    int64_t ahead_ms = (int64_t)(mono_ms - wall_ms), more_ms = ahead_ms - c->ahead_ms;
    if (c->last_read_ms != 0 && more_ms > LEASE_CLOCK_JUMP_MS) {
        c->skipped_ms += min_u64((uint64_t)more_ms, mono_ms - c->last_read_ms);
    }
    if (c->last_read_ms == 0 || more_ms > LEASE_CLOCK_JUMP_MS || more_ms < 0) {
        c->ahead_ms = ahead_ms;
    }
    c->last_read_ms = mono_ms;
    return mono_ms - c->skipped_ms;
}

#endif
