/* crypt.c: see crypt.h. OpenSSL does the work, except where gcm_vector.h is faster. */
#include "proto/crypt.h"

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/gcm_vector.h"

_Static_assert(sizeof(int) >= 4, "lengths up to 16 MiB are handed to OpenSSL as int");

/* With arguments as these OpenSSL fails for want of memory alone. It comes back in the simulator only, where there is enough the second time (base.h). */
static void no_memory(void)
{
    free(memory_exhausted(NULL, 1));
    ERR_clear_error();
}

/* One direction: a context keeps the schedule of its last key. */
struct way {
    EVP_CIPHER_CTX *context;
    struct gcm_vector *vector; /* used instead of context if it is enabled */
    bool keyed;
    uint8_t key[CRYPT_KEY];
};
struct crypt_gcm { struct way seals, opens; };

/* Ready for a message under this key, its aad taken in. */
static void begin(struct way *w, bool seals, const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE], struct crypt_bytes aad)
{
    int n;
    while (w->context == NULL && (w->context = EVP_CIPHER_CTX_new()) == NULL) {
        no_memory();
    }
    if (!w->keyed || memcmp(w->key, key, CRYPT_KEY) != 0) {
        while (EVP_CipherInit_ex(w->context, w->keyed ? NULL : EVP_aes_256_gcm(), NULL, key, nonce, seals) != 1) {
            no_memory();
        }
        memcpy(w->key, key, CRYPT_KEY);
        w->keyed = true;
    } else {
        sluice_assert(EVP_CipherInit_ex(w->context, NULL, NULL, NULL, nonce, seals) == 1);
    }
    sluice_assert(aad.n == 0 || EVP_CipherUpdate(w->context, NULL, &n, aad.p, (int)aad.n) == 1);
}

static bool uses_vector(const struct way *w) { return w->context == NULL && gcm_vector_enabled(); }

static void set_vector_key(struct way *w, const uint8_t key[CRYPT_KEY])
{
    while (w->vector == NULL && (w->vector = gcm_vector_create(CRYPT_KEY)) == NULL) {
        no_memory();
    }
    if (!w->keyed || memcmp(w->key, key, CRYPT_KEY) != 0) {
        gcm_vector_set_key(w->vector, key);
        memcpy(w->key, key, CRYPT_KEY);
        w->keyed = true;
    }
}

static void forget(struct way *w)
{
    gcm_vector_free(w->vector);
    EVP_CIPHER_CTX_free(w->context); /* it wipes the schedule */
    OPENSSL_cleanse(w, sizeof *w);
}

struct crypt_gcm *crypt_gcm_make(void) { return xcalloc(1, sizeof(struct crypt_gcm)); }

void crypt_gcm_forget(struct crypt_gcm *g)
{
    forget(&g->seals);
    forget(&g->opens);
}

void crypt_gcm_free(struct crypt_gcm *g)
{
    if (g != NULL) {
        crypt_gcm_forget(g);
        free(g);
    }
}

void crypt_gcm_seal(struct crypt_gcm *g, const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE], struct crypt_bytes aad, struct crypt_bytes in, void *out)
{
    if (uses_vector(&g->seals)) {
        set_vector_key(&g->seals, key);
        gcm_vector_begin(g->seals.vector, true, nonce, aad);
        gcm_vector_update(g->seals.vector, in, out);
        gcm_vector_finish(g->seals.vector, (uint8_t *)out + in.n);
        return;
    }
    EVP_CIPHER_CTX *c;
    int n, rest;
    begin(&g->seals, true, key, nonce, aad);
    c = g->seals.context;
    sluice_assert(EVP_CipherUpdate(c, out, &n, in.p, (int)in.n) == 1 && EVP_CipherFinal_ex(c, (uint8_t *)out + n, &rest) == 1);
    sluice_assert((size_t)n + (size_t)rest == in.n && EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, CRYPT_TAG, (uint8_t *)out + in.n) == 1);
}

