/* pack_frame.c: see pack_frame.h. The rows and columns below are part of the stored format. */
#include "storage/journal/pack/pack_frame.h"

#include <zstd.h>
#include <zstd_errors.h>

#include "proto/batch_layout.h"
#include "proto/crc32c.h"
#include "proto/util/lower_bound.h"
#include "storage/journal/pack/pack_columns.h"

enum { META_HEADER_SIZE = 20, COMPRESSION_LEVEL = 3, CRC_SIZE = 4 };

/* A block's row. BLOCK_LAG is its position minus the vouched one. */
enum {
    BLOCK_SEQ = 1,
    BLOCK_LAG = 9,
    BLOCK_INCARNATION = 17,
    BLOCK_JSEQ = 25,
    BLOCK_RECORDS = 33,
    BLOCK_ROW = 37
};
static const struct pack_column block_columns[] = {{.pos = BLOCK_SEQ, .width = 8},
                                                   {.pos = BLOCK_LAG, .width = 8},
                                                   {.pos = BLOCK_INCARNATION, .width = 8},
                                                   {.pos = BLOCK_JSEQ, .width = 8},
                                                   {.pos = BLOCK_RECORDS, .width = 4}};

/* A record's row: its shape, its directory entry, and a batch's header and wrapped data key. */
enum pack_shape { SHAPE_OTHER, SHAPE_BATCH, SHAPE_SEALED_BATCH };
enum {
    SHAPE = 1,
    ENTRY = 2,
    ENTRY_INDEX = ENTRY + 8,
    ENTRY_TERM = ENTRY + 16,
    ENTRY_A = ENTRY + 24,
    ENTRY_B = ENTRY + 32,
    ENTRY_C = ENTRY + 40,
    ENTRY_JSEQ = ENTRY + 48,
    ENTRY_POS = ENTRY + 56,
    ENTRY_LEN = ENTRY + 60,
    ENTRY_CRC = ENTRY + 64,
    ENTRY_KIND = ENTRY + 68,
    HEADER = ENTRY + JF_DIRENT_SIZE,
    KEY = HEADER + BATCH_HEADER_SIZE,
    RECORD_ROW = KEY + BATCH_DATA_KEY
};
_Static_assert((int)RECORD_ROW <= (int)PACK_ROW_MAX, "a record's row fits");
static const struct pack_column record_columns[] = {
    {.pos = SHAPE, .width = 1},
    {.pos = ENTRY, .width = 8},
    {.pos = ENTRY_KIND, .width = 4},
    {.pos = ENTRY_TERM, .width = 8},
    {.pos = ENTRY_INDEX, .width = 8},
    {.pos = ENTRY_A, .width = 8},
    {.pos = ENTRY_B, .width = 8},
    {.pos = ENTRY_C, .width = 8},
    {.pos = ENTRY_JSEQ, .width = 8, .adjacent = true},
    {.pos = ENTRY_LEN, .width = 4},
    {.pos = HEADER + POS_VERSION, .width = 4},
    {.pos = HEADER + POS_TOTAL_LEN, .width = 4, .follows = ENTRY_LEN},
    {.pos = HEADER + POS_FIRST_OFFSET, .width = 8, .follows = ENTRY_A},
    {.pos = HEADER + POS_RECORD_COUNT, .width = 4, .follows = ENTRY_B},
    {.pos = HEADER + POS_RAW_LEN, .width = 4, .follows = ENTRY_LEN},
    {.pos = HEADER + POS_TIME_MS, .width = 8, .follows = ENTRY_C},
    {.pos = HEADER + POS_RAFT_INDEX, .width = 8, .follows = ENTRY_INDEX},
    {.pos = HEADER + POS_PRODUCER_ID, .width = 16},
    {.pos = HEADER + POS_PRODUCER_EPOCH, .width = 4},
    {.pos = HEADER + POS_SHARD, .width = 4},
    {.pos = HEADER + POS_PRODUCER_SEQUENCE, .width = 8},
    {.pos = HEADER + POS_STREAM_ID, .width = 16},
    {.pos = HEADER + POS_HASH_MIN, .width = 32},
    {.pos = HEADER + POS_EXTRAS, .width = 4},
    {.pos = HEADER + POS_NONCE, .width = 8},
    {.pos = HEADER + POS_NONCE + 8, .width = 4},
    {.pos = HEADER + POS_SETTINGS_VERSION, .width = 8},
    {.pos = HEADER + POS_HIGHEST_MS, .width = 8},
    {.pos = KEY, .width = BATCH_DATA_KEY}};

