/* state.c: see state.h. */
#include "client/worker/queries/state.h"

#include <stdio.h>

#include "proto/base.h"

enum { VERSION = 1 };

void query_results_format_key(uint64_t attempt, char key[QUERY_RESULTS_KEY_SIZE])
{
    snprintf(key, QUERY_RESULTS_KEY_SIZE, "r%016llx", (unsigned long long)attempt);
}

void query_piece_write(const struct query_piece *p, uint8_t head[QUERY_PIECE_HEAD])
{
    put_u32(head, VERSION);
    memcpy(head + 4, p->id, QUERY_ID);
    put_u32(head + 20, p->number);
    put_u32(head + 24, p->of);
}

bool query_is_piece(const void *key, size_t key_len)
{
    return key_len == strlen(QUERY_KEY_STATE) && memcmp(key, QUERY_KEY_STATE, key_len) == 0;
}

bool query_piece_read(const void *data, size_t len, struct query_piece *p)
{
    const uint8_t *at = data;
    if (len < QUERY_PIECE_HEAD || get_u32(at) != VERSION) {
        return false;
    }
    memcpy(p->id, at + 4, QUERY_ID);
    p->number = get_u32(at + 20);
    p->of = get_u32(at + 24);
    return p->number < p->of;
}

void query_note_write(const struct query_note *n, uint8_t note[QUERY_NOTE])
{
    put_u32(note, VERSION);
    put_u32(note + 4, n->pieces);
    memcpy(note + 8, n->id, QUERY_ID);
    put_u64(note + 24, n->first);
    put_u64(note + 32, n->last);
    put_u32(note + 40, n->plan);
}

bool query_note_read(const void *note, size_t len, struct query_note *n)
{
    const uint8_t *at = note;
    if (len != QUERY_NOTE || get_u32(at) != VERSION) {
        return false;
    }
    n->pieces = get_u32(at + 4);
    memcpy(n->id, at + 8, QUERY_ID);
    n->first = get_u64(at + 24);
    n->last = get_u64(at + 32);
    n->plan = get_u32(at + 40);
    return n->pieces > 0 && n->first <= n->last && n->last - n->first >= n->pieces - 1;
}
