/* fields.c: see fields.h. */
#include "client/query/db/fields.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/util/numbers.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/calendar.h"

/* ---- the type of one value ---- */

bool field_time(const char *text, size_t n, int64_t *us)
{
    unsigned options =
        ISO_SPACE | ISO_OPTIONAL_SECONDS | ISO_EMPTY_FRACTION | ISO_EXACT | ISO_LOOSE_ZONE;
    int64_t seconds;
    uint32_t fraction;
    if (!calendar_parse_iso(text, n, options, &seconds, &fraction)) {
        return false;
    }
    *us = seconds * 1000000 + fraction;
    return true;
}

static bool span_equals(struct text_span text, const char *word)
{
    return text.n == strlen(word) && memcmp(text.p, word, text.n) == 0;
}

bool field_is_nan_text(struct text_span text)
{
    return span_equals(text, "NaN") || span_equals(text, "Infinity") ||
           span_equals(text, "-Infinity");
}

/* Describes NaN or an infinity, which no DECIMAL holds. */
static struct field classify_nonfinite(enum field_type type)
{
    return (struct field){.type = type, .whole_digits = NUMBER_DIGITS_MAX + 1};
}

static struct field classify_number(struct text_span text)
{
    struct number x;
    if (!number_parse(text.p, text.n, &x)) {
        return classify_nonfinite(FIELD_DOUBLE);
    }
    struct field f = {.type = FIELD_DOUBLE,
                      .whole_digits = x.n_digits + x.exponent,
                      .scale = -x.exponent,
                      .exceeds_double = !number_fits_double(&x, number_to_double(&x))};
    number_i128 v;
    if (x.is_integer && number_to_scaled(&x, 0, NUMBER_DIGITS_MAX, &v)) {
        f.type = v == (int64_t)v ? FIELD_BIGINT : FIELD_HUGEINT;
    } else if (x.is_integer) {
        f.type = FIELD_TEXT;
    }
    return f;
}

static struct field classify_string(struct text_span text, bool is_table)
{
    int64_t us;
    char time[32];
    if (field_time(text.p, text.n, &us)) {
        return (struct field){.type = FIELD_TIME};
    }
    if (is_table && (text.n == 10 || text.n == 8)) {
        bool is_date = text.n == 10;
        int n = is_date ? snprintf(time, sizeof time, "%.10sT00:00:00Z", text.p)
                        : snprintf(time, sizeof time, "1970-01-01T%.8sZ", text.p);
        if ((is_date || text.p[5] == ':') && n == 20 && field_time(time, (size_t)n, &us)) {
            return (struct field){.type = is_date ? FIELD_DATE : FIELD_CLOCK};
        }
    }
    return field_is_nan_text(text) ? classify_nonfinite(FIELD_NAN_TEXT)
                                   : (struct field){.type = FIELD_TEXT};
}

static struct field classify_json(struct text_span value, bool is_table, struct out_buffer *buffer)
{
    switch (*value.p) {
    case 'n':
        return (struct field){.type = FIELD_UNKNOWN};
    case 't':
    case 'f':
        return (struct field){.type = FIELD_BOOLEAN};
    case '{':
    case '[':
        return (struct field){.type = FIELD_JSON};
    case '"':
        buffer->len = 0;
        if (!json_decode_string((struct text_span){value.p + 1, value.n - 2}, buffer)) {
            return (struct field){.type = FIELD_UNKNOWN}; /* no type would make it valid */
        }
        return classify_string((struct text_span){(char *)buffer->data, buffer->len}, is_table);
    default:
        return classify_number(value);
    }
}

/* Returns true if converting the CSV field to a number loses nothing. Codes like 007, +49 and 12E3
 * are therefore strings. */
static bool is_csv_number(struct text_span v)
{
    if (json_number_end(v.p, v.p + v.n) != v.p + v.n) {
        return false;
    }
    bool has_exponent = false;
    for (size_t i = 1; i < v.n; i++) {
        if (v.p[i] == '.' || v.p[i] == '+' || v.p[i] == '-') {
            return true;
        }
        has_exponent |= v.p[i] == 'e' || v.p[i] == 'E';
    }
    return !has_exponent;
}

static struct field classify_csv(struct text_span v)
{
    double special;
    for (; v.n > 0 && *v.p == ' '; v.n--) {
        v.p++;
    }
    while (v.n > 0 && v.p[v.n - 1] == ' ') {
        v.n--;
    }
    if (v.n == 0) {
        return (struct field){.type = FIELD_UNKNOWN};
    }
    if ((v.n == 4 && strncasecmp(v.p, "true", 4) == 0) ||
        (v.n == 5 && strncasecmp(v.p, "false", 5) == 0)) {
        return (struct field){.type = FIELD_BOOLEAN};
    }
    if (number_parse_special(v.p, v.n, &special)) {
        return classify_nonfinite(FIELD_NAN_TEXT);
    }
    return is_csv_number(v) ? classify_number(v) : classify_string(v, true);
}

/* ---- widening ---- */

static bool is_numeric(enum field_type type)
{
    return type >= FIELD_BIGINT && type <= FIELD_NAN_TEXT;
}

