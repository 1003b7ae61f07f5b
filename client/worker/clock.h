/* clock.h: the clocks that all parts of the worker share, such as the users of a memory budget. */
#ifndef SLUICE_WORKER_CLOCK_H
#define SLUICE_WORKER_CLOCK_H

#include "client/common/clock.h"

/* Monotonic, and counts the time in which the machine is suspended. Never returns 0. */
static inline uint64_t worker_now_ms(void)
{
    return clock_read_ms(CLOCK_BOOTTIME) + 1;
}

static inline uint64_t worker_wall_ms(void)
{
    return clock_read_ms(CLOCK_REALTIME);
}

#endif
