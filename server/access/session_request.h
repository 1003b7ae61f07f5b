/* session_request.h: the parameters that AssumeRole and AssumeRoleWithWebIdentity share. Pure. */
#ifndef SLUICE_ACCESS_SESSION_REQUEST_H
#define SLUICE_ACCESS_SESSION_REQUEST_H

#include "server/access/iam_rights.h"

/* Checks the session's name, duration and sizes. Returns false and fills `err` on failure. */
bool session_request_check(const Sluice__IamRequest *m, char err[ERR_MAX]);

struct requested_policy {
    Sluice__SessionPolicy *message; /* NULL if the request has no policy; otherwise `storage` */
    Sluice__SessionPolicy storage;
    char *list[IAM_SESSION_POLICY_ARNS_MAX], arns[IAM_SESSION_POLICY_ARNS_MAX][IAM_ARN_SIZE];
};
/* Builds the session policy of a checked request for a role of `account`. Returns false and fills
 * `err` if a managed policy does not exist. */
bool session_request_resolve(const struct access_state *s, const char *partition,
                             const char *account, const Sluice__IamRequest *m,
                             struct requested_policy *out, char err[ERR_MAX]);

#endif
