/* token_exchange.c: verifies a token, finds the roles that trust it, and starts a session.
 *
 * Several accounts can have a provider for one issuer. Each verifies the token with its own keys
 * and client ids, for its own roles. */
#include <stdlib.h>

#include "proto/aws_partition.h"
#include "proto/message.h"
#include "proto/util/str.h"
#include "server/access/person.h"
#include "server/access/session_request.h"
#include "server/access/session_token.h"
#include "server/keys/seal.h"
#include "server/oidc/oidc_impl.h"

enum { ROLES_LISTED_MAX = 200 };

struct token_exchange {
    struct sign_on *r;
    struct lane *lane;
    const char *partition;
    uint64_t now_ms;
    struct web_token token;
    struct iam_name wanted; /* the parts that the request does not name are empty */
    char session[CALLER_SESSION_MAX + 1];
    const struct oidc_provider *verified; /* the last provider that has accepted the token */
    struct oidc_provider *lacks_key;      /* one that might accept it after a refresh */
    const Sluice__RoleInfo *role;         /* the last one that trusts the token */
    const char *account;                  /* of `role` */
    struct caller_person person;          /* in `account` */
    bool disabled;                        /* the subject, in the account of some role */
    Sluice__SignOnReply reply;
};

/* ---- the token ---- */

static int check_claims(struct token_exchange *x)
{
    struct sign_on *r = x->r;
    if (x->now_ms >= x->token.expires_ms + WEB_TOKEN_SKEW_MS) {
        r->result.expired = true;
        return err_code(SLUICE_E_UNAUTHENTICATED, r->err, "the token has expired");
    }
    if (x->now_ms + WEB_TOKEN_SKEW_MS < x->token.not_before_ms) {
        return err_code(SLUICE_E_UNAUTHENTICATED, r->err, "the token is not valid yet (nbf)");
    }
    const char *nonce = web_get_string(x->token.claims, "nonce");
    return r->m->nonce[0] == '\0' || strcmp(nonce, r->m->nonce) == 0
               ? SLUICE_E_OK
               : err_code(SLUICE_E_UNAUTHENTICATED, r->err, "the token is for another sign-in");
}

/* Returns the provider's client id that the token is for, or NULL. */
static char *find_audience(const struct token_exchange *x, const Sluice__OidcProvider *info)
{
    for (size_t i = 0; i < info->n_client_ids; i++) {
        if (web_token_has_audience(&x->token, info->client_ids[i])) {
            return info->client_ids[i];
        }
    }
    return NULL;
}

/* A redeemed token must come from the provider that got the code, and be for its sign-in client. */
static bool is_for_sign_in(const struct token_exchange *x)
{
    const char *party = web_get_string(x->token.claims, "azp");
    const struct sign_on *r = x->r;
    const struct oidc_provider *p =
        provider_find(r->service, r->grant != NULL ? r->grant->provider : r->m->provider);
    return p != NULL && strcmp(p->info->url, x->token.issuer) == 0 &&
           web_token_has_audience(&x->token, p->info->sign_in_client) &&
           (party[0] == '\0' || strcmp(party, p->info->sign_in_client) == 0);
}

/* Returns true if a sign-in could have yielded more claims. A client must not evade a Deny by
 * presenting the ID token alone, or by requesting fewer scopes. */
static bool may_lack_claims(const struct token_exchange *x)
{
    const struct oidc_provider *p;
    TAILQ_FOREACH(p, &x->r->service->providers, link)
    {
        if (p->info->sign_in_client[0] != '\0' && strcmp(p->info->url, x->token.issuer) == 0 &&
            find_audience(x, p->info) != NULL &&
            (x->token.jws == NULL || !userinfo_is_complete(x->r, p))) {
            return true;
        }
    }
    return false;
}

/* Without an ID token, the claims are authentic only for the provider that has returned them. */
static enum web_signature check_signature(const struct token_exchange *x,
                                          const struct oidc_provider *p)
{
    if (x->token.jws != NULL) {
        return web_token_verify(&x->token, p->keys);
    }
    return p == provider_find(x->r->service, x->r->grant->provider) ? WEB_SIGNATURE_VALID
                                                                    : WEB_SIGNATURE_WRONG;
}

