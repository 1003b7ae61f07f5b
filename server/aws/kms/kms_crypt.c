/* kms_crypt.c: encrypting and decrypting by the lane's keyring: nothing of it leaves the node, and no key does. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/kms/kms_context.h"
#include "server/aws/kms/kms_impl.h"
#include "server/keys/seal.h"

enum { AES_256_BYTES = 32, AES_128_BYTES = 16 };

static const struct keyring *keyring_of(const struct call *c) { return sealer_keys(c->k->lane->sealer); }

/* ---- checks ------------------------------------------------------------------------------------------------------------------------ */

bool kms_usable(struct call *c, const struct cluster_key *key)
{
    const struct keyring *k = keyring_of(c);
    const char *why = "This node has not unlocked the cluster's keys yet.";
    int code = k != NULL ? keyring_usable(k, key->id, &why) : SLUICE_E_KEY_UNAVAILABLE;
    if (code != 0 && !call_refresh(c)) {
        kms_error(c, code, code == SLUICE_E_KEY_UNAVAILABLE ? why : NULL, key->id);
    }
    return code == 0;
}

/* The algorithm is the only one, and no enclave is to get the answer. False: answered. */
static bool offered(struct call *c)
{
    static const enum aws_member_id algorithms[] = {AWS_M_EncryptionAlgorithm, AWS_M_SourceEncryptionAlgorithm, AWS_M_DestinationEncryptionAlgorithm};
    for (size_t i = 0; i < ARRAY_LEN(algorithms); i++) {
        struct aws_text t = aws_member_text(c->input, algorithms[i]);
        if (t.p != NULL && !aws_text_is(t, "SYMMETRIC_DEFAULT")) {
            call_fail(c, AWS_E_InvalidKeyUsageException, "Algorithm %.*s is incompatible with key spec SYMMETRIC_DEFAULT.", (int)t.n, t.p);
            return false;
        }
    }
    if (aws_member(c->input, AWS_M_Recipient) != NULL) {
        call_fail_text(c, AWS_E_UnsupportedOperationException,
                       "Recipient is not supported, because attested enclaves are not available.");
        return false;
    }
    return true;
}

/* And the caller wants it done. Comes last: then it would succeed. */
static bool wanted(struct call *c) { return offered(c) && !call_dry_run(c); }

/* Of calls that decrypt: wanted, whatever the ciphertext holds? Without the modifier a dry run has to open it first. */
static bool wanted_unseen(struct call *c) { return offered(c) && (aws_member(c->input, AWS_M_DryRunModifiers) == NULL || !call_dry_run(c)); }

static bool context_of(struct call *c, enum aws_member_id id, struct crypt_bytes *out)
{
    const char *wrong = kms_context(aws_member(c->input, id), &c->arena, out);
    if (wrong != NULL) {
        call_fail_text(c, AWS_E_ValidationException, wrong);
    }
    return wrong == NULL;
}

/* ---- both ways ---------------------------------------------------------------------------------------------------------------------- */

/* The ciphertext in the call's arena; {NULL, 0}: answered. The key is usable. */
static struct crypt_bytes encrypt(struct call *c, const struct cluster_key *key, struct crypt_bytes context, struct crypt_bytes in)
{
    void *out = call_room(c, in.n + KEYRING_BLOB);
    if (out == NULL) {
        return (struct crypt_bytes){NULL, 0};
    }
    int code = keyring_encrypt(keyring_of(c), c->k->env, key->id, context, in, out);
    if (code != 0) {
        kms_error(c, code, NULL, key->id);
        return (struct crypt_bytes){NULL, 0};
    }
    return (struct crypt_bytes){out, in.n + KEYRING_BLOB};
}

