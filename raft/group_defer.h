/* group_defer.h: lets the followers that a commit does not need share frames and flushes with other
 * traffic. See README.md, "Deferred followers". For the files of raft/ only. */
#ifndef SLUICE_GROUP_DEFER_H
#define SLUICE_GROUP_DEFER_H

#include <stdbool.h>
#include <stdint.h>

struct group;
struct groups;
struct peer;

/* Whether the node's proposals overlap often enough for deferring to save anything. */
struct groups_defer {
    uint64_t window_ns; /* when the lane's current window began */
    uint64_t overlaps;  /* flush_budget.overlaps at that time */
    bool active;        /* the previous window had enough of them */
};

/* A leader's view of one follower. */
struct peer_defer {
    bool allowed;         /* its last result had LINK_NO_READERS */
    uint64_t timed_index; /* the entry whose acknowledgement is being timed; 0: none */
    uint64_t timed_ns;
};

/* Call it before each proposal. */
void groups_defer_note_proposal(struct groups *gs);
/* Returns true if the node's proposals overlap often. */
bool groups_defer_is_active(const struct groups *gs);
/* Returns true if the entries from `first` to `last` are to be sent with LINK_DEFERRED. */
bool group_defer_entries(struct group *g, struct peer *p, uint64_t first, uint64_t last);
/* Call it when the follower's acknowledged index has risen. */
void group_defer_note_ack(struct group *g, struct peer *p);
/* Returns true if the follower may learn of a commit late. */
bool group_defer_commit(const struct group *g, const struct peer *p);
/* Returns how long a commit may wait for the group's next entry to announce it. */
unsigned group_defer_commit_ms(const struct group *g);

#endif
