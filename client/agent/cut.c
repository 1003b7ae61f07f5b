#include "client/agent/cut.h"

#include <string.h>

#include "client/agent/text.h"

/* Bytes of a character, and which of them holds an ASCII one. */
static size_t unit(enum encoding_kind k)
{
    return k >= ENCODING_UTF32_LE ? 4 : k >= ENCODING_UTF16_LE ? 2 : 1;
}

static bool is_ascii(enum encoding_kind k, const char *p, char wanted)
{
    static const char zeros[4];
    size_t n = unit(k);
    bool big = k == ENCODING_UTF16_BE || k == ENCODING_UTF32_BE;
    return p[big ? n - 1 : 0] == wanted && memcmp(big ? p : p + 1, zeros, n - 1) == 0;
}

size_t cut_line(const struct cutter *c, const char *p, size_t n)
{
    size_t u = unit(c->encoding);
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

bool cut_is_whole(const struct cutter *c, const char *p, size_t n)
{
    size_t u = unit(c->encoding);
    return n >= u && n % u == 0 && is_ascii(c->encoding, p + n - u, '\n');
}

static bool begins_record(const struct cutter *c, const char *p, size_t n)
{
    struct strbuf line = {0};
    cut_text(c, p, n, &line);
    bool begins = pattern_match(c->start, line.data, line.len) == 1;
    strbuf_free(&line);
    return begins;
}

struct cut cut_record(const struct cutter *c, const char *p, size_t n, bool ended)
{
    size_t raw = cut_line(c, p, n), u = unit(c->encoding);
    bool whole = cut_is_whole(c, p, raw);
    if (!whole && !ended) {
        return (struct cut){0};
    }
    if (c->start != NULL) {
        while (raw < n) {
            size_t line = cut_line(c, p + raw, n - raw);
            if (!cut_is_whole(c, p + raw, line) && !ended) {
                return (struct cut){0};
            }
            if (begins_record(c, p + raw, line)) {
                break;
            }
            raw += line;
        }
        if (raw == n && !ended) {
            return (struct cut){0};
        }
        whole = cut_is_whole(c, p, raw);
    }
    size_t text = raw - (whole ? u : 0);
    if (whole && !c->as_is && text >= u && is_ascii(c->encoding, p + text - u, '\r')) {
        text -= u;
    }
    return (struct cut){.raw = raw, .text = text};
}

/* Line ends of Windows inside a text. */
static void drop_returns(struct strbuf *t, size_t from)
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

void cut_text(const struct cutter *c, const char *p, size_t n, struct strbuf *out)
{
    size_t from = out->len, made = 0;
    if (c->as_is) {
        strbuf_add(out, p, n);
        return;
    }
    if (unit(c->encoding) == 1) {
        text_add_utf8(out, p, n);
    } else {
        struct encoding_decoder d = {.kind = c->encoding};
        /* What is no UTF-16 ends the text there: the line has been damaged. */
        encoding_decode(&d, p, n, strbuf_reserve(out, ENCODING_ROOM(n)), &made);
        strbuf_commit(out, made);
    }
    drop_returns(out, from);
}
