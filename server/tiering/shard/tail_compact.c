/* tail_compact.c: see tail_compact.h. */
#include "server/tiering/shard/tail_compact.h"

#include <lz4.h>

#include "proto/base.h"
#include "proto/util/varint.h"
#include "server/tiering/store/object_store.h"

enum { HAS_TAIL = 1, HAS_RECORDS = 2, PIECE_FLAG_BITS = 2, HAS_NONCE = 1 };
enum { LZ4_RATIO_MAX = 255 };

static void out_difference(struct out_buffer *out, uint64_t value, uint64_t previous)
{
    out_varint(out, zigzag(value - previous));
}

static uint64_t cursor_difference(struct cursor *c, uint64_t previous)
{
    return previous + unzigzag(cursor_varint(c));
}

static uint64_t at_most(struct cursor *c, uint64_t value, uint64_t max)
{
    c->bad |= value > max;
    return c->bad ? 0 : value;
}

/* ---- the state ---- */

static void encode_manifest(struct out_buffer *out, const struct shard_manifest *m)
{
    out_varint(out, m->n);
    if (m->n == 0) {
        return;
    }
    out_varint(out, m->released);
    out_difference(out, m->stored, m->released);
    struct object_ref previous = {0};
    for (const struct object_ref *ref = m->refs; ref < m->refs + m->n; previous = *ref++) {
        out_difference(out, ref->from, previous.to);
        out_varint(out, ref->to - ref->from);
        out_difference(out, ref->first_ms, previous.last_ms);
        out_varint(out, ref->last_ms - ref->first_ms);
        out_varint(out, ref->bytes);
        out_u64(out, ref->checksum);
        out_difference(out, ref->owner, previous.owner);
        out_difference(out, ref->meta_len, previous.meta_len);
        out_u8(out, ref->level);
    }
}

/* Expands it to the encoding of snapshots, whose decoder checks it. */
static void decode_manifest(struct cursor *c, struct shard_state *state)
{
    uint32_t n = (uint32_t)at_most(c, cursor_varint(c), MANIFEST_REFS_MAX);
    if (n == 0) {
        return;
    }
    struct out_buffer expanded = {0};
    uint64_t released = cursor_varint(c);
    out_u64(&expanded, released);
    out_u64(&expanded, cursor_difference(c, released));
    out_u32(&expanded, n);
    struct object_ref ref = {0};
    for (uint32_t i = 0; i < n && !c->bad; i++) {
        ref.from = cursor_difference(c, ref.to);
        ref.to = ref.from + cursor_varint(c);
        ref.first_ms = cursor_difference(c, ref.last_ms);
        ref.last_ms = ref.first_ms + cursor_varint(c);
        ref.bytes = cursor_varint(c);
        ref.checksum = cursor_u64(c);
        ref.owner = (uint32_t)at_most(c, cursor_difference(c, ref.owner), UINT32_MAX);
        ref.meta_len = (uint16_t)at_most(c, cursor_difference(c, ref.meta_len), UINT16_MAX);
        ref.level = cursor_u8(c);
        object_ref_encode(&ref, out_room(&expanded, OBJECT_REF_SIZE));
    }
    struct cursor from = {.p = expanded.data, .left = expanded.len, .bad = c->bad};
    manifest_decode(&state->manifest, &from, state->first, state->next);
    c->bad = from.bad;
    out_free(&expanded);
}

void tail_compact_encode_state(struct out_buffer *out, struct crypt_bytes snapshot,
                               const struct shard_manifest *manifest)
{
    sluice_assert(snapshot.n <= LZ4_MAX_INPUT_SIZE);
    int bound = LZ4_compressBound((int)snapshot.n);
    char *block = xmalloc((size_t)bound);
    int len = LZ4_compress_default(snapshot.p, block, (int)snapshot.n, bound);
    sluice_assert(len > 0);
    out_varint(out, snapshot.n);
    out_varint(out, (uint64_t)len);
    out_append(out, block, (size_t)len);
    free(block);
    encode_manifest(out, manifest);
}

