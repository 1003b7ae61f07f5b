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

Sluice__WorkTenant *tenant_describe(const struct rights *r, const struct caller *caller)
{
    Sluice__WorkTenant *m = xmalloc(sizeof *m);
    sluice__work_tenant__init(m);
    if (caller->kind == CALLER_USER) {
        m->account = xstrdup(caller->account);
        m->user = xstrdup(caller->user);
        m->administrator = caller_is_administrator(r, caller);
    }
    return m;
}
