/* health_impl.h: what the files of this directory share. */
#ifndef SLUICE_CONTROL_HEALTH_IMPL_H
#define SLUICE_CONTROL_HEALTH_IMPL_H

#include "server/control/controller_impl.h"
#include "server/control/health/health.h"
#include "server/control/health/health_rules.h"

/* health_input.c: describes the cluster as this node knows it. `leads` is false unless it is the
 * controller's leader. The result points into the map, and is valid until the loop continues. */
struct health_input *health_input_gather(struct controller *c, bool leads);
void health_input_free(struct health_input *in);

/* health_space.c: fills in the `rebuild` of all nodes and zones, or sets `space_pending`. */
void health_space_fill(struct controller *c, const struct cluster_map *map,
                       struct health_input *in);

#endif
