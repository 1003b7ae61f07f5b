/* iam_read.c: the replies to IamRequests; see iam_impl.h.
 *
 * Each operation has its own permission, so a reply has only what AWS returns for it. */
#include <jansson.h>

#include "proto/crc32c.h"
#include "server/access/aws_policies.h"
#include "server/control/iam/iam_impl.h"

enum { PAGE_DEFAULT = 100, PAGE_BYTES = 2 << 20, KEY_SIZE = ACCESS_NAME_MAX + 8 };

/* ---- pagination ---- */

struct iam_page {
    struct iam_context *x;
    Sluice__IamReply *reply;
    size_t capacity, n, bytes;
    char *last; /* the key of the last item */
};

/* Returns true if the item belongs on the page. Keys must be offered in ascending order. */
static bool page_admit(struct iam_page *page, const char *key, size_t bytes)
{
    if (strcmp(key, page->last) <= 0) {
        return false;
    }
    if (page->n == page->capacity || page->bytes > PAGE_BYTES) {
        page->reply->next = page->last;
        return false;
    }
    page->last = iam_copy_string(page->x, key);
    page->bytes += bytes;
    page->n++;
    return true;
}

/* Moves the pairs that belong on the page to the front. Returns their number. */
static size_t page_select_pairs(struct iam_page *page, Sluice__Tag **pairs, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (page_admit(page, pairs[i]->key, 0)) {
            pairs[page->n - 1] = pairs[i];
        }
    }
    return page->n;
}

static bool has_path_prefix(const struct iam_context *x, const char *path)
{
    return strncmp(path, x->m->path, strlen(x->m->path)) == 0;
}

/* Returns the object at `at` if it has this type and the target's account, and the page is not
 * complete. Returns NULL otherwise. */
static const struct access_object *page_get_object(const struct iam_page *page,
                                                   enum access_type type, unsigned at)
{
    const struct access_state *s = page->x->state;
    bool found = page->reply->next[0] == '\0' && s != NULL && at < s->n &&
                 s->objects[at].type == type &&
                 strcmp(s->objects[at].account, page->x->target.account) == 0;
    return found ? &s->objects[at] : NULL;
}

/* ---- roles ---- */

static Sluice__RoleInfo *add_role(struct iam_page *page, const Sluice__RoleInfo *role)
{
    Sluice__RoleInfo *shown = iam_alloc(page->x, 1, sizeof *shown);
    sluice__role_info__init(shown);
    shown->name = role->name;
    shown->id = role->id;
    page->reply->roles[page->reply->n_roles++] = shown;
    return shown;
}

static void describe_role(struct iam_page *page, const Sluice__RoleInfo *role)
{
    struct iam_context *x = page->x;
    Sluice__RoleInfo *shown = add_role(page, role);
    shown->arn = iam_alloc(x, IAM_ARN_SIZE, 1);
    iam_arn_format(shown->arn, IAM_ON_ROLE, x->partition, x->target.account, role->path,
                   role->name);
    shown->path = role->path;
    shown->created_ms = role->created_ms;
    shown->description = role->description;
    shown->trust_policy = role->trust_policy;
    shown->max_session_s = role->max_session_s;
    if (x->op->id != IAM_ListRoles) {
        shown->boundary = role->boundary;
        shown->tags = role->tags;
        shown->n_tags = role->n_tags;
    }
}

static void list_roles(struct iam_page *page)
{
    struct iam_context *x = page->x;
    unsigned at = access_state_position(x->state, ACCESS_ROLE, x->target.account, x->m->after);
    for (const struct access_object *o; (o = page_get_object(page, ACCESS_ROLE, at)) != NULL;
         at++) {
        const Sluice__RoleInfo *role = sluice__role_info__unpack(&x->memory, o->n, o->body);
        if (role != NULL && has_path_prefix(x, role->path) && page_admit(page, o->name, o->n)) {
            describe_role(page, role);
        }
    }
}

