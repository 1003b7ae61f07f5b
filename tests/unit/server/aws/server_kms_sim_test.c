/* The KMS endpoint of simulated nodes: what one node does the others know at once; keys work while the controller has no leader, for an hour; imported material expires. */
#include "tests/unit/server/aws/server_endpoint_fixture.h"

#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include "proto/base64.h"
#include "server/keys/keys.h"

static void open_three(struct world *w)
{
    w->tune = endpoint;
    world_open(w, 3);
}

/* The endpoint's first keys come a moment after the cluster is formed. */
static void create_key(struct world *w, const char *body, char id[1024])
{
    member(call(w, 200, "TrentService.CreateKey", body), "KeyId", id);
    CHECK(strlen(id) == 36);
}

static void encrypt_at(struct world *w, unsigned node, const char *key, char blob[1024])
{
    char body[1200];
    snprintf(body, sizeof body, "{\"KeyId\":\"%s\",\"Plaintext\":\"c2VjcmV0\"}", key);
    member(call_at(w, node, 200, "TrentService.Encrypt", body), "CiphertextBlob", blob);
}

static const char *decrypt_at(struct world *w, unsigned node, unsigned status, const char *blob)
{
    char body[1200];
    snprintf(body, sizeof body, "{\"CiphertextBlob\":\"%s\"}", blob);
    return call_at(w, node, status, "TrentService.Decrypt", body);
}

STORY(what_one_node_did_the_others_know)
{
    open_three(w);
    char key[1024], blob[1024], body[1200];
    create_key(w, "{}", key);
    encrypt_at(w, 1, key, blob); /* which may not have heard of the key */
    CHECK(strstr(decrypt_at(w, 2, 200, blob), "\"c2VjcmV0\"") != NULL);
    snprintf(body, sizeof body, "{\"KeyId\":\"%s\"}", key);
    call_at(w, 2, 200, "TrentService.DisableKey", body);
    CHECK(strstr(decrypt_at(w, 2, 400, blob), "DisabledException") != NULL); /* the node that did it, at once */
    call_at(w, 1, 200, "TrentService.EnableKey", body);
    CHECK(strstr(decrypt_at(w, 0, 200, blob), "\"c2VjcmV0\"") != NULL); /* and nobody says "disabled" from memory */
}

/* A dry run opens the ciphertext: that of another context would fail, and says so, unless the caller does not want to know. */
STORY(dry_runs_look_at_the_ciphertext)
{
    w->tune = endpoint;
    world_open(w, 1);
    char key[1024], blob[1024], body[2400];
    create_key(w, "{}", key);
    encrypt_at(w, 0, key, blob);
    static const struct { bool other_context, unseen; const char *error; } runs[] = {{false, false, "DryRunOperationException"}, {true, false, "InvalidCiphertextException"}, {true, true, "DryRunOperationException"}};
    static const char *const operations[] = {"TrentService.Decrypt", "TrentService.ReEncrypt"}, *const contexts[] = {"EncryptionContext", "SourceEncryptionContext"};
    for (unsigned i = 0; i < ARRAY_LEN(runs); i++) {
        for (unsigned k = 0; k < ARRAY_LEN(operations); k++) {
            snprintf(body, sizeof body, "{\"CiphertextBlob\":\"%s\",\"DestinationKeyId\":\"%s\",\"DryRun\":true,\"%s\":{%s}%s}", blob, key, contexts[k], runs[i].other_context ? "\"a\":\"b\"" : "",
                     runs[i].unseen ? ",\"DryRunModifiers\":[\"IGNORE_CIPHERTEXT\"]" : "");
            CHECK(strstr(call(w, 400, operations[k], body), runs[i].error) != NULL);
        }
    }
}

STORY(keys_work_for_an_hour_without_a_controller)
{
    open_three(w);
    char key[1024], blob[1024];
    create_key(w, "{}", key);
    encrypt_at(w, 0, key, blob);
    node_down(w, 1, SIM_CRASH_POWER);
    node_down(w, 2, SIM_CRASH_POWER);
    run_ms(w, 60000);
    CHECK(strstr(decrypt_at(w, 0, 200, blob), "\"c2VjcmV0\"") != NULL);
    run_ms(w, KEYS_STALE_MS);
    decrypt_at(w, 0, 503, blob); /* it may have been disabled meanwhile */
    node_up(w, 1);
    run_ms(w, 30000);
    CHECK(strstr(decrypt_at(w, 0, 200, blob), "\"c2VjcmV0\"") != NULL);
}

/* Material in base64 as a client of AWS wraps it: RSAES_OAEP_SHA_256 under the public key of GetParametersForImport. */
static void wrap(const char *public_key, const void *material, char out[1024])
{
    uint8_t der[1024], sealed[512];
    size_t n, bad_at, size = sizeof sealed;
    CHECK(base64_decode(der, public_key, strlen(public_key), &n, &bad_at) == BASE64_OK);
    const unsigned char *at = der;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &at, (long)n);
    EVP_PKEY_CTX *c = EVP_PKEY_CTX_new(key, NULL);
    CHECK(EVP_PKEY_encrypt_init(c) == 1 && EVP_PKEY_CTX_set_rsa_padding(c, RSA_PKCS1_OAEP_PADDING) == 1 && EVP_PKEY_CTX_set_rsa_oaep_md(c, EVP_sha256()) == 1);
    CHECK(EVP_PKEY_encrypt(c, sealed, &size, material, CRYPT_KEY) == 1);
    EVP_PKEY_CTX_free(c);
    EVP_PKEY_free(key);
    base64_encode(out, sealed, size);
    out[base64_encoded_size(size)] = '\0';
}

STORY(imported_material_expires)
{
    open_three(w);
    char key[1024], token[4096], public_key[1024], wrapped[1024], blob[1024], body[8192];
    create_key(w, "{\"Origin\":\"EXTERNAL\"}", key);
    snprintf(body, sizeof body, "{\"KeyId\":\"%s\",\"WrappingAlgorithm\":\"RSAES_OAEP_SHA_256\",\"WrappingKeySpec\":\"RSA_2048\"}", key);
    const char *answer = call_at(w, 1, 200, "TrentService.GetParametersForImport", body);
    member(answer, "PublicKey", public_key);
    member_long(answer, "ImportToken", token, sizeof token);
    wrap(public_key, "0123456789abcdef0123456789abcdef", wrapped);
    uint64_t until_s = env_wall_ms(w->env) / 1000 + 100;
    snprintf(body, sizeof body, "{\"KeyId\":\"%s\",\"ImportToken\":\"%s\",\"EncryptedKeyMaterial\":\"%s\",\"ValidTo\":%llu}", key, token, wrapped, (unsigned long long)until_s);
    call_at(w, 2, 200, "TrentService.ImportKeyMaterial", body); /* another node than the one that made the token */
    encrypt_at(w, 0, key, blob);
    run_ms(w, 120000);
    CHECK(strstr(decrypt_at(w, 0, 400, blob), "is pending import.") != NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_one_node_did_the_others_know),
        cmocka_unit_test(dry_runs_look_at_the_ciphertext),
        cmocka_unit_test(keys_work_for_an_hour_without_a_controller),
        cmocka_unit_test(imported_material_expires),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
