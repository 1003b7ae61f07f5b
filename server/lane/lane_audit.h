/* lane_audit.h: successful sign-ins in the audit log. Record failed ones with lane_audit() and
 * AUDIT_UNAUTHENTICATED. `method` describes the credentials, such as "console, access key", and
 * must not contain a secret. Both functions ignore callers that are not users or roles. */
#ifndef SLUICE_LANE_AUDIT_H
#define SLUICE_LANE_AUDIT_H

#include "server/lane/lane.h"

/* Records the start of a session as sluice:SignIn. */
void lane_audit_sign_in(struct lane *l, const struct caller *caller, const char *method);
/* Records an authenticated connection or request as sluice:Connect, once per hour for the same
 * user, access key, session, address and method. */
void lane_audit_connect(struct lane *l, const struct caller *caller, const char *method);

#endif