/* Returns a type for the values of both. FIELD_DOUBLE stands for any type with fractions. */
static enum field_type join_types(enum field_type a, enum field_type b)
{
    if (a == b || b == FIELD_UNKNOWN) {
        return a;
    }
    if (a == FIELD_UNKNOWN) {
        return b;
    }
    if (is_numeric(a) && is_numeric(b)) {
        return a <= FIELD_HUGEINT && b <= FIELD_HUGEINT ? FIELD_HUGEINT : FIELD_DOUBLE;
    }
    return a == FIELD_JSON || b == FIELD_JSON ? FIELD_JSON : FIELD_TEXT;
}

/* Widens f so that it holds `value`. Returns true if its SQL type has changed. */
static bool widen_field(struct field *f, struct field value)
{
    const struct field before = *f;
    f->type = join_types(f->type, value.type);
    f->whole_digits = value.whole_digits > f->whole_digits ? value.whole_digits : f->whole_digits;
    f->scale = value.scale > f->scale ? value.scale : f->scale;
    f->exceeds_double |= value.exceeds_double;
    if (f->type == FIELD_DOUBLE && f->exceeds_double) {
        f->type = f->whole_digits + f->scale <= NUMBER_DIGITS_MAX ? FIELD_DECIMAL : FIELD_TEXT;
    }
    return f->type != before.type || (f->type == FIELD_DECIMAL && f->scale != before.scale);
}

void field_add_csv(struct field *f, struct text_span value)
{
    widen_field(f, classify_csv(value));
}

char *field_type_name(const struct field *f, char out[FIELD_TYPE_NAME_MAX])
{
    static const char *const names[] = {[FIELD_BOOLEAN] = "BOOLEAN",
                                        [FIELD_BIGINT] = "BIGINT",
                                        [FIELD_HUGEINT] = "HUGEINT",
                                        [FIELD_DOUBLE] = "DOUBLE",
                                        [FIELD_TIME] = "TIMESTAMP WITH TIME ZONE",
                                        [FIELD_DATE] = "DATE",
                                        [FIELD_CLOCK] = "TIME",
                                        [FIELD_JSON] = "JSON"};
    if (f->type == FIELD_DECIMAL) {
        snprintf(out, FIELD_TYPE_NAME_MAX, "DECIMAL(%d,%d)", NUMBER_DIGITS_MAX, f->scale);
    } else {
        snprintf(out, FIELD_TYPE_NAME_MAX, "%s", names[f->type] ? names[f->type] : "VARCHAR");
    }
    return out;
}

/* ---- records ---- */

struct field *fields_find(const struct fields *f, struct text_span name)
{
    for (size_t i = 0; i < f->n; i++) {
        if (span_equals(name, f->v[i].name)) {
            return &f->v[i];
        }
    }
    return NULL;
}

/* Appends a field of unknown type. Returns NULL if the name is unusable or f is full. */
static struct field *add_field(struct fields *f, struct text_span name)
{
    if (f->n == FIELDS_MAX || name.n == 0 || memchr(name.p, '\0', name.n) != NULL ||
        !utf8_valid(name.p, name.n)) {
        return NULL;
    }
    ARRAY_GROW(f->v, f->n, f->cap, 16);
    f->v[f->n] = (struct field){.name = strndup(name.p, name.n)};
    sluice_assert(f->v[f->n].name != NULL);
    return &f->v[f->n++];
}

static bool is_one_object(const char *p, const char *end)
{
    if (p == end || *p != '{') {
        return false;
    }
    struct json_entries e = json_entries_begin(p, end);
    while (json_entries_next(&e)) {
        e.p = json_value_end(e.p, end);
    }
    return e.p != NULL && json_skip_space(e.p, end) == end;
}

bool fields_infer(struct fields *f, const char *text, size_t n, bool add_members)
{
    const char *end = text + n;
    const char *p = json_skip_space(json_skip_byte_order_mark(text, end), end);
    if (!is_one_object(p, end)) {
        return false;
    }
    struct out_buffer buffer = {0};
    bool changed = false;
    for (struct json_entries e = json_entries_begin(p, end); json_entries_next(&e);) {
        const char *start = e.p;
        e.p = json_value_end(start, end);
        struct text_span name = json_entries_name(&e, &buffer);
        struct field *field = fields_find(f, name);
        if (field == NULL && add_members) {
            field = add_field(f, name);
            changed |= field != NULL;
        }
        if (field != NULL) {
            const struct text_span value = {start, (size_t)(e.p - start)};
            changed |= widen_field(field, classify_json(value, f->is_table, &buffer));
        }
    }
    out_free(&buffer);
    return changed;
}

bool fields_merge_new(struct fields *to, const struct fields *from)
{
    size_t before = to->n;
    for (size_t i = 0; i < from->n; i++) {
        const struct text_span name = {from->v[i].name, strlen(from->v[i].name)};
        struct field *added = fields_find(to, name) == NULL ? add_field(to, name) : NULL;
        if (added != NULL) {
            widen_field(added, from->v[i]);
        }
    }
    return to->n > before;
}

void fields_free(struct fields *f)
{
    for (size_t i = 0; i < f->n; i++) {
        free(f->v[i].name);
    }
    free(f->v);
    *f = (struct fields){0};
}
