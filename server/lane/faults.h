/* faults.h: decides which requests meet the faults of `sluice dev --faults`.
 *
 * Call the other functions only if faults_enabled(). Any lane may call them. */
#ifndef SLUICE_LANE_FAULTS_H
#define SLUICE_LANE_FAULTS_H

#include "proto/fault_board.h"
#include "server/lane/lane.h"

enum { FAULT_THROTTLE_MS = 300, FAULT_HOLD_MS = 5000 };

extern struct fault_board *fault_board; /* NULL unless faults_attach() has succeeded */

static inline bool faults_enabled(void)
{
    return __builtin_expect(fault_board != NULL, 0);
}

/* Returns false for internal streams and for jobs, which are spared. */
bool fault_applies(const struct lane *l, const struct caller *caller, const uint8_t stream_id[16]);
/* Begins the fault if it is armed. Returns true, and counts a hit, if it began since `time_ms`. */
bool fault_hit_since(const struct lane *l, enum fault_trigger trigger, uint64_t time_ms);
/* Begins the fault if it is armed. Returns true, and counts a hit, for `duration_ms` from then. */
bool fault_hit_during(const struct lane *l, enum fault_trigger trigger, uint64_t duration_ms);
/* Returns true, and counts a hit, for only one caller after the fault was armed. */
bool fault_hit_once(enum fault_trigger trigger);
/* Returns true if the fault has begun since the last call with this `seen_ms`, and counts the
 * targets as hits. Without targets, it returns false, and an armed fault stays armed. */
bool fault_hit_all(const struct lane *l, enum fault_trigger trigger, uint64_t targets,
                   uint64_t *seen_ms);

#endif
