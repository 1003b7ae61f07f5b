#include "client/agent/charset.h"

#include <ctype.h>
#include <errno.h>
#include <iconv.h>
#include <stdlib.h>

#include "client/agent/text.h"
#include "proto/base.h"
#include "proto/utf8.h"

#define REPLACEMENT "\xef\xbf\xbd" /* U+FFFD */

struct charset {
    enum encoding_kind kind;
    iconv_t converter; /* open only for ENCODING_BYTES */
    bool is_utf8;
};

static const char invalid_warning[] =
    "bytes that are invalid in the file's encoding were replaced by U+FFFD; check charset";

size_t charset_unit_size(enum encoding_kind kind)
{
    return kind >= ENCODING_UTF32_LE ? 4 : kind >= ENCODING_UTF16_LE ? 2 : 1;
}

bool charset_unit_is(enum encoding_kind kind, const char *p, char wanted)
{
    static const char zeros[4];
    size_t n = charset_unit_size(kind);
    bool big = kind == ENCODING_UTF16_BE || kind == ENCODING_UTF32_BE;
    return p[big ? n - 1 : 0] == wanted && memcmp(big ? p : p + 1, zeros, n - 1) == 0;
}

size_t charset_find(enum encoding_kind kind, const char *p, size_t n, char wanted)
{
    size_t unit = charset_unit_size(kind);
    if (unit == 1) {
        const char *found = n > 0 ? memchr(p, wanted, n) : NULL;
        return found != NULL ? (size_t)(found - p) : n;
    }
    for (size_t i = 0; i + unit <= n; i += unit) {
        if (charset_unit_is(kind, p + i, wanted)) {
            return i;
        }
    }
    return n;
}

/* ---- decoding: each function returns a warning or NULL ---- */

static const char *decode_with_iconv(iconv_t converter, const char *p, size_t n, struct strbuf *out)
{
    const char *warning = NULL;
    char *in = (char *)p;
    iconv(converter, NULL, NULL, NULL, NULL);
    for (bool flushed = false; !flushed;) {
        size_t capacity = min_u64(n * 4 + 64, 65536), left = capacity;
        char *to = strbuf_reserve(out, capacity);
        flushed = n == 0; /* some converters hold back a character that might take an accent */
        size_t result = iconv(converter, flushed ? NULL : &in, &n, &to, &left);
        bool invalid = result == (size_t)-1 && errno != E2BIG;
        strbuf_commit(out, capacity - left);
        if (invalid) {
            strbuf_puts(out, REPLACEMENT);
            warning = invalid_warning;
            in += n > 0; /* a converter may have consumed the invalid bytes */
            n -= n > 0;
        }
    }
    return warning;
}

/* Returns true if text that was converted from a legacy character set to `characters` characters is
 * very likely UTF-8. A few bytes of a multi-byte character set can be valid UTF-8 by chance. */
static bool looks_like_utf8(const char *p, size_t n, size_t characters)
{
    size_t high = 0;
    for (size_t i = 0; i < n; i++) {
        high += (unsigned char)p[i] >= 0x80;
    }
    return high >= (characters == n ? 2 : 9) && utf8_valid(p, n);
}

static bool looks_like_utf16(const char *p, size_t n)
{
    size_t zeros = 0;
    for (size_t i = charset_find(ENCODING_BYTES, p, n, '\0'); i + 1 < n; i++) {
        zeros += p[i] == '\0' && p[i + 1] != '\0';
    }
    return zeros >= 3 && zeros > n / 3;
}

static const char *decode_bytes(struct charset *cs, const char *p, size_t n, struct strbuf *out)
{
    size_t from = out->len;
    const char *warning = NULL;
    if ((cs == NULL || cs->is_utf8) && utf8_valid(p, n)) {
        strbuf_add(out, p, n);
    } else if (cs == NULL) {
        text_add_utf8(out, p, n);
        warning = "the record is not UTF-8 and was read as Windows-1252; set charset, or set "
                  "encoding to BYTES";
    } else {
        warning = decode_with_iconv(cs->converter, p, n, out);
        if (!utf8_valid(out->data + from, out->len - from)) { /* glibc passes U+110000 and above */
            strbuf_truncate(out, from);
            text_add_utf8(out, p, n);
            return "the record is not valid in the configured charset and was read as Windows-1252";
        }
        if (looks_like_utf8(p, n, utf8_length(out->data + from, out->len - from))) {
            warning = "the record looks like UTF-8, but was converted from the configured charset";
        }
    }
    return looks_like_utf16(p, n) ? "the record looks like UTF-16, but the file's start does not"
                                  : warning;
}

static bool looks_like_ascii(const char *p, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (!isprint((unsigned char)p[i]) && !isspace((unsigned char)p[i])) {
            return false;
        }
    }
    return n >= 8 && memchr(p, '\n', n) != NULL;
}

