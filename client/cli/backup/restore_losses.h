/* restore_losses.h: the part of a restore's output that says what could not be restored. */
#ifndef SLUICE_CLI_RESTORE_LOSSES_H
#define SLUICE_CLI_RESTORE_LOSSES_H

#include "client/cli/cli.h"

/* Zeroed, it has no losses. */
struct restore_losses {
    Sluice__StoreReply *description;
    Sluice__StoreDamage **damage; /* they belong to the two replies */
    size_t n;
    uint64_t records;
    bool lost;  /* records, or a shard's newest state */
    bool known; /* the shards have reported */
};

/* Takes the damage from the restore's reply. With `finished`, it also requests what the shards have
 * found, for `stream`, or for all streams if that is "". Returns an exit status. */
int restore_losses_collect(struct restore_losses *l, struct cli *c,
                           const Sluice__StoreRestoreReply *r, const char *stream, bool finished);
void restore_losses_deinit(struct restore_losses *l);

/* Adds the losses to the restore's object, and to each element of its "shards". */
void restore_losses_add_json(const struct restore_losses *l, json_t *restore);
void restore_losses_print(const struct restore_losses *l);

#endif
