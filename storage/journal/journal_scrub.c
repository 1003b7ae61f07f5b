/* journal_scrub.c: reads what lies in sealed segments again, so that damage is found while other replicas still have good copies (F4).
 *
 * Once a second at most scrub_rate bytes, by a helper thread, past the page cache: block by block, every checksum. What is bad after some attempts is told to the owner, who
 * knows whether it is needed and from where to get it; state records are written again from memory. After a round over all segments it rests. */
#include <errno.h>
#include <stdlib.h>

#include "proto/crc32c.h"
#include "storage/journal/journal_impl.h"

enum { SCRUB_ATTEMPTS = 4, SCRUB_FIRST_MS = 60000 };

struct scrub {
    struct env_job job;
    struct journal *journal;
    struct segment *segment;     /* pinned */
    struct pack_reader reader;
    uint64_t budget, read;
    uint32_t pos, end;           /* what is left of the segment */
    uint64_t number, salt;
    struct hole_map *holes;      /* as they are now: more are punched on the same queue, behind this */
    uint8_t *buf;
    size_t cap;
    struct jf_dirent *bad;
    size_t n_bad;
    bool broken;                 /* a header, directory or trailer: what they say stands twice */
};

/* ---- on the helper thread ---- */

static bool load(struct scrub *s, uint32_t pos, size_t n)
{
    if (n > s->cap) {
        free(s->buf);
        s->buf = aligned_alloc(JF_ALIGN, n);
        s->cap = s->buf != NULL ? n : 0;
    }
    return s->buf != NULL && pack_read(&s->reader, s->buf, n, pos) == (ssize_t)n;
}

/* Checks the block at pos. Returns its length; 0: nothing there says so. *good: every byte of it is right. Bad records are noted if `note`. */
static uint32_t check_block(struct scrub *s, bool note, bool *good)
{
    struct jf_block_header h, t;
    *good = false;
    if (!load(s, s->pos, JF_ALIGN) || !jf_block_header_decode(s->buf, JF_ALIGN, s->salt, false, &h) || h.length > s->end - s->pos || !load(s, s->pos, h.length)) {
        return 0;
    }
    const uint8_t *dir = s->buf + h.dir_pos;
    if (jf_directory_crc(s->salt, dir, (size_t)h.n_records * JF_DIRENT_SIZE) != h.dir_crc) {
        return h.length;
    }
    *good = jf_block_header_decode(s->buf + h.length - JF_BLOCK_HEADER_SIZE, JF_BLOCK_HEADER_SIZE, s->salt, true, &t);
    for (uint32_t i = 0; i < h.n_records && h.kind == JF_BLOCK_DATA; i++) {
        struct jf_dirent d;
        jf_dirent_decode(dir + (size_t)i * JF_DIRENT_SIZE, &d);
        if (holes_touch(s->holes, d.pos, d.len)) {
            continue;
        }
        if (d.pos < s->pos || d.pos - s->pos > h.length || d.len > h.length - (d.pos - s->pos) || crc32c(0, s->buf + (d.pos - s->pos), d.len) == d.crc) {
            continue;
        }
        *good = false;
        if (note) {
            s->bad = xrealloc(s->bad, (s->n_bad + 1) * sizeof *s->bad);
            s->bad[s->n_bad++] = d;
        }
    }
    return h.length;
}

static void work(struct env_job *job)
{
    struct scrub *s = container_of(job, struct scrub, job);
    if (scan_open_direct(s->journal, s->number, &s->reader.file) != 0) {
        return; /* no descriptor, for example; the next step starts at the same position */
    }
    const struct pack_table *table = s->reader.table;
    if (table != NULL && s->pos == JF_DATA) {
        struct pack_table *stored = pack_table_new(table->salt, table->position, table->size);
        pack_read_table(&s->reader, stored); /* a failure sets `degraded` */
        free(stored);
    }
    while ((s->pos = (uint32_t)holes_end(s->holes, s->pos)) < s->end && s->read < s->budget) {
        bool good = false;
        uint32_t length = 0;
        for (unsigned i = 1; i <= SCRUB_ATTEMPTS && !good; i++) {
            length = check_block(s, i == SCRUB_ATTEMPTS, &good);
        }
        s->broken = s->broken || !good;
        length = length != 0 ? length : JF_ALIGN; /* on to the next place where a block may begin */
        s->pos += length;
        s->read += length;
    }
    env_file_close(s->journal->env, s->reader.file);
}

