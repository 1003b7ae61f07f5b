/* controller_rights.c: whose control request it is, and may he? Decided on the node that has the client, and once more on the controller's leader by what it knows, which is the newest.
 *
 * Who passes a request on tells the caller with it, so that it is never judged by the rights of a node. */
#include "proto/unpack.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "server/access/acting.h"
#include "server/control/controller_impl.h"
#include "server/access/delegation.h"
#include "server/access/front_actions.h"
#include "server/lane/lane.h"

#include <stdio.h>
#include <string.h>


static void audit_denial(const struct call *call, const char *why)
{
    lane_audit(call->c->o.node->lanes[0], &(struct audit_event){.action = call->asked.action, .resource = call->asked.resource, .caller = &call->caller, .outcome = AUDIT_DENIED, .reason = why});
}

static struct rights rights_now(const struct controller *c)
{
    return (struct rights){.access = c->o.access(c->o.arg), .map = c->map, .region = c->settings->region, .account = c->settings->account, .now_ms = env_wall_ms(c->o.env)};
}

struct rights call_rights(const struct call *call) { return rights_now(call->c); }

/* Returns true if the request creates an application, and the front's action permits that. */
static bool front_may_create(const struct call *call, const struct rights *r)
{
    if (!call->told || call->kind != FRAME_STREAM_CREATE) {
        return false;
    }
    Sluice__StreamCreate *m =
        sluice__stream_create__unpack(unpack_memory(), call->len, call->message);
    const struct front_request q = {.caller = &call->caller,
                                    .action = call->asked.action,
                                    .resource = call->asked.resource,
                                    .use = FRONT_USE_CREATE,
                                    .account = m->account,
                                    .stream = m->name};
    /* The Kafka front has authorized the group or id. Its stream is empty and reveals nothing. */
    bool allowed = internal_stream_is_of(m->name, INTERNAL_OF_KAFKA_GROUPS)
                       ? call->caller.kind == CALLER_USER &&
                             strcmp(call->caller.account, m->account) == 0
                       : front_action_allows(r, &q);
    sluice__stream_create__free_unpacked(m, NULL);
    return allowed;
}

/* By the message, whatever an endpoint calls it: a change may need more than one right. */
static int judge(struct call *call, char why[ERR_MAX])
{
    struct rights_asked found = {0};
    const struct rights r = rights_now(call->c);
    int code = rights_message(&r, &call->caller, call->kind, call->message, call->len, &found, why);
    if (code == SLUICE_E_DENIED && front_may_create(call, &r)) {
        code = SLUICE_E_OK;
        why[0] = '\0';
        /* An older leader would refuse it. */
        call->level = (unsigned)max_u64(call->level, FEATURE_LEVEL_DELEGATION);
    }
    if (code == SLUICE_E_OK && !acting_is_valid(&r, &call->caller, why)) {
        code = SLUICE_E_DENIED;
    } else if (code == SLUICE_E_OK && !access_still(r.access, &call->caller)) { /* the node that let him in may be behind */
        code = SLUICE_E_DENIED;
        err_set(why, "the access key was deleted or disabled");
    }
    if (call->told) {
        memcpy(call->asked.detail, found.detail, sizeof found.detail);
    } else {
        call->asked = found;
    }
    return code;
}

bool call_rights_change(const struct call *call)
{
    const struct access *a = call->c->o.access(call->c->o.arg);
    const struct cluster_map *map = controller_fresh_map(call->c);
    return !caller_may_all(&call->caller) && a != NULL && access_version(a) != (map->access != NULL ? map->access->version : 0);
}

int call_still_allowed(struct call *call, char why[ERR_MAX])
{
    why[0] = '\0';
    return caller_may_all(&call->caller) ? SLUICE_E_OK : judge(call, why);
}

int call_allowed(struct call *call, const struct control_as *as, char why[ERR_MAX])
{
    struct rights_asked *asked = &call->asked;
    why[0] = '\0';
    if (caller_may_all(&call->caller) && call->read && !call->told) {
        return SLUICE_E_OK; /* and nobody wants to know what it is called */
    }
    bool fits = true;
    if (call->told) {
        fits = snprintf(asked->action, sizeof asked->action, "%s", as->action) < (int)sizeof asked->action &&
            snprintf(asked->resource, sizeof asked->resource, "%s", as->resource != NULL && as->resource[0] != '\0' ? as->resource : "*") < (int)sizeof asked->resource;
    }
    int code = fits ? judge(call, why) : SLUICE_E_INVALID;
    if (code == SLUICE_E_DENIED && call->read && !call->was_forwarded) {
        audit_denial(call, why); /* what changes something is audited with its answer, whatever that is */
    }
    return code;
}

/* ---- answers ---- */

struct map_resource call_may_read(const struct call *call, const struct map_stream *s, const struct map_consumer *x)
{
    const struct rights r = rights_now(call->c);
    struct map_resource all = x != NULL ? x->resource : s->resource;
    bool tags = rights_on_stream(&r, &call->caller, "kinesis:ListTagsForResource", s, x) || (x == NULL && rights_on_stream(&r, &call->caller, "kinesis:ListTagsForStream", s, x));
    all.n_tags = tags ? all.n_tags : 0;
    all.policy = all.policy != NULL && rights_on_stream(&r, &call->caller, "kinesis:GetResourcePolicy", s, x) ? all.policy : NULL;
    return all;
}

bool call_may_describe_job(const struct call *call, const char *account, int kind, const char *name)
{
    const struct rights r = rights_now(call->c);
    return rights_may_describe_job(&r, &call->caller, account, kind, name);
}

int call_may_on_job(const struct call *call, const char *action, const char *account, int kind,
                    const char *name, char why[ERR_MAX])
{
    const struct rights r = rights_now(call->c);
    return rights_on_job(&r, &call->caller, action, account, kind, name, why);
}

bool call_may_describe_key(const struct call *call, const struct cluster_key *k)
{
    const struct rights r = rights_now(call->c);
    return rights_on_key(&r, &call->caller, "kms:DescribeKey", k);
}

struct map_resource call_may_read_key(const struct call *call, const struct cluster_key *k)
{
    const struct rights r = rights_now(call->c);
    struct map_resource all = k->resource;
    all.n_tags = all.n_tags > 0 && rights_on_key(&r, &call->caller, "kms:ListResourceTags", k) ? all.n_tags : 0;
    all.policy = all.policy != NULL && rights_on_key(&r, &call->caller, "kms:GetKeyPolicy", k) ? all.policy : NULL;
    return all;
}

/* ---- on the way to the leader ---- */

void call_tell_caller(const struct call *call, Sluice__Forward *m, struct caller_message *who)
{
    m->caller = caller_to_message(&call->caller, who);
    session_policy_attach(call->c->o.access(call->c->o.arg), m->caller, who->policy);
    if (call->told) { /* else the leader finds out by the message, too */
        m->action = (char *)(uintptr_t)call->asked.action;
        m->resource = (char *)(uintptr_t)call->asked.resource;
    }
}
