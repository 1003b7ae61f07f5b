/* tombstones.h: finds where `put --delete` must write; see client/common/tombstone_target.h. */
#ifndef SLUICE_CLI_TOMBSTONES_H
#define SLUICE_CLI_TOMBSTONES_H

#include "client/cli/records/input.h"
#include "proto/batch_extras.h"

struct tombstones;

/* Reads all keys from `input`, which is not open yet, and searches the stream for them. `input` is
 * then redirected to a copy. If a key is in several partitions, writes a delete record with the
 * extras `x` to all but one. Always sets *out. Returns the exit status. */
int tombstones_prepare(struct cli *c, struct cli_input *input, const struct batch_extras *x,
                       struct tombstones **out);
/* Takes a record whose key is an input line. If the search has found that key, gives the record and
 * its extras the stored key and its partition. `t` may be NULL. */
void tombstones_route(const struct tombstones *t, struct sluice_record *r, struct batch_extras *x);
/* `t` may be NULL. */
void tombstones_free(struct tombstones *t);

#endif
