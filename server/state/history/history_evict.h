/* history_evict.h: removes whole series from the metric history (metric_history.c). */
#ifndef SLUICE_STATE_HISTORY_EVICT_H
#define SLUICE_STATE_HISTORY_EVICT_H

#include "server/state/history/metric_history.h"

/* Removes the `count` least recently written series, at least one, of those that `eligible` marks
 * by their index. NULL marks all. */
void history_evict(struct metric_history *h, const bool *eligible, uint32_t count);

#endif
