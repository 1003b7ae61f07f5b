/* journal_walk.h: the records of a journal on a simulated host's disk, one by one, so that a test can damage just what it means to. */
#ifndef JOURNAL_WALK_H
#define JOURNAL_WALK_H

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "storage/sim/env_sim.h"
#include "storage/journal/pack/pack_file.h"

enum { WALK_SEGMENTS = 256 };

struct walk_segment { char path[96]; uint8_t *bytes; int64_t size; struct jf_segment_header h; };

/* The next data block of the segment from *pos on; NULL: no more. */
static inline const uint8_t *walk_block(const struct walk_segment *s, uint64_t *pos, struct jf_block_header *b)
{
    const uint8_t *p = s->bytes + *pos;
    if (*pos + JF_BLOCK_HEADER_SIZE > (uint64_t)s->size || !jf_block_header_decode(p, JF_BLOCK_HEADER_SIZE, s->h.salt, false, b) || b->length == 0 ||
        b->length > (uint64_t)s->size - *pos) {
        return NULL;
    }
    *pos += b->length;
    return p;
}

/* Visits the records of a packed segment. Their pos and len are those of their data in the file. */
static inline unsigned walk_packed(const struct walk_segment *s, struct sim_host *h,
                                   bool (*visit)(void *arg, struct sim_host *h, const char *path,
                                                 const struct jf_dirent *d),
                                   void *arg)
{
    unsigned n = 0;
    struct pack_table *t = pack_table_new(s->h.salt, s->h.position, s->h.size);
    bool whole = JF_DATA + pack_table_length(t) <= (uint64_t)s->size &&
                 pack_table_decode(t, s->bytes + JF_DATA) && t->frames->copy_pos <= s->size;
    for (uint32_t i = 0; whole && i < t->n_frames; i++) {
        uint32_t pos = t->frames[i].file_pos;
        uint32_t len = t->frames[i + 1].copy_pos - t->frames[i].copy_pos;
        struct pack_frame *f = pack_frame_decode(s->bytes + pos, len, t->salt, t->position);
        for (size_t k = 0; f != NULL && k < f->n_records; k++) {
            struct jf_dirent d;
            jf_dirent_decode(f->directory + k * JF_DIRENT_SIZE, &d);
            d.pos = pos + len + f->data_pos[k];
            d.len = f->data_pos[k + 1] - f->data_pos[k];
            n += visit(arg, h, s->path, &d);
        }
        pack_frame_free(f);
    }
    free(t);
    return n;
}

/* visit: once per copy of a record (not for what footers say) that a later block vouches for: damage to any other is a torn tail to the journal. Returns how often it said true. */
static inline unsigned journal_walk(struct sim_host *h, const char *dir, bool (*visit)(void *arg, struct sim_host *h, const char *path, const struct jf_dirent *d), void *arg)
{
    unsigned n = 0, n_segments = 0;
    uint64_t vouched = 0;
    struct walk_segment *segments = xcalloc(WALK_SEGMENTS, sizeof *segments);
    for (unsigned number = 1; number < WALK_SEGMENTS; number++) {
        struct walk_segment *s = &segments[n_segments];
        snprintf(s->path, sizeof s->path, "%s/seg-%016x", dir, number);
        s->size = sim_disk_size(h, s->path);
        if (s->size <= JF_DATA) {
            continue;
        }
        s->bytes = xmalloc((size_t)s->size);
        if (sim_disk_read(h, s->path, s->bytes, (size_t)s->size, 0) != (ssize_t)s->size || !jf_segment_header_decode(s->bytes, (size_t)s->size, &s->h)) {
            free(s->bytes);
            continue;
        }
        n_segments++;
        vouched = max_u64(vouched, s->h.position);
        struct jf_block_header b;
        for (uint64_t pos = JF_DATA; walk_block(s, &pos, &b) != NULL;) {
            vouched = max_u64(vouched, b.vouched);
        }
    }
    for (unsigned i = 0; i < n_segments; i++) {
        struct walk_segment *s = &segments[i];
        struct jf_block_header b;
        const uint8_t *p;
        n += s->h.version == JF_VERSION_PACKED ? walk_packed(s, h, visit, arg) : 0;
        for (uint64_t pos = JF_DATA; (p = walk_block(s, &pos, &b)) != NULL;) {
            for (uint32_t k = 0; k < b.n_records && b.kind == JF_BLOCK_DATA && b.position + b.length <= vouched; k++) {
                struct jf_dirent d;
                jf_dirent_decode(p + b.dir_pos + k * JF_DIRENT_SIZE, &d);
                n += visit(arg, h, s->path, &d);
            }
        }
        free(s->bytes);
    }
    free(segments);
    return n;
}

/* Which records: all copies of those of a kind and group whose index lies in [from, to]. */
struct walk_hit { unsigned kind; uint64_t group, from, to; };

static inline bool walk_flip(void *arg, struct sim_host *h, const char *path, const struct jf_dirent *d)
{
    const struct walk_hit *hit = arg;
    return d->kind == hit->kind && d->group == hit->group && d->index >= hit->from && d->index <= hit->to && d->len > 0 &&
           sim_disk_flip_bit(h, path, 8ull * (d->pos + d->len / 2) + 3) == 0;
}

#endif
