/* replacement.h: decides whether an empty disk may take a member's place.
 *
 * A replacement cannot be undone: the member's replicas get new generations, and its previous disk
 * is refused from then on. */
#ifndef SLUICE_REPLACEMENT_H
#define SLUICE_REPLACEMENT_H

#include "server/control/controller_impl.h"

/* Checks a join request on the leader. Returns 0, or SLUICE_E_IN_USE and fills `err`. */
int replacement_check(struct controller *c, const Sluice__Form *m, char err[ERR_MAX]);
/* Returns true if a process with an empty disk will replace the node as soon as that is down. */
bool replacement_is_waiting(const struct controller *c, uint32_t node);
/* Adds a note to the cluster's status if a replacement is waiting. */
void replacement_note(struct controller *c);

#endif
