/* json_scan.c: see json_scan.h. */
#include "proto/util/json_scan.h"

#include <float.h>
#include <math.h>

#include "proto/utf8.h"
#include "proto/util/numbers.h"

enum { DEPTH_MAX = 64, UNIT_LEN = 6 /* of \uXXXX */ };

/* ---- strings ---- */

/* Returns true if one of the eight bytes is a quote, a backslash, a control character or not
 * ASCII. Each subtraction sets the top bit of a byte that is below the subtrahend. */
static bool has_special_byte(uint64_t v)
{
    const uint64_t ones = 0x0101010101010101ULL;
    return ((v | (v - ones * ' ') | ((v ^ ones * '"') - ones) | ((v ^ ones * '\\') - ones)) &
            ones * 0x80) != 0;
}

bool json_is_plain(const char *p, size_t n)
{
    if (n >= 8) {
        for (size_t i = 0; i + 8 < n; i += 8) {
            if (has_special_byte(get_u64(p + i))) {
                return false;
            }
        }
        return !has_special_byte(get_u64(p + n - 8));
    }
    for (size_t i = 0; i < n; i++) {
        if ((uint8_t)p[i] < ' ' || (uint8_t)p[i] >= 0x80 || p[i] == '"' || p[i] == '\\') {
            return false;
        }
    }
    return true;
}

/* Returns the UTF-16 unit of the \uXXXX escape at p, or -1 if there is none. */
static int32_t read_unit(const char *p, const char *end)
{
    if (end - p < UNIT_LEN || p[0] != '\\' || p[1] != 'u') {
        return -1;
    }
    int32_t unit = 0;
    for (int i = 2; i < UNIT_LEN; i++) {
        unsigned digit = (unsigned)p[i] - '0', letter = ((unsigned)p[i] | 0x20) - 'a';
        if (digit > 9 && letter > 5) {
            return -1;
        }
        unit = unit << 4 | (int32_t)(digit <= 9 ? digit : letter + 10);
    }
    return unit;
}

