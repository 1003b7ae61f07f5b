/* iam_check.c: validates an IamRequest on the node that received it; see iam_impl.h. */
#include "proto/aws_partition.h"
#include "proto/utf8.h"
#include "server/access/session_request.h"
#include "server/control/iam/iam_impl.h"
#include "server/policy/policy.h"

enum {
    DESCRIPTION_MAX = 4000, /* bytes */
    PAGE_MAX = 1000
};

static bool check_policy_reference(const char *policy, char err[ERR_MAX])
{
    struct iam_name name;
    return iam_name_parse(IAM_ON_POLICY, policy, &name) ||
           err_fail(err, "the name or ARN of a policy is missing or malformed");
}

static bool check_duration(uint32_t seconds, uint32_t min, char err[ERR_MAX])
{
    return seconds == 0 || (seconds >= min && seconds <= IAM_SESSION_MAX_S) ||
           err_fail(err, "the session duration must be %u to %d seconds", min, IAM_SESSION_MAX_S);
}

static bool check_path(const char *path, char err[ERR_MAX])
{
    return path[0] == '\0' || iam_path_is_valid(path) ||
           err_fail(
               err,
               "a path must begin and end with /, and have at most %d printable ASCII characters",
               IAM_PATH_MAX);
}

/* Checks that an optional filter is one of `choices`, which end with NULL. */
static bool check_filter(const char *value, const char *const *choices, char err[ERR_MAX])
{
    while (*choices != NULL && strcmp(value, *choices) != 0) {
        choices++;
    }
    return value[0] == '\0' || *choices != NULL || err_fail(err, "unknown scope or filter");
}

static bool check_parameters(const Sluice__IamRequest *m, enum iam_op op, char err[ERR_MAX])
{
    static const char *const scopes[] = {"All", "AWS", "Local", NULL};
    static const char *const entities[] = {"User", "Role", "Group", NULL};
    static const char *const usages[] = {"PermissionsPolicy", "PermissionsBoundary", NULL};
    switch (op) {
    case IAM_AssumeRole:
        return session_request_check(m, err);
    case IAM_CreateRole:
        return check_path(m->path, err) &&
               check_duration(m->duration_s, IAM_SESSION_DEFAULT_S, err) &&
               (m->boundary[0] == '\0' || check_policy_reference(m->boundary, err));
    case IAM_UpdateRole:
        return check_duration(m->duration_s, IAM_SESSION_DEFAULT_S, err);
    case IAM_CreatePolicy:
        return check_path(m->path, err);
    case IAM_PutRolePermissionsBoundary:
        return check_policy_reference(m->boundary, err);
    case IAM_AttachRolePolicy:
    case IAM_DetachRolePolicy:
        return check_policy_reference(m->policy, err);
    case IAM_PutRolePolicy:
    case IAM_GetRolePolicy:
    case IAM_DeleteRolePolicy:
        return iam_name_is_valid(m->policy, IAM_POLICY_NAME_MAX) ||
               err_fail(err, "a policy name must have 1 to 128 " IAM_NAME_CHARACTERS);
    case IAM_ListPolicies:
    case IAM_ListEntitiesForPolicy:
        return check_filter(m->scope, op == IAM_ListPolicies ? scopes : entities, err) &&
               check_filter(m->usage, usages, err);
    default:
        return true;
    }
}

static bool check_fields(const struct call *call, const Sluice__IamRequest *m, char err[ERR_MAX])
{
    const struct iam_operation *op = iam_operation_find(m->operation);
    struct iam_name target;
    if (op == NULL || op->changes != (call->kind == FRAME_IAM_CHANGE)) {
        return err_fail(err, "unknown operation for this kind of request");
    }
    if (!iam_request_target(m, op, &target)) {
        if (op->resource == IAM_ON_PROVIDER) {
            return err_fail(err,
                            "malformed URL or ARN of a provider: a URL has no user, query or "
                            "fragment, and at most %d characters after https://",
                            IAM_PROVIDER_NAME_MAX);
        }
        bool role = op->resource == IAM_ON_ROLE;
        return err_fail(err, "malformed %s name or ARN: a name has 1 to %d " IAM_NAME_CHARACTERS,
                        role ? "role" : "policy", role ? IAM_ROLE_NAME_MAX : IAM_POLICY_NAME_MAX);
    }
    if (op->changes && strcmp(target.account, IAM_AWS_ACCOUNT) == 0) {
        return err_fail(err, "an AWS managed policy cannot be changed");
    }
    size_t length = strlen(m->description);
    if (length > DESCRIPTION_MAX || !utf8_valid(m->description, length)) {
        return err_fail(err, "a description must be at most %d bytes of UTF-8", DESCRIPTION_MAX);
    }
    if (m->limit > PAGE_MAX) {
        return err_fail(err, "a page has at most %d items", PAGE_MAX);
    }
    return check_parameters(m, op->id, err) &&
           iam_request_check_document(m, op, aws_partition(call->c->settings->region),
                                      settings_auth(call->c->settings), err);
}

bool iam_trusts_providers(const char *trust_policy)
{
    char err[ERR_MAX];
    struct policy *p = policy_parse(trust_policy, strlen(trust_policy), POLICY_OF_TRUST, err);
    bool found = p != NULL && policy_names_providers(p);
    policy_free(p);
    return found;
}

int iam_check_request(struct call *call, const Sluice__IamRequest *m, const char **err)
{
    call->level = FEATURE_LEVEL_AWS_RESOURCES;
    *err = call->reason;
    if (!check_fields(call, m, call->reason)) {
        return SLUICE_E_INVALID;
    }
    if (strstr(m->operation, "OpenIDConnect") != NULL || iam_trusts_providers(m->document)) {
        call->level = FEATURE_LEVEL_PROVIDERS;
    }
    people_require_level(call, m->document);
    int code = check_untags(m->untag, m->n_untag, err);
    return code == SLUICE_E_OK ? check_tags(m->tags, m->n_tags, err) : code;
}