static struct pack_rows block_rows(uint8_t *bytes, size_t n)
{
    return (struct pack_rows){bytes, n, BLOCK_ROW, block_columns, ARRAY_LEN(block_columns)};
}

static struct pack_rows record_rows(uint8_t *bytes, size_t n)
{
    return (struct pack_rows){bytes, n, RECORD_ROW, record_columns, ARRAY_LEN(record_columns)};
}

static uint32_t header_size(const uint8_t *row)
{
    return row[SHAPE] != SHAPE_OTHER ? BATCH_HEADER_SIZE : 0;
}

static uint32_t key_size(const uint8_t *row)
{
    return row[SHAPE] == SHAPE_SEALED_BATCH ? BATCH_DATA_KEY : 0;
}

/* Returns the checksum of a whole batch from its header, which has that of the body. */
static uint32_t batch_checksum(const uint8_t *header, uint32_t len)
{
    static const uint8_t zeros[CRC32C_JOIN_MIN / 2];
    uint32_t head = crc32c(0, header, BATCH_HEADER_SIZE), body = get_u32(header + POS_BODY_CRC);
    uint32_t n = len - BATCH_HEADER_SIZE;
    return n > sizeof zeros ? crc32c_join(head, body, n)
                            : crc32c(head, zeros, n) ^ crc32c(0, zeros, n) ^ body;
}

/* ---- encoding ---- */

static enum pack_shape shape_of(const struct jf_dirent *d, const uint8_t *bytes)
{
    if (d->len < BATCH_HEADER_SIZE || get_u32(bytes + POS_HEADER_CRC) != batch_header_crc(bytes) ||
        batch_checksum(bytes, d->len) != d->crc) {
        return SHAPE_OTHER;
    }
    bool has_key = batch_is_sealed(bytes) && d->len >= BATCH_HEADER_SIZE + BATCH_DATA_KEY;
    return has_key ? SHAPE_SEALED_BATCH : SHAPE_BATCH;
}

/* Returns the distance to the latest row of the same group and kind, or of the same note. */
static uint8_t find_similar_row(const uint8_t *row, const struct jf_dirent *d, size_t n_earlier)
{
    uint8_t same_shape = 0;
    for (size_t distance = 1; distance <= min_u64(n_earlier, UINT8_MAX); distance++) {
        const uint8_t *other = row - distance * RECORD_ROW;
        if (other[SHAPE] != row[SHAPE] || other[ENTRY_KIND] != d->kind) {
            continue;
        }
        if (get_u64(other + ENTRY) == d->group &&
            (d->group != 0 || get_u64(other + ENTRY_A) == d->a)) {
            return (uint8_t)distance;
        }
        same_shape = same_shape != 0 ? same_shape : (uint8_t)distance;
    }
    return same_shape;
}

static void add_record(struct pack_encoder *e, const struct jf_dirent *d, const uint8_t *bytes)
{
    uint8_t *row = memset(out_room(&e->records, RECORD_ROW), 0, RECORD_ROW);
    row[SHAPE] = (uint8_t)shape_of(d, bytes);
    row[0] = find_similar_row(row, d, e->n_records++);
    jf_dirent_encode(row + ENTRY, d);
    memcpy(row + HEADER, bytes, header_size(row));
    memcpy(row + KEY, bytes + d->len - key_size(row), key_size(row));
    out_bytes(&e->data, bytes + header_size(row), d->len - header_size(row) - key_size(row));
    if (d->len > 0) {
        out_u32(&e->checksums, row[SHAPE] != SHAPE_OTHER ? get_u32(bytes + POS_BODY_CRC) : d->crc);
    }
}

