/* links_copies.h: sends copies at the pace of the node's budget (copy_budget.h).
 *
 * A *copy* is a record of the class BACKLOG or SEED. Copies wait in a queue of their own for each
 * peer, and leave it in pieces of a few milliseconds. Other records overtake them, except that a
 * group's records stay behind its BACKLOG. */
#ifndef SLUICE_LINKS_COPIES_H
#define SLUICE_LINKS_COPIES_H

#include "raft/links.h"

struct links_peer;

/* Records that the lane has proposed `bytes`. `outrun`: a replica of that group is catching up. */
void links_note_proposal(struct links *l, uint32_t bytes, bool outrun);
/* Records the commit of a batch that was proposed or received at `since_ns`. */
void links_note_commit(struct links *l, enum commit_role role, uint64_t since_ns);
/* Exempts the group's queued copies for the node from all limits. Node 0 means all nodes. */
void links_expedite_copies(struct links *l, uint32_t node, uint64_t group);
/* Returns true if any lane of the peer has recently announced queued responses to LINK_SEED. */
bool links_node_is_seeding(const struct links *l, uint32_t node);
/* Returns the node's LINK_COPY_STATES. */
unsigned links_copies_states(const struct links *l);

/* ---- for the links themselves ---- */

int links_copies_init(struct links *l);
/* Runs with each period of the liveness records. Returns true if the peers need one now. */
bool links_copies_tick(struct links *l);
void links_copies_add_stats(const struct links *l, struct links_stats *out);
/* Counts a record or chunk from a peer, if it is part of a copy. */
void links_copies_note_received(struct links *l, const struct link_message *m);

/* Queues the record and returns true if it is a copy, or must follow one. */
bool links_copies_push(struct links_peer *p, struct link_send *s);
/* Removes the first record of the queue, which must exist. */
void links_copies_pop(struct links_peer *p);
/* Returns the bytes of the queue's first record that may be sent now. If that is 0, the peer is
 * woken later. */
size_t links_copies_allowance(struct links_peer *p);
/* Pays for bytes of the queue's first record. */
void links_copies_charge(struct links_peer *p, size_t bytes);

#endif
