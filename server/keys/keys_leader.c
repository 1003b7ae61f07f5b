/* keys_leader.c: what the controller's leader makes of keys: roots, their shares, materials. Nothing here changes the node's own state: what is proposed comes back with the log. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/keys/keys_impl.h"
#include "server/keys/secret.h"

static int closed(const char *text, const char **why)
{
    if (why != NULL) {
        *why = text;
    }
    return SLUICE_E_KEY_UNAVAILABLE;
}

int keys_root_open(const struct keys *k, const char **why)
{
    struct vault_state s;
    vault_state(k->vault, &s);
    if (!s.open) {
        return closed("the vault of the controller's leader is not open", why);
    }
    return k->state != NULL && k->root->number == k->state->root
               ? 0
               : closed("the controller's leader has no share of the cluster's root key", why);
}

const uint8_t *keys_root(const struct keys *k, uint32_t number)
{
    return keys_root_open(k, NULL) == 0 && k->root->number == number ? k->root->key : NULL;
}

static bool make_share(struct keys *k, const uint8_t root[CRYPT_KEY], const struct keys_vaults *v, struct key_share *out)
{
    uint8_t once[CRYPT_KEY];
    env_random(k->o.env, once, sizeof once);
    *out = (struct key_share){.node = v->node};
    memcpy(out->vault, v->vault, CRYPT_PUBLIC);
    bool ok = crypt_box_close(once, v->vault, KEYS_ROOT_PURPOSE, (struct crypt_bytes){root, CRYPT_KEY}, out->box);
    explicit_bzero(once, sizeof once);
    return ok;
}

static void seal_material(struct keys *k, const uint8_t root[CRYPT_KEY], const uint8_t key[16], uint32_t version, const uint8_t material[CRYPT_KEY], struct key_material *out)
{
    uint8_t nonce[CRYPT_NONCE], check[CRYPT_KEY];
    env_random(k->o.env, nonce, sizeof nonce);
    out->version = version;
    key_material_seal(root, key, version, nonce, material, out->sealed);
    crypt_derive(material, "check", (struct crypt_bytes){NULL, 0}, check);
    memcpy(out->check, check, sizeof out->check);
}

/* All materials of the state, under the next root. */
static bool seal_all(struct keys *k, const uint8_t root[CRYPT_KEY], struct key_entry *e)
{
    const struct cluster_keys *s = k->state;
    uint8_t material[CRYPT_KEY];
    e->materials = xcalloc(s->n_materials + 1, sizeof *e->materials);
    bool ok = true;
    for (unsigned i = 0; ok && i < s->n_keys; i++) {
        for (unsigned m = 0; ok && m < s->keys[i].n_materials; m++) {
            const struct key_material *old = &s->keys[i].materials[m];
            ok = key_material_open(k->root->key, s->keys[i].id, old->version, old->sealed, material);
            seal_material(k, root, s->keys[i].id, old->version, material, &e->materials[e->n_materials++]);
        }
    }
    explicit_bzero(material, sizeof material);
    return ok;
}

int keys_new_root(struct keys *k, const struct keys_vaults *vaults, unsigned n, struct key_entry *e, const char **why)
{
    struct vault_state v;
    vault_state(k->vault, &v);
    int rc = !v.open ? closed("the vault of the controller's leader is not open", why) : k->state != NULL && k->state->root != 0 ? keys_root_open(k, why) : 0;
    if (rc != 0) {
        return rc;
    }
    struct root *root = secret_alloc(sizeof *root);
    env_random(k->o.env, root->key, sizeof root->key);
    *e = (struct key_entry){.kind = KEY_ENTRY_ROOT, .base = k->state != NULL ? k->state->version : 0, .root = (k->state != NULL ? k->state->root : 0) + 1};
    e->shares = xcalloc(n + 1, sizeof *e->shares);
    for (unsigned i = 0; i < n; i++) {
        /* A public key that is none comes from a broken report: its node gets no share. */
        e->n_shares += make_share(k, root->key, &vaults[i], &e->shares[e->n_shares]);
    }
    if (k->state != NULL && !seal_all(k, root->key, e)) {
        key_entry_deinit(e);
        rc = closed("cannot decrypt a key's material with the cluster's root key", why);
    }
    secret_free(root);
    return rc;
}

