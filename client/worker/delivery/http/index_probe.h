/* index_probe.h: detects that an OpenSearch index has taken back acknowledged writes.
 *
 * Each shard of an index numbers its operations, and those numbers fall only if it is restored,
 * created again, or continues from a stale replica. A probe reads them by deleting ids that no
 * document has, so it leaves nothing in the index and needs no permission to read. The job stores
 * the numbers after each batch, and compares them before the next one and periodically. A reset
 * discards them.
 *
 * Nothing is sent to a server whose responses have no sequence numbers. Thread-safe. */
#ifndef SLUICE_DELIVERY_INDEX_PROBE_H
#define SLUICE_DELIVERY_INDEX_PROBE_H

#include "client/worker/delivery/http/bulk_writer.h"

/* Like bulk_write(), but leaves all records for a retry while the index lacks earlier writes. */
void index_probe_write(struct bulk_target *target, struct sink_batch *b);
/* Implements check_writes() of struct sink for a struct bulk_target. */
enum sink_check index_probe_check(void *sink, const struct sink_batch *b, char err[ERR_MAX]);

#endif
