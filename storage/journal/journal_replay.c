#include <errno.h>
#include <stdlib.h>

#include "proto/util/lower_bound.h"
#include "storage/journal/journal_index_impl.h"

/* The records of all segments, ordered by jseq, make every group's state again. Copies of a record have the same jseq: the best one counts, at the
 * record's own time, wherever it lies (F1). */

enum { TERMS_GIVEN_UP = 1000 }; /* more than pass between two writes of the witness */

struct stored {
    struct recovered_entry e;
    uint64_t jseq;
};
struct stored_list {
    struct stored *items;
    size_t n, cap;
};
struct replay_group {
    uint64_t group;
    struct stored_list entries, batches;
    unsigned damaged; /* bits of enum state_slot: the bytes of the newest state record are bad */
};
struct replay_groups {
    struct replay_group *items;
    size_t n, cap;
};

void replay_add(struct replay *r, const struct jf_dirent *d, struct segment *s, bool damaged)
{
    if (r->n == r->cap) {
        r->cap = r->cap > 0 ? 2 * r->cap : 1024;
        r->entries = xrealloc(r->entries, r->cap * sizeof *r->entries);
    }
    r->entries[r->n++] = (struct replay_entry){.d = *d, .segment = s, .damaged = damaged};
}

void replay_free(struct replay *r)
{
    free(r->entries);
    r->entries = NULL;
    r->n = r->cap = 0;
    free(r->runs);
    r->runs = NULL;
    r->n_runs = r->cap_runs = 0;
}

/* Groups are independent, so they are replayed in the order of their ids, and their sorted tables
 * only grow at the end. Of equal jseq the best copy comes last: undamaged, in the newest segment. */
static int compare_replay(const void *a, const void *b)
{
    const struct replay_entry *x = a, *y = b;
    if (x->d.group != y->d.group) {
        return x->d.group < y->d.group ? -1 : 1;
    }
    if (x->d.jseq != y->d.jseq) {
        return x->d.jseq < y->d.jseq ? -1 : 1;
    }
    if (x->damaged != y->damaged) {
        return x->damaged ? -1 : 1;
    }
    if (x->segment->number != y->segment->number) {
        return x->segment->number < y->segment->number ? -1 : 1;
    }
    return x->d.pos < y->d.pos ? -1 : x->d.pos > y->d.pos;
}

static struct replay_group *replay_group_get(struct replay_groups *gs, uint64_t group)
{
    size_t lo = LOWER_BOUND(i, gs->n, gs->items[i].group < group);
    if (lo == gs->n || gs->items[lo].group != group) {
        if (gs->n == gs->cap) {
            gs->cap = gs->cap > 0 ? 2 * gs->cap : 64;
            gs->items = xrealloc(gs->items, gs->cap * sizeof *gs->items);
        }
        memmove(gs->items + lo + 1, gs->items + lo, (gs->n - lo) * sizeof *gs->items);
        memset(&gs->items[lo], 0, sizeof gs->items[lo]);
        gs->items[lo].group = group;
        gs->n++;
    }
    return &gs->items[lo];
}

struct recovered_entry recovered_entry_of(const struct jf_dirent *d, uint64_t segment, bool damaged)
{
    return (struct recovered_entry){
        .index = d->index, .term = d->term, .a = d->a, .b = d->b, .c = d->c, .jseq = d->jseq,
        .crc = d->crc, .type = d->type, .damaged = damaged,
        .place = {.segment = segment, .pos = d->pos, .len = d->len, .crc = d->crc}};
}

static void push(struct stored_list *l, const struct replay_entry *p)
{
    if (l->n == l->cap) {
        l->cap = l->cap > 0 ? 2 * l->cap : 4;
        l->items = xrealloc(l->items, l->cap * sizeof *l->items);
    }
    const struct jf_dirent *d = &p->d;
    l->items[l->n++] = (struct stored){
        .e = recovered_entry_of(d, p->segment->number, p->damaged),
        .jseq = d->jseq,
    };
}

static void cut_from(struct stored_list *l, uint64_t index)
{
    while (l->n > 0 && l->items[l->n - 1].e.index >= index) {
        l->n--;
    }
}

static void replay_one(struct journal *j, struct replay_groups *gs, const struct replay_entry *p)
{
    const struct jf_dirent *d = &p->d;
    if (d->kind > JOURNAL_NOTE) {
        return;
    }
    if (kind_is_state(d->kind)) {
        struct state_record *r = state_of(j, d);
        if (r->segment == 0 || d->c >= r->d.c) {
            r->d = *d;
            r->segment = p->segment->number;
        }
        if (d->kind != JOURNAL_NOTE) {
            replay_group_get(gs, d->group);
        }
        return;
    }
    struct replay_group *g = replay_group_get(gs, d->group);
    if (d->kind == JOURNAL_ENTRY) {
        cut_from(&g->entries, d->index);
        push(&g->entries, p);
    } else if (d->kind == JOURNAL_TRUNCATE) {
        cut_from(&g->entries, d->index);
    } else {
        push(&g->batches, p);
    }
}

