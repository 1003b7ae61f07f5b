/* index_format.c: builds and decodes index files. */
#include "storage/journal/index_format.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/crc32c.h"
#include "storage/journal/journal.h"

/* Fields of a record's details. The seven that change most come first, so that their mask fits in
 * one byte. */
enum {
    FIELD_JSEQ,
    FIELD_POS,
    FIELD_LEN,
    FIELD_A,
    FIELD_B,
    FIELD_C,
    FIELD_TERM,
    FIELD_TYPE,
    FIELD_INDEX,
    FIELD_GROUP,
    FIELD_KIND,
    FIELDS
};

enum { VARINT_MAX = 10, RECORD_DETAILS_MAX = (FIELDS + 1) * VARINT_MAX + 4 };

/* ---- details: each record as its differences from a prediction ---- */

static void dirent_to_fields(const struct jf_dirent *d, uint64_t f[FIELDS])
{
    f[FIELD_JSEQ] = d->jseq;
    f[FIELD_POS] = d->pos;
    f[FIELD_LEN] = d->len;
    f[FIELD_A] = d->a;
    f[FIELD_B] = d->b;
    f[FIELD_C] = d->c;
    f[FIELD_TERM] = d->term;
    f[FIELD_TYPE] = d->type;
    f[FIELD_INDEX] = d->index;
    f[FIELD_GROUP] = d->group;
    f[FIELD_KIND] = d->kind;
}

static struct jf_dirent dirent_from_fields(const uint64_t f[FIELDS], uint32_t crc)
{
    return (struct jf_dirent){.jseq = f[FIELD_JSEQ],
                              .pos = (uint32_t)f[FIELD_POS],
                              .len = (uint32_t)f[FIELD_LEN],
                              .a = f[FIELD_A],
                              .b = f[FIELD_B],
                              .c = f[FIELD_C],
                              .term = f[FIELD_TERM],
                              .type = (uint8_t)f[FIELD_TYPE],
                              .index = f[FIELD_INDEX],
                              .group = f[FIELD_GROUP],
                              .kind = (uint8_t)f[FIELD_KIND],
                              .crc = crc};
}

static void predict_next_record(uint64_t f[FIELDS])
{
    f[FIELD_JSEQ]++;
    f[FIELD_POS] += jf_record_length(f[FIELD_LEN]);
    f[FIELD_A] += f[FIELD_B];
    f[FIELD_INDEX] += f[FIELD_KIND] == JOURNAL_ENTRY;
}

static uint8_t *varint_put(uint8_t *p, uint64_t v)
{
    for (; v >= 0x80; v >>= 7) {
        *p++ = (uint8_t)(v | 0x80);
    }
    *p++ = (uint8_t)v;
    return p;
}

static bool varint_get(const uint8_t **p, const uint8_t *end, uint64_t *v)
{
    *v = 0;
    for (unsigned shift = 0; shift < 64 && *p < end; shift += 7) {
        uint8_t byte = *(*p)++;
        *v |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            return true;
        }
    }
    return false;
}

/* Returns the number of bytes written, at most 4 + n * RECORD_DETAILS_MAX. */
static size_t details_encode(uint8_t *buf, uint64_t salt, const struct jf_dirent *dir, size_t n)
{
    uint64_t predicted[FIELDS] = {0}, actual[FIELDS];
    uint8_t *p = buf + 4;
    for (size_t i = 0; i < n; i++) {
        dirent_to_fields(&dir[i], actual);
        unsigned mask = 0;
        for (unsigned k = 0; k < FIELDS; k++) {
            mask |= (unsigned)(actual[k] != predicted[k]) << k;
        }
        p = varint_put(p, mask);
        for (; mask != 0; mask &= mask - 1) {
            int k = __builtin_ctz(mask);
            uint64_t delta = actual[k] - predicted[k];
            p = varint_put(p, delta << 1 ^ (0 - (delta >> 63)));
            predicted[k] = actual[k];
        }
        put_u32(p, dir[i].crc);
        p += 4;
        predict_next_record(predicted);
    }
    size_t len = (size_t)(p - buf);
    put_u32(buf, jf_directory_crc(salt, buf + 4, len - 4));
    return len;
}

