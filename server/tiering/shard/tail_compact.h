/* tail_compact.h: the encoding of a section from feature level 15 on. Pure.
 *
 * A quiet shard repeats its manifest and its list of pieces in every round, so that no section
 * depends on another. Each element is therefore written as its difference from the previous one,
 * which is zero for the first. Numbers are varints, and differences (d) are zigzag-encoded.
 *
 *   section   = u16 version = 2 | state | n | n * piece | [offset of the first piece, if n > 0]
 *   state     = length | compressed length | LZ4 block of the snapshot without its manifest
 *               | n | [released | d stored | n * reference, if n > 0]
 *   reference = d from (against the previous `to`) | records | d first_ms (against the previous
 *               last_ms) | duration | bytes | u64 checksum | d owner | d meta_len | u8 level
 *   piece     = d length << 2 | HAS_RECORDS | HAS_TAIL
 *               | [HAS_TAIL: rounds since the previous piece << 1 | HAS_NONCE] | [u64 nonce]
 *               | [HAS_RECORDS: records] | d position
 *
 * By default, a piece is in the next round's tail with the same nonce, and has as many records. */
#ifndef SLUICE_TAIL_COMPACT_H
#define SLUICE_TAIL_COMPACT_H

#include "server/tiering/shard/tail.h"

/* Appends the `state` part, given the snapshot and the manifest that it lacks. */
void tail_compact_encode_state(struct out_buffer *out, struct crypt_bytes snapshot,
                               const struct shard_manifest *manifest);
void tail_compact_encode_chain(struct out_buffer *out, const struct tail_chain *chain);
/* Decodes all that follows the version. The arguments are as for tail_section_open(). */
bool tail_compact_decode(struct cursor *c, struct shard_state *state, struct tail_chain *chain);

#endif
