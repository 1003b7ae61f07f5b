/* Reads the input as a token, as its claims, as a stored provider with keys, and as a URL. */
#include "fuzz.h"

#include "server/access/web_identity.h"

#define ACCOUNT "000000000000"
/* {"alg":"ES256"} and {"sub":"a","exp":1}, with a signature of three bytes */
#define TOKEN "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIiwiZXhwIjoxfQ.AAAA"

static void convert_claims(const struct web_token *token)
{
    const struct access_cluster cluster = {.account = ACCOUNT, .region = "us-east-1"};
    struct access *a = access_make(NULL, NULL, &cluster, NULL);
    const struct web_identity identity = {token, ACCOUNT, "id.test", "s", &(struct caller){0}, 0};
    web_identity_visit_roles(a, &identity, "", NULL, NULL);
    web_token_has_audience(token, "app");
    access_unref(a);
}

static void use_keys(const char *jwks)
{
    char err[ERR_MAX];
    struct web_token token;
    json_t *keys = web_keys_parse(jwks, strlen(jwks), err);
    sluice_assert(web_token_parse(&token, TOKEN, err));
    sluice_assert(web_token_verify(&token, keys) != WEB_SIGNATURE_VALID);
    web_token_free(&token);
    json_decref(keys);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *string = memcpy(xcalloc(size + 1, 1), data, size), err[ERR_MAX];
    struct web_token token;
    if (!web_token_parse(&token, string, err)) {
        json_decref(token.claims);
        token.claims = json_loads(string, 0, NULL);
    }
    convert_claims(&token);
    web_token_free(&token);
    Sluice__OidcProvider *p = sluice__oidc_provider__unpack(NULL, size, data);
    if (p != NULL) {
        use_keys(p->jwks);
        sluice_assert(!iam_issuer_is_valid(p->url) || strpbrk(p->url, "@?# \\") == NULL);
    }
    sluice__oidc_provider__free_unpacked(p, NULL);
    free(string);
    return 0;
}
