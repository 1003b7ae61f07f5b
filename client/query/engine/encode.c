/* encode.c: see encode.h. */
#include "client/query/engine/encode.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/query/db/fields.h"
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/calendar.h"
#include "proto/util/csv.h"
#include "proto/util/json_escape.h"

#define DAY_US INT64_C(86400000000)

/* ---- numbers ---- */

static void put_digits(struct out_buffer *out, unsigned __int128 v, unsigned fraction)
{
    char text[64], *p = text + sizeof text;
    unsigned n = 0;
    do {
        if (fraction > 0 && n == fraction) {
            *--p = '.';
        }
        *--p = (char)('0' + (unsigned)(v % 10));
        v /= 10;
    } while (++n <= fraction || v > 0);
    out_append(out, p, (size_t)(text + sizeof text - p));
}

static void put_exact(struct out_buffer *out, __int128 v, unsigned fraction)
{
    if (v < 0) {
        out_u8(out, '-');
    }
    put_digits(out, v < 0 ? -(unsigned __int128)v : (unsigned __int128)v, fraction);
}

void encode_whole(struct out_buffer *out, int64_t v)
{
    char text[24], *p = text + sizeof text;
    uint64_t left = v < 0 ? -(uint64_t)v : (uint64_t)v;
    do {
        *--p = (char)('0' + left % 10);
        left /= 10;
    } while (left > 0);
    if (v < 0) {
        *--p = '-';
    }
    out_append(out, p, (size_t)(text + sizeof text - p));
}

/* Most doubles that people have are decimals of few digits. A whole number below 2^53, divided by a power of ten that is
 * exact, gives the double that the decimal stands for. */
static bool put_short(struct out_buffer *out, double v)
{
    static const double powers[] = {1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6};
    if (fabs(v) >= 1e9 || v == 0) {
        return false;
    }
    for (unsigned i = 0; i < ARRAY_LEN(powers); i++) {
        double whole = rint(v * powers[i]);
        if (whole / powers[i] == v) {
            put_exact(out, i > 0 ? (int64_t)whole : (int64_t)whole * 10, i > 0 ? i : 1);
            return true;
        }
    }
    return false;
}

static void put_double(struct out_buffer *out, double v, bool single)
{
    char text[40];
    if (!isfinite(v)) {
        out_append(out, "null", 4);
        return;
    }
    if (!single && put_short(out, v)) {
        return;
    }
    for (int digits = single ? 6 : 15; digits <= 17; digits++) {
        snprintf(text, sizeof text, "%.*g", digits, v);
        if (single ? strtof(text, NULL) == (float)v : strtod(text, NULL) == v) {
            break;
        }
    }
    out_append(out, text, strlen(text));
    if (strpbrk(text, ".e") == NULL) {
        out_append(out, ".0", 2);
    }
}

void encode_double(struct out_buffer *out, double v)
{
    put_double(out, v, false);
}

/* ---- times ---- */

static void put_date(struct out_buffer *out, int64_t days)
{
    struct calendar_time t = calendar_from_seconds(days * 86400);
    char text[48];
    int n = snprintf(text, sizeof text, "%04lld-%02u-%02u", (long long)t.year, t.month, t.day);
    out_append(out, text, (size_t)n);
}

/* fraction_ms: three digits are there in any case. */
static void put_clock(struct out_buffer *out, int64_t us, bool fraction_ms)
{
    char text[48];
    unsigned s = (unsigned)(us / 1000000), fraction = (unsigned)(us % 1000000);
    int n = snprintf(text, sizeof text, "%02u:%02u:%02u", s / 3600, s / 60 % 60, s % 60);
    if (fraction % 1000 != 0) {
        n += snprintf(text + n, sizeof text - (size_t)n, ".%06u", fraction);
    } else if (fraction_ms || fraction != 0) {
        n += snprintf(text + n, sizeof text - (size_t)n, ".%03u", fraction / 1000);
    }
    out_append(out, text, (size_t)n);
}

