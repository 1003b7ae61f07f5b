/* said.h: what a call of engine_run() says, until all of it is known. */
#ifndef SLUICE_QUERY_SAID_H
#define SLUICE_QUERY_SAID_H

#include "client/query/engine/engine.h"
#include "proto/util/cursor.h"

struct output {
    size_t record, key, data; /* key, data: where they are in `bytes` */
    uint32_t key_len, data_len, partition;
    int target;
    size_t number; /* in the order in which they were made */
};
struct said {
    struct output *v;
    size_t n, cap;
    struct out_buffer bytes;
};
void said_free(struct said *o);
/* The data are to be appended to o->bytes, then said_end(). */
void said_begin(struct said *o, int target, size_t record, const void *key, size_t key_len);
static inline void said_end(struct said *o)
{
    struct output *last = &o->v[o->n - 1];
    last->data_len = (uint32_t)(o->bytes.len - last->data);
}
/* By record; those of a record as they were made, with those for the hidden stream at the end. */
void said_tell(struct said *o, const struct engine_sink *to);

#endif
