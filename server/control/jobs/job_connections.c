/* See job_connections.h. */
#include "server/control/jobs/job_binding.h"
#include "server/control/jobs/job_connections.h"
#include "server/control/jobs/jobs_impl.h"

#include "proto/jobs/destination.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "proto/util/str.h"
#include "server/state/access_state.h"

#define USE "sluice:UseConnection"
#define SHARE "sluice:ShareConnectionSecret"

enum { GRANTED_NAMES_MAX = 2 * JOB_NEEDS_MAX };

static bool grants_use(const Sluice__ConnectionGrants *g, const char *name)
{
    return g != NULL && str_in_list(name, (const char *const *)g->names, g->n_names);
}

/* The grant ends when either connection changes, so that it covers no other server or secret. */
static bool grants_sharing(const Sluice__ConnectionGrants *g, const Sluice__Connection *server,
                           const Sluice__Connection *staging)
{
    return g != NULL && g->server_version != 0 && g->server_version == server->updated_ms &&
           g->staging_version == staging->updated_ms;
}

/* Roles written for AWS have no sluice: actions. A job with a role may therefore use a connection
 * that its owner was allowed to name, or an unnamed one that they granted or may use now. */
static bool is_granted_by_owner(const struct call *call, const Sluice__JobInfo *job,
                                const char *account, const char *name)
{
    const struct rights r = call_rights(call);
    struct caller owner;
    return job_binding_acts(call, job) &&
           (job_refers_to(job, JOB_USES_CONNECTION, name) || grants_use(job->owner->grants, name) ||
            (job_binding_find_owner(call, job, &owner) &&
             rights_on_connection(&r, &owner, USE, account, name, NULL) == SLUICE_E_OK));
}

/* An explicit Deny always applies. An Allow is needed unless the connection was made the default,
 * or the job was stored by a version that did not require one. */
static int authorize_use(const struct call *call, const Sluice__JobInfo *job, const char *account,
                         const char *name, bool is_default, char err[ERR_MAX])
{
    const struct rights r = call_rights(call);
    char reason[ERR_MAX];
    bool needs_allow =
        job->strict_connections && !is_default && !is_granted_by_owner(call, job, account, name);
    int code = needs_allow ? rights_on_connection(&r, &call->caller, USE, account, name, reason)
                           : rights_deny_connection(&r, &call->caller, USE, account, name, reason);
    if (code != SLUICE_E_OK) {
        err_set(err, "%s", reason);
    }
    return code;
}

static bool is_allowed(const struct rights *r, const struct caller *user, const char *action,
                       const Sluice__Connection *c)
{
    return rights_on_connection(r, user, action, c->account, c->name, NULL) == SLUICE_E_OK;
}

static bool has_same_author(const Sluice__Connection *a, const Sluice__Connection *b)
{
    return a->author != NULL && b->author != NULL && a->author->kind == b->author->kind &&
           strcmp(a->author->account, b->author->account) == 0 &&
           strcmp(a->author->user, b->author->user) == 0;
}

static bool author_may_share(const struct rights *r, struct caller user,
                             const Sluice__Connection *server, const Sluice__Connection *staging)
{
    return server->author != NULL && server->author->kind == CALLER_USER &&
           access_by_name(r->access, server->author->account, server->author->user, &user) == 0 &&
           is_allowed(r, &user, SHARE, staging);
}

/* Redshift's COPY statement carries the staging connection's secret key to the Redshift server.
 * The user who chose that server can therefore read the key, and must be entitled to it. */
static int authorize_staging(const struct call *call, const Sluice__Connection *server,
                             const Sluice__Connection *staging, char err[ERR_MAX])
{
    const struct rights r = call_rights(call);
    struct caller user = call->caller;
    bool allowed;
    if (caller_may_all(&user) || has_same_author(server, staging)) {
        allowed = true;
    } else if (server->author != NULL) {
        allowed = author_may_share(&r, user, server, staging);
    } else { /* the author is unknown, so assume the job's owner if that is possible at all */
        allowed = is_allowed(&r, &user, SHARE, staging) ||
                  !(is_allowed(&r, &user, "sluice:CreateConnection", server) ||
                    is_allowed(&r, &user, "sluice:UpdateConnection", server));
    }
    if (!allowed) {
        err_set(err,
                "COPY would send the staging secret to the server of connection %.64s. User "
                "%.64s, who can choose that server, needs " SHARE
                " on connection/%.64s. Or specify an IAM_ROLE in the COPY options",
                server->name, server->author != NULL ? server->author->user : call->caller.user,
                staging->name);
    }
    return allowed ? SLUICE_E_OK : SLUICE_E_DENIED;
}

static int report_missing(const struct job_need *need, char err[ERR_MAX])
{
    const char *noun = connection_noun(need->kind);
    if ((*need->name)[0] == '\0') {
        err_set(err,
                "no connection was specified, and there is no default connection of kind %s: "
                "specify one, or run 'sluice connection create|update NAME --default'",
                noun);
    } else {
        err_set(err, "there is no connection %.*s of kind %s", ACCESS_NAME_MAX, *need->name, noun);
    }
    return SLUICE_E_NOT_FOUND;
}

