/* role.h: roles as callers. The functions are pure and may be called on any lane. */
#ifndef SLUICE_ACCESS_ROLE_H
#define SLUICE_ACCESS_ROLE_H

#include "proto/iam.h"
#include "server/access/access.h"
#include "sluice.pb-c.h"

enum { ROLE_USER_ID_SIZE = 24 + CALLER_SESSION_MAX };

/* Returns the role, which lives as long as `a`, or NULL. `a` may be NULL. */
const Sluice__RoleInfo *role_find(const struct access *a, const char *account, const char *name);
/* Makes `caller` a session of the role, without access key and expiry. It keeps its source. */
void role_become(struct caller *caller, const char *account, const Sluice__RoleInfo *role,
                 const char *session);
/* Returns the name of the role of a caller for which caller_is_role() is true. */
static inline const char *role_name_of(const struct caller *caller)
{
    return caller->user + strlen(CALLER_ROLE_PREFIX);
}
/* Returns true if the role's trust policy lets `service` use it for the resource `source_arn`. */
bool role_trusts_service(const struct access *a, const char *account, const char *name,
                         const char *service, const char *source_arn, uint64_t now_ms);

/* Writes the ARN of a user, or of a role's session. */
void role_format_caller_arn(char out[IAM_ARN_SIZE], const char *partition, const struct caller *c);
/* Writes AWS's form of a role's id, followed by ":SESSION" unless `session` is empty. */
void role_format_id(char out[ROLE_USER_ID_SIZE], uint64_t id, const char *session);
/* Writes the aws:userid of a user, or of a role's session. Returns `out`. */
const char *role_format_caller_id(char out[ROLE_USER_ID_SIZE], const struct caller *c);

#endif
