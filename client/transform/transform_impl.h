/* transform_impl.h: internal transform interfaces, for the simulator and for continuous queries. */
#ifndef SLUICE_TRANSFORM_IMPL_H
#define SLUICE_TRANSFORM_IMPL_H

#include "client/transform/transform_host.h"

/* Opens a transform on the client's loop. Callbacks run there and cannot block, so buffered_bytes
 * does not limit one call's outputs. To stop it, call sluice_consumer_end() and _close() on
 * *consumer, then transform_free() on *out. */
int transform_open(struct sluice_client *c, const struct sluice_transform_options *o,
                   struct sluice_transform **out, struct sluice_consumer **consumer);

#endif