/* Counts a newest state record in its segment. Returns false if its bytes are damaged. */
static bool count_state(struct journal *j, const struct state_record *r)
{
    if (r->segment == 0) {
        return true;
    }
    struct segment *s = segment_find(j, r->segment);
    sluice_assert(s != NULL);
    s->live_states++;
    s->state_bytes += jf_record_length(r->d.len);
    if (r->d.len == 0 || r->data != NULL) {
        return true;
    }
    s->damaged = true; /* a carried copy would have a checksum that fits the damage */
    return false;
}

static int compare_batches(const void *a, const void *b)
{
    const struct stored *x = a, *y = b;
    if (x->e.a != y->e.a) {
        return x->e.a < y->e.a ? -1 : 1;
    }
    if (x->e.damaged != y->e.damaged) {
        return x->e.damaged ? 1 : -1;
    }
    return x->jseq > y->jseq ? -1 : x->jseq < y->jseq;
}

/* One copy of each batch stays. A batch that was committed as an entry was copied here a second time only because the entry could not be read, though that may not show now (a
 * footer does not tell): the copy counts. */
static void unique_batches(struct replay_group *g, uint64_t snapshot_index)
{
    if (g->batches.n == 0) {
        return;
    }
    qsort(g->batches.items, g->batches.n, sizeof *g->batches.items, compare_batches);
    size_t kept = 1;
    for (size_t i = 1; i < g->batches.n; i++) {
        if (g->batches.items[kept - 1].e.a != g->batches.items[i].e.a) {
            g->batches.items[kept++] = g->batches.items[i];
        }
    }
    g->batches.n = kept;
    for (size_t i = 0; i < g->entries.n; i++) {
        struct recovered_entry *e = &g->entries.items[i].e;
        if (e->index > snapshot_index || e->b == 0) {
            continue;
        }
        size_t lo = LOWER_BOUND(k, kept, g->batches.items[k].e.a < e->a);
        if (lo < kept && g->batches.items[lo].e.a == e->a && !g->batches.items[lo].e.damaged) {
            e->damaged = true;
        }
    }
}

static struct recovered_entry *hand_over(const struct stored_list *l)
{
    struct recovered_entry *e = xcalloc(l->n, sizeof *e);
    for (size_t i = 0; i < l->n; i++) {
        e[i] = l->items[i].e;
    }
    return e;
}

static void finish_group(struct journal *j, struct replay_group *g, const struct replay *r, struct recovered_group *out)
{
    uint64_t lost_below = r->lost_below;
    struct journal_group *own = group_get(j, g->group);
    const struct state_record *term = &own->state[STATE_TERM], *snapshot = &own->state[STATE_SNAPSHOT];
    const struct state_record *trim = &own->state[STATE_TRIM], *group = &own->state[STATE_GROUP];
    out->group = g->group;
    out->raft_id = group->d.a;
    out->removed = group->d.b == 1;
    out->group_data = state_place(group);
    out->has_term = term->segment != 0;
    out->term = term->d.a;
    out->vote = term->d.b;
    if (out->has_term && term->d.jseq < r->given_up) { /* no vote is given a second time in a term whose record is gone */
        out->term += TERMS_GIVEN_UP;
        out->vote = 0;
    }
    out->has_snapshot = snapshot->segment != 0;
    out->snapshot_index = snapshot->d.index;
    out->snapshot_term = snapshot->d.term;
    out->snapshot = state_place(snapshot);
    out->trim = trim->d.a;
    out->snapshot_damaged = (g->damaged & 1u << STATE_SNAPSHOT) != 0;
    /* What the group's record holds beside its header is the first entry, which is needed only as long as no other place has it. */
    out->lost = (g->damaged & 1u << STATE_GROUP) != 0 && !out->has_snapshot && (g->entries.n == 0 || g->entries.items[0].e.index != 1);
    /* Entries above the snapshot follow each other; what comes behind a hole is of no use. */
    size_t n = 0;
    bool newer = true;
    while (n < g->entries.n) {
        const struct stored *s = &g->entries.items[n];
        const struct stored *before = n > 0 ? &g->entries.items[n - 1] : NULL;
        if (s->e.index > out->snapshot_index) {
            bool follows = before == NULL || before->e.index <= out->snapshot_index ? !out->has_snapshot || s->e.index == out->snapshot_index + 1
                                                                                  : s->e.index == before->e.index + 1;
            if (!follows) {
                out->lost = true;
                break;
            }
            newer = newer && s->jseq >= lost_below;
        }
        n++;
    }
    g->entries.n = n;
    /* Its log begins with its snapshot; without one, with the replica itself. */
    const struct state_record *beginning = snapshot->segment != 0 ? snapshot : group;
    bool came_later = group->segment != 0 && group->d.jseq >= lost_below; /* the replica itself: all that it ever wrote is behind its own record */
    if (lost_below > 0 && !came_later && !(term->segment != 0 && term->d.jseq >= lost_below && beginning->segment != 0 && beginning->d.jseq >= lost_below && newer)) {
        out->lost = true; /* F6: what was there may have been this group's term, vote or truncate */
    }
    /* A replica that was removed has nothing to lose; but where its note lies before the damage, a newer life of it may have come and be lost. */
    out->lost = out->lost && (!out->removed || group->d.jseq < lost_below);
    own->last_index = n > 0 ? max_u64(g->entries.items[n - 1].e.index, out->snapshot_index) : out->snapshot_index;
    unique_batches(g, out->snapshot_index);
    out->entries = hand_over(&g->entries);
    out->n_entries = g->entries.n;
    out->batches = hand_over(&g->batches);
    out->n_batches = g->batches.n;
}

