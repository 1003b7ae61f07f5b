/* join_request.h: how the controller's leader admits a node that asks to join (formation.h). */
#ifndef SLUICE_JOIN_REQUEST_H
#define SLUICE_JOIN_REQUEST_H

#include "server/control/controller_impl.h"

void join_request_lead(struct call *call);
/* Checks that the cluster can have one more node. `known` says that a removed node had its ID.
 * Returns 0, or an error code with `call->reason`. */
int join_request_check_room(struct call *call, bool known);

#endif
