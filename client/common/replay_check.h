/* Determines whether a shard still has the records that a query's rebuild reads again. Pure. */
#ifndef SLUICE_COMMON_REPLAY_CHECK_H
#define SLUICE_COMMON_REPLAY_CHECK_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/batch.h"
#include "sluice.pb-c.h"

/* Returns the request for a replay that begins at `from_ms`, or for 0 at the oldest record. */
static inline Sluice__Position replay_make_request(uint32_t shard, uint64_t from_ms)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.shard = shard;
    m.accepts = BATCH_ACCEPTS_SPARSE;
    m.kind = from_ms != 0 ? SLUICE__POSITION__KIND__AT_TIME : SLUICE__POSITION__KIND__TRIM_HORIZON;
    m.time_ms = from_ms;
    return m;
}

/* Evaluates the reply. The replay of a changelog needs no records that compaction has removed. */
static inline bool replay_is_complete(const Sluice__PositionReply *p, uint64_t from_ms,
                                      bool is_changelog)
{
    bool has_start = p->offset == 0 || (from_ms != 0 && p->offset > p->first_offset) ||
                     (p->previous_ms != 0 && p->previous_ms < from_ms);
    return has_start && (p->absent == 0 || is_changelog);
}

/* Returns true if the replay reads records from before a shard's creation. */
static inline bool replay_needs_parents(uint64_t created_s, uint64_t from_ms)
{
    return (created_s + 1) * 1000 > from_ms;
}

static inline bool replay_has_all_parents(const Sluice__StreamInfo *info,
                                          const Sluice__ShardInfo *shard)
{
    size_t found = 0;
    for (size_t i = 0; i < info->n_shards && found < shard->n_parents; i++) {
        for (size_t k = 0; k < shard->n_parents; k++) {
            found += info->shards[i]->shard == shard->parents[k];
        }
    }
    return found == shard->n_parents;
}

#endif
