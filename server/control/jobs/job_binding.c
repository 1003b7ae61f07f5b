/* See job_binding.h. */
#include "server/control/jobs/job_binding.h"

#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/releases.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"
#include "server/access/iam_rights.h"
#include "server/access/job_tags.h"
#include "server/access/person.h"
#include "server/control/jobs/job_recipients.h"
#include "server/keys/keys.h"

enum { FUNCTION_SESSION_MS = 6 * 3600000 };

#define STRING(s) ((char *)(uintptr_t)(s))

struct binding_context {
    struct rights rights;
    const struct caller *caller;
    const char *account;
    struct job_principal principal;
    char *err; /* ERR_MAX */
};

static void binding_context_init(struct binding_context *x, const struct call *call,
                                 const char *account, const Sluice__JobInfo *job, char err[ERR_MAX])
{
    *x = (struct binding_context){
        .rights = call_rights(call), .caller = &call->caller, .account = account};
    x->err = err;
    job_principal_init(&x->principal, x->rights.region, account, job, job->name);
}

static int authorize_passing(const struct binding_context *x, const Sluice__RoleInfo *role)
{
    return iam_rights_pass_role(&x->rights, x->caller, x->account, role, x->principal.service,
                                x->principal.arn, x->err);
}

static bool is_plain_name(const char *role)
{
    return role[0] != '\0' && strncmp(role, "arn:", strlen("arn:")) != 0 &&
           strcmp(role, IAM_NO_ROLE) != 0;
}

bool job_binding_requires_role(const Sluice__JobInfo *job)
{
    return is_plain_name(job->role);
}

/* Binds the role that *named refers to, and replaces *named by its ARN. An ARN of no role in the
 * job's account stays unbound; see check_roles_are_bound(). */
static int bind_role(const struct binding_context *x, char **named, char arn[IAM_ARN_SIZE],
                     uint64_t *id)
{
    struct iam_name name;
    bool local = iam_name_parse(IAM_ON_ROLE, *named, &name) &&
                 (name.account[0] == '\0' || strcmp(name.account, x->account) == 0);
    const Sluice__RoleInfo *role =
        local ? role_find(x->rights.access, x->account, name.name) : NULL;
    if (role == NULL) {
        return !is_plain_name(*named)
                   ? SLUICE_E_OK
                   : err_code(SLUICE_E_NOT_FOUND, x->err, "there is no role %.64s", *named);
    }
    int code = authorize_passing(x, role);
    if (code != SLUICE_E_OK) {
        return code;
    }
    if (!caller_may_all(x->caller) &&
        !job_role_check_trust(&x->rights, x->account, role, &x->principal, x->err)) {
        return SLUICE_E_INVALID;
    }
    iam_arn_format(arn, IAM_ON_ROLE, aws_partition(x->rights.region), x->account, role->path,
                   role->name);
    *named = arn;
    *id = role->id;
    return SLUICE_E_OK;
}

/* AWS requires no iam:PassRole for a mapping. Here its dead letters could reveal what the role can
 * read, so the new mapping of a caller without that permission has the caller's permissions. */
static int bind_mapping(const struct binding_context *x, const Sluice__JobInfo *before,
                        Sluice__JobInfo *next, struct job_binding *b)
{
    Sluice__JobInfo *function = job_role_read_function(x->rights.map, x->account, next);
    const Sluice__RoleInfo *role =
        function != NULL ? job_role_find(x->rights.access, x->account, function) : NULL;
    snprintf(b->role, sizeof b->role, "%s", function != NULL ? function->role : "");
    sluice__job_info__free_unpacked(function, NULL);
    next->role = b->role;
    next->output_role = b->output_role;
    int code = role != NULL ? authorize_passing(x, role) : SLUICE_E_OK;
    b->owner.bound_role = role != NULL && code == SLUICE_E_OK ? role->id : 0;
    return before != NULL && job_has_role(before) ? code : SLUICE_E_OK;
}

