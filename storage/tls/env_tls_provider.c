/* A built-in OpenSSL provider with AES-128-GCM and AES-256-GCM; see provider-cipher(7).
 *
 * It is loaded into a private library context, so libssl is its only caller. It supports the calls
 * that TLS 1.3 makes for a record: nonce, additional data, text, tag. Any other order fails.
 * In TLS 1.2 the cipher also frames records, so those connections are passed on to OpenSSL's. */
#include "storage/tls/env_tls_provider.h"

#include <openssl/core_dispatch.h>
#include <openssl/core_names.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>

#include "proto/gcm_vector.h"

#define PROVIDER_NAME "sluice"
#define PROVIDER_PROPERTY "provider=" PROVIDER_NAME

enum tls_record_step { RECORD_NEEDS_NONCE, RECORD_NEEDS_AAD, RECORD_IN_TEXT };

struct tls_record_cipher {
    struct gcm_vector *vector;
    EVP_CIPHER_CTX *tls12; /* if set, it handles all calls */
    enum tls_record_step step;
    bool encrypt, has_key, has_tag;
    size_t key_size;
    uint8_t key[GCM_KEY_256], nonce[CRYPT_NONCE], tag[CRYPT_TAG];
};

static void free_cipher(void *arg)
{
    struct tls_record_cipher *c = arg;
    gcm_vector_free(c->vector);
    EVP_CIPHER_CTX_free(c->tls12);
    OPENSSL_clear_free(c, sizeof *c);
}

static void *create_cipher(size_t key_size)
{
    struct tls_record_cipher *c = OPENSSL_zalloc(sizeof *c);
    if (c == NULL) {
        return NULL;
    }
    c->key_size = key_size;
    c->vector = gcm_vector_create(key_size);
    if (c->vector == NULL) {
        free_cipher(c);
        return NULL;
    }
    return c;
}

static bool switch_to_tls12(struct tls_record_cipher *c)
{
    const EVP_CIPHER *cipher = c->key_size == GCM_KEY_128 ? EVP_aes_128_gcm() : EVP_aes_256_gcm();
    c->tls12 = EVP_CIPHER_CTX_new();
    return c->tls12 != NULL && c->has_key &&
           EVP_CipherInit_ex2(c->tls12, cipher, c->key, NULL, c->encrypt, NULL) == 1;
}

static bool is_whole_tag(const OSSL_PARAM *p)
{
    return p->data_type == OSSL_PARAM_OCTET_STRING && p->data != NULL && p->data_size == CRYPT_TAG;
}

static bool set_cipher_param(struct tls_record_cipher *c, const OSSL_PARAM *p)
{
    if (strcmp(p->key, OSSL_CIPHER_PARAM_AEAD_TAG) == 0) {
        c->has_tag = !c->encrypt && is_whole_tag(p);
        if (c->has_tag) {
            memcpy(c->tag, p->data, CRYPT_TAG);
        }
        return c->has_tag;
    }
    if (strcmp(p->key, OSSL_CIPHER_PARAM_AEAD_IVLEN) == 0) {
        size_t size;
        return OSSL_PARAM_get_size_t(p, &size) == 1 && size == CRYPT_NONCE;
    }
    if (strcmp(p->key, OSSL_CIPHER_PARAM_AEAD_TLS1_IV_FIXED) == 0) {
        return switch_to_tls12(c);
    }
    return true; /* providers must ignore unknown parameters */
}

static int set_cipher_params(void *arg, const OSSL_PARAM params[])
{
    struct tls_record_cipher *c = arg;
    for (const OSSL_PARAM *p = params; c->tls12 == NULL && p != NULL && p->key != NULL; p++) {
        if (!set_cipher_param(c, p)) {
            return 0;
        }
    }
    return c->tls12 != NULL ? EVP_CIPHER_CTX_set_params(c->tls12, params) : 1;
}

