/* The pure parts of the KMS endpoint: what a ciphertext is bound to, and the keys under which material is imported. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <openssl/x509.h>

#include "proto/base.h"
#include "server/aws/aws_decode.h"
#include "server/aws/kms/kms_context.h"
#include "server/aws/kms/kms_wrap.h"

/* ---- encryption contexts ---- */

struct context { struct arena arena; char *body; struct crypt_bytes bytes; const char *wrong; };

static void context_make(struct context *x, const char *pairs)
{
    const struct aws_value *input;
    const char *message;
    size_t room = strlen(pairs) + 64;
    x->body = malloc(room);
    int n = snprintf(x->body, room, "{\"KeyId\":\"k\",\"Plaintext\":\"AA==\",\"EncryptionContext\":%s}", pairs);
    arena_init(&x->arena, AWS_DECODE_MEMORY);
    assert_int_equal(aws_decode(AWS_JSON, aws_operation(AWS_KMS_Encrypt)->input, x->body, (size_t)n, &x->arena, &input, &message), AWS_DECODED);
    x->wrong = kms_context(aws_member(input, AWS_M_EncryptionContext), &x->arena, &x->bytes);
}

static void context_free(struct context *x)
{
    arena_deinit(&x->arena);
    free(x->body);
}

static void expect_same(const char *a, const char *b, bool same)
{
    struct context x, y;
    context_make(&x, a);
    context_make(&y, b);
    assert_null(x.wrong);
    assert_null(y.wrong);
    bool equal = x.bytes.n == y.bytes.n && memcmp(x.bytes.p, y.bytes.p, x.bytes.n) == 0;
    if (equal != same) {
        fail_msg("%s and %s are %sthe same", a, b, equal ? "" : "not ");
    }
    context_free(&x);
    context_free(&y);
}

static void contexts_are_the_same_in_any_order_and_differ_otherwise(void **state)
{
    (void)state;
    expect_same("{\"a\":\"1\",\"b\":\"2\",\"ab\":\"3\"}", "{\"ab\":\"3\",\"b\":\"2\",\"a\":\"1\"}", true);
    expect_same("{}", "null", true);
    expect_same("{\"a\":\"1\"}", "{\"a\":\"2\"}", false);
    expect_same("{\"a\":\"1\"}", "{\"A\":\"1\"}", false);
    expect_same("{\"a\":\"bc\"}", "{\"ab\":\"c\"}", false);
    expect_same("{\"a\":\"\"}", "{}", false);
    expect_same("{\"a\":\"b\",\"c\":\"d\"}", "{\"a\":\"d\",\"c\":\"b\"}", false);
}

static void the_form_of_a_context_never_changes(void **state)
{
    (void)state;
    static const char form[] = "kms\0\1\0\0\0a\2\0\0\0xy\1\0\0\0b\0\0\0";
    struct context x;
    context_make(&x, "{\"b\":\"\",\"a\":\"xy\"}");
    assert_int_equal(x.bytes.n, sizeof form);
    assert_memory_equal(x.bytes.p, form, sizeof form);
    context_free(&x);
}

/* A context of n bytes, keys and values together. */
static bool takes(size_t n)
{
    char *pairs = malloc(n + 16);
    memcpy(pairs, "{\"a\":\"", 6);
    memset(pairs + 6, 'x', n - 1);
    memcpy(pairs + 6 + n - 1, "\"}", 3);
    struct context x;
    context_make(&x, pairs);
    bool taken = x.wrong == NULL;
    context_free(&x);
    free(pairs);
    return taken;
}

static void a_context_has_bounds(void **state)
{
    (void)state;
    assert_true(takes(KMS_CONTEXT_BYTES));
    assert_false(takes(KMS_CONTEXT_BYTES + 1));
}

/* ---- imported material ---- */

/* As a client of AWS does it. */
static size_t wrap(const struct kms_wrap_pair *pair, const EVP_MD *hash, const void *material, size_t n, uint8_t out[512])
{
    const unsigned char *at = pair->public_key;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &at, (long)pair->n_public);
    EVP_PKEY_CTX *c = EVP_PKEY_CTX_new(key, NULL);
    size_t size = 512;
    assert_true(EVP_PKEY_encrypt_init(c) == 1 && EVP_PKEY_CTX_set_rsa_padding(c, RSA_PKCS1_OAEP_PADDING) == 1 && EVP_PKEY_CTX_set_rsa_oaep_md(c, hash) == 1 &&
                EVP_PKEY_CTX_set_rsa_mgf1_md(c, hash) == 1 && EVP_PKEY_encrypt(c, out, &size, material, n) == 1);
    EVP_PKEY_CTX_free(c);
    EVP_PKEY_free(key);
    return size;
}

static void material_travels_under_a_pair(void **state)
{
    (void)state;
    struct kms_wrap_pair pair;
    uint8_t material[33], sealed[512], out[CRYPT_KEY];
    memset(material, 7, sizeof material);
    assert_true(kms_wrap_make(2048, &pair));
    struct crypt_bytes secret = {pair.secret, pair.n_secret};
    for (int sha_256 = 0; sha_256 < 2; sha_256++) {
        enum kms_wrapping with = sha_256 ? KMS_OAEP_SHA_256 : KMS_OAEP_SHA_1, other = sha_256 ? KMS_OAEP_SHA_1 : KMS_OAEP_SHA_256;
        size_t n = wrap(&pair, sha_256 ? EVP_sha256() : EVP_sha1(), material, CRYPT_KEY, sealed);
        memset(out, 0, sizeof out);
        assert_true(kms_wrap_open(secret, with, (struct crypt_bytes){sealed, n}, out));
        assert_memory_equal(out, material, CRYPT_KEY);
        assert_false(kms_wrap_open(secret, other, (struct crypt_bytes){sealed, n}, out));
        sealed[100] ^= 1;
        assert_false(kms_wrap_open(secret, with, (struct crypt_bytes){sealed, n}, out));
    }
    size_t n = wrap(&pair, EVP_sha256(), material, 33, sealed);
    assert_false(kms_wrap_open(secret, KMS_OAEP_SHA_256, (struct crypt_bytes){sealed, n}, out)); /* AES-256 takes 32 bytes */
    assert_false(kms_wrap_open((struct crypt_bytes){"no key", 6}, KMS_OAEP_SHA_256, (struct crypt_bytes){sealed, n}, out));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(contexts_are_the_same_in_any_order_and_differ_otherwise),
        cmocka_unit_test(the_form_of_a_context_never_changes),
        cmocka_unit_test(a_context_has_bounds),
        cmocka_unit_test(material_travels_under_a_pair),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