static const char *decode_wide(enum encoding_kind kind, const char *p, size_t n, struct strbuf *out)
{
    const char *warning =
        looks_like_ascii(p, n) ? "the record looks like ASCII, but was read as UTF-16 or 32" : NULL;
    for (size_t at = 0; at < n;) {
        struct encoding_decoder d = {.kind = kind};
        size_t made, unit = charset_unit_size(kind);
        char *to = strbuf_reserve(out, ENCODING_OUTPUT_MAX(n - at));
        bool valid = encoding_decode(&d, p + at, n - at, to, &made) && encoding_is_complete(&d);
        for (size_t i = 0; i < made && !valid; i++) { /* find the invalid code unit */
            unsigned char c = (unsigned char)to[i];
            at += (c & 0xc0) == 0x80 ? 0 : c >= 0xf0 ? 4 : unit;
        }
        strbuf_commit(out, made);
        if (valid) {
            break;
        }
        strbuf_puts(out, REPLACEMENT);
        warning = invalid_warning;
        at += unit;
    }
    return warning;
}

const char *charset_decode(struct charset *cs, enum encoding_kind kind, const char *p, size_t n,
                           struct strbuf *out)
{
    if (charset_unit_size(kind) > 1) {
        return decode_wide(kind, p, n, out);
    }
    bool applies = cs != NULL && kind == ENCODING_BYTES && cs->kind == ENCODING_BYTES;
    return decode_bytes(applies ? cs : NULL, p, n, out);
}

/* ---- incomplete characters ---- */

static size_t measure_incomplete_utf8(const char *p, size_t n)
{
    for (size_t tail = 1; tail <= min_u64(n, 3); tail++) {
        unsigned char c = (unsigned char)p[n - tail];
        if ((c & 0xc0) != 0x80) {
            size_t needed = c < 0xc2 || c > 0xf4 ? 1 : c >= 0xf0 ? 4 : c >= 0xe0 ? 3 : 2;
            return tail < needed && utf8_valid(p, n - tail) ? tail : 0;
        }
    }
    return 0;
}

static size_t measure_incomplete_with_iconv(iconv_t converter, const char *p, size_t n)
{
    char *in = (char *)p, discarded[4096];
    iconv(converter, NULL, NULL, NULL, NULL);
    for (;;) {
        char *to = discarded;
        size_t left = sizeof discarded;
        if (iconv(converter, &in, &n, &to, &left) != (size_t)-1 || errno != E2BIG) {
            return n > 0 && errno == EINVAL ? n : 0;
        }
    }
}

size_t charset_measure_incomplete(struct charset *cs, enum encoding_kind kind, const char *p,
                                  size_t n)
{
    size_t unit = charset_unit_size(kind), odd = n % unit;
    if (unit == 2 && n >= 2) { /* the last whole unit may be the first of a surrogate pair */
        unsigned char high = (unsigned char)p[n - odd - (kind == ENCODING_UTF16_BE ? 2 : 1)];
        return (high & 0xfc) == 0xd8 ? odd + 2 : odd;
    }
    if (unit > 1) {
        return odd;
    }
    return cs != NULL && kind == ENCODING_BYTES && cs->kind == ENCODING_BYTES
               ? measure_incomplete_with_iconv(cs->converter, p, n)
               : measure_incomplete_utf8(p, n);
}

/* ---- opening ---- */

static bool is_ascii_compatible(iconv_t converter)
{
    static const char probe[] = "\r\n 09azAZ+-";
    struct strbuf out = {0};
    bool same = decode_with_iconv(converter, probe, sizeof probe - 1, &out) == NULL &&
                strcmp(out.data, probe) == 0;
    strbuf_free(&out);
    return same;
}

struct charset *charset_open(const char *name, char err[ERR_MAX])
{
    static const struct {
        const char *name;
        enum encoding_kind kind;
    } wide[] = {{"UTF16", ENCODING_UTF16_LE},   {"UTF16LE", ENCODING_UTF16_LE},
                {"UTF16BE", ENCODING_UTF16_BE}, {"UTF32", ENCODING_UTF32_LE},
                {"UTF32LE", ENCODING_UTF32_LE}, {"UTF32BE", ENCODING_UTF32_BE}};
    char plain[16];
    struct strbuf letters = strbuf_fixed(plain, sizeof plain);
    strbuf_puts(&letters, "");
    for (const char *p = name; *p != '\0'; p++) {
        if (isalnum((unsigned char)*p)) {
            strbuf_putc(&letters, (char)toupper((unsigned char)*p));
        }
    }
    struct charset *cs = xcalloc(1, sizeof *cs);
    for (size_t i = 0; i < ARRAY_LEN(wide); i++) {
        if (strcmp(plain, wide[i].name) == 0) {
            cs->kind = wide[i].kind;
            return cs;
        }
    }
    cs->is_utf8 = strcmp(plain, "UTF8") == 0;
    cs->converter = iconv_open("UTF-8", cs->is_utf8 ? "UTF-8" : name);
    if ((intptr_t)cs->converter == -1) {
        free(cs);
        err_set(err, "unknown character set; `iconv --list` prints the names, such as CP932");
        return NULL;
    }
    if (!is_ascii_compatible(cs->converter)) {
        charset_close(cs);
        err_set(err, "expected UTF-16, UTF-32 or a character set that is compatible with ASCII");
        return NULL;
    }
    return cs;
}

void charset_close(struct charset *cs)
{
    if (cs != NULL && cs->kind == ENCODING_BYTES) {
        iconv_close(cs->converter);
    }
    free(cs);
}

enum encoding_kind charset_encoding(const struct charset *cs)
{
    return cs != NULL ? cs->kind : ENCODING_BYTES;
}