static void list_attached_policies(struct iam_page *page, const Sluice__RoleInfo *role)
{
    Sluice__RoleInfo *shown = add_role(page, role);
    shown->attached = role->attached;
    for (size_t i = 0; i < role->n_attached; i++) {
        const char *key = strstr(role->attached[i], "::"), *path = strchr(role->attached[i], '/');
        if (key != NULL && path != NULL && has_path_prefix(page->x, path) &&
            page_admit(page, key, 0)) {
            shown->attached[shown->n_attached++] = role->attached[i];
        }
    }
}

static void list_inline_policies(struct iam_page *page, const Sluice__RoleInfo *role)
{
    Sluice__RoleInfo *shown = add_role(page, role);
    shown->inline_policies = role->inline_policies;
    shown->n_inline_policies =
        page_select_pairs(page, role->inline_policies, role->n_inline_policies);
    for (size_t i = 0; i < shown->n_inline_policies; i++) {
        shown->inline_policies[i]->value = iam_copy_string(page->x, "");
    }
}

static int get_inline_policy(struct iam_page *page, const Sluice__RoleInfo *role)
{
    const char *name = page->x->m->policy;
    size_t at = iam_find_pair(role->inline_policies, role->n_inline_policies, name);
    if (at == role->n_inline_policies) {
        return err_code(SLUICE_E_NOT_FOUND, page->x->err, "role %s has no inline policy %s",
                        role->name, name);
    }
    Sluice__RoleInfo *shown = add_role(page, role);
    shown->inline_policies = &role->inline_policies[at];
    shown->n_inline_policies = 1;
    return SLUICE_E_OK;
}

/* ---- policies ---- */

static bool is_aws_account(const char *account)
{
    return strcmp(account, IAM_AWS_ACCOUNT) == 0;
}

/* Returns the account whose uses of the target are reported. That of an AWS managed policy is the
 * caller's own, because no other was authorized. */
static const char *get_using_account(const struct iam_context *x)
{
    if (!is_aws_account(x->target.account)) {
        return x->target.account;
    }
    return caller_may_all(&x->call->caller) ? x->m->account : x->call->caller.account;
}

static const char *format_use_key(char key[KEY_SIZE], const struct iam_policy_use *use)
{
    snprintf(key, KEY_SIZE, "%d%d/%s", use->as_boundary, use->of_aws, use->policy);
    return key;
}

static uint32_t get_use_count(const json_t *counts, const struct iam_policy_use *use)
{
    char key[KEY_SIZE];
    return (uint32_t)json_integer_value(json_object_get(counts, format_use_key(key, use)));
}

static void count_use(void *counts, const struct iam_policy_use *use)
{
    char key[KEY_SIZE];
    json_object_set_new(counts, format_use_key(key, use),
                        json_integer(get_use_count(counts, use) + 1));
}

static bool matches_usage(const struct iam_context *x, bool as_boundary)
{
    return x->m->usage[0] == '\0' ||
           as_boundary == (strcmp(x->m->usage, "PermissionsBoundary") == 0);
}

static void hide_documents(struct iam_context *x, Sluice__ManagedPolicy *p)
{
    for (size_t i = 0; i < p->n_versions; i++) {
        p->versions[i]->document = iam_copy_string(x, "");
    }
}

static void complete_policy(struct iam_context *x, Sluice__ManagedPolicy *p,
                            const struct iam_name *name, const json_t *counts)
{
    struct iam_policy_use use = {.policy = name->name, .of_aws = is_aws_account(name->account)};
    p->attachments = get_use_count(counts, &use);
    use.as_boundary = true;
    p->boundaries = get_use_count(counts, &use);
    p->name = iam_copy_string(x, name->name);
    p->arn = iam_alloc(x, IAM_ARN_SIZE, 1);
    iam_arn_format(p->arn, IAM_ON_POLICY, x->partition, name->account, p->path, p->name);
    p->id = p->id != 0 ? p->id : crc32c(0, p->arn, strlen(p->arn));
    hide_documents(x, p);
}