/* ---- on the loop ---- */

static void scrub_free(struct scrub *s)
{
    pack_reader_clear(&s->reader);
    free(s->holes);
    free(s->buf);
    free(s->bad);
    free(s);
}

static void tell(struct journal *j, struct segment *s, const struct jf_dirent *d)
{
    struct state_record *r = state_of(j, d);
    j->stats.scrub_damaged++;
    if (r != NULL) {
        if (r->segment == s->number && r->d.pos == d->pos && r->data != NULL) {
            carry_state_record(j, s, r);
        }
        return;
    }
    if (kind_is_stored(d->kind) && j->damaged != NULL) {
        struct recovered_entry e = {.index = d->index, .term = d->term, .a = d->a, .b = d->b, .c = d->c, .jseq = d->jseq, .crc = d->crc, .type = d->type, .damaged = true,
                                    .place = {.segment = s->number, .pos = d->pos, .len = d->len, .crc = d->crc}};
        j->damaged(j->owner, d->group, (enum journal_kind)d->kind, &e);
    }
}

static void done(struct env_job *job)
{
    struct scrub *s = container_of(job, struct scrub, job);
    struct journal *j = s->journal;
    struct segment *segment = s->segment;
    if (!j->closed && !j->dead) {
        j->stats.scrubbed_bytes += s->read;
        segment->damaged = segment->damaged || s->broken;
        segment->repack = segment->repack || s->reader.degraded;
        for (size_t i = 0; i < s->n_bad; i++) {
            tell(j, segment, &s->bad[i]);
        }
        j->scrub_pos = s->pos < s->end ? s->pos : 0;
        j->scrub_number = s->pos < s->end ? segment->number : segment->number + 1;
    }
    scrub_free(s);
    j->scrub_busy = false;
    segment_unpin(j, segment);
    journal_unref(j);
}

/* The next one to read, from j->scrub_number on. */
static struct segment *next_segment(const struct journal *j)
{
    for (size_t i = 0; i < j->n_segments; i++) {
        struct segment *s = j->segments[i];
        if (s->number >= j->scrub_number && s->state == SEGMENT_SEALED && s->number < j->durable_segment && s->tail > JF_DATA) {
            return s;
        }
    }
    return NULL;
}

void scrub_tick(struct journal *j)
{
    uint64_t now = env_now_ms(j->env);
    if (j->o.scrub_rate == 0 || j->scrub_busy || !j->served) {
        return;
    }
    if (j->scrub_from_ms == 0) {
        j->scrub_from_ms = now + min_u64(SCRUB_FIRST_MS, j->o.scrub_rest_ms);
    }
    if (now < j->scrub_from_ms) {
        return;
    }
    struct segment *segment = next_segment(j);
    if (segment == NULL) {
        j->stats.scrub_rounds += j->scrub_number != 0;
        j->scrub_number = j->scrub_pos = 0;
        j->scrub_from_ms = now + j->o.scrub_rest_ms;
        return;
    }
    if (pack_may_rename(j, segment)) {
        return;
    }
    struct scrub *s = xcalloc(1, sizeof *s);
    s->reader = (struct pack_reader){.env = j->env, .table = segment->packed, .check_copies = true};
    s->number = segment->number;
    s->journal = j;
    s->segment = segment;
    s->budget = j->o.scrub_rate;
    s->pos = segment->number == j->scrub_number && j->scrub_pos != 0 ? j->scrub_pos : JF_DATA;
    s->end = segment->tail;
    s->salt = segment->salt;
    s->holes = holes_copy(segment->holes);
    segment->pins++;
    j->refs++;
    j->scrub_busy = true;
    env_job_submit(j->env, ENV_QUEUE_BULK, &s->job, work, done);
}
