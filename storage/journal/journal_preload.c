/* journal_preload.c: reads what a start needs in the order of the disk.
 *
 * Groups open one after another, but their records are interleaved. A read from a packed segment
 * decodes a whole frame, so reading group by group would decode each frame once for every record.
 * The preloaded bytes take no additional memory, because each group takes them over as its log. */
#include <stdlib.h>

#include "proto/util/array.h"
#include "storage/journal/journal_impl.h"

struct preload_read {
    struct place place;
    void **bytes; /* stays NULL if they are damaged */
};

struct preload_list {
    struct preload_read *reads;
    size_t n, cap;
};

static void add_read(struct preload_list *l, struct place place, void **bytes)
{
    if (place.segment != 0 && place.len > 0) {
        ARRAY_GROW(l->reads, l->n, l->cap, 64);
        l->reads[l->n++] = (struct preload_read){place, bytes};
    }
}

static int compare_reads(const void *left, const void *right)
{
    const struct place *a = &((const struct preload_read *)left)->place;
    const struct place *b = &((const struct preload_read *)right)->place;
    if (a->segment != b->segment) {
        return a->segment < b->segment ? -1 : 1;
    }
    return (a->pos > b->pos) - (a->pos < b->pos);
}

/* Performs the reads, and frees the list. */
static void read_in_order(struct journal *j, struct preload_list *l)
{
    if (l->n > 0) {
        qsort(l->reads, l->n, sizeof *l->reads, compare_reads);
    }
    for (size_t i = 0; i < l->n; i++) {
        journal_read_blocking(j, &l->reads[i].place, l->reads[i].bytes);
    }
    free(l->reads);
}

void preload_states(struct journal *j)
{
    struct preload_list l = {0};
    for (size_t i = 0; i < j->n_groups; i++) {
        for (size_t k = 0; k < STATE_SLOTS; k++) {
            struct state_record *r = &j->groups[i].state[k];
            add_read(&l, state_place(r), &r->data);
        }
    }
    for (size_t i = 0; i < j->n_notes; i++) {
        add_read(&l, state_place(&j->notes[i].state), &j->notes[i].state.data);
    }
    read_in_order(j, &l);
}

static void add_entries(struct journal *j, struct preload_list *l, const struct recovered_group *g)
{
    struct recovered_runs *runs = g->runs;
    for (size_t i = 0; i < g->n_entries; i++) {
        const struct recovered_entry *e = &g->entries[i];
        if (e->index <= g->snapshot_index || e->damaged ||
            segment_find(j, e->place.segment)->packed == NULL) {
            continue;
        }
        if (runs->preloaded == NULL) { /* the remaining entries have consecutive indexes */
            runs->preloaded_from = e->index;
            runs->n_preloaded = g->n_entries - i;
            runs->preloaded = xcalloc(runs->n_preloaded, sizeof(void *));
        }
        sluice_assert(e->index - runs->preloaded_from < runs->n_preloaded);
        add_read(l, e->place, &runs->preloaded[e->index - runs->preloaded_from]);
    }
}

void preload_entries(struct journal *j, const struct recovered *rec)
{
    struct preload_list l = {0};
    for (size_t i = 0; i < rec->n_groups; i++) {
        const struct recovered_group *g = &rec->groups[i];
        if (!g->removed && !g->lost && !g->snapshot_damaged && g->raft_id != 0) {
            add_entries(j, &l, g);
        }
    }
    read_in_order(j, &l);
}

int recovered_read_entry(struct journal *j, const struct recovered_group *g,
                         const struct recovered_entry *e, void **out)
{
    const struct recovered_runs *runs = g->runs;
    uint64_t at = runs != NULL ? e->index - runs->preloaded_from : 0;
    if (runs == NULL || at >= runs->n_preloaded || runs->preloaded[at] == NULL) {
        return journal_read_blocking(j, &e->place, out);
    }
    *out = runs->preloaded[at];
    runs->preloaded[at] = NULL;
    return 0;
}

int recovered_read_state(struct journal *j, const struct recovered_group *g,
                         const struct place *place, void **out)
{
    const struct journal_group *own = group_find(j, g->group);
    for (size_t k = 0; own != NULL && k < STATE_SLOTS; k++) {
        const struct state_record *r = &own->state[k];
        if (r->data != NULL && r->segment == place->segment && r->d.pos == place->pos) {
            *out = memcpy(xmalloc(r->d.len), r->data, r->d.len);
            return 0;
        }
    }
    return journal_read_blocking(j, place, out);
}
