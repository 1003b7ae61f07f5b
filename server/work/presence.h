/* The workers that have announced themselves to this node recently. Kept in memory only.
 *
 * Workers divide the jobs by this list. It may be incomplete or stale: leases, not the list, ensure
 * that a shard has one holder. A worker that is missing from it only causes jobs to overlap. */
#ifndef SLUICE_WORK_PRESENCE_H
#define SLUICE_WORK_PRESENCE_H

#include "sluice.pb-c.h"

enum {
    PRESENCE_WORKERS_MAX = 256,
    PRESENCE_DECLINED_MAX = 65536, /* of all workers together, so that the list fits in a reply */
    PRESENCE_EXPIRY_MS = 5000
};

/* Zero-initialized: empty. */
struct presence {
    Sluice__WorkerPresence *workers[PRESENCE_WORKERS_MAX];
    uint64_t seen_ms[PRESENCE_WORKERS_MAX];
    size_t n;
};

/* Stores a copy of the announcement unless a limit is reached, drops expired workers, and updates
 * the age of the others. */
void presence_announce(struct presence *p, const Sluice__WorkerPresence *m, uint64_t now_ms);
void presence_clear(struct presence *p);

#endif
