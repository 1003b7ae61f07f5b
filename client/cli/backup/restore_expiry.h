/* restore_expiry.h: reports when the records of a restore expire. */
#ifndef SLUICE_CLI_RESTORE_EXPIRY_H
#define SLUICE_CLI_RESTORE_EXPIRY_H

#include "client/cli/cli.h"

/* Prints by how much the restored records expire later, if that is at least a minute. */
void restore_print_delay(const Sluice__StoreRestoreReply *r);
/* If the cluster cannot delay the expiry, warns of the records that have expired. Call it when the
 * shards are readable, or after a dry run. */
void restore_warn_of_expiry(struct cli *c, const Sluice__StoreRestoreReply *r, bool dry_run);

#endif
