/* See capture_entries.h. */
#include "server/tiering/store/capture_entries.h"

#include <zstd.h>

#include "proto/base.h"
#include "proto/util/varint.h"

enum { COMPRESSION_LEVEL = 1, PLAIN_BYTES_MAX = 32 << 20 };

static const uint8_t MARK[16];

static bool has_first(const struct backup_table *t)
{
    size_t i = 0;
    while (i < t->n && t->v[i].first == 0) {
        i++;
    }
    return i < t->n;
}

bool capture_entries_encode(const struct backup_table *t, unsigned level, size_t max,
                            struct out_buffer *out)
{
    bool with_first = level >= FEATURE_LEVEL_COMPRESSED_CAPTURE && has_first(t);
    backup_table_encode(t, out);
    if (out->len <= max && !with_first) {
        return true;
    }
    struct out_buffer plain = *out;
    *out = (struct out_buffer){0};
    if (level >= FEATURE_LEVEL_COMPRESSED_CAPTURE && max > sizeof MARK) {
        size_t room = min_u64(max - sizeof MARK, ZSTD_compressBound(plain.len));
        out_bytes(out, MARK, sizeof MARK);
        size_t len =
            ZSTD_compress(out_reserve(out, room), room, plain.data, plain.len, COMPRESSION_LEVEL);
        out->len = ZSTD_isError(len) ? 0 : sizeof MARK + len;
    }
    for (size_t i = 0; with_first && out->len > 0 && i < t->n; i++) {
        out_varint(out, t->v[i].first);
    }
    out->len = out->len <= max ? out->len : 0;
    out_free(&plain);
    return out->len > 0;
}

bool capture_entries_decode(struct backup_table *t, const uint8_t *data, size_t len)
{
    if (len < sizeof MARK || memcmp(data, MARK, sizeof MARK) != 0) {
        return backup_table_decode(t, data, len);
    }
    /* The values for an error and for an unknown size are above the limit. */
    unsigned long long size = ZSTD_getFrameContentSize(data + sizeof MARK, len - sizeof MARK);
    size_t frame = ZSTD_findFrameCompressedSize(data + sizeof MARK, len - sizeof MARK), at = t->n;
    if (size > PLAIN_BYTES_MAX || ZSTD_isError(frame)) {
        return false;
    }
    uint8_t *plain = xmalloc(size + 1);
    struct cursor c = {.p = data + sizeof MARK + frame, .left = len - sizeof MARK - frame};
    c.bad = ZSTD_decompress(plain, size, data + sizeof MARK, frame) != size ||
            !backup_table_decode(t, plain, size);
    free(plain);
    for (bool with_first = c.left > 0; with_first && !c.bad && at < t->n; at++) {
        uint64_t first = cursor_varint(&c);
        c.bad |= first > t->v[at].end;
        t->v[at].first = c.bad ? 0 : first;
    }
    return !c.bad && c.left == 0;
}
