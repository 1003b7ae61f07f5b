/* vault_pkcs11.c: a key in a token (an HSM, a smart card, SoftHSM) locks the vault, by PKCS#11. The token is told by an RFC 7512 URI:
 *
 *   pkcs11:token=LABEL;object=LABEL?module-path=/path/of/the/module.so
 *
 * The key is AES-256, made in the token if it has none of that label, and cannot be taken out of it. Nodes may share a token: should two make the key at once there are two of one label,
 * so what is locked says by which:
 *
 *   locked = u8 length of the key's CKA_ID | that ID | nonce | AES-256-GCM of the secret (48 B)
 *
 * The nonce is ours (12 B), or the token's: in FIPS mode some replace it where it stands, some want zeros there, and some put one of up to 16 B behind what they encrypt.
 *
 * Each call has a session of its own, so a token that was away is back with the next call. A PIN that was refused is not tried again: tokens lock themselves after a few attempts. */
#include <errno.h>
#include <p11-kit/p11-kit.h>
#include <p11-kit/uri.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/secret.h"
#include "server/keys/vault_impl.h"

enum { ID_MAX = 64, SLOTS_MAX = 256, SEALED = CRYPT_KEY + CRYPT_TAG, NONCE_MAX = 16 };

struct nonce { uint8_t bytes[NONCE_MAX]; CK_ULONG n; };

struct token {
    struct vault_provider provider;
    struct vault_secret *pin;
    P11KitUri *uri;
    char object[128];
    CK_FUNCTION_LIST *module;
    bool ready;       /* the module is initialized */
    bool pin_refused;
};

struct session { CK_SESSION_HANDLE handle; CK_OBJECT_HANDLE key; uint8_t id[ID_MAX]; CK_ULONG id_n; };

/* ---- sessions ---- */

static int failed(CK_RV rv, const char *what, char err[VAULT_TEXT])
{
    snprintf(err, VAULT_TEXT, "PKCS#11 token: %s: %s", what, p11_kit_strerror(rv));
    return -EIO;
}

static int find_slot(struct token *t, CK_SLOT_ID *slot, char err[VAULT_TEXT])
{
    CK_SLOT_ID slots[SLOTS_MAX];
    CK_ULONG n = SLOTS_MAX;
    CK_RV rv = t->module->C_GetSlotList(CK_TRUE, slots, &n);
    if (rv != CKR_OK) {
        return failed(rv, "cannot list the slots", err);
    }
    for (CK_ULONG i = 0; i < n; i++) {
        CK_TOKEN_INFO info;
        if (t->module->C_GetTokenInfo(slots[i], &info) == CKR_OK && p11_kit_uri_match_token_info(t->uri, &info)) {
            *slot = slots[i];
            return 0;
        }
    }
    snprintf(err, VAULT_TEXT, "no PKCS#11 token matches the vault setting");
    return -ENODEV;
}

static int log_in(struct token *t, struct session *s, char err[VAULT_TEXT])
{
    CK_RV rv = t->module->C_Login(s->handle, CKU_USER, (CK_UTF8CHAR_PTR)t->pin->text, t->pin->n);
    if (rv == CKR_OK || rv == CKR_USER_ALREADY_LOGGED_IN) {
        return 0;
    }
    t->pin_refused = rv == CKR_PIN_INCORRECT || rv == CKR_PIN_INVALID || rv == CKR_PIN_LEN_RANGE || rv == CKR_PIN_LOCKED || rv == CKR_PIN_EXPIRED;
    return failed(rv, "login", err);
}

static int open_session(struct token *t, struct session *s, char err[VAULT_TEXT])
{
    if (t->pin_refused) {
        snprintf(err, VAULT_TEXT,
                 "the token refused the PIN; to avoid locking the token, the node does not retry "
                 "until it is restarted");
        return -EACCES;
    }
    CK_RV rv = t->ready ? CKR_OK : p11_kit_module_initialize(t->module);
    if (rv != CKR_OK) {
        return failed(rv, "cannot initialize the module", err);
    }
    t->ready = true;
    CK_SLOT_ID slot;
    int rc = find_slot(t, &slot, err);
    if (rc != 0) {
        return rc;
    }
    rv = t->module->C_OpenSession(slot, CKF_SERIAL_SESSION | CKF_RW_SESSION, NULL, NULL, &s->handle);
    if (rv != CKR_OK) {
        return failed(rv, "session", err);
    }
    rc = log_in(t, s, err);
    if (rc != 0) {
        t->module->C_CloseSession(s->handle);
    }
    return rc;
}

