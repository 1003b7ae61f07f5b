/* policy_keys.c: the condition keys of requests, and the check of new policies for others. */
#include <strings.h>

#include "proto/base.h"
#include "proto/util/str.h"
#include "server/policy/policy_impl.h"

const char *const policy_keys[POLICY_KEYS] = {
    [POLICY_KEY_USERNAME] = "aws:username",
    [POLICY_KEY_USERID] = "aws:userid",
    [POLICY_KEY_PRINCIPAL_ARN] = "aws:PrincipalArn",
    [POLICY_KEY_PRINCIPAL_ACCOUNT] = "aws:PrincipalAccount",
    [POLICY_KEY_PRINCIPAL_TYPE] = "aws:PrincipalType",
    [POLICY_KEY_RESOURCE_ACCOUNT] = "aws:ResourceAccount",
    [POLICY_KEY_SOURCE_IP] = "aws:SourceIp",
    [POLICY_KEY_SECURE_TRANSPORT] = "aws:SecureTransport",
    [POLICY_KEY_SOURCE_VPCE] = "aws:SourceVpce",
    [POLICY_KEY_KMS_CALLER] = "kms:CallerAccount",
    [POLICY_KEY_CURRENT_TIME] = "aws:CurrentTime",
    [POLICY_KEY_EPOCH_TIME] = "aws:EpochTime",
    [POLICY_KEY_TOKEN_ISSUE_TIME] = "aws:TokenIssueTime",
};

enum policy_key policy_key_find(const char *key)
{
    unsigned i = 0;
    while (i < POLICY_KEYS && strcasecmp(policy_keys[i], key) != 0) {
        i++;
    }
    return i;
}

static bool key_of(const char *key, const char *family)
{
    size_t n = strlen(family);
    return strncasecmp(key, family, n) == 0 && key[n] != '\0';
}

/* Returns true for PROVIDER:sub, in which PROVIDER is an issuer without its scheme. */
static bool is_subject_key(const char *key)
{
    const char *claim = strrchr(key, ':');
    return claim != NULL && strcasecmp(claim, ":sub") == 0 && strstr(key, "//") == NULL &&
           !key_of(key, "aws:") && !key_of(key, "saml:");
}

/* Returns true if requests can have the key. */
static bool key_known(const char *key, enum policy_use use)
{
    static const char *const brought[] = {"aws:TagKeys",
                                          "kms:EncryptionContextKeys",
                                          "kms:ViaService",
                                          "iam:PassedToService",
                                          "iam:AssociatedResourceArn",
                                          "iam:PolicyARN",
                                          "iam:PermissionsBoundary",
                                          "sts:ExternalId",
                                          "sts:RoleSessionName"};
    bool known = policy_key_find(key) < POLICY_KEYS || key_of(key, POLICY_KEY_OF_TAGS) ||
                 key_of(key, POLICY_KEY_OF_REQUEST_TAGS) || key_of(key, POLICY_KEY_OF_ENCRYPTION);
    return known || (use == POLICY_OF_IDENTITY && is_subject_key(key)) ||
           str_in_list_ignoring_case(key, brought, ARRAY_LEN(brought));
}

static bool variables_known(const struct policy_text *t, enum policy_use use, char err[ERR_MAX])
{
    for (unsigned i = 0; i < t->n_variables; i++) {
        if (t->variables[i].otherwise == NULL && !key_known(t->variables[i].name, use)) {
            return err_fail(
                err,
                "the key %.80s is never set on requests, so this Deny would not work as written",
                t->variables[i].name);
        }
    }
    return true;
}

/* Returns true if the condition holds for a request without the key. */
static bool holds_without(const struct policy_condition *c)
{
    if (c->op->compare == COMPARE_NULL) {
        bool null = false;
        for (unsigned i = 0; i < c->n; i++) {
            null = null || c->v[i].null;
        }
        return null;
    }
    return c->if_exists || c->set == SET_ALL || (c->set == SET_NONE && c->op->negated);
}

/* Returns true if the pattern can match an action of a service that Sluice has. */
static bool may_be_served(struct span action)
{
    static const char *const services[] = {"cloudwatch", "dynamodb",         "firehose", "iam",
                                           "kinesis",    "kinesisanalytics", "kms",      "lambda",
                                           "logs",       "sluice",           "sts"};
    const char *colon = memchr(action.p, ':', action.n);
    action.n = colon != NULL ? (size_t)(colon - action.p) : action.n;
    for (size_t i = 0; i < ARRAY_LEN(services); i++) {
        if (pattern_matches(action, (struct span){services[i], strlen(services[i])}, true)) {
            return true;
        }
    }
    return false;
}

bool policy_may_cover_own_actions(const struct policy_statement *s)
{
    bool covers = s->actions.negated;
    for (unsigned i = 0; i < s->actions.n; i++) {
        covers = covers || may_be_served(s->actions.v[i].pattern);
    }
    return covers;
}

/* Returns false if the statement is only about other AWS services, as targets or as callers. */
static bool may_apply(const struct policy_statement *s, enum policy_use use)
{
    bool action = s->for_msk || policy_may_cover_own_actions(s);
    bool principal = use != POLICY_OF_RESOURCE || s->principals.negated;
    for (unsigned i = 0; i < s->principals.n; i++) {
        principal = principal || s->principals.v[i].kind != PRINCIPAL_SERVICE;
    }
    return action && principal;
}

