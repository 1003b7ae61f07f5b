/* policy_issuers.c: OpenID Connect issuers at which anyone can get a token.
 *
 * The table follows "Identity-provider controls for shared OIDC providers" in AWS's IAM user guide.
 * It adds the claims that AWS's policies cannot test, and the issuers of personal accounts. */
#include <strings.h>

#include "proto/base.h"
#include "server/policy/policy_impl.h"

enum { TENANT_CLAIMS_MAX = 12 };

#define GITHUB "token.actions.githubusercontent.com"
#define TERRAFORM_CLAIMS \
    "sub", "terraform_organization_id", "terraform_organization_name", "terraform_project_id", \
        "terraform_workspace_id"

static const struct shared_issuer {
    const char *name;
    const char *claims[TENANT_CLAIMS_MAX]; /* each identifies a tenant; ends with NULL */
} shared_issuers[] = {
    {GITHUB,
     {"sub", "repository", "repository_id", "repository_owner", "repository_owner_id", "enterprise",
      "enterprise_id", "workflow_ref", "job_workflow_ref"}},
    {"vstoken.actions.githubusercontent.com", {"sub"}},
    {"oidc-configuration.audit-log.githubusercontent.com", {"sub"}},
    {"gitlab.com",
     {"sub", "namespace_id", "namespace_path", "project_id", "project_path", "user_id", "email",
      "groups", "groups_direct"}},
    {"app.terraform.io", {TERRAFORM_CLAIMS}},
    {"app.eu.terraform.io", {TERRAFORM_CLAIMS}},
    {"agent.buildkite.com", {"sub", "organization_id", "organization_slug", "pipeline_id"}},
    {"oidc.codefresh.io", {"sub"}},
    {"studio.datachain.ai/api", {"sub"}},
    {"scalr.io", {"sub"}},
    {"tokens.cloud.shisho.dev", {"sub"}},
    {"proidc.upbound.io", {"sub"}},
    {"oidc.op1.openshiftapps.com/2f785sojlpb85i7402pk3qogugim5nfb", {"sub"}}, /* Turbonomic */
    {"oidc.op1.openshiftapps.com/2c51blsaqa9gkjt0o9rt11mle8mmropu", {"sub"}},
    {"rh-oidc.s3.us-east-1.amazonaws.com/22ejnvnnturfmt6km08idd0nt4hekbn7", {"sub"}},
    {"rh-oidc.s3.us-east-1.amazonaws.com/23e3sd27sju1hoou6ohfs68vbno607tr", {"sub"}},
    {"rh-oidc.s3.us-east-1.amazonaws.com/23ne21h005qjl3n33d8dui5dlrmv2tmg", {"sub"}},
    {"rh-oidc.s3.us-east-1.amazonaws.com/24jrf12m5dj7ljlfb4ta2frhrcoadm26", {"sub"}},
    {"cognito-identity.amazonaws.com", {"aud", "sub"}},
    {"api.pulumi.com/oidc", {"aud", "sub"}},
    {"oidc.vercel.com", {"aud", "sub"}},
    {"sandboxes.cloud", {"aud", "sub"}},
    {"sts.windows.net/33e01921-4d64-4f8c-a055-5bdaffd5e33d",
     {"sts:RoleSessionName"}}, /* Sentinel */
    {"accounts.google.com", {"sub", "email", "hd"}},
    {"appleid.apple.com", {"sub", "email"}},
    {"login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0",
     {"sub", "oid", "email"}},
};

static const struct shared_issuer *find_issuer(const char *provider)
{
    for (size_t i = 0; i < ARRAY_LEN(shared_issuers); i++) {
        size_t n = strlen(shared_issuers[i].name);
        if (strncasecmp(provider, shared_issuers[i].name, n) == 0 &&
            provider[n + (provider[n] == '/')] == '\0') {
            return &shared_issuers[i];
        }
    }
    return NULL;
}

/* Most subjects have one part before the tenant, as in "repo:TENANT/app". These have more. */
static const char *const subject_starts[] = {
    "https://github.com/", "system:serviceaccount:", "pulumi:deploy:org:",
    "pulumi:environments:org:", "pulumi:environments:pulumi.organization.login:"};

static bool subject_reaches_tenant(const char *start, size_t len)
{
    for (size_t i = 0; i < ARRAY_LEN(subject_starts); i++) {
        if (strncasecmp(start, subject_starts[i], len) == 0) {
            return false;
        }
    }
    return memchr(start, ':', len - 1) != NULL;
}

