/* tier_impl.h: what the files behind tier.h share. */
#ifndef SLUICE_TIER_IMPL_H
#define SLUICE_TIER_IMPL_H

#include "server/lane/node_memory.h"
#include "server/tiering/shard/extent.h"
#include "server/shard/shard.h"
#include "server/tiering/shard/tail.h"
#include "server/tiering/shard/tier.h"
#include "server/tiering/shard/tier_check.h"
#include "server/tiering/store/lane_store.h"

enum { TIER_READ_BLOCKS_MAX = 8, TIER_DISCARDS_MAX = 64 };
enum { TIER_UPLOADS_MAX = 4 }; /* per lane; each holds its object until that is read back */

/* What an object holds of a pool. */
struct tier_charge {
    struct fair_share *share;
    uint64_t amount;
};

/* The result of one read from the store: an object's metadata, or consecutive blocks of an extent.
 * Unless it is pinned, a pointer to it is valid only until the next load or the end of the turn. */
struct tier_object {
    struct lane_tier *tier;
    TAILQ_ENTRY(tier_object) queue;
    LIST_HEAD(, tier_waiter) waiters;
    struct extent_shard shard;
    struct object_ref ref;
    struct object_request *request; /* not NULL while it is loading */
    uint64_t began_ms, ended_ms;    /* of the request */
    uint64_t bytes;                 /* that it counts for in the cache */
    int code;                       /* 0, SLUICE_E_BUSY or SLUICE_E_CORRUPT */
    char *error;
    uint64_t lost_to; /* with SLUICE_E_CORRUPT: the offset after its records */
    int status;       /* of the get that has led to an error */
    unsigned pins;
    /* Metadata: a page's references or an extent's blocks. Data: the blocks that it has. */
    bool is_data;
    struct object_ref *refs;
    struct extent_block *blocks;
    uint32_t n;
    /* Data only. */
    uint8_t *data;
    uint32_t *positions, n_batches;        /* of the batches in `data` */
    uint32_t window;                       /* blocks requested if it was read ahead, or 0 */
    struct tier_charge load, busy, unread; /* of the pools in tier_cache */
};
TAILQ_HEAD(tier_objects, tier_object);

struct tier_cache {
    struct id_table by_id;
    struct tier_objects loading;    /* oldest first */
    struct tier_objects data, meta; /* the next to be evicted first */
    uint64_t data_bytes, meta_bytes, max;
    struct fair_pool loads;
    struct fair_pool busy;   /* bytes of data that cannot be evicted: loading or pinned */
    struct fair_pool unread; /* bytes that were read ahead, and that no reader has reached */
};

struct shard_copy;
struct shard_restore;
struct tail_capture;
struct tier_cut;
struct tier_upload;

/* The lane's last capture of streams, or of applications. */
struct tail_series {
    uint64_t nonce, round, began_ms;
};

struct lane_tier {
    struct lane *lane;
    struct tier_cache cache;
    struct log_limit limit_log;
    /* Uploads. */
    struct fair_queue due; /* accounts take turns, and so do the streams of each */
    struct fair_pool uploads;
    /* The buffers of finished extents, with their reserved memory. New ones would need the kernel
     * to clear their pages. */
    struct out_buffer spares[TIER_UPLOADS_MAX];
    unsigned n_spares;
    struct quota rate;
    uint64_t backoff_ms, retry_at_ms;
    struct object_entry discards[TIER_DISCARDS_MAX]; /* uploads that no manifest will name */
    unsigned n_discards;
    struct object_request *discarding;
    /* The deletion of expired objects. */
    struct shard *sweeping; /* whose objects are being listed */
    uint64_t sweep_at_ms;   /* no pass begins before this time */
    bool sweep_singly;      /* after a failure, shards do not share a deletion */
    struct object_request *sweep_request, *sweep_deletion;
    char sweep_after[OBJECT_NAME_MAX]; /* where the listing continues; "": it is complete */
    struct lane_scrub scrub;
    TAILQ_HEAD(, tier_check) queued_checks;
    unsigned checks; /* in flight */
    struct tail_series tails[2];
    struct tail_capture *capture;
    unsigned restores, copies;
    struct tail_search *search;
    TAILQ_HEAD(, shard_tier) queued_restores;
};