static int bind_named_roles(const struct binding_context *x, const Sluice__JobInfo *requested,
                            Sluice__JobInfo *next, struct job_binding *b)
{
    if (strcmp(requested->role, IAM_NO_ROLE) == 0) {
        next->role = next->output_role = STRING("");
    } else if (requested->role[0] != '\0') {
        next->role = requested->role;
        next->output_role = requested->output_role;
    } else if (next->role[0] == '\0' && requested->output_role[0] != '\0') {
        next->role = next->output_role = requested->output_role; /* the job's only role */
    }
    if (strcmp(next->output_role, next->role) == 0 || strcmp(next->output_role, IAM_NO_ROLE) == 0) {
        next->output_role = STRING("");
    }
    int code = bind_role(x, &next->role, b->role, &b->owner.bound_role);
    return code == SLUICE_E_OK && b->owner.bound_role != 0
               ? bind_role(x, &next->output_role, b->output_role, &b->owner.bound_output_role)
               : code;
}

/* A role is meant to restrict its job, so a misspelled one must not select the owner. Without
 * authentication nothing is restricted, and templates may name any role. */
static int check_roles_are_bound(const struct binding_context *x, const Sluice__JobInfo *before,
                                 const Sluice__JobInfo *next)
{
    const struct cluster_map *map = x->rights.map;
    const char *role = job_role_find_unbound(map, x->account, next);
    const char *kept = before != NULL && map->level < FEATURE_LEVEL_SAFE_DEFAULTS
                           ? job_role_find_unbound(map, x->account, before)
                           : NULL;
    if (role == NULL || caller_may_all(x->caller) || (kept != NULL && strcmp(kept, role) == 0)) {
        return SLUICE_E_OK;
    }
    if (role != next->role && !job_has_role(next)) {
        return err_code(SLUICE_E_INVALID, x->err,
                        "the job names the role %.110s, but would read its source without one: "
                        "give it an existing role",
                        role);
    }
    return err_code(SLUICE_E_INVALID, x->err,
                    "there is no role %.110s in this account: %s, or create it with 'sluice role "
                    "create'",
                    role,
                    next->mapping != NULL ? "give the function an existing role"
                                          : "specify an existing role");
}

/* A job without a role has its owner's permissions forever, but a session expires and may be
 * restricted. A session therefore passes its own role to such a job. */
static int check_session_as_owner(const struct binding_context *x)
{
    const Sluice__RoleInfo *own =
        role_find(x->rights.access, x->caller->account, role_name_of(x->caller));
    if (own == NULL || x->caller->session.policy_id != 0) {
        return err_code(SLUICE_E_DENIED, x->err,
                        "a session with a session policy must give the job an existing role");
    }
    int code = authorize_passing(x, own);
    if (code != SLUICE_E_OK) {
        err_append(x->err, ". The job has no role of its own, so it would keep the session's role");
    }
    return code;
}

static void set_owner(struct job_binding *b, const struct caller *by)
{
    *b = (struct job_binding){.owner = SLUICE__CALLER__INIT, .session = SLUICE__ROLE_SESSION__INIT};
    b->owner.kind = (uint32_t)by->kind;
    b->owner.account = STRING(by->account);
    b->owner.user = STRING(by->user);
    if (caller_is_role(by)) {
        b->session.role_id = by->session.role_id;
        b->session.name = STRING(by->session.name);
        b->owner.session = &b->session;
    }
}

static void set_people(struct job_binding *b, const struct caller *by,
                       const Sluice__JobInfo *before, const Sluice__JobInfo *next)
{
    if (caller_has_person(by)) {
        sluice__person__init(&b->person);
        b->person.account = STRING(by->person.account);
        b->person.name = STRING(by->person.name);
        b->owner.person = &b->person;
    }
    if (before != NULL && job_has_owner(before)) {
        const Sluice__Person updater = job_get_updater(next);
        b->creator = job_get_creator(before);
        b->owner.creator = message_equals(&b->creator.base, &updater.base) ? NULL : &b->creator;
    }
}

