/* What a shard's readers see of transactions (README.md): they stop at the stable offset, and get
 * gap batches in place of aborted ones. Only a request with `uncommitted` sees the whole log. */
#ifndef SLUICE_SHARD_COMMITTED_H
#define SLUICE_SHARD_COMMITTED_H

#include "server/shard/shard.h"
#include "server/tiering/shard/tier_guard.h"
#include "sluice.pb-c.h"

/* Returns the offset at which a reader stops. It is never below shard_first_readable(). */
static inline uint64_t shard_visible_end(const struct shard *s, bool uncommitted)
{
    return s->state.transactions == NULL || uncommitted
               ? s->state.next
               : max_u64(shard_stable_offset(s), shard_first_readable(s));
}

/* Returns the number of offsets that open transactions hold back. */
static inline uint64_t shard_count_unstable(const struct shard *s)
{
    return s->state.next - shard_visible_end(s, false);
}

/* Returns true if the shard is closed, and shard_visible_end() will not grow any more. */
static inline bool shard_end_is_final(const struct shard *s, bool uncommitted)
{
    return shard_shows_closed(s) && shard_visible_end(s, uncommitted) == s->state.next;
}

/* Returns a lower limit for the arrival times from the stable offset on. */
uint64_t shard_stable_time_ms(const struct shard *s);
/* Limits a time that readers take as complete to the end of a closed shard. Its log's time goes on,
 * but its children have the later records. Returns 0 while the map lacks that end. */
uint64_t shard_limit_to_end_ms(const struct shard *s, uint64_t time_ms);
/* Fills `aborted` and `transactions`. The caller frees that array before the shard changes. */
void shard_list_transactions(const struct shard *s, Sluice__PositionReply *reply);

/* Returns how far to read for a committed reader of [offset, limit). That is further if some of
 * those records may be aborted, because they do not count against the reader's limit. */
uint64_t shard_committed_extend_limit(const struct shard *s, uint64_t offset, uint64_t limit);
/* Replaces each run of aborted batches in a successful read by one gap batch, before any is
 * decrypted. It may shorten the read, or fail it by setting its status or code. */
void shard_committed_filter(struct shard_batches_read *read);
/* Returns how many of the requested offsets of a finished read have no record. */
uint64_t shard_committed_measure_gaps(const struct shard_batches_read *read);

static inline uint64_t shard_count_absent(const struct shard_batches_read *read)
{
    return read->has_absent ? shard_committed_measure_gaps(read) : 0;
}

#endif
