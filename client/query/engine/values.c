/* values.c: see values.h. */
#include "client/query/engine/values.h"

#include <stdlib.h>
#include <strings.h>

#include "client/query/db/fields.h"
#include "client/query/db/vectors.h"
#include "proto/utf8.h"

enum { TEXT_MAX = 400, DIGITS_MAX = 38, DAY_US_DIGITS = 6 };

/* ---- numbers ---- */

static bool take_digit(field_huge *out, char c, unsigned *digits)
{
    *out = *out * 10 + (c - '0');
    *digits += *out != 0;
    return *digits <= DIGITS_MAX;
}

/* text * 10^scale, if that is a whole number of up to 38 digits. Takes exponents. */
static bool read_decimal(const char *p, size_t n, int scale, field_huge *out)
{
    const char *end = p + n, *e = p;
    bool minus = p < end && *p == '-';
    p += p < end && (*p == '-' || *p == '+');
    while (e < end && *e != 'e' && *e != 'E') {
        e++;
    }
    long exponent = 0;
    if (e < end) {
        char *behind;
        exponent = strtol(e + 1, &behind, 10);
        if (behind != end || behind == e + 1 || labs(exponent) > TEXT_MAX) {
            return false;
        }
    }
    unsigned digits = 0, seen = 0;
    long fraction = -1; /* digits behind the point so far */
    *out = 0;
    for (; p < e; p++) {
        if (*p == '.' && fraction < 0) {
            fraction = 0;
            continue;
        }
        if (*p < '0' || *p > '9') {
            return false;
        }
        seen++;
        if (fraction >= 0 && ++fraction > scale + exponent) {
            if (*p != '0') {
                return false; /* finer than the column */
            }
            fraction--;
        } else if (!take_digit(out, *p, &digits)) {
            return false;
        }
    }
    for (long i = fraction > 0 ? fraction : 0; i < scale + exponent; i++) {
        if (!take_digit(out, '0', &digits)) {
            return false;
        }
    }
    for (long i = scale + exponent; i < 0; i++) { /* 1500e-2 */
        if (*out % 10 != 0) {
            return false;
        }
        *out /= 10;
    }
    *out = minus ? -*out : *out;
    return seen > 0;
}

/* Does it fit into `width` bytes? */
static bool put_whole(const struct cell_type *t, uint8_t *to, field_huge v)
{
    bool is_unsigned = t->id == DUCKDB_UTINYINT || t->id == DUCKDB_USMALLINT ||
                       t->id == DUCKDB_UINTEGER || t->id == DUCKDB_UBIGINT;
    unsigned bits = t->width * 8U;
    if (bits < 128) {
        field_huge above = (field_huge)1 << (is_unsigned ? bits : bits - 1);
        if (v >= above || v < (is_unsigned ? 0 : -above)) {
            return false;
        }
    }
    memcpy(to, &v, t->width);
    return true;
}

static bool put_decimal(const struct cell_type *t, uint8_t *to, const char *text, size_t n)
{
    field_huge v, above = 1;
    for (unsigned i = 0; i < t->digits; i++) {
        above *= 10;
    }
    if (!read_decimal(text, n, t->scale, &v) || v >= above || v <= -above) {
        return false;
    }
    memcpy(to, &v, t->width);
    return true;
}

static bool put_floating(const struct cell_type *t, uint8_t *to, const char *text, size_t n)
{
    char copy[TEXT_MAX + 1], *end;
    const char *p = text + (n > 0 && (*text == '-' || *text == '+'));
    if (n == 0 || n > TEXT_MAX || p == text + n || ((*p < '0' || *p > '9') && *p != '.') ||
        memchr(text, 'x', n) != NULL || memchr(text, 'X', n) != NULL) {
        return false;
    }
    memcpy(copy, text, n);
    copy[n] = '\0';
    double v = strtod(copy, &end);
    float less = (float)v;
    memcpy(to, t->id == DUCKDB_DOUBLE ? (void *)&v : (void *)&less, t->width);
    return end == copy + n;
}

/* ---- times ---- */