static bool verify_token(struct token_exchange *x, struct oidc_provider *p)
{
    char *audience = find_audience(x, p->info);
    if (audience == NULL) {
        return err_fail(x->r->err, "the token's audience (aud) is not a client id of provider %s",
                        p->name.name);
    }
    enum web_signature signature = check_signature(x, p);
    if (signature == WEB_SIGNATURE_UNKNOWN_KEY && p->current_for < x->r->number &&
        (x->lacks_key == NULL || p->error[0] == '\0')) {
        x->lacks_key = p;
    }
    if (signature == WEB_SIGNATURE_WRONG) { /* some providers replace a key but keep its id */
        provider_refresh_soon(p);
    }
    if (signature != WEB_SIGNATURE_VALID) {
        return err_fail(x->r->err, "no current key of provider %s has signed the token",
                        p->name.name);
    }
    x->verified = p;
    x->reply.audience = audience;
    snprintf(x->r->identity, sizeof x->r->identity, "%s, provider %s, subject %s",
             x->r->options.front, p->name.name, x->token.subject);
    return true;
}

/* ---- roles ---- */

static void name_session(struct token_exchange *x)
{
    const char *name = x->r->m->session[0] != '\0' ? x->r->m->session
                       : x->reply.email[0] != '\0' ? x->reply.email
                                                   : x->token.subject;
    snprintf(x->session, sizeof x->session, "%-2s", name);
    for (char *at = x->session; *at != '\0'; at++) {
        *at = (char)(iam_name_is_valid((char[]){*at, '\0'}, 1) ? *at : '-');
    }
}

static void add_role(void *arg, const Sluice__RoleInfo *role)
{
    struct token_exchange *x = arg;
    const struct iam_name *provider = &x->verified->name;
    const struct caller_person person =
        person_of_subject(x->lane->access, provider->account, provider->name, x->token.subject);
    if (!person_is_active(x->lane->access, &person)) {
        x->disabled = true;
    } else if (x->reply.n_roles < ROLES_LISTED_MAX &&
               (x->wanted.path[0] == '\0' || strcmp(x->wanted.path, role->path) == 0)) {
        char arn[IAM_ARN_SIZE];
        x->role = role;
        x->account = provider->account;
        x->person = person;
        iam_arn_format(arn, IAM_ON_ROLE, x->partition, x->account, role->path, role->name);
        x->reply.roles[x->reply.n_roles++] = xstrdup(arn);
    }
}

static int find_roles(struct token_exchange *x)
{
    struct sign_on *r = x->r;
    err_set(r->err, "no OpenID Connect provider is registered for the issuer %.300s%s",
            x->token.issuer, x->wanted.account[0] != '\0' ? " in the role's account" : "");
    struct oidc_provider *p;
    TAILQ_FOREACH(p, &r->service->providers, link)
    {
        const struct web_identity identity = {&x->token,  p->name.account, p->name.name,
                                              x->session, &r->caller,      x->now_ms};
        if (strcmp(p->info->url, x->token.issuer) == 0 &&
            (x->wanted.account[0] == '\0' || strcmp(x->wanted.account, p->name.account) == 0) &&
            verify_token(x, p) &&
            !web_identity_visit_roles(x->lane->access, &identity, x->wanted.name, add_role, x)) {
            return err_code(SLUICE_E_INVALID, r->err,
                            "the token has too many claims for the trust policies of account %s: "
                            "name a role, or send fewer groups",
                            p->name.account);
        }
    }
    if (x->lacks_key != NULL && (x->lacks_key->error[0] == '\0' || x->role == NULL)) {
        return provider_await_refresh(x->lacks_key, r);
    }
    if (x->disabled && x->role == NULL) {
        return err_code(SLUICE_E_DENIED, r->err, "the subject %s is disabled", x->token.subject);
    }
    return x->verified != NULL ? SLUICE_E_OK : SLUICE_E_UNAUTHENTICATED;
}

/* ---- the session ---- */

static int issue_credentials(struct token_exchange *x, const Sluice__IamRequest *m,
                             struct caller *session, struct session_credentials *out)
{
    const struct access_state *state = access_get_state(x->lane->access);
    struct requested_policy policy;
    if (!session_request_resolve(state, x->partition, x->account, m, &policy, x->r->err)) {
        return SLUICE_E_INVALID;
    }
    if (session_token_issue(sealer_keys(x->lane->sealer), x->lane->env, x->partition, session,
                            policy.message, state->version, out) != SLUICE_E_OK) {
        return err_code(SLUICE_E_NOT_READY, x->r->err,
                        "cannot issue credentials: the vault of this node is not open");
    }
    snprintf(session->access_key, sizeof session->access_key, "%s", out->access_key);
    x->reply.credentials = &out->message;
    return SLUICE_E_OK;
}

