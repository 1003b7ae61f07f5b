/* leader_change.h: bridges the gap in the reports when a shard's leader changes.
 *
 * A transfer takes milliseconds and an election half a second. But the new leader's first report
 * precedes its followers' responses, and the next one follows a second later. For that long, the
 * previous leader's knowledge still counts. This serves only monitoring, and never repairs. */
#ifndef SLUICE_CONTROL_LEADER_CHANGE_H
#define SLUICE_CONTROL_LEADER_CHANGE_H

#include "server/control/controller_impl.h"

/* Remembers which voters are current. Call it before a report replaces the group's leader. */
void leader_change_begin(const struct controller *c, struct actual_group *a);
/* Adds the replicas that the report makes voters, since only one that has caught up becomes one.
 * Call it before the report replaces `peers`. */
void leader_change_note_promotions(const struct controller *c, struct actual_group *a,
                                   const Sluice__ReplicaReport *report);
/* Returns true if the group has just lost its leader. `a` may be NULL, as in the next two. */
bool leader_change_is_pending(const struct controller *c, const struct actual_group *a);
/* Returns true if the group has no leader, and the controller's is too new to know since when. */
bool leader_change_is_possible(const struct controller *c, const struct actual_group *a);
/* Returns true if the leader has just changed, and the node's replica was current before. */
bool leader_change_vouches(const struct controller *c, const struct actual_group *a, uint32_t node);
/* Returns false if the leader reports the peer as out of sync, or if that was so just before the
 * leader changed. */
bool leader_change_is_in_sync(const struct controller *c, const struct actual_group *a,
                              const struct group_peer *p);

#endif
