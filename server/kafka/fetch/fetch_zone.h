/* Sends a consumer with client.rack to a replica in its zone (KIP-392). */
#ifndef SLUICE_KAFKA_FETCH_ZONE_H
#define SLUICE_KAFKA_FETCH_ZONE_H

#include "proto/util/id_table.h"

struct fetch_partition;
struct kafka_fetch;

/* Sets the request's `in_zone` and `other_zone`. */
void fetch_zone_classify(struct kafka_fetch *f);
/* For a valid partition of a request with `other_zone`. Returns true if it has named a preferred
 * replica and ended the request's wait. The partition must then be returned without records. */
bool fetch_zone_redirect(struct fetch_partition *p);
/* For a partition without records whose replica lags. Redirects the consumer to the leader, or else
 * queues a read from there. */
void fetch_zone_leave_replica(struct fetch_partition *p);
/* Empties a connection's `redirects`. */
void fetch_zone_clear(struct id_table *redirects);

#endif
