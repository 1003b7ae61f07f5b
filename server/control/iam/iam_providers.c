/* iam_providers.c: OpenID Connect providers; see iam_impl.h. */
#include <openssl/err.h>
#include <openssl/pem.h>

#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/str.h"
#include "server/access/web_identity.h"
#include "server/control/iam/iam_impl.h"
#include "server/keys/keyring.h"
#include "server/keys/keys.h"
#include "server/oidc/sign_on.h"

enum { PROVIDERS_MAX = 100, CLIENT_ID_MAX = 255, THUMBPRINT_SIZE = 40, DOCUMENT_MAX = 32 << 10 };

/* ---- validation ---- */

/* Returns true for up to `max` printable ASCII characters. */
static bool is_printable(const char *s, size_t max)
{
    size_t n = 0;
    while (s[n] >= ' ' && s[n] <= '~') {
        n++;
    }
    return s[n] == '\0' && n <= max;
}

static bool check_static_keys(const char *jwks, char err[ERR_MAX])
{
    json_t *keys = web_keys_parse(jwks, strlen(jwks), err);
    bool ok =
        keys != NULL &&
        (json_array_size(keys) > 0 ||
         err_fail(
             err,
             "the key set has no valid key for signatures: EC, or RSA with at least 2048 bits"));
    json_decref(keys);
    return ok;
}

static bool check_certificates(const char *pem, char err[ERR_MAX])
{
    BIO *bio = strstr(pem, "PRIVATE KEY") == NULL ? BIO_new_mem_buf(pem, -1) : NULL;
    STACK_OF(X509_INFO) *all =
        bio != NULL ? PEM_X509_INFO_read_bio(bio, NULL, NULL, (void *)"") : NULL;
    bool found = false;
    for (int i = 0; i < sk_X509_INFO_num(all); i++) {
        found |= sk_X509_INFO_value(all, i)->x509 != NULL;
    }
    sk_X509_INFO_pop_free(all, X509_INFO_free);
    BIO_free(bio);
    ERR_clear_error(); /* the thread's TLS connections would take it for their own */
    return found ||
           err_fail(err, "ca must contain complete certificates in PEM format, and no private key");
}

static bool check_scopes(const char *scopes, char err[ERR_MAX])
{
    char padded[CLIENT_ID_MAX + 3];
    snprintf(padded, sizeof padded, " %s ", scopes);
    return strstr(padded, " openid ") != NULL ||
           err_fail(err, "the scopes must include openid, and be separated by spaces");
}

static const struct provider_setting {
    const char *name;
    size_t offset; /* 0: the value is sealed */
    size_t max;
    bool (*check)(const char *value, char err[ERR_MAX]);
} settings[] = {
    {"ca", offsetof(Sluice__OidcProvider, ca), DOCUMENT_MAX, check_certificates},
    {"jwks", offsetof(Sluice__OidcProvider, jwks), DOCUMENT_MAX, check_static_keys},
    {"sign_in_client", offsetof(Sluice__OidcProvider, sign_in_client), CLIENT_ID_MAX, NULL},
    {"scopes", offsetof(Sluice__OidcProvider, scopes), CLIENT_ID_MAX, check_scopes},
    {"client_secret", 0, PROVIDER_SECRET_MAX, NULL},
};

/* ---- changes ---- */

static int seal_secret(struct iam_context *x, const char *secret)
{
    struct controller *c = x->call->c;
    const struct keyring *keys = keys_keyring(c->o.keys);
    ProtobufCBinaryData *sealed = &x->provider->sealed_secret;
    sealed->len = secret[0] != '\0' ? strlen(secret) + KEYRING_BLOB : 0;
    sealed->data = iam_alloc(x, sealed->len, 1);
    char storage[IAM_ARN_SIZE];
    struct crypt_bytes context = provider_get_context(x->target.account, x->target.name, storage);
    if (sealed->len == 0 || (keys != NULL && keyring_keys(keys)->own != NULL &&
                             keyring_encrypt(keys, c->o.env, keyring_keys(keys)->own->id, context,
                                             crypt_text(secret), sealed->data) == 0)) {
        return SLUICE_E_OK;
    }
    return err_code(SLUICE_E_KEY_UNAVAILABLE, x->err,
                    "cannot encrypt the secret: the vault of the controller's leader is not open");
}

