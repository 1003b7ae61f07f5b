/* utf8.c: UTF-8, strictly. */
#include "proto/utf8.h"

#include <string.h>

#include "proto/base.h"

bool utf8_valid(const char *text, size_t n)
{
    const uint8_t *p = (const uint8_t *)text;
    size_t i = 0;
    while (i < n) {
        if (n - i >= 8 && (get_u64(p + i) & 0x8080808080808080ULL) == 0) {
            i += 8;
            continue;
        }
        uint8_t c = p[i];
        if (c < 0x80) {
            i++;
            continue;
        }
        /* The second byte tells overlong forms, surrogates and what is too high from the rest. */
        unsigned more = c >= 0xf0 ? 3 : c >= 0xe0 ? 2 : 1;
        if (c < 0xc2 || c > 0xf4 || n - i <= more) {
            return false;
        }
        uint8_t low = c == 0xe0 ? 0xa0 : c == 0xf0 ? 0x90 : 0x80;
        uint8_t high = c == 0xed ? 0x9f : c == 0xf4 ? 0x8f : 0xbf;
        if (p[i + 1] < low || p[i + 1] > high) {
            return false;
        }
        for (unsigned k = 2; k <= more; k++) {
            if ((p[i + k] & 0xc0) != 0x80) {
                return false;
            }
        }
        i += more + 1;
    }
    return true;
}

size_t utf8_length(const char *p, size_t n)
{
    size_t length = 0;
    for (size_t i = 0; i < n; i++) {
        length += ((uint8_t)p[i] & 0xc0) != 0x80;
    }
    return length;
}

size_t utf8_put(char out[4], uint32_t code)
{
    if (code < 0x80) {
        out[0] = (char)code;
        return 1;
    }
    if (code < 0x800) {
        out[0] = (char)(0xc0 | code >> 6);
        out[1] = (char)(0x80 | (code & 63));
        return 2;
    }
    if (code < 0x10000) {
        out[0] = (char)(0xe0 | code >> 12);
        out[1] = (char)(0x80 | (code >> 6 & 63));
        out[2] = (char)(0x80 | (code & 63));
        return 3;
    }
    out[0] = (char)(0xf0 | code >> 18);
    out[1] = (char)(0x80 | (code >> 12 & 63));
    out[2] = (char)(0x80 | (code >> 6 & 63));
    out[3] = (char)(0x80 | (code & 63));
    return 4;
}

size_t utf8_tame(char *text, size_t n, const char *kept)
{
    size_t out = 0;
    for (size_t i = 0; i < n; i++) {
        char c = text[i];
        bool low = (uint8_t)c < 0x20 || c == 0x7f;
        bool high = (uint8_t)c == 0xc2 && i + 1 < n && (uint8_t)text[i + 1] < 0xa0; /* C1 */
        i += high;
        text[out++] = high || (low && (c == '\0' || strchr(kept, c) == NULL)) ? '?' : c;
    }
    if (out < n) {
        text[out] = '\0';
    }
    return out;
}

size_t utf8_cut(const void *p, size_t n, size_t max)
{
    size_t cut = min_u64(n, max);
    while (cut > 0 && cut < n && (((const uint8_t *)p)[cut] & 0xc0) == 0x80) {
        cut--;
    }
    return cut;
}

void utf8_replace_invalid(char *text, size_t n)
{
    if (utf8_valid(text, n)) {
        return;
    }
    for (size_t left = n, size; left > 0; left -= size, text += size) {
        for (size = 1; size <= min_u64(left, 4) && !utf8_valid(text, size); size++) {
        }
        if (size > min_u64(left, 4)) {
            *text = '?';
            size = 1;
        }
    }
}

void utf8_or_ascii(char *text, size_t n)
{
    if (utf8_valid(text, n)) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        if ((uint8_t)text[i] > INT8_MAX) {
            text[i] = '?';
        }
    }
}
