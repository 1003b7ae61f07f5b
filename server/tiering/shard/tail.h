/* tail.h: the contents of a tail, the object in which a lane backs up its shards. No I/O.
 *
 * A tail is a sequence of pieces and sections. A piece has batches that the manifest does not have
 * yet. A section describes one shard, and is encrypted with the cluster's own key. Its pieces can
 * lie in earlier tails. From feature level 15 on, lanes write both in their compact form:
 *
 *   piece   = batches | u32 checksum of their block (extent.h) XOR CRC-32C of the piece's place
 *   section = see tail_compact.h
 *
 * Otherwise a piece is an extent, and:
 *
 *   section = u16 version = 1 | u16 n | n * (place (backup_entry.h) | reference (manifest.h))
 *             | snapshot (shard_state.h), without ordinary producers */
#ifndef SLUICE_TAIL_H
#define SLUICE_TAIL_H

#include "server/keys/keyring.h"
#include "server/shard/shard_state.h"
#include "server/state/restore/backup_entry.h"
#include "server/tiering/shard/extent.h"

enum { TAIL_PIECES_MAX = 1024, TAIL_PIECE_CHECKSUM = 4 };

struct tail_piece {
    struct tail_place place;
    struct object_ref ref; /* that of a compact piece has no times and no checksum */
};

static inline bool tail_piece_is_compact(const struct tail_piece *p)
{
    return p->ref.meta_len == TAIL_PIECE_CHECKSUM;
}

/* Appends the builder's batches to the tail. `piece` has the tail's name, and receives the rest.
 * For a compact piece, the builder must have a single block. */
void tail_piece_append(struct out_buffer *tail, struct tail_piece *piece,
                       struct extent_builder *builder, bool compact);

/* Returns true if the `len` bytes that were read from the piece's place are that piece (T4). Its
 * batches are then the first ref.bytes of them. */
bool tail_piece_verify(const struct tail_piece *piece, const struct extent_shard *shard,
                       const uint8_t *data, size_t len);

/* Consecutive pieces. A zeroed chain is empty. */
struct tail_chain {
    struct tail_piece *pieces;
    uint32_t n;
};
void tail_chain_add(struct tail_chain *c, const struct tail_piece *p);
void tail_chain_deinit(struct tail_chain *c);

/* Encodes the snapshot for a section. The caller frees it. */
uint8_t *tail_snapshot_encode(const struct shard_state *s, uint32_t *len);

/* Appends a section to the tail. `e` has the shard and the tail's name, and receives the section's
 * position and length. Returns 0, or a key error. */
int tail_section_append(struct out_buffer *tail, struct backup_entry *e,
                        const struct tail_chain *chain, struct crypt_bytes snapshot,
                        const struct keyring *ring, struct env *env);
/* The same two for a compact section, all of whose pieces must be compact. */
uint8_t *tail_snapshot_encode_compact(const struct shard_state *s, uint32_t *len);
int tail_section_append_compact(struct out_buffer *tail, struct backup_entry *e,
                                const struct tail_chain *chain, struct crypt_bytes snapshot,
                                const struct keyring *ring, struct env *env);

/* Decrypts the section that `e` locates. `state` is initialized and empty. Returns 0, a key error,
 * or SLUICE_E_CORRUPT. The caller deinitializes `state` and `chain` in any case. An `end` of
 * UINT64_MAX matches any. */
int tail_section_open(struct crypt_bytes data, const struct backup_entry *e,
                      const struct keyring *ring, struct shard_state *state,
                      struct tail_chain *chain);
/* The same for a decrypted section. It checks that the pieces cover what the manifest lacks. */
bool tail_section_decode(const uint8_t *data, size_t len, struct shard_state *state,
                         struct tail_chain *chain);

#endif
