/* batch_log.c: adds, finds and removes a shard's batches. Nothing here waits for the disk. */
#include <errno.h>
#include <stdlib.h>

#include "proto/util/lower_bound.h"
#include "storage/journal/batch_log_impl.h"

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
        batch_log_cancel_prefetch(b);
        chunks_remove(b, 0, UINT64_MAX, NULL);
        free(b->chunks);
        free(b);
    }
}

/* These two round an offset to a batch boundary, if the batch's locator is in memory. */
static uint64_t batch_start(const struct batch_log *b, uint64_t offset)
{
    struct locator l;
    return batch_log_find(b, offset, &l) ? l.offset : offset;
}

static uint64_t batch_end(const struct batch_log *b, uint64_t end)
{
    struct locator l;
    return end > 0 && batch_log_find(b, end - 1, &l) ? l.offset + l.count : end;
}

/* ---- adding ---- */

void batch_log_append(struct batch_log *b, const struct locator *l)
{
    sluice_assert(l->offset == b->next);
    sluice_assert(l->count > 0);
    if (b->n > 0 && b->chunks[b->n - 1].end > l->offset) {
        /* An install that did not complete has seeded batches beyond the end. */
        chunks_remove(b, batch_start(b, b->next), UINT64_MAX, NULL);
    }
    b->next += l->count;
    chunk_append_locator(b, l);
}

int batch_log_insert(struct batch_log *b, const struct locator *l)
{
    sluice_assert(l->count > 0);
    uint64_t from = l->offset, to = l->offset + l->count;
    for (size_t i = chunk_position(b, from); i < b->n && b->chunks[i].offset < to; i++) {
        const struct batch_chunk *c = &b->chunks[i];
        if (!c->damaged) {
            return -EEXIST;
        }
        from = c->is_run ? from : min_u64(from, c->offset);
        to = c->is_run ? to : max_u64(to, c->end);
    }
    chunk_insert_locator(b, chunks_remove(b, from, to, l), l);
    return 0;
}

/* ---- removing ---- */

static void remove_before(struct batch_log *b, uint64_t first)
{
    chunks_remove(b, 0, batch_start(b, first), NULL);
    if (b->n > 0 && !b->chunks[0].first_exact && !chunk_refresh(b, 0)) {
        batch_log_prefetch(b, &(struct batch_query){.offset = b->chunks[0].offset});
    }
}

void batch_log_trim(struct batch_log *b, uint64_t first)
{
    /* An equal offset is trimmed again: a replay after a restart appends batches below it. */
    if (first < b->first) {
        return;
    }
    b->first = first;
    b->next = max_u64(b->next, first);
    remove_before(b, first);
}

void batch_log_reset(struct batch_log *b, uint64_t first, uint64_t next)
{
    sluice_assert(first <= next);
    b->first = first;
    b->next = next;
    chunks_remove(b, batch_end(b, next), UINT64_MAX, NULL);
    remove_before(b, first);
}

/* ---- carried and damaged batches ---- */

void batch_log_watch(struct batch_log *b, void (*damaged)(void *arg), void *arg)
{
    b->on_damage = damaged;
    b->on_damage_arg = arg;
}

uint64_t batch_log_damaged(const struct batch_log *b)
{
    return b->damaged;
}

static bool same_place(const struct place *a, const struct place *b)
{
    return a->segment == b->segment && a->pos == b->pos;
}

/* Returns true if the run has this copy of the record, and sets *l to its locator. */
static bool run_has_record(const struct batch_chunk *c, const struct journal_record *r,
                           const struct place *at, struct locator *l)
{
    *l = (struct locator){.offset = r->a,
                          .time_ms = min_u64(r->c, c->last_ms),
                          .place = *at,
                          .count = (uint32_t)r->b};
    return at->segment == c->ref.segment && index_ref_covers(&c->ref, r->kind, r->jseq, at->pos);
}

/* Returns the chunk with the record's last offset, because a trim may have cut off its first. */
static struct batch_chunk *chunk_of_record(const struct batch_log *b,
                                           const struct journal_record *r)
{
    return r->b > 0 ? chunk_find(b, r->a + r->b - 1) : NULL;
}

/* Replaces the batch with the same offsets in chunk c. Returns the position of the new chunk. */
static size_t replace_batch(struct batch_log *b, const struct batch_chunk *c, struct locator l)
{
    if (c > b->chunks && c[-1].end > l.offset) {
        /* Stale batches overlap this one. It must keep its range, so they become a hole. */
        chunks_remove(b, batch_start(b, l.offset), c->offset, NULL);
    }
    size_t i = chunks_remove(b, l.offset, l.offset + l.count, &l);
    chunk_insert_locator(b, i, &l);
    return chunk_position(b, l.offset);
}

void batch_log_moved(struct batch_log *b, const struct journal_record *r, const struct place *from,
                     const struct place *to)
{
    struct batch_chunk *c = chunk_of_record(b, r);
    struct locator l;
    if (c != NULL && !c->is_run) {
        size_t k = chunk_view_position(&(struct chunk_view){.v = c->items, .n = c->n}, r->a);
        if (c->items[k].offset == r->a && same_place(&c->items[k].place, from)) {
            c->items[k].place = *to;
            journal_index_note_locator(b->journal, to->segment);
        }
    } else if (c != NULL && run_has_record(c, r, from, &l)) {
        l.place = *to;
        replace_batch(b, c, l);
    }
}