int keys_share(struct keys *k, const struct keys_vaults *vault, struct key_entry *e, const char **why)
{
    int rc = keys_root_open(k, why);
    if (rc != 0) {
        return rc;
    }
    *e = (struct key_entry){.kind = KEY_ENTRY_SHARE, .root = k->root->number, .shares = xcalloc(1, sizeof *e->shares), .n_shares = 1};
    if (!make_share(k, k->root->key, vault, e->shares)) {
        key_entry_deinit(e);
        return closed("the node did not report a usable public key for its vault", why);
    }
    return 0;
}

static void import_secret(const struct keys *k, uint8_t secret[CRYPT_KEY]) { crypt_derive(k->root->key, "import", (struct crypt_bytes){NULL, 0}, secret); }

/* 32 bytes that came in a box for the import key. */
static bool open_import(const struct keys *k, const char *purpose, struct crypt_bytes box, uint8_t out[CRYPT_KEY])
{
    uint8_t secret[CRYPT_KEY];
    import_secret(k, secret);
    bool ok = box.n == CRYPT_KEY + CRYPT_BOX && crypt_box_open(&(struct crypt_pair){secret, NULL}, purpose, box, out);
    explicit_bzero(secret, sizeof secret);
    return ok;
}

static void add_material(struct keys *k, const uint8_t key[16], uint32_t version, uint8_t material[CRYPT_KEY], struct key_entry *e)
{
    e->root = k->root->number;
    e->materials = xcalloc(1, sizeof *e->materials);
    e->n_materials = 1;
    seal_material(k, k->root->key, key, version, material, e->materials);
    explicit_bzero(material, CRYPT_KEY);
}

int keys_new_material(struct keys *k, const uint8_t key[16], uint32_t version, const struct crypt_bytes *imported, struct key_entry *e, const char **why)
{
    int rc = keys_root_open(k, why);
    if (rc != 0) {
        return rc;
    }
    uint8_t material[CRYPT_KEY];
    if (imported == NULL) {
        env_random(k->o.env, material, sizeof material);
    } else {
        if (!open_import(k, KEYS_IMPORT, *imported, material)) {
            closed("the material must be 32 bytes, encrypted with the cluster's current import key",
                   why);
            return SLUICE_E_INVALID;
        }
    }
    add_material(k, key, version, material, e);
    return 0;
}

int keys_import_public(struct keys *k, uint8_t out[CRYPT_PUBLIC], const char **why)
{
    int rc = keys_root_open(k, why);
    if (rc == 0) {
        uint8_t secret[CRYPT_KEY];
        import_secret(k, secret);
        crypt_box_public(secret, out);
        explicit_bzero(secret, sizeof secret);
    }
    return rc;
}

/* ---- backups ---- */

int keys_backup_root(const struct keys *k, uint32_t number, const uint8_t to[CRYPT_PUBLIC], uint8_t box[KEY_SHARE], const char **why)
{
    int rc = keys_root_open(k, why);
    if (rc != 0 || k->root->number != number) {
        return rc != 0 ? rc : SLUICE_E_NOT_READY;
    }
    uint8_t once[CRYPT_KEY];
    env_random(k->o.env, once, sizeof once);
    bool ok = crypt_box_close(once, to, KEYS_BACKUP, (struct crypt_bytes){k->root->key, CRYPT_KEY}, box);
    explicit_bzero(once, sizeof once);
    return ok ? 0 : SLUICE_E_INVALID;
}

int keys_restored_root(const struct keys *k, struct crypt_bytes box, uint8_t root[CRYPT_KEY], const char **why)
{
    int rc = keys_root_open(k, why);
    if (rc == 0 && !open_import(k, KEYS_RESTORE, box, root)) {
        closed("the backup's root key is not encrypted with the cluster's current import key: "
               "restart the restore",
               why);
        rc = SLUICE_E_INVALID;
    }
    return rc;
}

int keys_restored_material(struct keys *k, const uint8_t root[CRYPT_KEY], const uint8_t key[16], const struct key_material *old, struct key_entry *e, const char **why)
{
    uint8_t material[CRYPT_KEY];
    int rc = keys_root_open(k, why);
    if (rc == 0 && !key_material_open(root, key, old->version, old->sealed, material)) {
        closed("cannot decrypt the key's material with the backup's root key", why);
        rc = SLUICE_E_INVALID;
    }
    if (rc == 0) {
        add_material(k, key, old->version, material, e);
    }
    return rc;
}
