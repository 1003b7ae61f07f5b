/* journal_index.c: indexes sealed segments in the background.
 *
 * One job runs at a time. A helper thread reads the segment's index file, or builds and writes it.
 * The loop then offers the runs to the batch logs, in short steps. No failure here is fatal: runs
 * without a file are loaded from the segment, and the file is written later. */
#include <stdio.h>
#include <stdlib.h>

#include "storage/journal/journal_index_impl.h"

enum {
    RECORDS_PER_STEP = 8192, /* decoded and compared in one turn of the loop */
    RETRY_MS = 10000,        /* between attempts to write the same file */
    UNREADABLE_RETRY_MS = 600000,
    WARN_EVERY_MS = 600000,
    CACHE_DIVISOR = 8, /* the run cache's share of the read cache's or a segment's size */
    CACHE_RUNS_MIN = 4
};

struct index_job {
    struct env_job job;
    struct segment *segment; /* pinned */
    struct index_source source;
    bool try_file;  /* the file is believed to be intact */
    uint64_t space; /* bytes that may be written */
    bool on_disk;   /* result: the file has `bytes` */
    bool written;   /* by this job */
    int write_error;
    uint8_t *bytes; /* NULL: the directory could not be read */
    size_t len;
    struct index_header header;
    uint32_t next_run; /* to be offered */
    bool offering;     /* the loop has the job */
};

/* ---- on the helper thread ---- */

static void build_work(struct env_job *job)
{
    struct index_job *x = container_of(job, struct index_job, job);
    x->bytes = x->try_file ? index_read_file(&x->source, true, &x->header) : NULL;
    x->on_disk = x->bytes != NULL;
    if (x->on_disk || !index_read_directory(&x->source)) {
        return;
    }
    x->bytes = index_build(&x->source, &x->len);
    index_header_decode(x->bytes, x->len, &x->header);
    if (x->len <= x->space) {
        x->write_error = index_write_file(&x->source, x->bytes, x->len);
        x->on_disk = x->written = x->write_error == 0;
    }
}

/* ---- offering runs ---- */

size_t index_offer_decode(struct index_offer *offer, struct jf_dirent *out)
{
    size_t n =
        index_details_decode(offer->details, offer->salt, offer->run.group, &offer->run.ref, out);
    offer->decoded = true;
    offer->damaged = n == 0;
    return n;
}

static void job_finish(struct journal *j)
{
    struct index_job *x = j->index_job;
    j->index_job = NULL;
    segment_unpin(j, x->segment);
    index_source_free(&x->source);
    free(x->bytes);
    free(x);
}

static void offer_step(struct env_timer *t)
{
    struct journal *j = container_of(t, struct journal, index_timer);
    struct index_job *x = j->index_job;
    struct segment *s = x->segment;
    uint32_t n_runs = j->indexed != NULL && s->state == SEGMENT_SEALED ? x->header.n_runs : 0;
    for (unsigned work = 0; x->next_run < n_runs && work < RECORDS_PER_STEP; work++) {
        struct index_offer offer = {.salt = s->salt};
        index_run_decode(x->bytes, &x->header, x->next_run++, &offer.run);
        offer.details = x->bytes + offer.run.ref.file_pos;
        if (offer.run.count > 0) {
            j->indexed(j->owner, &offer);
        }
        work += offer.decoded ? offer.run.n : 0;
        if (offer.damaged) {
            index_note_damage(j, s);
            s->index.offer = true;
        }
    }
    if (x->next_run < n_runs) {
        env_timer_start_ms(&j->index_timer, 1);
        return;
    }
    job_finish(j);
    index_tick(j);
}

/* ---- jobs ---- */

static void warn_write_failed(struct journal *j, const struct segment *s, int error)
{
    uint64_t now = env_now_ms(j->env);
    if (j->index_warned_ms != 0 && now - j->index_warned_ms < WARN_EVERY_MS) {
        return;
    }
    j->index_warned_ms = now;
    char line[200];
    snprintf(line, sizeof line,
             "journal of lane %u: cannot write the index of segment %llx: %s; old records are "
             "read more slowly until a retry succeeds",
             j->o.lane, (unsigned long long)s->number, strerror(-error));
    env_warn(j->env, line);
}

static void note_result(struct journal *j, struct index_job *x)
{
    struct segment *s = x->segment;
    struct segment_index *index = &s->index;
    if (x->try_file && (x->written || !x->on_disk)) {
        index_note_damage(j, s);
    }
    if (x->written || !x->on_disk) {
        index->on_disk = x->written;
        index->retry_ms = env_now_ms(j->env) + RETRY_MS;
    }
    if (x->write_error != 0) {
        warn_write_failed(j, s, x->write_error);
    }
    if (x->bytes == NULL) {
        index->offer = true;
        index->retry_ms = env_now_ms(j->env) + UNREADABLE_RETRY_MS;
        return;
    }
    if (!index->built) {
        index->built = true;
        index->holes = holes_copy(x->source.index_holes);
    }
    if (x->written) {
        j->grown += x->len;
        j->stats.index_written_bytes += x->len;
    }
    if (x->on_disk && s->footer_pos == 0 && !index->keep_directory) {
        free(s->dir);
        s->dir = NULL;
        s->cap_dir = 0;
    }
}

