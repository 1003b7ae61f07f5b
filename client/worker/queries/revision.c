/* revision.c: see revision.h. */
#include "client/worker/queries/revision.h"

enum { VERSION = 1 };

void query_revision_write(const struct query_revision *r, struct out_buffer *out)
{
    out_u32(out, VERSION);
    out_u32(out, r->phase);
    out_u64(out, r->generation);
    out_u64(out, r->job_version);
    out_u64(out, r->run);
    out_u32(out, r->step);
    out_u32(out, r->partitions);
    for (uint32_t i = 0; i < r->partitions; i++) {
        out_u64(out, r->first_offsets[i]);
    }
}

bool query_revision_read(const void *data, size_t len, struct query_revision *r)
{
    struct cursor c = {.p = data, .left = len};
    uint32_t version = cursor_u32(&c), phase = cursor_u32(&c);
    *r = (struct query_revision){.generation = cursor_u64(&c)};
    r->job_version = cursor_u64(&c);
    r->run = cursor_u64(&c);
    r->step = cursor_u32(&c);
    r->partitions = cursor_u32(&c);
    if (version != VERSION || phase > QUERY_DRAINING || r->partitions > QUERY_PARTITIONS_MAX) {
        return false;
    }
    r->phase = (enum query_phase)phase;
    for (uint32_t i = 0; i < r->partitions; i++) {
        r->first_offsets[i] = cursor_u64(&c);
    }
    return !c.bad && c.left == 0;
}

void query_progress_write(const struct query_progress *p, struct out_buffer *out)
{
    out_u32(out, VERSION);
    out_u64(out, p->generation);
    out_u64(out, p->offset);
    out_u8(out, p->saved);
}

bool query_progress_read(const void *data, size_t len, struct query_progress *p)
{
    struct cursor c = {.p = data, .left = len};
    uint32_t version = cursor_u32(&c);
    p->generation = cursor_u64(&c);
    p->offset = cursor_u64(&c);
    p->saved = cursor_bool(&c);
    return version == VERSION && !c.bad && c.left == 0;
}