static int start_session(struct token_exchange *x, struct session_credentials *credentials)
{
    struct sign_on *r = x->r;
    if (x->role == NULL) {
        return err_code(SLUICE_E_DENIED, r->err,
                        "Not authorized to perform sts:AssumeRoleWithWebIdentity: no role %s%s"
                        "trusts the token of %.100s",
                        x->wanted.name, x->wanted.name[0] != '\0' ? " " : "", x->token.subject);
    }
    if (x->reply.n_roles > 1) {
        return err_code(SLUICE_E_INVALID, r->err,
                        "several roles trust the token: name one, such as %.90s or %.90s",
                        x->reply.roles[0], x->reply.roles[1]);
    }
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.session = r->m->session[0] != '\0' ? r->m->session : x->session;
    m.duration_s = r->m->duration_s != 0 ? r->m->duration_s : x->role->max_session_s;
    m.document = r->m->policy;
    m.policy_arns = r->m->policy_arns;
    m.n_policy_arns = r->m->n_policy_arns;
    if (!session_request_check(&m, r->err) ||
        !iam_request_check_document(&m, iam_operation_find("AssumeRole"), x->partition, true,
                                    r->err)) {
        return SLUICE_E_INVALID;
    }
    if (m.duration_s > x->role->max_session_s) {
        return err_code(SLUICE_E_INVALID, r->err,
                        "the duration exceeds the limit of %u seconds for this role",
                        x->role->max_session_s);
    }
    role_become(&r->caller, x->account, x->role, x->session);
    r->caller.person = x->person;
    r->caller.session.issued_ms = x->now_ms;
    r->caller.session.expires_ms = (x->now_ms / 1000 + m.duration_s) * 1000;
    int code = r->options.for_connection ? 0 : issue_credentials(x, &m, &r->caller, credentials);
    r->result.session = code == SLUICE_E_OK ? &r->caller : NULL;
    return code;
}

static int exchange_token(struct token_exchange *x)
{
    struct sign_on *r = x->r;
    if ((r->redeemed != NULL || r->grant != NULL) && !is_for_sign_in(x)) {
        return err_code(SLUICE_E_UNAUTHENTICATED, r->err,
                        "the provider returned a token of another issuer or client");
    }
    x->reply.token = r->redeemed != NULL ? r->redeemed : x->reply.token;
    x->reply.refresh_token = r->redeemed != NULL ? r->refresh_token : x->reply.refresh_token;
    x->reply.issuer = (char *)(uintptr_t)x->token.issuer;
    x->reply.subject = (char *)(uintptr_t)x->token.subject;
    x->reply.email = (char *)(uintptr_t)web_get_string(x->token.claims, "email");
    x->reply.token_expires_ms = x->token.expires_ms;
    x->token.partial = may_lack_claims(x);
    name_session(x);
    struct session_credentials credentials;
    int code = check_claims(x);
    code = code == SLUICE_E_OK ? find_roles(x) : code;
    if (code == SLUICE_E_OK && r->m->kind == SLUICE__SIGN_ON__KIND__ASSUME) {
        code = start_session(x, &credentials);
    }
    if (code == SLUICE_E_OK) {
        r->err[0] = '\0';
        r->reply = message_clone(&x->reply.base);
    }
    x->reply.credentials = NULL;
    explicit_bzero(&credentials, sizeof credentials);
    return code;
}

/* Explains a refusal that missing claims may have caused. Returns the code to report. */
static int explain_refusal(const struct token_exchange *x, int code)
{
    struct sign_on *r = x->r;
    if (r->userinfo_error[0] != '\0') {
        err_append(r->err, "; %s", r->userinfo_error);
        r->result.unreachable = r->userinfo_may_recover;
    } else if (x->token.partial) {
        err_append(r->err, "; claims that it lacks are unknown");
    }
    return r->result.unreachable ? SLUICE_E_NOT_READY : code;
}

int sign_on_exchange_token(struct sign_on *r, const char *token)
{
    int code = userinfo_fetch(r, token);
    if (code != SLUICE_E_OK) {
        return code;
    }
    struct lane *l = r->service->lane;
    struct token_exchange x = {.r = r,
                               .lane = l,
                               .partition = aws_partition(l->settings.region),
                               .now_ms = env_wall_ms(l->env),
                               .reply = SLUICE__SIGN_ON_REPLY__INIT};
    x.reply.roles = xcalloc(ROLES_LISTED_MAX, sizeof(char *));
    iam_name_parse(IAM_ON_ROLE, r->m->role, &x.wanted); /* sign_on_start() has validated it */
    bool parsed = userinfo_parse_token(r, token, &x.token);
    code = parsed ? exchange_token(&x) : SLUICE_E_UNAUTHENTICATED;
    if (!parsed || code == SLUICE_E_DENIED) {
        code = explain_refusal(&x, code);
    }
    web_token_free(&x.token);
    str_free_list(x.reply.roles, x.reply.n_roles);
    return code;
}
