/* filter_json.c: see filter_json.h. If jansson refuses a text, the tokens that it cannot represent
 * are replaced by their closest equivalents, and the text is parsed again. Jansson still validates
 * everything else. */
#include "proto/filter/filter_json.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"

/* Copies the string whose opening quote is at p. Returns the position after it. */
static const char *copy_string(const char *p, const char *end, struct strbuf *out)
{
    bool escaped;
    const char *after = json_string_end(p + 1, end, &escaped);
    after = after != NULL ? after : end;
    const char *next = json_skip_space(after, end);
    bool is_name = next < end && *next == ':';
    for (const char *escape; (escape = memchr(p, '\\', (size_t)(after - p))) != NULL; p = next) {
        uint32_t code;
        if ((next = json_read_escape(escape, after, &code)) == NULL) {
            break;
        }
        bool replace = json_is_surrogate(code) || (code == 0 && is_name);
        strbuf_add(out, p, (size_t)((replace ? escape : next) - p));
        strbuf_puts(out, replace ? "\\ufffd" : "");
    }
    strbuf_add(out, p, (size_t)(after - p));
    return after;
}

/* Copies the number at p. An integer beyond 64 bits becomes a real, and a real beyond the range of
 * a double becomes the largest one. Returns the position after it. */
static const char *copy_number(const char *p, const char *end, struct strbuf *out)
{
    size_t start = out->len;
    for (; p < end && *p != '\0' && strchr("0123456789+-.eE", *p) != NULL; p++) {
        strbuf_putc(out, *p);
    }
    const char *number = out->data + start;
    char *rest;
    // NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker): a number has at least one byte
    double real = strtod(number, &rest);
    if (*rest == '\0' && isinf(real)) {
        strbuf_truncate(out, start);
        strbuf_printf(out, "%s1.7976931348623157e308", real < 0 ? "-" : "");
        return p;
    }
    errno = 0;
    if (strtoll(number, &rest, 10) != 0 && *rest == '\0' && errno == ERANGE) {
        strbuf_puts(out, ".0");
    }
    return p;
}

json_t *filter_json_parse(const char *text, size_t len, size_t flags, json_error_t *error)
{
    if (len > 0) {
        const char *start = json_skip_byte_order_mark(text, text + len);
        len -= (size_t)(start - text);
        text = start;
    }
    json_t *value = json_loadb(text, len, flags, error);
    if (value != NULL || len == 0) {
        return value;
    }
    struct strbuf copy = {0};
    for (const char *p = text, *end = text + len; p < end;) {
        if (*p == '"') {
            p = copy_string(p, end, &copy);
        } else if (*p == '-' || isdigit((unsigned char)*p)) {
            p = copy_number(p, end, &copy);
        } else {
            strbuf_putc(&copy, *p++);
        }
    }
    value = json_loadb(copy.data, copy.len, flags, error);
    strbuf_free(&copy);
    return value;
}
