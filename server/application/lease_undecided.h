/* lease_undecided.h: starts an application before the records that open transactions hide.
 *
 * LATEST is stored as a time, but a transaction can commit records from before that time. When a
 * run begins, a round of lag queries therefore finds the shards whose stable offset is earlier.
 * That offset becomes the shard's stored start, even if the shard is closed. Its descendants are
 * hidden from readers too, so they start at 0. */
#ifndef SLUICE_LEASE_UNDECIDED_H
#define SLUICE_LEASE_UNDECIDED_H

#include "server/application/leases.h"

/* Returns true if the run starts at a time, in streams that can have transactions. */
bool leases_may_start_undecided(const struct leases *t);
/* Returns true if the shard ended before the start, but must be queried for open transactions. */
bool lease_needs_undecided_check(const struct leases *t, const struct application_lease *l);
/* Returns true if the start is recent, and a shard that may hide records has not answered yet. */
bool leases_have_unchecked_start(const struct leases *t, uint64_t wall_ms);
/* Accepts the result of a search for the start time. If `undecided`, it has stopped at `offset`. */
void lease_set_undecided(struct leases *t, struct application_lease *l, bool undecided,
                         uint64_t offset);
/* Stores the starts that were found, until n leases are changed. */
void leases_record_undecided(struct leases *t, unsigned n);
/* Returns true if shards without a checkpoint must wait, because their start may still change. */
bool leases_await_undecided(const struct leases *t);

#endif
