/* How a producer meets throughput limits, quotas and full disks. Not installed. */
#ifndef SLUICE_CLIENT_PRODUCER_LIMITS_H
#define SLUICE_CLIENT_PRODUCER_LIMITS_H

#include "client/sluice.h"

/* Returns the code of the last THROTTLED or NO_SPACE reply, or 0, and sets *message to its text. */
int producer_get_last_limit(const struct sluice_producer *p, const char **message);
/* Makes each THROTTLED reply restart the delivery timeouts if `may_wait` returns true. It is called
 * with the producer's `user`. */
void producer_wait_while_throttled(struct sluice_producer *p, bool (*may_wait)(void *user));

#endif