int job_binding_apply(const struct call *call, const Sluice__JobChange *m,
                      const Sluice__JobInfo *before, Sluice__JobInfo *next,
                      struct job_binding *storage, char err[ERR_MAX])
{
    set_owner(storage, &call->caller);
    next->owner = &storage->owner;
    if (call->c->map->level >= FEATURE_LEVEL_PEOPLE) {
        set_people(storage, &call->caller, before, next);
    }
    if (next->kind == SLUICE__JOB_KIND__LAYER) { /* it never acts */
        return SLUICE_E_OK;
    }
    struct binding_context x;
    binding_context_init(&x, call, m->account, next, err);
    const struct access_state *state = call->c->map->access;
    if (x.rights.access != NULL && state != NULL &&
        access_version(x.rights.access) != state->version) {
        return SLUICE_E_NOT_READY; /* a role that was just created must not seem to be missing */
    }
    int code = next->mapping != NULL ? bind_mapping(&x, before, next, storage)
                                     : bind_named_roles(&x, m->job, next, storage);
    if (code == SLUICE_E_OK && !job_has_role(next) && before != NULL && next->mapping == NULL) {
        code = job_binding_check_role(call, before, err); /* the update removes the role */
    }
    if (code == SLUICE_E_OK && before != NULL && before->query != NULL &&
        (!job_has_role(before) || job_binding_check_role(call, before, err) != SLUICE_E_OK)) {
        /* The caller takes over the rows that the query has read from its previous inputs. */
        code = job_recipients_check_sources(call, m->account, before, err);
    }
    if (code == SLUICE_E_OK && !job_has_role(next) && caller_is_role(x.caller)) {
        code = check_session_as_owner(&x);
    }
    return code == SLUICE_E_OK ? check_roles_are_bound(&x, before, next) : code;
}

int job_binding_check_role(const struct call *call, const Sluice__JobInfo *job, char err[ERR_MAX])
{
    struct binding_context x;
    binding_context_init(&x, call, job->account, job, err);
    const Sluice__RoleInfo *role = job_role_find(x.rights.access, job->account, job);
    return role != NULL ? authorize_passing(&x, role) : SLUICE_E_OK;
}

bool job_binding_find_owner(const struct call *call, const Sluice__JobInfo *job,
                            struct caller *owner)
{
    *owner = call->caller;
    owner->job[0] = '\0';
    return job_role_resolve_owner(call_rights(call).access, job, owner);
}

/* AWS's templates for Firehose allow NAME:$LATEST or NAME:* for an unqualified function. */
static bool may_call_latest(const struct call *call, const char *account,
                            const Sluice__JobInfo *job, const char *action)
{
    const struct rights r = call_rights(call);
    char name[JOB_NAME_MAX + 1], arn[IAM_ARN_SIZE], unused[ERR_MAX];
    struct caller role = call->caller;
    if (release_split_name(job_function(job), name)[0] != '\0' ||
        !job_role_select(&r, action, &role, unused)) {
        return false;
    }
    struct strbuf b = strbuf_fixed(arn, sizeof arn);
    strbuf_printf(&b, "arn:%s:lambda:%s:%s:function:%s", aws_partition(r.region), r.region, account,
                  name);
    const struct access_question q = {
        .caller = &role, .action = action, .resource = arn, .account = account, .now_ms = r.now_ms};
    bool denied = access_denies(r.access, &q, unused) != 0;
    strbuf_puts(&b, ":" RELEASE_LATEST);
    return !denied && job_tags_allows(r.access, r.map, &q, NULL, unused) == 0;
}

int job_binding_authorize_call(const struct call *call, const char *account,
                               const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const char *action = function_descriptor.permissions[JOB_OP_INVOKE].action;
    const int kind = SLUICE__JOB_KIND__FUNCTION;
    int code = call_may_on_job(call, action, account, kind, job_function(job), err);
    if (code == SLUICE_E_OK || !job_binding_acts(call, job)) {
        return code;
    }
    /* An execution role needs no permission to call its own function. */
    if (job->mapping != NULL || may_call_latest(call, account, job, action)) {
        return SLUICE_E_OK;
    }
    /* Terraform removes a role's policies while the deleted delivery writes its last records. */
    const struct rights r = call_rights(call);
    struct caller owner;
    bool drains = job->draining && job_binding_find_owner(call, job, &owner) &&
                  rights_on_job(&r, &owner, action, account, kind, job_function(job), NULL) == 0;
    return drains ? SLUICE_E_OK : code;
}

static bool role_exists(const struct cluster_map *map, const char *account, const char *path,
                        uint64_t id)
{
    const char *slash = strrchr(path, '/');
    const struct access_object *o =
        slash != NULL ? access_state_find(map->access, ACCESS_ROLE, account, slash + 1) : NULL;
    Sluice__RoleInfo *role =
        o != NULL ? sluice__role_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    bool exists = role != NULL && role->id == id;
    sluice__role_info__free_unpacked(role, NULL);
    return exists;
}