/* Returns true if the pattern begins with the service of `action`, without a wildcard. */
static bool names_service(struct span pattern, const char *action)
{
    size_t n = strcspn(action, ":") + 1;
    return pattern.n >= n && strncasecmp(pattern.p, action, n) == 0;
}

bool policy_denies_by_name(const struct policy *p, const char *action)
{
    for (const struct policy_statement *s = p->statements; s < p->statements + p->n; s++) {
        for (unsigned i = 0; !s->allow && !s->actions.negated && i < s->actions.n; i++) {
            struct span pattern = s->actions.v[i].pattern;
            if (names_service(pattern, action) &&
                pattern_matches(pattern, (struct span){action, strlen(action)}, true)) {
                return true;
            }
        }
    }
    return false;
}

bool policy_key_is_tag(const char *key)
{
    return key_of(key, POLICY_KEY_OF_TAGS) || key_of(key, POLICY_KEY_OF_REQUEST_TAGS) ||
           strcasecmp(key, "aws:TagKeys") == 0;
}

static bool is_source_key(const char *key)
{
    return strcasecmp(key, "aws:SourceArn") == 0 || strcasecmp(key, "aws:SourceAccount") == 0;
}

static bool is_claim_of(const struct policy_principal *p, const char *key)
{
    return p->kind == PRINCIPAL_FEDERATED && key_of(key, p->name) && key[strlen(p->name)] == ':';
}

static bool is_claim(const struct policy_statement *s, const char *key)
{
    bool found = false;
    for (unsigned i = 0; i < s->principals.n && !s->principals.negated; i++) {
        found = found || is_claim_of(&s->principals.v[i], key);
    }
    return found;
}

bool policy_selects_values(const struct policy_condition *c)
{
    for (unsigned i = 0; i < c->n; i++) {
        const struct span pattern = c->v[i].text.pattern;
        if (pattern.n > 0 && pattern_matches(pattern, (struct span){"", 0}, false)) {
            return false;
        }
    }
    return !holds_without(c) && !c->op->negated && c->op->compare != COMPARE_NULL;
}

/* Anyone can get a token from a public provider, so trusting all of them is never intended. */
static bool check_providers(const struct policy_statement *s, char err[ERR_MAX])
{
    for (unsigned i = 0; i < s->principals.n && s->allow; i++) {
        const struct policy_principal *p = &s->principals.v[i];
        bool restricted = p->kind != PRINCIPAL_FEDERATED;
        const char *claim = restricted ? NULL : policy_find_missing_claim(s, p->name, true);
        if (claim != NULL) {
            return err_fail(err,
                            "anyone can get a token from %s, so a condition must require a value "
                            "of %s or a similar claim that names your organization or user in "
                            "full: our-org/* or *@example.com, not our-org*",
                            p->name, claim);
        }
        for (unsigned k = 0; k < s->n_conditions && !restricted; k++) {
            restricted =
                is_claim_of(p, s->conditions[k].key) && policy_selects_values(&s->conditions[k]);
        }
        if (!restricted) {
            return err_fail(err,
                            "a Federated principal needs a condition that requires a value of a "
                            "claim, such as StringEquals on %s:sub",
                            p->name);
        }
    }
    return true;
}

/* A Deny that depends on a key that no request has would apply never, or always. An Allow would
 * grant what the key was to narrow, if its condition holds without it. */
bool policy_check_keys(const struct policy_statement *s, enum policy_use use, char err[ERR_MAX])
{
    if (!may_apply(s, use)) {
        return true;
    }
    bool ok = check_providers(s, err);
    for (unsigned i = 0; i < s->resources.n && ok && !s->allow; i++) {
        ok = variables_known(&s->resources.v[i], use, err);
    }
    for (unsigned i = 0; i < s->n_conditions && ok; i++) {
        const struct policy_condition *c = &s->conditions[i];
        bool known = key_known(c->key, use) || (use == POLICY_OF_TRUST && is_source_key(c->key)) ||
                     is_claim(s, c->key);
        if (!known && !s->allow) {
            return err_fail(
                err,
                "the key %.80s is never set on requests, so this Deny would not work as written",
                c->key);
        }
        if (!known && holds_without(c)) {
            return err_fail(err,
                            "the key %.80s is never set on requests, and %s is true without it, so "
                            "this Allow would grant more than intended",
                            c->key, c->op->name);
        }
        for (unsigned k = 0; k < c->n && ok && !s->allow; k++) {
            ok = variables_known(&c->v[k].text, use, err);
        }
    }
    return ok;
}

bool policy_needs_subjects(const char *document)
{
    char err[ERR_MAX];
    struct policy *p = policy_parse(document, strlen(document), POLICY_OF_IDENTITY, err);
    bool needs = false;
    for (unsigned i = 0; p != NULL && i < p->n; i++) {
        /* PROVIDER:sub is the only key that identity policies have and trust policies lack. */
        needs |= policy_check_keys(&p->statements[i], POLICY_OF_IDENTITY, err) &&
                 !policy_check_keys(&p->statements[i], POLICY_OF_TRUST, err);
    }
    policy_free(p);
    return needs;
}