/* A date alone is its midnight. What is finer than a microsecond is cut. */
static bool read_time(const char *text, size_t n, int64_t *us)
{
    char copy[64];
    if (n < 10 || n + 10 > sizeof copy) {
        return false;
    }
    memcpy(copy, text, n);
    if (n == 10) {
        memcpy(copy + n, "T00:00", 6);
        n += 6;
    }
    char *point = memchr(copy, '.', n);
    if (point != NULL) {
        size_t at = (size_t)(point - copy) + 1, digits = 0;
        while (at + digits < n && copy[at + digits] >= '0' && copy[at + digits] <= '9') {
            digits++;
        }
        if (digits > DAY_US_DIGITS) {
            memmove(copy + at + DAY_US_DIGITS, copy + at + digits, n - at - digits);
            n -= digits - DAY_US_DIGITS;
        }
    }
    return field_time(copy, n, us);
}

static bool put_time(const struct cell_type *t, uint8_t *to, const char *text, size_t n)
{
    int64_t us;
    char day[48] = "1970-01-01T";
    if (t->id == DUCKDB_TIME) {
        for (size_t i = 0; i < n; i++) {
            if (strchr("0123456789:.", text[i]) == NULL || text[i] == '\0') {
                return false; /* an offset, for one */
            }
        }
        if (n > 30 || n < 5) {
            return false;
        }
        memcpy(day + 11, text, n);
        text = day;
        n += 11;
    }
    if (!read_time(text, n, &us) || (t->id == DUCKDB_DATE && n != 10)) {
        return false;
    }
    int32_t date = (int32_t)(us / 86400000000); /* of a midnight */
    memcpy(to, t->id == DUCKDB_DATE ? (void *)&date : (void *)&us, t->width);
    return true;
}

static bool put_boolean(uint8_t *to, const char *text, size_t n)
{
    bool yes = (n == 4 && strncasecmp(text, "true", 4) == 0) || (n == 1 && *text == '1');
    *to = yes;
    return yes || (n == 5 && strncasecmp(text, "false", 5) == 0) || (n == 1 && *text == '0');
}

/* ---- any ---- */

/* As it stands, if it is well-formed: what DuckDB's functions cannot read would stop the statement. */
static bool put_json(struct duckdb *d, void *vector, uint64_t row, const char *text, size_t n)
{
    char *copy = xmalloc(n + 1);
    memcpy(copy, text, n);
    bool ok = field_json_valid(copy, n);
    free(copy);
    if (ok) {
        d->vector_assign_string_element_len(vector, row, text, n);
    }
    return ok;
}

bool value_type_known(const struct cell_type *t)
{
    return t->id <= DUCKDB_DECIMAL && t->id != DUCKDB_INTERVAL && t->id != DUCKDB_BLOB
               ? t->form != CELL_OTHER
               : t->id == DUCKDB_TIMESTAMP_TZ;
}

bool value_put_text(struct duckdb *d, const struct cell_type *t, void *vector, uint64_t row,
                    const char *text, size_t n)
{
    if (t->json) {
        return put_json(d, vector, row, text, n);
    }
    if (t->id == DUCKDB_VARCHAR) {
        if (!utf8_valid(text, n)) {
            return false;
        }
        d->vector_assign_string_element_len(vector, row, text, n);
        return true;
    }
    while (n > 0 && (*text == ' ' || *text == '\t')) {
        text++;
        n--;
    }
    while (n > 0 && (text[n - 1] == ' ' || text[n - 1] == '\t')) {
        n--;
    }
    uint8_t *to = (uint8_t *)d->vector_get_data(vector) + row * t->width;
    field_huge v;
    switch (t->id) {
    case DUCKDB_BOOLEAN:
        return put_boolean(to, text, n);
    case DUCKDB_FLOAT:
    case DUCKDB_DOUBLE:
        return put_floating(t, to, text, n);
    case DUCKDB_DECIMAL:
        return put_decimal(t, to, text, n);
    case DUCKDB_DATE:
    case DUCKDB_TIME:
    case DUCKDB_TIMESTAMP:
    case DUCKDB_TIMESTAMP_TZ:
        return put_time(t, to, text, n);
    default:
        return read_decimal(text, n, 0, &v) && put_whole(t, to, v);
    }
}

bool value_put_json(struct duckdb *d, const struct cell_type *t, void *vector, uint64_t row,
                    char *text, size_t n)
{
    if (t->json) {
        return put_json(d, vector, row, text, n);
    }
    if (n > 0 && *text == '"' && !field_string(&text, &n)) {
        return false;
    }
    return value_put_text(d, t, vector, row, text, n);
}
