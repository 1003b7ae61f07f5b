/* journal_index_recover.c: recovery with runs instead of single records.
 *
 * The replay (journal_replay.c) keeps an entry unless a later entry or truncate of its group has
 * the same or a lower index. A run stands for its entries if that rule treats them all alike. Any
 * other run is listed: its records join the replay one by one, as if they came from the footer. So
 * are runs above the snapshot, because Raft needs their entries. */
#include <errno.h>
#include <stdlib.h>

#include "proto/util/lower_bound.h"
#include "storage/journal/journal_index_impl.h"
#include "storage/journal/journal_recover.h"

enum run_outcome { RUN_KEPT, RUN_LISTED, RUN_TRUNCATED };

struct replay_run {
    struct index_run run;
    enum run_outcome outcome;
};

/* ---- segments ---- */

/* Adds the runs and the other records to the replay. Returns the latter; the caller frees them. */
static struct jf_dirent *add_tables(struct replay *r, struct segment *s, const uint8_t *bytes,
                                    const struct index_header *h)
{
    if (r->n_runs + h->n_runs > r->cap_runs) {
        r->cap_runs = r->n_runs + r->n_runs / 2 + h->n_runs;
        r->runs = xrealloc(r->runs, r->cap_runs * sizeof *r->runs);
    }
    for (uint32_t i = 0; i < h->n_runs; i++) {
        struct replay_run *p = &r->runs[r->n_runs++];
        index_run_decode(bytes, h, i, &p->run);
        p->outcome = RUN_KEPT;
    }
    struct jf_dirent *others = xcalloc((size_t)h->n_others + 1, sizeof *others);
    for (uint32_t i = 0; i < h->n_others; i++) {
        index_other_decode(bytes, h, i, &others[i]);
        if (others[i].kind <= JOURNAL_NOTE) {
            replay_add(r, &others[i], s, false);
        }
    }
    s->index.built = true;
    s->index.holes = holes_copy(s->holes);
    return others;
}

bool index_recover_file(struct journal *j, struct recovery *r, struct segment *s, uint64_t end,
                        int *error)
{
    struct index_source src;
    struct index_header h;
    index_source_init(&src, s, false);
    src.facts.end = (uint32_t)end;
    uint8_t *bytes = index_read_file(&src, false, &h);
    index_source_free(&src);
    bool gives_up = !r->before_given_up && s->position < witness_given_up_from(j);
    if (bytes == NULL || (gives_up && h.segment.footer_pos == 0)) {
        free(bytes);
        return false;
    }
    r->before_given_up = r->before_given_up || gives_up;
    s->tail = h.segment.end;
    s->footer_pos = h.segment.footer_pos;
    s->n_dir = h.segment.n_records;
    s->index = (struct segment_index){.next_seq = h.segment.next_seq,
                                      .next_jseq = h.segment.next_jseq,
                                      .incarnation = h.segment.incarnation,
                                      .intact = true,
                                      .on_disk = true};
    j->next_seq = max_u64(j->next_seq, h.segment.next_seq);
    j->next_jseq = max_u64(j->next_jseq, h.segment.next_jseq);
    r->rec->prior_incarnation = max_u64(r->rec->prior_incarnation, h.segment.incarnation);
    struct jf_dirent *others = add_tables(&r->replay, s, bytes, &h);
    *error = recover_own_records(j, r, s, others, NULL, h.n_others);
    free(others);
    free(bytes);
    return true;
}

void index_recover_directory(struct recovery *r, struct segment *s, struct jf_dirent *dir)
{
    struct index_source src;
    index_source_init(&src, s, dir == NULL);
    if (dir != NULL) {
        src.dir = dir;
        src.n_dir = s->n_dir;
    }
    size_t len;
    uint8_t *bytes = index_build(&src, &len);
    struct index_header h;
    index_header_decode(bytes, len, &h);
    free(add_tables(&r->replay, s, bytes, &h));
    free(bytes);
    index_source_free(&src);
}

void index_delete_orphan(struct journal *j, uint64_t number)
{
    if (segment_find(j, number) == NULL) {
        index_delete_file(j, number);
    }
}

/* ---- listing runs ---- */

/* Reads runs, and keeps the directory of the last segment whose index file was of no use. */
struct run_reader {
    struct journal *journal;
    struct segment *segment;
    struct index_source source;
    struct jf_dirent records[INDEX_RUN_MAX];
};

