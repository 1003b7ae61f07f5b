/* group_flow.h: replication over links that are slower than the groups that share them. See
 * README.md, "Slow links". For the files of raft/ only. */
#ifndef SLUICE_GROUP_FLOW_H
#define SLUICE_GROUP_FLOW_H

#include "raft/links.h"

struct group;
struct groups;
struct peer;
struct raft_configuration;

/* A leader's view of the flow of entries to one follower. */
struct peer_flow {
    bool matched;           /* its last result on this connection was a success */
    bool installing;        /* its last result came while it installed a snapshot */
    uint64_t missed_to;     /* the last entry that it has missed; UINT64_MAX until that is sent */
    uint64_t missing_bytes; /* while it installs: the batches that it lacks */
    uint64_t waiting_rank;  /* its rank in a queue for the link; 0 if it is in none */
    uint64_t pinged_ms;
};

/* The entry whose commit a follower is timing, for the node's budget for copies. */
struct follower_timing {
    uint64_t index; /* 0: none */
    uint64_t term, received_ns;
};

SLIST_HEAD(flow_queues, flow_queue);

enum { CATCH_UP_SAFETY_SHIFT = 56 };

/* Returns a replica's position among those that catch up; the lowest goes first, and none has 0.
 * Groups are ordered by how many more failures they would survive without that replica, and then by
 * `missing`, in any unit, so that as many as possible finish early. */
uint64_t catch_up_rank(const struct group *g, const struct raft_configuration *members,
                       uint64_t replica, uint64_t missing);
/* Returns the part of a rank that depends on the group's live voters alone. */
static inline uint64_t catch_up_safety(uint64_t rank)
{
    return rank >> CATCH_UP_SAFETY_SHIFT;
}

/* Returns how much the group needs a copy for that replica. */
enum link_urgency catch_up_urgency(const struct group *g, uint64_t replica);

/* Forgets the entries in flight to the follower, because they were lost or will be rejected. */
void group_flow_restart(struct peer *p);
/* Returns true if the link has capacity for the follower's entries. Otherwise the follower is
 * queued, and libraft is made to send again when its turn comes. */
bool group_flow_admit(struct group *g, struct peer *p, enum link_class traffic);
/* Makes libraft resume at the follower's last acknowledged entry, because a request was not sent in
 * full. Returns the index that precedes its next request. */
uint64_t group_flow_pause(struct group *g, const struct peer *p);
/* Records a follower's LINK_APPEND_RESULT. Returns true if entries may have waited for it. */
bool group_flow_note_result(struct group *g, struct peer *p, const struct link_message *m);
/* Returns the bytes that a connected follower needs to catch up, or 0 if it keeps up. */
uint64_t group_flow_remaining(const struct group *g, const struct peer *p);
/* Returns true if a connected follower of this leader is catching up. */
bool group_flow_catches_up(const struct group *g);
/* Times commits on a follower. Call it after libraft has processed the LINK_APPEND. */
void group_flow_time_commit(struct group *g, const struct link_message *m);
/* Keeps leader and followers in contact during long transfers. The caller has entered the group. */
void group_flow_tick(struct group *g);

/* Serves the queued followers whose links have capacity again. */
void groups_flow_resume(struct groups *gs);
void groups_flow_deinit(struct groups *gs);

#endif
