/* storage_index_fixture.h: replicas that use a journal and batch logs as Raft groups and shards do,
 * and a plain list of each one's committed batches to compare with. */
#ifndef STORAGE_INDEX_FIXTURE_H
#define STORAGE_INDEX_FIXTURE_H

#include "storage/journal/journal_index.h"
#include "tests/unit/storage/storage_fixture.h"

enum { REPLICAS = 3, LOG_MAX = 20000, INDEX_FILES_MAX = 512 };

struct log_entry {
    uint64_t term, offset, time_ms;
    uint32_t count, len, seed; /* count 0: not a batch */
    struct place place;
};

struct replica {
    struct batch_log *batches;
    struct log_entry log[LOG_MAX]; /* by index */
    uint64_t last, applied, term;
    uint64_t snapshot, snapshot_durable, trim, trim_durable;
    uint64_t end, time_ms; /* after the last entry */
};

struct rig {
    struct world *w;
    struct replica replicas[REPLICAS + 1]; /* by group */
    uint64_t runs_recovered;
    struct journal_stats totals; /* of earlier incarnations */
};

struct rig_write {
    struct journal_append append;
    struct rig *rig;
    uint8_t bytes[];
};

static inline uint64_t rig_random(struct rig *r, uint64_t n)
{
    return sim_random(r->w->sim) % n;
}

/* ---- the journal's owner ---- */

static inline void rig_needs(void *arg, uint64_t group, struct journal_needs *out)
{
    const struct replica *p = &((struct rig *)arg)->replicas[group];
    out->entry_needed = p->snapshot_durable + 1;
    out->offset_needed = p->trim_durable;
}

static inline void rig_moved(void *arg, const struct journal_record *record,
                             const struct place *from, const struct place *to)
{
    struct replica *p = &((struct rig *)arg)->replicas[record->group];
    if (record->kind == JOURNAL_ENTRY) {
        struct place *place = &p->log[record->index].place;
        *place = place->segment == from->segment && place->pos == from->pos ? *to : *place;
    }
    if (record->kind == JOURNAL_ENTRY || record->kind == JOURNAL_BATCH) {
        batch_log_moved(p->batches, record, from, to);
    }
}

static inline void rig_indexed(void *arg, struct index_offer *offer)
{
    batch_log_fold(((struct rig *)arg)->replicas[offer->run.group].batches, offer);
}

static inline void rig_written(struct journal_append *a)
{
    struct rig_write *write = container_of(a, struct rig_write, append);
    struct replica *p = &write->rig->replicas[a->record.group];
    if (a->record.kind == JOURNAL_SNAPSHOT) {
        p->snapshot_durable = a->record.index;
    } else if (a->record.kind == JOURNAL_TRIM) {
        p->trim_durable = a->record.a;
    }
    free(write);
}

/* ---- writing ---- */

static inline struct place rig_write(struct rig *r, struct journal_record record, uint32_t seed)
{
    struct rig_write *write = xcalloc(1, sizeof *write + record.len);
    fill(write->bytes, record.len, seed);
    record.data = write->bytes;
    write->rig = r;
    write->append = (struct journal_append){.record = record, .done = rig_written};
    journal_append(r->w->j, &write->append);
    return write->append.place;
}

static inline struct locator locator_of(const struct log_entry *e)
{
    return (struct locator){
        .offset = e->offset, .time_ms = e->time_ms, .place = e->place, .count = e->count};
}

/* Returns the offset after the entries up to `index`. */
static inline uint64_t offset_after(const struct replica *p, uint64_t index)
{
    return p->log[index].offset + p->log[index].count;
}

static inline struct log_entry *rig_new_entry(struct rig *r, uint64_t group, uint32_t count,
                                              uint32_t len)
{
    struct replica *p = &r->replicas[group];
    CHECK(p->last + 1 < LOG_MAX);
    struct log_entry *e = &p->log[++p->last];
    *e = (struct log_entry){.term = p->term,
                            .offset = p->end,
                            .time_ms = p->time_ms,
                            .count = count,
                            .len = len,
                            .seed = (uint32_t)sim_random(r->w->sim)};
    p->end += count;
    return e;
}

static inline struct journal_record record_of(uint64_t group, const struct log_entry *e)
{
    return (struct journal_record){.kind = JOURNAL_BATCH,
                                   .group = group,
                                   .a = e->count > 0 ? e->offset : 0,
                                   .b = e->count,
                                   .c = e->count > 0 ? e->time_ms : 0,
                                   .len = e->len};
}

static inline void rig_append(struct rig *r, uint64_t group, uint32_t count, uint32_t len)
{
    struct log_entry *e = rig_new_entry(r, group, count, len);
    struct journal_record record = record_of(group, e);
    record.kind = JOURNAL_ENTRY;
    record.index = r->replicas[group].last;
    record.term = e->term;
    e->place = rig_write(r, record, e->seed);
}

/* Writes a copy of a committed batch, as seeding and repairs do. */
static inline void rig_seed(struct rig *r, uint64_t group, struct log_entry *e)
{
    e->place = rig_write(r, record_of(group, e), e->seed);
    struct locator l = locator_of(e);
    CHECK(batch_log_insert(r->replicas[group].batches, &l) == 0);
}

