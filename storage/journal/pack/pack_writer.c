/* pack_writer.c: see pack_writer.h. */
#include "storage/journal/pack/pack_writer.h"

enum {
    FRAME_ROWS = 512, /* more rows compress better, but a read decodes them all */
    FRAME_BYTES = 4 << 20,
    WINDOW_BYTES = 256 << 10,
    COPIES_BYTES_MAX = 32 << 20
};

/* Returns n bytes of the source at w->pos, valid until the next call, or NULL. */
static const uint8_t *read_source(struct pack_writer *w, size_t n)
{
    struct pack_range *window = &w->window;
    if (w->pos < window->pos || w->pos + n > window->end) {
        size_t len = min_u64(max_u64(n, WINDOW_BYTES), w->table->end - w->pos);
        free(window->bytes);
        *window = (struct pack_range){.bytes = xmalloc(len)};
        if (len < n || pack_read(&w->source, window->bytes, len, w->pos) != (ssize_t)len) {
            return NULL;
        }
        window->pos = w->pos;
        window->end = w->pos + len;
    }
    return window->bytes + (w->pos - window->pos);
}

static int append_bytes(struct pack_writer *w, const void *bytes, size_t n)
{
    uint64_t pos = w->file_size;
    w->file_size += n;
    if (w->file_size > w->table->end || w->copies.len > COPIES_BYTES_MAX) {
        return -EFBIG;
    }
    return n > 0 ? env_file_pwrite(w->source.env, w->file, bytes, n, pos) : 0;
}

/* Fills `out` with both headers of the copy. */
static bool make_headers(const struct pack_writer *w, uint8_t out[JF_DATA])
{
    struct jf_segment_header h;
    if (env_file_pread(w->source.env, w->source.file, out, JF_DATA, 0) != JF_DATA ||
        !(jf_segment_header_decode(out, JF_DATA, &h) ||
          jf_segment_header_decode(out + JF_SEGMENT_HEADER_SIZE, JF_SEGMENT_HEADER_SIZE, &h))) {
        return false;
    }
    h.version = JF_VERSION_PACKED;
    jf_segment_header_encode(out, &h);
    jf_segment_header_encode(out + JF_SEGMENT_HEADER_SIZE, &h);
    return h.salt == w->table->salt && h.position == w->table->position && h.size == w->table->size;
}

static int begin_file(struct pack_writer *w)
{
    uint8_t headers[JF_DATA];
    if (!make_headers(w, headers)) {
        return -EBADMSG;
    }
    env_unlink(w->source.env, w->path);
    int e =
        env_file_open(w->source.env, w->path,
                      ENV_OPEN_READ | ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCL, &w->file);
    e = e == 0 ? append_bytes(w, headers, sizeof headers) : e;
    w->file_size += pack_table_length(w->table);
    w->pos = JF_DATA;
    w->table->frames[0] =
        (struct pack_frame_ref){.pos = JF_DATA, .file_pos = (uint32_t)w->file_size};
    return e;
}

static bool add_block(struct pack_writer *w, struct pack_encoder *frame)
{
    struct jf_block_header h;
    const uint8_t *p = read_source(w, JF_BLOCK_HEADER_SIZE);
    if (p == NULL || !jf_block_header_decode(p, JF_BLOCK_HEADER_SIZE, frame->salt, false, &h)) {
        return false;
    }
    if (h.kind == JF_BLOCK_FOOTER) {
        memcpy(w->table->footer, p, sizeof w->table->footer);
        w->pos += h.length;
        return w->pos == w->table->end;
    }
    p = read_source(w, h.length);
    w->pos += h.length;
    return p != NULL && pack_encoder_add(frame, &h, p);
}

static bool is_frame_full(const struct pack_encoder *frame)
{
    bool enough_rows = frame->n_blocks + frame->n_records >= FRAME_ROWS;
    return frame->length >= (enough_rows ? (uint32_t)PACK_FRAME_BYTES_MIN : (uint32_t)FRAME_BYTES);
}

