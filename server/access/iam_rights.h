/* iam_rights.h: authorizes requests about roles and managed policies. Pure; on any lane. */
#ifndef SLUICE_ACCESS_IAM_RIGHTS_H
#define SLUICE_ACCESS_IAM_RIGHTS_H

#include "proto/iam.h"
#include "server/access/rights.h"
#include "sluice.pb-c.h"

/* Returns true if the operation creates a role, a policy or a provider. */
bool iam_creates_resource(const struct iam_operation *op);
bool iam_removes_tags(const struct iam_operation *op);
/* Returns the request's field that names its target. */
const char *iam_request_name(const Sluice__IamRequest *m, const struct iam_operation *op);
/* Finds the resource that a request is about, or just the account for a list. The path is
 * empty unless the request names one. Returns false if the name is malformed. */
bool iam_request_target(const Sluice__IamRequest *m, const struct iam_operation *op,
                        struct iam_name *out);
/* Returns false and fills `err` if the operation takes a policy document, and it is invalid. */
bool iam_request_check_document(const Sluice__IamRequest *m, const struct iam_operation *op,
                                const char *partition, bool auth, char err[ERR_MAX]);
/* Does for an IamRequest what rights_message() does. */
int iam_rights_authorize(const struct rights *r, const struct caller *caller,
                         const Sluice__IamRequest *m, struct rights_asked *asked,
                         char err[ERR_MAX]);
/* Authorizes an action on a policy, with its stored path and tags. `err` may be NULL. */
int iam_rights_on_policy(const struct rights *r, const struct caller *caller, const char *action,
                         const char *account, const char *policy, char err[ERR_MAX]);
/* Returns 0 if the caller may give the role to the job `job_arn` of `service`; otherwise DENIED. */
int iam_rights_pass_role(const struct rights *r, const struct caller *caller, const char *account,
                         const Sluice__RoleInfo *role, const char *service, const char *job_arn,
                         char err[ERR_MAX]);

#endif
