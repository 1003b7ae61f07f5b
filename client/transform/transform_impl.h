/* transform_impl.h: a transformation on a loop of the caller's, for the simulator. */
#ifndef SLUICE_TRANSFORM_IMPL_H
#define SLUICE_TRANSFORM_IMPL_H

#include "client/transform/transform_host.h"

/* The program's functions run on the client's loop and never wait, so outputs of one call are bounded by
 * what it puts. *consumer is ended and closed by sluice_consumer_end() and _close(); then *out is freed. */
int transform_open(struct sluice_client *c, const struct sluice_transform_options *o,
                   struct sluice_transform **out, struct sluice_consumer **consumer);

#endif
