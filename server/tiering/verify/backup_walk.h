/* backup_walk.h: reads what a restore of one point would read, from the store alone, and reports
 * the objects that are missing, damaged or unreadable. It changes nothing. */
#ifndef SLUICE_BACKUP_WALK_H
#define SLUICE_BACKUP_WALK_H

#include "server/keys/keys.h"
#include "server/state/restore/backup_entry.h"
#include "server/tiering/verify/paced_reader.h"
#include "server/tiering/verify/verify_report.h"

struct backup_walk_options {
    struct lane *lane;
    struct object_store *const *store; /* as in struct store_upload; not NULL at the start */
    const struct keys *keys;           /* of a cluster that has written or restored the backup */
    uint64_t at_ms;                    /* selects the point; 0: the newest */
    const uint8_t *stream_id;          /* only this stream and its compacted copy; NULL: all */
    /* The newest objects that the store's owner has committed, or "". */
    char state[OBJECT_NAME_MAX], point[OBJECT_NAME_MAX];
    bool background; /* if the point has expired, the report stays empty */
    bool is_future;  /* `at_ms` then selects only a point with exactly that time */
    /* Everything but extents and pages is always read. So is a byte of each shard's oldest extent,
     * because listings include archived objects, and lifecycle rules archive the oldest first. */
    bool quick;         /* extents are looked up in listings, unless they are suspects */
    bool only_suspects; /* only the offsets of the suspects are checked */
    bool with_deleted;  /* and all of deleted streams */
    /* If not NULL, also the records that this later table no longer has. */
    const struct backup_table *later;
    const struct verify_report *suspects;
    struct verify_report *report; /* empty at first */
};

struct backup_walk;
/* The reports must stay valid until the walk is freed. */
struct backup_walk *backup_walk_start(const struct backup_walk_options *o);
/* Call it on every tick. Returns true once the report is complete, or has an error. */
bool backup_walk_tick(struct backup_walk *x);
/* Cancels an unfinished walk. Accepts NULL. */
void backup_walk_free(struct backup_walk *x);

#endif