size_t index_details_decode(const uint8_t *buf, uint64_t salt, uint64_t group,
                            const struct index_ref *ref, struct jf_dirent *out)
{
    if (ref->file_len <= 4 || get_u32(buf) != jf_directory_crc(salt, buf + 4, ref->file_len - 4)) {
        return 0;
    }
    const uint8_t *p = buf + 4, *end = buf + ref->file_len;
    uint64_t f[FIELDS] = {0}, mask, zigzag;
    size_t n = 0, n_batches = 0;
    for (; p < end; n++) {
        if (n == INDEX_RUN_MAX || !varint_get(&p, end, &mask) || mask >> FIELDS != 0) {
            return 0;
        }
        for (; mask != 0; mask &= mask - 1) {
            if (!varint_get(&p, end, &zigzag)) {
                return 0;
            }
            f[__builtin_ctzll(mask)] += zigzag >> 1 ^ (0 - (zigzag & 1));
        }
        if (end - p < 4) {
            return 0;
        }
        const struct jf_dirent *d = &out[n];
        out[n] = dirent_from_fields(f, get_u32(p));
        p += 4;
        if (d->group != group || !index_ref_covers(ref, d->kind, d->jseq, d->pos)) {
            return 0;
        }
        n_batches += d->b > 0;
        predict_next_record(f);
    }
    bool whole = out[0].pos == ref->pos_first && out[n - 1].pos == ref->pos_last;
    return whole && n_batches == ref->n_batches ? n : 0;
}

/* ---- sorting ---- */

static bool is_state(const struct jf_dirent *d)
{
    return d->kind >= JOURNAL_TERM && d->kind <= JOURNAL_NOTE;
}

static int compare_u64(uint64_t x, uint64_t y)
{
    return x < y ? -1 : x > y;
}

static int compare_dirents(const void *a, const void *b)
{
    const struct jf_dirent *x = a, *y = b;
    int order = compare_u64(x->group, y->group);
    order = order != 0 ? order : compare_u64(x->kind, y->kind);
    order = order != 0 || x->kind != JOURNAL_NOTE ? order : compare_u64(x->a, y->a);
    order = order != 0 || !is_state(x) ? order : compare_u64(x->c, y->c);
    order = order != 0 ? order : compare_u64(x->jseq, y->jseq);
    return order != 0 ? order : compare_u64(x->pos, y->pos);
}

void index_sort(struct jf_dirent *dir, size_t n)
{
    size_t sorted = 1;
    while (sorted < n && compare_dirents(&dir[sorted - 1], &dir[sorted]) <= 0) {
        sorted++;
    }
    if (sorted < n) {
        qsort(dir, n, sizeof *dir, compare_dirents);
    }
}

/* Returns true if recovery ignores `d` in favor of `next`, which follows it in sorted order: a
 * later copy of the same record, or a newer state record. */
static bool is_superseded(const struct jf_dirent *d, const struct jf_dirent *next)
{
    if (d->group != next->group || d->kind != next->kind) {
        return false;
    }
    return is_state(d) ? d->kind != JOURNAL_NOTE || d->a == next->a : d->jseq == next->jseq;
}

size_t index_select(const struct jf_dirent *dir, size_t n, uint64_t group,
                    const struct index_ref *ref, struct jf_dirent *out)
{
    size_t found = 0;
    for (size_t i = 0; i < n; i++) {
        const struct jf_dirent *d = &dir[i];
        if (d->group != group || !index_ref_covers(ref, d->kind, d->jseq, d->pos)) {
            continue;
        }
        size_t at = found;
        while (at > 0 && out[at - 1].jseq > d->jseq) {
            at--;
        }
        if (at > 0 && out[at - 1].jseq == d->jseq) {
            out[at - 1] = d->pos > out[at - 1].pos ? *d : out[at - 1];
        } else if (found < INDEX_RUN_MAX) {
            memmove(out + at + 1, out + at, (found++ - at) * sizeof *out);
            out[at] = *d;
        }
    }
    return found;
}

/* ---- building ---- */

unsigned index_run_max(uint64_t segment_bytes)
{
    enum { SEGMENT_BYTES_PER_RECORD = 16384, RUN_MAX_LEAST = 16 };
    return (unsigned)min_u64(max_u64(segment_bytes / SEGMENT_BYTES_PER_RECORD, RUN_MAX_LEAST),
                             INDEX_RUN_MAX);
}

static uint64_t stored_length(const struct jf_dirent *d)
{
    return jf_record_length(d->len) + 2 * JF_DIRENT_SIZE;
}

/* Returns true if the record fits in a run of its own. */
static bool belongs_in_run(const struct jf_dirent *d)
{
    return (d->kind == JOURNAL_ENTRY || d->kind == JOURNAL_BATCH) && d->b <= UINT32_MAX &&
           d->a <= UINT64_MAX - d->b && d->index < UINT64_MAX && stored_length(d) <= UINT32_MAX;
}

static bool continues_run(const struct index_run *run, const struct jf_dirent *d)
{
    if (!belongs_in_run(d) || d->group != run->group || d->kind != run->ref.kind ||
        d->jseq - run->ref.jseq > UINT32_MAX || d->pos <= run->ref.pos_last ||
        run->stored_bytes + stored_length(d) > UINT32_MAX ||
        (d->kind == JOURNAL_ENTRY && d->index != run->index + run->n)) {
        return false;
    }
    return d->b == 0 || run->count == 0 ||
           (d->a == run->offset + run->count && d->c >= run->last_ms &&
            run->count + d->b <= UINT32_MAX);
}