static inline void rig_commit(struct rig *r, uint64_t group, uint64_t index)
{
    struct replica *p = &r->replicas[group];
    while (p->applied < index) {
        struct locator l = locator_of(&p->log[++p->applied]);
        if (l.count > 0) {
            batch_log_append(p->batches, &l);
        }
    }
}

static inline void rig_truncate(struct rig *r, uint64_t group, uint64_t index)
{
    struct replica *p = &r->replicas[group];
    rig_write(r, (struct journal_record){.kind = JOURNAL_TRUNCATE, .group = group, .index = index},
              0);
    p->last = index - 1;
    p->end = offset_after(p, p->last);
    p->term++;
}

static inline void rig_snapshot(struct rig *r, uint64_t group)
{
    struct replica *p = &r->replicas[group];
    p->snapshot = p->applied;
    rig_write(r,
              (struct journal_record){
                  .kind = JOURNAL_SNAPSHOT, .group = group, .index = p->snapshot, .len = 8},
              0);
}

/* Trims to an offset below the snapshot. */
static inline void rig_trim(struct rig *r, uint64_t group, uint64_t offset)
{
    struct replica *p = &r->replicas[group];
    p->trim = max_u64(p->trim, offset);
    batch_log_trim(p->batches, p->trim);
    rig_write(r, (struct journal_record){.kind = JOURNAL_TRIM, .group = group, .a = p->trim}, 0);
}

static inline void rig_collect(struct rig *r, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        journal_collect(r->w->j);
        world_run_ms(r->w, 1000);
    }
}

/* ---- starting and crashing ---- */

static inline void rig_recover_replica(struct rig *r, uint64_t group)
{
    static const struct recovered_group none;
    const struct recovered_group *found = rec_group(r->w, group);
    const struct recovered_group *g = found != NULL ? found : &none;
    struct replica *p = &r->replicas[group];
    CHECK(!g->lost && g->snapshot_index == p->snapshot && g->trim == p->trim);
    r->runs_recovered += g->runs != NULL ? g->runs->n : 0;
    uint64_t last = p->snapshot, from, to;
    for (size_t i = 0; i < g->n_entries; i++) {
        if (g->entries[i].index > p->snapshot) {
            CHECK(g->entries[i].index == ++last && g->entries[i].term == p->log[last].term);
            p->log[last].place = g->entries[i].place;
        }
    }
    CHECK(last == p->last);
    p->batches = batch_log_open(r->w->j, group);
    CHECK(batch_log_recover(p->batches, g, p->trim, offset_after(p, p->snapshot), &from, &to) == 0);
    p->applied = p->snapshot;
}

static inline void rig_start(struct rig *r)
{
    world_start(r->w);
    CHECK(r->w->open_error == 0);
    journal_set_owner(r->w->j, r, rig_needs, rig_moved, NULL);
    journal_set_indexed(r->w->j, rig_indexed);
    for (uint64_t group = 1; group <= REPLICAS; group++) {
        rig_recover_replica(r, group);
    }
}

static inline struct rig *rig_new(uint64_t seed)
{
    struct rig *r = xcalloc(1, sizeof *r);
    r->w = world_new(seed);
    r->w->o.index = true;
    for (uint64_t group = 1; group <= REPLICAS; group++) {
        r->replicas[group].term = 1;
        r->replicas[group].time_ms = 1000000;
    }
    rig_start(r);
    return r;
}

static inline struct journal_stats rig_stats(const struct rig *r)
{
    struct journal_stats s;
    journal_stats(r->w->j, &s);
    s.index_loads += r->totals.index_loads;
    s.index_damaged += r->totals.index_damaged;
    s.carried_bytes += r->totals.carried_bytes;
    s.punched_bytes += r->totals.punched_bytes;
    return s;
}

/* The caller must first let its own writes become durable. */
static inline void rig_crash(struct rig *r, enum sim_crash how)
{
    r->totals = rig_stats(r);
    world_crash(r->w, how);
}

/* ---- index files ---- */

struct index_files {
    char paths[INDEX_FILES_MAX][48];
    unsigned n;
};

static inline void note_index_file(void *arg, const char *name)
{
    struct index_files *files = arg;
    if (strncmp(name, "index-", 6) == 0) {
        CHECK(files->n < INDEX_FILES_MAX);
        snprintf(files->paths[files->n++], sizeof files->paths[0], DIR_NAME "/%.22s", name);
    }
}

static inline unsigned list_index_files(struct rig *r, struct index_files *files)
{
    files->n = 0;
    CHECK(env_dir_list(r->w->env, DIR_NAME, note_index_file, files) == 0);
    return files->n;
}

static inline uint64_t visible_size(struct rig *r, const char *path)
{
    struct env_file *file;
    CHECK(env_file_open(r->w->env, path, ENV_OPEN_READ, &file) == 0);
    int64_t size = env_file_size(r->w->env, file);
    env_file_close(r->w->env, file);
    return (uint64_t)size;
}