/* What the continuous backup has of a shard, as far as this replica knows. */
struct shard_backup {
    /* This replica's last section, and the owner for which it was written. */
    uint32_t owner;
    struct backup_entry entry;
    struct tail_chain chain;
    uint64_t stable_end; /* of that section; its restore aborts the open transactions */
    /* The backup needs no record below `first`, nor below `noted_first` once a round after
     * `noted_round` is complete. */
    uint64_t first, noted_first, noted_round;
    uint64_t floor; /* nor does any earlier restore point need a record below this */
    /* A query's rows are trimmed only up to `trim_limit` until this time; 0: no limit. */
    uint64_t trim_limit, trim_limit_until_ms;
    uint64_t settled_to; /* the records below it are in the backup, or counted as missed */
};

struct shard_tier {
    struct shard *shard;
    LIST_HEAD(, tier_waiter) waiters;
    int code; /* of the last lookup that failed */
    char error[ERR_MAX];
    uint64_t lost_to; /* tier_lost_end() */
    /* Uploads. */
    struct fair_entry due;
    TAILQ_HEAD(tier_uploads, tier_upload) extents; /* in offset order */
    struct tier_upload *page;
    /* A release: the extents in [released, checked) were read from the store after check_ms. */
    struct tier_waiter release_waiter;
    struct tier_check release_check;
    uint64_t check_ms, checked, check_to;
    uint64_t checking_to, check_budget; /* the end of the extent in flight; bytes */
    uint64_t read_from, read_ms;        /* [read_from, checking_to) was requested since read_ms */
    bool short_of_space, release_failed;
    bool unreadable;     /* an upload could not read its records, and waits for the next review */
    uint64_t release_to; /* the entry to propose; 0: none */
    uint64_t retract_to; /* the same; UINT64_MAX: none */
    /* Deletion: the shard's first offset was `marked` at marked_ms. Objects below `sweep_to` are to
     * be deleted, and those below `swept` are. */
    uint64_t marked, marked_ms, sweep_to, swept;
    uint64_t sweep_began_ms; /* of the last attempt */
    uint64_t listed_to;      /* `sweep_to` at that time */
    uint64_t kept_to;        /* the lowest end of the other objects that it listed; 0: none */
    uint64_t chosen_to;      /* `swept` once the lane's pending deletion is done; 0: unchanged */
    struct shard_scrub scrub;
    struct shard_backup backup;
    struct tier_cut *cut; /* of the current term, or NULL */
    struct shard_restore *restore;
    struct shard_copy *copy;
    TAILQ_ENTRY(shard_tier) restore_queue;
    bool restore_queued;
    uint64_t restore_retry_ms;
    char *restore_error; /* the last failure since it made progress, or NULL */
    /* A compacted copy keeps its batches from here on local. It is 0 until a compactor sets it. */
    uint64_t manifest_position;
};

/* ---- tier.c ---- */

/* Both create the state on first use. */
struct lane_tier *lane_tier(struct lane *l);
struct shard_tier *shard_tier(struct shard *s);
struct extent_shard tier_shard_of(const struct shard *s);
/* Returns true if this replica leads, and may change the store. */
bool tier_may_write(const struct shard *s);
/* Returns true if the shard is a compacted copy that needs no upload yet. Without a backup, most
 * generations are replaced before they could be released. */
bool tier_defers_upload(struct shard *s);
/* Returns an hour in the scaled time of retention. */
uint64_t tier_hour_ms(const struct lane *l);
/* Holds back further trims of a query's rows until the next round. Returns false if they were not
 * held back since the previous round, so the checkpoints of this round may lack their rows. */
bool tier_hold_trims(struct shard *s);
/* Logs a failed request, at a limited rate. */
void tier_log_failure(struct lane *l, const char *message, const char *name, const char *reason);

/* ---- tail_capture.c ---- */