static void decode_snapshot(struct cursor *c, struct shard_state *state)
{
    uint64_t len = at_most(c, cursor_varint(c), OBJECT_BYTES_MAX);
    uint64_t block_len = at_most(c, cursor_varint(c), OBJECT_BYTES_MAX);
    const char *block = cursor_take(c, block_len);
    if (block == NULL || len == 0 || len > block_len * LZ4_RATIO_MAX) {
        c->bad = true;
        return;
    }
    char *snapshot = xmalloc(len);
    c->bad = LZ4_decompress_safe(block, snapshot, (int)block_len, (int)len) != (int)len ||
             !shard_snapshot_decode(state, (const uint8_t *)snapshot, len) || state->manifest.n > 0;
    free(snapshot);
}

/* ---- the pieces ---- */

static uint64_t records_of(const struct tail_piece *p)
{
    return p->ref.to - p->ref.from;
}

void tail_compact_encode_chain(struct out_buffer *out, const struct tail_chain *chain)
{
    struct tail_piece previous = {0};
    out_varint(out, chain->n);
    for (uint32_t i = 0; i < chain->n; previous = chain->pieces[i++]) {
        const struct tail_piece *p = &chain->pieces[i];
        sluice_assert(tail_piece_is_compact(p) && p->place.round >= previous.place.round);
        uint64_t rounds = p->place.round - previous.place.round;
        bool has_nonce = p->place.nonce != previous.place.nonce;
        bool has_tail = has_nonce || rounds != 1;
        bool has_records = records_of(p) != records_of(&previous);
        out_varint(out, zigzag((uint64_t)p->place.len - previous.place.len) << PIECE_FLAG_BITS |
                            (has_records ? HAS_RECORDS : 0) | (has_tail ? HAS_TAIL : 0));
        if (has_tail) {
            out_varint(out, rounds << 1 | (has_nonce ? HAS_NONCE : 0));
        }
        if (has_nonce) {
            out_u64(out, p->place.nonce);
        }
        if (has_records) {
            out_varint(out, records_of(p));
        }
        out_difference(out, p->place.position, previous.place.position);
    }
    if (chain->n > 0) {
        out_varint(out, chain->pieces[0].ref.from);
    }
}

/* Turns *p into the next piece. */
static void decode_piece(struct cursor *c, struct tail_piece *p)
{
    uint64_t head = cursor_varint(c);
    uint64_t tail = (head & HAS_TAIL) != 0 ? cursor_varint(c) : 1 << 1;
    p->place.round += at_most(c, tail >> 1, UINT64_MAX - p->place.round);
    p->place.nonce = (tail & HAS_NONCE) != 0 ? cursor_u64(c) : p->place.nonce;
    uint64_t records = (head & HAS_RECORDS) != 0 ? cursor_varint(c) : records_of(p);
    p->place.position = (uint32_t)at_most(c, cursor_difference(c, p->place.position), UINT32_MAX);
    p->place.len =
        (uint32_t)at_most(c, p->place.len + unzigzag(head >> PIECE_FLAG_BITS), UINT32_MAX);
    c->bad |= records == 0 || p->place.len < BATCH_HEADER_SIZE + TAIL_PIECE_CHECKSUM;
    p->ref = (struct object_ref){.from = p->ref.to,
                                 .to = p->ref.to + at_most(c, records, UINT64_MAX - p->ref.to),
                                 .bytes = p->place.len - TAIL_PIECE_CHECKSUM,
                                 .meta_len = TAIL_PIECE_CHECKSUM};
}

static void decode_chain(struct cursor *c, struct tail_chain *chain)
{
    uint64_t n = at_most(c, cursor_varint(c), TAIL_PIECES_MAX);
    struct tail_piece piece = {0};
    while (chain->n < n && !c->bad) {
        decode_piece(c, &piece);
        tail_chain_add(chain, &piece);
    }
    uint64_t first = n > 0 ? at_most(c, cursor_varint(c), UINT64_MAX - piece.ref.to) : 0;
    for (uint32_t i = 0; i < chain->n; i++) {
        chain->pieces[i].ref.from += first;
        chain->pieces[i].ref.to += first;
    }
}

bool tail_compact_decode(struct cursor *c, struct shard_state *state, struct tail_chain *chain)
{
    decode_snapshot(c, state);
    decode_manifest(c, state);
    decode_chain(c, chain);
    return !c->bad && c->left == 0;
}
