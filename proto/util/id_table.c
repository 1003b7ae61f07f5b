/* id_table.c: see id_table.h. A search meets the entries of one id newest first. */
#include "proto/util/id_table.h"

enum { CAP_MIN = 16 };

static size_t next_slot(const struct id_table *t, size_t i)
{
    return (i + 1) & (t->cap - 1);
}

static void move_to_slots(struct id_table *t, struct id_slot *slots, size_t cap)
{
    const struct id_table old = *t;
    *t = (struct id_table){.slots = slots, .cap = cap, .n = old.n};
    size_t from = 0; /* an empty slot, so that a run that wraps around is moved in its order */
    while (from < old.cap && old.slots[from].value != NULL) {
        from++;
    }
    for (size_t left = old.n; left > 0; from = next_slot(&old, from)) {
        if (old.slots[from].value != NULL) {
            size_t to = id_table_home(t, old.slots[from].id);
            while (slots[to].value != NULL) {
                to = next_slot(t, to);
            }
            slots[to] = old.slots[from];
            left--;
        }
    }
    free(old.slots);
}

bool id_table_reserve(struct id_table *t, size_t n)
{
    if (n * 2 <= t->cap) {
        return true;
    }
    size_t cap = CAP_MIN;
    while (cap < n * 2) {
        cap *= 2;
    }
    struct id_slot *slots = calloc(cap, sizeof *slots);
    if (slots != NULL) {
        move_to_slots(t, slots, cap);
    }
    return slots != NULL;
}

/* Not inlined, so that id_table_add() saves fewer registers. */
__attribute__((noinline, cold)) static void grow(struct id_table *t)
{
    size_t cap = max_u64(t->cap * 2, CAP_MIN);
    move_to_slots(t, xcalloc(cap, sizeof *t->slots), cap);
}

void id_table_add(struct id_table *t, uint64_t id, void *value)
{
    sluice_assert(value != NULL);
    if (t->n * 2 >= t->cap) {
        grow(t);
    }
    size_t i = id_table_home(t, id);
    for (; t->slots[i].value != NULL; i = next_slot(t, i)) {
        if (t->slots[i].id == id) {
            void *older = t->slots[i].value;
            t->slots[i].value = value;
            value = older;
        }
    }
    t->slots[i] = (struct id_slot){.id = id, .value = value};
    t->n++;
}

void id_table_put(struct id_table *t, uint64_t id, void *value)
{
    id_table_take(t, id);
    id_table_add(t, id, value);
}

void id_table_remove(struct id_table *t, uint64_t id, const void *value)
{
    size_t hole = id_table_home(t, id), mask = t->cap - 1;
    while (t->slots[hole].value != value || t->slots[hole].id != id) {
        sluice_assert(t->slots[hole].value != NULL);
        hole = next_slot(t, hole);
    }
    /* Moves back each later entry whose search passes the hole. */
    for (size_t i = next_slot(t, hole); t->slots[i].value != NULL; i = next_slot(t, i)) {
        if (((i - id_table_home(t, t->slots[i].id)) & mask) >= ((i - hole) & mask)) {
            t->slots[hole] = t->slots[i];
            hole = i;
        }
    }
    t->slots[hole] = (struct id_slot){0};
    t->n--;
}

void *id_table_take(struct id_table *t, uint64_t id)
{
    void *value = id_table_get(t, id);
    if (value != NULL) {
        id_table_remove(t, id, value);
    }
    return value;
}

void id_table_clear(struct id_table *t)
{
    if (t->n > 0) {
        memset(t->slots, 0, t->cap * sizeof *t->slots);
        t->n = 0;
    }
}

void id_table_deinit(struct id_table *t)
{
    free(t->slots);
    *t = (struct id_table){0};
}
