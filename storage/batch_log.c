/* The index of a shard's batches: an array in the order of offsets, searched by halves; reads of consecutive batches. */
#include "storage/batch_log.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/base.h"

/* Locators by offset in one array; those before `head` are forgotten. Batches never overlap; between two of them there may be a hole. */
struct batch_log {
    struct journal *journal;
    uint64_t group;
    uint64_t first, next;
    struct locator *items;
    size_t head, end, cap;
    uint64_t bytes, damaged;
    void (*on_damage)(void *arg);
    void *on_damage_arg;
};

struct batch_log *batch_log_open(struct journal *j, uint64_t group)
{
    struct batch_log *b = xcalloc(1, sizeof *b);
    b->journal = j;
    b->group = group;
    return b;
}

void batch_log_close(struct batch_log *b)
{
    if (b != NULL) {
        free(b->items);
        free(b);
    }
}

/* The first batch that ends after `offset`. */
static size_t position_of(const struct batch_log *b, uint64_t offset)
{
    size_t lo = b->head, hi = b->end;
    if (lo < hi && b->items[hi - 1].offset <= offset) {
        lo = hi - 1; /* most readers are at the end */
    }
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (b->items[mid].offset + b->items[mid].count <= offset) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

static void reserve(struct batch_log *b)
{
    if (b->end < b->cap) {
        return;
    }
    if (b->head > b->cap / 2) {
        memmove(b->items, b->items + b->head, (b->end - b->head) * sizeof *b->items);
        b->end -= b->head;
        b->head = 0;
        return;
    }
    b->cap = b->cap > 0 ? b->cap + b->cap / 2 : 16;
    b->items = xrealloc(b->items, b->cap * sizeof *b->items);
}

/* A log's time can be set back, when it was ahead of the clocks by mistake. What lies before such a place then counts as no later than what follows, so that the index
 * can be searched by time. `i` is new. */
static void keep_times_in_order(struct batch_log *b, size_t i)
{
    uint64_t latest = b->items[i].time_ms;
    if (i + 1 < b->end && b->items[i + 1].time_ms < latest) {
        latest = b->items[i + 1].time_ms;
        i++;
    }
    while (i > b->head && b->items[i - 1].time_ms > latest) {
        b->items[--i].time_ms = latest;
    }
}

void batch_log_append(struct batch_log *b, const struct locator *l)
{
    sluice_assert(l->offset == b->next);
    sluice_assert(l->count > 0);
    reserve(b);
    b->items[b->end++] = *l;
    keep_times_in_order(b, b->end - 1);
    b->next += l->count;
    b->bytes += l->place.len;
}

int batch_log_insert(struct batch_log *b, const struct locator *l)
{
    sluice_assert(l->count > 0);
    reserve(b);
    size_t i = position_of(b, l->offset);
    while (i < b->end && b->items[i].damaged && b->items[i].offset < l->offset + l->count) {
        b->bytes -= b->items[i].place.len;
        b->damaged--;
        memmove(b->items + i, b->items + i + 1, (--b->end - i) * sizeof *b->items);
    }
    if (i < b->end && b->items[i].offset < l->offset + l->count) {
        return -EEXIST;
    }
    memmove(b->items + i + 1, b->items + i, (b->end - i) * sizeof *b->items);
    b->items[i] = *l;
    b->end++;
    keep_times_in_order(b, i);
    b->bytes += l->place.len;
    b->damaged += l->damaged;
    return 0;
}

void batch_log_watch(struct batch_log *b, void (*damaged)(void *arg), void *arg)
{
    b->on_damage = damaged;
    b->on_damage_arg = arg;
}

uint64_t batch_log_damaged(const struct batch_log *b)
{
    return b->damaged;
}

static void take(struct batch_log *b, const struct recovered_entry *e)
{
    if (e->b == 0 || e->a + e->b <= b->first || e->a >= b->next) {
        return;
    }
    struct locator l = {.offset = e->a, .time_ms = e->c, .place = e->place, .count = (uint32_t)e->b, .damaged = e->damaged};
    if (b->end > b->head && b->items[b->end - 1].offset + b->items[b->end - 1].count <= l.offset) {
        reserve(b);
        b->items[b->end++] = l;
        keep_times_in_order(b, b->end - 1);
        b->bytes += l.place.len;
        b->damaged += l.damaged;
    } else {
        batch_log_insert(b, &l); /* -EEXIST: a second copy of offsets that are there */
    }
}

int batch_log_recover(struct batch_log *b, const struct recovered_group *g, uint64_t first, uint64_t next, uint64_t *hole_from, uint64_t *hole_to)
{
    b->head = b->end = 0;
    b->bytes = b->damaged = 0;
    b->first = first;
    b->next = next;
    for (size_t i = 0; i < g->n_entries && g->entries[i].index <= g->snapshot_index; i++) {
        take(b, &g->entries[i]);
    }
    for (size_t i = 0; i < g->n_batches; i++) {
        take(b, &g->batches[i]);
    }
    return batch_log_hole(b, first, next, hole_from, hole_to) ? -EIO : 0;
}

bool batch_log_hole(const struct batch_log *b, uint64_t from, uint64_t to, uint64_t *hole_from, uint64_t *hole_to)
{
    uint64_t at = from;
    for (size_t i = position_of(b, from); i < b->end && at < to; i++) {
        if (b->items[i].offset > at || b->items[i].damaged) {
            *hole_from = at;
            *hole_to = min_u64(b->items[i].offset > at ? b->items[i].offset : b->items[i].offset + b->items[i].count, to);
            return true;
        }
        at = b->items[i].offset + b->items[i].count;
    }
    if (at < to) {
        *hole_from = at;
        *hole_to = to;
        return true;
    }
    return false;
}

void batch_log_trim(struct batch_log *b, uint64_t first)
{
    if (first <= b->first) {
        return;
    }
    b->first = first;
    b->next = max_u64(b->next, first);
    while (b->head < b->end && b->items[b->head].offset + b->items[b->head].count <= first) {
        b->bytes -= b->items[b->head].place.len;
        b->damaged -= b->items[b->head].damaged;
        b->head++;
    }
}

void batch_log_reset(struct batch_log *b, uint64_t first, uint64_t next)
{
    sluice_assert(first <= next);
    size_t from = position_of(b, first), kept = 0;
    b->bytes = b->damaged = 0;
    for (size_t i = from; i < b->end && b->items[i].offset < next; i++) {
        b->bytes += b->items[i].place.len;
        b->damaged += b->items[i].damaged;
        b->items[kept++] = b->items[i];
    }
    b->head = 0;
    b->end = kept;
    b->first = first;
    b->next = next;
}

uint64_t batch_log_first(const struct batch_log *b)
{
    return b->first;
}

uint64_t batch_log_next(const struct batch_log *b)
{
    return b->next;
}

bool batch_log_find(const struct batch_log *b, uint64_t offset, struct locator *out)
{
    size_t i = position_of(b, offset);
    if (i == b->end || b->items[i].offset > offset) {
        return false;
    }
    *out = b->items[i];
    return true;
}

static size_t time_position(const struct batch_log *b, uint64_t time_ms)
{
    size_t lo = b->head, hi = b->end;
    if (lo < hi && b->items[lo].time_ms >= time_ms) {
        return lo; /* every fetch asks for expired batches, and usually there are none */
    }
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (b->items[mid].time_ms < time_ms) {
            lo = mid + 1;
        } else {
            hi = mid;
        }
    }
    return lo;
}

