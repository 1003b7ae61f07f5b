/* call_authenticate.c: identifies the caller by the request's signature: a user with an access key,
 * or a role's session with temporary credentials. With auth = off, any signature is accepted. */
#include "server/access/session_token.h"
#include "server/audit/audit.h"
#include "server/aws/aws_signature.h"
#include "server/aws/endpoint/call.h"
#include "server/aws/endpoint/call_pools.h"
#include "server/keys/seal.h"
#include "server/lane/lane_audit.h"

struct signed_request {
    struct call *call;
    const struct aws_request *head;
    const uint8_t *body_sha256;
    struct arena arena;
    struct aws_signature signature;
};

/* Fails the call, counts it, and writes the named access key to the audit log. Returns false. */
static bool refuse_caller(struct call *c, struct aws_text access_key, enum aws_error e,
                          const char *message)
{
    char action[64];
    struct caller named = c->caller;
    snprintf(action, sizeof action, "%s:%s", c->op->service->name, c->op->name);
    access_key_named(c->k->lane->access, access_key.p, access_key.n, named.access_key);
    c->k->metrics.signatures_refused_total++;
    if (c->k->signing != NULL) {
        lane_audit(c->k->lane, &(struct audit_event){.action = action,
                                                     .caller = &named,
                                                     .outcome = AUDIT_UNAUTHENTICATED,
                                                     .reason = message});
    }
    call_fail_text(c, e, message);
    return false;
}

/* IAM and STS are global, so clients may sign for the main region of the partition. Returns that
 * region if the request does so, otherwise NULL. */
static const char *find_global_region(const struct signed_request *x)
{
    static const char *const regions[] = {"us-east-1", "aws-global", "cn-north-1", "us-gov-west-1"};
    const char *service = x->call->op->service->name;
    bool global = strcmp(service, "iam") == 0 || strcmp(service, "sts") == 0;
    for (size_t i = 0; global && i < ARRAY_LEN(regions); i++) {
        if (aws_text_is(x->signature.region, regions[i])) {
            return regions[i];
        }
    }
    return NULL;
}

static bool verify_signature(struct signed_request *x, const char *access_key, const char *secret)
{
    struct call *c = x->call;
    const struct aws_signature *s = &x->signature;
    const char *global = s->scoped ? find_global_region(x) : NULL, *message;
    struct aws_verify_options o = {.now_s = (int64_t)(env_wall_ms(c->k->env) / 1000),
                                   .region = global != NULL ? global : call_region(c),
                                   .service = c->op->service->name,
                                   .body_sha256 = x->body_sha256};
    uint8_t key[AWS_SHA256];
    if (global != NULL) { /* the cache holds the keys of one region */
        aws_signing_key((struct aws_text){secret, strlen(secret)}, s->date, s->region, s->service,
                        key);
        o.key = key;
    } else if (s->scoped) { /* otherwise the request is refused before the key is used */
        const struct signing_scope scope = {.version = access_version(c->k->lane->access),
                                            .id = access_key,
                                            .secret = secret,
                                            .date = s->date,
                                            .region = o.region,
                                            .service = o.service};
        o.key = signing_key(c->k->signing, &scope);
    }
    enum aws_error e = aws_signature_verify(x->head, s, &x->arena, &o, &message);
    explicit_bzero(key, sizeof key);
    return e == AWS_E_NONE || refuse_caller(c, s->access_key, e, message);
}

static int open_session(const struct lane *l, const struct aws_signature *s, struct caller *caller,
                        char secret[SECRET_MADE + 1])
{
    const struct aws_text token = s->security_token;
    if (!session_token_has_prefix(token.p, token.n)) {
        return SLUICE_E_UNAUTHENTICATED;
    }
    int code = session_token_open_once(sealer_keys(l->sealer), l->access, token.p, token.n, caller,
                                       secret);
    return code == 0 && !aws_text_is(s->access_key, caller->access_key) ? SLUICE_E_UNAUTHENTICATED
                                                                        : code;
}

