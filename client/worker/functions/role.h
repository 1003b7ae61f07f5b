/* role.h: gives a function's processes the credentials of its role and the cluster's endpoint.
 *
 * As in Lambda, credentials are environment variables. They cannot change in a running process, so
 * the process is replaced, between calls, before they expire. */
#ifndef SLUICE_FUNCTIONS_ROLE_H
#define SLUICE_FUNCTIONS_ROLE_H

#include "client/worker/functions/environment.h"

/* Adds the variables. A function that has no role or brings credentials of its own gets endpoints
 * unless function-endpoints = role. Sets `expires_ms` to the credentials' expiry, or 0.
 * Returns false with a message in `err` if the process must not start. */
bool function_role_export(const struct function *f, struct process_environment *e,
                          uint64_t *expires_ms, char err[ERR_MAX]);
/* Writes a warning to both logs if the function would call AWS by mistake. */
void function_role_warn(const struct function *f, struct process_log *log);
/* Returns true if credentials with this expiry are revoked, or might not last for another call. */
bool function_role_is_expiring(const struct function *f, uint64_t expires_ms);

#endif
