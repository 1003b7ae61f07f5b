/* pack_file.c: see pack_file.h. */
#include "storage/journal/pack/pack_file.h"

#include "proto/util/lower_bound.h"

enum {
    CRC_SIZE = 4,
    TABLE_HEADER_SIZE = 12 + JF_BLOCK_HEADER_SIZE,
    TABLE_ENTRY_SIZE = 16,
    COPIES = 2,
    READ_ATTEMPTS = 3,
    FAILING_PAGES = 8 /* this many unreadable pages mean a failing disk rather than bad sectors */
};

/* ---- the table ---- */

static size_t table_capacity(uint64_t size)
{
    return min_u64(size, UINT32_MAX) / PACK_FRAME_BYTES_MIN + 2;
}

struct pack_table *pack_table_new(uint64_t salt, uint64_t position, uint64_t size)
{
    struct pack_table *t = xcalloc(1, sizeof *t + table_capacity(size) * sizeof *t->frames);
    t->salt = salt;
    t->position = position;
    t->size = size;
    return t;
}

size_t pack_table_length(const struct pack_table *t)
{
    return TABLE_HEADER_SIZE + table_capacity(t->size) * TABLE_ENTRY_SIZE;
}

static uint32_t table_crc(const struct pack_table *t, const uint8_t *bytes)
{
    return jf_directory_crc(t->salt, bytes + CRC_SIZE, pack_table_length(t) - CRC_SIZE);
}

void pack_table_encode(const struct pack_table *t, struct out_buffer *out)
{
    size_t start = out->len;
    out_u32(out, 0);
    out_u32(out, t->end);
    out_u32(out, t->n_frames);
    out_bytes(out, t->footer, sizeof t->footer);
    for (size_t i = 0; i < table_capacity(t->size); i++) {
        out_u32(out, t->frames[i].pos);
        out_u32(out, t->frames[i].first_record);
        out_u32(out, t->frames[i].file_pos);
        out_u32(out, t->frames[i].copy_pos);
    }
    put_u32(out->data + start, table_crc(t, out->data + start));
}

bool pack_table_decode(struct pack_table *t, const uint8_t *bytes)
{
    struct cursor c = {.p = bytes, .left = pack_table_length(t)};
    uint32_t crc = cursor_u32(&c), end = cursor_u32(&c), n = cursor_u32(&c);
    c.bad |= crc != table_crc(t, bytes) || end > t->size || n >= table_capacity(t->size);
    cursor_bytes(&c, t->footer, sizeof t->footer);
    for (size_t i = 0; i <= n && !c.bad; i++) {
        struct pack_frame_ref *ref = &t->frames[i];
        ref->pos = cursor_u32(&c);
        ref->first_record = cursor_u32(&c);
        ref->file_pos = cursor_u32(&c);
        ref->copy_pos = cursor_u32(&c);
        c.bad |= ref->pos > end || ref->copy_pos > t->size;
        c.bad |= i > 0 && (ref->pos <= ref[-1].pos || ref->copy_pos <= ref[-1].copy_pos);
    }
    t->end = c.bad ? 0 : end;
    t->n_frames = c.bad ? 0 : n;
    return !c.bad;
}

/* ---- the file ---- */

struct pack_pages {
    uint8_t *memory, *bytes; /* `bytes` points at the requested position */
    unsigned unreadable;     /* pages, which read as zeros like those past the file's end */
};

static bool read_or_zero(const struct pack_reader *r, uint8_t *buf, size_t n, uint64_t pos)
{
    ssize_t got = -EIO;
    for (int i = 0; i < READ_ATTEMPTS && got < 0; i++) {
        got = env_file_pread(r->env, r->file, buf, n, pos);
    }
    size_t valid = got > 0 ? (size_t)got : 0;
    memset(buf + valid, 0, n - valid);
    return got >= 0;
}

/* The caller frees `memory`. */
static struct pack_pages read_pages(const struct pack_reader *r, uint64_t pos, size_t n)
{
    size_t skip = pos % JF_ALIGN, len = n > 0 ? ALIGN_UP(skip + n, (size_t)JF_ALIGN) : 0;
    struct pack_pages p = {.memory = xmalloc(skip + len + JF_ALIGN)};
    uint8_t *aligned = p.memory + (0 - (uintptr_t)p.memory) % JF_ALIGN;
    p.bytes = aligned + skip;
    if (len > 0 && !read_or_zero(r, aligned, len, pos - skip)) {
        for (size_t at = 0; at < len && p.unreadable < FAILING_PAGES; at += JF_ALIGN) {
            p.unreadable += !read_or_zero(r, aligned + at, JF_ALIGN, pos - skip + at);
        }
    }
    return p;
}

/* Reads the first good copy of some metadata. Returns NULL, with *error set if the disk failed,
 * or n bytes that the caller frees. */