static bool identify_caller(struct signed_request *x, char session_secret[SECRET_MADE + 1])
{
    struct call *c = x->call;
    const struct access *users = c->k->lane->access;
    const struct aws_text key = x->signature.access_key;
    struct caller caller = c->caller;
    const char *secret = session_secret;
    int code = access_has_users(users) ? access_by_key(users, key.p, key.n, &caller, &secret)
                                       : SLUICE_E_KEY_UNAVAILABLE;
    code = code == SLUICE_E_UNAUTHENTICATED
               ? open_session(x->call->k->lane, &x->signature, &caller, session_secret)
               : code;
    if (code == SLUICE_E_KEY_UNAVAILABLE || code == SLUICE_E_NOT_READY) {
        call_fail_text(c, AWS_E_ServiceUnavailable,
                       "The cluster's access keys are currently unavailable on this node.");
        return false;
    }
    if (code == SLUICE_E_BUSY) {
        call_fail_text(c, AWS_E_ServiceUnavailable, SESSION_POLICIES_FULL);
        return false;
    }
    if (code != 0) {
        return refuse_caller(c, key, AWS_E_UnrecognizedClientException,
                             "The security token included in the request is invalid.");
    }
    if (!verify_signature(x, caller.access_key, secret)) {
        return false;
    }
    if (caller_is_role(&caller) && env_wall_ms(c->k->env) >= caller.session.expires_ms) {
        c->k->metrics.sessions_expired_total++;
        return refuse_caller(c, key, AWS_E_ExpiredTokenException,
                             "The security token included in the request is expired");
    }
    c->k->metrics.session_calls_total += caller_is_role(&caller);
    c->caller = caller;
    lane_audit_connect(c->k->lane, &caller, "aws");
    memcpy(c->account, caller.account, sizeof caller.account);
    return true;
}

/* With auth = off a session restricts nothing, but GetCallerIdentity still names it. */
static void name_session(struct signed_request *x, char secret[SECRET_MADE + 1])
{
    struct caller *anyone = &x->call->caller, session = *anyone;
    if (strcmp(x->call->op->name, "GetCallerIdentity") == 0 &&
        open_session(x->call->k->lane, &x->signature, &session, secret) == 0) {
        *anyone = session;
        anyone->kind = CALLER_ANYONE;
    }
}

struct tenant_key call_find_claimed_user(const struct lane *l, const struct aws_request *r)
{
    struct arena arena;
    arena_init(&arena, AWS_SIGNATURE_MEMORY);
    struct aws_signature s;
    struct caller caller = {0};
    char secret[SECRET_MADE + 1];
    const char *unused;
    bool known = access_has_users(l->access) &&
                 aws_signature_parse(r, &arena, &s, &unused) == AWS_E_NONE &&
                 (access_by_key(l->access, s.access_key.p, s.access_key.n, &caller, &unused) == 0 ||
                  open_session(l, &s, &caller, secret) == 0);
    explicit_bzero(secret, sizeof secret);
    arena_deinit(&arena);
    const struct rights rights = lane_rights(l);
    struct tenant tenant =
        known ? tenant_of_caller(&caller) : (struct tenant){.account = "", .user = ""};
    tenant.administrator = known && caller_is_administrator(&rights, &caller);
    return tenant_key_make(&tenant);
}

bool call_authenticate(struct call *c, const struct aws_request *r,
                       const uint8_t body_sha256[AWS_SHA256])
{
    struct signed_request x = {.call = c, .head = r, .body_sha256 = body_sha256};
    arena_init(&x.arena, AWS_SIGNATURE_MEMORY);
    char secret[SECRET_MADE + 1];
    const char *message;
    enum aws_error e = aws_signature_parse(r, &x.arena, &x.signature, &message);
    bool ok = e == AWS_E_NONE || refuse_caller(c, x.signature.access_key, e, message);
    if (ok && c->k->signing != NULL) {
        ok = identify_caller(&x, secret) && call_admit(c);
    } else if (ok && x.signature.security_token.n > 0) {
        name_session(&x, secret);
    }
    explicit_bzero(secret, sizeof secret);
    arena_deinit(&x.arena);
    return ok;
}