static void put_moment(struct out_buffer *out, int64_t us)
{
    if (us == INT64_MAX || us == -INT64_MAX) {
        const char *text = us > 0 ? "infinity" : "-infinity";
        out_append(out, text, strlen(text));
        return;
    }
    int64_t days = (us - (us < 0 ? DAY_US - 1 : 0)) / DAY_US;
    put_date(out, days);
    out_u8(out, 'T');
    put_clock(out, us - days * DAY_US, true);
    out_u8(out, 'Z');
}

/* ---- texts ---- */

void encode_text(struct out_buffer *out, const char *text, size_t n)
{
    const struct json_style style = {.short_escapes = JSON_SHORT_ALL,
                                     .non_ascii = utf8_valid(text, n) ? NULL : "\xef\xbf\xbd"};
    json_quote(byte_writer_buffer(out), text, n, &style);
}

void encode_name(struct out_buffer *out, const char *name)
{
    encode_text(out, name, strlen(name));
    out_u8(out, ':');
}

/* ---- values ---- */

static bool is_quoted(const struct cell_type *t)
{
    switch (t->id) {
    case DUCKDB_TIMESTAMP:
    case DUCKDB_TIMESTAMP_S:
    case DUCKDB_TIMESTAMP_MS:
    case DUCKDB_TIMESTAMP_NS:
    case DUCKDB_TIMESTAMP_TZ:
    case DUCKDB_DATE:
    case DUCKDB_TIME:
        return true;
    default:
        return false;
    }
}

bool encode_known(const struct cell_type *t)
{
    bool known = t->form != CELL_OTHER && t->id != DUCKDB_INTERVAL && t->id != DUCKDB_UUID &&
                 t->id != DUCKDB_BLOB;
    for (size_t i = 0; i < t->n_children; i++) {
        known = known && encode_known(&t->children[i]);
    }
    return known;
}

static __int128 whole_of(const struct cells *c, uint64_t row)
{
    const uint8_t *p = c->data + row * c->type->width;
    __int128 v = 0;
    memcpy(&v, p, c->type->width);
    unsigned unused = 128 - c->type->width * 8U;
    switch (c->type->id) {
    case DUCKDB_UTINYINT:
    case DUCKDB_USMALLINT:
    case DUCKDB_UINTEGER:
    case DUCKDB_UBIGINT:
    case DUCKDB_ENUM:
        return v;
    default:
        return (__int128)((unsigned __int128)v << unused) >> unused;
    }
}

double cells_number(const struct cells *c, uint64_t row)
{
    const struct cell_type *t = c->type;
    const uint8_t *p = c->data + row * t->width;
    float single;
    double v;
    if (cells_null(c, row) || t->form != CELL_FIXED || t->id == DUCKDB_INTERVAL) {
        return NAN;
    }
    if (t->id == DUCKDB_FLOAT) {
        memcpy(&single, p, sizeof single);
        return (double)single;
    }
    if (t->id == DUCKDB_DOUBLE) {
        memcpy(&v, p, sizeof v);
        return v;
    }
    return (double)whole_of(c, row) / pow(10, t->scale);
}

/* Numbers and times, without quotes. */
static void put_fixed(struct out_buffer *out, const struct cells *c, uint64_t row)
{
    const struct cell_type *t = c->type;
    const uint8_t *p = c->data + row * t->width;
    switch (t->id) {
    case DUCKDB_BOOLEAN:
        out_append(out, *p ? "true" : "false", *p ? 4 : 5);
        break;
    case DUCKDB_BIGINT:
        encode_whole(out, (int64_t)get_u64(p));
        break;
    case DUCKDB_FLOAT: {
        float v;
        memcpy(&v, p, sizeof v);
        put_double(out, (double)v, true);
        break;
    }
    case DUCKDB_DOUBLE: {
        double v;
        memcpy(&v, p, sizeof v);
        put_double(out, v, false);
        break;
    }
    case DUCKDB_UHUGEINT: {
        unsigned __int128 v;
        memcpy(&v, p, sizeof v);
        put_digits(out, v, 0);
        break;
    }
    case DUCKDB_DATE:
        put_date(out, (int32_t)get_u32(p));
        break;
    case DUCKDB_TIME:
        put_clock(out, (int64_t)get_u64(p), false);
        break;
    case DUCKDB_TIMESTAMP:
    case DUCKDB_TIMESTAMP_TZ:
        put_moment(out, (int64_t)get_u64(p));
        break;
    case DUCKDB_TIMESTAMP_S:
        put_moment(out, (int64_t)get_u64(p) * 1000000);
        break;
    case DUCKDB_TIMESTAMP_MS:
        put_moment(out, (int64_t)get_u64(p) * 1000);
        break;
    case DUCKDB_TIMESTAMP_NS:
        put_moment(out, (int64_t)get_u64(p) / 1000);
        break;
    default:
        put_exact(out, whole_of(c, row), t->scale);
    }
}