static int get_constant_param(size_t key_size, OSSL_PARAM *p)
{
    const struct {
        const char *name;
        size_t value;
    } constants[] = {
        {OSSL_CIPHER_PARAM_IVLEN, CRYPT_NONCE},     {OSSL_CIPHER_PARAM_KEYLEN, key_size},
        {OSSL_CIPHER_PARAM_AEAD_TAGLEN, CRYPT_TAG}, {OSSL_CIPHER_PARAM_MODE, EVP_CIPH_GCM_MODE},
        {OSSL_CIPHER_PARAM_BLOCK_SIZE, 1},          {OSSL_CIPHER_PARAM_AEAD, 1},
        {OSSL_CIPHER_PARAM_CUSTOM_IV, 1},
    };
    for (size_t i = 0; i < sizeof constants / sizeof *constants; i++) {
        if (strcmp(p->key, constants[i].name) == 0) {
            return OSSL_PARAM_set_size_t(p, constants[i].value);
        }
    }
    return 1;
}

static int get_algorithm_params(size_t key_size, OSSL_PARAM params[])
{
    int ok = 1;
    for (OSSL_PARAM *p = params; ok && p != NULL && p->key != NULL; p++) {
        ok = get_constant_param(key_size, p);
    }
    return ok;
}

static int get_cipher_params(void *arg, OSSL_PARAM params[])
{
    struct tls_record_cipher *c = arg;
    if (c->tls12 != NULL) {
        return EVP_CIPHER_CTX_get_params(c->tls12, params);
    }
    int ok = 1;
    for (OSSL_PARAM *p = params; ok && p != NULL && p->key != NULL; p++) {
        if (strcmp(p->key, OSSL_CIPHER_PARAM_AEAD_TAG) == 0) {
            ok = c->encrypt && c->has_tag && OSSL_PARAM_set_octet_string(p, c->tag, CRYPT_TAG);
        } else {
            ok = get_constant_param(c->key_size, p);
        }
    }
    return ok;
}

/* The key and the nonce are both optional. */
static int init_cipher(struct tls_record_cipher *c, bool encrypt, struct crypt_bytes key,
                       struct crypt_bytes nonce, const OSSL_PARAM params[])
{
    if ((key.p != NULL && key.n != c->key_size) || (nonce.p != NULL && nonce.n != CRYPT_NONCE)) {
        return 0;
    }
    if (c->tls12 != NULL) {
        return EVP_CipherInit_ex2(c->tls12, NULL, key.p, nonce.p, encrypt, params);
    }
    c->encrypt = encrypt;
    c->has_tag = false;
    c->step = RECORD_NEEDS_NONCE;
    if (key.p != NULL) {
        memcpy(c->key, key.p, key.n);
        gcm_vector_set_key(c->vector, c->key);
        c->has_key = true;
    }
    if (nonce.p != NULL && c->has_key) {
        memcpy(c->nonce, nonce.p, nonce.n);
        c->step = RECORD_NEEDS_AAD;
    }
    return set_cipher_params(c, params);
}

static int init_encryption(void *c, const uint8_t *key, size_t key_size, const uint8_t *nonce,
                           size_t nonce_size, const OSSL_PARAM params[])
{
    return init_cipher(c, true, (struct crypt_bytes){key, key_size},
                       (struct crypt_bytes){nonce, nonce_size}, params);
}

static int init_decryption(void *c, const uint8_t *key, size_t key_size, const uint8_t *nonce,
                           size_t nonce_size, const OSSL_PARAM params[])
{
    return init_cipher(c, false, (struct crypt_bytes){key, key_size},
                       (struct crypt_bytes){nonce, nonce_size}, params);
}

/* If out is NULL, the input is additional data. */
static int update_record(void *arg, uint8_t *out, size_t *written, size_t capacity,
                         const uint8_t *in, size_t size)
{
    struct tls_record_cipher *c = arg;
    if (size > INT_MAX || (out != NULL && capacity < size)) {
        return 0;
    }
    if (c->tls12 != NULL) {
        int n = 0;
        int ok = EVP_CipherUpdate(c->tls12, out, &n, in, (int)size);
        *written = (size_t)n;
        return ok;
    }
    if (c->step != (out == NULL ? RECORD_NEEDS_AAD : RECORD_IN_TEXT)) {
        return 0;
    }
    if (out == NULL) {
        gcm_vector_begin(c->vector, c->encrypt, c->nonce, (struct crypt_bytes){in, size});
        c->step = RECORD_IN_TEXT;
    } else {
        gcm_vector_update(c->vector, (struct crypt_bytes){in, size}, out);
    }
    *written = size;
    return 1;
}

