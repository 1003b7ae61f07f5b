/* Detection of byte order marks, and conversion of UTF-16 and UTF-32 to UTF-8. */
#include "client/common/encoding.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

static const struct {
    enum encoding_kind kind;
    uint8_t n, mark[4];
} marks[] = {
    /* must precede the UTF-16 LE mark, which is its prefix */
    {ENCODING_UTF32_LE, 4, {0xff, 0xfe, 0, 0}}, {ENCODING_UTF32_BE, 4, {0, 0, 0xfe, 0xff}},
    {ENCODING_UTF8, 3, {0xef, 0xbb, 0xbf}},     {ENCODING_UTF16_LE, 2, {0xff, 0xfe}},
    {ENCODING_UTF16_BE, 2, {0xfe, 0xff}},
};

enum encoding_kind encoding_detect(const void *text, size_t n, size_t *mark)
{
    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        if (n >= marks[i].n && memcmp(text, marks[i].mark, marks[i].n) == 0) {
            *mark = marks[i].n;
            return marks[i].kind;
        }
    }
    *mark = 0;
    return ENCODING_BYTES;
}

bool encoding_undecided(const void *text, size_t n)
{
    for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
        if (n < marks[i].n && (n == 0 || memcmp(text, marks[i].mark, n) == 0)) {
            return true;
        }
    }
    return false;
}

const char *encoding_name(enum encoding_kind kind)
{
    static const char *const names[] = {"bytes", "UTF-8", "UTF-16", "UTF-16", "UTF-32", "UTF-32"};
    return names[kind];
}

static char *write_character(char *out, uint32_t c)
{
    if (c < 0x80) {
        *out++ = (char)c;
        return out;
    }
    unsigned more = c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
    *out++ = (char)(first[more] | c >> (6 * more));
    while (more-- > 0) {
        *out++ = (char)(0x80 | (c >> (6 * more) & 0x3f));
    }
    return out;
}

static uint32_t unit16(const uint8_t *p, bool big)
{
    return big ? (uint32_t)p[0] << 8 | p[1] : (uint32_t)p[1] << 8 | p[0];
}

/* Decodes the character at p into *c. Returns its length in bytes, 0 if more bytes are needed, or
 * -1 if it is invalid. */
static int read_character(enum encoding_kind kind, const uint8_t *p, size_t n, uint32_t *c)
{
    bool big = kind == ENCODING_UTF16_BE || kind == ENCODING_UTF32_BE;
    if (kind == ENCODING_UTF32_LE || kind == ENCODING_UTF32_BE) {
        if (n < 4) {
            return 0;
        }
        *c = big ? unit16(p, big) << 16 | unit16(p + 2, big)
                 : unit16(p + 2, big) << 16 | unit16(p, big);
        return *c > 0x10ffff || (*c >= 0xd800 && *c < 0xe000) ? -1 : 4;
    }
    if (n < 2) {
        return 0;
    }
    *c = unit16(p, big);
    if (*c < 0xd800 || *c >= 0xe000) {
        return 2;
    }
    if (*c >= 0xdc00) {
        return -1; /* low surrogate without a high surrogate */
    }
    if (n < 4) {
        return 0;
    }
    uint32_t low = unit16(p + 2, big);
    *c = 0x10000 + ((*c - 0xd800) << 10) + (low - 0xdc00);
    return low >= 0xdc00 && low < 0xe000 ? 4 : -1;
}

bool encoding_decode(struct encoding_decoder *d, const void *text, size_t n, char *out,
                     size_t *out_n)
{
    const uint8_t *p = text, *end = p + n;
    char *at = out;
    uint32_t c;
    int used = 0;
    while (d->n_rest > 0 && p < end && used == 0) {
        /* complete a character that began in the previous block */
        d->rest[d->n_rest++] = *p++;
        used = read_character(d->kind, d->rest, d->n_rest, &c);
        if (used > 0) {
            at = write_character(at, c);
            d->n_rest = 0;
        }
    }
    while (used >= 0 && p < end && (used = read_character(d->kind, p, (size_t)(end - p), &c)) > 0) {
        at = write_character(at, c);
        p += used;
    }
    *out_n = (size_t)(at - out);
    if (used >= 0 && p < end) {
        d->n_rest = (unsigned)(end - p);
        memcpy(d->rest, p, d->n_rest);
    }
    return used >= 0;
}

bool encoding_is_complete(const struct encoding_decoder *d)
{
    return d->n_rest == 0;
}

char *encoding_to_utf8(const char *text, size_t n, size_t *out_n)
{
    size_t mark;
    struct encoding_decoder d = {.kind = encoding_detect(text, n, &mark)};
    char *out = xmalloc(ENCODING_OUTPUT_MAX(n) + 1);
    bool good = true;
    if (d.kind > ENCODING_UTF8) {
        good = encoding_decode(&d, text + mark, n - mark, out, out_n) && encoding_is_complete(&d);
    } else {
        *out_n = n - mark;
        memcpy(out, text + mark, n - mark);
    }
    if (!good) {
        free(out);
        return NULL;
    }
    out[*out_n] = '\0';
    return out;
}
