/* stream_compaction.h: a stream's compacted copy in `sluice stream describe` and `trim`. */
#ifndef SLUICE_CLI_STREAM_COMPACTION_H
#define SLUICE_CLI_STREAM_COMPACTION_H

#include "client/cli/cli.h"

/* Returns true if the cleanup policy is `compact` alone. */
bool stream_is_compacted(const Sluice__StreamInfo *s);
/* Returns true if the cleanup policy includes `compact`, and compaction is not deferred. */
bool stream_compacts(const Sluice__StreamInfo *s);
/* Returns the status of the stream's compaction as a JSON object, or NULL if it has none. */
json_t *stream_compaction_status(struct cli *c, const Sluice__StreamInfo *s);
/* Prints such a status. NULL is allowed. */
void stream_compaction_print(const json_t *status);
/* Deletes all records of the stream's copy, if it has one. Returns the exit status. */
int stream_compaction_trim_all(struct cli *c, const Sluice__StreamInfo *s);
/* Deletes the compacted records of a shard's partition that precede an offset of the shard. Call it
 * after trimming the shard. Returns the exit status. */
int stream_compaction_trim_shard(struct cli *c, const Sluice__StreamInfo *s, uint32_t shard,
                                 uint64_t offset);
/* Sets *found if the copy may have records of earlier shards in the shard's partition. Returns the
 * exit status. */
int stream_compaction_find_earlier(struct cli *c, const Sluice__StreamInfo *s, uint32_t shard,
                                   bool *found);

#endif