bool crypt_gcm_open(struct crypt_gcm *g, const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE], struct crypt_bytes aad, struct crypt_bytes in, void *out)
{
    if (in.n < CRYPT_TAG) {
        return false;
    }
    size_t len = in.n - CRYPT_TAG;
    uint8_t tag[CRYPT_TAG];
    memcpy(tag, (const uint8_t *)in.p + len, sizeof tag);
    bool ok;
    if (uses_vector(&g->opens)) {
        set_vector_key(&g->opens, key);
        gcm_vector_begin(g->opens.vector, false, nonce, aad);
        gcm_vector_update(g->opens.vector, (struct crypt_bytes){in.p, len}, out);
        ok = gcm_vector_verify(g->opens.vector, tag);
    } else {
        begin(&g->opens, false, key, nonce, aad);
        EVP_CIPHER_CTX *c = g->opens.context;
        int n, rest;
        sluice_assert(EVP_CipherUpdate(c, out, &n, in.p, (int)len) == 1 &&
                      EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, CRYPT_TAG, tag) == 1);
        ok = EVP_CipherFinal_ex(c, (uint8_t *)out + n, &rest) == 1;
    }
    if (!ok) {
        ERR_clear_error(); /* TLS on this thread would take it for its own */
        OPENSSL_cleanse(out, len);
    }
    return ok;
}

void crypt_seal(const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE], struct crypt_bytes aad, struct crypt_bytes in, void *out)
{
    struct crypt_gcm once = {.seals = {.context = NULL}};
    crypt_gcm_seal(&once, key, nonce, aad, in, out);
    crypt_gcm_forget(&once);
}

bool crypt_open(const uint8_t key[CRYPT_KEY], const uint8_t nonce[CRYPT_NONCE], struct crypt_bytes aad, struct crypt_bytes in, void *out)
{
    struct crypt_gcm once = {.seals = {.context = NULL}};
    bool ok = crypt_gcm_open(&once, key, nonce, aad, in, out);
    crypt_gcm_forget(&once);
    return ok;
}

void crypt_mac(struct crypt_bytes key, struct crypt_bytes in, uint8_t out[CRYPT_KEY])
{
    unsigned size = CRYPT_KEY;
    while (HMAC(EVP_sha256(), key.p, (int)key.n, in.p, in.n, out, &size) == NULL) {
        no_memory();
    }
    sluice_assert(size == CRYPT_KEY);
}

void crypt_signing_key(struct crypt_bytes secret, struct crypt_bytes date, struct crypt_bytes region, struct crypt_bytes service, uint8_t out[CRYPT_KEY])
{
    const struct crypt_bytes parts[] = {date, region, service, crypt_text("aws4_request")};
    char first[4 + CRYPT_SECRET_MAX] = "AWS4";
    size_t n = min_u64(secret.n, CRYPT_SECRET_MAX);
    memcpy(first + 4, secret.p, n);
    struct crypt_bytes key = {first, 4 + n};
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        crypt_mac(key, parts[i], out);
        key = (struct crypt_bytes){out, CRYPT_KEY};
    }
    OPENSSL_cleanse(first, sizeof first);
}

void crypt_derive(const uint8_t secret[CRYPT_KEY], const char *purpose, struct crypt_bytes context, uint8_t out[CRYPT_KEY])
{
    uint8_t info[192];
    size_t n = strlen(purpose) + 1;
    sluice_assert(n + context.n + 1 <= sizeof info);
    memcpy(info, purpose, n);
    if (context.n > 0) {
        memcpy(info + n, context.p, context.n);
    }
    info[n + context.n] = 1; /* the number of the block: one is as long as a key */
    crypt_mac((struct crypt_bytes){secret, CRYPT_KEY}, (struct crypt_bytes){info, n + context.n + 1}, out);
}

