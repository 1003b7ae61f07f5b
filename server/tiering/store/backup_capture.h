/* backup_capture.h: the request by which the controller's leader has a node's lanes write tails. */
#ifndef SLUICE_BACKUP_CAPTURE_H
#define SLUICE_BACKUP_CAPTURE_H

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/standby.h"
#include "server/settings.h"
#include "server/state/restore/backup_entry.h"

enum { CUT_PAUSE_MAX_MS = 1000 };

/* The last three steps make a cut (server/tiering/README.md), and use only memory. The values are
 * sent to other nodes. */
enum capture_step {
    CAPTURE_WRITE, /* resume commits, and write tails */
    CAPTURE_PAUSE_COMMITS,
    CAPTURE_CUT_GROUPS,
    CAPTURE_CUT_STREAMS
};

struct capture_request {
    enum capture_step step;
    uint64_t cut; /* identifies the round's cut; 0: it has none */
    uint32_t owner;
    uint32_t handover; /* the step (handover.h) */
    uint64_t round;
    uint64_t complete_round; /* the last one that captured every shard */
    uint64_t began_ms;
    bool items;   /* capture applications; otherwise streams */
    bool rewrite; /* no new section may refer to an earlier tail */
    /* Not empty if the round writes a restore point (backup_floors.h). The bytes are valid only
     * during the call that gets the request. */
    const uint8_t *floors;
    size_t floors_len;
};

/* The callee takes over the table's contents. `error` says why a shard is missing, or is "".
 * `uncut` is true if a shard was captured later than the request's cut. */
typedef void (*capture_done)(void *arg, struct backup_table *captured, bool uncut,
                             const char *error);

/* Applies the time scale to an interval of the rounds. The result is at least a second. */
static inline uint64_t backup_interval_ms(const struct settings *s, uint32_t interval_s)
{
    return max_u64(settings_retention_ms(s, 1) * interval_s / 3600, 1000);
}

/* Returns the longest interval. Timeouts count in it, so that a shorter one does not cut them. */
static inline uint64_t backup_round_ms(const struct settings *s)
{
    return backup_interval_ms(s, BACKUP_INTERVAL_MAX_S);
}

#endif
