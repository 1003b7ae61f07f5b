/* restore_lineage.h: combines a stream in a restore point with its newest version. Pure.
 *
 * Records come from the point. Permissions, shards and partitions come from the newest version, so
 * every reader's position stays valid, and no offset has to jump. */
#ifndef SLUICE_RESTORE_LINEAGE_H
#define SLUICE_RESTORE_LINEAGE_H

#include "server/state/restore/backup_entry.h"

/* After a replacement has ended a shard, its open transactions can commit for this long. The round
 * that backs up the shard begins later, so it has their outcomes. */
enum { REPLACEMENT_COMMIT_MS = 2000, REPLACEMENT_ROUND_MS = 3000 };

/* A version of a stream, and the backup of its shards at that time. */
struct stream_version {
    const struct map_stream *stream;
    const struct backup_table *table;
};

/* Returns true if the stream was deleted, and the final end of each of its shards is known. */
bool restore_lineage_has_ends(struct stream_version deleted);
/* Counts the records that `newest` has after the ends of `point`, in shards below `limit`. */
uint64_t restore_lineage_count_later(struct stream_version point, struct stream_version newest,
                                     uint32_t limit);
/* Returns a stream for restore_image_prepare() with `keep_offsets`, which the caller frees.
 *
 * With `limit` 0, the open shards of `newest` end where its table says, and get children. Otherwise
 * the result has only the shards below `limit`, which must have ended. Returns NULL if the point's
 * shards do not lead to the newest ones, as when another restore has abandoned their history. */
struct map_stream *restore_lineage_merge(const struct map_stream *point,
                                         struct stream_version newest, uint32_t limit,
                                         uint64_t now_ms);
/* Exchanges the policy, tags, consumers, key and creator of two versions of a stream. */
void restore_lineage_swap_access(struct map_stream *a, struct map_stream *b);
/* Raises a point's retention to the newest one, if both have the same cleanup policy. */
void restore_lineage_keep_retention(struct stream_settings *point,
                                    const struct stream_settings *newest);
/* Gives `s` the settings and columns of `point`, with a new version, and applies that rule. */
void restore_lineage_take_settings(struct map_stream *s, const struct map_stream *point);

#endif
