/* repair.h: writes the records again whose commits a database has lost (receipts.h).
 *
 * A repair reads them from the stream, also from closed shards, and passes them through a shard's
 * state machine that saves no checkpoint and counts nothing. The markers make that idempotent, so
 * several workers may repair at once. Thread-safe. */
#ifndef SLUICE_DELIVERY_REPAIR_H
#define SLUICE_DELIVERY_REPAIR_H

#include <pthread.h>

#include "client/worker/delivery/shard/shard.h"

struct delivery_repair {
    struct job *job;
    const Sluice__JobInfo *info;
    atomic_uint_fast64_t due_ms;
    bool follows_writes; /* see bills_idle_checks */
    pthread_mutex_t running;
    pthread_mutex_t lock; /* protects the following */
    char reason[ERR_MAX]; /* for which the delivery is stuck, or "" */
};

/* `sink` may be NULL. No repair is ever due unless it can check its destination. */
void repair_init(struct delivery_repair *r, struct job *j, const Sluice__JobInfo *info,
                 const struct sink *sink);
void repair_deinit(struct delivery_repair *r);

/* Makes a repair due now. One is also due periodically, which checks an idle delivery. */
void repair_request(struct delivery_repair *r);
/* Reports that a batch was written. */
void repair_note_write(struct delivery_repair *r);
bool repair_is_due(const struct delivery_repair *r);
/* Checks the destination, and repairs it if necessary, unless another thread is doing so. The sinks
 * must be open. `ops` are those of any shard. Returns true if it lacks nothing now. Blocks. */
bool repair_run(struct delivery_repair *r, const struct delivery *d,
                const struct delivery_shard_ops *ops);
/* Copies the reason for which a repair has failed. Returns false if none has. */
bool repair_get_reason(struct delivery_repair *r, char out[ERR_MAX]);

/* Returns the number of records that this worker's repairs have passed to sinks. */
uint64_t repair_count_records(void);

#endif