/* ---- comparing with the list ---- */

struct rig_read {
    struct batch_read read;
    bool done;
};

static inline void rig_read_done(struct batch_read *read)
{
    container_of(read, struct rig_read, read)->done = true;
}

static inline void rig_wait(struct rig *r, const bool *done)
{
    for (unsigned i = 0; !*done; i++) {
        CHECK(i < 100000);
        sim_run_until(r->w->sim, sim_now_ns(r->w->sim) + 100000);
    }
}

/* Returns the index of the committed batch that holds `offset`. */
static inline uint64_t index_of(const struct replica *p, uint64_t offset)
{
    uint64_t index = 1;
    while (offset_after(p, index) <= offset) {
        index++;
    }
    return index;
}

/* Reads from `offset`, and checks that the read takes exactly the batches that it should, with
 * their bytes. Returns the offset after them. */
static inline uint64_t check_read(struct rig *r, uint64_t group, uint64_t offset,
                                  uint32_t max_bytes)
{
    struct replica *p = &r->replicas[group];
    struct rig_read x = {.read = {.offset = offset, .max_bytes = max_bytes, .limit = UINT64_MAX}};
    x.read.done = rig_read_done;
    x.done = batch_read_begin(p->batches, &x.read) == 1;
    rig_wait(r, &x.done);
    CHECK(x.read.status == 0);
    uint64_t bytes = 0, next = offset;
    unsigned n = 0;
    for (uint64_t i = index_of(p, offset); i <= p->applied && n < BATCH_READ_MAX; i++) {
        const struct log_entry *e = &p->log[i];
        if (e->count == 0) {
            continue;
        }
        if (n > 0 && bytes + e->len > max_bytes) {
            break;
        }
        CHECK(n < x.read.n && x.read.counts[n] == e->count && x.read.reads[n].place.len == e->len);
        uint8_t *expected = xmalloc(e->len);
        fill(expected, e->len, e->seed);
        CHECK(memcmp(x.read.reads[n++].data, expected, e->len) == 0);
        free(expected);
        bytes += e->len;
        next = e->offset + e->count;
    }
    CHECK(x.read.n == n && x.read.next_offset == next);
    batch_read_end(&x.read);
    return next;
}

static inline void check_all_batches(struct rig *r, uint64_t group)
{
    struct replica *p = &r->replicas[group];
    uint64_t end = offset_after(p, p->applied), from, to;
    CHECK(batch_log_next(p->batches) == end && batch_log_first(p->batches) == p->trim);
    CHECK(!batch_log_hole(p->batches, p->trim, end, &from, &to));
    for (uint64_t offset = p->trim; offset < end;) {
        offset = check_read(r, group, offset, 1 << 20);
    }
}

/* Returns a batch's time for searches: no later than that of any committed batch after it. */
static inline uint64_t search_time(const struct replica *p, uint64_t index)
{
    uint64_t time_ms = UINT64_MAX;
    for (; index <= p->applied; index++) {
        time_ms = p->log[index].count > 0 ? min_u64(time_ms, p->log[index].time_ms) : time_ms;
    }
    return time_ms;
}

static inline uint64_t expected_older_than(const struct replica *p, uint64_t time_ms)
{
    uint64_t offset = offset_after(p, p->applied);
    for (uint64_t i = p->applied; i > 0 && (p->log[i].count == 0 || p->log[i].time_ms >= time_ms);
         i--) {
        offset = p->log[i].offset;
    }
    return max_u64(offset, p->trim);
}

struct time_check {
    struct replica *replica;
    struct batch_query query;
    bool done;
};

static inline void check_exact_times(void *arg)
{
    struct time_check *c = arg;
    struct replica *p = c->replica;
    uint64_t offset = c->query.offset, earliest, latest;
    CHECK(batch_log_ready(p->batches, &c->query));
    CHECK(batch_log_older_than(p->batches, c->query.time_ms[0]) ==
          expected_older_than(p, c->query.time_ms[0]));
    for (uint64_t at = offset > p->trim ? offset - 1 : offset; at <= offset; at++) {
        CHECK(batch_log_time(p->batches, at, &earliest, &latest));
        CHECK(earliest == latest && latest == search_time(p, index_of(p, at)));
    }
    c->done = true;
}

/* Checks that results are safe limits without the index, and exact with it. */
static inline void check_times(struct rig *r, uint64_t group, uint64_t offset, uint64_t time_ms)
{
    struct replica *p = &r->replicas[group];
    uint64_t earliest, latest, exact = search_time(p, index_of(p, offset));
    CHECK(batch_log_time(p->batches, offset, &earliest, &latest));
    CHECK(earliest <= exact && exact <= latest);
    CHECK(batch_log_older_than(p->batches, time_ms) <= expected_older_than(p, time_ms));
    struct time_check c = {.replica = p, .query = {.offset = offset, .time_ms = {time_ms}}};
    if (batch_log_ready(p->batches, &c.query)) {
        check_exact_times(&c);
    } else {
        batch_log_load(p->batches, &c.query, check_exact_times, &c);
    }
    rig_wait(r, &c.done);
}

#endif