/* Which key made it; NULL: answered, or the operation runs once more. named: the key that the caller says it was, {NULL, 0}: he does not. */
static const struct cluster_key *key_of(struct call *c, struct aws_text blob, struct aws_text named)
{
    const uint8_t *id = keyring_blob_key((struct crypt_bytes){blob.p, blob.n});
    if (id == NULL) {
        call_fail_text(c, AWS_E_InvalidCiphertextException, NULL);
        return NULL;
    }
    const struct cluster_key *key = cluster_keys_find(kms_keys(c), id), *given = named.p != NULL ? kms_key_named(c, named) : NULL;
    if (named.p != NULL && given == NULL) {
        return NULL;
    }
    if (key == NULL || key->own || !kms_within(c, key->account)) {
        if (key != NULL || !call_refresh(c)) {
            call_fail_text(c, AWS_E_AccessDeniedException,
                           "The ciphertext refers to a customer master key that does not exist, does not exist in this region, or you are not allowed to access.");
        }
        return NULL;
    }
    if (given != NULL && given != key) {
        call_fail_text(c, AWS_E_IncorrectKeyException, "The key ID in the request does not identify a CMK that can perform this operation.");
        return NULL;
    }
    return kms_usable(c, key) ? key : NULL;
}

/* The plaintext in the call's arena; {NULL, 0}: answered. */
static struct crypt_bytes decrypt(struct call *c, const struct cluster_key *key, struct crypt_bytes context, struct aws_text blob)
{
    void *out = call_room(c, blob.n - KEYRING_BLOB + 1);
    if (out == NULL) {
        return (struct crypt_bytes){NULL, 0};
    }
    int code = keyring_decrypt(keyring_of(c), context, (struct crypt_bytes){blob.p, blob.n}, out, NULL);
    if (code == 0) {
        return (struct crypt_bytes){out, blob.n - KEYRING_BLOB};
    }
    if (code == SLUICE_E_CORRUPT) {
        call_fail_text(c, AWS_E_InvalidCiphertextException, NULL);
    } else if (!call_refresh(c)) { /* by a newer version than this node has heard of */
        kms_error(c, code, NULL, key->id);
    }
    return (struct crypt_bytes){NULL, 0};
}

static void write_blob(struct aws_writer *w, const char *member, struct crypt_bytes b)
{
    aws_write_key(w, member);
    aws_write_blob(w, b.p, b.n);
}

/* ---- operations --------------------------------------------------------------------------------------------------------------------- */

void kms_Encrypt(struct call *c)
{
    const struct cluster_key *key = kms_customer_key(c);
    struct aws_text plain = aws_member_text(c->input, AWS_M_Plaintext);
    struct crypt_bytes context, sealed;
    if (key == NULL || !context_of(c, AWS_M_EncryptionContext, &context) || !kms_usable(c, key) || !wanted(c)) {
        return;
    }
    sealed = encrypt(c, key, context, (struct crypt_bytes){plain.p, plain.n});
    if (sealed.p != NULL) {
        struct aws_writer *w = call_writer(c);
        write_blob(w, "CiphertextBlob", sealed);
        kms_write_arn(c, w, "KeyId", key->id);
        aws_member_write_text(w, "EncryptionAlgorithm", "SYMMETRIC_DEFAULT");
        call_reply(c);
    }
}

void kms_Decrypt(struct call *c)
{
    struct aws_text blob = aws_member_text(c->input, AWS_M_CiphertextBlob);
    const struct cluster_key *key = key_of(c, blob, aws_member_text(c->input, AWS_M_KeyId));
    struct crypt_bytes context, plain;
    if (key == NULL || !context_of(c, AWS_M_EncryptionContext, &context) || !wanted_unseen(c)) {
        return;
    }
    plain = decrypt(c, key, context, blob);
    if (plain.p != NULL && !call_dry_run(c)) {
        struct aws_writer *w = call_writer(c);
        kms_write_arn(c, w, "KeyId", key->id);
        write_blob(w, "Plaintext", plain);
        aws_member_write_text(w, "EncryptionAlgorithm", "SYMMETRIC_DEFAULT");
        call_reply(c);
    }
}

