/* Cuts, loads and compares the pieces of a group. */
#include "server/kafka/groups/pieces.h"

#include <endian.h>

#include "proto/util/lower_bound.h"

static size_t end_of_pieces(const struct kafka_pieces *p)
{
    return p->n > 0 ? (size_t)p->at[p->n - 1].start + p->at[p->n - 1].len : 0;
}

static void append_piece(struct kafka_pieces *p, uint32_t id, size_t len)
{
    const struct kafka_piece piece = {id, (uint32_t)end_of_pieces(p), (uint32_t)len};
    if (p->n == p->capacity) {
        p->capacity = 2 * p->capacity + 1;
        p->at = xrealloc(p->at, p->capacity * sizeof *p->at);
    }
    p->at[p->n++] = piece;
}

void kafka_pieces_cut(struct kafka_pieces *p, enum kafka_section section, size_t page, size_t end)
{
    for (uint32_t id = (uint32_t)section << 24 | (uint32_t)page << 8; end_of_pieces(p) < end;) {
        append_piece(p, id++, min_u64(KAFKA_PIECE_BYTES, end - end_of_pieces(p)));
    }
}

bool kafka_pieces_load(struct kafka_pieces *p, struct cursor *key, struct kafka_bytes value)
{
    bool is_head = key->left == 1;
    uint32_t id = is_head ? cursor_u8(key) : be32toh(cursor_u32(key));
    bool known =
        is_head || (id >> 24 >= KAFKA_SECTION_PROFILES && id >> 24 <= KAFKA_SECTION_STATES);
    bool follows = p->n > 0 ? id > p->at[p->n - 1].id : id == 0;
    if (!known || !follows || (id & 0xff) >= KAFKA_PIECE_CHUNKS || value.len == 0 ||
        p->bytes.len + value.len > (size_t)KAFKA_PIECE_CHUNKS * KAFKA_PIECE_BYTES) {
        return false;
    }
    out_append(&p->bytes, value.data, value.len);
    append_piece(p, id, value.len);
    return true;
}

void kafka_piece_write_id(const struct kafka_piece *piece, struct out_buffer *key)
{
    if (piece->id >> 24 == KAFKA_SECTION_HEAD) {
        out_u8(key, (uint8_t)piece->id);
    } else {
        out_u32(key, htobe32(piece->id));
    }
}

bool kafka_pieces_contain(const struct kafka_pieces *p, const struct kafka_piece *piece,
                          const uint8_t *bytes)
{
    size_t index = LOWER_BOUND(i, p->n, p->at[i].id < piece->id);
    if (index == p->n || p->at[index].id != piece->id) {
        return false;
    }
    return bytes == NULL || (p->at[index].len == piece->len &&
                             memcmp(p->bytes.data + p->at[index].start, bytes, piece->len) == 0);
}

void kafka_pieces_free(struct kafka_pieces *p)
{
    out_free(&p->bytes);
    free(p->at);
    *p = (struct kafka_pieces){0};
}
