/* map_columns.h: which columns a stream was declared to have: a packed Sluice__StreamColumns, which whoever
 * wrote the entry has looked at. Immutable and shared by reference.
 *
 *   encoding: u32 bytes (0: none were declared) | them */
#ifndef SLUICE_MAP_COLUMNS_H
#define SLUICE_MAP_COLUMNS_H

#include <stdatomic.h>
#include <stdint.h>

#include "proto/util/cursor.h"

enum { MAP_COLUMNS_BYTES = 128 << 10 }; /* 64 KiB of texts (proto/job.h), and what is around each */

struct map_columns {
    atomic_uint references;
    uint32_t n;
    uint8_t bytes[];
};

/* NULL stands for none, everywhere here. */
struct map_columns *map_columns_make(const uint8_t *bytes, uint32_t n);
struct map_columns *map_columns_ref(struct map_columns *x);
void map_columns_unref(struct map_columns *x);
void map_columns_encode(const struct map_columns *x, struct out_buffer *out);
struct map_columns *map_columns_decode(struct cursor *c); /* the cursor tells what is wrong */

#endif
