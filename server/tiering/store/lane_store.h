/* lane_store.h: the cluster's object store as one lane sees it. It follows the lane's map, and all
 * functions run on the lane's thread. */
#ifndef SLUICE_LANE_STORE_H
#define SLUICE_LANE_STORE_H

#include "proto/feature_levels.h"
#include "server/lane/lane.h"
#include "server/tiering/store/handover.h"
#include "server/tiering/store/object_store.h"

#define STORE_EXTENTS "extents/" /* followed by STREAM/SHARD/, as store_shard_prefix() writes it */
#define STORE_OWNERS "owner/"

struct store_config;

/* `lane.store`, which is NULL until the cluster has a store. */
struct lane_store {
    /* NULL while this node cannot decrypt the secret or use the URL; `error` then has the reason.
     * The pointer may change with each map, so do not keep it. */
    struct object_store *objects;
    char error[ERR_MAX];
    uint32_t owner;       /* this cluster's number among the owners of the store */
    uint32_t local_hours; /* records stay on the local disks for this long */
    /* Uploads, releases and deletions are allowed: `objects` is open, and the store is neither
     * paused nor claimed by another cluster. */
    bool writable;
    bool backs_up;               /* the store also holds the continuous backup */
    bool plain;                  /* it was set with --plain */
    struct store_config *config; /* store_config.h */
    uint32_t handover;           /* the step */
    bool awaits_claim;           /* no shard may open yet (M3) */
};

static inline uint32_t lane_store_handover(const struct lane *l)
{
    return l->store != NULL ? l->store->handover : 0;
}

static inline bool lane_store_is_handed_over(const struct lane *l)
{
    return handover_phase_of(lane_store_handover(l)) == HANDOVER_COMMITTED;
}

/* Follows the lane's current map and keys. Cheap if neither concerns the store. */
void lane_store_update(struct lane *l);
/* Frees `l->store`. All requests must have been cancelled. */
void lane_store_close(struct lane *l);

/* Returns true if the stream's records are uploaded. Those of jobs are only for the backup. */
bool lane_store_includes(const struct lane *l, const uint8_t stream_id[16]);
/* Returns for how long the backup can bring back a deleted stream, or 0 without a backup. */
uint64_t lane_store_keep_deleted_ms(const struct lane *l);
/* Returns true if the controller has found the node's disk to be nearly full. */
bool lane_store_is_short_of_space(const struct lane *l, uint32_t node);

/* Returns a request that lists the claims of `owner` and later owners. To delete objects, first
 * choose them, then submit this request, and go on only if lane_store_is_owner() accepts its result
 * (T11). */
struct object_request *store_owners_request(uint32_t owner);
/* Returns true if the request succeeded, and shows this cluster's claim and no competing one. */
bool lane_store_is_owner(const struct lane *l, const struct object_request *owners);

/* Writes "extents/STREAM/SHARD/", with 32 hexadecimal and 10 decimal digits. Returns its length. */
size_t store_shard_prefix(const uint8_t stream_id[16], uint32_t shard, char out[OBJECT_NAME_MAX]);

#endif
