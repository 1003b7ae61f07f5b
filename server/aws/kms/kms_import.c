/* kms_import.c: keys whose material comes from outside.
 *
 *   GetParametersForImport   a helper thread makes an RSA pair. The caller gets its public half, and a token with the secret one, sealed by the cluster's own key: any node can go on
 *   ImportKeyMaterial        token -> secret half -> the material (helper thread) -> a box for the cluster's import key (proto/crypt.h) -> KEY_CHANGE
 *
 * Here alone a node has the bare material of a key that it did not make, for as long as the call takes. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/endpoint/call_pools.h"
#include "server/aws/kms/kms_impl.h"
#include "server/aws/kms/kms_wrap.h"
#include "server/keys/keys.h"
#include "server/keys/seal.h"
#include "server/keys/secret.h"

enum { TOKEN_DAY_MS = 86400000, TOKEN_HEAD = 9 };

struct import {
    struct env_job job;
    struct call *call;
    struct fair_share *share;
    uint8_t key[16];
    enum kms_wrapping wrapping;
    unsigned bits;                       /* GetParametersForImport */
    struct kms_wrap_pair pair;           /* ImportKeyMaterial: only its secret half */
    struct crypt_bytes encrypted;        /* in the arena */
    uint8_t material[CRYPT_KEY];
    bool ok;
    bool again;                          /* the import key was asked for twice */
};

/* ---- both ---------------------------------------------------------------------------------------------------------------------------- */

/* A key of the caller's whose material is imported. NULL: answered, or the operation runs once more. */
static const struct cluster_key *external_key(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    if (key != NULL && !key->external) {
        kms_error(c, SLUICE_E_NOT_SUPPORTED, NULL, key->id);
        return NULL;
    }
    return key;
}

/* The cluster's own key seals the tokens. False: answered, or the operation runs once more. */
static bool own_usable(struct call *c)
{
    const struct cluster_key *own = kms_keys(c)->own;
    if (own == NULL) {
        call_fail_text(c, AWS_E_KeyUnavailableException, "The cluster is being formed.");
    }
    return own != NULL && kms_usable(c, own);
}

/* Tokens are bound to the key they are for. */
static struct crypt_bytes token_context(const uint8_t key[16], uint8_t out[32])
{
    memcpy(out, "import token\0\0\0", 16);
    memcpy(out + 16, key, 16);
    return (struct crypt_bytes){out, 32};
}

static void import_free(struct import *i) { secret_free(i); }

/* NULL: answered. */
static struct import *import_new(struct call *c, const struct cluster_key *key)
{
    if (!call_pool_admits(c, &c->k->key_imports, 1)) {
        call_refuse_share(c, c->k->key_imports.name);
        return NULL;
    }
    struct import *i = secret_alloc(sizeof *i);
    i->call = c;
    memcpy(i->key, key->id, 16);
    return i;
}

static void import_run(struct import *i, env_job_work work, env_job_cb done)
{
    i->share = call_pool_take(i->call, &i->call->k->key_imports);
    call_hold(i->call);
    env_job_submit(i->call->k->env, ENV_QUEUE_ASK, &i->job, work, done);
}

/* The job is over. False: nobody waits for it any more, and it is gone. */
static bool import_back(struct import *i)
{
    struct call *c = i->call;
    bool waited_for = !c->gone;
    fair_pool_release(&c->k->key_imports, i->share, 1);
    if (!waited_for) {
        import_free(i);
    }
    call_release(c);
    return waited_for;
}

/* ---- GetParametersForImport ------------------------------------------------------------------------------------------------------------ */

static void make_pair(struct env_job *j)
{
    struct import *i = container_of(j, struct import, job);
    i->ok = kms_wrap_make(i->bits, &i->pair);
}

/* token = u64 valid to, ms | u8 wrapping | secret half; sealed by the own key (keyring.h) */
static void answer_pair(struct call *c, const struct import *i)
{
    const struct cluster_keys *keys = kms_keys(c);
    uint64_t until = env_wall_ms(c->k->env) + TOKEN_DAY_MS;
    uint8_t plain[TOKEN_HEAD + KMS_WRAP_SECRET], context[32];
    put_u64(plain, until);
    plain[8] = (uint8_t)i->wrapping;
    memcpy(plain + TOKEN_HEAD, i->pair.secret, i->pair.n_secret);
    size_t n = TOKEN_HEAD + i->pair.n_secret;
    uint8_t *token = call_room(c, n + KEYRING_BLOB), *public_key = token != NULL ? call_room(c, i->pair.n_public) : NULL;
    int code = public_key != NULL ? keyring_encrypt(sealer_keys(c->k->lane->sealer), c->k->env, keys->own->id, token_context(i->key, context), (struct crypt_bytes){plain, n}, token) : 0;
    explicit_bzero(plain, sizeof plain);
    if (public_key == NULL) {
        return;
    }
    if (code != 0) {
        kms_error(c, code, NULL, NULL);
        return;
    }
    memcpy(public_key, i->pair.public_key, i->pair.n_public);
    struct aws_writer *w = call_writer(c);
    kms_write_arn(c, w, "KeyId", i->key);
    aws_write_key(w, "ImportToken");
    aws_write_blob(w, token, n + KEYRING_BLOB);
    aws_write_key(w, "PublicKey");
    aws_write_blob(w, public_key, i->pair.n_public);
    aws_member_write_time(w, "ParametersValidTo", (int64_t)until);
    call_reply(c);
}