void kms_ReEncrypt(struct call *c)
{
    struct aws_text blob = aws_member_text(c->input, AWS_M_CiphertextBlob);
    const struct cluster_key *from = key_of(c, blob, aws_member_text(c->input, AWS_M_SourceKeyId));
    const struct cluster_key *to = from != NULL ? kms_customer_key_named(c, aws_member_text(c->input, AWS_M_DestinationKeyId)) : NULL;
    struct crypt_bytes before, after, plain, sealed;
    if (to == NULL || !kms_usable(c, to) || !context_of(c, AWS_M_SourceEncryptionContext, &before) || !context_of(c, AWS_M_DestinationEncryptionContext, &after) || !wanted_unseen(c)) {
        return;
    }
    plain = decrypt(c, from, before, blob);
    sealed = plain.p != NULL && !call_dry_run(c) ? encrypt(c, to, after, plain) : (struct crypt_bytes){NULL, 0};
    if (sealed.p != NULL) {
        struct aws_writer *w = call_writer(c);
        write_blob(w, "CiphertextBlob", sealed);
        kms_write_arn(c, w, "SourceKeyId", from->id);
        kms_write_arn(c, w, "KeyId", to->id);
        aws_member_write_text(w, "SourceEncryptionAlgorithm", "SYMMETRIC_DEFAULT");
        aws_member_write_text(w, "DestinationEncryptionAlgorithm", "SYMMETRIC_DEFAULT");
        call_reply(c);
    }
}

/* ---- random bytes ------------------------------------------------------------------------------------------------------------------- */

static struct crypt_bytes random_bytes(struct call *c, size_t n)
{
    void *p = call_room(c, n);
    if (p != NULL) {
        env_random(c->k->env, p, n);
    }
    return (struct crypt_bytes){p, n};
}

static void data_key(struct call *c, bool told)
{
    const struct aws_value *spec = aws_member(c->input, AWS_M_KeySpec);
    int64_t n = aws_member_integer(c->input, AWS_M_NumberOfBytes, 0);
    if ((spec != NULL) == (n != 0)) {
        call_fail_text(c, AWS_E_ValidationException, "Please specify either number of bytes or key spec.");
        return;
    }
    if (spec != NULL) {
        n = aws_text_is(spec->text, "AES_128") ? AES_128_BYTES : AES_256_BYTES;
    }
    const struct cluster_key *key = kms_customer_key(c);
    struct crypt_bytes context, plain, sealed;
    if (key == NULL || !context_of(c, AWS_M_EncryptionContext, &context) || !kms_usable(c, key) || !wanted(c)) {
        return;
    }
    plain = random_bytes(c, (size_t)n);
    sealed = plain.p != NULL ? encrypt(c, key, context, plain) : (struct crypt_bytes){NULL, 0};
    if (sealed.p != NULL) {
        struct aws_writer *w = call_writer(c);
        write_blob(w, "CiphertextBlob", sealed);
        if (told) {
            write_blob(w, "Plaintext", plain);
        }
        kms_write_arn(c, w, "KeyId", key->id);
        call_reply(c);
    }
}

void kms_GenerateDataKey(struct call *c) { data_key(c, true); }
void kms_GenerateDataKeyWithoutPlaintext(struct call *c) { data_key(c, false); }

void kms_GenerateRandom(struct call *c)
{
    int64_t n = aws_member_integer(c->input, AWS_M_NumberOfBytes, 0);
    if (n == 0) {
        call_fail_text(c, AWS_E_ValidationException, "NumberOfBytes is required.");
        return;
    }
    if (aws_member(c->input, AWS_M_CustomKeyStoreId) != NULL) {
        call_fail_text(c, AWS_E_UnsupportedOperationException, "Key stores are not supported.");
        return;
    }
    struct crypt_bytes plain = wanted(c) ? random_bytes(c, (size_t)n) : (struct crypt_bytes){NULL, 0};
    if (plain.p != NULL) {
        write_blob(call_writer(c), "Plaintext", plain);
        call_reply(c);
    }
}