static void offer_policy(struct iam_page *page, const char *account, const char *policy,
                         const json_t *counts)
{
    struct iam_context *x = page->x;
    struct iam_name name = {.path = ""};
    char key[KEY_SIZE];
    snprintf(name.account, sizeof name.account, "%s", account);
    snprintf(name.name, sizeof name.name, "%s", policy);
    snprintf(key, sizeof key, "%d/%s", is_aws_account(account), name.name);
    bool wanted = strcmp(x->m->scope, is_aws_account(account) ? "Local" : "AWS") != 0 &&
                  strcmp(key, page->last) > 0;
    Sluice__ManagedPolicy *p = wanted ? managed_policy_load(&x->memory, x->state, &name) : NULL;
    if (p == NULL || !has_path_prefix(x, p->path)) {
        return;
    }
    complete_policy(x, p, &name, counts);
    p->n_tags = 0;
    p->description = iam_copy_string(x, "");
    bool used = (p->attachments > 0 && matches_usage(x, false)) ||
                (p->boundaries > 0 && matches_usage(x, true));
    if ((used || (!x->m->only_attached && x->m->usage[0] == '\0')) && page_admit(page, key, 0)) {
        page->reply->policies[page->reply->n_policies++] = p;
    }
}

static void describe_policies(struct iam_page *page)
{
    struct iam_context *x = page->x;
    json_t *counts = json_object();
    iam_visit_policy_uses(x->state, get_using_account(x), count_use, counts);
    if (x->policy != NULL) {
        complete_policy(x, x->policy, &x->target, counts);
        page->reply->policies[page->reply->n_policies++] = x->policy;
    } else {
        unsigned at = access_state_position(x->state, ACCESS_POLICY, x->target.account, "");
        for (const struct access_object *o; (o = page_get_object(page, ACCESS_POLICY, at)) != NULL;
             at++) {
            offer_policy(page, o->account, o->name, counts);
        }
        for (size_t i = 0; i < aws_policy_count; i++) {
            offer_policy(page, IAM_AWS_ACCOUNT, aws_policies[i].name, counts);
        }
    }
    json_decref(counts);
}

static Sluice__ManagedPolicy *add_policy(struct iam_page *page)
{
    Sluice__ManagedPolicy *shown = iam_alloc(page->x, 1, sizeof *shown);
    sluice__managed_policy__init(shown);
    shown->name = page->x->target.name;
    page->reply->policies[page->reply->n_policies++] = shown;
    return shown;
}

/* Lists the versions, newest first, or only the one that was requested or created. */
static int list_versions(struct iam_page *page, const Sluice__ManagedPolicy *p)
{
    struct iam_context *x = page->x;
    uint64_t number = x->op->changes ? x->created : x->m->version;
    Sluice__ManagedPolicy *shown = add_policy(page);
    shown->default_version = p->default_version;
    shown->versions = iam_alloc(x, p->n_versions, sizeof(void *));
    for (size_t i = p->n_versions; i-- > 0;) {
        char key[KEY_SIZE];
        snprintf(key, sizeof key, "%08x", UINT32_MAX - p->versions[i]->number);
        if (x->op->id == IAM_ListPolicyVersions ? page_admit(page, key, 0)
                                                : p->versions[i]->number == number) {
            shown->versions[shown->n_versions++] = p->versions[i];
        }
    }
    if (x->op->id != IAM_GetPolicyVersion) {
        hide_documents(x, shown);
    } else if (shown->n_versions == 0) {
        return err_code(SLUICE_E_NOT_FOUND, x->err, "policy %s has no version v%u", shown->name,
                        x->m->version);
    }
    return SLUICE_E_OK;
}