static void pair_made(struct env_job *j)
{
    struct import *i = container_of(j, struct import, job);
    struct call *c = i->call;
    if (import_back(i)) {
        if (i->ok) {
            answer_pair(c, i);
        } else {
            call_fail_text(c, AWS_E_KMSInternalException, "Could not generate an RSA key.");
        }
        import_free(i);
    }
}

void kms_GetParametersForImport(struct call *c)
{
    struct aws_text algorithm = aws_member_text(c->input, AWS_M_WrappingAlgorithm), spec = aws_member_text(c->input, AWS_M_WrappingKeySpec);
    enum kms_wrapping wrapping = aws_text_is(algorithm, "RSAES_OAEP_SHA_256") ? KMS_OAEP_SHA_256 : aws_text_is(algorithm, "RSAES_OAEP_SHA_1") ? KMS_OAEP_SHA_1 : 0;
    unsigned bits = aws_text_is(spec, "RSA_2048") ? 2048 : aws_text_is(spec, "RSA_3072") ? 3072 : aws_text_is(spec, "RSA_4096") ? 4096 : 0;
    if (wrapping == 0 || bits == 0) {
        call_fail_text(c, AWS_E_UnsupportedOperationException,
                       "Key material must be wrapped with RSAES_OAEP_SHA_256 or RSAES_OAEP_SHA_1 "
                       "and an RSA_2048, RSA_3072 or RSA_4096 key.");
        return;
    }
    const struct cluster_key *key = external_key(c);
    if (key == NULL || !own_usable(c)) {
        return;
    }
    struct import *i = key->status != KEY_PENDING_DELETION ? import_new(c, key) : NULL;
    if (i != NULL) {
        i->wrapping = wrapping;
        i->bits = bits;
        import_run(i, make_pair, pair_made);
    } else if (key->status == KEY_PENDING_DELETION && !call_refresh(c)) {
        kms_error(c, SLUICE_E_KEY_STATE, NULL, key->id);
    }
}

/* ---- ImportKeyMaterial ------------------------------------------------------------------------------------------------------------------ */

static void open_material(struct env_job *j)
{
    struct import *i = container_of(j, struct import, job);
    i->ok = kms_wrap_open((struct crypt_bytes){i->pair.secret, i->pair.n_secret}, i->wrapping, i->encrypted, i->material);
}

static void import_gone(struct call *c)
{
    struct import *i = c->user;
    import_free(i);
}

/* The import belongs to the call no more. */
static void import_end(struct call *c)
{
    import_gone(c);
    c->user = NULL;
    c->abandoned = NULL;
}

static void boxed(struct call *c, const struct sluice_result *r);

static void ask_import_key(struct call *c)
{
    const struct import *i = c->user;
    call_node_fetch_import_key(c, i->key, boxed);
}

static void imported(struct call *c, const struct sluice_result *r)
{
    struct import *i = c->user;
    if (r->code == SLUICE_E_INVALID && !i->again) { /* or the cluster's root, and its import key with it, has changed since it was asked for */
        i->again = true;
        ask_import_key(c);
        return;
    }
    if (r->code == 0) {
        struct aws_writer *w = call_writer(c);
        kms_write_arn(c, w, "KeyId", i->key);
        import_end(c);
        call_reply(c);
        return;
    }
    uint8_t key[16];
    memcpy(key, i->key, 16);
    import_end(c);
    if (r->code == SLUICE_E_INVALID) { /* only what this key had before opens what it encrypted */
        call_fail_text(c, AWS_E_IncorrectKeyMaterialException, r->message);
    } else {
        kms_error(c, r->code, r->message, key);
    }
}