static uint8_t *read_either_copy(struct pack_reader *r, uint64_t salt, const uint64_t pos[COPIES],
                                 size_t n, int *error)
{
    uint8_t *result = NULL;
    bool unreadable = false;
    for (int copy = 0; copy < COPIES && (result == NULL || r->check_copies); copy++) {
        bool good = false;
        for (int i = 0; i < READ_ATTEMPTS && !good && n > CRC_SIZE; i++) {
            struct pack_pages p = read_pages(r, pos[copy], n);
            good = get_u32(p.bytes) == jf_directory_crc(salt, p.bytes + CRC_SIZE, n - CRC_SIZE);
            if (good && result == NULL) {
                result = memcpy(xmalloc(n), p.bytes, n);
            }
            unreadable |= p.unreadable > 0;
            free(p.memory);
        }
        r->degraded |= !good;
    }
    *error = result == NULL && unreadable ? -EIO : 0;
    return result;
}

int pack_read_table(struct pack_reader *r, struct pack_table *t)
{
    int64_t size = env_file_size(r->env, r->file);
    if (size < 0) {
        return -EIO;
    }
    size_t n = pack_table_length(t);
    const uint64_t copies[COPIES] = {JF_DATA, max_u64((uint64_t)size, n) - n};
    int error;
    uint8_t *bytes = read_either_copy(r, t->salt, copies, n, &error);
    r->degraded |= bytes == NULL || !pack_table_decode(t, bytes);
    free(bytes);
    return error;
}

static size_t meta_length(const struct pack_frame_ref *ref)
{
    return ref[1].copy_pos - ref->copy_pos;
}

static bool has_frame(const struct pack_reader *r, const struct pack_frame_ref *ref)
{
    const struct pack_frame *f = r->frame;
    return f != NULL && f->blocks->salt == r->table->salt &&
           f->blocks->position == r->table->position + ref->pos - JF_DATA && f->pos == ref->pos &&
           f->end == ref[1].pos;
}

/* Sets r->frame, to NULL if it is lost. Returns 0 or -EIO. */
static int load_frame(struct pack_reader *r, const struct pack_frame_ref *ref)
{
    if (has_frame(r, ref)) {
        return 0;
    }
    pack_reader_clear(r);
    const uint64_t copies[COPIES] = {ref->file_pos, ref->copy_pos};
    int error;
    uint8_t *meta = read_either_copy(r, r->table->salt, copies, meta_length(ref), &error);
    if (meta != NULL) {
        r->decoded++;
        r->frame = pack_frame_decode(meta, meta_length(ref), r->table->salt, r->table->position);
    }
    free(meta);
    if (!has_frame(r, ref)) {
        pack_reader_clear(r);
    }
    return error;
}

static int read_blocks(struct pack_reader *r, const struct pack_frame_ref *ref,
                       const struct pack_range *out)
{
    int error = load_frame(r, ref);
    if (r->frame == NULL) {
        return error;
    }
    struct pack_range data = pack_frame_data_range(r->frame, out);
    struct pack_pages p =
        read_pages(r, ref->file_pos + meta_length(ref) + data.pos, data.end - data.pos);
    data.bytes = p.bytes;
    pack_frame_expand(r->frame, &data, out);
    free(p.memory);
    return p.unreadable >= FAILING_PAGES ? -EIO : 0;
}

static bool overlaps(const struct pack_range *range, uint64_t pos, uint64_t end)
{
    return pos < range->end && end > range->pos;
}

/* The footer's directory is that of all frames. */
static int read_footer(struct pack_reader *r, const struct pack_range *out)
{
    const struct pack_table *t = r->table;
    const struct pack_frame_ref *last = &t->frames[t->n_frames];
    struct jf_block_header h;
    if (out->end <= last->pos ||
        !jf_block_header_decode(t->footer, sizeof t->footer, t->salt, false, &h)) {
        return 0;
    }
    pack_range_put_block(out, last->pos, &h);
    uint64_t directory = (uint64_t)last->pos + h.dir_pos;
    int error = 0;
    for (const struct pack_frame_ref *ref = t->frames; ref < last && error == 0; ref++) {
        uint64_t pos = directory + (uint64_t)ref->first_record * JF_DIRENT_SIZE;
        if (!overlaps(out, pos, directory + (uint64_t)ref[1].first_record * JF_DIRENT_SIZE)) {
            continue;
        }
        error = load_frame(r, ref);
        if (r->frame != NULL) {
            pack_range_put(out, pos, r->frame->directory,
                           (size_t)r->frame->n_records * JF_DIRENT_SIZE);
        }
    }
    return error;
}

ssize_t pack_read(struct pack_reader *r, void *buf, size_t n, uint64_t pos)
{
    const struct pack_table *t = r->table;
    if (t == NULL) {
        return env_file_pread(r->env, r->file, buf, n, pos);
    }
    if (pos >= t->end || n == 0) {
        return 0;
    }
    const struct pack_range out = {buf, pos, min_u64(pos + n, t->end)};
    memset(buf, 0, out.end - pos);
    int error = 0;
    size_t first = LOWER_BOUND(i, t->n_frames, t->frames[i + 1].pos <= pos);
    for (size_t i = first; i < t->n_frames && t->frames[i].pos < out.end && error == 0; i++) {
        error = read_blocks(r, &t->frames[i], &out);
    }
    error = error == 0 ? read_footer(r, &out) : error;
    return error != 0 ? error : (ssize_t)(out.end - pos);
}

void pack_reader_clear(struct pack_reader *r)
{
    pack_frame_free(r->frame);
    r->frame = NULL;
}
