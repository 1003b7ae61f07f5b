/* key_state.h: the cluster's keys as the controller's log has them: an immutable state, entries that lead to the next one. Pure and deterministic.
 *
 * Nothing here is secret: the materials of keys are sealed under the cluster's root, and the root lies here as a box for each node's vault (vault.h, crypt.h). What opens them: keyring.h.
 *
 *   root       32 random bytes, made by the controller's leader; number 1, 2, ... A new one comes when something was destroyed, and then all that is left is sealed anew:
 *              what an old disk holds is opened by nothing that exists any more; and when a node was removed, for what comes later
 *   share      the root in a box for the vault of one node
 *   key        a KMS key: versions of its material, the last one encrypts, every one decrypts what it once encrypted
 *   own key    the cluster's: seals whatever no other key was chosen for. Known as alias/aws/kinesis to every account, never disabled or deleted
 *
 * The state belongs to the cluster's map (cluster_map.keys), and lies in the controller's snapshots and in DATA/keys (keys.h) in the same encoding. */
#ifndef SLUICE_KEYS_KEY_STATE_H
#define SLUICE_KEYS_KEY_STATE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/crypt.h"
#include "proto/util/cursor.h"
#include "server/state/cluster_map.h"
#include "server/state/map_resource.h"
#include "server/state/accounts/reserve.h"

enum {
    KEYS_MAX = 2048,               /* in a cluster */
    KEY_MATERIALS_MAX = 8192,      /* of all keys: a new root seals them anew in one entry */
    KEY_MATERIALS_KEPT = KEYS_MAX, /* of these: for new keys, imports and rotations that time brings; rotations on demand leave them */
    KEY_ALIASES_MAX = 4096,
    KEY_ALIAS_BYTES = 256, KEY_DESCRIPTION_BYTES = 8192, KEY_POLICY_BYTES = 32768,
    KEY_TEXTS_MAX = 2 << 20,       /* descriptions, tags and policies of all keys: a list of them fits into a frame */
    KEY_SEALED = CRYPT_NONCE + CRYPT_KEY + CRYPT_TAG,
    KEY_SHARE = CRYPT_KEY + CRYPT_BOX,
    KEY_DELETE_DAYS_MIN = 7, KEY_DELETE_DAYS_MAX = 30,
    KEY_ROTATE_DAYS_MIN = 90, KEY_ROTATE_DAYS_MAX = 2560, KEY_OWN_ROTATE_DAYS = 365
};

enum key_status { KEY_ENABLED = 1, KEY_DISABLED = 2, KEY_PENDING_DELETION = 3, KEY_PENDING_IMPORT = 4 };

struct key_material {
    uint32_t version;              /* from 1 */
    uint64_t made_ms;              /* by the log: what an entry says here does not count */
    uint8_t sealed[KEY_SEALED];    /* nonce | AES-256-GCM under derive(root, "material"), aad = key's id | version */
    uint8_t check[16];             /* derive(material, "check"), its first half: imported again it must be the same. It tells nothing of the material */
};
struct cluster_key {
    uint8_t id[16];
    char account[16];              /* own key: empty */
    enum key_status status;
    bool own, external;            /* external: its material is imported */
    uint64_t created_ms, delete_ms, expires_ms; /* delete_ms: pending deletion; expires_ms: of imported material; 0: never */
    uint32_t rotate_days;          /* 0: not by itself */
    uint64_t rotate_ms;            /* when it is due */
    const char *description;
    struct map_resource resource;  /* tags and policy */
    const struct key_material *materials; /* oldest first; of an external key none (KEY_PENDING_IMPORT) or one */
    unsigned n_materials;
    uint8_t check[16];             /* external: of the material that was imported first, since it may only come back; zero: none yet */
};
struct key_alias { char account[16]; const char *name; uint8_t key[16]; uint64_t created_ms, changed_ms; }; /* name: with "alias/" */
/* old: the pair of this vault opens an earlier root as well, and with it what was destroyed. cluster_keys_must_renew() */
struct key_share { uint32_t node; bool old; uint8_t vault[CRYPT_PUBLIC]; uint8_t box[KEY_SHARE]; };

struct cluster_keys {
    atomic_uint references;
    uint64_t version;              /* index of the entry that made this state */
    uint32_t root;                 /* number; 0: there is none yet */
    bool renew;                    /* something was destroyed since the root was made: the leader makes a new one */
    const struct key_share *shares;    unsigned n_shares;    /* by node, one for each */
    const struct cluster_key *keys;    unsigned n_keys;      /* by id */
    const struct key_alias *aliases;   unsigned n_aliases;   /* by (account, name) */
    const struct cluster_key *own;     /* one of keys; NULL: none yet */
    unsigned n_materials;
};

