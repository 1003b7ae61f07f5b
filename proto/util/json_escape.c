#include "proto/util/json_escape.h"

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/util/strbuf.h"

static bool needs_escape(uint8_t c, const struct json_style *style)
{
    if (c < 0x7f) {
        return c < 0x20 || c == '"' || c == '\\';
    }
    return c == 0x7f ? style->escape_delete : style->non_ascii != NULL;
}

static void write_escape(struct byte_writer out, uint8_t c, const struct json_style *style)
{
    static const char letters[0x80] = {['"'] = '"',  ['\\'] = '\\', ['\b'] = 'b', ['\f'] = 'f',
                                       ['\n'] = 'n', ['\r'] = 'r',  ['\t'] = 't'};
    if (c > 0x7f) {
        out.write(out.target, style->non_ascii, strlen(style->non_ascii));
    } else if (letters[c] != 0 && strchr(style->short_escapes, c) != NULL) {
        out.write(out.target, (char[]){'\\', letters[c]}, 2);
    } else {
        char escape[] = "\\u0000";
        hex_write(escape + 4, &c, 1);
        out.write(out.target, escape, sizeof escape - 1);
    }
}

void json_escape(struct byte_writer out, const char *p, size_t n, const struct json_style *style)
{
    size_t written = 0;
    for (size_t i = 0; i < n; i++) {
        if (needs_escape((uint8_t)p[i], style)) {
            out.write(out.target, p + written, i - written);
            write_escape(out, (uint8_t)p[i], style);
            written = i + 1;
        }
    }
    if (written < n) {
        out.write(out.target, p + written, n - written);
    }
}

void json_quote(struct byte_writer out, const char *p, size_t n, const struct json_style *style)
{
    out.write(out.target, "\"", 1);
    json_escape(out, p, n, style);
    out.write(out.target, "\"", 1);
}

void json_add_string(struct strbuf *b, const char *p, size_t n)
{
    static const struct json_style shortest = {.short_escapes = JSON_SHORT_ALL};
    json_quote(byte_writer_strbuf(b), p, n, &shortest);
}

/* Encodes in pieces, because `out` may be a buffer that only counts. */
void json_add_base64(struct strbuf *out, const void *bytes, size_t n)
{
    enum { GROUPS = 256, PIECE_BYTES = 3 * GROUPS };
    char piece[4 * GROUPS];
    strbuf_putc(out, '"');
    for (size_t at = 0; at < n; at += PIECE_BYTES) {
        size_t len = min_u64(n - at, PIECE_BYTES);
        base64_encode(piece, (const uint8_t *)bytes + at, len);
        strbuf_add(out, piece, base64_encoded_size(len));
    }
    strbuf_putc(out, '"');
}