static void run_add(struct index_run *run, const struct jf_dirent *d)
{
    if (run->n++ == 0) {
        run->ref = (struct index_ref){.jseq = d->jseq, .pos_first = d->pos, .kind = d->kind};
        run->group = d->group;
        run->index = d->index;
    }
    run->ref.jseq_span = (uint32_t)(d->jseq - run->ref.jseq);
    run->ref.pos_last = d->pos;
    run->stored_bytes += (uint32_t)stored_length(d);
    if (d->b == 0) {
        return;
    }
    if (run->ref.n_batches++ == 0) {
        run->offset = d->a;
        run->first_ms = d->c;
    }
    run->last_ms = d->c;
    run->count += (uint32_t)d->b;
    run->bytes += d->len;
}

/* Fills in the run that starts at dir[0]. Returns false if that record belongs in none. */
static bool run_build(const struct jf_dirent *dir, size_t n, unsigned run_max,
                      struct index_run *run)
{
    *run = (struct index_run){0};
    if (!belongs_in_run(dir)) {
        return false;
    }
    do {
        run_add(run, &dir[run->n]);
    } while (run->n < n && run->n < run_max && continues_run(run, &dir[run->n]));
    return true;
}

static void run_encode(uint8_t *p, const struct index_run *run)
{
    memset(p, 0, INDEX_RUN_SIZE);
    put_u64(p, run->group);
    put_u64(p + 8, run->index);
    put_u64(p + 16, run->ref.jseq);
    put_u64(p + 24, run->offset);
    put_u64(p + 32, run->first_ms);
    put_u64(p + 40, run->last_ms);
    put_u32(p + 48, run->ref.jseq_span);
    put_u32(p + 52, run->count);
    put_u32(p + 56, run->ref.pos_first);
    put_u32(p + 60, run->ref.pos_last);
    put_u32(p + 64, run->bytes);
    put_u32(p + 68, run->stored_bytes);
    put_u32(p + 72, run->ref.file_pos);
    put_u32(p + 76, run->ref.file_len);
    put_u16(p + 80, run->n);
    put_u16(p + 82, run->ref.n_batches);
    p[84] = run->ref.kind;
}

static uint32_t tables_crc(const uint8_t *buf, size_t len, uint64_t salt)
{
    return crc32c(jf_directory_crc(salt, buf, 12), buf + 16, len - 16);
}

static void header_encode(uint8_t *buf, const struct index_header *h, uint64_t salt)
{
    const struct index_segment *s = &h->segment;
    put_u64(buf, INDEX_MAGIC);
    put_u32(buf + 8, INDEX_VERSION);
    put_u64(buf + 16, s->number);
    put_u64(buf + 24, s->holes_round);
    put_u64(buf + 32, s->next_seq);
    put_u64(buf + 40, s->next_jseq);
    put_u64(buf + 48, s->incarnation);
    put_u32(buf + 56, s->end);
    put_u32(buf + 60, s->footer_pos);
    put_u32(buf + 64, s->n_records);
    put_u32(buf + 68, h->n_runs);
    put_u32(buf + 72, h->n_others);
    put_u32(buf + 76, h->details_len);
    put_u32(buf + 12, tables_crc(buf, (size_t)index_tables_length(h), salt));
}

uint8_t *index_encode(const struct index_segment *segment, uint64_t salt, struct jf_dirent *dir,
                      size_t n, size_t *len)
{
    const unsigned run_max = index_run_max(segment->end);
    index_sort(dir, n);
    size_t kept = 0;
    for (size_t i = 0; i < n; i++) {
        if (i + 1 == n || !is_superseded(&dir[i], &dir[i + 1])) {
            dir[kept++] = dir[i];
        }
    }
    struct index_header h = {.segment = *segment};
    struct index_run run;
    for (size_t i = 0; i < kept; i += max_u64(run.n, 1)) {
        *(run_build(dir + i, kept - i, run_max, &run) ? &h.n_runs : &h.n_others) += 1;
    }
    size_t end = (size_t)index_tables_length(&h), cap = end;
    size_t next_run = INDEX_HEADER_SIZE, next_other = next_run + (size_t)h.n_runs * INDEX_RUN_SIZE;
    uint8_t *buf = xmalloc(cap);
    for (size_t i = 0; i < kept; i += max_u64(run.n, 1)) {
        if (!run_build(dir + i, kept - i, run_max, &run)) {
            jf_dirent_encode(buf + next_other, &dir[i]);
            next_other += JF_DIRENT_SIZE;
            continue;
        }
        size_t need = end + 4 + (size_t)run.n * RECORD_DETAILS_MAX;
        if (need > cap) {
            cap = need + cap / 2;
            buf = xrealloc(buf, cap);
        }
        run.ref.file_pos = (uint32_t)end;
        run.ref.file_len = (uint32_t)details_encode(buf + end, salt, dir + i, run.n);
        end += run.ref.file_len;
        run_encode(buf + next_run, &run);
        next_run += INDEX_RUN_SIZE;
    }
    sluice_assert(end <= UINT32_MAX); /* a record takes more space in its segment than here */
    h.details_len = (uint32_t)(end - index_tables_length(&h));
    header_encode(buf, &h, salt);
    *len = end;
    return buf;
}

