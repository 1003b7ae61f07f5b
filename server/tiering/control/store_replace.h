/* store_replace.h: prepares a live stream for its replacement by a restore point, on the
 * controller's leader. See "Replacing a stream" in server/tiering/README.md. */
#ifndef SLUICE_STORE_REPLACE_H
#define SLUICE_STORE_REPLACE_H

#include "server/state/restore/restore_lineage.h"
#include "server/tiering/control/store_guard_impl.h"

/* The caller embeds and zeroes it. Abandoning it at any step changes no record. */
struct stream_replacement {
    /* The results. Only `discarded` is set for a dry run. */
    uint32_t limit;     /* the shards below this number have ended, and the backup has them */
    uint64_t discarded; /* their records after the point */
    uint64_t undo_ms;   /* the restore point that has those records */
    uint64_t cut_ms;    /* when the last of those shards ended */

    /* The rest is private. */
    uint32_t least_limit; /* 0: the rolls have not been requested */
    unsigned unrolled;
    uint64_t since_ms; /* by store_round_time(); 0: no round is awaited */
    uint64_t led_ms, rolled_ms;
    struct guard_demand demand;
};

/* Returns 0 once the stream is ready, NOT_READY to be called again, or an error and its message. */
int stream_replacement_advance(struct stream_replacement *r, struct call *call,
                               const Sluice__StoreRestore *m, struct stream_version point,
                               char err[ERR_MAX]);

#endif
