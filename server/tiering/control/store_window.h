/* store_window.h: the recovery window on the controller's leader. It deletes expired restore points
 * and tails, and decides what the remaining points still need (T5, T6). */
#ifndef SLUICE_STORE_WINDOW_H
#define SLUICE_STORE_WINDOW_H

#include <sys/queue.h>

#include "server/tiering/store/backup_listing.h"

struct call;
struct controller;

enum prune_phase { PRUNE_IDLE, PRUNE_RUNNING, PRUNE_AWAITING_STATUS };

struct store_window {
    uint64_t next_ms; /* of the next pruning */
    uint32_t hours;   /* the window of the last one */
    char error[ERR_MAX];
    uint64_t oldest_ms; /* the time of the oldest point; 0: not known to this leader */
    /* The *base* is the oldest point, once this owner has written it and the log has its time. It
     * is unknown while the map is NULL. */
    uint64_t base_ms;
    struct cluster_map *base_map;
    struct out_buffer floors; /* for the next capture */
    uint64_t cleaned_group;   /* restored shards up to this one have no extents past their end */
    /* The pruning in progress. */
    enum prune_phase phase;
    bool with_points;
    struct backup_point oldest;
    struct backup_table table; /* of that point */
    unsigned stream, shard;    /* positions in the base's map */
    uint64_t clean_to;         /* the next `cleaned_group` */
    char after[OBJECT_NAME_MAX];
    struct object_request *request;
    struct object_request *deletion;     /* not in flight */
    void (*resume)(struct controller *); /* the step after the deletion */
    LIST_HEAD(, store_points_query) queries;
};

/* ---- controller_store_prune.c ---- */
void store_prune_tick(struct controller *c);
/* Ends the pruning, and forgets the base. */
void store_prune_cancel(struct controller *c);

/* ---- controller_store_window.c ---- */
/* Returns true if the point is older than the window, and not one of the newest few. */
bool store_window_has_expired(struct controller *c, const struct backup_point *p);
/* Adds the holds to the catalog of a round's point. */
void store_window_carry_holds(struct controller *c, struct backup_catalog *next);
/* Makes the oldest point the base. Takes over `map`. */
void store_window_set_base(struct controller *c, struct cluster_map *map);
/* Returns the next shard of the base that a restore has ended, or NULL. No point needs its extents
 * from `ended_offset` on, which have the records that the restore has left behind. */
const struct map_shard *store_window_next_restored(struct controller *c);
/* Returns true if a restore may need the tails of this round. */
bool store_window_needs_tails(struct controller *c, uint64_t round);
/* Returns true if a point may need a shard, or a stream if `shard` is NULL, that had left the map
 * at since_ms. */
bool store_window_needs_extents(struct controller *c, const uint8_t stream_id[16],
                                const uint32_t *shard, uint64_t since_ms);

/* ---- controller_store_points.c ---- */
/* Lists the points that a request asks for. `done` is called later, exactly once, and takes over
 * the rows. They are NULL after an error. */
typedef void (*store_points_done)(void *arg, Sluice__RestorePoint **rows, size_t n, bool more,
                                  const char *error);
void store_points_list(struct controller *c, const Sluice__StoreDescribe *m, uint64_t deadline_ms,
                       store_points_done done, void *arg);
/* Fails the listings that are overdue, or all of them. */
void store_points_expire(struct controller *c, bool all);

#endif
