/* environment.c: see environment.h. */
#include "server/keys/environment.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/message.h"
#include "proto/unpack.h"

struct crypt_bytes environment_context(const char *account, const char *job,
                                       char out[ENVIRONMENT_CONTEXT_MAX])
{
    int n = snprintf(out, ENVIRONMENT_CONTEXT_MAX, "%s/%s", account, job);
    return (struct crypt_bytes){out, min_u64((uint64_t)n, ENVIRONMENT_CONTEXT_MAX - 1)};
}

int environment_seal(const struct keyring *k, struct env *env, const char *account, const char *job,
                     const Sluice__Function *f, ProtobufCBinaryData *sealed)
{
    const struct cluster_keys *keys = k != NULL ? keyring_keys(k) : NULL;
    *sealed = (ProtobufCBinaryData){0};
    if (f->n_environment == 0) {
        return SLUICE_E_OK;
    }
    if (keys == NULL || keys->own == NULL) {
        return SLUICE_E_KEY_UNAVAILABLE;
    }
    Sluice__Function only = SLUICE__FUNCTION__INIT;
    only.environment = f->environment;
    only.n_environment = f->n_environment;
    char context[ENVIRONMENT_CONTEXT_MAX];
    size_t n;
    uint8_t *plain = message_pack(&only.base, &n);
    sealed->data = xmalloc(n + KEYRING_BLOB);
    sealed->len = n + KEYRING_BLOB;
    int code =
        keyring_encrypt_long(k, env, keys->own->id, environment_context(account, job, context),
                             (struct crypt_bytes){plain, n}, sealed->data);
    explicit_bzero(plain, n);
    free(plain);
    return code;
}

Sluice__Function *environment_open(const struct keyring *k, const char *account, const char *job,
                                   const Sluice__Function *f, int *code)
{
    char context[ENVIRONMENT_CONTEXT_MAX];
    ProtobufCBinaryData sealed = f->environment_sealed;
    *code = SLUICE_E_OK;
    if (sealed.len == 0) {
        return sluice__function__unpack(unpack_memory(), 0, (const uint8_t *)"");
    }
    if (sealed.len < KEYRING_BLOB || k == NULL) {
        *code = k == NULL ? SLUICE_E_KEY_UNAVAILABLE : SLUICE_E_CORRUPT;
        return NULL;
    }
    size_t n = sealed.len - KEYRING_BLOB;
    uint8_t *plain = xmalloc(n + 1);
    *code = keyring_decrypt_long(k, environment_context(account, job, context),
                                 (struct crypt_bytes){sealed.data, sealed.len}, plain);
    Sluice__Function *opened =
        *code == SLUICE_E_OK ? sluice__function__unpack(unpack_memory(), n, plain) : NULL;
    *code = *code == SLUICE_E_OK && opened == NULL ? SLUICE_E_CORRUPT : *code;
    explicit_bzero(plain, n);
    free(plain);
    return opened;
}

void environment_wipe(Sluice__Function *f)
{
    for (size_t i = 0; i < f->n_environment; i++) {
        explicit_bzero(f->environment[i]->value, strlen(f->environment[i]->value));
    }
}

void environment_free(Sluice__Function *f)
{
    if (f != NULL) {
        environment_wipe(f);
        sluice__function__free_unpacked(f, NULL);
    }
}
