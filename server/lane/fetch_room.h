/* fetch_room.h: memory for the answers of fetches, of one lane: bounded, and shared by the connections that read. Pure: no clock, no I/O.
 *
 * A fetch claims room before it reads and gives it back when its answer was written to the socket or dropped. Who does not drain its socket keeps what it has, so
 * nobody gets much: what a connection has may grow up to an eighth of what is then still free. However many connections hang, the next one finds room that way, less
 * and less, until what is free is smaller than its first batch.
 * Claims that find no room wait: per connection in their order, the connections in turn. A connection that has nothing is passed by others for at most
 * FETCH_ROOM_PASS_MS, so large batches are not starved by small ones. One that has its share waits for its own answers to go, and holds nobody up.
 * The connections of a user are also limited together, by the rule of fair_pool.h. */
#ifndef SLUICE_FETCH_ROOM_H
#define SLUICE_FETCH_ROOM_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/list.h"
#include "proto/util/fair_queue.h"

enum {
    FETCH_ROOM_OVERHEAD = 16 << 10, /* what a prepared answer takes beside its bytes */
    FETCH_ROOM_SHARE = 8,
    FETCH_ROOM_PASS_MS = 1000
};

struct fetch_account;

/* One fetch. Zeroed at first. */
struct fetch_claim {
    struct fetch_account *account; /* NULL: has and wants nothing */
    uint64_t bytes;                /* what it has */
    uint64_t first;                /* what it needs at least */
    uint64_t since_ms;             /* waits from then on */
    bool waiting, turn;            /* turn: fetch_room_next() gave it out */
    TAILQ_ENTRY(fetch_claim) next; /* of the same connection */
    TAILQ_ENTRY(fetch_claim) later; /* of all */
    struct tenant tenant;          /* set by the owner; not read once the claim is settled */
    struct fair_share *share;
};

struct fetch_room {
    struct fair_pool pool;
    struct fair_queue over_share;  /* connections that wait until their user holds less */
    struct id_table accounts;      /* by connection; a shared one has an account for each user */
    TAILQ_HEAD(, fetch_account) ring; /* connections whose claims may find room */
    TAILQ_HEAD(, fetch_claim) waiters; /* the oldest first */
    unsigned waiting;
};

void fetch_room_init(struct fetch_room *room, struct fair_pools *pools, uint64_t max);
void fetch_room_deinit(struct fetch_room *room); /* no claims are left */

/* Claims between `first` (the first batch, which is read whole) and `want` bytes. Returns how many it may read (at least `first`), or 0: it waits until
 * fetch_room_next() returns it; then it claims again, and gets room unless `first` has grown. */
uint64_t fetch_room_claim(struct fetch_room *room, struct fetch_claim *c, uint64_t connection, uint64_t first, uint64_t want, uint64_t now_ms);
/* What it really has, once that is known. */
void fetch_room_settle(struct fetch_room *room, struct fetch_claim *c, uint64_t bytes);
/* Gives back what it has, or ends its waiting. No effect on a claim that has and wants nothing. */
void fetch_room_release(struct fetch_room *room, struct fetch_claim *c);
/* A waiting claim for which there is room now, taken out of the queue; NULL: none. Asked again until NULL after anything was given back or began to wait. */
struct fetch_claim *fetch_room_next(struct fetch_room *room, uint64_t now_ms);
/* Returns false if fetch_room_next() would certainly return NULL. */
static inline bool fetch_room_has_candidates(const struct fetch_room *room)
{
    return !TAILQ_EMPTY(&room->ring) || room->over_share.n > 0;
}
/* Some connection that has nothing waits, or little is free: who hangs on to memory is in the way. */
bool fetch_room_crowded(const struct fetch_room *room);
/* Returns a waiting claim of the connection, or NULL. */
struct fetch_claim *fetch_room_of(const struct fetch_room *room, uint64_t connection);

#endif
