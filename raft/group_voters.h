/* group_voters.h: changes of a group's voters that could leave it without a quorum, and the way out
 * for a group of two that has lost a voter (README.md, "One of two voters is lost"). */
#ifndef SLUICE_GROUP_VOTERS_H
#define SLUICE_GROUP_VOTERS_H

#include "raft/group.h"

struct group_voter_change {
    enum group_change_kind kind;
    uint64_t raft_id;
    uint64_t stall_ms; /* after which a node reports that it is stalled */
    void (*done)(void *arg, int status);
    void *arg;
};
/* Like group_change(), but gives or takes a vote only after the resulting voters have stored a new
 * entry (README.md, "Changes of voters"). Otherwise `done` receives SLUICE_E_NOT_READY. */
int group_change_checked(struct group *g, const struct group_voter_change *change);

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
