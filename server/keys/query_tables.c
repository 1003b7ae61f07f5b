/* See query_tables.h. */
#include "server/keys/query_tables.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/environment.h"

static bool is_sealed(const struct cluster_keys *keys, ProtobufCBinaryData data)
{
    const uint8_t *key = keyring_blob_key((struct crypt_bytes){data.data, data.len});
    return key != NULL && keys != NULL && keys->own != NULL &&
           memcmp(key, keys->own->id, sizeof keys->own->id) == 0;
}

bool query_tables_are_plain(const struct cluster_keys *keys, const Sluice__Query *q)
{
    for (size_t i = 0; q != NULL && i < q->n_tables; i++) {
        if (q->tables[i]->data.len > 0 && !is_sealed(keys, q->tables[i]->data)) {
            return true;
        }
    }
    return false;
}

int query_tables_seal(const struct keyring *k, struct env *env, const char *account,
                      const char *job, Sluice__Query *q)
{
    const struct cluster_keys *keys = k != NULL ? keyring_keys(k) : NULL;
    char context[ENVIRONMENT_CONTEXT_MAX];
    for (size_t i = 0; q != NULL && i < q->n_tables; i++) {
        ProtobufCBinaryData *data = &q->tables[i]->data;
        if (data->len == 0 || is_sealed(keys, *data)) {
            continue;
        }
        if (keys == NULL || keys->own == NULL) {
            return SLUICE_E_KEY_UNAVAILABLE;
        }
        uint8_t *sealed = xmalloc(data->len + KEYRING_BLOB);
        int code =
            keyring_encrypt_long(k, env, keys->own->id, environment_context(account, job, context),
                                 (struct crypt_bytes){data->data, data->len}, sealed);
        if (code != SLUICE_E_OK) {
            free(sealed);
            return code;
        }
        free(data->data);
        *data = (ProtobufCBinaryData){data->len + KEYRING_BLOB, sealed};
    }
    return SLUICE_E_OK;
}

int query_tables_unseal(const struct cluster_keys *keys, const struct keyring *k,
                        const char *account, const char *job, Sluice__Query *q)
{
    char context[ENVIRONMENT_CONTEXT_MAX];
    int result = SLUICE_E_OK;
    for (size_t i = 0; q != NULL && i < q->n_tables; i++) {
        ProtobufCBinaryData *data = &q->tables[i]->data;
        if (!is_sealed(keys, *data)) {
            continue;
        }
        uint8_t *plain = xmalloc(data->len);
        int code = k == NULL
                       ? SLUICE_E_KEY_UNAVAILABLE
                       : keyring_decrypt_long(k, environment_context(account, job, context),
                                              (struct crypt_bytes){data->data, data->len}, plain);
        data->len = code == SLUICE_E_OK ? data->len - KEYRING_BLOB : 0;
        memcpy(data->data, plain, data->len);
        free(plain);
        result = result != SLUICE_E_OK ? result : code;
    }
    return result;
}
