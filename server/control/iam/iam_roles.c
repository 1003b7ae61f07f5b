/* iam_roles.c: changes of roles; see iam_impl.h. */
#include "server/control/iam/iam_impl.h"

enum { ROLES_MAX = 5000, ATTACHED_MAX = 20, INLINE_MAX = 100, INLINE_BYTES_MAX = 64 << 10 };

static int create_role(struct iam_context *x)
{
    const Sluice__IamRequest *m = x->m;
    unsigned first = access_state_position(x->state, ACCESS_ROLE, x->target.account, "");
    if (access_state_position(x->state, ACCESS_ROLE, x->target.account, "~") - first >= ROLES_MAX) {
        return err_code(SLUICE_E_LIMIT, x->err,
                        "an account is limited to %d roles: delete one first", ROLES_MAX);
    }
    Sluice__RoleInfo *role = x->role = iam_alloc(x, 1, sizeof *role);
    sluice__role_info__init(role);
    role->name = x->target.name;
    role->path = x->target.path;
    x->created = role->id = iam_make_id(x);
    role->created_ms = controller_time(x->call->c);
    role->description = m->description;
    role->trust_policy = m->document;
    role->max_session_s = m->duration_s != 0 ? m->duration_s : IAM_SESSION_DEFAULT_S;
    int code = m->boundary[0] != '\0' ? iam_resolve_policy(x, m->boundary, &role->boundary) : 0;
    return code == SLUICE_E_OK ? iam_change_tags(x, &role->tags, &role->n_tags) : code;
}

static int delete_role(struct iam_context *x)
{
    if (x->role->n_attached > 0 || x->role->n_inline_policies > 0) {
        return err_code(SLUICE_E_IN_USE, x->err, "role %s still has %s policies: remove them first",
                        x->role->name, x->role->n_attached > 0 ? "attached" : "inline");
    }
    x->role = NULL;
    return SLUICE_E_OK;
}

/* Compares ARNs without their partitions, which a restore into another region changes. */
static int compare_arns(const char *a, const char *b)
{
    const char *rest_a = strstr(a, "::"), *rest_b = strstr(b, "::");
    return strcmp(rest_a != NULL ? rest_a : a, rest_b != NULL ? rest_b : b);
}

static int change_attachment(struct iam_context *x)
{
    Sluice__RoleInfo *role = x->role;
    char *arn;
    int code = iam_resolve_policy(x, x->m->policy, &arn);
    if (code != SLUICE_E_OK) {
        return code;
    }
    size_t at = 0;
    while (at < role->n_attached && compare_arns(role->attached[at], arn) < 0) {
        at++;
    }
    bool attached = at < role->n_attached && compare_arns(role->attached[at], arn) == 0;
    if (x->op->id == IAM_DetachRolePolicy) {
        if (!attached) {
            return err_code(SLUICE_E_NOT_FOUND, x->err, "policy %s is not attached to role %s", arn,
                            role->name);
        }
        iam_remove(role->attached, &role->n_attached, at);
    } else if (!attached) {
        if (role->n_attached >= reserve_limit(ATTACHED_MAX, x->call->reserve)) {
            return err_code(SLUICE_E_LIMIT, x->err,
                            "role %s already has %zu attached policies, and the limit is %d: "
                            "detach one first",
                            role->name, role->n_attached, ATTACHED_MAX);
        }
        role->attached = iam_insert(x, role->attached, &role->n_attached, at, arn);
    }
    return SLUICE_E_OK;
}

static size_t count_inline_bytes(const Sluice__RoleInfo *role)
{
    size_t bytes = 0;
    for (size_t i = 0; i < role->n_inline_policies; i++) {
        bytes += sluice__tag__get_packed_size(role->inline_policies[i]);
    }
    return bytes;
}

static int put_inline_policy(struct iam_context *x)
{
    Sluice__RoleInfo *role = x->role;
    uint64_t max_bytes =
        max_u64(count_inline_bytes(role), reserve_limit(INLINE_BYTES_MAX, x->call->reserve));
    uint64_t max_count =
        max_u64(role->n_inline_policies, reserve_limit(INLINE_MAX, x->call->reserve));
    iam_set_pair(x, &role->inline_policies, &role->n_inline_policies, x->m->policy, x->m->document);
    if (count_inline_bytes(role) > max_bytes || role->n_inline_policies > max_count) {
        return err_code(SLUICE_E_LIMIT, x->err,
                        "a role is limited to %d inline policies with %d KiB in total", INLINE_MAX,
                        INLINE_BYTES_MAX >> 10);
    }
    return SLUICE_E_OK;
}

static int delete_inline_policy(struct iam_context *x)
{
    Sluice__RoleInfo *role = x->role;
    size_t at = iam_find_pair(role->inline_policies, role->n_inline_policies, x->m->policy);
    if (at == role->n_inline_policies) {
        return err_code(SLUICE_E_NOT_FOUND, x->err, "role %s has no inline policy %s", role->name,
                        x->m->policy);
    }
    iam_remove(role->inline_policies, &role->n_inline_policies, at);
    return SLUICE_E_OK;
}

int iam_change_role(struct iam_context *x)
{
    const Sluice__IamRequest *m = x->m;
    Sluice__RoleInfo *role = x->role;
    switch (x->op->id) {
    case IAM_CreateRole:
        return create_role(x);
    case IAM_DeleteRole:
        return delete_role(x);
    case IAM_AssumeRole:
        return iam_prepare_session(x);
    case IAM_AttachRolePolicy:
    case IAM_DetachRolePolicy:
        return change_attachment(x);
    case IAM_PutRolePolicy:
        return put_inline_policy(x);
    case IAM_DeleteRolePolicy:
        return delete_inline_policy(x);
    case IAM_PutRolePermissionsBoundary:
        return iam_resolve_policy(x, m->boundary, &role->boundary);
    case IAM_DeleteRolePermissionsBoundary:
        role->boundary = iam_copy_string(x, "");
        return SLUICE_E_OK;
    case IAM_UpdateAssumeRolePolicy:
        role->trust_policy = m->document;
        return SLUICE_E_OK;
    case IAM_UpdateRole:
        role->max_session_s = m->duration_s != 0 ? m->duration_s : role->max_session_s;
        if (m->sets_description || m->description[0] != '\0') {
            role->description = m->description;
        }
        return SLUICE_E_OK;
    case IAM_UpdateRoleDescription:
        role->description = m->description;
        return SLUICE_E_OK;
    default:
        return iam_change_tags(x, &role->tags, &role->n_tags);
    }
}
