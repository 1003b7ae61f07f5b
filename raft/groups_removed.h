/* The groups that were removed from a lane, whose records the journal may drop. */
#ifndef SLUICE_GROUPS_REMOVED_H
#define SLUICE_GROUPS_REMOVED_H

#include "raft/group.h"

bool groups_is_removed(const struct groups *gs, uint64_t group);
/* Forgets the removed groups for which is_deleted() returns true, as soon as the journal can. The
 * caller must never open them again, not even after a restart. */
void groups_forget_removed(struct groups *gs, bool (*is_deleted)(void *arg, uint64_t group),
                           void *arg);

#endif
