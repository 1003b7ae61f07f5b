#include "client/agent/record_split.h"

#include <string.h>

#include "client/agent/text.h"

/* Returns the size in bytes of a code unit of the encoding. */
static size_t code_unit_size(enum encoding_kind k)
{
    return k >= ENCODING_UTF32_LE ? 4 : k >= ENCODING_UTF16_LE ? 2 : 1;
}

static bool is_ascii(enum encoding_kind k, const char *p, char wanted)
{
    static const char zeros[4];
    size_t n = code_unit_size(k);
    bool big = k == ENCODING_UTF16_BE || k == ENCODING_UTF32_BE;
    return p[big ? n - 1 : 0] == wanted && memcmp(big ? p : p + 1, zeros, n - 1) == 0;
}

size_t split_line(const struct record_splitter *c, const char *p, size_t n)
{
    size_t u = code_unit_size(c->encoding);
    if (u == 1) {
        const char *end = n > 0 ? memchr(p, '\n', n) : NULL;
        return end != NULL ? (size_t)(end + 1 - p) : n;
    }
    for (size_t i = 0; i + u <= n; i += u) {
        if (is_ascii(c->encoding, p + i, '\n')) {
            return i + u;
        }
    }
    return n;
}

bool split_ends_in_newline(const struct record_splitter *c, const char *p, size_t n)
{
    size_t u = code_unit_size(c->encoding);
    return n >= u && n % u == 0 && is_ascii(c->encoding, p + n - u, '\n');
}

static bool begins_record(const struct record_splitter *c, const char *p, size_t n)
{
    struct strbuf line = {0};
    split_decode_record(c, p, n, &line);
    bool begins = pattern_match(c->start, line.data, line.len) == 1;
    strbuf_free(&line);
    return begins;
}

struct record_span split_record(const struct record_splitter *c, const char *p, size_t n,
                                bool ended)
{
    size_t raw = split_line(c, p, n), u = code_unit_size(c->encoding);
    bool whole = split_ends_in_newline(c, p, raw);
    if (!whole && !ended) {
        return (struct record_span){0};
    }
    if (c->start != NULL) {
        while (raw < n) {
            size_t line = split_line(c, p + raw, n - raw);
            if (!split_ends_in_newline(c, p + raw, line) && !ended) {
                return (struct record_span){0};
            }
            if (begins_record(c, p + raw, line)) {
                break;
            }
            raw += line;
        }
        if (raw == n && !ended) {
            return (struct record_span){0};
        }
        whole = split_ends_in_newline(c, p, raw);
    }
    size_t text = raw - (whole ? u : 0);
    if (whole && !c->as_is && text >= u && is_ascii(c->encoding, p + text - u, '\r')) {
        text -= u;
    }
    return (struct record_span){.raw_len = raw, .text = text};
}

/* Replaces each CRLF in t, from offset `from` on, with LF. */
static void convert_crlf(struct strbuf *t, size_t from)
{
    size_t to = from;
    if (t->len == from || memchr(t->data + from, '\r', t->len - from) == NULL) {
        return;
    }
    for (size_t i = from; i < t->len; i++) {
        if (t->data[i] != '\r' || i + 1 == t->len || t->data[i + 1] != '\n') {
            t->data[to++] = t->data[i];
        }
    }
    strbuf_truncate(t, to);
}

void split_decode_record(const struct record_splitter *c, const char *p, size_t n,
                         struct strbuf *out)
{
    size_t from = out->len, made = 0;
    if (c->as_is) {
        strbuf_add(out, p, n);
        return;
    }
    if (code_unit_size(c->encoding) == 1) {
        text_add_utf8(out, p, n);
    } else {
        struct encoding_decoder d = {.kind = c->encoding};
        /* Invalid UTF-16 or UTF-32 means that the line is corrupt; the output ends there. */
        encoding_decode(&d, p, n, strbuf_reserve(out, ENCODING_OUTPUT_MAX(n)), &made);
        strbuf_commit(out, made);
    }
    convert_crlf(out, from);
}
