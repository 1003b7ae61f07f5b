/* lease_expiry.h: counts the records that expire before an application has read them.
 *
 * A holder notices a gap when it reads the next record, and counts it itself. No record follows at
 * the end of a closed shard, and a deleted shard has no holder. The table therefore stores where
 * each shard starts for the application and where it ends, and counts the rest when the shard is
 * finished or deleted. */
#ifndef SLUICE_LEASE_EXPIRY_H
#define SLUICE_LEASE_EXPIRY_H

#include "server/application/leases.h"

/* Stores in *offset where the next holder starts. Returns false if that is not known yet. */
bool lease_next_offset(const struct leases *t, const struct application_lease *l, uint64_t *offset);
/* Accepts the result of a lag query: the first readable offset at or after the lease's position. */
void lease_set_readable_offset(struct leases *t, struct application_lease *l, uint64_t offset,
                               uint64_t wall_ms);
/* Marks up to n leases as changed whose start or end has become known. */
void leases_record_offsets(struct leases *t, unsigned n);
/* Counts the records between the lease's position and the end of its closed shard as expired, and
 * adds a note to the application. Returns false if either offset is unknown. */
bool lease_count_unread(struct leases *t, const struct application_lease *l, const char *stream);
/* Counts those records as absent instead, if the shard has left the map because compaction has
 * removed them all. Returns false if the stream's records can expire. */
bool lease_count_superseded(struct leases *t, const struct application_lease *l,
                            const struct map_stream *s);
/* Returns the records that have expired after the checkpoint, and that no holder is about to
 * count or deliver from its buffer. */
uint64_t lease_expired_uncounted(const struct leases *t, const struct application_lease *l,
                                 uint64_t now_ms);

#endif
