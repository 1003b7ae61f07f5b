/* call_reserve.c: recognizes the requests that can revoke access, which may use the reserve
 * (server/state/accounts/reserve.h). A policy can restrict access if it has a Deny or replaces
 * another. */
#include <stdlib.h>

#include "proto/kafka_acl.h"
#include "proto/unpack.h"
#include "server/access/iam_rights.h"
#include "server/access/managed_policy.h"
#include "server/access/role.h"
#include "server/access/tenant.h"
#include "server/control/iam/iam.h"
#include "server/keys/environment.h"
#include "server/policy/policy.h"

static enum reserve_tier classify_document(const char *document, enum policy_use use, bool replaces)
{
    char err[ERR_MAX];
    struct policy *p =
        document[0] != '\0' ? policy_parse(document, strlen(document), use, err) : NULL;
    bool restricts = p != NULL && (replaces || policy_has_deny(p));
    policy_free(p);
    return restricts ? RESERVE_POLICY : RESERVE_NONE;
}

static enum reserve_tier classify_attachment(const struct rights *r, const char *account,
                                             const char *policy)
{
    struct iam_name name;
    const struct access_object *o =
        iam_name_parse(IAM_ON_POLICY, policy, &name)
            ? access_state_find(r->map->access, ACCESS_POLICY, account, name.name)
            : NULL;
    if (o == NULL) {
        return RESERVE_NONE;
    }
    char *document = managed_policy_copy_document(o->body, o->n);
    enum reserve_tier tier = classify_document(document, POLICY_OF_IDENTITY, false);
    free(document);
    return tier;
}

static enum reserve_tier classify_access(const struct rights *r, const void *message)
{
    const Sluice__AccessChange *m = message;
    const struct access_state *s = r->map->access;
    switch (m->kind) {
    case SLUICE__ACCESS_CHANGE__KIND__USER_DISABLE: /* new subjects must not fill the last tier */
        return access_state_find(s, people_get_type(m->user), m->account, m->user) != NULL
                   ? RESERVE_ALL
                   : RESERVE_POLICY;
    case SLUICE__ACCESS_CHANGE__KIND__USER_DELETE:
    case SLUICE__ACCESS_CHANGE__KIND__KEY_DELETE:
    case SLUICE__ACCESS_CHANGE__KIND__KEY_DISABLE:
    case SLUICE__ACCESS_CHANGE__KIND__PASSWORD_DELETE:
    case SLUICE__ACCESS_CHANGE__KIND__DETACH:
    case SLUICE__ACCESS_CHANGE__KIND__ACLS_REMOVE:
    case SLUICE__ACCESS_CHANGE__KIND__ACLS_CLEAR:
        return RESERVE_ALL;
    case SLUICE__ACCESS_CHANGE__KIND__ACLS_ADD:
        for (size_t i = 0; i < m->n_acls; i++) {
            if (m->acls[i]->permission != ACL_DENY) {
                return RESERVE_NONE;
            }
        }
        return RESERVE_POLICY;
    case SLUICE__ACCESS_CHANGE__KIND__POLICY_SET:
        return classify_document(m->document, POLICY_OF_IDENTITY,
                                 access_state_find(s, ACCESS_POLICY, m->account, m->policy) !=
                                     NULL);
    case SLUICE__ACCESS_CHANGE__KIND__ATTACH: /* an endpoint without a policy allows everything */
        return m->endpoint[0] != '\0' &&
                       access_state_find(s, ACCESS_ENDPOINT, m->account, m->endpoint) == NULL
                   ? RESERVE_POLICY
                   : classify_attachment(r, m->account, m->policy);
    default:
        return RESERVE_NONE;
    }
}

static enum reserve_tier classify_iam(const struct rights *r, const void *message)
{
    const Sluice__IamRequest *m = message;
    const struct iam_operation *op = iam_operation_find(m->operation);
    struct iam_name target;
    if (op == NULL || !iam_request_target(m, op, &target)) {
        return RESERVE_NONE;
    }
    const Sluice__RoleInfo *role = role_find(r->access, target.account, target.name);
    size_t n = role != NULL ? role->n_inline_policies : 0;
    switch (op->id) {
    case IAM_DeleteRole:
    case IAM_DeleteRolePolicy:
    case IAM_DetachRolePolicy:
    case IAM_DeletePolicyVersion:
    case IAM_DeleteOpenIDConnectProvider:
    case IAM_RemoveClientIDFromOpenIDConnectProvider:
        return RESERVE_ALL;
    case IAM_UpdateAssumeRolePolicy:
    case IAM_UpdateOpenIDConnectProvider:
    case IAM_PutRolePermissionsBoundary:
    case IAM_CreatePolicyVersion:
    case IAM_SetDefaultPolicyVersion:
        return RESERVE_POLICY;
    case IAM_CreatePolicy:
        return classify_document(m->document, POLICY_OF_IDENTITY, false);
    case IAM_PutRolePolicy:
        return classify_document(m->document, POLICY_OF_IDENTITY,
                                 n > 0 && iam_find_pair(role->inline_policies, n, m->policy) < n);
    case IAM_AttachRolePolicy:
        return classify_attachment(r, target.account, m->policy);
    default:
        return RESERVE_NONE;
    }
}

