/* backup_entry.c: see backup_entry.h. */
#include "server/state/restore/backup_entry.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/lower_bound.h"
#include "proto/util/varint.h"

void tail_place_encode(const struct tail_place *p, struct out_buffer *out)
{
    out_u64(out, p->round);
    out_u64(out, p->nonce);
    out_u32(out, p->position);
    out_u32(out, p->len);
}

void tail_place_decode(struct tail_place *p, struct cursor *c)
{
    p->round = cursor_u64(c);
    p->nonce = cursor_u64(c);
    p->position = cursor_u32(c);
    p->len = cursor_u32(c);
}

void backup_table_deinit(struct backup_table *t)
{
    free(t->v);
    *t = (struct backup_table){0};
}

void backup_table_add(struct backup_table *t, const struct backup_entry *e)
{
    ARRAY_GROW(t->v, t->n, t->capacity, 16);
    t->v[t->n++] = *e;
}

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_shard(const struct backup_entry *e, const uint8_t stream_id[16], uint32_t shard)
{
    int order = memcmp(e->stream_id, stream_id, sizeof e->stream_id);
    return order != 0 ? order : compare_numbers(e->shard, shard);
}

/* A restored stream has higher groups. Within a group, this is Raft's comparison of logs. */
static int compare_newest_first(const void *left, const void *right)
{
    const struct backup_entry *a = left, *b = right;
    int order = compare_shard(a, b->stream_id, b->shard);
    order = order != 0 ? order : compare_numbers(b->group, a->group);
    order = order != 0 ? order : compare_numbers(b->term, a->term);
    order = order != 0 ? order : compare_numbers(b->index, a->index);
    order = order != 0 ? order : compare_numbers(b->section.round, a->section.round);
    return order != 0 ? order : compare_numbers(b->captured_ms, a->captured_ms);
}

void backup_table_sort(struct backup_table *t)
{
    if (t->n == 0) {
        return;
    }
    qsort(t->v, t->n, sizeof *t->v, compare_newest_first);
    size_t n = 1;
    for (size_t i = 1; i < t->n; i++) {
        if (compare_shard(&t->v[n - 1], t->v[i].stream_id, t->v[i].shard) != 0) {
            t->v[n++] = t->v[i];
        }
    }
    t->n = n;
}

static const struct backup_entry *find_from(const struct backup_table *t,
                                            const uint8_t stream_id[16], uint32_t shard)
{
    size_t low = LOWER_BOUND(i, t->n, compare_shard(&t->v[i], stream_id, shard) < 0);
    return low < t->n && memcmp(t->v[low].stream_id, stream_id, 16) == 0 ? &t->v[low] : NULL;
}

const struct backup_entry *backup_table_find(const struct backup_table *t,
                                             const uint8_t stream_id[16], uint32_t shard)
{
    const struct backup_entry *e = find_from(t, stream_id, shard);
    return e != NULL && e->shard == shard ? e : NULL;
}

const struct backup_entry *backup_table_find_stream(const struct backup_table *t,
                                                    const uint8_t stream_id[16])
{
    return find_from(t, stream_id, 0);
}

void backup_table_encode(const struct backup_table *t, struct out_buffer *out)
{
    for (size_t i = 0; i < t->n; i++) {
        const struct backup_entry *e = &t->v[i];
        out_bytes(out, e->stream_id, sizeof e->stream_id);
        out_u32(out, e->shard);
        out_u8(out, e->closed);
        tail_place_encode(&e->section, out);
        out_u64(out, e->oldest_round);
        out_u64(out, e->end);
        out_u64(out, e->captured_ms);
        out_u64(out, e->group);
        out_u64(out, e->term);
        out_u64(out, e->index);
    }
}

static bool is_valid(const struct backup_entry *e)
{
    return e->oldest_round <= e->section.round && (e->section.len > 0 || e->end == 0) &&
           e->first <= e->end;
}

