/* See connection_reach.h. */
#include "server/control/jobs/connection_reach.h"

#include <strings.h>

#include "proto/jobs/s3_auth.h"
#include "server/state/access_state.h"

/* Returns true if one directory is the other or contains it. Addresses have no empty, "." or ".."
 * components, and workers follow no links. A network file system may ignore case. */
static bool directories_overlap(const char *a, const char *b)
{
    size_t n = min_u64(strlen(a), strlen(b));
    return strncasecmp(a, b, n) == 0 && (a[n] == b[n] || a[n] == '/' || b[n] == '/');
}

static bool may_use(const struct rights *r, const struct caller *user, const char *account,
                    const char *name)
{
    return rights_on_connection(r, user, "sluice:UseConnection", account, name, NULL) == 0;
}

/* Each of two overlapping connections can replace the other's files, so both authors need the
 * permission. Otherwise a user could claim the parent of a directory that is assigned later. */
static bool may_share_directory(const struct call *call, const Sluice__Connection *other,
                                const char *name)
{
    const struct rights r = call_rights(call);
    const Sluice__Caller *by = other->author;
    struct caller author = call->caller;
    if (!may_use(&r, &call->caller, other->account, other->name)) {
        return false;
    }
    return by == NULL ||
           (strcmp(by->account, author.account) == 0 && strcmp(by->user, author.user) == 0) ||
           (access_by_name(r.access, by->account, by->user, &author) == 0 &&
            may_use(&r, &author, other->account, name));
}

/* Each account has its own parent directory, so only connections of one account can overlap. */
static bool may_name_directory(const struct call *call, const char *account,
                               const Sluice__Connection *next)
{
    const struct access_state *s = call->c->map->jobs;
    bool allowed = true;
    for (unsigned i = access_state_position(s, ACCESS_CONNECTION, account, "");
         allowed && s != NULL && i < s->n && s->objects[i].type == ACCESS_CONNECTION &&
         strcmp(s->objects[i].account, account) == 0;
         i++) {
        int code;
        Sluice__Connection *other = connection_shown(call->c->map, &s->objects[i], NULL, &code);
        if (other != NULL && other->kind == next->kind && strcmp(other->name, next->name) != 0 &&
            directories_overlap(other->address, next->address)) {
            allowed = may_share_directory(call, other, next->name);
        }
        sluice__connection__free_unpacked(other, NULL);
    }
    return allowed;
}

int connection_authorize_reach(const struct call *call, const char *account,
                               const Sluice__Connection *old, const Sluice__Connection *next,
                               char err[ERR_MAX])
{
    bool unchanged = old != NULL && old->kind == next->kind &&
                     strcmp(old->address, next->address) == 0 && strcmp(old->auth, next->auth) == 0;
    if (unchanged || caller_may_all(&call->caller)) {
        return SLUICE_E_OK;
    }
    /* Workers grant their credentials by a connection's name, which any account could choose. */
    if (s3_auth_get(next) == S3_AUTH_WORKER &&
        strcmp(call->caller.account, call->c->settings->account) != 0) {
        return err_code(SLUICE_E_DENIED, err,
                        "only users of the cluster's own account can give a connection the "
                        "workers' credentials: specify an access key instead of --auth worker");
    }
    if (next->kind == SLUICE__CONNECTION__KIND__FILES && !may_name_directory(call, account, next)) {
        return err_code(SLUICE_E_DENIED, err,
                        "directory '%.100s' overlaps that of another connection: choose another "
                        "address, or give each author sluice:UseConnection on the other connection",
                        next->address);
    }
    return SLUICE_E_OK;
}