static struct run_reader *reader_open(struct journal *j)
{
    struct run_reader *reader = xcalloc(1, sizeof *reader);
    reader->journal = j;
    return reader;
}

static void reader_close(struct run_reader *reader)
{
    index_source_free(&reader->source);
    free(reader);
}

/* Returns the position of the first record in a sorted directory that is not before the given
 * one. */
static size_t directory_find(const struct index_source *src, const struct index_run *run,
                             uint64_t jseq)
{
    const struct jf_dirent *d = src->dir;
    return LOWER_BOUND(i, src->n_dir,
                       d[i].group != run->group     ? d[i].group < run->group
                       : d[i].kind != run->ref.kind ? d[i].kind < run->ref.kind
                                                    : d[i].jseq < jseq);
}

/* Fills reader->records with a run of entries. Returns false unless all of them were found. */
static bool reader_read(struct run_reader *reader, const struct index_run *run)
{
    struct index_source *src = &reader->source;
    struct segment *s = segment_find(reader->journal, run->ref.segment);
    if (s == NULL) {
        return false;
    }
    if (s != reader->segment) {
        index_source_free(src);
        index_source_init(src, s, false);
        reader->segment = s;
    }
    if (s->index.on_disk) {
        if (index_read_run(src, run->group, &run->ref, reader->records) == run->n) {
            return true;
        }
        index_note_damage(reader->journal, s);
    }
    if (src->dir == NULL) {
        index_source_free(src);
        index_source_init(src, s, true);
        index_read_directory(src);
        index_omit_punched(src);
        index_sort(src->dir, src->n_dir);
    }
    size_t from = directory_find(src, run, run->ref.jseq);
    size_t to = directory_find(src, run, run->ref.jseq + run->ref.jseq_span + 1);
    return from < to && index_select(src->dir + from, to - from, run->group, &run->ref,
                                     reader->records) == run->n;
}

/* ---- deciding which runs to list ---- */

/* An entry, a truncate or a run of entries. */
struct log_event {
    uint64_t jseq, jseq_last, index, index_last;
    struct replay_run *run; /* NULL for a single record */
};

struct group_replay {
    struct log_event *events;
    size_t n, cap;
    const struct jf_dirent *snapshot, *header; /* the newest ones */
};

static int compare_u64(uint64_t x, uint64_t y)
{
    return x < y ? -1 : x > y;
}

static int compare_events(const void *a, const void *b)
{
    return compare_u64(((const struct log_event *)a)->jseq, ((const struct log_event *)b)->jseq);
}

static int compare_entries_by_group(const void *a, const void *b)
{
    const struct replay_entry *x = a, *y = b;
    return compare_u64(x->d.group, y->d.group);
}

static int compare_runs_by_segment(const void *a, const void *b)
{
    const struct index_run *x = a, *y = b;
    int order = compare_u64(x->ref.segment, y->ref.segment);
    return order != 0 ? order : compare_u64(x->ref.file_pos, y->ref.file_pos);
}

static int compare_runs_by_group(const void *a, const void *b)
{
    const struct index_run *x = a, *y = b;
    int order = compare_u64(x->group, y->group);
    order = order != 0 ? order : compare_u64(x->ref.jseq, y->ref.jseq);
    return order != 0 ? order : compare_runs_by_segment(a, b);
}

static void add_event(struct group_replay *g, struct log_event e)
{
    if (g->n == g->cap) {
        g->cap = g->cap > 0 ? 2 * g->cap : 64;
        g->events = xrealloc(g->events, g->cap * sizeof *g->events);
    }
    g->events[g->n++] = e;
}

static const struct jf_dirent *newer_state(const struct jf_dirent *best, const struct jf_dirent *d)
{
    return best == NULL || d->c > best->c || (d->c == best->c && d->jseq > best->jseq) ? d : best;
}

static void add_record(struct group_replay *g, const struct jf_dirent *d)
{
    if (d->kind == JOURNAL_ENTRY || d->kind == JOURNAL_TRUNCATE) {
        add_event(g, (struct log_event){d->jseq, d->jseq, d->index, d->index, NULL});
    } else if (d->kind == JOURNAL_SNAPSHOT) {
        g->snapshot = newer_state(g->snapshot, d);
    } else if (d->kind == JOURNAL_GROUP) {
        g->header = newer_state(g->header, d);
    }
}