/* A module that fails is started anew with the next call: it may hold to a device that is gone. */
static void close_session(struct token *t, struct session *s, int rc)
{
    if (s->handle != CK_INVALID_HANDLE) {
        t->module->C_CloseSession(s->handle);
    }
    if (rc != 0 && t->ready) {
        p11_kit_module_finalize(t->module);
        t->ready = false;
    }
}

/* ---- the key ---- */

/* id_n 0: any of the label. key stays CK_INVALID_HANDLE if there is none. */
static int find_key(struct token *t, struct session *s, char err[VAULT_TEXT])
{
    CK_OBJECT_CLASS class = CKO_SECRET_KEY;
    CK_KEY_TYPE type = CKK_AES;
    CK_ATTRIBUTE wanted[] = {{CKA_CLASS, &class, sizeof class}, {CKA_KEY_TYPE, &type, sizeof type}, {CKA_LABEL, t->object, strlen(t->object)}, {CKA_ID, s->id, s->id_n}};
    CK_RV rv = t->module->C_FindObjectsInit(s->handle, wanted, s->id_n > 0 ? 4 : 3);
    CK_ULONG n = 0;
    if (rv == CKR_OK) {
        rv = t->module->C_FindObjects(s->handle, &s->key, 1, &n);
        t->module->C_FindObjectsFinal(s->handle);
    }
    if (rv != CKR_OK) {
        return failed(rv, "cannot search for the key", err);
    }
    if (n == 0) {
        s->key = CK_INVALID_HANDLE;
        return 0;
    }
    CK_ATTRIBUTE id = {CKA_ID, s->id, sizeof s->id};
    rv = t->module->C_GetAttributeValue(s->handle, s->key, &id, 1);
    s->id_n = rv == CKR_OK && id.ulValueLen <= ID_MAX ? id.ulValueLen : 0;
    return 0;
}

static int make_key(struct token *t, struct session *s, const uint8_t id[16], char err[VAULT_TEXT])
{
    CK_BBOOL yes = CK_TRUE, no = CK_FALSE;
    CK_ULONG bytes = CRYPT_KEY;
    CK_MECHANISM how = {CKM_AES_KEY_GEN, NULL, 0};
    memcpy(s->id, id, 16);
    s->id_n = 16;
    CK_ATTRIBUTE what[] = {
        {CKA_TOKEN, &yes, sizeof yes}, {CKA_PRIVATE, &yes, sizeof yes}, {CKA_SENSITIVE, &yes, sizeof yes}, {CKA_EXTRACTABLE, &no, sizeof no}, {CKA_ENCRYPT, &yes, sizeof yes},
        {CKA_DECRYPT, &yes, sizeof yes}, {CKA_VALUE_LEN, &bytes, sizeof bytes}, {CKA_LABEL, t->object, strlen(t->object)}, {CKA_ID, s->id, s->id_n},
    };
    CK_RV rv = t->module->C_GenerateKey(s->handle, &how, what, ARRAY_LEN(what), &s->key);
    return rv == CKR_OK ? 0 : failed(rv, "cannot generate the key", err);
}

/* ---- locking ---- */

static CK_MECHANISM gcm(CK_GCM_PARAMS *p, struct nonce *nonce)
{
    *p = (CK_GCM_PARAMS){.pIv = nonce->bytes, .ulIvLen = nonce->n, .ulIvBits = 8 * nonce->n,
                         .ulTagBits = 8 * CRYPT_TAG};
    return (CK_MECHANISM){CKM_AES_GCM, p, sizeof *p};
}

