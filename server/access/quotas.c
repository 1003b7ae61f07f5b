/* See quotas.h. */
#include "server/access/quotas.h"

#include "server/access/access_impl.h"
#include "server/state/accounts/quota_state.h"

bool quotas_any(const struct access *a)
{
    return a != NULL && a->has_quotas;
}

struct quota_values quotas_of_user(const struct access *a, const char *account, const char *user)
{
    return quota_state_effective(a != NULL ? a->state : NULL,
                                 (struct quota_subject){QUOTA_OF_USER, account, user});
}

struct quota_values quotas_of_account(const struct access *a, const char *account)
{
    return quota_state_effective(a != NULL ? a->state : NULL,
                                 (struct quota_subject){QUOTA_OF_ACCOUNT, account, ""});
}

enum quota_visibility quotas_visibility(const struct rights *r, const struct caller *caller)
{
    if (caller_may_all(caller)) {
        return QUOTAS_SEE_ALL;
    }
    const struct access_question q = {.caller = caller,
                                      .action = "sluice:DescribeActivity",
                                      .resource = "*",
                                      .account = caller->account,
                                      .now_ms = r->now_ms};
    if (access_allows(r->access, &q, NULL, NULL) != 0) {
        return QUOTAS_SEE_OWN;
    }
    return strcmp(caller->account, r->account) == 0 ? QUOTAS_SEE_ALL : QUOTAS_SEE_ACCOUNT;
}
