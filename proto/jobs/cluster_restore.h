/* cluster_restore.h: how nodes and workers divide the check of a mirror after a restore of the
 * cluster, which sets its stream and checkpoints back, but not its destination. Pure. */
#ifndef SLUICE_JOBS_CLUSTER_RESTORE_H
#define SLUICE_JOBS_CLUSTER_RESTORE_H

#include <stdbool.h>

#include "sluice.pb-c.h"

/* Returns true if the destination stores the positions of its rows, which the worker compares with
 * the restored stream. The nodes stop all other mirrors, and all below feature level 19. */
static inline bool delivery_checks_restores(const Sluice__Delivery *d)
{
    return d->to == SLUICE__CONNECTION__KIND__POSTGRES;
}

#endif