/* Afterwards *nonce is the one that was used. */
static CK_RV encrypt(struct token *t, const struct session *s, const uint8_t secret[CRYPT_KEY], struct nonce *nonce, uint8_t sealed[SEALED])
{
    uint8_t in[CRYPT_KEY], out[2 * SEALED];
    memcpy(in, secret, CRYPT_KEY);
    CK_GCM_PARAMS params;
    CK_MECHANISM how = gcm(&params, nonce);
    CK_ULONG n = sizeof out;
    CK_RV rv = t->module->C_EncryptInit(s->handle, &how, s->key);
    rv = rv == CKR_OK ? t->module->C_Encrypt(s->handle, in, CRYPT_KEY, out, &n) : rv;
    explicit_bzero(in, sizeof in);
    if (rv == CKR_OK && n != SEALED && (n < SEALED + CRYPT_NONCE || n > SEALED + NONCE_MAX)) {
        return CKR_ENCRYPTED_DATA_LEN_RANGE;
    }
    if (rv == CKR_OK) {
        memcpy(sealed, out, SEALED);
        if (n > SEALED) {
            nonce->n = n - SEALED;
            memcpy(nonce->bytes, out + SEALED, nonce->n);
        }
    }
    return rv;
}

static int decrypt(struct token *t, const struct session *s, struct nonce *nonce, const uint8_t sealed[SEALED], uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    uint8_t in[SEALED], opened[SEALED]; /* some modules want as much room as they are given bytes */
    memcpy(in, sealed, SEALED);
    CK_GCM_PARAMS params;
    CK_MECHANISM how = gcm(&params, nonce);
    CK_ULONG n = sizeof opened;
    CK_RV rv = t->module->C_DecryptInit(s->handle, &how, s->key);
    rv = rv == CKR_OK ? t->module->C_Decrypt(s->handle, in, SEALED, opened, &n) : rv;
    int rc = rv != CKR_OK || n != CRYPT_KEY ? failed(rv, "decryption", err) : 0;
    memcpy(secret, opened, CRYPT_KEY);
    explicit_bzero(opened, sizeof opened);
    return rc;
}

/* What the token cannot open again is never written: a nonce that it made and did not tell would be lost. */
static int check_opens(struct token *t, const struct session *s, const struct nonce *nonce, const uint8_t sealed[SEALED], const uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    struct nonce used = *nonce;
    uint8_t opened[CRYPT_KEY];
    int rc = decrypt(t, s, &used, sealed, opened, err);
    if (rc == 0 && memcmp(opened, secret, CRYPT_KEY) != 0) {
        snprintf(err, VAULT_TEXT, "the token cannot decrypt data that it has just encrypted");
        rc = -EIO;
    }
    explicit_bzero(opened, sizeof opened);
    return rc;
}

static int seal_secret(struct token *t, const struct session *s, const uint8_t secret[CRYPT_KEY], const uint8_t random[CRYPT_NONCE], struct nonce *nonce, uint8_t sealed[SEALED], char err[VAULT_TEXT])
{
    static const struct nonce zeros = {.n = CRYPT_NONCE};
    *nonce = zeros;
    memcpy(nonce->bytes, random, CRYPT_NONCE);
    CK_RV rv = encrypt(t, s, secret, nonce, sealed);
    if (rv == CKR_MECHANISM_PARAM_INVALID || rv == CKR_ARGUMENTS_BAD || rv == CKR_DATA_INVALID || rv == CKR_FUNCTION_FAILED) {
        *nonce = zeros; /* it may insist on a nonce of its own */
        CK_RV again = encrypt(t, s, secret, nonce, sealed);
        rv = again == CKR_OK && memcmp(nonce, &zeros, sizeof zeros) != 0 ? CKR_OK : rv;
    }
    return rv != CKR_OK ? failed(rv, "encryption", err) : check_opens(t, s, nonce, sealed, secret, err);
}

static int token_lock(struct vault_provider *provider, const uint8_t secret[CRYPT_KEY], const uint8_t random[32], uint8_t *out, size_t *n, char err[VAULT_TEXT])
{
    struct token *t = container_of(provider, struct token, provider);
    struct session s = {.handle = CK_INVALID_HANDLE, .key = CK_INVALID_HANDLE};
    int rc = open_session(t, &s, err);
    rc = rc == 0 ? find_key(t, &s, err) : rc;
    if (rc == 0 && s.key == CK_INVALID_HANDLE) {
        rc = make_key(t, &s, random + CRYPT_NONCE, err);
    }
    struct nonce nonce;
    uint8_t sealed[SEALED];
    rc = rc == 0 ? seal_secret(t, &s, secret, random, &nonce, sealed, err) : rc;
    if (rc == 0) {
        out[0] = (uint8_t)s.id_n;
        memcpy(out + 1, s.id, s.id_n);
        memcpy(out + 1 + s.id_n, nonce.bytes, nonce.n);
        memcpy(out + 1 + s.id_n + nonce.n, sealed, SEALED);
        *n = 1 + s.id_n + nonce.n + SEALED;
    }
    close_session(t, &s, rc);
    return rc;
}