bool pack_encoder_add(struct pack_encoder *e, const struct jf_block_header *h, const uint8_t *block)
{
    const uint8_t *directory = block + h->dir_pos;
    if ((uint64_t)e->n_blocks + e->n_records + h->n_records >= PACK_FRAME_ROWS_MAX ||
        jf_directory_crc(e->salt, directory, (size_t)h->n_records * JF_DIRENT_SIZE) != h->dir_crc) {
        return false;
    }
    uint64_t at = JF_BLOCK_HEADER_SIZE;
    for (size_t i = 0; i < h->n_records; i++) {
        struct jf_dirent d;
        jf_dirent_decode(directory + i * JF_DIRENT_SIZE, &d);
        const uint8_t *bytes = block + at + JF_RECORD_HEADER_SIZE;
        at += jf_record_length(d.len);
        if (at > h->dir_pos || crc32c(0, bytes, d.len) != d.crc) {
            return false;
        }
        add_record(e, &d, bytes);
    }
    out_u8(&e->blocks, 1);
    out_u64(&e->blocks, h->seq);
    out_u64(&e->blocks, h->position - h->vouched);
    out_u64(&e->blocks, h->incarnation);
    out_u64(&e->blocks, h->first_jseq);
    out_u32(&e->blocks, h->n_records);
    if (e->n_blocks++ == 0) {
        e->prev_crc = h->prev_crc;
    }
    e->length += h->length;
    return true;
}

void pack_encoder_finish(const struct pack_encoder *e, struct out_buffer *out)
{
    struct out_buffer columns = {0};
    const struct pack_rows blocks = block_rows(e->blocks.data, e->n_blocks);
    const struct pack_rows records = record_rows(e->records.data, e->n_records);
    pack_columns_encode(&blocks, &columns);
    pack_columns_encode(&records, &columns);
    size_t start = out->len, capacity = ZSTD_compressBound(columns.len);
    out_u32(out, 0);
    out_u32(out, e->pos);
    out_u32(out, e->n_blocks);
    out_u32(out, e->n_records);
    out_u32(out, e->prev_crc);
    size_t n = ZSTD_compress(out_reserve(out, capacity), capacity, columns.data, columns.len,
                             COMPRESSION_LEVEL);
    out->len += ZSTD_isError(n) ? 0 : n; /* without memory, the caller's comparison fails */
    out_bytes(out, e->checksums.data, e->checksums.len);
    uint8_t *meta = out->data + start;
    put_u32(meta, jf_directory_crc(e->salt, meta + CRC_SIZE, out->len - start - CRC_SIZE));
    out_free(&columns);
}

void pack_encoder_free(struct pack_encoder *e)
{
    out_free(&e->blocks);
    out_free(&e->records);
    out_free(&e->checksums);
    out_free(&e->data);
}

/* ---- decoding ---- */

static void decode_rows(struct cursor *c, const struct pack_rows *blocks,
                        const struct pack_rows *records)
{
    size_t packed = ZSTD_findFrameCompressedSize(c->p, c->left);
    unsigned long long size = ZSTD_getFrameContentSize(c->p, c->left);
    if (ZSTD_isError(packed) || size > (blocks->n + records->n) * 2 * PACK_ROW_MAX) {
        c->bad = true;
        return;
    }
    uint8_t *bytes = xmalloc(size + 1);
    size_t n = ZSTD_decompress(bytes, size, cursor_take(c, packed), packed);
    if (ZSTD_getErrorCode(n) == ZSTD_error_memory_allocation) {
        free(memory_exhausted(NULL, size)); /* it must not pass for damage */
    }
    struct cursor columns = {.p = bytes, .left = size, .bad = n != size};
    pack_columns_decode(blocks, &columns);
    pack_columns_decode(records, &columns);
    c->bad |= columns.bad || columns.left != 0;
    free(bytes);
}