/* The cluster's import key has come: what is sent has the material in a box for it. */
static void boxed(struct call *c, const struct sluice_result *r)
{
    struct import *i = c->user;
    const Sluice__KeyListReply *list = (const Sluice__KeyListReply *)r->reply;
    uint8_t once[CRYPT_KEY], box[CRYPT_KEY + CRYPT_BOX];
    env_random(c->k->env, once, sizeof once);
    bool ok = r->code == 0 && list->import_key.len == CRYPT_PUBLIC && crypt_box_close(once, list->import_key.data, KEYS_IMPORT, (struct crypt_bytes){i->material, CRYPT_KEY}, box);
    explicit_bzero(once, sizeof once);
    if (!ok) {
        import_end(c);
        kms_error(c, r->code != 0 ? r->code : SLUICE_E_KEY_UNAVAILABLE, r->code != 0 ? r->message : list->trouble, NULL);
        return;
    }
    char id[37];
    key_id_text(i->key, id);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__IMPORT;
    m.key = id;
    m.material = (ProtobufCBinaryData){sizeof box, box};
    m.expires_ms = (uint64_t)aws_member_integer(c->input, AWS_M_ValidTo, 0);
    call_native(c, FRAME_KEY_CHANGE, &m.base, imported);
}

static void material_opened(struct env_job *j)
{
    struct import *i = container_of(j, struct import, job);
    struct call *c = i->call;
    if (!import_back(i)) {
        return;
    }
    if (!i->ok) {
        import_free(i);
        call_fail_text(c, AWS_E_InvalidCiphertextException, "The key material cannot be decrypted with this import token, or is not 32 bytes long.");
        return;
    }
    c->user = i;
    c->abandoned = import_gone;
    ask_import_key(c);
}

/* NULL, or AWS's words. */
static const char *expiry_wrong(const struct call *c)
{
    bool expires = !aws_text_is(aws_member_text(c->input, AWS_M_ExpirationModel), "KEY_MATERIAL_DOES_NOT_EXPIRE");
    int64_t until = aws_member_integer(c->input, AWS_M_ValidTo, 0);
    if (expires && aws_member(c->input, AWS_M_ValidTo) == NULL) {
        return "A validTo date must be set if the ExpirationModel is KEY_MATERIAL_EXPIRES";
    }
    if (!expires && aws_member(c->input, AWS_M_ValidTo) != NULL) {
        return "A validTo date must not be set if the ExpirationModel is KEY_MATERIAL_DOES_NOT_EXPIRE";
    }
    int64_t now = (int64_t)env_wall_ms(c->k->env);
    return !expires ? NULL : until <= now ? "The validTo date must be in the future" : until - now > 365 * (int64_t)86400000 ? "The validTo date must be within 365 days" : NULL;
}

/* Fills wrapping and the secret half. False: answered. */
static bool token_open(struct call *c, struct import *i)
{
    struct aws_text token = aws_member_text(c->input, AWS_M_ImportToken);
    uint8_t plain[TOKEN_HEAD + KMS_WRAP_SECRET], context[32], by[16];
    size_t n = token.n - min_u64(token.n, KEYRING_BLOB);
    int code = n > TOKEN_HEAD && n <= sizeof plain
        ? keyring_decrypt(sealer_keys(c->k->lane->sealer), token_context(i->key, context), (struct crypt_bytes){token.p, token.n}, plain, by)
        : SLUICE_E_CORRUPT;
    bool ours = code == 0 && memcmp(by, kms_keys(c)->own->id, 16) == 0;
    bool valid = ours && get_u64(plain) > env_wall_ms(c->k->env);
    if (valid) {
        i->wrapping = plain[8] == KMS_OAEP_SHA_256 ? KMS_OAEP_SHA_256 : KMS_OAEP_SHA_1;
        i->pair.n_secret = n - TOKEN_HEAD;
        memcpy(i->pair.secret, plain + TOKEN_HEAD, i->pair.n_secret);
    } else if (ours) {
        call_fail_text(c, AWS_E_ExpiredImportTokenException, "The import token has expired.");
    } else if (code == SLUICE_E_KEY_UNAVAILABLE) {
        kms_error(c, code, NULL, NULL);
    } else {
        call_fail_text(c, AWS_E_InvalidImportTokenException,
                       "The import token is invalid or belongs to another key.");
    }
    explicit_bzero(plain, sizeof plain);
    return valid;
}

void kms_ImportKeyMaterial(struct call *c)
{
    const char *wrong = expiry_wrong(c);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_ValidationException, wrong);
        return;
    }
    const struct cluster_key *key = external_key(c);
    struct import *i = key != NULL && own_usable(c) ? import_new(c, key) : NULL;
    if (i == NULL) {
        return;
    }
    struct aws_text encrypted = aws_member_text(c->input, AWS_M_EncryptedKeyMaterial);
    char *copy = token_open(c, i) ? call_text(c, encrypted) : NULL; /* the request goes when its peer does */
    if (copy == NULL) {
        import_free(i);
        return;
    }
    i->encrypted = (struct crypt_bytes){copy, encrypted.n};
    import_run(i, open_material, material_opened);
}

void kms_DeleteImportedKeyMaterial(struct call *c)
{
    const struct cluster_key *key = external_key(c);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL;
    m.force = true; /* as in KMS */
    if (key != NULL) {
        kms_change(c, &m, key, kms_changed_key);
    }
}
