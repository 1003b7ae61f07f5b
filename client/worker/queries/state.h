/* state.h: the stored format of a partition's state in the query's hidden stream. No I/O.
 *
 * Each partition is a shard of ">query:NAME". It holds the blocks that source shards and earlier
 * steps write, and the pieces of its own state. The partition key distinguishes the two. Hash keys
 * are explicit, so the key has no other effect.
 *
 *   key "block"   data: as the engine produced it
 *   key "t" + 8   from feature level 15, a block with a part of a table (table_definition.h)
 *   key "r" + 16  from feature level 15, a block with corrections, and its rebuild's id in hex
 *   key "state"   version 1 (1 byte), zeros (3), id (16), the piece's number from 0 (4),
 *                 number of pieces known so far (4), the piece
 *
 * Each saved state has a random id. The note of the partition's checkpoint locates the state that
 * results from the records before the checkpoint. Without a note, the engine had no state.
 *
 *   note          version 1 (1 byte), zeros (3), number of pieces (4), id (16), offsets of the
 *                 first and the last piece (8 each), id of the plan (4)
 *
 * An update converts the state to the new plan, and stores that note in its revision. Numbers are
 * little-endian. Pieces come after the checkpoint that refers to them, since they are written later
 * than the records before it. Everything before a checkpoint can therefore be trimmed
 * (client/worker/job_trim.c), and each checkpoint replaces the previous state. */
#ifndef SLUICE_WORKER_QUERY_STATE_H
#define SLUICE_WORKER_QUERY_STATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define QUERY_KEY_BLOCK "block"
#define QUERY_KEY_STATE "state"
enum { QUERY_ID = 16, QUERY_PIECE_HEAD = 28, QUERY_NOTE = 44, QUERY_RESULTS_KEY_SIZE = 18 };

void query_results_format_key(uint64_t attempt, char key[QUERY_RESULTS_KEY_SIZE]);

struct query_piece {
    uint8_t id[QUERY_ID];
    uint32_t number, of;
};
void query_piece_write(const struct query_piece *p, uint8_t head[QUERY_PIECE_HEAD]);
bool query_is_piece(const void *key, size_t key_len);
/* Parses the header of a state record's data. Returns false if it is damaged or has an unknown
 * version. */
bool query_piece_read(const void *data, size_t len, struct query_piece *p);

struct query_note {
    uint8_t id[QUERY_ID];
    uint32_t pieces, plan;
    uint64_t first, last; /* offsets of the state's first and last piece */
};
void query_note_write(const struct query_note *n, uint8_t note[QUERY_NOTE]);
bool query_note_read(const void *note, size_t len, struct query_note *n);

#endif