static int token_unlock(struct vault_provider *provider, const uint8_t *locked, size_t n, uint8_t secret[CRYPT_KEY], char err[VAULT_TEXT])
{
    struct token *t = container_of(provider, struct token, provider);
    struct session s = {.handle = CK_INVALID_HANDLE, .key = CK_INVALID_HANDLE, .id_n = n > 0 ? locked[0] : ID_MAX + 1};
    size_t rest = 1 + s.id_n + SEALED;
    if (s.id_n > ID_MAX || n < rest + CRYPT_NONCE || n > rest + NONCE_MAX) {
        snprintf(err, VAULT_TEXT, "the vault file was not locked by a token");
        return SLUICE_E_INVALID;
    }
    struct nonce nonce = {.n = n - rest};
    memcpy(s.id, locked + 1, s.id_n);
    memcpy(nonce.bytes, locked + 1 + s.id_n, nonce.n);
    int rc = open_session(t, &s, err);
    rc = rc == 0 ? find_key(t, &s, err) : rc;
    if (rc == 0 && s.key == CK_INVALID_HANDLE) {
        snprintf(err, VAULT_TEXT, "the token does not have the key \"%.100s\" that locked the vault", t->object);
        rc = -ENOKEY;
    }
    rc = rc == 0 ? decrypt(t, &s, &nonce, locked + n - SEALED, secret, err) : rc;
    close_session(t, &s, rc);
    return rc;
}

/* ---- life ---- */

static void token_close(struct vault_provider *provider)
{
    struct token *t = container_of(provider, struct token, provider);
    if (t->module != NULL) {
        if (t->ready) {
            p11_kit_module_finalize(t->module);
        }
        p11_kit_module_release(t->module);
    }
    p11_kit_uri_free(t->uri);
    secret_free(t->pin);
    free(t);
}

static bool take_uri(struct token *t, const char *text, char err[VAULT_TEXT])
{
    int rc = p11_kit_uri_parse(text, P11_KIT_URI_FOR_OBJECT_ON_TOKEN, t->uri);
    const CK_ATTRIBUTE *label = rc == P11_KIT_URI_OK ? p11_kit_uri_get_attribute(t->uri, CKA_LABEL) : NULL;
    const char *path = rc == P11_KIT_URI_OK ? p11_kit_uri_get_module_path(t->uri) : NULL;
    if (rc != P11_KIT_URI_OK) {
        snprintf(err, VAULT_TEXT, "setting vault: %.120s: %s", text, p11_kit_uri_message(rc));
    } else if (p11_kit_uri_any_unrecognized(t->uri) || label == NULL || label->ulValueLen == 0 || label->ulValueLen >= sizeof t->object || p11_kit_uri_get_token_info(t->uri)->label[0] == 0
               || path == NULL) {
        snprintf(err, VAULT_TEXT, "setting vault: it must be pkcs11:token=LABEL;object=LABEL?module-path=FILE");
    } else {
        memcpy(t->object, label->pValue, label->ulValueLen);
        t->module = p11_kit_module_load(path, 0);
        if (t->module != NULL) {
            return true;
        }
        snprintf(err, VAULT_TEXT, "setting vault: the module %.150s cannot be loaded", path);
    }
    return false;
}

int vault_make_pkcs11(const char *uri, struct vault_secret *secret, struct vault_provider **out, char err[VAULT_TEXT])
{
    struct token *t = xcalloc(1, sizeof *t);
    t->provider = (struct vault_provider){.name = "pkcs11", .kind = VAULT_BY_PKCS11, .lock = token_lock, .unlock = token_unlock, .close = token_close};
    t->pin = secret;
    t->uri = p11_kit_uri_new();
    p11_kit_be_quiet();
    if (!take_uri(t, uri, err)) {
        token_close(&t->provider);
        return SLUICE_E_INVALID;
    }
    *out = &t->provider;
    return 0;
}
