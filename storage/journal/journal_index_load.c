/* journal_index_load.c: loads the locators of a run into the run cache, on the READ queue. */
#include <stdlib.h>

#include "storage/journal/journal_index_impl.h"

enum { JOIN_AMONG = 64 /* newest reads that a load may share */ };

struct run_read {
    struct env_job job;
    struct journal *journal;
    struct segment *segment; /* pinned; NULL: it was freed */
    struct index_source source;
    struct index_ref ref;
    uint64_t group;
    bool try_file, file_failed;
    struct jf_dirent *records;
    size_t n_records;
    struct index_load *loads;
    LIST_ENTRY(run_read) others;
};

/* Returns the part of a run's cache key that is not its first position. Segment numbers are never
 * reused, so the entries of a freed segment simply age out. */
static uint64_t cache_key(const struct index_ref *ref)
{
    return ref->segment << 32 | ref->pos_last;
}

struct cache_entry *journal_index_cached(struct journal *j, const struct index_ref *ref)
{
    return cache_get(j->run_cache, cache_key(ref), ref->pos_first, 0);
}

static void read_work(struct env_job *job)
{
    struct run_read *x = container_of(job, struct run_read, job);
    if (x->segment == NULL || x->records != NULL) {
        return;
    }
    x->records = xmalloc(INDEX_RUN_MAX * sizeof *x->records);
    x->n_records = x->try_file ? index_read_run(&x->source, x->group, &x->ref, x->records) : 0;
    x->file_failed = x->try_file && x->n_records == 0;
    if (x->n_records == 0) {
        index_read_directory(&x->source);
        index_omit_punched(&x->source);
        x->n_records = index_select(x->source.dir, x->source.n_dir, x->group, &x->ref, x->records);
        free(x->source.dir);
        x->source.dir = NULL;
    }
    /* Many reads may wait for the loop, and most runs of quiet shards are short. */
    x->records = xrealloc(x->records, (x->n_records + 1) * sizeof *x->records);
}

/* Caches the batches that follow the last gap. Returns the entry, pinned, or NULL if there are
 * none. */
static struct cache_entry *cache_locators(struct run_read *x)
{
    size_t n = 0;
    for (size_t i = 0; i < x->n_records; i++) {
        const struct jf_dirent *d = &x->records[i];
        if (d->b > 0) {
            n = n > 0 && x->records[n - 1].a + x->records[n - 1].b == d->a ? n : 0;
            x->records[n++] = *d;
        }
    }
    if (n == 0) {
        return NULL;
    }
    struct cache *cache = x->journal->run_cache;
    size_t size = sizeof(struct index_locators) + n * sizeof(struct locator);
    struct cache_slab *slab = cache_slab_new(cache, size);
    slab = slab != NULL ? slab : memory_exhausted(NULL, size); /* NULL would count as damage */
    struct index_locators *locators = (void *)slab->bytes;
    locators->n = n;
    for (size_t i = 0; i < n; i++) {
        const struct jf_dirent *d = &x->records[i];
        locators->v[i] = (struct locator){
            .offset = d->a,
            .time_ms = d->c,
            .count = (uint32_t)d->b,
            .place = {.segment = x->ref.segment, .pos = d->pos, .len = d->len, .crc = d->crc}};
    }
    struct cache_entry *e =
        cache_put(cache, cache_key(&x->ref), x->ref.pos_first, 0, slab, slab->bytes);
    cache_slab_unref(slab);
    return e != NULL ? e : memory_exhausted(NULL, sizeof *e);
}

static void read_done(struct env_job *job)
{
    struct run_read *x = container_of(job, struct run_read, job);
    struct journal *j = x->journal;
    LIST_REMOVE(x, others);
    if (x->file_failed) {
        index_note_damage(j, x->segment);
    }
    struct cache_entry *entry = cache_locators(x);
    while (x->loads != NULL) {
        struct index_load *load = x->loads;
        x->loads = load->next;
        load->done(load, entry != NULL ? journal_index_cached(j, &x->ref) : NULL);
    }
    if (entry != NULL) {
        cache_unpin(entry);
    }
    if (x->segment != NULL) {
        segment_unpin(j, x->segment);
    }
    index_source_free(&x->source);
    free(x->records);
    free(x);
    journal_unref(j);
}

void journal_index_load(struct journal *j, struct index_load *load)
{
    struct run_read *x = LIST_FIRST(&j->run_reads);
    for (unsigned i = 0; x != NULL && i < JOIN_AMONG; x = LIST_NEXT(x, others), i++) {
        if (index_ref_equal(&x->ref, &load->ref)) {
            load->next = x->loads;
            x->loads = load;
            return;
        }
    }
    x = xcalloc(1, sizeof *x);
    x->journal = j;
    x->ref = load->ref;
    x->group = load->group;
    x->loads = load;
    load->next = NULL;
    struct segment *s = segment_find(j, load->ref.segment);
    if (s != NULL && s->file != NULL && s->state != SEGMENT_FREE) {
        x->segment = s;
        x->try_file = s->index.on_disk;
        /* Punched records must be removed from a copy of the directory. */
        index_source_init(&x->source, s, !x->try_file && s->holes != NULL);
        s->pins++;
        if (!x->try_file && s->dir != NULL && s->holes == NULL) {
            x->records = xmalloc(INDEX_RUN_MAX * sizeof *x->records);
            x->n_records = index_select(s->dir, s->n_dir, x->group, &x->ref, x->records);
        }
    }
    LIST_INSERT_HEAD(&j->run_reads, x, others);
    j->refs++;
    j->stats.index_loads++;
    env_job_submit(j->env, ENV_QUEUE_READ, &x->job, read_work, read_done);
}