/* Returns why the lane cannot begin a capture now, or NULL. */
const char *tail_capture_check_lane(const struct lane *l, const struct capture_request *r);

/* ---- shard_restore.c ---- */

/* Starts the restores of queued shards, within the lane's limit. */
void tier_restore_pump(struct lane_tier *t);

/* ---- tier_cache.c ---- */

void tier_cache_init(struct tier_cache *c, struct fair_pools *pools, uint64_t max);
void tier_cache_deinit(struct lane_tier *t);
/* Wakes the waiters of loads that take too long. */
void tier_cache_tick(struct lane_tier *t);
/* Returns the cached metadata of an object, or the data that has one of its blocks, or NULL. */
struct tier_object *tier_cache_peek(const struct lane_tier *t, const struct object_ref *ref,
                                    const struct extent_block *block);
/* Looks up an object's metadata, which must have been requested at or after since_ms. */
enum tier_status tier_cache_meta(struct shard *s, const struct object_ref *ref, uint64_t since_ms,
                                 struct tier_waiter *w, struct tier_object **out);
/* Looks up a block of the extent whose metadata is `index`. */
enum tier_status tier_cache_data(struct shard *s, const struct tier_object *index, uint32_t block,
                                 struct tier_waiter *w, struct tier_object **out);
/* Requests up to `window` blocks unless the first is cached. Returns the offset after the data that
 * has or will have that block, or 0 if there is no room. */
uint64_t tier_cache_read_ahead(struct shard *s, const struct tier_object *index, uint32_t block,
                               uint32_t window, const struct caller *caller);
/* Keeps the data cached until tier_read_end(). */
void tier_cache_pin(struct tier_object *o, const struct caller *caller);
/* Makes the data the next to be evicted, because its reader has reached its end. */
void tier_cache_demote(struct tier_object *o);

/* ---- tier_read.c ---- */

/* A position in the manifest's tree. */
struct tier_path {
    struct object_ref ref;    /* the deepest reference that was reached */
    uint64_t end;             /* the offset up to which it counts */
    struct tier_object *meta; /* its metadata, if that was looked up */
};
/* Follows the pages down to the extent that has a stored offset. With since_ms other than 0, they
 * must have been requested since then. */
enum tier_status tier_locate(struct shard *s, uint64_t offset, uint64_t since_ms,
                             struct tier_waiter *w, struct tier_path *path);

/* ---- tier_upload.c ---- */

/* Queues the shard if it has something to upload. */
void tier_upload_review(struct shard *s);
/* Starts uploads for queued shards, within the lane's limits. */
void tier_upload_pump(struct lane_tier *t);
bool tier_upload_entry(struct shard *s, struct shard_entry *e);
void tier_upload_stop(struct shard *s);
/* Returns the estimated size of the batches from `offset` on. */
uint64_t tier_bytes_from(const struct shard *s, uint64_t offset);
/* Returns the age at which records are normally uploaded: an hour, or more for a quiet shard. */
uint64_t tier_upload_age_ms(const struct shard *s);
/* Returns true if the record at `offset` may be older than age_ms. */
bool tier_has_older(struct shard *s, uint64_t offset, uint64_t age_ms);

/* ---- tier_release.c ---- */

void tier_release_review(struct shard *s);
bool tier_release_entry(struct shard *s, struct shard_entry *e);
/* Has the records from `from` on uploaded again, as far as they are local. */
void tier_release_retract(struct shard *s, uint64_t from);
void tier_release_stop(struct shard *s);

/* ---- tier_sweep.c ---- */

/* Gives the lane's replicas their floors (backup_floors.h). */
void tier_sweep_set_floors(struct lane *l, const uint8_t *floors, size_t len);
/* Notes how far the shard is trimmed. Call it on every replica. */
void tier_sweep_review(struct shard *s);
/* Starts a pass over the shards with objects to delete, if one is due. Shards take turns, so one
 * whose deletions fail does not block the others. */
void tier_sweep_next(struct lane_tier *t);
void tier_sweep_stop(struct shard *s);

#endif
