/* backup_listing.h: finds the newest restore points or states, of all or up to a time.
 *
 * A store lists only forwards, and may have half a million names for each year in which it deleted
 * nothing. The search skips ahead and bisects, which takes about ten requests more than the result
 * itself. It relies on times rising among one owner's points, but not between owners. */
#ifndef SLUICE_BACKUP_LISTING_H
#define SLUICE_BACKUP_LISTING_H

#include "server/tiering/store/backup_point.h"

enum { BACKUP_LISTING_MAX = 10000 };

/* Embedded by the caller, and zeroed except for the request. */
struct backup_listing {
    /* The request. */
    struct object_store *const *store; /* as in struct store_upload */
    bool states;                       /* lists states, whose times are 0 */
    size_t max;                        /* of the result; above BACKUP_LISTING_MAX it means that */
    uint64_t from_ms, to_ms;           /* both are included; to_ms 0: no limit */
    struct backup_state_name limit;    /* no later owner, round and term; owner 0: no limit */
    /* `error` is "" on success. */
    void (*done)(struct backup_listing *l, const char *error);

    /* The result. */
    struct backup_point *points; /* oldest first */
    size_t n;
    bool more;                /* the range has earlier ones */
    struct backup_point next; /* the first one that is too late; its time is 0 if there is none */

    /* The rest is private. */
    struct listing_range *ranges; /* still to be searched, the highest last */
    size_t n_ranges, capacity;
    struct object_request *request;
};

/* *l->store must not be NULL now. `done` is called later. */
void backup_listing_start(struct backup_listing *l);
/* Cancels the work, frees the result, and allows another start. Accepts an idle listing. */
void backup_listing_end(struct backup_listing *l);
/* Returns the result for a reply, in one block that the caller frees. */
Sluice__RestorePoint **backup_listing_describe(const struct backup_listing *l);

#endif
