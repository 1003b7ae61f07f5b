/* See secret_mask.h. */
#include "proto/util/secret_mask.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/utf8.h"
#include "proto/util/str.h"

enum { PREFIX_MIN = 12, ESCAPE_MAX = 12 };

/* One character of a message, which occupies `used` bytes there. */
struct unescaped_character {
    char bytes[4];
    size_t len, used;
};

static struct unescaped_character encode_character(unsigned long code, size_t used)
{
    struct unescaped_character c = {.used = used};
    bool valid = code < 0x110000 && (code < 0xd800 || code > 0xdfff);
    c.len = utf8_put(c.bytes, valid ? (uint32_t)code : '?');
    return c;
}

/* Returns the value of the n hexadecimal digits that start a string, or -1. */
static long parse_hex_digits(const char *s, size_t n)
{
    char digits[5] = "";
    return strspn(s, "0123456789abcdefABCDEF") >= n ? strtol(memcpy(digits, s, n), NULL, 16) : -1;
}

static struct unescaped_character unescape_json(const char *s)
{
    static const char letters[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    long code = s[1] == 'u' ? parse_hex_digits(s + 2, 4) : -1;
    long low = code >> 10 == 0x36 && str_has_prefix(s + 6, "\\u") ? parse_hex_digits(s + 8, 4) : -1;
    if (low >> 10 == 0x37) {
        return encode_character(0x10000 + (unsigned long)((code & 0x3ff) << 10 | (low & 0x3ff)),
                                12);
    }
    if (code >= 0) {
        return encode_character((unsigned long)code, 6);
    }
    const char *letter = memchr(letters, s[1], sizeof letters - 1);
    return letter != NULL ? encode_character((uint8_t)meanings[letter - letters], 2)
                          : encode_character('\\', 1);
}

static struct unescaped_character unescape_xml(const char *s)
{
    static const char *const entities[] = {"&amp;", "&lt;", "&gt;", "&quot;", "&apos;"};
    for (size_t i = 0; i < ARRAY_LEN(entities); i++) {
        if (str_has_prefix(s, entities[i])) {
            return encode_character((uint8_t) "&<>\"'"[i], strlen(entities[i]));
        }
    }
    char *end = NULL;
    bool hex = s[2] == 'x';
    unsigned long code = s[1] == '#' ? strtoul(s + 2 + hex, &end, hex ? 16 : 10) : 0;
    return code != 0 && *end == ';' ? encode_character(code, (size_t)(end + 1 - s))
                                    : encode_character('&', 1);
}

/* Reads the character at p. `escape` starts an escape sequence, or is 0. */
static struct unescaped_character read_character(const char *p, size_t left, char escape)
{
    struct unescaped_character c = {.bytes = {*p}, .len = 1, .used = 1};
    if (escape == '\0' || *p != escape) {
        return c;
    }
    char s[ESCAPE_MAX + 1] = "";
    memcpy(s, p, min_u64(left, ESCAPE_MAX));
    if (escape != '%') {
        return escape == '&' ? unescape_xml(s) : unescape_json(s);
    }
    long byte = parse_hex_digits(s + 1, 2);
    return byte >= 0 ? (struct unescaped_character){{(char)byte}, 1, 3} : c;
}

/* Returns the number of bytes at p that spell `form` or a long prefix of it, or 0. */
static size_t match_form(const char *p, size_t left, const char *form, char escape)
{
    size_t used = 0, matched = 0;
    while (used < left && form[matched] != '\0') {
        struct unescaped_character c = read_character(p + used, left - used, escape);
        bool space = escape == '%' && p[used] == '+' && form[matched] == ' ';
        if (!space && (c.bytes[0] == '\0' || strncmp(form + matched, c.bytes, c.len) != 0)) {
            break;
        }
        used += c.used;
        matched += c.len;
    }
    bool ends = form[matched] == '\0' || used == left;
    return matched >= (ends ? SECRET_MASK_MIN : PREFIX_MIN) ? used : 0;
}

static bool is_base64_digit(char c)
{
    return isalnum((uint8_t)c) || c == '+' || c == '/';
}

/* With `encoded`, the adjacent base64 digits are masked too, since they hold bits of the secret. */
static size_t mask_form(char *text, size_t len, const char *form, bool encoded)
{
    static const char escapes[] = {'\0', '%', '\\', '&'};
    size_t out = 0;
    for (size_t at = 0; at < len;) {
        size_t used = 0;
        for (size_t i = 0; i < sizeof escapes; i++) {
            if (text[at] == form[0] || text[at] == escapes[i]) {
                used = max_u64(used, match_form(text + at, len - at, form, escapes[i]));
            }
        }
        if (used == 0) {
            text[out++] = text[at++];
            continue;
        }
        at += used;
        while (encoded && out > 0 && is_base64_digit(text[out - 1])) {
            out--;
        }
        while (encoded && at < len && (is_base64_digit(text[at]) || text[at] == '=')) {
            at++;
        }
        memset(text + out, '*', 3);
        out += 3;
    }
    if (out < len) {
        explicit_bzero(text + out, len - out);
    }
    return out;
}

size_t secret_mask(char *text, size_t len, const char *secret)
{
    size_t n = secret != NULL ? strlen(secret) : 0;
    if (n < SECRET_MASK_MIN) {
        return len;
    }
    len = mask_form(text, len, secret, false);
    /* Within longer data, the secret's encoding depends on its offset in a group of three bytes. */
    char *padded = xcalloc(n + 3, 1);
    for (size_t offset = 0; offset < 3; offset++) {
        char *digits = xcalloc(base64_encoded_size(n + offset) + 1, 1);
        memcpy(padded + offset, secret, n + 1);
        base64_encode(digits, padded, n + offset);
        digits[(n + offset) * 4 / 3] = '\0';
        len = mask_form(text, len, digits + (offset * 4 + 2) / 3, true);
        str_free_secret(digits);
    }
    explicit_bzero(padded, n + 3);
    free(padded);
    return len;
}
