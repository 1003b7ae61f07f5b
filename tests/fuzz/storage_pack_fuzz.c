/* A packed segment from its table on, with the salt 0 and corrected checksums. If the table is
 * invalid, the input is a frame's uncompressed columns instead, after three bytes of counts. */
#include "fuzz.h"

#include <zstd.h>

#include "storage/journal/pack/pack_file.h"

enum { SEGMENT_BYTES = 64 << 10, CRC_SIZE = 4, COUNTS = 3, DATA_MAX = 1 << 20 };

struct pack_fuzz_file {
    struct env env;
    uint8_t *bytes;
    size_t size;
};

static ssize_t read_input(struct env *env, struct env_file *file, void *buf, size_t n, uint64_t pos)
{
    (void)file;
    const struct pack_fuzz_file *f = container_of(env, struct pack_fuzz_file, env);
    memset(buf, 0, n);
    pack_range_put(&(struct pack_range){buf, pos, pos + n}, JF_DATA, f->bytes, f->size);
    return (ssize_t)n;
}

static bool correct_checksum(uint8_t *bytes, size_t size, size_t pos, size_t n)
{
    if (pos > size || n > size - pos || n < CRC_SIZE) {
        return false;
    }
    put_u32(bytes + pos, jf_directory_crc(0, bytes + pos + CRC_SIZE, n - CRC_SIZE));
    return true;
}

static void read_file(struct pack_fuzz_file *f, const struct pack_table *t)
{
    for (const struct pack_frame_ref *ref = t->frames; ref < t->frames + t->n_frames; ref++) {
        correct_checksum(f->bytes, f->size, ref->file_pos - JF_DATA,
                         ref[1].copy_pos - ref->copy_pos);
    }
    struct pack_reader r = {.env = &f->env, .table = t};
    size_t pos = f->size * 131 % (t->end + 1), n = min_u64(f->size, t->end - pos);
    uint8_t *whole = xmalloc(t->end), *part = xmalloc(n);
    sluice_assert(pack_read(&r, whole, t->end, 0) == t->end);
    sluice_assert(pack_read(&r, part, n, pos) == (ssize_t)n && memcmp(part, whole + pos, n) == 0);
    pack_reader_clear(&r);
    free(whole);
    free(part);
}

static void decode_columns(const uint8_t *data, size_t size)
{
    struct out_buffer meta = {0};
    const uint32_t header[] = {0, JF_DATA, data[0], data[1], 0};
    for (size_t i = 0; i < ARRAY_LEN(header); i++) {
        out_u32(&meta, header[i]);
    }
    size_t capacity = ZSTD_compressBound(size), checksums = (size_t)data[2] * CRC_SIZE;
    uint8_t *to = out_reserve(&meta, capacity);
    meta.len += ZSTD_compress(to, capacity, data + COUNTS, size - COUNTS, 1);
    memset(out_room(&meta, checksums), 0, checksums);
    correct_checksum(meta.data, meta.len, 0, meta.len);
    struct pack_frame *f = pack_frame_decode(meta.data, meta.len, 0, 0);
    if (f != NULL && f->end <= DATA_MAX) {
        const struct pack_range out = {xcalloc(f->end - JF_DATA, 1), JF_DATA, f->end};
        struct pack_range part = pack_frame_data_range(f, &out);
        part.bytes = xcalloc(part.end - part.pos + 1, 1);
        pack_frame_expand(f, &part, &out);
        struct jf_block_header h;
        sluice_assert(jf_block_header_decode(out.bytes, JF_ALIGN, 0, false, &h));
        free(part.bytes);
        free(out.bytes);
    }
    pack_frame_free(f);
    out_free(&meta);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct env_ops ops = {.file_pread = read_input};
    struct pack_fuzz_file f = {.env.ops = &ops, .bytes = fuzz_copy(data, size), .size = size};
    struct pack_table *t = pack_table_new(0, 0, SEGMENT_BYTES);
    if (correct_checksum(f.bytes, size, 0, pack_table_length(t)) && pack_table_decode(t, f.bytes)) {
        read_file(&f, t);
    } else if (size >= COUNTS) {
        decode_columns(data, size);
    }
    free(t);
    free(f.bytes);
    return 0;
}