static enum reserve_tier classify_resource(const struct rights *r, const void *message)
{
    const Sluice__ResourceChange *m = message;
    const struct map_stream *s = cluster_map_stream(r->map, m->account, m->stream);
    if (s == NULL || m->n_tags > 0) {
        return RESERVE_NONE;
    }
    const struct map_consumer *x = cluster_map_consumer(s, m->consumer, strlen(m->consumer));
    const char *stored = x != NULL ? x->resource.policy : s->resource.policy;
    return m->drop_policy ? RESERVE_ALL
                          : classify_document(m->policy, POLICY_OF_RESOURCE, stored != NULL);
}

static enum reserve_tier classify_key(const struct rights *r, const void *message)
{
    const Sluice__KeyChange *m = message;
    const struct cluster_key *k =
        cluster_keys_named(r->map->keys, m->account, m->key, strlen(m->key));
    bool strict = r->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS || /* keys have a default policy */
                  (r->access != NULL && access_strict_keys(r->access));
    switch (m->kind) {
    case SLUICE__KEY_CHANGE__KIND__DISABLE:
    case SLUICE__KEY_CHANGE__KIND__SCHEDULE_DELETION:
    case SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL:
        return RESERVE_ALL;
    case SLUICE__KEY_CHANGE__KIND__RESOURCE:
        return k != NULL && m->n_tags == 0 ? classify_document(m->policy, POLICY_OF_RESOURCE,
                                                               strict || k->resource.policy != NULL)
                                           : RESERVE_NONE;
    default:
        return RESERVE_NONE;
    }
}

bool job_change_revokes(const Sluice__JobChange *m)
{
    return m->change == SLUICE__JOB_CHANGE__CHANGE__PAUSE ||
           m->change == SLUICE__JOB_CHANGE__CHANGE__DELETE ||
           m->change == SLUICE__JOB_CHANGE__CHANGE__REMOVE_PERMISSION ||
           (m->change == SLUICE__JOB_CHANGE__CHANGE__CONCURRENCY && m->job->paused);
}

static enum reserve_tier classify_job(const struct rights *r, const void *message)
{
    (void)r;
    const Sluice__JobChange *m = message;
    if (m->job->function != NULL) { /* this copy of the request is about to be freed */
        environment_wipe(m->job->function);
    }
    if (m->connection != NULL) {
        explicit_bzero(m->connection->secret, strlen(m->connection->secret));
    }
    return job_change_revokes(m) ? RESERVE_ALL : RESERVE_NONE;
}

static enum reserve_tier classify_call(const struct call *call)
{
    static const struct {
        uint8_t kind;
        enum reserve_tier (*classify)(const struct rights *r, const void *message);
    } kinds[] = {{FRAME_ACCESS_CHANGE, classify_access},
                 {FRAME_IAM_CHANGE, classify_iam},
                 {FRAME_RESOURCE_CHANGE, classify_resource},
                 {FRAME_KEY_CHANGE, classify_key},
                 {FRAME_JOB_CHANGE, classify_job}};
    enum reserve_tier tier = RESERVE_NONE;
    for (size_t i = 0; i < ARRAY_LEN(kinds) && call->c->map != NULL; i++) {
        if (kinds[i].kind == call->kind) {
            const struct rights r = call_rights(call);
            ProtobufCMessage *m = protobuf_c_message_unpack(
                request_info(call->kind)->message, unpack_memory(), call->len, call->message);
            tier = kinds[i].classify(&r, m);
            protobuf_c_message_free_unpacked(m, NULL);
        }
    }
    return tier;
}

static bool is_administrator(const struct call *call)
{
    const struct rights r = call_rights(call);
    return caller_is_administrator(&r, &call->caller);
}

enum reserve_tier call_classify_reserve(const struct call *call)
{
    if (call->kind == FRAME_RESTORE || call->kind == FRAME_STORE_RESTORE) {
        return RESERVE_ALL; /* the backup's cluster may have used its reserve */
    }
    return classify_call(call);
}

enum reserve_tier call_choose_reserve(const struct call *call)
{
    if (controller_machine_level(call->c->machine) < FEATURE_LEVEL_RESERVE) {
        return RESERVE_NONE;
    }
    enum reserve_tier tier = call_classify_reserve(call);
    return tier == RESERVE_POLICY && is_administrator(call) ? RESERVE_ADMINISTRATOR : tier;
}

bool call_revokes(const struct call *call)
{
    return classify_call(call) != RESERVE_NONE && is_administrator(call);
}
