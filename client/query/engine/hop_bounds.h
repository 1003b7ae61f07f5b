/* hop_bounds.h: the bounds of the windows of a PLAN_HOP. A window ends every slide_us. */
#ifndef SLUICE_QUERY_HOP_BOUNDS_H
#define SLUICE_QUERY_HOP_BOUNDS_H

#include "client/query/engine/window_rows.h"
#include "client/query/plan/plan.h"

/* Returns the start of the window that ends at `end`. */
static inline int64_t hop_get_start(const struct plan_statement *s, int64_t end)
{
    return s->cumulative ? time_floor(end - 1, s->size_us) : end - s->size_us;
}

/* Returns the end of the last window that has a row with this time. */
static inline int64_t hop_get_last_end(const struct plan_statement *s, int64_t time)
{
    return time_floor(time, s->cumulative ? s->size_us : s->slide_us) + s->size_us;
}

#endif
