/* See capture_entries.h. */
#include "server/tiering/store/capture_entries.h"

#include <zstd.h>

#include "proto/base.h"

enum { COMPRESSION_LEVEL = 1, PLAIN_BYTES_MAX = 32 << 20 };

static const uint8_t MARK[16];

bool capture_entries_encode(const struct backup_table *t, unsigned level, size_t max,
                            struct out_buffer *out)
{
    backup_table_encode(t, out);
    if (out->len <= max) {
        return true;
    }
    struct out_buffer plain = *out;
    *out = (struct out_buffer){0};
    if (level >= FEATURE_LEVEL_COMPRESSED_CAPTURE && max > sizeof MARK) {
        uint8_t *to = out_room(out, max);
        memcpy(to, MARK, sizeof MARK);
        size_t len = ZSTD_compress(to + sizeof MARK, max - sizeof MARK, plain.data, plain.len,
                                   COMPRESSION_LEVEL);
        out->len = ZSTD_isError(len) ? 0 : sizeof MARK + len;
    }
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
    if (size > PLAIN_BYTES_MAX) {
        return false;
    }
    uint8_t *plain = xmalloc(size + 1);
    bool ok = ZSTD_decompress(plain, size, data + sizeof MARK, len - sizeof MARK) == size &&
              backup_table_decode(t, plain, size);
    free(plain);
    return ok;
}
