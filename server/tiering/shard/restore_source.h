/* restore_source.h: reads one shard from the backup, as far as the store still has it.
 *
 * It yields the shard's state, and then consecutive batches up to the end that the map names. What
 * one object lacks is taken from another. Placeholders stand for records that no object has, and
 * the state lists the losses (shard_losses.h). Outages are retried without end.
 *
 * It works only within restore_source_peek(), and calls shard_control_step() when a request has
 * completed. The caller also repeats the call on every tick. */
#ifndef SLUICE_RESTORE_SOURCE_H
#define SLUICE_RESTORE_SOURCE_H

#include "server/shard/shard.h"
#include "server/tiering/shard/extent.h"

struct restore_source;

struct restore_request {
    struct extent_shard shard; /* in the backup */
    /* Yield every batch. Otherwise the state's manifest has the records before the first one. */
    bool all;
    /* If not NULL, the caller reserves the memory, and no request starts while this is false. */
    const bool *may_read;
    /* An earlier leader has already taken the batches in [first, next). */
    bool resume;
    uint64_t first, next;
};

enum restore_status { RESTORE_WAITS, RESTORE_BATCH, RESTORE_END };

struct restore_source *restore_source_open(struct shard *s, const struct map_shard *m,
                                           const struct restore_request *request);
/* Accepts NULL. */
void restore_source_close(struct restore_source *x);

/* With RESTORE_BATCH, *batch is the next one, verified. It stays valid, and is returned again,
 * until restore_source_advance(). The first batch can begin before the state's `first`. */
enum restore_status restore_source_peek(struct restore_source *x, const uint8_t **batch,
                                        struct batch_header *h);
void restore_source_advance(struct restore_source *x);
/* Returns the state, which the caller may change. Its offsets are valid once a peek has not waited,
 * and the rest at RESTORE_END. */
struct shard_state *restore_source_state(struct restore_source *x);
/* Logs and counts the losses and the aborted transactions. Call it once, at RESTORE_END. */
void restore_source_report(const struct restore_source *x, const struct map_shard *m);

/* Returns true while it holds no records, and waits for a retry or for the lane's search. */
bool restore_source_is_paused(const struct restore_source *x);
/* Returns true if it has neither a request in flight nor a response. */
bool restore_source_is_idle(const struct restore_source *x);
/* Returns the outage that delays it, or NULL. */
const char *restore_source_error(const struct restore_source *x);

#endif