/* The pair of a secret (type: EVP_PKEY_X25519 or _ED25519), with its public half, which costs as much as all the rest. */
static EVP_PKEY *pair_of(int type, const uint8_t secret[CRYPT_KEY], uint8_t public_key[CRYPT_PUBLIC])
{
    EVP_PKEY *own;
    while ((own = EVP_PKEY_new_raw_private_key(type, NULL, secret, CRYPT_KEY)) == NULL) {
        no_memory();
    }
    size_t n = CRYPT_PUBLIC;
    while (EVP_PKEY_get_raw_public_key(own, public_key, &n) != 1) {
        no_memory();
    }
    sluice_assert(n == CRYPT_PUBLIC);
    return own;
}

/* The same for a pair whose public half may be known. */
static EVP_PKEY *pair_open(int type, const struct crypt_pair *pair, uint8_t public_key[CRYPT_PUBLIC])
{
    if (pair->public_key == NULL) {
        return pair_of(type, pair->secret, public_key);
    }
    memcpy(public_key, pair->public_key, CRYPT_PUBLIC);
    const OSSL_PARAM halves[] = {
        OSSL_PARAM_octet_string(OSSL_PKEY_PARAM_PRIV_KEY, (void *)(uintptr_t)pair->secret, CRYPT_KEY), OSSL_PARAM_octet_string(OSSL_PKEY_PARAM_PUB_KEY, public_key, CRYPT_PUBLIC), OSSL_PARAM_END};
    EVP_PKEY *own = NULL;
    while (own == NULL) {
        EVP_PKEY_CTX *c = EVP_PKEY_CTX_new_id(type, NULL);
        if (c == NULL || EVP_PKEY_fromdata_init(c) != 1 || EVP_PKEY_fromdata(c, &own, EVP_PKEY_KEYPAIR, (OSSL_PARAM *)(uintptr_t)halves) != 1) {
            no_memory();
        }
        EVP_PKEY_CTX_free(c);
    }
    return own;
}

void crypt_box_public(const uint8_t secret[CRYPT_KEY], uint8_t public_key[CRYPT_PUBLIC]) { EVP_PKEY_free(pair_of(EVP_PKEY_X25519, secret, public_key)); }

/* The key that two ends share. own: this end's, freed here. once, to: the public keys of the box and of its receiver. False: OpenSSL refuses a public key that gives nothing secret. */
static bool box_key(EVP_PKEY *own, const uint8_t other[CRYPT_PUBLIC], const uint8_t once[CRYPT_PUBLIC], const uint8_t to[CRYPT_PUBLIC], const char *purpose, uint8_t key[CRYPT_KEY])
{
    EVP_PKEY *peer = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, other, CRYPT_PUBLIC);
    EVP_PKEY_CTX *c = EVP_PKEY_CTX_new(own, NULL);
    uint8_t shared[CRYPT_KEY], ends[2 * CRYPT_PUBLIC];
    size_t n = sizeof shared;
    bool ok = c != NULL && peer != NULL && EVP_PKEY_derive_init(c) == 1 && EVP_PKEY_derive_set_peer(c, peer) == 1 && EVP_PKEY_derive(c, shared, &n) == 1 && n == sizeof shared;
    EVP_PKEY_CTX_free(c);
    EVP_PKEY_free(peer);
    EVP_PKEY_free(own);
    if (!ok) {
        ERR_clear_error();
    }
    if (ok) {
        /* What X25519 gives is not uniform: extracted first (RFC 5869, 2.2), with the ends as salt. */
        memcpy(ends, once, CRYPT_PUBLIC);
        memcpy(ends + CRYPT_PUBLIC, to, CRYPT_PUBLIC);
        uint8_t extracted[CRYPT_KEY];
        crypt_mac((struct crypt_bytes){ends, sizeof ends}, (struct crypt_bytes){shared, sizeof shared}, extracted);
        crypt_derive(extracted, purpose, (struct crypt_bytes){ends, sizeof ends}, key);
        OPENSSL_cleanse(extracted, sizeof extracted);
    }
    OPENSSL_cleanse(shared, sizeof shared);
    return ok;
}