static void put_json(struct out_buffer *out, const struct cells *c, uint64_t row);

static void put_nested(struct out_buffer *out, const struct cells *c, uint64_t row)
{
    const struct cell_type *t = c->type;
    bool map = t->id == DUCKDB_MAP, list = t->form == CELL_LIST && !map;
    const uint64_t *entry = (const uint64_t *)(const void *)c->data + 2 * row;
    uint64_t n = t->form == CELL_LIST ? entry[1] : t->n_children;
    out_u8(out, list ? '[' : '{');
    for (uint64_t i = 0; i < n; i++) {
        if (i > 0) {
            out_u8(out, ',');
        }
        if (list) {
            put_json(out, &c->children[0], entry[0] + i);
        } else if (map) { /* names of members are texts, whatever the key is */
            struct out_buffer key = {0};
            put_json(&key, &c->children[0].children[0], entry[0] + i);
            sluice_assert(key.data != NULL);
            if (key.data[0] == '"') {
                out_append(out, key.data, key.len);
            } else {
                encode_text(out, (const char *)key.data, key.len);
            }
            out_free(&key);
            out_u8(out, ':');
            put_json(out, &c->children[0].children[1], entry[0] + i);
        } else {
            encode_name(out, t->names[i]);
            put_json(out, &c->children[i], row);
        }
    }
    out_u8(out, list ? ']' : '}');
}

static void put_json(struct out_buffer *out, const struct cells *c, uint64_t row)
{
    const struct cell_type *t = c->type;
    size_t n;
    if (cells_null(c, row)) {
        out_append(out, "null", 4);
    } else if (t->form == CELL_TEXT) {
        const char *text = cells_text(c, row, &n);
        if (t->json) {
            out_append(out, text, n);
        } else {
            encode_text(out, text, n);
        }
    } else if (t->id == DUCKDB_ENUM) {
        const char *name = t->names[(size_t)whole_of(c, row)];
        encode_text(out, name, strlen(name));
    } else if (t->form != CELL_FIXED) {
        put_nested(out, c, row);
    } else if (is_quoted(t)) {
        out_u8(out, '"');
        put_fixed(out, c, row);
        out_u8(out, '"');
    } else {
        put_fixed(out, c, row);
    }
}

void encode_json_row(struct out_buffer *out, const struct cells *c, const struct out_buffer *names,
                     size_t n, uint64_t row)
{
    out_u8(out, '{');
    for (size_t i = 0; i < n; i++) {
        if (i > 0) {
            out_u8(out, ',');
        }
        out_append(out, names[i].data, names[i].len);
        put_json(out, &c[i], row);
    }
    out_u8(out, '}');
}

/* ---- CSV ---- */

void encode_csv_row(struct out_buffer *out, const struct cells *c, size_t n, uint64_t row)
{
    for (size_t i = 0; i < n; i++) {
        size_t len;
        if (i > 0) {
            out_u8(out, ',');
        }
        if (cells_null(&c[i], row)) {
            continue;
        }
        if (c[i].type->form == CELL_TEXT) {
            const char *text = cells_text(&c[i], row, &len);
            csv_write_field(byte_writer_buffer(out), text, len);
        } else if (c[i].type->id == DUCKDB_ENUM) {
            const char *name = c[i].type->names[(size_t)whole_of(&c[i], row)];
            csv_write_field(byte_writer_buffer(out), name, strlen(name));
        } else if (c[i].type->form == CELL_FIXED) {
            put_fixed(out, &c[i], row);
        } else {
            struct out_buffer nested = {0};
            put_json(&nested, &c[i], row);
            csv_write_field(byte_writer_buffer(out), (const char *)nested.data, nested.len);
            out_free(&nested);
        }
    }
}
