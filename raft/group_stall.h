/* group_stall.h: Raft's part in handling a node that makes no progress (server/lane/stall.h).
 *
 * Every node advertises its *delay* in its liveness records: the longest that it has recently
 * waited for its disk, a loop or the map. A peer is *fit* if it is up and its delay is below a
 * limit that the caller chooses. Older versions advertise none, and are fit while they are up. */
#ifndef SLUICE_GROUP_STALL_H
#define SLUICE_GROUP_STALL_H

#include "raft/group.h"

/* Sets the delay that all lanes of the node advertise. May be called on any lane. */
void links_set_delay(struct links_clocks *shared, uint64_t delay_ms);
/* Returns the delay that a node advertises, which may be this one. */
uint64_t groups_node_delay_ms(const struct groups *gs, uint32_t node);
/* Returns the longest delay of the peers that are up. */
uint64_t groups_peer_delay_ms(const struct groups *gs);
bool groups_have_fit_peer(const struct groups *gs, uint64_t fit_below_ms);
/* Returns true if this loop was paused until recently. Frames that waited meanwhile make a peer
 * seem up, although it may have stopped long ago. */
bool groups_liveness_is_outdated(const struct groups *gs);

/* Returns groups_stats.seeded_bytes without visiting the groups. */
uint64_t groups_seeded_bytes(const struct groups *gs);

struct groups_withdrawal {
    uint64_t fit_below_ms; /* 0: the node is not withdrawn */
    bool writes_hang;      /* this lane can neither vote nor commit */
    /* The controller moves the leaderships of a node that is unfit but not withdrawn. */
    bool yields;     /* the other voters campaign first */
    bool congested;  /* a leader steps down if its transfer fails */
    bool hands_over; /* the controller has not done so in time, so leaders choose a successor */
};
/* Gives up the leadership of every group that fit peers can run, and keeps this lane's replicas
 * from campaigning in those. Call it a few times a second, and once more when the stall has ended.
 * Safety does not depend on any of this. */
void groups_withdraw(struct groups *gs, struct groups_withdrawal w);

/* Returns true if a leader has committed entries that this replica has not applied. Sets *applied
 * to the index of the last one that it has. */
bool group_lacks_commits(const struct group *g, uint64_t *applied);
/* Returns true if this follower is more than about a second behind, by its own measure or by its
 * leader's. Only the leader sees the time that entries wait in a slow link. */
bool group_is_lagging(const struct group *g);

#endif
