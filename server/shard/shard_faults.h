/* shard_faults.h: the faults of a shard's puts. See server/lane/faults.h. */
#ifndef SLUICE_SHARD_FAULTS_H
#define SLUICE_SHARD_FAULTS_H

#include "server/lane/faults.h"

/* Reports the put's target to `sluice dev`. Returns true if the put must wait in the queue. */
bool shard_fault_holds(const struct shard *s, const struct request *r);
/* Returns true if it has refused the put. */
bool shard_fault_throttles(struct shard *s, struct request *r);

#endif