/* Lists the runs that another event interrupts: a copy of some of their entries, usually. */
static void list_interrupted_runs(struct group_replay *g)
{
    uint64_t reached = 0;
    for (size_t i = 0; i < g->n; i++) {
        const struct log_event *e = &g->events[i];
        bool overlaps =
            (i > 0 && e->jseq <= reached) || (i + 1 < g->n && e[1].jseq <= e->jseq_last);
        if (e->run != NULL && overlaps) {
            e->run->outcome = RUN_LISTED;
        }
        reached = max_u64(reached, e->jseq_last);
    }
}

/* Drops the runs that later events void entirely. Lists those that they void in part, and those
 * with entries above `committed`. */
static void apply_later_events(struct group_replay *g, uint64_t committed)
{
    uint64_t void_from = UINT64_MAX;
    for (size_t i = g->n; i-- > 0;) {
        const struct log_event *e = &g->events[i];
        if (e->run != NULL && e->run->outcome == RUN_KEPT) {
            if (e->index >= void_from) {
                e->run->outcome = RUN_TRUNCATED;
            } else if (e->index_last >= void_from || e->index_last > committed) {
                e->run->outcome = RUN_LISTED;
            }
        }
        void_from = min_u64(void_from, e->index);
    }
}

/* A run that stays out of the replay must still void the earlier entries that it overwrites. */
static void add_overwrites(struct journal *j, struct replay *r, const struct group_replay *g)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < g->n; i++) {
        const struct log_event *e = &g->events[i];
        if (e->run == NULL || e->run->outcome == RUN_LISTED) {
            highest = max_u64(highest, e->index_last);
        } else if (highest >= e->index) {
            const struct index_run *run = &e->run->run;
            struct jf_dirent d = {
                .kind = JOURNAL_TRUNCATE, .group = run->group, .index = e->index, .jseq = e->jseq};
            replay_add(r, &d, segment_find(j, run->ref.segment), false);
            r->entries[r->n - 1].implied = true;
            highest = e->index - (e->index > 0);
        }
    }
}

static void decide_outcomes(struct journal *j, struct replay *r)
{
    if (r->n > 0) {
        qsort(r->entries, r->n, sizeof *r->entries, compare_entries_by_group);
    }
    qsort(r->runs, r->n_runs, sizeof *r->runs, compare_runs_by_group);
    struct group_replay g = {0};
    const size_t n_entries = r->n;
    for (size_t next_run = 0, next_entry = 0; next_run < r->n_runs;) {
        uint64_t group = r->runs[next_run].run.group;
        g.n = 0;
        g.snapshot = g.header = NULL;
        for (; next_entry < n_entries && r->entries[next_entry].d.group <= group; next_entry++) {
            if (r->entries[next_entry].d.group == group) {
                add_record(&g, &r->entries[next_entry].d);
            }
        }
        for (; next_run < r->n_runs && r->runs[next_run].run.group == group; next_run++) {
            const struct index_run *run = &r->runs[next_run].run;
            if (run->ref.kind == JOURNAL_ENTRY) {
                add_event(&g,
                          (struct log_event){run->ref.jseq, run->ref.jseq + run->ref.jseq_span,
                                             run->index, index_run_last(run), &r->runs[next_run]});
            }
        }
        if (g.n > 0) {
            qsort(g.events, g.n, sizeof *g.events, compare_events);
        }
        /* A removed group never starts, and its snapshot may have been freed. */
        bool removed = g.header != NULL && g.header->b == 1 && g.header->jseq >= r->lost_below;
        list_interrupted_runs(&g);
        apply_later_events(&g, removed ? UINT64_MAX : g.snapshot != NULL ? g.snapshot->index : 0);
        add_overwrites(j, r, &g);
    }
    free(g.events);
}

int index_prepare_replay(struct journal *j, struct replay *r)
{
    if (r->n_runs == 0) {
        return 0;
    }
    decide_outcomes(j, r);
    qsort(r->runs, r->n_runs, sizeof *r->runs, compare_runs_by_segment);
    struct run_reader *reader = reader_open(j);
    size_t kept = 0;
    int e = 0;
    for (size_t i = 0; i < r->n_runs && e == 0; i++) {
        const struct replay_run *p = &r->runs[i];
        struct segment *s = segment_find(j, p->run.ref.segment);
        if (p->outcome != RUN_LISTED) {
            segment_note_run(s, &p->run);
            r->runs[kept] = *p;
            kept += p->outcome == RUN_KEPT;
        } else if (reader_read(reader, &p->run)) {
            for (size_t k = 0; k < p->run.n; k++) {
                replay_add(r, &reader->records[k], s, false);
            }
        } else {
            index_delete_file(j, s->number); /* the next start assesses the segment's damage */
            e = -EIO;
        }
    }
    reader_close(reader);
    r->n_runs = kept;
    qsort(r->runs, r->n_runs, sizeof *r->runs, compare_runs_by_group);
    return e;
}