struct cluster_keys *cluster_keys_ref(const struct cluster_keys *k); /* NULL gives NULL */
void cluster_keys_unref(const struct cluster_keys *k);
const struct cluster_key *cluster_keys_find(const struct cluster_keys *k, const uint8_t id[16]);
/* What a caller of `account` means by a text: "alias/NAME", an id (8-4-4-4-12 hexadecimal digits), or the ARN of either. alias/aws/kinesis is the own key. NULL: there is none. */
const struct cluster_key *cluster_keys_named(const struct cluster_keys *k, const char *account, const char *text, size_t n);
#define KEY_OWN_ALIAS "alias/aws/kinesis"
/* "alias/" and letters, digits, / _ -, but nothing that begins with alias/aws/. */
bool key_alias_ok(const char *name);
void key_id_text(const uint8_t id[16], char out[37]);
bool key_id_parse(const char *text, size_t n, uint8_t id[16]);
/* May it be used to encrypt and decrypt? 0, KEY_NOT_FOUND (NULL), KEY_DISABLED or KEY_STATE. */
/* Keys of others than the cluster's own account (account), and the bytes of their descriptions, tags and policies. NULL: none. */
void cluster_keys_of_others(const struct cluster_keys *k, const char *account, unsigned *keys, uint64_t *bytes);
int cluster_key_usable(const struct cluster_key *key);
const struct key_share *cluster_keys_share(const struct cluster_keys *k, uint32_t node); /* NULL: none */
/* Something was destroyed that this pair of a node's vault could open from an old disk: the node makes another pair beside it and tells that in its reports. When a share for the new
 * one comes (by a new root, or by SHARE if the node was down meanwhile), and is durable in DATA/keys, the old pair is forgotten. */
bool cluster_keys_must_renew(const struct cluster_keys *k, uint32_t node, const uint8_t vault[CRYPT_PUBLIC]);

/* ---- entries of the controller's log (feature level 3); their encoding is described in key_entry.c ---- */
enum key_entry_kind {
    KEY_ENTRY_ROOT,     /* a new root: its shares, and every material sealed anew. Made from the state `base`; another state by now: CONFLICT */
    KEY_ENTRY_SHARE,    /* a share for one more node, or in place of the node's older one */
    KEY_ENTRY_CREATE,   /* a key with its first material, or KEY_PENDING_IMPORT */
    KEY_ENTRY_MATERIAL, /* the next version; of an external key: the imported material */
    KEY_ENTRY_CHANGE,   /* enum key_change */
    KEY_ENTRY_ALIAS     /* name and key; key zero: the name is dropped */
};
enum key_change {
    KEY_CHANGE_ENABLE, KEY_CHANGE_DISABLE,
    KEY_CHANGE_DELETE,          /* schedules it, `days` from now */
    KEY_CHANGE_KEEP,            /* cancels that: the key is disabled then, as AWS has it */
    KEY_CHANGE_DESTROY,         /* the day has come: the key is gone, and so are its aliases */
    KEY_CHANGE_DROP_MATERIAL,   /* of an external key, on request or since it has expired */
    KEY_CHANGE_ROTATION,        /* days, 0: off */
    KEY_CHANGE_DESCRIPTION,
    KEY_CHANGE_RESOURCE,        /* tags and policy, as CONTROLLER_RESOURCE has them */
    KEY_CHANGE_RENEW            /* the own key: new pairs, a new root, and then new material for every key that makes its own */
};
struct key_entry {
    enum reserve_tier reserve; /* from the header of the controller's entry */
    enum key_entry_kind kind;
    uint64_t base;              /* ROOT */
    uint32_t root;              /* ROOT: the new one's number; SHARE, CREATE, MATERIAL: under which it was sealed. Another one by now: CONFLICT */
    struct key_share *shares;   unsigned n_shares;       /* ROOT, SHARE */
    struct key_material *materials; unsigned n_materials; /* ROOT: all of them, in the order of the state; CREATE, MATERIAL: one */
    uint8_t key[16];
    char account[16];
    bool own, external, replace; /* replace: the alias exists and points elsewhere from now on; else it is new */
    enum key_change change;
    uint64_t expires_ms;        /* MATERIAL of an external key; 0: never */
    uint32_t days;
    char *text;                 /* description; name of an alias. NULL: "" */
    struct map_tag *tags, *untags; unsigned n_tags, n_untags; /* CREATE (tags), CHANGE_RESOURCE */
    char *policy;               /* to be set; NULL or "": unchanged */
    /* CREATE from a backup (feature level 10) has all materials, expires_ms, days, and: */
    bool restored;
    enum key_status status;     /* any but KEY_PENDING_DELETION */
    uint8_t check[16];          /* cluster_key.check */
    char *texts;                /* where the texts of a decoded entry lie; else NULL, and they are the caller's */
};
/* The body of an entry, behind the controller's header (controller_entry.h). */
void key_entry_encode(const struct key_entry *e, struct out_buffer *out);
/* False: malformed. Arrays and texts are the caller's then: key_entry_deinit(). */
bool key_entry_decode(struct key_entry *e, enum key_entry_kind kind, struct cursor *c);
void key_entry_deinit(struct key_entry *e);
/* The state after the entry, a new one with one reference; NULL: refused with *code, nothing changes. old: NULL at first. index, now_ms: of the entry in the log.
 * Codes, as AWS KMS tells them apart: KEY_NOT_FOUND (no such key or alias); KEY_DISABLED; KEY_STATE; NOT_SUPPORTED (never with this key: it is the own one, or its material is imported, or is not);
 * EXISTS; LIMIT; INVALID; CONFLICT (made from a state that is no longer: make it anew). */
struct cluster_keys *cluster_keys_apply(const struct cluster_keys *old, const struct key_entry *e, uint64_t index, uint64_t now_ms, int *code);

void cluster_keys_encode(const struct cluster_keys *k, struct out_buffer *out);
/* NULL: malformed (the cursor is bad then). */
struct cluster_keys *cluster_keys_decode(struct cursor *c);

#endif
