/* journal_index_file.c: reads, builds and writes index files, and reads the directories that they
 * are built from. */
#include <stdlib.h>

#include "storage/journal/journal_index_impl.h"

enum { READ_ATTEMPTS = 3 };

static struct jf_dirent *directory_copy(const struct jf_dirent *dir, size_t n)
{
    return memcpy(xmalloc((n + 1) * sizeof *dir), dir, n * sizeof *dir);
}

void index_source_init(struct index_source *src, struct segment *s, bool with_directory)
{
    const struct hole_map *left_out = s->index.built ? s->index.holes : s->holes;
    *src = (struct index_source){.journal = s->journal,
                                 .segment = {.number = s->number,
                                             .salt = s->salt,
                                             .position = s->position,
                                             .first_seq = s->first_seq,
                                             .file = s->file,
                                             .packed = s->packed,
                                             .tail = s->tail,
                                             .footer_pos = s->footer_pos,
                                             .holes = holes_copy(s->holes)},
                                 .index_holes = holes_copy(left_out),
                                 .facts = {.number = s->number,
                                           .holes_round = left_out != NULL ? left_out->round : 0,
                                           .next_seq = s->index.next_seq,
                                           .next_jseq = s->index.next_jseq,
                                           .incarnation = s->index.incarnation,
                                           .end = s->tail,
                                           .footer_pos = s->footer_pos,
                                           .n_records = (uint32_t)s->n_dir}};
    if (with_directory && s->dir != NULL) {
        src->dir = directory_copy(s->dir, s->n_dir);
        src->n_dir = s->n_dir;
    }
}

void index_source_free(struct index_source *src)
{
    free(src->segment.holes);
    free(src->index_holes);
    free(src->dir);
}

/* ---- directories ---- */

static void note_block(struct index_segment *facts, uint64_t seq, uint64_t first_jseq,
                       uint64_t incarnation)
{
    facts->next_seq = max_u64(facts->next_seq, seq + 1);
    facts->next_jseq = max_u64(facts->next_jseq, first_jseq);
    facts->incarnation = max_u64(facts->incarnation, incarnation);
}

static bool scan_directory(struct index_source *src)
{
    struct segment *s = &src->segment;
    uint64_t end = s->footer_pos != 0 ? s->footer_pos : s->tail, pos = JF_DATA;
    struct scan scan;
    if (scan_segment(src->journal, s, end, false, &scan) != 0) {
        return false;
    }
    bool complete = true;
    for (size_t i = 0; i < scan.n_blocks; i++) {
        const struct scanned_block *b = &scan.blocks[i];
        complete = complete && b->pos == holes_end(s->holes, pos) && b->n_lost == 0;
        pos = (uint64_t)b->pos + b->length;
        note_block(&src->facts, b->seq, b->first_jseq, b->incarnation);
    }
    src->dir = scan.dir != NULL ? scan.dir : xmalloc(sizeof *src->dir);
    src->n_dir = scan.n_dir;
    scan.dir = NULL;
    scan_free(&scan);
    return complete && holes_end(s->holes, pos) >= end;
}

bool index_read_directory(struct index_source *src)
{
    if (src->dir != NULL) {
        return true;
    }
    struct segment *s = &src->segment;
    struct jf_block_header h;
    struct jf_dirent *dir;
    uint32_t footer_pos;
    size_t n;
    if (s->footer_pos == 0 || !scan_footer(src->journal, s, s->tail, &dir, &n, &footer_pos, &h)) {
        return scan_directory(src);
    }
    src->dir = dir;
    src->n_dir = n;
    note_block(&src->facts, h.seq, h.first_jseq, h.incarnation);
    return true;
}

void index_omit_punched(struct index_source *src)
{
    const struct segment punched = {.holes = src->index_holes};
    size_t kept = 0;
    for (size_t i = 0; i < src->n_dir; i++) {
        const struct jf_dirent *d = &src->dir[i];
        if (d->kind > JOURNAL_NOTE || !record_is_punched(&punched, d->pos, d->len)) {
            src->dir[kept++] = *d;
        }
    }
    src->n_dir = kept;
}

/* ---- index files ---- */

