/* stall.h: whether a node makes progress. server/node/lane_watch.c decides; any lane may query.
 *
 * A node is *stalled* if its disk, one of its loops or its map has made no progress for `stall-ms`.
 * If another node does much better, it also *withdraws* (lane.withdrawn): it is not ready, gives up
 * the leaderships that others can take, and sends clients elsewhere. It keeps voting and
 * acknowledging wherever it can. */
#ifndef SLUICE_STALL_H
#define SLUICE_STALL_H

#include <stdatomic.h>

#include "server/lane/lane.h"

enum { STALL_REASON_MAX = 120 };

/* If several causes apply, the first is reported. */
enum stall_cause { STALL_NONE, STALL_LOOP, STALL_WRITE, STALL_READ, STALL_MAP, STALL_CAUSES };

/* Fits into one atomic word. */
struct stall {
    uint32_t ms;   /* without progress; 0 with a cause: the stall has only just ended */
    uint8_t cause; /* enum stall_cause */
    uint8_t lane;
    bool withdrawn;
};

/* Shared by the lanes of a node. */
struct stall_board {
    struct lane_progress {
        atomic_uint_fast64_t ticks; /* 0 while the lane does not serve */
        atomic_uint waits_ms[STALL_CAUSES];
    } lanes[LANES_MAX];
    atomic_uint_fast64_t verdict; /* a struct stall */
    atomic_uint_fast64_t stalls;  /* how many have begun */
};

struct stall stall_get(const struct stall_board *board);
void stall_set(struct stall_board *board, struct stall s);
/* Writes what makes no progress, or "" if the cause is STALL_NONE. Returns `reason`. */
char *stall_describe(struct stall s, char reason[STALL_REASON_MAX]);

/* Returns true if a request for lane `number` must be refused, as it would only queue there. */
static inline bool lane_avoids(const struct lane *l, unsigned number)
{
    return l->withdrawn && (l->blocked_lanes >> number & 1) != 0;
}
#define STALL_BLOCKED_TEXT "this node is stalled: the lane for this request is blocked"

#endif