static int apply_setting(struct iam_context *x, const Sluice__Tag *pair)
{
    size_t i = ARRAY_INDEX_OF(settings, ARRAY_LEN(settings), .name, pair->key);
    if (i == ARRAY_LEN(settings)) {
        return err_code(SLUICE_E_INVALID, x->err, "unknown setting of a provider");
    }
    const struct provider_setting *s = &settings[i];
    size_t n = strlen(pair->value);
    bool document = s->max == DOCUMENT_MAX;
    if (document ? n > s->max || !utf8_valid(pair->value, n) : !is_printable(pair->value, s->max)) {
        return err_code(SLUICE_E_INVALID, x->err, "%s must have at most %zu %s", s->name, s->max,
                        document ? "bytes of UTF-8" : "ASCII characters, on one line");
    }
    if (pair->value[0] != '\0' && s->check != NULL && !s->check(pair->value, x->err)) {
        return SLUICE_E_INVALID;
    }
    if (s->offset == 0) {
        return seal_secret(x, pair->value);
    }
    memcpy((char *)x->provider + s->offset, &pair->value, sizeof pair->value);
    return SLUICE_E_OK;
}

static int change_client_ids(struct iam_context *x, bool add)
{
    Sluice__OidcProvider *p = x->provider;
    for (size_t i = 0; i < x->m->n_client_ids; i++) {
        char *id = x->m->client_ids[i];
        if (id[0] == '\0' || !is_printable(id, CLIENT_ID_MAX)) {
            return err_code(SLUICE_E_INVALID, x->err,
                            "a client id must have 1 to %d ASCII characters", CLIENT_ID_MAX);
        }
        size_t at = ARRAY_INDEX_OF(p->client_ids, p->n_client_ids, , id);
        if (add && at == IAM_CLIENT_IDS_MAX) {
            return err_code(SLUICE_E_LIMIT, x->err, "a provider is limited to %d client ids",
                            IAM_CLIENT_IDS_MAX);
        }
        if (add && at == p->n_client_ids) {
            p->client_ids = iam_insert(x, p->client_ids, &p->n_client_ids, at, id);
        } else if (!add && at < p->n_client_ids) {
            iam_remove(p->client_ids, &p->n_client_ids, at);
        }
    }
    return SLUICE_E_OK;
}

static int set_thumbprints(struct iam_context *x)
{
    for (size_t i = 0; i < x->m->n_thumbprints; i++) {
        const char *s = x->m->thumbprints[i];
        if (i == IAM_THUMBPRINTS_MAX || strlen(s) != THUMBPRINT_SIZE ||
            !is_printable(s, THUMBPRINT_SIZE)) {
            return err_code(SLUICE_E_INVALID, x->err,
                            "a provider has up to %d thumbprints of %d characters",
                            IAM_THUMBPRINTS_MAX, THUMBPRINT_SIZE);
        }
    }
    x->provider->thumbprints = x->m->thumbprints;
    x->provider->n_thumbprints = x->m->n_thumbprints;
    return SLUICE_E_OK;
}

/* Applies the request's settings. Its client ids, if it has any, replace the provider's. */
static int update_provider(struct iam_context *x)
{
    if (x->m->n_settings > ARRAY_LEN(settings)) {
        return err_code(SLUICE_E_INVALID, x->err, "a setting is unknown or repeated");
    }
    if (x->m->n_client_ids > 0) {
        x->provider->n_client_ids = 0;
    }
    const char *ca = x->provider->ca;
    int code = change_client_ids(x, true);
    for (size_t i = 0; i < x->m->n_settings && code == SLUICE_E_OK; i++) {
        code = apply_setting(x, x->m->settings[i]);
    }
    if (strcmp(ca, x->provider->ca) != 0 || x->provider->jwks[0] != '\0') {
        x->provider->fetched_jwks = iam_alloc(x, 1, 1); /* their source is no longer trusted */
    }
    return code;
}

static int create_provider(struct iam_context *x)
{
    if (!iam_issuer_is_valid(x->m->provider)) {
        return err_code(SLUICE_E_INVALID, x->err,
                        "a provider's URL must begin with https://, unless its host is a loopback "
                        "address");
    }
    if (access_state_count(x->state, ACCESS_PROVIDER) >= PROVIDERS_MAX) {
        return err_code(SLUICE_E_LIMIT, x->err,
                        "a cluster is limited to %d providers: delete one first", PROVIDERS_MAX);
    }
    Sluice__OidcProvider *p = x->provider = iam_alloc(x, 1, sizeof *p);
    sluice__oidc_provider__init(p);
    p->url = x->m->provider;
    p->created_ms = controller_time(x->call->c);
    int code = update_provider(x);
    code = code == SLUICE_E_OK ? set_thumbprints(x) : code;
    return code == SLUICE_E_OK ? iam_change_tags(x, &p->tags, &p->n_tags) : code;
}