/* Returns true if a separator follows the tenant's name within the first `len` bytes of a claim. */
static bool tenant_is_complete(const char *start, size_t len, const char *claim)
{
    const char *colon = strcmp(claim, "sub") == 0 ? memchr(start, ':', len) : NULL;
    size_t at = colon != NULL ? (size_t)(colon + 1 - start) : 0;
    for (size_t i = 0; colon != NULL && i < ARRAY_LEN(subject_starts); i++) {
        size_t n = strlen(subject_starts[i]);
        at = n <= len && strncasecmp(start, subject_starts[i], n) == 0 ? n : at;
    }
    while (at < len && strchr("/:@", start[at]) == NULL) {
        at++;
    }
    return at < len;
}

/* GitHub's users choose the parts of their subjects, and their order. Returns true if one of the
 * parts has a tenant's whole name. */
static bool github_subject_names_tenant(struct span pattern)
{
    static const char *const keys[] = {"repo:",
                                       "repository:",
                                       "repository_id:",
                                       "repository_owner:",
                                       "enterprise:",
                                       "enterprise_id:",
                                       "workflow_ref:",
                                       "repository_owner_id:",
                                       "job_workflow_ref:"};
    const char *end = pattern.p + pattern.n;
    for (const char *part = pattern.p; part < end; part++) {
        for (size_t i = 0; i < ARRAY_LEN(keys) && (part == pattern.p || part[-1] == ':'); i++) {
            size_t n = strlen(keys[i]);
            if (n >= (size_t)(end - part) || strncasecmp(part, keys[i], n) != 0) {
                continue;
            }
            const char *at = part + n;
            while (at < end && (uint8_t)*at > PATTERN_LAST && strchr("/:@", *at) == NULL) {
                at++;
            }
            if (at == end || (uint8_t)*at > PATTERN_LAST) {
                return true;
            }
        }
    }
    return false;
}

/* The tenant is the domain of an address, a part of a subject, the whole of an audience or an id,
 * and the start of other claims. A wildcard or a variable must not take its place. */
static bool names_tenant(struct span pattern, const char *provider, const char *claim, bool whole)
{
    size_t head = 0, tail = pattern.n;
    while (head < pattern.n && (uint8_t)pattern.p[head] > PATTERN_LAST) {
        head++;
    }
    while (tail > 0 && (uint8_t)pattern.p[tail - 1] > PATTERN_LAST) {
        tail--;
    }
    if (head == pattern.n) {
        return true;
    }
    if (strcmp(claim, "email") == 0) {
        return memchr(pattern.p + tail, '@', pattern.n - tail) != NULL;
    }
    if (head == 0 || strcmp(claim, "aud") == 0 || strstr(claim, "_id") != NULL) {
        return false;
    }
    if (whole && strcmp(claim, "sub") == 0 && strcmp(find_issuer(provider)->name, GITHUB) == 0 &&
        !github_subject_names_tenant(pattern)) {
        return false;
    }
    return (strcmp(claim, "sub") != 0 || subject_reaches_tenant(pattern.p, head)) &&
           (!whole || tenant_is_complete(pattern.p, head, claim));
}

static bool requires_tenant(const struct policy_condition *c, const char *provider,
                            const char *claim, bool whole)
{
    size_t n = strlen(provider);
    bool of_provider = strncasecmp(c->key, provider, n) == 0 && c->key[n] == ':';
    bool required = strcasecmp(of_provider ? c->key + n + 1 : c->key, claim) == 0 &&
                    policy_selects_values(c) && c->op->relation == RELATION_EQUAL;
    for (unsigned i = 0; required && i < c->n; i++) {
        required = names_tenant(c->v[i].text.pattern, provider, claim, whole);
    }
    return required;
}

const char *policy_find_missing_claim(const struct policy_statement *s, const char *provider,
                                      bool whole)
{
    const struct shared_issuer *issuer = find_issuer(provider);
    if (issuer == NULL) {
        return NULL;
    }
    for (const char *const *claim = issuer->claims; *claim != NULL; claim++) {
        for (unsigned i = 0; i < s->n_conditions; i++) {
            if (requires_tenant(&s->conditions[i], provider, *claim, whole)) {
                return NULL;
            }
        }
    }
    return issuer->claims[0];
}
