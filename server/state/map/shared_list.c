/* See shared_list.h. No chunk is empty, and two neighbors together are more than half full. */
#include "server/state/map/shared_list.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/lower_bound.h"

enum { CHUNK_ENTRIES = 256 };

struct shared_chunk {
    atomic_uint references;
    unsigned n;
    struct shared_entry entries[CHUNK_ENTRIES];
};

struct shared_slot {
    struct shared_chunk *chunk;
    unsigned start; /* the position of the chunk's first entry */
};

/* ---- chunks ---- */

static struct shared_chunk *new_chunk(void)
{
    struct shared_chunk *chunk = xmalloc(sizeof *chunk);
    atomic_init(&chunk->references, 1);
    chunk->n = 0;
    return chunk;
}

static void release_chunk(const struct shared_list *list, struct shared_chunk *chunk)
{
    if (atomic_fetch_sub_explicit(&chunk->references, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (unsigned i = 0; list->unref != NULL && i < chunk->n; i++) {
        list->unref(chunk->entries[i].item);
    }
    free(chunk);
}

static void append_entries(const struct shared_list *list, struct shared_chunk *to,
                           const struct shared_chunk *from)
{
    memcpy(to->entries + to->n, from->entries, from->n * sizeof *from->entries);
    to->n += from->n;
    for (unsigned i = 0; list->ref != NULL && i < from->n; i++) {
        list->ref(from->entries[i].item);
    }
}

/* Returns the slot's chunk, which no other list has from then on. */
static struct shared_chunk *own_chunk(struct shared_list *list, unsigned slot)
{
    struct shared_chunk *chunk = list->slots[slot].chunk;
    if (atomic_load_explicit(&chunk->references, memory_order_acquire) == 1) {
        return chunk;
    }
    struct shared_chunk *copy = new_chunk();
    append_entries(list, copy, chunk);
    release_chunk(list, chunk);
    list->slots[slot].chunk = copy;
    return copy;
}

/* ---- reading ---- */

static unsigned find_slot(const struct shared_list *list, unsigned position)
{
    return (unsigned)LOWER_BOUND(i, list->n_slots, list->slots[i].start <= position) - 1;
}

const struct shared_entry *shared_list_get(const struct shared_list *list, unsigned position)
{
    sluice_assert(position < list->n);
    const struct shared_slot *slot = &list->slots[find_slot(list, position)];
    return &slot->chunk->entries[position - slot->start];
}

unsigned shared_list_lower_bound(const struct shared_list *list, uint64_t key)
{
    size_t below = LOWER_BOUND(i, list->n_slots, list->slots[i].chunk->entries[0].key < key);
    if (below == 0) {
        return 0;
    }
    const struct shared_slot *slot = &list->slots[below - 1];
    return slot->start +
           (unsigned)LOWER_BOUND(i, slot->chunk->n, slot->chunk->entries[i].key < key);
}

unsigned shared_list_count_common(const struct shared_list *a, unsigned in_a,
                                  const struct shared_list *b, unsigned in_b)
{
    unsigned n = 0;
    while (in_a + n < a->n && in_b + n < b->n) {
        const struct shared_slot *x = &a->slots[find_slot(a, in_a + n)];
        const struct shared_slot *y = &b->slots[find_slot(b, in_b + n)];
        const struct shared_entry *p = &x->chunk->entries[in_a + n - x->start];
        const struct shared_entry *q = &y->chunk->entries[in_b + n - y->start];
        unsigned left = (unsigned)min_u64(x->start + x->chunk->n - (in_a + n),
                                          y->start + y->chunk->n - (in_b + n));
        for (unsigned i = 0; p != q && i < left; i++) {
            if (p[i].item != q[i].item) {
                return n + i;
            }
        }
        n += left;
    }
    return n;
}

/* ---- changing ---- */

void shared_list_copy(struct shared_list *to, const struct shared_list *from)
{
    sluice_assert(to->slots == NULL);
    *to = *from;
    to->slots = xmalloc((from->n_slots + 1) * sizeof *to->slots);
    for (unsigned i = 0; i < from->n_slots; i++) {
        to->slots[i] = from->slots[i];
        atomic_fetch_add_explicit(&to->slots[i].chunk->references, 1, memory_order_relaxed);
    }
}

void shared_list_deinit(struct shared_list *list)
{
    for (unsigned i = 0; i < list->n_slots; i++) {
        release_chunk(list, list->slots[i].chunk);
    }
    free(list->slots);
}

static void insert_slot(struct shared_list *list, unsigned at, struct shared_slot slot)
{
    list->slots = xrealloc(list->slots, (list->n_slots + 1) * sizeof slot);
    memmove(&list->slots[at + 1], &list->slots[at], (list->n_slots - at) * sizeof slot);
    list->slots[at] = slot;
    list->n_slots++;
}

static void remove_slot(struct shared_list *list, unsigned at)
{
    release_chunk(list, list->slots[at].chunk);
    list->n_slots--;
    memmove(&list->slots[at], &list->slots[at + 1], (list->n_slots - at) * sizeof *list->slots);
}

static void split_chunk(struct shared_list *list, unsigned slot)
{
    struct shared_chunk *lower = own_chunk(list, slot), *upper = new_chunk();
    upper->n = lower->n / 2;
    lower->n -= upper->n;
    memcpy(upper->entries, lower->entries + lower->n, upper->n * sizeof *upper->entries);
    insert_slot(list, slot + 1, (struct shared_slot){upper, list->slots[slot].start + lower->n});
}

static void merge_if_small(struct shared_list *list, unsigned slot)
{
    if (slot + 1 < list->n_slots &&
        list->slots[slot].chunk->n + list->slots[slot + 1].chunk->n <= CHUNK_ENTRIES / 2) {
        append_entries(list, own_chunk(list, slot), list->slots[slot + 1].chunk);
        remove_slot(list, slot + 1);
    }
}

void shared_list_insert(struct shared_list *list, unsigned position, struct shared_entry entry)
{
    sluice_assert(position <= list->n);
    if (list->n_slots == 0) {
        insert_slot(list, 0, (struct shared_slot){new_chunk(), 0});
    }
    unsigned slot = find_slot(list, position);
    if (list->slots[slot].chunk->n == CHUNK_ENTRIES) {
        split_chunk(list, slot);
        slot = find_slot(list, position);
    }
    struct shared_chunk *chunk = own_chunk(list, slot);
    unsigned at = position - list->slots[slot].start;
    memmove(&chunk->entries[at + 1], &chunk->entries[at], (chunk->n - at) * sizeof entry);
    chunk->entries[at] = entry;
    chunk->n++;
    list->n++;
    for (unsigned i = slot + 1; i < list->n_slots; i++) {
        list->slots[i].start++;
    }
}

void shared_list_remove(struct shared_list *list, unsigned position)
{
    sluice_assert(position < list->n);
    unsigned slot = find_slot(list, position);
    struct shared_chunk *chunk = own_chunk(list, slot);
    unsigned at = position - list->slots[slot].start;
    if (list->unref != NULL) {
        list->unref(chunk->entries[at].item);
    }
    chunk->n--;
    list->n--;
    memmove(&chunk->entries[at], &chunk->entries[at + 1], (chunk->n - at) * sizeof *chunk->entries);
    for (unsigned i = slot + 1; i < list->n_slots; i++) {
        list->slots[i].start--;
    }
    if (chunk->n == 0) {
        remove_slot(list, slot);
    } else {
        merge_if_small(list, slot);
    }
    if (slot > 0) {
        merge_if_small(list, slot - 1);
    }
}
