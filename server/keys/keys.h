/* keys.h: the keys of a node, on lane 0: vault, root, keyring.
 *
 *   map with keys, or DATA/keys  ->  the share of this node's vault  ->  root  ->  keyring  ->  every lane (options.changed)
 *
 * DATA/keys is a copy of the newest state (key_state.h; nothing in it is open), so that a node starts and serves while the controller has no leader (rule F36). Without word from the controller
 * for KEYS_STALE_MS, counted from the start at the earliest, only the own key goes on: the others may have been disabled meanwhile.
 *
 * When the root is made anew, a node that has no share of it yet goes on with what it had open, less what is gone by the new state. When its pair must be replaced
 * (cluster_keys_must_renew()) it makes another one, tells it in its reports, and forgets the old one once it has a share for the new one, durably.
 *
 * The controller's leader has what it needs from here (keys_leader.c): materials are made and sealed on the node that leads. */
#ifndef SLUICE_KEYS_KEYS_H
#define SLUICE_KEYS_KEYS_H

#include "proto/util/err.h"
#include "server/keys/keyring.h"
#include "server/keys/vault.h"
#include "server/log.h"
#include "server/state/key_state.h"

enum { KEYS_STALE_MS = 3600 * 1000 };

struct keys;
struct keys_options {
    struct env *env;
    const struct settings *settings; /* stay valid */
    const struct log *log;
    uint32_t node;
    void *arg;
    void (*changed)(void *arg); /* keys_keyring() tells another one; never during keys_start() */
    bool (*heard)(void *arg);   /* is the controller's leader in contact? Asked each second */
};
struct keys_stats { struct vault_state vault; uint64_t keys, materials, own_age_ms; bool open; }; /* own_age_ms: of the newest material of the cluster's own key */

/* Reads DATA/keys and begins to open the vault. 0, or a code with the reason (settings that cannot work; a newer format). */
int keys_start(struct keys **out, const struct keys_options *o, char err[256]);
/* done may run within the call. */
void keys_stop(struct keys *k, void (*done)(void *arg), void *arg);
/* The controller's newest state, with each map; NULL: it has none. */
void keys_state(struct keys *k, const struct cluster_keys *state);
/* The present keyring, borrowed; NULL: the cluster has no keys yet. */
struct keyring *keys_keyring(const struct keys *k);
/* The cluster's own key can be used here, or could if it were made already; else why not. */
bool keys_open(const struct keys *k, char why[ERR_MAX]);
/* What the node tells the controller's leader in its reports: the public halves of its vault. */
unsigned keys_vault(const struct keys *k, uint8_t out[VAULT_PAIRS][CRYPT_PUBLIC]);
void keys_stats(const struct keys *k, struct keys_stats *out);

/* ---- for the controller's leader: entries of the log, by the state that keys_state() told last. 0, or KEY_UNAVAILABLE with the reason: this node's vault is not open, or has no share. */

int keys_root_open(const struct keys *k, const char **why); /* can this node make any of them? */
/* Returns the root key with this number, valid in this turn, or NULL if it is not open here. */
const uint8_t *keys_root(const struct keys *k, uint32_t number);
struct keys_vaults { uint32_t node; uint8_t vault[CRYPT_PUBLIC]; };
/* The first root, or the next one for these vaults (by node, one for each): fills e (KEY_ENTRY_ROOT; arrays are malloc'ed, key_entry_deinit()). */
int keys_new_root(struct keys *k, const struct keys_vaults *vaults, unsigned n, struct key_entry *e, const char **why);
/* The present root for one vault more. */
int keys_share(struct keys *k, const struct keys_vaults *vault, struct key_entry *e, const char **why);
/* Material for version `version` of a key: random, or what came in a box for keys_import_public(). Sets root, materials and n_materials. INVALID: that box is for another root, or changed. */
int keys_new_material(struct keys *k, const uint8_t key[16], uint32_t version, const struct crypt_bytes *imported, struct key_entry *e, const char **why);
/* What imported material is boxed for, with purpose KEYS_IMPORT: the public half of derive(root, "import"). The same on every node, until there is a new root. */
int keys_import_public(struct keys *k, uint8_t out[CRYPT_PUBLIC], const char **why);
#define KEYS_IMPORT "import"

/* ---- backups (control/backup/controller_backup.c) */

#define KEYS_BACKUP "backup"
#define KEYS_RESTORE "restore"
/* The present root, which must have this number, in a box for a key outside the cluster, with purpose KEYS_BACKUP. NOT_READY: this node knows another one yet; INVALID: no usable key. */
int keys_backup_root(const struct keys *k, uint32_t number, const uint8_t to[CRYPT_PUBLIC], uint8_t box[KEY_SHARE], const char **why);
/* The root of another cluster, which came in a box for keys_import_public() with purpose KEYS_RESTORE. To be wiped. INVALID: that box is for another root, or changed. */
int keys_restored_root(const struct keys *k, struct crypt_bytes box, uint8_t root[CRYPT_KEY], const char **why);
/* A material that lies under that root: like keys_new_material(). INVALID: it does not. */
int keys_restored_material(struct keys *k, const uint8_t root[CRYPT_KEY], const uint8_t key[16], const struct key_material *old, struct key_entry *e, const char **why);

#endif
