/* See copy_manifest.h. */
#include "server/compaction/copy_manifest.h"

#include "proto/error.h"
#include "proto/util/lower_bound.h"

enum { MANIFEST_VERSION = 1, PARTITION_SIZE = 8 * 8 + 4, ENTRY_SIZE = 3 * 8 };

void copy_manifest_deinit(struct copy_manifest *m)
{
    for (uint32_t i = 0; i < m->n_partitions; i++) {
        free(m->partitions[i].index);
    }
    free(m->partitions);
    *m = (struct copy_manifest){0};
}

const struct copy_partition *copy_manifest_partition(const struct copy_manifest *m, uint32_t i)
{
    static const struct copy_partition empty;
    return i < m->n_partitions ? &m->partitions[i] : &empty;
}

bool copy_manifest_has_marks(const struct copy_manifest *m)
{
    for (uint32_t i = 0; i < m->n_partitions; i++) {
        if (m->partitions[i].tombstones_below > 0) {
            return true;
        }
    }
    return false;
}

static void encode_partition(const struct copy_partition *p, struct out_buffer *out)
{
    out_u64(out, p->start);
    out_u64(out, p->end);
    out_u64(out, p->position_limit);
    out_u64(out, p->newest_ms);
    out_u64(out, p->tombstones_below);
    out_u64(out, p->records);
    out_u64(out, p->bytes);
    out_u64(out, p->tombstones);
    out_u32(out, p->n_index);
    for (uint32_t i = 0; i < p->n_index; i++) {
        out_u64(out, p->index[i].offset);
        out_u64(out, p->index[i].position);
        out_i64(out, p->index[i].highest_ms);
    }
}

void copy_manifest_encode(const struct copy_manifest *m, struct out_buffer *out)
{
    out_u8(out, MANIFEST_VERSION);
    out_u64(out, m->first_position);
    out_u64(out, m->committed_ms);
    out_u64(out, m->marked_ms);
    out_u32(out, m->n_partitions);
    for (uint32_t i = 0; i < m->n_partitions; i++) {
        encode_partition(&m->partitions[i], out);
    }
}

/* Reads the length of an array, and refuses one that cannot fit into the remaining input. */
static uint32_t decode_count(struct cursor *c, size_t element_size)
{
    uint32_t n = cursor_u32(c);
    c->bad |= n > c->left / element_size;
    return c->bad ? 0 : n;
}

static void decode_partition(struct copy_partition *p, struct cursor *c, uint64_t first_position)
{
    p->start = cursor_u64(c);
    p->end = cursor_u64(c);
    p->position_limit = cursor_u64(c);
    p->newest_ms = cursor_u64(c);
    p->tombstones_below = cursor_u64(c);
    p->records = cursor_u64(c);
    p->bytes = cursor_u64(c);
    p->tombstones = cursor_u64(c);
    p->n_index = decode_count(c, ENTRY_SIZE);
    c->bad |= p->start > p->end || p->end > INT64_MAX || p->tombstones_below > p->end ||
              p->position_limit < first_position || p->records > p->end - p->start ||
              p->tombstones > p->records || (p->records == 0) != (p->n_index == 0);
    p->index = p->n_index > 0 ? xcalloc(p->n_index, sizeof *p->index) : NULL;
    struct copy_index_entry lowest = {p->start, first_position, INT64_MIN};
    for (uint32_t i = 0; i < p->n_index; i++) {
        struct copy_index_entry *e = &p->index[i];
        e->offset = cursor_u64(c);
        e->position = cursor_u64(c);
        e->highest_ms = cursor_i64(c);
        c->bad |= e->offset < lowest.offset || e->offset >= p->end ||
                  e->position < lowest.position || e->position >= p->position_limit ||
                  e->highest_ms < lowest.highest_ms;
        lowest = (struct copy_index_entry){e->offset + 1, e->position + 1, e->highest_ms};
    }
}

int copy_manifest_decode(struct copy_manifest *m, const void *data, size_t len)
{
    struct cursor c = {.p = data, .left = len};
    *m = (struct copy_manifest){0};
    if (cursor_u8(&c) != MANIFEST_VERSION) {
        return c.bad ? SLUICE_E_CORRUPT : SLUICE_E_VERSION;
    }
    uint64_t position = m->first_position = cursor_u64(&c);
    m->committed_ms = cursor_u64(&c);
    m->marked_ms = cursor_u64(&c);
    m->n_partitions = decode_count(&c, PARTITION_SIZE);
    m->partitions = m->n_partitions > 0 ? xcalloc(m->n_partitions, sizeof *m->partitions) : NULL;
    for (uint32_t i = 0; i < m->n_partitions; i++) {
        decode_partition(&m->partitions[i], &c, position);
        position = m->partitions[i].position_limit;
    }
    if (c.bad || c.left > 0) {
        copy_manifest_deinit(m);
        return SLUICE_E_CORRUPT;
    }
    return 0;
}

/* ---- the index ---- */

static void thin_index(struct copy_partition *p)
{
    p->n_index /= 2;
    p->thinnings++;
    for (size_t i = 0; i < p->n_index; i++) {
        // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the index has n_index entries
        p->index[i] = p->index[2 * i];
        p->index[i].highest_ms = p->index[2 * i + 1].highest_ms;
    }
}

void copy_index_add(struct copy_partition *p, struct copy_index_entry batch, uint32_t max_entries)
{
    struct copy_index_entry *last = p->n_index > 0 ? &p->index[p->n_index - 1] : NULL;
    if (last != NULL && last->highest_ms > batch.highest_ms) {
        batch.highest_ms = last->highest_ms;
    }
    if (p->batches++ % (1ull << p->thinnings) != 0 && last != NULL) {
        last->highest_ms = batch.highest_ms;
        return;
    }
    if (p->n_index >= max_entries) {
        thin_index(p);
    }
    p->index = xrealloc(p->index, (p->n_index + 1) * sizeof *p->index);
    p->index[p->n_index++] = batch;
}

uint64_t copy_index_find_offset(const struct copy_partition *p, uint64_t offset)
{
    size_t after = LOWER_BOUND(i, p->n_index, p->index[i].offset <= offset);
    return p->n_index > 0 ? p->index[after > 0 ? after - 1 : 0].position : p->position_limit;
}

uint64_t copy_index_find_time(const struct copy_partition *p, int64_t time_ms)
{
    for (uint32_t i = 0; i < p->n_index; i++) {
        if (p->index[i].highest_ms >= time_ms) {
            return p->index[i].offset;
        }
    }
    return p->end;
}