uint8_t *index_build(struct index_source *src, size_t *len)
{
    for (size_t i = 0; i < src->n_dir; i++) {
        src->facts.next_jseq = max_u64(src->facts.next_jseq, src->dir[i].jseq + 1);
    }
    index_omit_punched(src);
    uint8_t *bytes = index_encode(&src->facts, src->segment.salt, src->dir, src->n_dir, len);
    free(src->dir);
    src->dir = NULL;
    src->n_dir = 0;
    return bytes;
}

static int open_file(const struct index_source *src, unsigned flags, struct env_file **file)
{
    char path[JOURNAL_PATH_MAX];
    segment_path(src->journal, path, "index", src->segment.number);
    return env_file_open(src->journal->env, path, ENV_OPEN_READ | flags, file);
}

static bool read_exactly(struct env *env, struct env_file *file, void *buf, size_t n, uint64_t pos)
{
    return env_file_pread(env, file, buf, n, pos) == (ssize_t)n;
}

static uint8_t *read_tables(const struct index_source *src, struct env_file *file, bool whole,
                            struct index_header *h)
{
    struct env *env = src->journal->env;
    uint8_t header[INDEX_HEADER_SIZE];
    int64_t size = env_file_size(env, file);
    if (size < 0 || size > src->facts.end || !read_exactly(env, file, header, sizeof header, 0) ||
        !index_header_decode(header, sizeof header, h) ||
        index_tables_length(h) + h->details_len != (uint64_t)size) {
        return NULL;
    }
    size_t len = whole ? (size_t)size : (size_t)index_tables_length(h);
    uint8_t *bytes = xmalloc(len);
    if (read_exactly(env, file, bytes, len, 0) &&
        index_tables_decode(bytes, len, src->segment.salt, h) &&
        index_tables_length(h) + h->details_len == (uint64_t)size &&
        h->segment.number == src->facts.number && h->segment.end == src->facts.end &&
        h->segment.holes_round == src->facts.holes_round) {
        return bytes;
    }
    free(bytes);
    return NULL;
}

uint8_t *index_read_file(const struct index_source *src, bool whole, struct index_header *h)
{
    struct env_file *file;
    if (open_file(src, 0, &file) != 0) {
        return NULL;
    }
    uint8_t *bytes = NULL;
    for (int i = 0; i < READ_ATTEMPTS && bytes == NULL; i++) {
        bytes = read_tables(src, file, whole, h);
    }
    env_file_close(src->journal->env, file);
    return bytes;
}

size_t index_read_run(const struct index_source *src, uint64_t group, const struct index_ref *ref,
                      struct jf_dirent *out)
{
    struct env *env = src->journal->env;
    struct env_file *file;
    if (open_file(src, 0, &file) != 0) {
        return 0;
    }
    uint8_t *bytes = xmalloc(ref->file_len + 1);
    size_t n = 0;
    for (int i = 0; i < READ_ATTEMPTS && n == 0; i++) {
        if (read_exactly(env, file, bytes, ref->file_len, ref->file_pos)) {
            n = index_details_decode(bytes, src->segment.salt, group, ref, out);
        }
    }
    free(bytes);
    env_file_close(env, file);
    return n;
}

/* The file is written in place and never synced. A rebuild writes the same bytes, so it does not
 * disturb readers, and whatever a crash leaves is detected by the checksums. */
int index_write_file(const struct index_source *src, const uint8_t *bytes, size_t len)
{
    struct env *env = src->journal->env;
    struct env_file *file;
    int e = src->journal->o.read_only ? -EROFS
                                      : open_file(src, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file);
    if (e != 0) {
        return e;
    }
    env_point(env, POINT_INDEX_CREATED);
    e = env_file_pwrite(env, file, bytes, len, 0);
    e = e == 0 ? env_file_truncate(env, file, len) : e;
    env_file_close(env, file);
    env_point(env, POINT_INDEX_WRITTEN);
    if (e != 0) {
        index_delete_file(src->journal, src->segment.number);
    }
    return e;
}

void index_delete_file(struct journal *j, uint64_t segment)
{
    char path[JOURNAL_PATH_MAX];
    segment_path(j, path, "index", segment);
    if (!j->o.read_only) {
        env_unlink(j->env, path);
    }
}
