/* How a producer meets throughput limits, quotas and full disks. Not installed. */
#ifndef SLUICE_CLIENT_PRODUCER_LIMITS_H
#define SLUICE_CLIENT_PRODUCER_LIMITS_H

#include "client/sluice.h"

/* Returns the message of the last limit if that was a quota or a full disk, or else NULL. */
const char *producer_get_delay_reason(const struct sluice_producer *p);
/* Makes each THROTTLED reply restart the delivery timeouts if `may_wait` returns true. It is called
 * with the producer's `user`. */
void producer_wait_while_throttled(struct sluice_producer *p, bool (*may_wait)(void *user));

#endif
