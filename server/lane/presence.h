/* The workers that have announced themselves to this node recently. Kept in memory only.
 *
 * Workers divide the jobs by this list. It may be incomplete or stale: leases, not the list, ensure
 * that a shard has one holder. A worker that is missing from it only causes jobs to overlap. */
#ifndef SLUICE_LANE_PRESENCE_H
#define SLUICE_LANE_PRESENCE_H

#include "proto/util/err.h"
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
    struct presence_runtimes *runtimes[PRESENCE_WORKERS_MAX]; /* NULL: unknown */
    size_t n;
};

/* Stores a copy of the announcement unless a limit is reached, drops expired workers, and updates
 * the age of the others. */
void presence_announce(struct presence *p, const Sluice__WorkerPresence *m, uint64_t now_ms);
void presence_clear(struct presence *p);

struct runtime_shortage {
    char advice[ERR_MAX];
    uint64_t as_of_ms; /* the time of the oldest announcement that was considered */
};
/* Returns true, and fills `out`, if there are workers for functions and all of them are known to
 * lack the runtime. */
bool presence_lacks_runtime(const struct presence *p, const char *runtime, uint64_t now_ms,
                            struct runtime_shortage *out);

#endif
