/* Prepares the next response for a consumer that is catching up on one partition.
 *
 * A consumer sends its next Fetch only when it has parsed a response. Without this, it would then
 * wait while the node reads, decrypts and encodes. A prompt consumer gets several responses
 * prepared, so that those steps overlap as well. */
#ifndef SLUICE_KAFKA_READ_AHEAD_H
#define SLUICE_KAFKA_READ_AHEAD_H

#include "server/kafka/fetch/fetch_impl.h"

/* Reads on after the partition's records, if they are all of a large response, more follow, and no
 * other partition has records. Discards whatever else was read ahead.
 * The result counts against `fetch-memory`, and expires soon. */
void read_ahead_continue(const struct fetch_partition *p);
/* Serves the partition from the connection's read ahead, if that suits its offset and limits. It is
 * then DONE, or READING until the result arrives, and QUEUED again if that has failed. */
bool read_ahead_claim(struct fetch_partition *p);
/* Discards the connection's read ahead, if it has one, without notifying a waiting partition. */
void read_ahead_discard(struct fetch_connection *c);
/* Discards it unless a partition waits for it, so that it takes none of a request's memory. */
void read_ahead_discard_unclaimed(struct fetch_connection *c);

#endif