static const uint8_t first_nonce[CRYPT_NONCE]; /* the key is used for one box alone */

bool crypt_box_close(const uint8_t once[CRYPT_KEY], const uint8_t to[CRYPT_PUBLIC], const char *purpose, struct crypt_bytes in, void *out)
{
    uint8_t key[CRYPT_KEY], *box = out;
    if (!box_key(pair_of(EVP_PKEY_X25519, once, box), to, box, to, purpose, key)) {
        return false;
    }
    crypt_seal(key, first_nonce, (struct crypt_bytes){NULL, 0}, in, box + CRYPT_PUBLIC);
    OPENSSL_cleanse(key, sizeof key);
    return true;
}

bool crypt_box_open(const struct crypt_pair *to, const char *purpose, struct crypt_bytes in, void *out)
{
    uint8_t key[CRYPT_KEY], public_key[CRYPT_PUBLIC];
    const uint8_t *box = in.p;
    if (in.n < CRYPT_BOX) {
        return false;
    }
    if (!box_key(pair_open(EVP_PKEY_X25519, to, public_key), box, box, public_key, purpose, key)) {
        return false;
    }
    bool ok = crypt_open(key, first_nonce, (struct crypt_bytes){NULL, 0}, (struct crypt_bytes){box + CRYPT_PUBLIC, in.n - CRYPT_PUBLIC}, out);
    OPENSSL_cleanse(key, sizeof key);
    return ok;
}

void crypt_hash(const struct crypt_bytes *parts, unsigned n, uint8_t out[CRYPT_HASH])
{
    EVP_MD_CTX *c;
    while ((c = EVP_MD_CTX_new()) == NULL) {
        no_memory();
    }
    while (EVP_DigestInit_ex(c, EVP_sha256(), NULL) != 1) {
        no_memory();
    }
    for (unsigned i = 0; i < n; i++) {
        sluice_assert(parts[i].n == 0 || EVP_DigestUpdate(c, parts[i].p, parts[i].n) == 1);
    }
    sluice_assert(EVP_DigestFinal_ex(c, out, NULL) == 1);
    EVP_MD_CTX_free(c);
}

void crypt_sign_public(const uint8_t secret[CRYPT_KEY], uint8_t public_key[CRYPT_PUBLIC]) { EVP_PKEY_free(pair_of(EVP_PKEY_ED25519, secret, public_key)); }

void crypt_sign(const struct crypt_pair *by, struct crypt_bytes in, uint8_t signature[CRYPT_SIGNATURE])
{
    uint8_t public_key[CRYPT_PUBLIC];
    EVP_PKEY *own = pair_open(EVP_PKEY_ED25519, by, public_key);
    bool done = false;
    while (!done) {
        EVP_MD_CTX *c = EVP_MD_CTX_new();
        size_t n = CRYPT_SIGNATURE;
        done = c != NULL && EVP_DigestSignInit(c, NULL, NULL, NULL, own) == 1 && EVP_DigestSign(c, signature, &n, in.p, in.n) == 1;
        EVP_MD_CTX_free(c);
        if (!done) {
            no_memory();
        }
    }
    EVP_PKEY_free(own);
}

bool crypt_signed(const uint8_t public_key[CRYPT_PUBLIC], struct crypt_bytes in, const uint8_t signature[CRYPT_SIGNATURE])
{
    EVP_PKEY *key = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, public_key, CRYPT_PUBLIC);
    EVP_MD_CTX *c = EVP_MD_CTX_new();
    bool ok = key != NULL && c != NULL && EVP_DigestVerifyInit(c, NULL, NULL, NULL, key) == 1 && EVP_DigestVerify(c, signature, CRYPT_SIGNATURE, in.p, in.n) == 1;
    EVP_MD_CTX_free(c);
    EVP_PKEY_free(key);
    if (!ok) {
        ERR_clear_error(); /* TLS on this thread would take it for its own */
    }
    return ok;
}