static int finish_record(void *arg, uint8_t *out, size_t *written, size_t capacity)
{
    (void)out;
    (void)capacity;
    struct tls_record_cipher *c = arg;
    if (c->tls12 != NULL || c->step != RECORD_IN_TEXT) {
        return 0;
    }
    *written = 0;
    c->step = RECORD_NEEDS_NONCE;
    if (!c->encrypt) {
        return c->has_tag && gcm_vector_verify(c->vector, c->tag);
    }
    gcm_vector_finish(c->vector, c->tag);
    c->has_tag = true;
    return 1;
}

static void *create_aes_128(void *provider)
{
    (void)provider;
    return create_cipher(GCM_KEY_128);
}

static void *create_aes_256(void *provider)
{
    (void)provider;
    return create_cipher(GCM_KEY_256);
}

static int get_aes_128_params(OSSL_PARAM p[])
{
    return get_algorithm_params(GCM_KEY_128, p);
}
static int get_aes_256_params(OSSL_PARAM p[])
{
    return get_algorithm_params(GCM_KEY_256, p);
}

#define ENTRY(id, function) \
    { \
        OSSL_FUNC_##id, (void (*)(void))(function) \
    }
#define CIPHER_ENTRIES(create, get_params) \
    ENTRY(CIPHER_NEWCTX, create), ENTRY(CIPHER_FREECTX, free_cipher), \
        ENTRY(CIPHER_ENCRYPT_INIT, init_encryption), ENTRY(CIPHER_DECRYPT_INIT, init_decryption), \
        ENTRY(CIPHER_UPDATE, update_record), ENTRY(CIPHER_FINAL, finish_record), \
        ENTRY(CIPHER_GET_PARAMS, get_params), ENTRY(CIPHER_GET_CTX_PARAMS, get_cipher_params), \
        ENTRY(CIPHER_SET_CTX_PARAMS, set_cipher_params)

static const OSSL_ALGORITHM *list_algorithms(void *provider, int operation, int *no_cache)
{
    static const OSSL_DISPATCH aes_128[] = {CIPHER_ENTRIES(create_aes_128, get_aes_128_params),
                                            {0}};
    static const OSSL_DISPATCH aes_256[] = {CIPHER_ENTRIES(create_aes_256, get_aes_256_params),
                                            {0}};
    static const OSSL_ALGORITHM ciphers[] = {
        {"AES-128-GCM:id-aes128-GCM", PROVIDER_PROPERTY, aes_128, NULL},
        {"AES-256-GCM:id-aes256-GCM", PROVIDER_PROPERTY, aes_256, NULL},
        {0},
    };
    (void)provider;
    *no_cache = 0;
    return operation == OSSL_OP_CIPHER ? ciphers : NULL;
}

static int init_provider(const OSSL_CORE_HANDLE *handle, const OSSL_DISPATCH *core,
                         const OSSL_DISPATCH **out, void **provider)
{
    static const OSSL_DISPATCH entries[] = {ENTRY(PROVIDER_QUERY_OPERATION, list_algorithms), {0}};
    (void)handle;
    (void)core;
    *out = entries;
    *provider = NULL;
    return 1;
}

/* The context is never freed: OpenSSL keeps state for it in every thread that has used it. */
static struct {
    CRYPTO_ONCE once;
    OSSL_LIB_CTX *context;
} tls_library = {.once = CRYPTO_ONCE_STATIC_INIT};

static void create_library_context(void)
{
    OSSL_LIB_CTX *context = OSSL_LIB_CTX_new();
    if (context != NULL && OSSL_PROVIDER_add_builtin(context, PROVIDER_NAME, init_provider) == 1 &&
        OSSL_PROVIDER_load(context, "default") != NULL &&
        OSSL_PROVIDER_load(context, PROVIDER_NAME) != NULL) {
        tls_library.context = context;
    } else {
        OSSL_LIB_CTX_free(context);
    }
}

SSL_CTX *tls_provider_create_context(void)
{
    if (gcm_vector_enabled() && CRYPTO_THREAD_run_once(&tls_library.once, create_library_context) &&
        tls_library.context != NULL) {
        return SSL_CTX_new_ex(tls_library.context, "?" PROVIDER_PROPERTY, TLS_method());
    }
    return SSL_CTX_new(TLS_method());
}