static void spoil_batch(struct batch_log *b, const struct batch_chunk *c, struct locator l)
{
    if (!c->damaged) {
        l.damaged = true;
        chunk_mark_damaged(b, replace_batch(b, c, l));
    }
}

bool batch_log_spoil(struct batch_log *b, uint64_t offset, const struct place *at)
{
    struct locator l;
    if (!batch_log_find(b, max_u64(offset, b->first), &l) || !same_place(&l.place, at)) {
        return false;
    }
    spoil_batch(b, chunk_find(b, max_u64(offset, b->first)), l);
    return true;
}

bool batch_log_spoil_record(struct batch_log *b, const struct journal_record *r,
                            const struct place *at)
{
    const struct batch_chunk *c = chunk_of_record(b, r);
    struct locator l;
    if (c == NULL) {
        return false;
    }
    bool found = batch_log_find(b, r->a + r->b - 1, &l) ? same_place(&l.place, at)
                                                        : run_has_record(c, r, at, &l);
    if (found) {
        spoil_batch(b, c, l);
    }
    return found;
}

bool batch_log_hole(const struct batch_log *b, uint64_t from, uint64_t to, uint64_t *hole_from,
                    uint64_t *hole_to)
{
    uint64_t at = from;
    for (size_t i = chunk_position(b, from); i < b->n && at < to; i++) {
        const struct batch_chunk *c = &b->chunks[i];
        if (c->offset > at || c->damaged) {
            *hole_from = at;
            *hole_to = min_u64(c->offset > at ? c->offset : c->end, to);
            return true;
        }
        at = c->end;
    }
    if (at < to) {
        *hole_from = at;
        *hole_to = to;
        return true;
    }
    return false;
}

/* ---- finding ---- */

uint64_t batch_log_first(const struct batch_log *b)
{
    return b->first;
}

uint64_t batch_log_next(const struct batch_log *b)
{
    return b->next;
}

uint64_t batch_log_bytes(const struct batch_log *b)
{
    return b->bytes;
}

uint64_t batch_log_memory(const struct batch_log *b)
{
    return sizeof *b + b->cap * sizeof *b->chunks + b->locators_cap * sizeof(struct locator);
}

bool batch_log_find(const struct batch_log *b, uint64_t offset, struct locator *out)
{
    const struct batch_chunk *c = chunk_find(b, offset);
    struct chunk_view view;
    if (c == NULL || !chunk_view_open(b, c, &view)) {
        return false;
    }
    *out = chunk_view_locator(&view, chunk_view_position(&view, offset));
    chunk_view_close(&view);
    return true;
}

bool batch_log_time(const struct batch_log *b, uint64_t offset, uint64_t *earliest_ms,
                    uint64_t *latest_ms)
{
    struct locator l;
    if (batch_log_find(b, offset, &l)) {
        *earliest_ms = *latest_ms = l.time_ms;
        return true;
    }
    const struct batch_chunk *c = chunk_find(b, offset);
    if (c == NULL) {
        return false;
    }
    *earliest_ms = offset == c->end - 1 && c->last_exact ? c->last_ms : c->first_ms;
    *latest_ms = offset == c->offset && c->first_exact ? c->first_ms : c->last_ms;
    return true;
}

/* Returns the position of the first chunk that may have a batch at or after the time. */
static size_t chunk_time_position(const struct batch_log *b, uint64_t time_ms)
{
    return LOWER_BOUND(i, b->n, b->chunks[i].last_ms < time_ms);
}

static size_t view_time_position(const struct chunk_view *view, uint64_t time_ms)
{
    size_t n = view->v[0].time_ms >= time_ms ? 0 : view->n;
    return LOWER_BOUND(i, n, view->v[i].time_ms < time_ms);
}

bool batch_log_search(const struct batch_log *b, uint64_t time_ms, struct locator *out,
                      const struct batch_chunk **missing)
{
    *missing = NULL;
    for (size_t i = chunk_time_position(b, time_ms); i < b->n; i++) {
        const struct batch_chunk *c = &b->chunks[i];
        struct chunk_view view;
        bool at_start = c->is_run && c->first_exact && c->first_ms >= time_ms;
        if (at_start || !chunk_view_open(b, c, &view)) {
            *out = (struct locator){.offset = c->offset, .time_ms = c->first_ms};
            *missing = at_start || c->damaged ? NULL : c;
            return true;
        }
        size_t k = view_time_position(&view, time_ms);
        bool found = k < view.n;
        if (found) {
            *out = chunk_view_locator(&view, k);
        }
        chunk_view_close(&view);
        if (found) {
            return true;
        }
    }
    return false;
}

bool batch_log_find_time(struct batch_log *b, uint64_t time_ms, struct locator *out)
{
    const struct batch_chunk *missing;
    bool found = batch_log_search(b, time_ms, out, &missing);
    if (missing != NULL) {
        batch_log_prefetch(b, &(struct batch_query){.offset = missing->offset});
    }
    return found;
}

uint64_t batch_log_older_than(struct batch_log *b, uint64_t time_ms)
{
    /* Every fetch checks for expired batches, and usually there are none. */
    if (b->n > 0 && b->chunks[0].first_exact && b->chunks[0].first_ms >= time_ms) {
        return max_u64(b->chunks[0].offset, b->first);
    }
    struct locator l;
    return batch_log_find_time(b, time_ms, &l) ? max_u64(l.offset, b->first) : b->next;
}
