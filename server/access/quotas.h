/* quotas.h: the quotas that apply to a user and to an account, including defaults. Any lane.
 *
 * A value of 0 is no limit. A lookup takes two binary searches, and its result is valid until
 * access_version() changes. `a` may be NULL. */
#ifndef SLUICE_ACCESS_QUOTAS_H
#define SLUICE_ACCESS_QUOTAS_H

#include "proto/quota_kinds.h"
#include "server/access/rights.h"

/* Returns true if any quota is set. It only reads a flag. */
bool quotas_any(const struct access *a);
/* `user` is a user's name, or "role/NAME". */
struct quota_values quotas_of_user(const struct access *a, const char *account, const char *user);
/* Returns the limits on the sum of the account's users. */
struct quota_values quotas_of_account(const struct access *a, const char *account);

/* Everyone sees their own use and their account's total. sluice:DescribeActivity adds the other
 * users of the account and, in the cluster's own account, all accounts. */
enum quota_visibility { QUOTAS_SEE_OWN, QUOTAS_SEE_ACCOUNT, QUOTAS_SEE_ALL };
enum quota_visibility quotas_visibility(const struct rights *r, const struct caller *caller);

#endif
