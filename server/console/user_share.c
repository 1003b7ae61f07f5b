/* user_share.c: counts each user's sessions and calls, so that one user cannot take all of either.
 * A share exists while its user has a session or a call, which limits the length of the list. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/console/console_impl.h"

struct user_share *user_share_get(struct console *c, const struct caller *caller)
{
    struct user_share *share;
    LIST_FOREACH(share, &c->shares, others)
    {
        if (strcmp(share->user, caller->user) == 0 &&
            strcmp(share->account, caller->account) == 0) {
            return share;
        }
    }
    share = xcalloc(1, sizeof *share);
    memcpy(share->account, caller->account, sizeof share->account);
    memcpy(share->user, caller->user, sizeof share->user);
    LIST_INSERT_HEAD(&c->shares, share, others);
    return share;
}

void user_share_free_if_unused(struct user_share *share)
{
    if (share->n_sessions == 0 && share->n_calls == 0) {
        LIST_REMOVE(share, others);
        free(share);
    }
}

bool user_share_admit_call(struct console_call *k)
{
    if (k->caller.kind != CALLER_USER) {
        return true;
    }
    k->share = user_share_get(k->console, &k->caller);
    k->share->n_calls++;
    return k->console->n_calls + k->share->n_calls <= CONSOLE_CALLS_MAX;
}