char *job_binding_get_error(const struct cluster_map *map, const Sluice__JobInfo *job)
{
    bool follows = job->mapping != NULL && job_has_role(job);
    Sluice__JobInfo *function = follows ? job_role_read_function(map, job->account, job) : NULL;
    const Sluice__JobInfo *holder = function != NULL ? function : job;
    const Sluice__RoleSession *session = job->owner->session;
    const char *role = job_has_role(holder) ? holder->role : job->owner->user;
    uint64_t id = job_has_role(holder) ? holder->owner->bound_role
                  : session != NULL    ? session->role_id
                                       : 0;
    struct strbuf message = {0};
    if (id != 0 && !role_exists(map, job->account, role, id)) {
        strbuf_printf(&message, "its role, %s, was deleted. Update %s with an existing role", role,
                      function != NULL ? "its function" : "it");
    } else if (function != NULL && !job_has_role(function) &&
               !job_role_may_fall_back(job, function)) {
        strbuf_puts(&message, "its function has no role any more. Give the function a role, or "
                              "update the mapping to run it with your own permissions");
    }
    sluice__job_info__free_unpacked(function, NULL);
    return message.data;
}

/* ---- what a function gets ---- */

/* Returns the URL of a node's AWS endpoint, which the caller frees. Returns NULL if it has none. */
static char *format_endpoint(const struct map_node *node, bool tls)
{
    const char *port = strrchr(node->kinesis, ':');
    if (port == NULL || node->state == NODE_REMOVED) {
        return NULL;
    }
    struct strbuf url = {0};
    strbuf_puts(&url, tls ? "https://" : "http://");
    if (strspn(node->kinesis, "0.:[]") >= (size_t)(port - node->kinesis)) { /* any address */
        strbuf_printf(&url, strchr(node->host, ':') != NULL ? "[%s]%s" : "%s%s", node->host, port);
    } else {
        strbuf_puts(&url, node->kinesis);
    }
    return strbuf_detach(&url);
}

/* Returns the expiry of the newest credentials of a function that a policy has revoked, or 0. */
static uint64_t find_revoked_expiry(const struct rights *r, struct caller function)
{
    uint64_t revoked_ms = 0, valid_ms = r->now_ms;
    uint64_t *issued_ms = &function.session.issued_ms;
    function.secure = true; /* so that a Deny of plain connections does not hide the revocation */
    *issued_ms -= min_u64(*issued_ms, FUNCTION_SESSION_MS);
    do {
        if (session_is_outdated(r->access, &function, r->now_ms)) {
            revoked_ms = *issued_ms;
        } else {
            valid_ms = *issued_ms;
        }
        *issued_ms = (revoked_ms + valid_ms) / 2;
    } while (revoked_ms != 0 && *issued_ms > revoked_ms);
    return revoked_ms != 0 ? revoked_ms + FUNCTION_SESSION_MS : 0;
}

int function_access_open(const struct call *call, const Sluice__JobInfo *job,
                         struct function_access *out)
{
    const struct controller *c = call->c;
    const struct rights r = call_rights(call);
    Sluice__FunctionAccess *m = &out->message;
    bool tls = settings_tls(c->settings) || c->settings->kinesis_tls_cert[0] != '\0';
    sluice__function_access__init(m);
    m->endpoints = xcalloc(c->map->n_nodes + 1, sizeof *m->endpoints);
    for (unsigned i = 0; i < c->map->n_nodes; i++) {
        m->endpoints[m->n_endpoints] = format_endpoint(&c->map->nodes[i], tls);
        m->n_endpoints += m->endpoints[m->n_endpoints] != NULL;
    }
    const Sluice__RoleInfo *role = job_role_find(r.access, job->account, job);
    if (role == NULL) {
        return SLUICE_E_OK;
    }
    struct caller caller = {0};
    role_become(&caller, job->account, role, job->name);
    caller.session.issued_ms = r.now_ms;
    caller.session.expires_ms = r.now_ms + FUNCTION_SESSION_MS;
    memcpy(caller.person.account, caller.account, sizeof caller.account);
    snprintf(caller.person.name, sizeof caller.person.name, "function:%s", job->name);
    m->revoked_expiry_ms = find_revoked_expiry(&r, caller);
    m->credentials = &out->credentials.message;
    return session_token_issue(keys_keyring(c->o.keys), c->o.env, aws_partition(r.region), &caller,
                               NULL, access_version(r.access), &out->credentials);
}

void function_access_close(struct function_access *a)
{
    str_free_list(a->message.endpoints, a->message.n_endpoints);
    explicit_bzero(a, sizeof *a);
}
