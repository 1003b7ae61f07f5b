/* shard_items_seal.c: encryption of item values. The proposing leader seals them with the cluster's
 * own key, and they are decrypted when read. Logs, links and snapshots thus carry ciphertext, and
 * replicas apply it without a key. What the state machine needs stays in plaintext: keys, lengths
 * and versions. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/seal.h"
#include "server/shard/shard.h"

enum { CONTEXT_MAX = 4 + 16 + ITEM_KEY_MAX };

/* Builds the associated data that binds a sealed value to its stream and key, so that it cannot be
 * decrypted as another item's. */
static struct crypt_bytes context_of(const struct shard *s, const void *key, size_t key_len,
                                     uint8_t out[CONTEXT_MAX])
{
    memcpy(out, "item", 4);
    memcpy(out + 4, s->state.identity.stream_id, 16);
    memcpy(out + 20, key, key_len);
    return (struct crypt_bytes){out, 20 + key_len};
}

int shard_items_seal(struct shard *s, struct item_write *writes, size_t n, void **sealed,
                     const char **err)
{
    *sealed = NULL;
    if (s->lane->map == NULL || s->lane->map->level < SHARD_ITEMS_SEALED_LEVEL) {
        return 0;
    }
    int seal = shard_must_seal(s, err);
    if (seal <= 0) {
        return -seal;
    }
    const struct keyring *k = sealer_keys(s->lane->sealer);
    size_t size = 1;
    for (size_t i = 0; i < n; i++) {
        size += writes[i].value_len + KEYRING_BLOB;
    }
    uint8_t *at = *sealed = xmalloc(size);
    for (size_t i = 0; i < n; i++) {
        struct item_write *w = &writes[i];
        uint8_t context[CONTEXT_MAX];
        if (w->op != ITEM_PUT) {
            continue;
        }
        int code = keyring_encrypt_long(
            k, s->lane->env, keyring_keys(k)->own->id, context_of(s, w->key, w->key_len, context),
            (struct crypt_bytes){w->value_len > 0 ? w->value : "", w->value_len}, at);
        sluice_assert(code == 0); /* shard_must_seal() has checked that the key is usable */
        w->value = at;
        w->value_len += KEYRING_BLOB;
        w->sealed = true;
        at += w->value_len;
    }
    return 0;
}

int shard_item_open(const struct shard *s, struct item *it, void **opened, const char **err)
{
    *opened = NULL;
    *err = NULL;
    if (!it->sealed) {
        return 0;
    }
    const struct keyring *k = sealer_keys(s->lane->sealer);
    uint8_t context[CONTEXT_MAX];
    void *value = xmalloc(it->value_len);
    int code = k == NULL
                   ? SLUICE_E_KEY_UNAVAILABLE
                   : keyring_decrypt_long(k, context_of(s, it->key, it->key_len, context),
                                          (struct crypt_bytes){it->value, it->value_len}, value);
    if (code != 0) {
        free(value);
        *err = code == SLUICE_E_CORRUPT
                   ? "cannot decrypt an item: it was modified on this node's disk"
                   : "the cluster's own key is unavailable on this node";
        return code;
    }
    *opened = value;
    it->value = value;
    it->value_len -= KEYRING_BLOB;
    it->sealed = false;
    return 0;
}
