/* 64 bytes, little-endian: version 1, then the fields in their order. Byte 56 has flags. Versions
 * without them write zero there and ignore it, so that all versions can complete every plan. */
#include "client/worker/delivery/plan.h"

#include "proto/base.h"

enum { PLAN_VERSION = 1, PLAN_ESCAPES_VALUES = 1 };

void plan_write(const struct plan *p, uint8_t out[PLAN_BYTES])
{
    memset(out, 0, PLAN_BYTES);
    put_u32(out, PLAN_VERSION);
    put_u32(out + 4, p->first.sub);
    put_u64(out + 8, p->first.offset);
    put_u32(out + 16, p->last.sub);
    put_u64(out + 24, p->last.offset);
    put_u64(out + 32, p->planned_ms);
    put_u64(out + 40, p->version);
    put_u64(out + 48, p->memory);
    out[56] = p->verbatim_values ? 0 : PLAN_ESCAPES_VALUES;
}

bool plan_read(const void *note, size_t len, struct plan *out)
{
    const uint8_t *p = note;
    if (len != PLAN_BYTES || get_u32(p) != PLAN_VERSION) {
        return false;
    }
    *out = (struct plan){.first = {.offset = get_u64(p + 8), .sub = get_u32(p + 4)},
                         .last = {.offset = get_u64(p + 24), .sub = get_u32(p + 16)},
                         .planned_ms = get_u64(p + 32),
                         .version = get_u64(p + 40),
                         .memory = get_u64(p + 48),
                         .verbatim_values = (p[56] & PLAN_ESCAPES_VALUES) == 0};
    return true;
}