bool backup_table_decode(struct backup_table *t, const uint8_t *data, size_t len)
{
    struct cursor c = {.p = data, .left = len};
    while (c.left > 0 && !c.bad) {
        struct backup_entry e = {0};
        cursor_bytes(&c, e.stream_id, sizeof e.stream_id);
        e.shard = cursor_u32(&c);
        e.closed = cursor_bool(&c);
        tail_place_decode(&e.section, &c);
        e.oldest_round = cursor_u64(&c);
        e.end = cursor_u64(&c);
        e.captured_ms = cursor_u64(&c);
        e.group = cursor_u64(&c);
        e.term = cursor_u64(&c);
        e.index = cursor_u64(&c);
        c.bad |= !is_valid(&e);
        if (!c.bad) {
            backup_table_add(t, &e);
        }
    }
    return !c.bad;
}

/* ---- the packed form ---- */

#define COLUMN(field) \
    { \
        offsetof(struct backup_entry, field), sizeof(((struct backup_entry *)NULL)->field) \
    }

/* The fields are copied as the low bytes of a little-endian number. */
static const struct column {
    size_t offset, size;
} COLUMNS[] = {
    COLUMN(shard),       COLUMN(closed),       COLUMN(section.round), COLUMN(section.position),
    COLUMN(section.len), COLUMN(oldest_round), COLUMN(first),         COLUMN(end),
    COLUMN(captured_ms), COLUMN(group),        COLUMN(term),          COLUMN(index)};

void backup_table_pack(const struct backup_table *t, struct out_buffer *out)
{
    out_u32(out, (uint32_t)t->n);
    for (size_t i = 0; i < t->n; i++) {
        out_bytes(out, t->v[i].stream_id, sizeof t->v[i].stream_id);
    }
    for (size_t i = 0; i < t->n; i++) {
        out_u64(out, t->v[i].section.nonce);
    }
    for (const struct column *k = COLUMNS; k < COLUMNS + ARRAY_LEN(COLUMNS); k++) {
        uint64_t previous = 0;
        for (size_t i = 0; i < t->n; i++) {
            uint64_t value = 0;
            memcpy(&value, (const uint8_t *)&t->v[i] + k->offset, k->size);
            out_varint(out, zigzag(value - previous));
            previous = value;
        }
    }
}

static void unpack_column(const struct column *k, struct backup_entry *v, size_t n,
                          struct cursor *c)
{
    const uint64_t max = k->size == sizeof(bool) ? 1 : UINT64_MAX >> (64 - 8 * k->size);
    uint64_t value = 0;
    for (size_t i = 0; i < n && !c->bad; i++) {
        value += unzigzag(cursor_varint(c));
        c->bad |= value > max;
        if (!c->bad) {
            memcpy((uint8_t *)&v[i] + k->offset, &value, k->size);
        }
    }
}

bool backup_table_unpack(struct backup_table *t, const uint8_t *data, size_t len)
{
    struct cursor c = {.p = data, .left = len};
    size_t n = cursor_u32(&c);
    if (c.bad || n > c.left / (16 + 8 + ARRAY_LEN(COLUMNS))) {
        return false;
    }
    struct backup_entry *v = xcalloc(n + 1, sizeof *v);
    for (size_t i = 0; i < n; i++) {
        cursor_bytes(&c, v[i].stream_id, sizeof v[i].stream_id);
    }
    for (size_t i = 0; i < n; i++) {
        v[i].section.nonce = cursor_u64(&c);
    }
    for (size_t k = 0; k < ARRAY_LEN(COLUMNS); k++) {
        unpack_column(&COLUMNS[k], v, n, &c);
    }
    c.bad |= c.left != 0;
    for (size_t i = 0; i < n && !c.bad; i++) {
        c.bad = !is_valid(&v[i]);
        if (!c.bad) {
            backup_table_add(t, &v[i]);
        }
    }
    free(v);
    return !c.bad;
}