bool batch_log_find_time(const struct batch_log *b, uint64_t time_ms, struct locator *out)
{
    size_t i = time_position(b, time_ms);
    if (i == b->end) {
        return false;
    }
    *out = b->items[i];
    return true;
}

uint64_t batch_log_older_than(const struct batch_log *b, uint64_t time_ms)
{
    size_t i = time_position(b, time_ms);
    return i < b->end ? max_u64(b->items[i].offset, b->first) : b->next;
}

void batch_log_moved(struct batch_log *b, uint64_t offset, const struct place *from, const struct place *to)
{
    size_t i = position_of(b, offset);
    if (i < b->end && b->items[i].offset == offset && b->items[i].place.segment == from->segment && b->items[i].place.pos == from->pos) {
        b->items[i].place = *to;
    }
}

bool batch_log_spoil(struct batch_log *b, uint64_t offset, const struct place *at)
{
    size_t i = position_of(b, offset);
    if (i == b->end || b->items[i].place.segment != at->segment || b->items[i].place.pos != at->pos) {
        return false;
    }
    if (!b->items[i].damaged) {
        b->items[i].damaged = true;
        b->damaged++;
        if (b->on_damage != NULL) {
            b->on_damage(b->on_damage_arg);
        }
    }
    return true;
}

uint64_t batch_log_bytes(const struct batch_log *b)
{
    return b->bytes;
}

