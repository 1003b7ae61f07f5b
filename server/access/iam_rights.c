/* See iam_rights.h. */
#include "server/access/iam_rights.h"

#include "proto/aws_partition.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "proto/util/strbuf.h"
#include "server/access/access_impl.h"
#include "server/access/action_spelling.h"
#include "server/access/managed_policy.h"
#include "server/access/request_context.h"

/* A question about a role or policy, and the storage that it points to. */
struct iam_question {
    struct access_question q;
    char arn[IAM_ARN_SIZE], named[IAM_ARN_SIZE];
    struct map_tag tags[TAGS_MAX];
    struct map_resource resource;
    struct request_context context;
    Sluice__ManagedPolicy *policy;
    Sluice__OidcProvider *provider;
    const char *boundary; /* of the stored role */
};

bool iam_creates_resource(const struct iam_operation *op)
{
    return op->id == IAM_CreateRole || op->id == IAM_CreatePolicy ||
           op->id == IAM_CreateOpenIDConnectProvider;
}

bool iam_removes_tags(const struct iam_operation *op)
{
    return op->id == IAM_UntagRole || op->id == IAM_UntagPolicy ||
           op->id == IAM_UntagOpenIDConnectProvider;
}

const char *iam_request_name(const Sluice__IamRequest *m, const struct iam_operation *op)
{
    return op->resource == IAM_ON_ROLE       ? m->role
           : op->resource == IAM_ON_PROVIDER ? m->provider
                                             : m->policy;
}

bool iam_request_target(const Sluice__IamRequest *m, const struct iam_operation *op,
                        struct iam_name *out)
{
    memset(out, 0, sizeof *out);
    if (op->resource != IAM_ON_ALL && !iam_name_parse(op->resource, iam_request_name(m, op), out)) {
        return false;
    }
    if (out->account[0] != '\0') {
        return !iam_creates_resource(op);
    }
    if (iam_creates_resource(op) && op->resource != IAM_ON_PROVIDER) {
        snprintf(out->path, sizeof out->path, "%s", m->path[0] != '\0' ? m->path : "/");
    }
    return (size_t)snprintf(out->account, sizeof out->account, "%s", m->account) <
           sizeof out->account;
}

bool iam_request_check_document(const Sluice__IamRequest *m, const struct iam_operation *op,
                                const char *partition, bool auth, char err[ERR_MAX])
{
    bool trust = op->id == IAM_CreateRole || op->id == IAM_UpdateAssumeRolePolicy;
    bool required = trust || op->id == IAM_CreatePolicy || op->id == IAM_CreatePolicyVersion ||
                    op->id == IAM_PutRolePolicy;
    if (!required && m->document[0] == '\0') {
        return true;
    }
    struct policy *p = action_spelling_parse(
        m->document, trust ? POLICY_OF_TRUST : POLICY_OF_IDENTITY, partition, auth, err);
    bool valid = p != NULL;
    policy_free(p);
    return valid;
}

static void question_init(struct iam_question *x, const struct rights *r,
                          const struct caller *caller, const char *action)
{
    *x = (struct iam_question){.arn = "*", .boundary = "", .resource.tags = x->tags};
    x->q = (struct access_question){.caller = caller,
                                    .action = action,
                                    .resource = x->arn,
                                    .carries = &x->resource,
                                    .brings = &x->context,
                                    .now_ms = r->now_ms};
    request_context_init(&x->context);
}

static void question_deinit(struct iam_question *x)
{
    sluice__managed_policy__free_unpacked(x->policy, NULL);
    sluice__oidc_provider__free_unpacked(x->provider, NULL);
    request_context_deinit(&x->context);
}

static void question_set_tags(struct iam_question *x, Sluice__Tag *const *tags, size_t n)
{
    for (size_t i = 0; i < n && i < TAGS_MAX; i++) {
        x->tags[x->resource.n_tags++] = (struct map_tag){tags[i]->key, tags[i]->value};
    }
}

