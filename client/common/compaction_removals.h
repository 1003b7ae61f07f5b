/* compaction_removals.h: finds out what compaction has removed from a stream, so that a reader of
 * its rows can decide whether it has missed a tombstone or a version. */
#ifndef SLUICE_COMMON_COMPACTION_REMOVALS_H
#define SLUICE_COMMON_COMPACTION_REMOVALS_H

#include "client/sluice.h"
#include "proto/util/err.h"

/* `send` blocks. It returns 0 with a reply, or a SLUICE_E_ code with a message in `err`. */
struct removals_client {
    int (*send)(void *user, enum frame_kind kind, const ProtobufCMessage *m,
                const struct sluice_call_options *o, ProtobufCMessage **reply, char err[ERR_MAX]);
    void *user;
};

/* All zero: nothing was removed. */
struct compaction_removals {
    uint64_t replaced_ms; /* every removed value was replaced or deleted by this arrival time */
    uint64_t deleted_end; /* no tombstone has expired at or after this offset of the shard */
    uint64_t deleted_ms;  /* the values of expired tombstones were unreadable by then; 0: unknown */
};

#define REMOVALS_ALL_SHARDS UINT32_MAX /* only replaced_ms has a meaning then */

/* Gets the removals of a shard of the described stream. On failure, fills `err`. */
bool compaction_removals_fetch(const struct removals_client *c,
                               const Sluice__StreamReply *description, uint32_t shard,
                               struct compaction_removals *out, char err[ERR_MAX]);

/* Sets *found if the shard has a record that arrived from `from_ms` on and before `until_ms`, and
 * leaves it otherwise. On failure, fills `err`. */
bool compaction_removals_find_record(const struct removals_client *c, const char *stream,
                                     uint32_t shard, uint64_t from_ms, uint64_t until_ms,
                                     bool *found, char err[ERR_MAX]);

/* What a lookup in latest() lacks, and the way out. Both take the stream's name. */
#define REMOVED_VERSIONS_CAUSE \
    "compaction has removed versions of '%.64s' that older records may be joined with"
#define REMOVED_VERSIONS_ADVICE \
    "To join the current rows instead, create a materialized view of latest(%.64s), and join that"

#endif
