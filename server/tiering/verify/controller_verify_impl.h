/* controller_verify_impl.h: what the files behind store_verify.h share. */
#ifndef SLUICE_CONTROLLER_VERIFY_IMPL_H
#define SLUICE_CONTROLLER_VERIFY_IMPL_H

#include "server/tiering/control/store_control_impl.h"
#include "server/tiering/verify/backup_walk.h"
#include "server/tiering/verify/store_verify.h"

/* The map's object with the last verification of the newest point that had an outcome. */
#define STORE_VERIFICATION_NAME "verification"

enum verify_phase {
    VERIFY_IDLE,
    VERIFY_ASKING,    /* the nodes for their findings */
    VERIFY_WALKING,   /* the whole point, or again what was damaged */
    VERIFY_REPAIRING, /* until the shards have had time */
    VERIFY_AWAITING_ROUND,
    VERIFY_CHECKING_POINTS
};

struct store_verifier {
    /* The verification in progress. */
    enum verify_phase phase;
    Sluice__StoreVerification header;
    uint64_t at_ms;
    bool thorough; /* it also checks the extents that the scrub is responsible for */
    struct backup_walk *walk;
    struct points_check *points;
    struct verify_report suspects, report, recheck;
    unsigned repairs, replies_pending;
    bool rewrite;
    uint64_t until_ms, ticket;
    struct object_request *marker;
    /* Results. */
    Sluice__StoreVerification *ended; /* the latest on this node, of any kind */
    Sluice__StoreVerification *last;  /* as in the map, unless it is `unsaved` */
    uint64_t ended_at_ms, last_index;
    bool unsaved;
    uint64_t next_ms; /* of the next check whether a scheduled verification is due; 0: not set */
    bool moved;       /* the store has moved to a location that was not verified */
    /* The time of an earlier point to verify next, and of one that was damaged; 0: none. */
    uint64_t earlier_ms, damaged_earlier_ms;
    char points_read_to[OBJECT_NAME_MAX]; /* the next check of the points reads later ones */
    struct store_move *move;
};

/* ---- controller_verify_nodes.c ---- */

/* Adds the extents and pages that are not repaired to the suspects. */
void verify_add_suspects(struct verify_report *suspects, Sluice__StoreDamage *const *damage,
                         size_t n);
/* Adds the nodes' findings to the suspects, and counts down `replies_pending`. */
void verify_ask_nodes(struct controller *c);
/* Has all nodes check and repair the report's extents and pages. Returns their number. */
size_t verify_request_repairs(struct controller *c, const struct verify_report *r);

/* ---- controller_verify_points.c ---- */

/* Adds the window's missing and damaged restore points to the report. */
struct points_check *points_check_start(struct controller *c);
/* Call it on every tick. Returns true once the check has ended, or the report has an error. */
bool points_check_tick(struct points_check *x);
/* Cancels an unfinished check. Accepts NULL. */
void points_check_free(struct points_check *x);

/* ---- controller_move.c ---- */

void store_move_tick(struct controller *c);
void store_move_cancel(struct controller *c);
bool store_move_is_running(const struct controller *c);
/* Ends the running comparison with an error. */
void store_move_abort(struct controller *c);
/* Returns true if a comparison is running, or has ended after this time of controller_now(). */
bool store_move_is_newer(const struct controller *c, uint64_t ended_at_ms);
/* Describes the comparison, which must exist. The caller frees the result. */
Sluice__StoreVerification *store_move_describe(const struct controller *c);

#endif
