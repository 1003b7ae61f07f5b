/* See tenant.h. */
#include "server/access/tenant.h"

_Static_assert((int)CALLER_NAME_SIZE <= (int)TENANT_USER_SIZE, "a share holds a caller's name");

bool caller_is_administrator(const struct rights *r, const struct caller *caller)
{
    const struct access_question q = {.caller = caller,
                                      .action = "iam:AttachUserPolicy",
                                      .resource = "*",
                                      .account = r->account,
                                      .now_ms = r->now_ms};
    return access_allows(r->access, &q, NULL, NULL) == 0;
}
