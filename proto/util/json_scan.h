/* json_scan.h: the JSON tokenizer. It finds the values in a text without copying, changing or
 * converting it. All hand-written code that reads JSON builds on it.
 *
 * Callers usually need few of a document's members, so checking is a separate step. In increasing
 * strictness: json_skip_value(), json_value_end(), json_check_value(). No I/O. */
#ifndef SLUICE_UTIL_JSON_SCAN_H
#define SLUICE_UTIL_JSON_SCAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "proto/util/cursor.h"

enum { JSON_INTEGER_DIGITS_MAX = 18 }; /* an int64_t holds every integer of so many digits */

struct text_span {
    const char *p;
    size_t n;
};

static inline const char *json_skip_space(const char *p, const char *end)
{
    while (p < end && (uint8_t)*p <= ' ' && (*p == ' ' || *p == '\n' || *p == '\r' || *p == '\t')) {
        p++;
    }
    return p;
}

/* Returns the position after a UTF-8 byte order mark at p, or p if there is none. */
static inline const char *json_skip_byte_order_mark(const char *p, const char *end)
{
    return end - p >= 3 && memcmp(p, "\xef\xbb\xbf", 3) == 0 ? p + 3 : p;
}

/* The bytes at which json_find_special() stops. Each value includes those before it. */
enum json_stop { JSON_STOP_QUOTE_OR_ESCAPE, JSON_STOP_CONTROL, JSON_STOP_NON_ASCII };

/* Returns the first byte from p on at which to stop, or `end`. */
static inline const char *json_find_special(const char *p, const char *end, enum json_stop stop)
{
#ifdef __SSE2__
    for (; end - p >= 16; p += 16) {
        __m128i bytes = _mm_loadu_si128((const __m128i *)(const void *)p);
        __m128i special = _mm_or_si128(_mm_cmpeq_epi8(bytes, _mm_set1_epi8('"')),
                                       _mm_cmpeq_epi8(bytes, _mm_set1_epi8('\\')));
        if (stop == JSON_STOP_CONTROL) {
            __m128i capped = _mm_min_epu8(bytes, _mm_set1_epi8(' ' - 1));
            special = _mm_or_si128(special, _mm_cmpeq_epi8(bytes, capped));
        } else if (stop == JSON_STOP_NON_ASCII) { /* those bytes are negative */
            special = _mm_or_si128(special, _mm_cmplt_epi8(bytes, _mm_set1_epi8(' ')));
        }
        int found = _mm_movemask_epi8(special);
        if (found != 0) {
            return p + __builtin_ctz((unsigned)found);
        }
    }
#endif
    /* A subtraction sets the top bit of the first byte that is below the subtrahend. */
    for (const uint64_t ones = 0x0101010101010101ULL; end - p >= 8; p += 8) {
        uint64_t v = get_u64(p), found = ((v ^ ones * '"') - ones) | ((v ^ ones * '\\') - ones);
        found |= stop >= JSON_STOP_CONTROL ? v - ones * ' ' : 0;
        found = (stop == JSON_STOP_NON_ASCII ? found | v : found & ~v) & ones * 0x80;
        if (found != 0) {
            return p + __builtin_ctzll(found) / 8;
        }
    }
    while (p < end && *p != '"' && *p != '\\' && (stop < JSON_STOP_CONTROL || (uint8_t)*p >= ' ') &&
           (stop < JSON_STOP_NON_ASCII || (uint8_t)*p < 0x80)) {
        p++;
    }
    return p;
}

/* Returns the position after the string whose opening quote precedes p, or NULL if it is
 * unterminated. Sets *escaped if it has a backslash. */
static inline const char *json_string_end(const char *p, const char *end, bool *escaped)
{
    *escaped = false;
    for (;;) {
        p = json_find_special(p, end, JSON_STOP_QUOTE_OR_ESCAPE);
        if (p < end && *p == '"') {
            return p + 1;
        }
        if (end - p < 2) {
            return NULL;
        }
        *escaped = true;
        p += 2;
    }
}

/* Returns the position after the number at p, or NULL if there is none. Rejects NaN. */
const char *json_number_end(const char *p, const char *end);
/* Like json_number_end(), but also for true, false and null. p must be before `end`. */
const char *json_scalar_end(const char *p, const char *end);
/* Returns the position after the value at p, which must be before `end`, at any depth of nesting.
 * Checks nothing: for malformed JSON the result is some position after p, at most `end`. */
