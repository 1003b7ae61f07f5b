/* items.h: an ordered, versioned key-value map, which is the state of an application's Raft group.
 *
 * It is deterministic and does no I/O: the same writes in the same order give the same items and
 * versions on every replica. Each write names the version that it expects, and the writes of one
 * log entry are atomic.
 *
 * Encodings are little-endian, with keys in ascending order:
 *
 *   writes   = u32 n | n * (u8 op | u8 sealed | u16 key length | u32 value length
 *                           | u64 expected version | key | value)
 *   snapshot = u64 version of the last write | u32 n
 *              | n * (u16 key length, top bit: sealed | u32 value length
 *                     | u64 version | key | value)
 *
 * This module only stores the sealed (encrypted) flag; shard_items_seal.c does the cryptography. */
#ifndef SLUICE_ITEMS_H
#define SLUICE_ITEMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    ITEM_KEY_MAX = 2048,        /* key length in bytes; the minimum is 1 */
    ITEM_VALUE_MAX = 400 << 10, /* value length in bytes */
    ITEM_COST = 64, /* memory overhead charged per item, in addition to its key and value */
    ITEMS_WRITES_MAX = 1000,   /* writes per log entry */
    ITEMS_ENTRY_MAX = 4 << 20, /* bytes per log entry */
    /* total size of a group's items: each snapshot contains all of them */
    ITEMS_BYTES_MAX = 12 << 20,
    /* the same limit for Kafka consumer groups, which use the excess only from feature level 15 */
    ITEMS_KAFKA_BYTES_MAX = 32 << 20
};
#define ITEM_ANY UINT64_MAX /* expected version that matches any version, and a missing item */

/* View of an item. It points into the map and is valid until the next change. Version 0 means that
 * the item does not exist. */
struct item {
    const uint8_t *key, *value;
    uint32_t key_len, value_len;
    uint64_t version;
    bool sealed;
};

enum item_op {
    ITEM_PUT = 1,
    ITEM_REMOVE = 2, /* also succeeds for a missing item, if the expected version allows it */
    ITEM_CHECK = 3   /* only checks the expected version */
};
struct item_write {
    enum item_op op;
    const void *key, *value;
    uint32_t key_len, value_len; /* value_len is 0 except for ITEM_PUT */
    bool sealed;                 /* the value is encrypted */
    uint64_t expected;           /* expected version; 0 if the item must not exist; or ITEM_ANY */
};

struct items;
struct items *items_new(void);
void items_free(struct items *it); /* accepts NULL */
size_t items_count(const struct items *it);
uint64_t items_bytes(const struct items *it); /* total size: keys, values and ITEM_COST per item */
/* Leaves the next `n` versions unused, and all versions up to `floor`. */
void items_skip_versions(struct items *it, uint64_t n, uint64_t floor);
/* Removes all items whose keys begin with `prefix`, for a restore. */
void items_remove_prefix(struct items *it, const char *prefix);

/* Looks up an item. Returns false if it does not exist; *out then has the key and version 0. */
bool items_get(const struct items *it, const void *key, size_t key_len, struct item *out);
/* Finds the first item whose key has the prefix and sorts after `after` (after_len 0: from the
 * start). Returns false if there is none. */
bool items_next(const struct items *it, const void *prefix, size_t prefix_len, const void *after,
                size_t after_len, struct item *out);

/* ---- writes ---- */

/* Validates the writes and sorts them by key. Returns 0, or SLUICE_E_INVALID with a static message
 * in *err: too many writes, a duplicate key, or a length over its limit. */
int items_writes_check(struct item_write *w, size_t n, const char **err);
size_t items_writes_size(const struct item_write *w, size_t n);
void items_writes_encode(const struct item_write *w, size_t n, uint8_t *out);
bool items_writes_ok(const uint8_t *data, size_t len);

enum items_outcome {
    ITEMS_DONE,
    ITEMS_CONFLICT, /* an expected version did not match; nothing changed */
    ITEMS_FULL      /* items_bytes() would exceed bytes_max; nothing changed */
};
/* Applies encoded writes atomically. They must have passed items_writes_ok(). */
enum items_outcome items_apply(struct items *it, const uint8_t *data, size_t len,
                               uint64_t bytes_max);

/* ---- snapshot ---- */

size_t items_encoded_size(const struct items *it);
void items_encode(const struct items *it, uint8_t *out);
/* Builds a map from a snapshot. Returns NULL if it is malformed. */
struct items *items_decode(const uint8_t *data, size_t len);

#endif