/* Appends the connection for `need` to `out`. */
static int open_one(const struct call *call, const Sluice__JobInfo *job,
                    const struct job_need *need, const struct job_connections_options *o,
                    struct job_connections *out, char err[ERR_MAX])
{
    const char *name = *need->name;
    bool pending = o->pending != NULL && strcmp(name, o->pending->name) == 0;
    const struct access_object *object =
        pending ? o->pending : connection_find_for_job(call->c->map, o->account, job, need);
    int code = SLUICE_E_OK;
    Sluice__Connection *c =
        object != NULL ? connection_shown(call->c->map, object, o->keyring, &code) : NULL;
    if (c != NULL) {
        out->v[out->n++] = c;
    }
    if (c != NULL && c->kind == need->kind) {
        return authorize_use(call, job, o->account, c->name, c->by_default, err);
    }
    /* Only a user who could use the connection learns that it does not exist. */
    if (code == SLUICE_E_OK && name[0] != '\0') {
        code = authorize_use(call, job, o->account, name, false, err);
    }
    return code != SLUICE_E_OK ? code : report_missing(need, err);
}

int job_connections_open(const struct call *call, Sluice__JobInfo *job,
                         const struct job_connections_options *o, struct job_connections *out,
                         char err[ERR_MAX])
{
    struct job_need needs[JOB_NEEDS_MAX];
    size_t n = job_needs(job, needs);
    int code = SLUICE_E_OK;
    out->n = 0;
    for (size_t i = 0; i < n && code == SLUICE_E_OK; i++) {
        code = open_one(call, job, &needs[i], o, out, err);
    }
    if (code == SLUICE_E_OK && job_get_destination(job) != NULL &&
        delivery_sends_staging_key(job->delivery)) {
        sluice_assert(out->n >= 2); /* the destination, then the staging store */
        bool granted =
            job_binding_acts(call, job) && grants_sharing(job->owner->grants, out->v[0], out->v[1]);
        code = granted ? SLUICE_E_OK : authorize_staging(call, out->v[0], out->v[1], err);
    }
    return code;
}

static Sluice__Connection *read_needed(const struct cluster_map *map, const char *account,
                                       const Sluice__JobInfo *job, const struct job_need *need)
{
    const struct access_object *o = connection_find_for_job(map, account, job, need);
    int code;
    return o != NULL ? connection_shown(map, o, NULL, &code) : NULL;
}

bool job_connections_grant(const struct rights *r, const struct caller *owner, const char *account,
                           Sluice__JobInfo *job)
{
    if (!job_has_role(job) || r->map->level < FEATURE_LEVEL_CONNECTION_GRANTS) {
        return false;
    }
    const Sluice__ConnectionGrants none = SLUICE__CONNECTION_GRANTS__INIT;
    Sluice__ConnectionGrants *stored = job->owner->grants;
    Sluice__ConnectionGrants *g = message_clone(stored != NULL ? &stored->base : &none.base);
    bool stages = job_get_destination(job) != NULL && delivery_sends_staging_key(job->delivery);
    bool changed = false;
    struct job_need needs[JOB_NEEDS_MAX];
    Sluice__Connection *v[JOB_NEEDS_MAX] = {0};
    size_t n = job_needs(job, needs);
    for (size_t i = 0; i < n; i++) {
        bool unnamed = (*needs[i].name)[0] == '\0';
        v[i] = unnamed || stages ? read_needed(r->map, account, job, &needs[i]) : NULL;
        if (unnamed && v[i] != NULL && owner != NULL && g->n_names < GRANTED_NAMES_MAX &&
            !grants_use(g, v[i]->name) && is_allowed(r, owner, USE, v[i])) {
            g->names = xrealloc(g->names, (g->n_names + 1) * sizeof *g->names);
            g->names[g->n_names++] = xstrdup(v[i]->name);
            changed = true;
        }
    }
    if (stages && v[0] != NULL && v[1] != NULL && !grants_sharing(g, v[0], v[1]) &&
        author_may_share(r, owner != NULL ? *owner : (struct caller){.secure = true}, v[0], v[1])) {
        g->server_version = v[0]->updated_ms;
        g->staging_version = v[1]->updated_ms;
        changed = true;
    }
    for (size_t i = 0; i < n; i++) {
        sluice__connection__free_unpacked(v[i], NULL);
    }
    job->owner->grants = changed ? g : stored;
    sluice__connection_grants__free_unpacked(changed ? stored : g, NULL);
    return changed;
}

void job_connections_free(struct job_connections *c)
{
    for (size_t i = 0; i < c->n; i++) {
        explicit_bzero(c->v[i]->secret, strlen(c->v[i]->secret));
        sluice__connection__free_unpacked(c->v[i], NULL);
    }
    c->n = 0;
}

bool job_connections_suit_worker(const struct cluster_map *map, const char *account,
                                 const Sluice__JobInfo *job, uint32_t worker_level)
{
    const struct job_destination *destination = job_get_destination(job);
    if (destination == NULL || worker_level >= JOB_WORKER_LEVEL) {
        return true;
    }
    const struct job_need need = {destination->kind, &job->delivery->connection};
    Sluice__Connection *c = read_needed(map, account, job, &need);
    bool suits = c == NULL || connection_get_feature_level(c) <=
                                  max_u64(worker_level, JOB_WORKER_LEVEL_UNREPORTED);
    sluice__connection__free_unpacked(c, NULL);
    return suits;
}
