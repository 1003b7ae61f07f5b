#include "client/agent/text.h"

#include "proto/utf8.h"
#include "proto/util/strbuf.h"

/* Returns the length of the UTF-8 character at p, or 0 if it is invalid. */
static size_t character(const char *p, size_t n)
{
    unsigned char c = (unsigned char)p[0];
    size_t len = c < 0x80 ? 1 : c < 0xe0 ? 2 : c < 0xf0 ? 3 : 4;
    return len <= n && utf8_valid(p, len) ? len : 0;
}

void text_add_utf8(struct strbuf *t, const char *p, size_t n)
{
    /* Code points of the bytes 0x80 to 0x9f. The five that Windows-1252 leaves undefined map to
     * control characters, as in Latin-1. */
    static const uint16_t windows[32] = {
        0x20ac, 0x81,   0x201a, 0x192,  0x201e, 0x2026, 0x2020, 0x2021, 0x2c6,  0x2030, 0x160,
        0x2039, 0x152,  0x8d,   0x17d,  0x8f,   0x90,   0x2018, 0x2019, 0x201c, 0x201d, 0x2022,
        0x2013, 0x2014, 0x2dc,  0x2122, 0x161,  0x203a, 0x153,  0x9d,   0x17e,  0x178};
    if (utf8_valid(p, n)) {
        strbuf_add(t, p, n);
        return;
    }
    for (size_t i = 0; i < n;) {
        size_t len = character(p + i, n - i);
        if (len > 0) {
            strbuf_add(t, p + i, len);
            i += len;
            continue;
        }
        unsigned char c = (unsigned char)p[i++];
        strbuf_commit(t, utf8_put(strbuf_reserve(t, 4), c < 0xa0 ? windows[c - 0x80] : c));
    }
}