const char *json_read_escape(const char *p, const char *end, uint32_t *code)
{
    static const uint8_t meanings[256] = {['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
                                          ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t'};
    *code = end - p >= 2 ? meanings[(uint8_t)p[1]] : 0;
    if (*code != 0) {
        return p + 2;
    }
    int32_t unit = read_unit(p, end);
    if (unit < 0) {
        return NULL;
    }
    p += UNIT_LEN;
    int32_t low = unit >= 0xd800 && unit < 0xdc00 ? read_unit(p, end) : -1;
    bool is_pair = low >= 0xdc00 && low < 0xe000;
    *code = (uint32_t)(is_pair ? 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00) : unit);
    return is_pair ? p + UNIT_LEN : p;
}

/* Like json_read_string(), for a string that is plain ASCII only up to `plain_end`. */
__attribute__((noinline)) static const char *read_complex_string(const char *start,
                                                                 const char *plain_end,
                                                                 const char *end, char *out,
                                                                 size_t *len)
{
    size_t n = 0;
    const char *p = start, *stop = json_find_special(plain_end, end, JSON_STOP_CONTROL);
    for (;; stop = json_find_special(p, end, JSON_STOP_CONTROL)) {
        if (out != NULL && out + n != p) {
            memmove(out + n, p, (size_t)(stop - p));
        }
        n += (size_t)(stop - p);
        if (stop == end || *stop != '\\') {
            break;
        }
        uint32_t code;
        char unused[4];
        p = json_read_escape(stop, end, &code);
        if (p == NULL || json_is_surrogate(code)) {
            return NULL;
        }
        n += utf8_put(out != NULL ? out + n : unused, code);
    }
    *len = n;
    /* Escapes are ASCII and yield whole characters, so both forms are equally valid. */
    bool ok = stop < end && *stop == '"' &&
              (out != NULL ? utf8_valid(out, n) : utf8_valid(start, (size_t)(stop - start)));
    return ok ? stop + 1 : NULL;
}

const char *json_read_string(const char *p, const char *end, char *out, size_t *len)
{
    const char *stop = json_find_special(p, end, JSON_STOP_NON_ASCII);
    *len = (size_t)(stop - p);
    if (stop == end || *stop != '"') {
        return read_complex_string(p, stop, end, out, len);
    }
    if (out != NULL && out != p) {
        memcpy(out, p, *len);
    }
    return stop + 1;
}

bool json_decode_string(struct text_span contents, struct out_buffer *out)
{
    size_t n;
    char *decoded = (char *)out_reserve(out, contents.n + 1);
    bool ok = json_read_string(contents.p, contents.p + contents.n + 1, decoded, &n) != NULL;
    out->len += ok ? n : 0;
    return ok;
}

struct text_span json_decode_name(struct text_span name, struct out_buffer *buffer)
{
    buffer->len = 0;
    if (!json_decode_string(name, buffer)) {
        return name;
    }
    return (struct text_span){(const char *)buffer->data, buffer->len};
}

/* ---- other values ---- */

/* Returns the position after the digits at p, or NULL if there are none. */
static inline const char *digits_end(const char *p, const char *end)
{
    const char *first = p;
#ifdef __SSE2__
    if (end - p >= 16) { /* this also avoids a mispredicted branch at the last digit */
        __m128i bytes = _mm_loadu_si128((const __m128i *)(const void *)p);
        int digits =
            _mm_movemask_epi8(_mm_and_si128(_mm_cmpgt_epi8(bytes, _mm_set1_epi8('0' - 1)),
                                            _mm_cmplt_epi8(bytes, _mm_set1_epi8('9' + 1))));
        p += __builtin_ctz(~(unsigned)digits);
    }
#endif
    while (p < end && *p >= '0' && *p <= '9') {
        p++;
    }
    return p > first ? p : NULL;
}

const char *json_number_end(const char *p, const char *end)
{
    p += p < end && *p == '-';
    const char *first = p;
    p = digits_end(p, end);
    if (p == NULL || (*first == '0' && p > first + 1)) {
        return NULL;
    }
    if (p < end && *p == '.') {
        p = digits_end(p + 1, end);
    }
    if (p != NULL && p < end && (*p == 'e' || *p == 'E')) {
        p++;
        p = digits_end(p + (p < end && (*p == '-' || *p == '+')), end);
    }
    return p;
}

static inline const char *word_end(const char *p, const char *end, const char *word)
{
    size_t n = strlen(word);
    return (size_t)(end - p) >= n && memcmp(p, word, n) == 0 ? p + n : NULL;
}

const char *json_scalar_end(const char *p, const char *end)
{
    return *p <= '9'   ? json_number_end(p, end)
           : *p == 't' ? word_end(p, end, "true")
           : *p == 'f' ? word_end(p, end, "false")
                       : word_end(p, end, "null");
}

static const char *nonfinite_end(const char *p, const char *end)
{
    return *p == 'N' ? word_end(p, end, "NaN") : word_end(p + (*p == '-'), end, "Infinity");
}

/* If `checked`, the kinds of the brackets must match, which limits their depth. */
static inline const char *brackets_end(const char *p, const char *end, bool checked)
{
    uint64_t objects = 0; /* a bit for each open bracket */
    unsigned depth = 0;
    bool escaped;
    while (p != NULL && p < end) {
        char c = *p++;
        if (c == '"') {
            p = json_string_end(p, end, &escaped);
        } else if (c == '{' || c == '[') {
            if (++depth == DEPTH_MAX && checked) {
                return NULL;
            }
            objects = objects << 1 | (c == '{');
        } else if (c == '}' || c == ']') {
            if (checked && (objects & 1) != (c == '}')) {
                return NULL;
            }
            objects >>= 1;
            if (--depth == 0) {
                return p;
            }
        }
    }
    return NULL;
}

const char *json_value_end(const char *p, const char *end)
{
    bool escaped;
    if (p == end) {
        return NULL;
    }
    if (*p == '"') {
        return json_string_end(p + 1, end, &escaped);
    }
    if (*p == '{' || *p == '[') {
        return brackets_end(p, end, true);
    }
    const char *after = json_scalar_end(p, end);
    return after != NULL ? after : nonfinite_end(p, end);
}

const char *json_skip_value(const char *p, const char *end)
{
    static const bool ends_scalar[256] = {
        ['\0'] = true, [' '] = true, ['\t'] = true, ['\r'] = true, ['\n'] = true,
        [','] = true,  [':'] = true, [']'] = true,  ['}'] = true};
    bool escaped;
    if (*p == '"' || *p == '{' || *p == '[') {
        p = *p == '"' ? json_string_end(p + 1, end, &escaped) : brackets_end(p, end, false);
        return p != NULL ? p : end;
    }
    do {
        p++;
    } while (p < end && !ends_scalar[(uint8_t)*p]);
    return p;
}

/* ---- validation ---- */

static bool name_is_valid(const struct json_check *check, const struct json_entries *e)
{
    if (json_is_plain(e->name.p, e->name.n)) {
        return true;
    }
    struct out_buffer name = {0};
    bool ok = json_decode_string(e->name, &name) &&
              !(check->for_jansson && name.data != NULL && memchr(name.data, '\0', name.len));
    out_free(&name);
    return ok;
}

/* Returns true if a valid scalar is a number beyond the range of a double. */
static bool overflows_double(const char *p, const char *end)
{
    const char *last = end - 1; /* the last character that is not a digit, or the first */
    while (last > p && *last >= '0' && *last <= '9') {
        last--;
    }
    struct number x;
    bool may_overflow = *last == '+' || (*last | 0x20) == 'e' || end - p > DBL_MAX_10_EXP;
    return may_overflow && number_parse(p, (size_t)(end - p), &x) && isinf(number_to_double(&x));
}

static const char *check_entries(struct json_check *check, const char *p, const char *end,
                                 unsigned depth);

static inline const char *check_value(struct json_check *check, const char *p, const char *end,
                                      unsigned depth)
{
    size_t len;
    if (*p == '"') {
        return json_read_string(p + 1, end, NULL, &len);
    }
    if (*p == '{' || *p == '[') {
        return check_entries(check, p, end, depth);
    }
    const char *after = json_scalar_end(p, end);
    if (after == NULL) {
        return check->allows_nan ? nonfinite_end(p, end) : NULL;
    }
    return check->for_jansson && *p <= '9' && overflows_double(p, after) ? NULL : after;
}

static const char *check_entries(struct json_check *check, const char *p, const char *end,
                                 unsigned depth)
{
    struct json_entries e = json_entries_begin(p, end);
    while (json_entries_next(&e)) {
        if (e.is_object && !name_is_valid(check, &e)) {
            return NULL;
        }
        check->too_deep = depth == check->depth_max;
        e.p = check->too_deep ? NULL : check_value(check, e.p, end, depth + 1);
    }
    return e.p;
}

const char *json_check_value(struct json_check *check, const char *p, const char *end)
{
    return p < end ? check_value(check, p, end, 0) : NULL;
}

const char *json_valid_value_end(const char *p, const char *end)
{
    return json_check_value(&(struct json_check){.depth_max = DEPTH_MAX, .allows_nan = true}, p,
                            end);
}
