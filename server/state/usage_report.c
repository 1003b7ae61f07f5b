/* usage_report.c: see usage_report.h.
 *
 *   report = u32 scale | u32 node | u64 incarnation | u16 n
 *            | n * (16 B stream id | varint consumer | a varint per counter) */
#include "server/state/usage_report.h"

#include "server/state/usage_ledger.h"
#include "proto/util/varint.h"

void usage_report_encode(const struct usage_report *r, struct out_buffer *out)
{
    out_u32(out, r->scale);
    out_u32(out, r->node);
    out_u64(out, r->life);
    out_u16(out, (uint16_t)r->n_counts);
    for (uint32_t i = 0; i < r->n_counts; i++) {
        out_bytes(out, r->counts[i].key.stream, 16);
        out_varint(out, r->counts[i].key.consumer);
        for (unsigned k = 0; k < USAGE_COUNTED; k++) {
            out_varint(out, r->counts[i].n[k]);
        }
    }
}

void usage_report_decode(struct usage_report *r, struct cursor *c)
{
    r->scale = cursor_u32(c);
    r->node = cursor_u32(c);
    r->life = cursor_u64(c);
    uint32_t n = cursor_u16(c);
    c->bad |= n > USAGE_REPORT_MAX || r->scale == 0 || r->scale > USAGE_SCALE_MAX;
    if (c->bad || n == 0) {
        return;
    }
    r->counts = xcalloc(n, sizeof *r->counts);
    r->n_counts = n;
    for (uint32_t i = 0; i < n && !c->bad; i++) {
        cursor_bytes(c, r->counts[i].key.stream, 16);
        r->counts[i].key.consumer = cursor_varint(c);
        for (unsigned k = 0; k < USAGE_COUNTED; k++) {
            r->counts[i].n[k] = cursor_varint(c);
        }
    }
}
