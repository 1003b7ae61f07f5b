/* authorization_code.c: the node's part of a person's sign-in (RFC 6749, section 4.1, with PKCE). */
#include <stdlib.h>

#include "proto/message.h"
#include "proto/sigv4.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"
#include "server/keys/keyring.h"
#include "server/keys/seal.h"
#include "server/oidc/oidc_impl.h"

enum { VERIFIER_MIN = 43 };

static Sluice__SignOnProvider *describe_provider(const struct oidc_provider *p)
{
    char arn[IAM_ARN_SIZE], scopes[] = "openid email profile";
    provider_format_arn(p, arn);
    Sluice__SignOnProvider m = SLUICE__SIGN_ON_PROVIDER__INIT;
    m.arn = arn;
    m.issuer = p->info->url;
    m.client_id = p->info->sign_in_client;
    m.scopes = p->info->scopes[0] != '\0' ? p->info->scopes : scopes;
    m.authorization_endpoint =
        (char *)(uintptr_t)web_get_string(p->discovery, "authorization_endpoint");
    return message_clone(&m.base);
}

int sign_on_list_providers(struct sign_on *r)
{
    size_t n = 0;
    struct oidc_provider *p;
    TAILQ_FOREACH(p, &r->service->providers, link)
    {
        bool first_attempt = p->discovery == NULL && p->http != NULL && p->error[0] == '\0';
        if (first_attempt && p->info->sign_in_client[0] != '\0') {
            return provider_await_refresh(p, r);
        }
        n++;
    }
    r->reply = xmalloc(sizeof *r->reply);
    sluice__sign_on_reply__init(r->reply);
    r->reply->providers = xcalloc(n + 1, sizeof(void *));
    TAILQ_FOREACH(p, &r->service->providers, link)
    {
        if (p->info->sign_in_client[0] != '\0') {
            r->reply->providers[r->reply->n_providers++] = describe_provider(p);
        }
    }
    return SLUICE_E_OK;
}

static void on_token_response(void *arg, const struct remote_response *response)
{
    struct sign_on *r = arg;
    r->http = NULL;
    json_t *body = json_loadb((const char *)response->body, response->body_len, 0, NULL);
    const char *token = web_get_string(body, "id_token");
    int status = response->status;
    if (status == 200 && token[0] != '\0') {
        r->redeemed = xstrdup(token);
        r->number = ++r->service->requests; /* its key may be newer than the request */
        sign_on_resume(r);
    } else if (status == 200 || status == 400 || status == 401 || status == 403) {
        err_set(r->err, "the provider issued no ID token for the code: %.40s (%.140s)",
                web_get_string(body, "error"), web_get_string(body, "error_description"));
        sign_on_finish(r, SLUICE_E_UNAUTHENTICATED);
    } else {
        r->result.unreachable = true;
        err_set(r->err, "the provider's token endpoint is unavailable: %s", response->error);
        sign_on_finish(r, SLUICE_E_NOT_READY);
    }
    json_decref(body);
}

static void append_encoded(struct strbuf *b, const char *prefix, const char *value)
{
    size_t n = strlen(value);
    strbuf_puts(b, prefix);
    strbuf_commit(b, sigv4_encode(strbuf_reserve(b, 3 * n), value, n, false));
}

static bool accepts_basic(const struct oidc_provider *p)
{
    const json_t *methods = json_object_get(p->discovery, "token_endpoint_auth_methods_supported");
    for (size_t i = 0; i < json_array_size(methods); i++) {
        const char *method = json_string_value(json_array_get(methods, i));
        if (method != NULL && strcmp(method, "client_secret_basic") == 0) {
            return true;
        }
    }
    return methods == NULL;
}

static void post_code(struct sign_on *r, const struct oidc_provider *p, const char *secret)
{
    struct strbuf form = {0}, user = {0}, password = {0};
    append_encoded(&form, "grant_type=authorization_code&code=", r->m->code);
    append_encoded(&form, "&code_verifier=", r->m->code_verifier);
    append_encoded(&form, "&redirect_uri=", r->m->redirect_uri);
    if (secret[0] != '\0' && accepts_basic(p)) {
        append_encoded(&user, "", p->info->sign_in_client);
        append_encoded(&password, "", secret);
    } else {
        append_encoded(&form, "&client_id=", p->info->sign_in_client);
        append_encoded(&form, secret[0] != '\0' ? "&client_secret=" : "", secret);
    }
    const struct provider_request request = {.url = web_get_string(p->discovery, "token_endpoint"),
                                             .ca = p->info->ca,
                                             .form = form.data,
                                             .user = user.data,
                                             .secret = password.data,
                                             .done = on_token_response,
                                             .arg = r};
    r->http = provider_http_start(r->service->lane->env, &request);
    str_free_secret(form.data);
    str_free_secret(password.data);
    free(user.data);
}

static bool open_secret(const struct oidc_provider *p, char secret[PROVIDER_SECRET_MAX + 1])
{
    const struct keyring *keys = sealer_keys(p->service->lane->sealer);
    const struct crypt_bytes sealed = {p->info->sealed_secret.data, p->info->sealed_secret.len};
    char storage[IAM_ARN_SIZE];
    struct crypt_bytes context = provider_get_context(p->name.account, p->name.name, storage);
    return sealed.n == 0 || (keys != NULL && sealed.n <= PROVIDER_SECRET_MAX + KEYRING_BLOB &&
                             keyring_decrypt(keys, context, sealed, secret, NULL) == 0);
}

int sign_on_redeem_code(struct sign_on *r)
{
    const Sluice__SignOn *m = r->m;
    if (m->code[0] == '\0' || m->nonce[0] == '\0' || strlen(m->code_verifier) < VERIFIER_MIN) {
        return err_code(SLUICE_E_INVALID, r->err,
                        "a code, a nonce and a PKCE verifier are required");
    }
    struct oidc_provider *p = provider_find(r->service, m->provider);
    if (p != NULL && p->discovery == NULL && p->info->jwks[0] == '\0') {
        return provider_await_refresh(p, r);
    }
    if (p == NULL || p->info->sign_in_client[0] == '\0' ||
        json_object_get(p->discovery, "token_endpoint") == NULL) {
        return err_code(SLUICE_E_INVALID, r->err, "the provider does not exist or has no sign-in");
    }
    char secret[PROVIDER_SECRET_MAX + 1] = "";
    int code = open_secret(p, secret)
                   ? sign_on_enter(r, SIGN_ON_REDEEMS, p->name.account)
                   : err_code(SLUICE_E_NOT_READY, r->err,
                              "this node currently cannot decrypt the provider's client secret");
    if (code == SIGN_ON_PENDING) {
        post_code(r, p, secret);
    }
    explicit_bzero(secret, sizeof secret);
    return code;
}
