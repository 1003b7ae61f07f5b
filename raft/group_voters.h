/* group_voters.h: changes of a group's voters that could leave it without a quorum, and the way out
 * for a group of two that has lost a voter (README.md, "One of two voters is lost"). */
#ifndef SLUICE_GROUP_VOTERS_H
#define SLUICE_GROUP_VOTERS_H

#include "raft/group.h"

/* Returns false if most voters would be disconnected from this node after the change. The group
 * could then neither commit the change nor undo it. */
bool group_change_keeps_quorum(const struct group *g, enum group_change_kind kind,
                               uint64_t raft_id);

/* Returns true if the replica runs, and nothing that it has received makes it a voter. */
bool group_denies_vote(const struct group *g);
/* Returns the other voter if this replica is one of exactly two, has no leader, and has stored all
 * that it received. Otherwise returns 0. */
uint64_t group_find_sole_partner(const struct group *g);
/* Returns true if a configuration that may still be in force has a third voter. */
bool group_may_have_third_voter(const struct group *g, uint64_t partner);
/* Removes the partner from the configuration without its consent, so that this replica leads alone.
 * The caller must have proved that nothing was committed without this replica. Returns 0 or
 * SLUICE_E_NOT_READY. */
int group_continue_alone(struct group *g, uint64_t partner);

#endif
