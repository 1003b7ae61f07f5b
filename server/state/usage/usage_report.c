/* usage_report.c: see usage_report.h.
 *
 *   report = u32 scale | u32 node | u64 incarnation | u16 n
 *            | n * (16 B stream id | varint consumer | a varint per counter)
 *
 * With HAS_DELETED in n (feature level 14), each count ends with a varint of deleted records. */
#include "server/state/usage/usage_report.h"

#include "server/state/usage/usage_ledger.h"
#include "proto/util/varint.h"

enum { HAS_DELETED = 0x8000 };

void usage_report_encode(const struct usage_report *r, struct out_buffer *out)
{
    bool has_deleted = false;
    for (uint32_t i = 0; i < r->n_counts; i++) {
        has_deleted |= r->counts[i].deleted != 0;
    }
    out_u32(out, r->scale);
    out_u32(out, r->node);
    out_u64(out, r->life);
    out_u16(out, (uint16_t)(r->n_counts | (has_deleted ? HAS_DELETED : 0)));
    for (uint32_t i = 0; i < r->n_counts; i++) {
        out_bytes(out, r->counts[i].key.stream, 16);
        out_varint(out, r->counts[i].key.consumer);
        for (unsigned k = 0; k < USAGE_COUNTED; k++) {
            out_varint(out, r->counts[i].n[k]);
        }
        if (has_deleted) {
            out_varint(out, r->counts[i].deleted);
        }
    }
}

void usage_report_decode(struct usage_report *r, struct cursor *c)
{
    r->scale = cursor_u32(c);
    r->node = cursor_u32(c);
    r->life = cursor_u64(c);
    uint32_t n = cursor_u16(c);
    bool has_deleted = n > HAS_DELETED;
    n -= has_deleted ? HAS_DELETED : 0;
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
        r->counts[i].deleted = has_deleted ? cursor_varint(c) : 0;
    }
}
