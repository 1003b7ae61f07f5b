/* shard_rewind.c: detects readers whose position belongs to records that the shard no longer has,
 * because the cluster was restored from a copy of its data directories.
 *
 * An offset alone cannot show that: the shard assigns the same offsets again. A position therefore
 * includes a time that no earlier record exceeds. Records put after a restore are later than all
 * that it discarded, so the reader continues at the first record after that time. */
#include "server/shard/shard.h"

uint64_t shard_previous_ms(const struct shard *s, uint64_t offset)
{
    uint64_t earliest, latest;
    if (offset == 0) {
        return 0;
    }
    return batch_log_time(s->batches, offset - 1, &earliest, &latest) ? latest : s->state.time_ms;
}

bool shard_position_is_lost(const struct shard *s, uint64_t offset, uint64_t previous_ms)
{
    uint64_t earliest, latest;
    if (previous_ms == 0 || offset == 0 || shard_was_cut(s)) {
        return false;
    }
    return offset > s->state.next ||
           (batch_log_time(s->batches, offset - 1, &earliest, &latest) && earliest > previous_ms);
}
