/* tenant.h: the callers of shared pools (proto/util/fair_pool.h). All keys of a user count as that
 * user, all sessions of a role as that role, and a job as its role or owner. */
#ifndef SLUICE_ACCESS_TENANT_H
#define SLUICE_ACCESS_TENANT_H

#include "proto/util/fair_pool.h"
#include "server/access/rights.h"

/* Returns a tenant that points into the caller. Leaves `administrator` false, because finding out
 * evaluates policies. */
static inline struct tenant tenant_of_caller(const struct caller *caller)
{
    return caller->kind == CALLER_USER
               ? (struct tenant){.account = caller->account, .user = caller->user}
               : (struct tenant){0};
}

/* Holds what an account has without a known creator. No user has this name. */
#define TENANT_OF_ACCOUNT "(account)"

/* `creator` is "" if it is unknown. */
static inline struct tenant tenant_of_creator(const char *account, const char *creator)
{
    return (struct tenant){.account = account,
                           .user = creator[0] != '\0' ? creator : TENANT_OF_ACCOUNT};
}

/* Returns true if the caller may grant permissions in the cluster's own account. */
bool caller_is_administrator(const struct rights *r, const struct caller *caller);
/* Returns the caller as workers receive it, to be freed like an unpacked message. */
Sluice__WorkTenant *tenant_describe(const struct rights *r, const struct caller *caller);

#endif