/* Fills in the position and checksums of record i. Returns the position after it. */
static uint64_t complete_record(struct pack_frame *f, size_t i, uint64_t pos, struct cursor *c)
{
    uint8_t *row = f->records + i * RECORD_ROW;
    uint32_t len = get_u32(row + ENTRY_LEN), crc = len > 0 ? cursor_u32(c) : 0;
    c->bad |= row[SHAPE] > SHAPE_SEALED_BATCH || len < header_size(row) + key_size(row);
    if (row[SHAPE] != SHAPE_OTHER && !c->bad) {
        put_u32(row + HEADER + POS_BODY_CRC, crc);
        put_u32(row + HEADER + POS_HEADER_CRC, batch_header_crc(row + HEADER));
        crc = batch_checksum(row + HEADER, len);
    }
    put_u32(row + ENTRY_POS, (uint32_t)(pos + JF_RECORD_HEADER_SIZE));
    put_u32(row + ENTRY_CRC, crc);
    memcpy(f->directory + i * JF_DIRENT_SIZE, row + ENTRY, JF_DIRENT_SIZE);
    f->data_pos[i + 1] = f->data_pos[i] + len - header_size(row) - key_size(row);
    return pos + jf_record_length(len);
}

/* Lays the blocks out as the journal does. `h` has the first one's salt, position and prev_crc. */
static void complete_blocks(struct pack_frame *f, const uint8_t *row, struct jf_block_header h,
                            struct cursor *c)
{
    size_t first = 0;
    for (size_t i = 0; i < f->n_blocks && !c->bad; i++, row += BLOCK_ROW) {
        h.n_records = get_u32(row + BLOCK_RECORDS);
        c->bad |= h.n_records > f->n_records - first;
        uint64_t start = (uint64_t)f->end + JF_BLOCK_HEADER_SIZE, at = start;
        for (size_t k = 0; k < h.n_records && !c->bad; k++) {
            at = complete_record(f, first + k, at, c);
        }
        uint64_t length = jf_block_length(at - start, h.n_records);
        c->bad |= f->end + length > UINT32_MAX;
        if (c->bad) {
            return;
        }
        h.seq = get_u64(row + BLOCK_SEQ);
        h.vouched = h.position - get_u64(row + BLOCK_LAG);
        h.incarnation = get_u64(row + BLOCK_INCARNATION);
        h.first_jseq = get_u64(row + BLOCK_JSEQ);
        h.length = (uint32_t)length;
        h.dir_pos = (uint32_t)(at - f->end);
        h.dir_crc = jf_directory_crc(h.salt, f->directory + first * JF_DIRENT_SIZE,
                                     (size_t)h.n_records * JF_DIRENT_SIZE);
        f->blocks[i] = h;
        uint8_t header[JF_BLOCK_HEADER_SIZE];
        h.prev_crc = jf_block_header_encode(header, &h, false);
        h.position += h.length;
        f->end += h.length;
        first += h.n_records;
    }
    c->bad |= first != f->n_records || c->left != 0;
}

struct pack_frame *pack_frame_decode(const uint8_t *meta, size_t len, uint64_t salt,
                                     uint64_t position)
{
    struct cursor c = {.p = meta, .left = len};
    uint32_t crc = cursor_u32(&c), pos = cursor_u32(&c);
    uint32_t n_blocks = cursor_u32(&c), n_records = cursor_u32(&c), prev_crc = cursor_u32(&c);
    if (len < META_HEADER_SIZE || crc != jf_directory_crc(salt, meta + CRC_SIZE, len - CRC_SIZE) ||
        n_blocks == 0 || (uint64_t)n_blocks + n_records > PACK_FRAME_ROWS_MAX) {
        return NULL;
    }
    struct pack_frame *f = xmalloc(sizeof *f);
    *f = (struct pack_frame){.pos = pos,
                             .end = pos,
                             .n_blocks = n_blocks,
                             .n_records = n_records,
                             .blocks = xcalloc(n_blocks, sizeof *f->blocks),
                             .records = xcalloc(n_records + 1, RECORD_ROW),
                             .directory = xcalloc(n_records + 1, JF_DIRENT_SIZE),
                             .data_pos = xcalloc(n_records + 1, sizeof *f->data_pos)};
    const struct pack_rows blocks = block_rows(xcalloc(n_blocks, BLOCK_ROW), n_blocks);
    const struct pack_rows records = record_rows(f->records, n_records);
    const struct jf_block_header first = {.salt = salt,
                                          .position = position + pos - JF_DATA,
                                          .prev_crc = prev_crc,
                                          .kind = JF_BLOCK_DATA};
    decode_rows(&c, &blocks, &records);
    complete_blocks(f, blocks.bytes, first, &c);
    free(blocks.bytes);
    if (c.bad) {
        pack_frame_free(f);
        return NULL;
    }
    return f;
}