static void offer_entity(void *arg, const struct iam_policy_use *use)
{
    struct iam_page *page = arg;
    struct iam_context *x = page->x;
    const struct access_object *o = use->entity;
    const char *kind = o->type == ACCESS_ROLE ? "Role" : "User";
    if (o->type == ACCESS_ENDPOINT || strcmp(use->policy, x->target.name) != 0 ||
        use->of_aws != is_aws_account(x->target.account) || !matches_usage(x, use->as_boundary) ||
        (x->m->scope[0] != '\0' && strcmp(x->m->scope, kind) != 0)) {
        return;
    }
    const Sluice__RoleInfo *role =
        o->type == ACCESS_ROLE ? sluice__role_info__unpack(&x->memory, o->n, o->body) : NULL;
    char key[KEY_SIZE];
    snprintf(key, sizeof key, "%d/%s", role != NULL, o->name);
    if (!has_path_prefix(x, role != NULL ? role->path : "/") || !page_admit(page, key, 0)) {
        return;
    }
    if (role != NULL) {
        add_role(page, role);
    } else {
        page->reply->users[page->reply->n_users++] = iam_copy_string(x, o->name);
    }
}

/* ---- any operation ---- */

static void list_tags(struct iam_page *page)
{
    const struct iam_context *x = page->x;
    if (x->role != NULL) {
        Sluice__RoleInfo *shown = add_role(page, x->role);
        shown->tags = x->role->tags;
        shown->n_tags = page_select_pairs(page, shown->tags, x->role->n_tags);
    } else {
        Sluice__ManagedPolicy *shown = add_policy(page);
        shown->tags = x->policy->tags;
        shown->n_tags = page_select_pairs(page, shown->tags, x->policy->n_tags);
    }
}

/* A reused request id skips the creation, and must not reveal an object that existed before. */
static bool describes_target(const struct iam_context *x, uint64_t id)
{
    bool creates = x->op->id == IAM_CreateRole || x->op->id == IAM_CreatePolicy;
    return !creates || (id != 0 && id == x->created);
}

int iam_fill_reply(struct iam_context *x, Sluice__IamReply *reply)
{
    struct iam_page page = {.x = x, .reply = reply, .last = x->m->after};
    page.capacity = x->m->limit != 0 ? x->m->limit : PAGE_DEFAULT;
    reply->roles = iam_alloc(x, page.capacity, sizeof(void *));
    reply->policies = iam_alloc(x, page.capacity, sizeof(void *));
    reply->users = iam_alloc(x, page.capacity, sizeof(void *));
    switch (x->op->id) {
    case IAM_CreateRole:
    case IAM_GetRole:
    case IAM_UpdateRoleDescription:
        if (describes_target(x, x->role->id)) {
            describe_role(&page, x->role);
        }
        break;
    case IAM_CreateOpenIDConnectProvider:
    case IAM_GetOpenIDConnectProvider:
    case IAM_ListOpenIDConnectProviderTags:
    case IAM_ListOpenIDConnectProviders:
        iam_describe_providers(x, reply);
        break;
    case IAM_ListRoles:
        list_roles(&page);
        break;
    case IAM_ListAttachedRolePolicies:
        list_attached_policies(&page, x->role);
        break;
    case IAM_ListRolePolicies:
        list_inline_policies(&page, x->role);
        break;
    case IAM_GetRolePolicy:
        return get_inline_policy(&page, x->role);
    case IAM_ListRoleTags:
    case IAM_ListPolicyTags:
        list_tags(&page);
        break;
    case IAM_CreatePolicy:
    case IAM_GetPolicy:
    case IAM_ListPolicies:
        if (x->policy == NULL || describes_target(x, x->policy->id)) {
            describe_policies(&page);
        }
        break;
    case IAM_CreatePolicyVersion:
    case IAM_GetPolicyVersion:
    case IAM_ListPolicyVersions:
        return list_versions(&page, x->policy);
    case IAM_ListEntitiesForPolicy:
        iam_visit_policy_uses(x->state, get_using_account(x), offer_entity, &page);
        break;
    default:
        break;
    }
    return SLUICE_E_OK;
}
