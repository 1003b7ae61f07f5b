/* unfinished_copy.h: finds the copies (`--as`) that a restore point has only in part. Pure. */
#ifndef SLUICE_UNFINISHED_COPY_H
#define SLUICE_UNFINISHED_COPY_H

#include "server/state/restore/backup_entry.h"

#define UNFINISHED_COPY_PROBLEM "an unfinished copy; it lacks records if this point is restored"

/* Returns true if the stream is a copy, and the table lacks one of its shards that have records. */
bool unfinished_copy_is(const struct map_stream *s, const struct backup_table *table);
/* Returns the next such stream that a restore of the point would create, or NULL. *position starts
 * at 0. */
const struct map_stream *unfinished_copy_next(const struct cluster_map *map,
                                              const struct backup_table *table, unsigned *position);

#endif
