/* backup_entry.h: locates the backup of each shard in the object store. Pure.
 *
 *   place = u64 round | u64 nonce | u32 position | u32 length
 *   entry = 16 B stream id | u32 shard | u8 closed | place | u64 oldest_round | u64 end
 *           | u64 captured_ms | u64 group | u64 term | u64 index
 *
 * The packed form (feature level 15) also has `first`, and compresses well. It stores one field of
 * all entries after another, and a number as the zigzag varint of its difference from the previous.
 *
 *   packed = u32 n | n * 16 B stream id | n * u64 nonce | shard | closed | round | position
 *            | length | oldest_round | first | end | captured_ms | group | term | index */
#ifndef SLUICE_BACKUP_ENTRY_H
#define SLUICE_BACKUP_ENTRY_H

#include "proto/util/cursor.h"
#include "server/state/cluster_map.h"

enum { TAIL_PLACE_SIZE = 24, BACKUP_ENTRY_SIZE = 21 + TAIL_PLACE_SIZE + 48 };

struct backup_entry {
    uint8_t stream_id[16];
    uint32_t shard;
    bool closed;                 /* the backup has the shard's last record */
    struct tail_place section;   /* its length is 0 if the shard had not opened yet */
    uint64_t oldest_round;       /* of the tails that the section refers to */
    uint64_t first;              /* offset of the first record; 0 in states of level 14 */
    uint64_t end;                /* offset after the last record */
    uint64_t captured_ms;        /* it has all records that were acknowledged before this time */
    uint64_t group, term, index; /* the position in the shard's log */
};

/* A zeroed table is empty. */
struct backup_table {
    struct backup_entry *v;
    size_t n, capacity;
};

void tail_place_encode(const struct tail_place *p, struct out_buffer *out);
void tail_place_decode(struct tail_place *p, struct cursor *c);

void backup_table_deinit(struct backup_table *t);
void backup_table_add(struct backup_table *t, const struct backup_entry *e);
/* Sorts by stream and shard. Of several entries for a shard, the most recent one is kept. */
void backup_table_sort(struct backup_table *t);
/* These need a sorted table. They return NULL if there is no such entry. */
const struct backup_entry *backup_table_find(const struct backup_table *t,
                                             const uint8_t stream_id[16], uint32_t shard);
const struct backup_entry *backup_table_find_stream(const struct backup_table *t,
                                                    const uint8_t stream_id[16]);

/* Appends the entries without their number. */
void backup_table_encode(const struct backup_table *t, struct out_buffer *out);
/* Adds `len` bytes of entries. Returns false if they are malformed. */
bool backup_table_decode(struct backup_table *t, const uint8_t *data, size_t len);
/* The same for the packed form. */
void backup_table_pack(const struct backup_table *t, struct out_buffer *out);
bool backup_table_unpack(struct backup_table *t, const uint8_t *data, size_t len);

#endif
