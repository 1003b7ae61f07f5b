/* How a table is stored as the items of its hidden stream, from feature level 13 on. Pure.
 *
 *   key                                                       value
 *   "g/" group NUL | u8 chunk                                 up to 256 KiB of `group`
 *   "g/" group NUL | u8 section | big-endian u16 page | u8 chunk      likewise, from level 15 on
 *   "o/" group NUL | topic NUL | big-endian u32 partition     `offset`
 *   "t/" group NUL | number                                   `transaction`, from level 15 on
 *   the same | number | topic NUL | big-endian u32 partition  its pending `offset`
 *
 * A group is the concatenation of its values in the order of their keys. The sections (pieces.h)
 * only decide which values a change rewrites. Version 2 is written from feature level 15 on.
 *
 *   group     = u8 version 1 | head | u32 n | n * (profile | epochs) | member leader
 *               | u32 n | n * (topic | u32 n | n * (member owner | member target | ownership))
 *             | u8 version 2 | head | tenure | u32 members | members * profile | member leader
 *               | u32 n | n * (topic | u32 n | n * member target) | starts
 *               | members * (epochs | u32 n | n * (u16 topic index | u16 partition | ownership))
 *   head      = u8 consumer protocol | u8 classic state | i32 generation | u64 active ms
 *               | string protocol type | string protocol
 *   tenure    = u8 tenure, or u8 128 + tenure | string creator; 64 is added if there are starts
 *   starts    = nothing, or u32 n | n * 28 bytes, which release 0.5.0 wrote and which are ignored
 *   epochs    = i32 epoch | i32 previous epoch
 *   ownership = i32 epoch | u8 revoking
 *   profile   = string id, client id, host, instance id | u32 session ms | u32 rebalance ms
 *               | u32 n | n * (string protocol | bytes metadata) | bytes assignment
 *               | string rack, assignor, regex | u32 n | n * string topic
 *               | u32 n | n * string matched topic
 *   topic     = 16 bytes id | string name | u8 subscribed
 *   offset    = u8 version 1 | i64 offset | i32 leader epoch | u64 committed ms
 *               | u32 first partitions | 16 bytes topic id | u64 topic created ms
 *               | u64 map version | bytes metadata
 *   transaction = u8 version 1 | u8 committed | i64 producer | u64 serial | u16 epoch
 *               | u64 began ms | string transactional id
 *   number    = big-endian u64 that no other item of the table has; later items have higher ones
 *   member    = u16 index + 1, or 0 for none
 *   string    = u16 size with the NUL, or 0 for null | characters | NUL
 *   bytes     = u32 length | bytes
 *
 * Values are little-endian. The offset of a deleted topic whose name has been reused has the topic
 * "~" and its id in hex. */
#ifndef SLUICE_KAFKA_GROUPS_ITEMS_H
#define SLUICE_KAFKA_GROUPS_ITEMS_H

#include "server/kafka/groups/pending_offsets.h"
#include "server/shard/items.h"

struct kafka_group_write {
    struct out_buffer key, value; /* an empty value removes the item */
    bool same_entry;              /* it must be atomic with the previous write */
    bool new_entry;               /* an earlier write may have the same key */
};

/* Returns the writes for all changes since the last call. If they cannot all be stored, the table
 * must be freed and loaded again. */
struct kafka_group_list kafka_groups_collect_writes(struct kafka_groups *t);
/* Fills in the log entry that starts with the write `first`, and returns its number of writes.
 * The items are consistent after each entry. */
size_t kafka_group_writes_entry(const struct kafka_group_list *writes, size_t first,
                                struct item_write entry[ITEMS_WRITES_MAX]);
void kafka_group_writes_free(struct kafka_group_list *writes);

/* Loads a new table, and starts its members' timeouts. `next` returns the decrypted items by key,
 * each valid until its next call, and false at the end. Returns false if an item is malformed. */
bool kafka_groups_load(struct kafka_groups *t, bool (*next)(void *arg, struct item *item),
                       void *arg);

/* These schedule the removal of stored items. */
void kafka_group_items_remove(const struct kafka_group *g);
void kafka_group_items_remove_offset(const struct kafka_group *g,
                                     const struct kafka_group_offset *o);
/* These removals follow all other writes, so their `bytes` stay in use until then. */
void kafka_group_items_remove_pending(const struct kafka_group *g,
                                      const struct kafka_pending_offset *p, size_t bytes);
void kafka_group_items_remove_transaction(const struct kafka_group *g,
                                          const struct kafka_group_transaction *x, size_t bytes);

#endif
