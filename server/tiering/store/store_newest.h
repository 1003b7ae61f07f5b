/* store_newest.h: finds the newest point, state or claim in a store.
 *
 * A bucket that refuses deletions, or a replica that does not receive them, gains half a million
 * states a year. Reading them all would outlast a restore's timeout. All these names start with
 * an owner and a sequence number, so the search skips ahead and then bisects. */
#ifndef SLUICE_STORE_NEWEST_H
#define SLUICE_STORE_NEWEST_H

#include "server/tiering/store/object_store.h"

struct store_newest {
    char name[OBJECT_NAME_MAX]; /* the result; "" if there is none */
    uint32_t owner;             /* the owner's number in `name`, or 0 */
    /* The rest is private. */
    uint64_t sequence;               /* the round or serial number in `name` */
    char listed_to[OBJECT_NAME_MAX]; /* only foreign names are between `name` and this one */
    uint64_t step;                   /* sequence numbers that the next listing skips */
    bool bisecting;
};

/* Returns the first listing to submit. `prefix` is STORE_POINTS, STORE_STATES or STORE_OWNERS. */
struct object_request *store_newest_start(struct store_newest *s, const char *prefix);
/* Evaluates a completed listing, and returns the next one to submit. Returns NULL if the search is
 * complete, or if the listing has failed. */
struct object_request *store_newest_continue(struct store_newest *s,
                                             const struct object_request *listing);

#endif