/* Adds what is stored about the target. Returns its path, or NULL if it does not exist. */
static const char *question_load_target(struct iam_question *x, const struct access *a,
                                        const struct iam_operation *op, const struct iam_name *name)
{
    if (op->resource == IAM_ON_PROVIDER) {
        const struct access_object *o =
            access_state_find(a->state, ACCESS_PROVIDER, name->account, name->name);
        x->provider =
            o != NULL ? sluice__oidc_provider__unpack(unpack_memory(), o->n, o->body) : NULL;
        if (x->provider != NULL) {
            question_set_tags(x, x->provider->tags, x->provider->n_tags);
        }
        return "/";
    }
    if (op->resource == IAM_ON_POLICY) {
        x->policy = managed_policy_load(unpack_memory(), a->state, name);
        if (x->policy == NULL) {
            return NULL;
        }
        question_set_tags(x, x->policy->tags, x->policy->n_tags);
        return x->policy->path;
    }
    const struct access_unit *u = access_unit_find(a, ACCESS_ROLE, name->account, name->name);
    if (u == NULL || u->role == NULL) {
        return NULL;
    }
    question_set_tags(x, u->role->tags, u->role->n_tags);
    x->boundary = u->role->boundary;
    x->q.trust = op->id == IAM_AssumeRole ? u->policy : NULL;
    return u->role->path;
}

static void question_set_target(struct iam_question *x, const struct rights *r,
                                const struct iam_operation *op, const struct iam_name *name)
{
    x->q.account = strcmp(name->account, IAM_AWS_ACCOUNT) != 0 ? name->account : NULL;
    if (op->resource == IAM_ON_ALL) {
        return;
    }
    const char *partition = aws_partition(r->region);
    const char *named = name->path[0] != '\0' ? name->path : "/";
    const char *stored = r->access != NULL && !iam_creates_resource(op)
                             ? question_load_target(x, r->access, op, name)
                             : NULL;
    iam_arn_format(x->arn, op->resource, partition, name->account, stored != NULL ? stored : named,
                   name->name);
    /* A refusal must not reveal the stored path. */
    iam_arn_format(x->named, op->resource, partition, name->account, named, name->name);
    x->q.named = x->named;
}

/* Conditions see a policy's full ARN, however the request names it. */
static void add_policy_key(struct iam_question *x, const struct access *a, const char *key,
                           const char *policy)
{
    char arn[IAM_ARN_SIZE];
    bool found = managed_policy_resolve(a->state, a->partition, x->q.account, policy, arn);
    request_context_add(&x->context, key, found ? arn : policy);
}

static struct span span_from_string(const char *s)
{
    return (struct span){s, strlen(s)};
}

/* Adds only the fields that the operation uses, so that others cannot satisfy a condition. */
static void question_add_keys(struct iam_question *x, const struct access *a,
                              const struct iam_operation *op, const Sluice__IamRequest *m)
{
    bool tags = iam_creates_resource(op) || op->id == IAM_TagRole || op->id == IAM_TagPolicy ||
                op->id == IAM_TagOpenIDConnectProvider;
    for (size_t i = 0; tags && i < m->n_tags; i++) {
        request_context_tag(&x->context, span_from_string(m->tags[i]->key),
                            span_from_string(m->tags[i]->value));
    }
    for (size_t i = 0; iam_removes_tags(op) && i < m->n_untag; i++) {
        request_context_untag(&x->context, span_from_string(m->untag[i]));
    }
    if (op->id == IAM_AttachRolePolicy || op->id == IAM_DetachRolePolicy) {
        add_policy_key(x, a, "iam:PolicyARN", m->policy);
    }
    if (op->id == IAM_AssumeRole) {
        request_context_add(&x->context, "sts:ExternalId", m->external_id);
        request_context_add(&x->context, "sts:RoleSessionName", m->session);
    } else if (op->resource == IAM_ON_ROLE) {
        bool sets = op->id == IAM_CreateRole || op->id == IAM_PutRolePermissionsBoundary;
        add_policy_key(x, a, "iam:PermissionsBoundary", sets ? m->boundary : x->boundary);
    }
    request_context_finish(&x->context);
}

