/* restore_point.h: the options of `sluice cluster restore` that concern restore points. The
 * functions that return an int print their errors, and return the exit status. */
#ifndef SLUICE_CLI_RESTORE_POINT_H
#define SLUICE_CLI_RESTORE_POINT_H

#include "client/cli/cli.h"

/* Checks --at, --replace and --list, and sets m->at_ms. */
int restore_point_parse(struct cli *c, Sluice__StoreRestore *m);
/* Sends the request, and repeats it while the cluster is still reading the backup. */
int restore_request(struct cli *c, const Sluice__StoreRestore *m,
                    Sluice__StoreRestoreReply **reply);

typedef int restore_sender(struct cli *c, const Sluice__StoreRestore *m,
                           Sluice__StoreRestoreReply **reply);
/* For a cluster's restore, which must have its root key: moves m->at_ms back to the newest
 * consistent point if the requested one can have parts of transactions, or with --consistent. */
int restore_point_select(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender);
/* Finds out whether the stream exists. Only with --replace is an unknown answer an error. */
int restore_find_live_stream(struct cli *c, const char *name, bool *is_live);
/* Serves --list. */
int restore_point_list(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender);
/* Restores a point, after a dry run that an older node cannot turn into a restore of the newest
 * backup. With --replace it deletes the live stream in between. On success the caller frees
 * *reply. */
int restore_point_run(struct cli *c, Sluice__StoreRestore *m, restore_sender *sender,
                      Sluice__StoreRestoreReply **reply);

/* These describe the reply's restore point and the credentials that it revives. */
void restore_point_print(const Sluice__StoreRestoreReply *r);
/* Prints what the restore means for later records, permissions and Kafka's offsets. */
void restore_point_print_effects(const Sluice__StoreRestoreReply *r);
void restore_point_print_revived(const Sluice__StoreRestoreReply *r);
void restore_point_add_json(const Sluice__StoreRestoreReply *r, json_t *to);

#endif