static void build_done(struct env_job *job)
{
    struct index_job *x = container_of(job, struct index_job, job);
    struct journal *j = x->source.journal;
    if (!j->closed && !j->dead) {
        note_result(j, x);
    }
    if (j->closed || j->dead || x->bytes == NULL) {
        job_finish(j);
    } else {
        x->offering = true;
        env_timer_start_ms(&j->index_timer, 0);
    }
    journal_unref(j);
}

static bool needs_job(const struct journal *j, const struct segment *s, uint64_t space)
{
    const struct segment_index *index = &s->index;
    if (s->state != SEGMENT_SEALED || s->n_dir == 0 || (s->footer_pos == 0 && !index->intact)) {
        return false;
    }
    if (index->on_disk) {
        return index->offer;
    }
    /* An upper limit for the file's size, so that a full disk does not cause futile builds. */
    uint64_t size_max = INDEX_HEADER_SIZE + (uint64_t)s->n_dir * 2 * JF_DIRENT_SIZE;
    return env_now_ms(j->env) >= index->retry_ms &&
           (!index->built || index->offer || space >= size_max);
}

void index_tick(struct journal *j)
{
    if (!j->o.index || j->index_job != NULL || j->closed || j->dead) {
        return;
    }
    uint64_t space = space_for_index(j);
    struct segment *s = NULL;
    for (size_t i = 0; i < j->n_segments && s == NULL; i++) {
        struct segment *candidate = j->segments[(j->index_cursor + i) % j->n_segments];
        if (needs_job(j, candidate, space)) {
            s = candidate;
            j->index_cursor = (j->index_cursor + i + 1) % j->n_segments;
        }
    }
    if (s == NULL) {
        return;
    }
    struct index_job *x = j->index_job = xcalloc(1, sizeof *x);
    x->segment = s;
    x->try_file = s->index.on_disk;
    x->space = space;
    index_source_init(&x->source, s, !x->try_file);
    s->index.offer = false;
    s->pins++;
    j->refs++;
    env_job_submit(j->env, ENV_QUEUE_BULK, &x->job, build_work, build_done);
}

void index_note_damage(struct journal *j, struct segment *s)
{
    j->stats.index_damaged += s->index.on_disk;
    s->index.on_disk = false;
}

void journal_index_note_locator(struct journal *j, uint64_t segment)
{
    struct segment *s = segment != j->active->number ? segment_find(j, segment) : NULL;
    if (s != NULL) {
        s->index.offer = true;
    }
}

void journal_set_indexed(struct journal *j, journal_indexed_fn indexed)
{
    j->indexed = indexed;
}

/* ---- reading a directory back into memory ---- */

struct directory_job {
    struct env_job job;
    struct segment *segment; /* pinned */
    struct index_source source;
    bool complete;
};

static void restore_work(struct env_job *job)
{
    struct directory_job *x = container_of(job, struct directory_job, job);
    x->complete = index_read_directory(&x->source);
}

static void restore_done(struct env_job *job)
{
    struct directory_job *x = container_of(job, struct directory_job, job);
    struct journal *j = x->source.journal;
    struct segment *s = x->segment;
    s->index.restoring = false;
    if (!x->complete) {
        s->damaged = true; /* carrying it would hide the loss of the missing records */
        s->stable = 0;
    } else if (s->dir == NULL && !holes_busy(j, s) && !carry_is_busy(j, s)) {
        s->dir = x->source.dir;
        s->n_dir = s->cap_dir = x->source.n_dir;
        x->source.dir = NULL;
        s->footer_pos = 0;
        s->index.intact = s->index.keep_directory = true;
        /* A scan omits punched records, so the progress of a paused carry no longer applies. */
        s->copied = 0;
        s->copied_bytes = 0;
    }
    index_source_free(&x->source);
    free(x);
    segment_unpin(j, s);
    journal_unref(j);
}

void index_restore_directory(struct journal *j, struct segment *s)
{
    if (s->index.restoring) {
        return;
    }
    struct directory_job *x = xcalloc(1, sizeof *x);
    x->segment = s;
    index_source_init(&x->source, s, false);
    s->index.restoring = true;
    s->pins++;
    j->refs++;
    env_job_submit(j->env, ENV_QUEUE_BULK, &x->job, restore_work, restore_done);
}

/* ---- opening and closing ---- */

int index_open(struct journal *j)
{
    uint64_t run_bytes = index_run_max(j->o.segment_max) * sizeof(struct locator);
    uint64_t share = min_u64(j->o.cache_bytes, j->o.segment_max) / CACHE_DIVISOR;
    j->run_cache = cache_open(max_u64(share, CACHE_RUNS_MIN * run_bytes));
    return env_timer_init(j->env, &j->index_timer, offer_step);
}

void index_close(struct journal *j)
{
    env_timer_close(&j->index_timer);
    if (j->index_job != NULL && j->index_job->offering) {
        job_finish(j);
    }
}

void index_free(struct journal *j)
{
    cache_close(j->run_cache);
}

bool journal_is_closed(const struct journal *j)
{
    return j->closed;
}

uint64_t journal_index_memory(const struct journal *j)
{
    uint64_t bytes = cache_bytes(j->run_cache);
    for (size_t i = 0; i < j->n_segments; i++) {
        const struct segment *s = j->segments[i];
        bytes += sizeof *s + s->cap_groups * sizeof *s->groups + s->cap_dir * sizeof *s->dir;
    }
    return bytes;
}
