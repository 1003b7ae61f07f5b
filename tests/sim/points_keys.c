/* points_keys.c: errands that bring nodes to the places of keys: the cluster's own key is rotated, a stream is encrypted by it and then not, imported material comes and is dropped,
 * which makes the nodes renew their vaults' pairs, and then a new root. */
#include "tests/sim/points.h"

#include <stdlib.h>

#include "client/sluice.h"
#include "proto/base.h"
#include "server/keys/keys.h"

enum step { ROTATE, START, CREATE, ASK, IMPORT, DROP, STOP, STEPS };

struct points_keys {
    struct env *env;
    struct sluice_client *client;
    enum step step;
    bool waiting, created;
    char id[37];                             /* of the key with imported material */
    uint8_t import_key[CRYPT_PUBLIC];
};

static void answered(const struct sluice_result *r, void *user)
{
    struct points_keys *k = user;
    k->waiting = false;
    if (r->code == 0 && k->step == CREATE) {
        const Sluice__KeyReply *reply = (const Sluice__KeyReply *)r->reply;
        k->created = reply->key != NULL && reply->key->id.len == 16;
        if (k->created) {
            key_id_text(reply->key->id.data, k->id);
        }
    } else if (r->code == 0 && k->step == ASK) {
        const Sluice__KeyListReply *reply = (const Sluice__KeyListReply *)r->reply;
        if (reply->import_key.len == CRYPT_PUBLIC) {
            memcpy(k->import_key, reply->import_key.data, CRYPT_PUBLIC);
        }
    }
    k->step = (k->step + 1) % STEPS; /* whatever came of it: the next round does it again */
}

static void call(struct points_keys *k, enum frame_kind kind, const ProtobufCMessage *m)
{
    struct sluice_call_options o = {.timeout_ms = 3000};
    k->waiting = sluice_call(k->client, kind, m, &o, answered, k) == 0;
}

static void change(struct points_keys *k, Sluice__KeyChange__Kind kind, char *key)
{
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = kind;
    m.force = true;
    m.key = key;
    m.external = kind == SLUICE__KEY_CHANGE__KIND__CREATE;
    uint8_t once[CRYPT_KEY], material[CRYPT_KEY] = {1}, box[CRYPT_KEY + CRYPT_BOX];
    if (kind == SLUICE__KEY_CHANGE__KIND__IMPORT) {
        env_random(k->env, once, sizeof once);
        if (!crypt_box_close(once, k->import_key, KEYS_IMPORT, (struct crypt_bytes){material, sizeof material}, box)) {
            k->step = ROTATE; /* no node has told one yet */
            return;
        }
        m.material = (ProtobufCBinaryData){.len = sizeof box, .data = box};
    }
    call(k, FRAME_KEY_CHANGE, &m.base);
}

static void encrypt(struct points_keys *k, Sluice__StreamUpdate__Encryption what)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    char own[] = KEY_OWN_ALIAS;
    m.name = (char *)"errand";
    m.encryption = what;
    m.key = what == SLUICE__STREAM_UPDATE__ENCRYPTION__START ? own : m.key;
    call(k, FRAME_STREAM_UPDATE, &m.base);
}

struct points_keys *points_keys_open(struct env *env, struct sluice_client *client)
{
    struct points_keys *k = xcalloc(1, sizeof *k);
    k->env = env;
    k->client = client;
    return k;
}

void points_keys_step(struct points_keys *k)
{
    char own[] = KEY_OWN_ALIAS;
    if (k->waiting) {
        return;
    }
    k->step = k->step == CREATE && k->created ? ASK : k->step;
    switch (k->step) {
    case ROTATE: change(k, SLUICE__KEY_CHANGE__KIND__ROTATE, own); break;
    case START: encrypt(k, SLUICE__STREAM_UPDATE__ENCRYPTION__START); break;
    case CREATE: change(k, SLUICE__KEY_CHANGE__KIND__CREATE, (char *)""); break;
    case ASK: {
        Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
        call(k, FRAME_KEY_LIST, &m.base);
        break;
    }
    case IMPORT: change(k, SLUICE__KEY_CHANGE__KIND__IMPORT, k->id); break;
    case DROP: change(k, SLUICE__KEY_CHANGE__KIND__DROP_MATERIAL, k->id); break;
    case STOP: encrypt(k, SLUICE__STREAM_UPDATE__ENCRYPTION__STOP); break;
    case STEPS: break;
    }
}
