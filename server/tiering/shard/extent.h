/* extent.h: an object with consecutive batches of one shard, exactly as they are stored. Pure.
 *
 * The batches are grouped into blocks, the unit of reading, and are followed by the index:
 *
 *   index = "SLCEXTNT" | u16 version = 1 | u16 n | u32 shard | 16 B stream id | u64 salt
 *           | u64 offset after the last record | n blocks | u32 length of the index
 *   block = u64 first offset | u64 time of its last batch | u32 length
 *           | u32 CRC-32C of the header checksums of its batches
 *
 * The manifest has the index's checksum, so a reader verifies every byte without trusting the store
 * (T4). The salt is random, so no two uploads have the same name (T2). A block's time is lowered to
 * that of any later batch. */
#ifndef SLUICE_EXTENT_H
#define SLUICE_EXTENT_H

#include "proto/batch.h"
#include "server/tiering/shard/manifest.h"

enum { EXTENT_BLOCKS_MAX = 128, EXTENT_BLOCK_BYTES = 1 << 20 };

struct extent_shard {
    uint8_t stream_id[16];
    uint32_t shard;
};

struct extent_block {
    uint64_t from, to; /* offsets */
    uint64_t last_ms;
    uint32_t position, len; /* within the object */
    uint32_t checksum;
};

struct extent_builder {
    struct extent_shard shard;
    /* A block ends at this size, or once it spans this time (0: no limit). */
    uint32_t block_bytes;
    uint64_t block_ms, block_first_ms;
    uint32_t blocks_max;
    struct out_buffer out;
    uint64_t first_ms;
    uint32_t n;
    struct extent_block blocks[EXTENT_BLOCKS_MAX];
};

/* Starts an extent that is to have about `bytes`. Free it with out_free(&b->out). */
void extent_builder_init(struct extent_builder *b, const struct extent_shard *shard,
                         uint64_t bytes);
/* Copies a batch whose body has been verified. Returns false, and changes nothing, if its header is
 * invalid or it is not the shard's next batch. */
bool extent_builder_add(struct extent_builder *b, const void *batch, size_t len);
/* Appends the index, so that b->out is the object. Describes it in *ref, except for the owner. */
void extent_builder_finish(struct extent_builder *b, uint64_t salt, struct object_ref *ref);

/* Returns the number of blocks of the extent that `ref` names, from the size of its index. */
uint32_t extent_count_blocks(const struct object_ref *ref);
/* Decodes the index of the extent that `ref` names. Returns the number of blocks, or 0 if the data
 * is not that index. */
uint32_t extent_index_decode(const struct object_ref *ref, const struct extent_shard *shard,
                             const uint8_t *data, size_t len,
                             struct extent_block blocks[EXTENT_BLOCKS_MAX]);
/* Verifies the block->len bytes at `data`. Returns the number of batches, or 0 if any is damaged or
 * does not belong there. */
uint32_t extent_block_verify(const struct extent_block *block, const struct extent_shard *shard,
                             const uint8_t *data);

#endif
