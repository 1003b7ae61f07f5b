/* restore_check.h: stops a query whose targets have outputs of records that a restore has lost.
 *
 * The backup captures each shard at another moment, so a target can be ahead of the shard that
 * wrote to it. Its results then include lost records, and count them twice if those are written
 * again. The target's fence shows that until the shard writes again. */
#ifndef SLUICE_WORKER_QUERY_RESTORE_CHECK_H
#define SLUICE_WORKER_QUERY_RESTORE_CHECK_H

#include "client/worker/queries/query.h"

/* Returns true if the shard may continue. Otherwise fills `err`, unless the shard only has to wait.
 * Call it before a partition writes anything, and before a source shard ends. Blocks. */
bool query_check_restore(struct query_shard *h, char err[ERR_MAX]);

#endif