void pack_frame_free(struct pack_frame *f)
{
    if (f != NULL) {
        free(f->blocks);
        free(f->records);
        free(f->directory);
        free(f->data_pos);
        free(f);
    }
}

/* ---- expanding ---- */

void pack_range_put(const struct pack_range *out, uint64_t pos, const void *bytes, size_t n)
{
    uint64_t from = max_u64(pos, out->pos), to = min_u64(pos + n, out->end);
    if (from < to) {
        memcpy(out->bytes + (from - out->pos), (const uint8_t *)bytes + (from - pos), to - from);
    }
}

/* Returns the number of records whose record header begins before `pos`. */
static size_t count_records_before(const struct pack_frame *f, uint64_t pos)
{
    return LOWER_BOUND(i, f->n_records,
                       get_u32(f->records + i * RECORD_ROW + ENTRY_POS) <
                           pos + JF_RECORD_HEADER_SIZE);
}

/* Returns the first record that ends after `pos`. */
static size_t first_record_at(const struct pack_frame *f, uint64_t pos)
{
    size_t i = count_records_before(f, pos);
    if (i == 0) {
        return 0;
    }
    const uint8_t *row = f->records + (i - 1) * RECORD_ROW;
    return get_u32(row + ENTRY_POS) + get_u32(row + ENTRY_LEN) > pos ? i - 1 : i;
}

struct pack_range pack_frame_data_range(const struct pack_frame *f, const struct pack_range *out)
{
    return (struct pack_range){.pos = f->data_pos[first_record_at(f, out->pos)],
                               .end = f->data_pos[count_records_before(f, out->end)]};
}

static void expand_record(const struct pack_frame *f, size_t i, const struct pack_range *data,
                          const struct pack_range *out)
{
    const uint8_t *row = f->records + i * RECORD_ROW;
    uint8_t header[JF_RECORD_HEADER_SIZE];
    struct jf_dirent d;
    jf_dirent_decode(row + ENTRY, &d);
    jf_record_header_encode(header, f->blocks->salt, &d);
    pack_range_put(out, d.pos - sizeof header, header, sizeof header);
    pack_range_put(out, d.pos, row + HEADER, header_size(row));
    pack_range_put(out, d.pos + header_size(row), data->bytes + (f->data_pos[i] - data->pos),
                   f->data_pos[i + 1] - f->data_pos[i]);
    pack_range_put(out, d.pos + d.len - key_size(row), row + KEY, key_size(row));
}

void pack_frame_expand(const struct pack_frame *f, const struct pack_range *data,
                       const struct pack_range *out)
{
    const uint8_t *directory = f->directory;
    uint64_t pos = f->pos;
    for (size_t i = 0; i < f->n_blocks && pos < out->end; i++) {
        const struct jf_block_header *h = &f->blocks[i];
        size_t directory_len = (size_t)h->n_records * JF_DIRENT_SIZE;
        if (pos + h->length > out->pos) {
            pack_range_put_block(out, pos, h);
            pack_range_put(out, pos + h->dir_pos, directory, directory_len);
        }
        directory += directory_len;
        pos += h->length;
    }
    size_t end = count_records_before(f, out->end);
    for (size_t i = first_record_at(f, out->pos); i < end; i++) {
        expand_record(f, i, data, out);
    }
}

void pack_range_put_block(const struct pack_range *out, uint64_t pos,
                          const struct jf_block_header *h)
{
    uint8_t header[JF_BLOCK_HEADER_SIZE];
    jf_block_header_encode(header, h, false);
    pack_range_put(out, pos, header, sizeof header);
    jf_block_header_encode(header, h, true);
    pack_range_put(out, pos + h->length - sizeof header, header, sizeof header);
}
