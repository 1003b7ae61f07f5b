/* An encoded group, divided into the values of its items (items.h). Pure. */
#ifndef SLUICE_KAFKA_GROUPS_PIECES_H
#define SLUICE_KAFKA_GROUPS_PIECES_H

#include "proto/util/cursor.h"
#include "server/kafka/groups/table.h"

enum {
    KAFKA_PIECE_BYTES = 256 << 10,
    KAFKA_PIECE_CHUNKS = KAFKA_GROUP_BYTES_MAX / KAFKA_PIECE_BYTES + 1 /* of one page, at most */
};

/* The values are stored. */
enum kafka_section {
    KAFKA_SECTION_HEAD = 0, /* has one page, which may be the whole group */
    KAFKA_SECTION_PROFILES = 0x81,
    KAFKA_SECTION_TOPICS = 0x82,
    KAFKA_SECTION_STATES = 0x83
};

struct kafka_piece {
    uint32_t id; /* section << 24 | page << 8 | chunk */
    uint32_t start, len;
};

struct kafka_pieces {
    struct out_buffer bytes;
    struct kafka_piece *at; /* by id, which is also the order of their bytes */
    size_t n, capacity;
};

/* Makes a page of the bytes from the last piece up to `end`. */
void kafka_pieces_cut(struct kafka_pieces *p, enum kafka_section section, size_t page, size_t end);
/* Appends a stored piece, whose id is the rest of `key`. Returns false if it cannot follow. */
bool kafka_pieces_load(struct kafka_pieces *p, struct cursor *key, struct kafka_bytes value);
void kafka_piece_write_id(const struct kafka_piece *piece, struct out_buffer *key);
/* Returns true if `p` has a piece with this id and, unless `bytes` is NULL, these bytes. */
bool kafka_pieces_contain(const struct kafka_pieces *p, const struct kafka_piece *piece,
                          const uint8_t *bytes);
void kafka_pieces_free(struct kafka_pieces *p);

#endif
