/* utf8.h: UTF-8, strictly: no overlong forms, no surrogates, nothing beyond U+10FFFF. */
#ifndef SLUICE_UTF8_H
#define SLUICE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

bool utf8_valid(const char *p, size_t n);
/* Code points of valid text. */
size_t utf8_length(const char *p, size_t n);
/* Writes one code point (below 0x110000, no surrogate); returns the bytes, 1..4. */
size_t utf8_put(char out[4], uint32_t code);
/* A stranger's text must not steer a terminal: '?' takes the place of each control character that is not in `kept`,
 * in place. Returns the new length; a zero byte follows if it is less than n. */
size_t utf8_tame(char *text, size_t n, const char *kept);

/* Returns the length of the longest start of at most `max` bytes that does not cut a character. */
size_t utf8_cut(const void *p, size_t n, size_t max);
/* Replaces each byte that is not part of a character with '?'. */
void utf8_replace_invalid(char *text, size_t n);
/* Replaces all non-ASCII bytes with '?', unless the text is UTF-8. */
void utf8_or_ascii(char *text, size_t n);

#endif