static int compare_notes(const void *a, const void *b)
{
    const struct recovered_note *x = a, *y = b;
    return x->note < y->note ? -1 : x->note > y->note;
}

/* Adds the groups up to `last` that have runs. *next is the first run that was not visited yet. */
static void add_run_groups(struct replay_groups *gs, const struct replay *r, uint64_t last,
                           size_t *next)
{
    for (; *next < r->n_runs && replay_run_group(r, *next) <= last; ++*next) {
        replay_group_get(gs, replay_run_group(r, *next));
    }
}

int replay_run(struct journal *j, struct replay *r, struct recovered *rec)
{
    struct replay_groups gs = {0};
    int e = index_prepare_replay(j, r);
    if (e != 0) {
        return e;
    }
    if (r->n > 0) {
        qsort(r->entries, r->n, sizeof *r->entries, compare_replay);
    }
    size_t next_run = 0;
    for (size_t i = 0; i < r->n; i++) {
        struct replay_entry *p = &r->entries[i];
        add_run_groups(&gs, r, p->d.group, &next_run);
        if (p->segment->state != SEGMENT_ACTIVE) {
            segment_note(p->segment, &p->d); /* what is in the active one was noted when it was put there */
        }
        if (p->d.kind == JOURNAL_TRUNCATE && !p->implied) {
            truncate_note(j, p->segment, &p->d);
        }
        if (i + 1 == r->n || p[1].d.jseq != p->d.jseq || p[1].d.group != p->d.group) {
            replay_one(j, &gs, p);
        }
    }
    add_run_groups(&gs, r, UINT64_MAX, &next_run);
    preload_states(j);
    for (size_t i = 0; i < j->n_groups; i++) {
        for (size_t k = 0; k < STATE_SLOTS; k++) {
            if (!count_state(j, &j->groups[i].state[k])) {
                replay_group_get(&gs, j->groups[i].group)->damaged |= 1u << k;
            }
        }
    }
    rec->gaps = r->lost_below > 0;
    rec->groups = xcalloc(gs.n, sizeof *rec->groups);
    rec->n_groups = gs.n;
    for (size_t i = 0; i < gs.n; i++) {
        finish_group(j, &gs.items[i], r, &rec->groups[i]);
        free(gs.items[i].entries.items);
        free(gs.items[i].batches.items);
    }
    free(gs.items);
    index_finish_replay(j, r, rec);
    preload_entries(j, rec);
    rec->notes = xcalloc(j->n_notes, sizeof *rec->notes);
    for (size_t i = 0; i < j->n_notes; i++) {
        struct state_record *s = &j->notes[i].state;
        if (!count_state(j, s)) {
            continue; /* a damaged note is as good as none; what it said is asked for again */
        }
        rec->notes[rec->n_notes++] = (struct recovered_note){.note = j->notes[i].note, .index = s->d.index, .term = s->d.term, .b = s->d.b, .place = state_place(s)};
    }
    if (rec->n_notes > 1) {
        qsort(rec->notes, rec->n_notes, sizeof *rec->notes, compare_notes);
    }
    return 0;
}

void journal_recovered_free(struct recovered *rec)
{
    if (rec == NULL) {
        return;
    }
    for (size_t i = 0; i < rec->n_groups; i++) {
        free(rec->groups[i].entries);
        free(rec->groups[i].batches);
        recovered_runs_release(&rec->groups[i]);
        free(rec->groups[i].runs);
    }
    free(rec->groups);
    free(rec->notes);
    free(rec);
}
