/* deleted_resources.h: limits what the usage ledger and the metric history keep of deleted streams,
 * consumers and jobs. Both are in every snapshot, of which a node holds several copies. */
#ifndef SLUICE_STATE_DELETED_RESOURCES_H
#define SLUICE_STATE_DELETED_RESOURCES_H

#include "proto/feature_levels.h"
#include "server/state/controller_machine.h"

enum { DELETED_SERIES_MAX = 4000 };

/* Applies the limits if a minute has begun since the previous entry's time. Call it after the
 * ledger's clock has advanced. */
void deleted_resources_limit(struct controller_machine *m, uint64_t previous_ms);

#endif