static int question_decide(struct iam_question *x, const struct access *a,
                           const struct iam_operation *op, const Sluice__IamRequest *m,
                           char err[ERR_MAX])
{
    if (a == NULL) {
        return err_code(SLUICE_E_NOT_READY, err,
                        "this node has not loaded the users and policies yet");
    }
    if (op->resource == IAM_ON_PROVIDER && op->changes &&
        strcmp(x->q.caller->account, a->account) != 0) {
        return err_code(SLUICE_E_DENIED, err,
                        "only users of the cluster's own account may perform %s, because nodes "
                        "connect to providers",
                        op->action);
    }
    question_add_keys(x, a, op, m);
    int code = access_allows(a, &x->q, NULL, err);
    if (code == SLUICE_E_OK && iam_creates_resource(op) && m->n_tags > 0) {
        x->q.action = op->resource == IAM_ON_ROLE       ? "iam:TagRole"
                      : op->resource == IAM_ON_PROVIDER ? "iam:TagOpenIDConnectProvider"
                                                        : "iam:TagPolicy";
        code = access_allows(a, &x->q, NULL, err);
        x->q.action = code == SLUICE_E_OK ? op->action : x->q.action;
    }
    return code;
}

static void describe_request(const struct iam_question *x, const struct iam_operation *op,
                             const Sluice__IamRequest *m, struct rights_asked *asked)
{
    snprintf(asked->action, sizeof asked->action, "%s", x->q.action);
    snprintf(asked->resource, sizeof asked->resource, "%s", x->arn);
    const char *policy = op->id == IAM_PutRolePermissionsBoundary ? m->boundary : m->policy;
    asked->detail[0] = '\0';
    if (op->id == IAM_AssumeRole) {
        snprintf(asked->detail, sizeof asked->detail, "session %s", m->session);
    } else if (op->resource == IAM_ON_ROLE && policy[0] != '\0') {
        snprintf(asked->detail, sizeof asked->detail, "policy %s", policy);
    } else if (op->resource == IAM_ON_PROVIDER) {
        struct strbuf detail = strbuf_fixed(asked->detail, sizeof asked->detail);
        for (size_t i = 0; i < m->n_settings; i++) {
            strbuf_printf(&detail, "%ssets %s", i > 0 ? ", " : "", m->settings[i]->key);
        }
        for (size_t i = 0; i < m->n_client_ids; i++) {
            strbuf_printf(&detail, "%sclient id %s", detail.len > 0 ? ", " : "", m->client_ids[i]);
        }
    }
}

int iam_rights_authorize(const struct rights *r, const struct caller *caller,
                         const Sluice__IamRequest *m, struct rights_asked *asked, char err[ERR_MAX])
{
    const struct iam_operation *op = iam_operation_find(m->operation);
    struct iam_name name;
    if (op == NULL || !iam_request_target(m, op, &name)) {
        return err_code(SLUICE_E_INVALID, err, "unknown operation, or malformed name");
    }
    struct iam_question x;
    question_init(&x, r, caller, op->action);
    question_set_target(&x, r, op, &name);
    int code = caller_may_all(caller) ? SLUICE_E_OK : question_decide(&x, r->access, op, m, err);
    describe_request(&x, op, m, asked);
    question_deinit(&x);
    return code;
}

int iam_rights_on_policy(const struct rights *r, const struct caller *caller, const char *action,
                         const char *account, const char *policy, char err[ERR_MAX])
{
    struct iam_name name = {.path = ""};
    snprintf(name.account, sizeof name.account, "%s", account);
    snprintf(name.name, sizeof name.name, "%s", policy);
    struct iam_question x;
    question_init(&x, r, caller, action);
    question_set_target(&x, r, iam_operation_find("GetPolicy"), &name);
    int code = access_allows(r->access, &x.q, NULL, err);
    question_deinit(&x);
    return code;
}

int iam_rights_pass_role(const struct rights *r, const struct caller *caller, const char *account,
                         const Sluice__RoleInfo *role, const char *service, const char *job_arn,
                         char err[ERR_MAX])
{
    struct iam_question x;
    question_init(&x, r, caller, "iam:PassRole");
    x.q.account = account;
    iam_arn_format(x.arn, IAM_ON_ROLE, aws_partition(r->region), account, role->path, role->name);
    question_set_tags(&x, role->tags, role->n_tags);
    request_context_add(&x.context, "iam:PassedToService", service);
    request_context_add(&x.context, "iam:AssociatedResourceArn", job_arn);
    int code = access_allows(r->access, &x.q, NULL, err);
    question_deinit(&x);
    return code;
}
