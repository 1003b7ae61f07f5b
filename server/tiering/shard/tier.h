/* tier.h: a shard's records in the object store: uploading them, releasing the local copies, and
 * reading them again. README.md has the design. Everything runs on the lane's thread. */
#ifndef SLUICE_TIER_H
#define SLUICE_TIER_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/list.h"
#include "server/tiering/store/backup_capture.h"

struct batch_read;
struct caller;
struct lane;
struct shard;
struct shard_entry;
struct tier_object;

/* ---- life cycle (tier.c) ---- */

/* Call on every tick of the lane. With `review`, it also looks for new work in each shard. */
void tier_tick(struct lane *l, bool review);
/* Call on every tick of a leader that takes puts, so that full extents do not wait for a review. */
void tier_review_growth(struct shard *s);
/* Ends the work of a replica that no longer leads. */
void tier_stop_leading(struct shard *s);
/* Also wakes the shard's waiters. Call it once the shard is closing. */
void tier_stop(struct shard *s);
void tier_free(struct shard *s);
/* Call after all shards of the lane are freed, and before lane_store_close(). */
void tier_close(struct lane *l);

/* Sets the kind and body of the next entry that the leader is to propose, or returns false. Call it
 * only while no entry from an earlier call is in flight. */
bool tier_next_entry(struct shard *s, struct shard_entry *e);
/* Call it when one of the leader's own entries was refused or did not commit. */
void tier_entry_failed(struct shard *s);

/* The size of the batches on this replica, and approximately of those in the store. */
uint64_t shard_local_bytes(const struct shard *s);
uint64_t shard_stored_bytes(const struct shard *s);

/* Lets a compacted copy release the batches before its newest manifest, which is at `position`. */
void tier_set_manifest_position(struct shard *s, uint64_t position);

/* ---- the continuous backup ---- */

/* Writes tails for the shards that the lane leads. `done` may run within the call. */
void tail_capture_start(struct lane *l, const struct capture_request *r, capture_done done,
                        void *arg);
void tail_capture_abort(struct lane *l);
/* Returns why the shard's restore is stuck, or NULL. It is valid in this turn. */
const char *shard_restore_error(const struct shard *s);
/* Lowers a trim that a job has requested, if the backup's checkpoints may still need the rows. */
uint64_t tier_limit_trim(struct shard *s, uint64_t to);
/* Returns true if the shard has no backup, or a complete round began after its trim to `first`. */
bool tier_backup_has_trim(const struct shard *s, uint64_t first);
/* Returns the size of the local batches, without those that only tier_limit_trim() keeps. */
uint64_t tier_needed_bytes(const struct shard *s);

/* ---- reading (tier_read.c) ----
 *
 * A lookup uses only the lane's cache. If something is missing, the lookup requests it from the
 * store and returns TIER_WAITS. The caller repeats the lookup when its waiter is woken. */

enum tier_status { TIER_READY, TIER_WAITS, TIER_FAILED };

/* Zeroed at first, except for `wake`, which is called once for each TIER_WAITS unless it is NULL,
 * and `caller`. */
struct tier_waiter {
    void (*wake)(struct tier_waiter *w);
    bool waiting;
    LIST_ENTRY(tier_waiter) of_object, of_shard;
    const struct caller *caller; /* whose shares the lookup uses; NULL: the node's own */
};
/* Has no effect unless the waiter is waiting. */
void tier_waiter_cancel(struct tier_waiter *w);

/* The reason for TIER_FAILED: SLUICE_E_BUSY, or SLUICE_E_CORRUPT if an object is lost or damaged.
 * The text is overwritten by the next failure, and is valid as long as the shard. */
int tier_failure(const struct shard *s, const char **why);
/* If `err` is that text and reports lost records, returns the offset after them, or else 0. */
uint64_t tier_lost_end(const struct shard *s, const char *err);

/* Finds the cached data that contains a released offset. `*first_len` is the size of its batch. */
enum tier_status tier_find(struct shard *s, uint64_t offset, struct tier_waiter *w,
                           struct tier_object **data, uint32_t *first_len);
/* Completes `r` like batch_read_begin(), from data that tier_find() has just returned for
 * r->offset. The batches stay valid until tier_read_end(). */
void tier_read(struct shard *s, struct tier_object *data, const struct caller *caller,
               struct batch_read *r);
void tier_read_end(struct tier_object *data);

/* Finds the first released batch whose time is at least `time_ms`. If there is none, *offset is
 * UINT64_MAX, and the replica's own index has the answer. `w` may be NULL. */
enum tier_status tier_find_time(struct shard *s, uint64_t time_ms, struct tier_waiter *w,
                                uint64_t *offset);
/* Returns an offset below which all records are older than `time_ms`. Among released records it is
 * the start of an extent or block, and can be lower until a later call finds their index cached. */
uint64_t tier_older_than(struct shard *s, uint64_t time_ms);
/* Returns the highest offset that is known to have at least `bytes` of released records after it,
 * or 0. It can be lower until a later call finds the manifest's pages cached. */
uint64_t tier_keep_bytes(struct shard *s, uint64_t bytes);
/* Returns true if a follower lacks the record before `offset` although its state has not released
 * it. After a restart its journal can be trimmed beyond the entries that it has applied, and it
 * cannot know yet whether those records have expired or are in the store (T3). */
bool tier_follower_lacks_previous(const struct shard *s, uint64_t offset);
/* Returns the time of a released record: exact if it is cached, and otherwise an estimate. */
uint64_t tier_estimate_time(const struct shard *s, uint64_t offset);

#endif
