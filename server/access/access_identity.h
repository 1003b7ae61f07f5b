/* access_identity.h: evaluates only the caller's own policies. Pure; on any lane. */
#ifndef SLUICE_ACCESS_IDENTITY_H
#define SLUICE_ACCESS_IDENTITY_H

#include "server/access/access.h"

/* Checks an action that a service performs for the caller, and that therefore passes no private
 * endpoint. Returns DENIED if the caller's policies, boundary or session policy deny it explicitly;
 * otherwise 0. q->account must be set. *lasting is only ever cleared. */
int access_identity_denies(const struct access *a, const struct access_question *q, bool *lasting,
                           char err[ERR_MAX]);
/* Like access_denies(). *lasting, which may be NULL, is only ever cleared. */
int access_any_denies(const struct access *a, const struct access_question *q, bool *lasting,
                      char why[ERR_MAX]);
/* Returns true if one of the caller's statements for Amazon MSK denies kafka-cluster:Connect. */
bool access_denies_msk_connect(const struct access *a, const struct caller *caller,
                               uint64_t now_ms);

#endif
