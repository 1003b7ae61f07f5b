/* iam_policies.c: changes of managed policies, and who uses them; see iam_impl.h. */
#include "proto/unpack.h"
#include "server/control/iam/iam_impl.h"

/* ---- uses ---- */

typedef void policy_use_visitor(void *arg, const struct iam_policy_use *use);

static void visit_role(const struct access_object *o, policy_use_visitor *visit, void *arg)
{
    Sluice__RoleInfo *role = sluice__role_info__unpack(unpack_memory(), o->n, o->body);
    for (size_t i = 0; role != NULL && i <= role->n_attached; i++) {
        struct iam_name name;
        struct iam_policy_use use = {
            .entity = o, .policy = name.name, .as_boundary = i == role->n_attached};
        if (iam_name_parse(IAM_ON_POLICY, use.as_boundary ? role->boundary : role->attached[i],
                           &name)) {
            use.of_aws = strcmp(name.account, IAM_AWS_ACCOUNT) == 0;
            visit(arg, &use);
        }
    }
    sluice__role_info__free_unpacked(role, NULL);
}

static void visit_user(const struct access_object *o, policy_use_visitor *visit, void *arg)
{
    Sluice__UserInfo *user = sluice__user_info__unpack(unpack_memory(), o->n, o->body);
    for (size_t i = 0; user != NULL && i < user->n_policies; i++) {
        visit(arg, &(struct iam_policy_use){.entity = o, .policy = user->policies[i]});
    }
    sluice__user_info__free_unpacked(user, NULL);
}

void iam_visit_policy_uses(const struct access_state *s, const char *account,
                           policy_use_visitor *visit, void *arg)
{
    for (unsigned i = 0; s != NULL && i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        if (o->type != ACCESS_POLICY && o->type < ACCESS_FREED_NAMES &&
            strcmp(o->account, account) == 0) {
            (o->type == ACCESS_ROLE ? visit_role : visit_user)(o, visit, arg);
        }
    }
}

struct policy_use_search {
    const char *policy;
    const struct access_object *entity;
};

static void remember_entity(void *arg, const struct iam_policy_use *use)
{
    struct policy_use_search *search = arg;
    if (search->entity == NULL && !use->of_aws && strcmp(use->policy, search->policy) == 0) {
        search->entity = use->entity;
    }
}

int iam_check_policy_unused(const struct access_state *s, const char *account, const char *policy,
                            char err[ERR_MAX])
{
    struct policy_use_search search = {.policy = policy};
    iam_visit_policy_uses(s, account, remember_entity, &search);
    return search.entity == NULL
               ? SLUICE_E_OK
               : err_code(SLUICE_E_IN_USE, err, "policy %s is attached to %s%s: detach it first",
                          policy, search.entity->type == ACCESS_ROLE ? "role " : "",
                          search.entity->name);
}

/* ---- changes ---- */

ProtobufCBinaryData iam_replace_document(const struct access_object *o, const char *document,
                                         uint64_t now_ms)
{
    Sluice__ManagedPolicy *stored = managed_policy_decode(unpack_memory(), o->body, o->n);
    if (stored == NULL) {
        return (ProtobufCBinaryData){0};
    }
    Sluice__ManagedPolicy next = *stored;
    Sluice__PolicyVersion added = SLUICE__POLICY_VERSION__INIT,
                          *versions[MANAGED_POLICY_VERSIONS_MAX];
    size_t kept = min_u64(stored->n_versions, MANAGED_POLICY_VERSIONS_MAX - 1);
    for (size_t i = 0; i < kept; i++) {
        versions[i] = stored->versions[stored->n_versions - kept + i];
    }
    versions[kept] = &added;
    next.versions = versions;
    next.n_versions = kept + 1;
    added.number = next.default_version = ++next.last_version;
    added.created_ms = now_ms;
    added.document = (char *)(uintptr_t)document;
    ProtobufCBinaryData body = managed_policy_encode(&next);
    sluice__managed_policy__free_unpacked(stored, NULL);
    return body;
}

static int add_version(struct iam_context *x)
{
    Sluice__ManagedPolicy *p = x->policy;
    if (p->n_versions >= MANAGED_POLICY_VERSIONS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->err,
                        "policy %s already has %d versions: delete one first", x->target.name,
                        MANAGED_POLICY_VERSIONS_MAX);
    }
    Sluice__PolicyVersion *v = iam_alloc(x, 1, sizeof *v);
    sluice__policy_version__init(v);
    x->created = v->number = ++p->last_version;
    v->created_ms = controller_time(x->call->c);
    v->document = x->m->document;
    if (x->m->set_default || p->n_versions == 0) {
        p->default_version = v->number;
    }
    p->versions = iam_insert(x, p->versions, &p->n_versions, p->n_versions, v);
    return SLUICE_E_OK;
}

static int create_policy(struct iam_context *x)
{
    Sluice__ManagedPolicy *p = x->policy = iam_alloc(x, 1, sizeof *p);
    sluice__managed_policy__init(p);
    p->id = iam_make_id(x);
    p->created_ms = controller_time(x->call->c);
    p->path = x->target.path;
    p->description = x->m->description;
    int code = add_version(x);
    x->created = p->id;
    return code == SLUICE_E_OK ? iam_change_tags(x, &p->tags, &p->n_tags) : code;
}

static int delete_policy(struct iam_context *x)
{
    if (x->policy->n_versions > 1) {
        return err_code(SLUICE_E_IN_USE, x->err,
                        "policy %s has several versions: first delete all but the default",
                        x->target.name);
    }
    x->policy = NULL;
    return iam_check_policy_unused(x->state, x->target.account, x->target.name, x->err);
}

static int change_version(struct iam_context *x)
{
    Sluice__ManagedPolicy *p = x->policy;
    uint32_t number = x->m->version;
    size_t at = 0;
    while (at < p->n_versions && p->versions[at]->number != number) {
        at++;
    }
    if (at == p->n_versions) {
        return err_code(SLUICE_E_NOT_FOUND, x->err, "policy %s has no version v%u", x->target.name,
                        number);
    }
    if (x->op->id == IAM_SetDefaultPolicyVersion) {
        p->default_version = number;
    } else if (number == p->default_version) {
        return err_code(SLUICE_E_IN_USE, x->err,
                        "the default version of a policy cannot be deleted");
    } else {
        iam_remove(p->versions, &p->n_versions, at);
    }
    return SLUICE_E_OK;
}

int iam_change_policy(struct iam_context *x)
{
    switch (x->op->id) {
    case IAM_CreatePolicy:
        return create_policy(x);
    case IAM_DeletePolicy:
        return delete_policy(x);
    case IAM_CreatePolicyVersion:
        return add_version(x);
    case IAM_DeletePolicyVersion:
    case IAM_SetDefaultPolicyVersion:
        return change_version(x);
    default:
        return iam_change_tags(x, &x->policy->tags, &x->policy->n_tags);
    }
}