/* ---- decoding ---- */

bool index_header_decode(const uint8_t *buf, size_t len, struct index_header *h)
{
    if (len < INDEX_HEADER_SIZE || get_u64(buf) != INDEX_MAGIC ||
        get_u32(buf + 8) != INDEX_VERSION) {
        return false;
    }
    *h = (struct index_header){.segment = {.number = get_u64(buf + 16),
                                           .holes_round = get_u64(buf + 24),
                                           .next_seq = get_u64(buf + 32),
                                           .next_jseq = get_u64(buf + 40),
                                           .incarnation = get_u64(buf + 48),
                                           .end = get_u32(buf + 56),
                                           .footer_pos = get_u32(buf + 60),
                                           .n_records = get_u32(buf + 64)},
                               .n_runs = get_u32(buf + 68),
                               .n_others = get_u32(buf + 72),
                               .details_len = get_u32(buf + 76)};
    return true;
}

void index_run_decode(const uint8_t *buf, const struct index_header *h, uint32_t i,
                      struct index_run *run)
{
    const uint8_t *p = buf + INDEX_HEADER_SIZE + (size_t)i * INDEX_RUN_SIZE;
    *run = (struct index_run){.ref = {.segment = h->segment.number,
                                      .jseq = get_u64(p + 16),
                                      .jseq_span = get_u32(p + 48),
                                      .pos_first = get_u32(p + 56),
                                      .pos_last = get_u32(p + 60),
                                      .file_pos = get_u32(p + 72),
                                      .file_len = get_u32(p + 76),
                                      .n_batches = get_u16(p + 82),
                                      .kind = p[84]},
                              .group = get_u64(p),
                              .index = get_u64(p + 8),
                              .offset = get_u64(p + 24),
                              .first_ms = get_u64(p + 32),
                              .last_ms = get_u64(p + 40),
                              .count = get_u32(p + 52),
                              .bytes = get_u32(p + 64),
                              .stored_bytes = get_u32(p + 68),
                              .n = get_u16(p + 80)};
}

void index_other_decode(const uint8_t *buf, const struct index_header *h, uint32_t i,
                        struct jf_dirent *d)
{
    size_t table = INDEX_HEADER_SIZE + (size_t)h->n_runs * INDEX_RUN_SIZE;
    jf_dirent_decode(buf + table + (size_t)i * JF_DIRENT_SIZE, d);
}

static bool run_is_valid(const struct index_header *h, const struct index_run *run)
{
    const struct index_ref *ref = &run->ref;
    uint64_t details = index_tables_length(h);
    return (ref->kind == JOURNAL_ENTRY || ref->kind == JOURNAL_BATCH) && run->n >= 1 &&
           run->n <= INDEX_RUN_MAX && ref->n_batches <= run->n && ref->n_batches <= run->count &&
           (ref->n_batches > 0 || run->count == 0) && run->index <= UINT64_MAX - run->n &&
           run->offset <= UINT64_MAX - run->count && ref->jseq <= UINT64_MAX - ref->jseq_span &&
           run->first_ms <= run->last_ms && ref->pos_first >= JF_DATA &&
           ref->pos_first <= ref->pos_last && ref->pos_last <= h->segment.end &&
           ref->file_pos >= details &&
           ref->file_len <= 4u + run->n * (unsigned)RECORD_DETAILS_MAX &&
           (uint64_t)ref->file_pos + ref->file_len <= details + h->details_len;
}

bool index_tables_decode(const uint8_t *buf, size_t len, uint64_t salt, struct index_header *h)
{
    if (!index_header_decode(buf, len, h) || index_tables_length(h) > len ||
        get_u32(buf + 12) != tables_crc(buf, (size_t)index_tables_length(h), salt) ||
        h->segment.footer_pos > h->segment.end) {
        return false;
    }
    for (uint32_t i = 0; i < h->n_runs; i++) {
        struct index_run run;
        index_run_decode(buf, h, i, &run);
        if (!run_is_valid(h, &run)) {
            return false;
        }
    }
    for (uint32_t i = 0; i < h->n_others; i++) {
        struct jf_dirent d;
        index_other_decode(buf, h, i, &d);
        if (d.pos < JF_DATA || (uint64_t)d.pos + d.len > h->segment.end) {
            return false;
        }
    }
    return true;
}