const char *json_skip_value(const char *p, const char *end);
/* Returns the position after the value at p, or NULL if it is malformed. Of an array or object,
 * only the brackets are checked, to a depth of 64. NaN, Infinity and -Infinity count as numbers,
 * because Python and other languages write them. */
const char *json_value_end(const char *p, const char *end);

struct json_check {
    unsigned depth_max; /* the most arrays and objects that a value may be in */
    bool allows_nan;    /* accepts NaN, Infinity and -Infinity */
    bool for_jansson;   /* refuses numbers beyond the range of a double, and NUL in names */
    bool too_deep;      /* output: the check ended at depth_max */
};
/* Validates all of the value at p, including its UTF-8. Returns the position after it, or NULL. */
const char *json_check_value(struct json_check *check, const char *p, const char *end);
/* Like json_check_value(), for the numbers and the depth that json_value_end() accepts. */
const char *json_valid_value_end(const char *p, const char *end);

/* Reads the escape whose backslash is at p into *code, joining a surrogate pair. A lone surrogate
 * is returned as it is. Returns the position after the escape, or NULL if it is malformed. */
const char *json_read_escape(const char *p, const char *end, uint32_t *code);
static inline bool json_is_surrogate(uint32_t code)
{
    return code >= 0xd800 && code < 0xe000;
}
/* Decodes the string whose opening quote precedes p into `out`, and sets *len. `out` may be p, or
 * NULL to validate only; the result is never longer than the input. Returns the position after the
 * string, or NULL for a control character, an invalid escape, a lone surrogate or invalid UTF-8. */
const char *json_read_string(const char *p, const char *end, char *out, size_t *len);
/* Returns true if the bytes are ASCII and need no escape in a JSON string. */
bool json_is_plain(const char *p, size_t n);
/* Appends the decoded contents of a string, given without its quotes, to `out`. The closing quote
 * must follow them in memory. Returns false for an invalid escape or invalid UTF-8. */
bool json_decode_string(struct text_span contents, struct out_buffer *out);

/* An iterator over the members of an object or the elements of an array. */
struct json_entries {
    const char *p, *end;
    bool is_object, begun;
    struct text_span name; /* of the current member, without quotes, still encoded */
    bool name_escaped;
};

/* Starts at the opening bracket at p. */
static inline struct json_entries json_entries_begin(const char *p, const char *end)
{
    return (struct json_entries){.p = p + 1, .end = end, .is_object = *p == '{'};
}

/* Advances e->p to the first byte of the next value. The caller then sets e->p to the position
 * after that value, or to NULL if it is malformed. Returns false at the end; e->p is then the
 * position after the closing bracket, or NULL on a syntax error. */
__attribute__((always_inline)) static inline bool json_entries_next(struct json_entries *e)
{
    const char *end = e->end;
    const char *p = e->p != NULL ? json_skip_space(e->p, end) : end;
    e->p = NULL;
    if (p < end && *p == (e->is_object ? '}' : ']')) {
        e->p = p + 1;
        return false;
    }
    if (p == end || (e->begun && *p++ != ',')) {
        return false;
    }
    e->begun = true;
    p = json_skip_space(p, end);
    if (e->is_object) {
        const char *after =
            p < end && *p == '"' ? json_string_end(p + 1, end, &e->name_escaped) : NULL;
        if (after == NULL) {
            return false;
        }
        e->name = (struct text_span){p + 1, (size_t)(after - p) - 2};
        p = json_skip_space(after, end);
        p = p < end && *p == ':' ? json_skip_space(p + 1, end) : end;
    }
    if (p >= end) {
        return false;
    }
    e->p = p;
    return true;
}

/* Decodes a member's name into `buffer`, which loses its contents. Returns `name` itself if it is
 * invalid. */
struct text_span json_decode_name(struct text_span name, struct out_buffer *buffer);

/* Returns the current member's name, decoded into `buffer` if it has escapes. */
static inline struct text_span json_entries_name(const struct json_entries *e,
                                                 struct out_buffer *buffer)
{
    return e->name_escaped ? json_decode_name(e->name, buffer) : e->name;
}

#endif