uint64_t replay_run_group(const struct replay *r, size_t i)
{
    return r->runs[i].run.group;
}

/* ---- the groups' runs ---- */

void index_finish_replay(struct journal *j, const struct replay *r, struct recovered *rec)
{
    size_t next = 0;
    for (size_t i = 0; i < rec->n_groups; i++) {
        struct recovered_group *g = &rec->groups[i];
        struct journal_group *own = group_get(j, g->group);
        size_t from = next;
        for (; next < r->n_runs && r->runs[next].run.group == g->group; next++) {
            const struct index_run *run = &r->runs[next].run;
            g->runs_end = max_u64(g->runs_end, run->offset + run->count);
            if (run->ref.kind == JOURNAL_ENTRY) {
                own->last_index = max_u64(own->last_index, index_run_last(run));
            }
        }
        g->runs = xcalloc(1, sizeof *g->runs);
        g->runs->released = g->removed || g->lost;
        if (next > from && !g->runs->released) {
            g->runs->runs = xcalloc(next - from, sizeof *g->runs->runs);
            while (from < next) {
                g->runs->runs[g->runs->n++] = r->runs[from++].run;
            }
        }
    }
}

static bool reaches_above(const struct index_run *run, uint64_t index)
{
    return run->ref.kind == JOURNAL_ENTRY && index_run_last(run) > index;
}

static int compare_recovered(const void *a, const void *b)
{
    const struct recovered_entry *x = a, *y = b;
    return compare_u64(x->index, y->index);
}

int journal_list_runs(struct journal *j, struct recovered_group *g, uint64_t index)
{
    struct recovered_runs *runs = g->runs;
    size_t n = g->n_entries, total = n, kept = 0;
    for (size_t i = 0; runs != NULL && i < runs->n; i++) {
        total += reaches_above(&runs->runs[i], index) ? runs->runs[i].n : 0;
    }
    if (total == n) {
        return 0;
    }
    g->entries = xrealloc(g->entries, total * sizeof *g->entries);
    struct run_reader *reader = reader_open(j);
    for (size_t i = 0; i < runs->n; i++) {
        const struct index_run *run = &runs->runs[i];
        if (reaches_above(run, index) && reader_read(reader, run)) {
            for (size_t k = 0; k < run->n; k++) {
                g->entries[n++] = recovered_entry_of(&reader->records[k], run->ref.segment, false);
            }
        }
    }
    reader_close(reader);
    if (n < total) {
        return -EIO;
    }
    g->n_entries = n;
    qsort(g->entries, n, sizeof *g->entries, compare_recovered);
    for (size_t i = 0; i < runs->n; i++) {
        runs->runs[kept] = runs->runs[i];
        kept += !reaches_above(&runs->runs[i], index);
    }
    runs->n = kept;
    return 0;
}

uint64_t recovered_runs_last_index(const struct recovered_group *g)
{
    uint64_t last = 0;
    for (size_t i = 0; g->runs != NULL && i < g->runs->n; i++) {
        last = reaches_above(&g->runs->runs[i], last) ? index_run_last(&g->runs->runs[i]) : last;
    }
    return last;
}

void recovered_runs_note_move(const struct recovered_group *g, const struct journal_record *r,
                              const struct place *from, const struct place *to)
{
    struct recovered_runs *runs = g->runs;
    if (runs == NULL || runs->released || !kind_is_stored(r->kind) || r->b == 0) {
        return;
    }
    if (runs->n_moves == runs->cap_moves) {
        runs->cap_moves = runs->cap_moves > 0 ? 2 * runs->cap_moves : 16;
        runs->moves = xrealloc(runs->moves, runs->cap_moves * sizeof *runs->moves);
    }
    runs->moves[runs->n_moves++] = (struct recovered_move){.record = *r, .from = *from, .to = *to};
}

void recovered_runs_release(const struct recovered_group *g)
{
    if (g->runs != NULL) {
        free(g->runs->runs);
        free(g->runs->moves);
        for (size_t i = 0; i < g->runs->n_preloaded; i++) {
            free(g->runs->preloaded[i]);
        }
        free(g->runs->preloaded);
        *g->runs = (struct recovered_runs){.released = true};
    }
}