bool batch_log_time(const struct batch_log *b, uint64_t offset, uint64_t *earliest_ms,
                    uint64_t *latest_ms)
{
    struct locator l;
    if (!batch_log_find(b, offset, &l)) {
        return false;
    }
    *earliest_ms = *latest_ms = l.time_ms;
    return true;
}

bool batch_log_ready(const struct batch_log *b, const struct batch_query *q)
{
    (void)b;
    (void)q;
    return true; /* all locators are in memory */
}

void batch_log_load(struct batch_log *b, const struct batch_query *q, void (*done)(void *arg),
                    void *arg)
{
    (void)done;
    (void)arg;
    sluice_assert(!batch_log_ready(b, q));
}

/* ---- reading ---- */

static uint64_t sum_counts(const struct batch_read *r, unsigned from)
{
    uint64_t sum = 0;
    for (unsigned i = from; i < r->n; i++) {
        sum += r->counts[i];
    }
    return sum;
}

/* Only the batches before the first bad one count. */
static void read_finish(struct batch_read *r)
{
    unsigned good = 0;
    while (good < r->n && r->reads[good].status == 0) {
        good++;
    }
    if (good == 0) {
        r->status = r->reads[0].status;
    }
    if (good < r->n && r->reads[good].status == -EIO) {
        batch_log_spoil(r->log, r->next_offset - sum_counts(r, good), &r->reads[good].place);
    }
    for (unsigned i = good; i < r->n; i++) {
        journal_unpin(&r->reads[i]);
        r->next_offset -= r->counts[i];
    }
    r->n = good;
}

static void one_read(struct journal_read *jr)
{
    struct batch_read *r = jr->user;
    sluice_assert(r->pending > 0);
    r->pending--;
    if (r->pending == 0) {
        read_finish(r);
        r->done(r);
    }
}

/* The offset after what one read takes from item i on. */
static uint64_t reach(const struct batch_log *b, size_t i, uint64_t max_bytes, uint64_t limit)
{
    uint64_t bytes = 0, next = b->items[i].offset;
    for (unsigned n = 0; i < b->end && n < BATCH_READ_MAX; n++, i++) {
        const struct locator *l = &b->items[i];
        if (l->offset != next || l->offset >= limit || l->damaged || (n > 0 && bytes + l->place.len > max_bytes)) {
            break;
        }
        bytes += l->place.len;
        next += l->count;
    }
    return next;
}

uint64_t batch_log_reach(const struct batch_log *b, uint64_t offset, uint64_t max_bytes, uint64_t limit)
{
    size_t i = position_of(b, offset);
    bool there = offset >= b->first && i < b->end && b->items[i].offset <= offset;
    return there ? max_u64(reach(b, i, max_bytes, min_u64(b->next, limit)), offset) : offset;
}

int batch_read_begin(struct batch_log *b, struct batch_read *r)
{
    r->log = b;
    r->n = 0;
    r->pending = 0;
    r->loaded_index = false;
    r->status = 0;
    r->next_offset = r->offset;
    uint64_t end = min_u64(b->next, r->limit);
    size_t i = position_of(b, r->offset);
    if (r->offset < b->first) {
        r->status = -ENOENT;
    } else if (r->offset >= end) {
        r->status = -ENODATA;
    } else if (i == b->end || b->items[i].offset > r->offset) {
        r->status = -EAGAIN;
    } else if (b->items[i].damaged) {
        r->status = -EIO;
    }
    if (r->status != 0) {
        return 1;
    }
    r->next_offset = b->items[i].offset;
    for (const uint64_t to = reach(b, i, r->max_bytes, end); r->next_offset < to; i++) {
        const struct locator *l = &b->items[i];
        r->next_offset += l->count;
        r->counts[r->n] = l->count;
        r->reads[r->n++] = (struct journal_read){.place = l->place, .user = r, .done = one_read};
    }
    for (unsigned k = 0; k < r->n; k++) {
        if (journal_read(b->journal, &r->reads[k]) == 0) {
            r->pending++; /* done comes later than this call, so the count cannot reach 0 meanwhile */
        }
    }
    if (r->pending > 0) {
        return 0;
    }
    read_finish(r);
    return 1;
}

void batch_read_end(struct batch_read *r)
{
    sluice_assert(r->pending == 0);
    for (unsigned i = 0; i < r->n; i++) {
        journal_unpin(&r->reads[i]);
    }
    r->n = 0;
}
