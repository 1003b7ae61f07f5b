/* backup_floors.h: the offsets below which no restore point has a shard's records, as a request for
 * a capture carries them. Pure.
 *
 *   floors = u8 version = 1 | n * (varint group | varint offset)
 *
 * Every round that writes a point has the version. Only about one an hour has floors after it. */
#ifndef SLUICE_BACKUP_FLOORS_H
#define SLUICE_BACKUP_FLOORS_H

#include "proto/util/varint.h"

enum { BACKUP_FLOORS_VERSION = 1 };
#define BACKUP_FLOOR_NO_POINT UINT64_MAX /* no restore point has the shard */

static inline void backup_floors_begin(struct out_buffer *out)
{
    out->len = 0;
    out_u8(out, BACKUP_FLOORS_VERSION);
}

static inline void backup_floors_add(struct out_buffer *out, uint64_t group, uint64_t offset)
{
    out_varint(out, group);
    out_varint(out, offset);
}

static inline struct cursor backup_floors_open(const uint8_t *data, size_t len)
{
    struct cursor c = {.p = data, .left = len};
    c.bad = cursor_u8(&c) != BACKUP_FLOORS_VERSION;
    return c;
}

/* Returns false at the end, or if the rest is malformed. */
static inline bool backup_floors_next(struct cursor *c, uint64_t *group, uint64_t *offset)
{
    *group = cursor_varint(c);
    *offset = cursor_varint(c);
    return !c->bad;
}

#endif