static int write_frame(struct pack_writer *w)
{
    struct pack_table *t = w->table;
    struct pack_encoder frame = {.salt = t->salt, .pos = (uint32_t)w->pos};
    int e = 0;
    while (e == 0 && w->pos < t->end && !is_frame_full(&frame)) {
        e = add_block(w, &frame) ? 0 : -EBADMSG;
    }
    if (e == 0 && frame.n_blocks > 0) {
        struct pack_frame_ref *ref = &t->frames[t->n_frames++];
        pack_encoder_finish(&frame, &w->copies);
        e = append_bytes(w, w->copies.data + ref->copy_pos, w->copies.len - ref->copy_pos);
        e = e == 0 ? append_bytes(w, frame.data.data, frame.data.len) : e;
        ref[1] = (struct pack_frame_ref){.pos = frame.pos + frame.length,
                                         .first_record = ref->first_record + frame.n_records,
                                         .file_pos = (uint32_t)w->file_size,
                                         .copy_pos = (uint32_t)w->copies.len};
    }
    pack_encoder_free(&frame);
    return e;
}

/* The second copies begin on a new page, so that no page has both copies of anything (F6). */
static int finish_file(struct pack_writer *w)
{
    struct pack_table *t = w->table;
    w->file_size = ALIGN_UP(w->file_size, (uint64_t)JF_ALIGN);
    for (size_t i = 0; i <= t->n_frames; i++) {
        t->frames[i].copy_pos += (uint32_t)w->file_size;
    }
    size_t at = w->copies.len;
    pack_table_encode(t, &w->copies);
    int e = append_bytes(w, w->copies.data, w->copies.len);
    if (e == 0) {
        e = env_file_pwrite(w->source.env, w->file, w->copies.data + at, w->copies.len - at,
                            JF_DATA);
    }
    out_free(&w->copies);
    env_point(w->source.env, POINT_PACK_WRITTEN);
    return e;
}

/* Opens the copy bypassing the page cache, and reloads the table from it as recovery would. */
static int begin_check(struct pack_writer *w)
{
    struct env *env = w->source.env;
    w->check = (struct pack_reader){.env = env, .table = w->table, .check_copies = true};
    w->pos = JF_DATA;
    int e = env_file_open(env, w->path, ENV_OPEN_READ | ENV_OPEN_DIRECT, &w->check.file);
    e = e == -EINVAL ? env_file_open(env, w->path, ENV_OPEN_READ, &w->check.file) : e;
    e = e == 0 ? pack_read_table(&w->check, w->table) : e;
    if (e != 0) {
        return e;
    }
    _Alignas(JF_ALIGN) uint8_t found[JF_DATA];
    uint8_t expected[JF_DATA];
    bool same = env_file_pread(env, w->check.file, found, JF_DATA, 0) == JF_DATA &&
                make_headers(w, expected) && memcmp(found, expected, JF_DATA) == 0;
    return same && !w->check.degraded ? 0 : -EBADMSG;
}

static int write_step(struct pack_writer *w, uint64_t budget)
{
    int e = w->file == NULL ? begin_file(w) : 0;
    for (uint64_t stop = min_u64(w->pos + budget, w->table->end); e == 0 && w->pos < stop;) {
        e = write_frame(w);
    }
    bool written = w->pos == w->table->end;
    e = e == 0 && written ? finish_file(w) : e;
    e = e == 0 ? env_file_sync(w->source.env, w->file) : e;
    return e == 0 && written ? begin_check(w) : e;
}

static int check_step(struct pack_writer *w, uint64_t budget)
{
    uint8_t *found = xmalloc(WINDOW_BYTES);
    bool same = true;
    for (uint64_t stop = min_u64(w->pos + budget, w->table->end); same && w->pos < stop;) {
        size_t n = min_u64(WINDOW_BYTES, w->table->end - w->pos);
        const uint8_t *expected = read_source(w, n);
        same = expected != NULL && pack_read(&w->check, found, n, w->pos) == (ssize_t)n &&
               memcmp(found, expected, n) == 0 && !w->check.degraded;
        w->pos += n;
    }
    free(found);
    return !same ? -EBADMSG : w->pos < w->table->end ? -EAGAIN : 0;
}

int pack_writer_step(struct pack_writer *w, uint64_t budget)
{
    int e = w->check.file == NULL ? write_step(w, budget) : 0;
    if (e != 0) {
        return e == -EAGAIN ? -EIO : e;
    }
    return w->check.file != NULL ? check_step(w, budget) : -EAGAIN;
}

void pack_writer_clear(struct pack_writer *w)
{
    if (w->check.file != NULL) {
        env_file_close(w->check.env, w->check.file);
    }
    pack_reader_clear(&w->check);
    pack_reader_clear(&w->source);
    out_free(&w->copies);
    free(w->window.bytes);
}