static int edit_provider(struct iam_context *x)
{
    switch (x->op->id) {
    case IAM_CreateOpenIDConnectProvider:
        return create_provider(x);
    case IAM_DeleteOpenIDConnectProvider:
        x->provider = NULL;
        return SLUICE_E_OK;
    case IAM_UpdateOpenIDConnectProvider:
        return update_provider(x);
    case IAM_UpdateOpenIDConnectProviderThumbprint:
        return set_thumbprints(x);
    case IAM_AddClientIDToOpenIDConnectProvider:
    case IAM_RemoveClientIDFromOpenIDConnectProvider:
        return x->m->n_client_ids == 1
                   ? change_client_ids(x, x->op->id == IAM_AddClientIDToOpenIDConnectProvider)
                   : err_code(SLUICE_E_INVALID, x->err, "one client id is required");
    default:
        return iam_change_tags(x, &x->provider->tags, &x->provider->n_tags);
    }
}

int iam_change_provider(struct iam_context *x)
{
    int code = edit_provider(x);
    const Sluice__OidcProvider *p = x->provider;
    if (code != SLUICE_E_OK || p == NULL || p->sign_in_client[0] == '\0') {
        return code;
    }
    if (p->jwks[0] != '\0') {
        return err_code(SLUICE_E_INVALID, x->err,
                        "a provider with static keys cannot have a sign-in client, because nodes "
                        "never contact it");
    }
    return str_in_list(p->sign_in_client, (const char *const *)p->client_ids, p->n_client_ids)
               ? SLUICE_E_OK
               : err_code(SLUICE_E_INVALID, x->err,
                          "the sign-in client %.100s must be one of the provider's client ids",
                          p->sign_in_client);
}

/* If the entry fails, the next refresh causes another one. */
static void ignore_result(void *arg, int code, const struct controller_result *r)
{
    (void)arg, (void)code, (void)r;
}

void iam_store_provider_keys(struct controller *c)
{
    struct controller_entry e = {.kind = CONTROLLER_ACCESS};
    uint8_t *body = controller_proposing(c, CONTROLLER_ACCESS)
                        ? NULL
                        : sign_on_take_changed_keys(c->o.node->lanes[0], &e.access);
    if (body != NULL) {
        controller_propose(c, &e, ignore_result, c);
    }
    free(body);
}

/* ---- replies ---- */

static void add_provider(struct iam_context *x, Sluice__IamReply *reply, Sluice__OidcProvider *p,
                         const char *name)
{
    if (p == NULL) {
        p = iam_alloc(x, 1, sizeof *p);
        sluice__oidc_provider__init(p);
    }
    p->arn = iam_alloc(x, IAM_ARN_SIZE, 1);
    iam_arn_format(p->arn, IAM_ON_PROVIDER, x->partition, x->target.account, "/", name);
    p->has_secret = p->sealed_secret.len > 0;
    p->sealed_secret.len = 0;
    p->fetched_jwks = iam_alloc(x, 1, 1);
    reply->providers = iam_insert(x, reply->providers, &reply->n_providers, reply->n_providers, p);
}

void iam_describe_providers(struct iam_context *x, Sluice__IamReply *reply)
{
    const char *account = x->target.account;
    if (x->op->id == IAM_ListOpenIDConnectProviders) {
        unsigned at = access_state_position(x->state, ACCESS_PROVIDER, account, "");
        for (; at < access_state_position(x->state, ACCESS_PROVIDER, account, "\x7f"); at++) {
            add_provider(x, reply, NULL, x->state->objects[at].name);
        }
        return;
    }
    bool whole = x->op->id == IAM_GetOpenIDConnectProvider;
    add_provider(x, reply, whole ? x->provider : NULL, x->target.name);
    reply->providers[0]->tags = x->op->changes ? x->m->tags : x->provider->tags;
    reply->providers[0]->n_tags = x->op->changes ? x->m->n_tags : x->provider->n_tags;
}
