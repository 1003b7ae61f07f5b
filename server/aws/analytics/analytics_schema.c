/* analytics_schema.c: see analytics_schema.h.
 *
 * Each record becomes a row: an object with one value per JSON path ("$.a.b") or CSV column. The
 * columns are the union of the paths of all rows, and each gets a type that fits all of its
 * values. */
#include "server/aws/analytics/analytics_schema.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/csv.h"

enum { PATH_SIZE = 512, NAME_SIZE = 128, TEXT_MAX = 65535 };

/* ---- kinds of values ---- */

enum { BOOLEAN = 1, INTEGER = 2, BIGINT = 4, NUMBER = 8, TIMESTAMP = 16, TEXT = 32 };

static size_t count_digits(const char *p)
{
    return strspn(p, "0123456789");
}

/* Returns the numeric kind of the string p, or 0 if it is not a number. Digits with a leading zero
 * are treated as an identifier, not a number. */
static unsigned number_kind(const char *p)
{
    p += *p == '-';
    size_t whole = count_digits(p);
    if (whole == 0 || (whole > 1 && *p == '0')) {
        return 0;
    }
    p += whole;
    if (*p == '\0') {
        return whole <= 9 ? INTEGER : whole <= 18 ? BIGINT : NUMBER;
    }
    if (*p == '.' && count_digits(p + 1) > 0) {
        p += 1 + count_digits(p + 1);
    }
    if ((*p == 'e' || *p == 'E') && count_digits(p + 1 + (p[1] == '-' || p[1] == '+')) > 0) {
        p += 1 + (p[1] == '-' || p[1] == '+');
        p += count_digits(p);
    }
    return *p == '\0' ? NUMBER : 0;
}

/* Returns true for a timestamp like "2026-01-31 12:00:00.5", optionally with a T as separator and a
 * trailing Z. */
static bool is_time(const char *p)
{
    static const char form[] = "0000-00-00 00:00:00";
    for (size_t i = 0; i < sizeof form - 1; i++) {
        bool ok = form[i] == '0'   ? p[i] >= '0' && p[i] <= '9'
                  : form[i] == ' ' ? p[i] == ' ' || p[i] == 'T'
                                   : p[i] == form[i];
        if (!ok) {
            return false;
        }
    }
    p += sizeof form - 1;
    p += *p == '.' ? 1 + count_digits(p + 1) : 0;
    return p[*p == 'Z'] == '\0';
}

/* Returns the kind of a value, or 0 if it is null or empty. CSV values are all strings, so they are
 * also parsed as numbers. */
static unsigned kind_of(const json_t *v, bool csv)
{
    const char *text = json_string_value(v);
    unsigned number = csv && text != NULL ? number_kind(text) : 0;
    if (text != NULL) {
        return text[0] == '\0' ? 0 : number != 0 ? number : is_time(text) ? TIMESTAMP : TEXT;
    }
    if (json_is_integer(v)) {
        json_int_t n = json_integer_value(v);
        return n >= INT32_MIN && n <= INT32_MAX ? INTEGER : BIGINT;
    }
    return json_is_null(v) ? 0 : json_is_boolean(v) ? BOOLEAN : json_is_real(v) ? NUMBER : TEXT;
}

/* Returns the SQL type that fits all `kinds`. As in AWS, the length of a VARCHAR is rounded up to a
 * power of two. */
static json_t *type_of(unsigned kinds, size_t longest)
{
    size_t size = 4;
    while (size < longest && size < TEXT_MAX) {
        size *= 2;
    }
    return kinds == BOOLEAN                                            ? json_string("BOOLEAN")
           : kinds == INTEGER                                          ? json_string("INTEGER")
           : kinds != 0 && (kinds & ~(INTEGER | BIGINT)) == 0          ? json_string("BIGINT")
           : kinds != 0 && (kinds & ~(INTEGER | BIGINT | NUMBER)) == 0 ? json_string("DOUBLE")
           : kinds == TIMESTAMP                                        ? json_string("TIMESTAMP")
                                : json_sprintf("VARCHAR(%d)", (int)min_u64(size, TEXT_MAX));
}

/* ---- JSON rows ---- */

/* Builds the JSON path of a member. Returns false if the path is too long or the key cannot be
 * expressed in a path. */
static bool member_path(const char *parent, const char *key, char out[PATH_SIZE])
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    const char *quote = strspn(key, plain) == strlen(key) ? "" : "\"";
    int n = snprintf(out, PATH_SIZE, "%s.%s%s%s", parent, quote, key, quote);
    return n < PATH_SIZE && key[0] != '\0' && strpbrk(key, "\"\\") == NULL;
}

struct json_sampler {
    json_t *rows;
    bool arrays; /* an array of objects may be flattened */
    /* AWS flattens only one array. Its path is empty until one is found. */
    char array_path[PATH_SIZE];
    const json_t *array; /* that array in the current object, or NULL */
};

static bool is_object_array(const json_t *v)
{
    return json_is_object(json_array_get(v, 0));
}

static void flatten(struct json_sampler *s, const json_t *object, const char *parent,
                    unsigned depth, json_t *row)
{
    const char *key;
    json_t *v;
    json_object_foreach((json_t *)(uintptr_t)object, key, v)
    {
        char path[PATH_SIZE];
        if (!member_path(parent, key, path) || json_object_size(row) >= SCHEMA_COLUMNS_MAX) {
            continue;
        }
        if (s->arrays && s->array_path[0] == '\0' && is_object_array(v)) {
            memcpy(s->array_path, path, sizeof path);
        }
        if (strcmp(path, s->array_path) == 0) {
            s->array = v;
        } else if (json_is_object(v) && depth < SCHEMA_DEPTH_MAX) {
            flatten(s, v, path, depth + 1, row);
        } else {
            json_object_set(row, path, v);
        }
    }
}

/* Adds the object's row, or a copy of it for each element of the flattened array. Adds at least one
 * row, so that every sample counts. */
static void add_object_rows(struct json_sampler *s, const json_t *object)
{
    enum { ELEMENTS_MAX = 10 };
    json_t *row = json_object();
    char path[PATH_SIZE + sizeof "[0:]"];
    s->array = NULL;
    flatten(s, object, "$", 1, row);
    snprintf(path, sizeof path, "%s[0:]", s->array_path);
    const json_t *array = s->array;
    size_t n = json_array_size(s->rows) < SCHEMA_ROWS_MAX ? ELEMENTS_MAX : 1;
    for (size_t i = 0; i == 0 || i < min_u64(json_array_size(array), n); i++) {
        json_t *copy = json_copy(row);
        flatten(s, json_array_get(array, i), path, 2, copy);
        json_array_append_new(s->rows, copy);
    }
    json_decref(row);
}

/* Adds the rows of all samples. Returns the number of samples that have the format. */
static size_t add_sample_rows(struct json_sampler *s, const struct schema_sample *samples, size_t n)
{
    size_t found = 0;
    for (size_t i = 0; i < n; i++) {
        json_t *v = json_loadb(samples[i].data, samples[i].n, JSON_DISABLE_EOF_CHECK, NULL);
        bool is_list = s->arrays && is_object_array(v);
        found += is_list || json_is_object(v);
        if (json_is_object(v)) {
            add_object_rows(s, v);
        }
        for (size_t k = 0; is_list && json_is_object(json_array_get(v, k)); k++) {
            if (k == 0 || json_array_size(s->rows) < SCHEMA_ROWS_MAX) {
                add_object_rows(s, json_array_get(v, k));
            }
        }
        json_decref(v);
    }
    return found;
}

/* Returns the flattened rows, or NULL unless more than half of the samples are JSON objects. */
static json_t *rows_of_json(const struct schema_sample *samples, size_t n, bool arrays)
{
    struct json_sampler s = {.rows = json_array(), .arrays = arrays};
    size_t found = add_sample_rows(&s, samples, n);
    if (s.array_path[0] != '\0') { /* it may have been empty, and so a column, in earlier samples */
        json_array_clear(s.rows);
        add_sample_rows(&s, samples, n);
    }
    if (2 * found <= n) {
        json_decref(s.rows);
        return NULL;
    }
    return s.rows;
}

/* ---- CSV rows ---- */

/* Parses the CSV field at *p and advances *p to the next separator or the end of the line. */
static json_t *parse_csv_field(const char **p, const char *end, char separator)
{
    enum { CELL_MAX = 1024 };
    char text[2 * CELL_MAX]; /* a cell of quotes is twice as long when encoded */
    struct csv_field field;
    *p += csv_read_field(*p, (size_t)(end - *p), separator, &field);
    size_t n = min_u64(field.plain_len, CELL_MAX);
    if (field.quoted != NULL) { /* text after the closing quote is ignored */
        n = quoted_decode(text, field.quoted, min_u64(field.quoted_len, sizeof text), '"');
        n = min_u64(n, CELL_MAX);
    } else {
        memcpy(text, field.plain, n);
    }
    json_t *v = json_stringn(text, n);
    while (v == NULL && n > 0) { /* the field was truncated inside a UTF-8 character */
        v = json_stringn(text, --n);
    }
    return v;
}

static json_t *row_of_line(const char *p, const char *end, char separator)
{
    json_t *row = json_object();
    for (unsigned i = 1; i <= SCHEMA_COLUMNS_MAX; i++) {
        char name[16];
        snprintf(name, sizeof name, "COL%u", i);
        json_object_set_new(row, name, parse_csv_field(&p, end, separator));
        if (p == end) {
            break;
        }
        p++;
    }
    return row;
}

/* Splits all lines of the samples at `separator`. Returns NULL unless all lines have the same
 * number of columns, and at least two. */
static json_t *rows_with_separator(const struct schema_sample *samples, size_t n, char separator)
{
    json_t *rows = json_array();
    size_t columns = 0;
    bool same = true;
    for (size_t i = 0; i < n && same; i++) {
        const char *p = samples[i].data, *end = p + samples[i].n;
        while (p < end && same && json_array_size(rows) < SCHEMA_ROWS_MAX) {
            const char *feed = memchr(p, '\n', (size_t)(end - p)),
                       *stop = feed != NULL ? feed : end;
            stop -= stop > p && stop[-1] == '\r';
            if (stop > p) {
                json_t *row = row_of_line(p, stop, separator);
                same = columns == 0 || columns == json_object_size(row);
                columns = json_object_size(row);
                json_array_append_new(rows, row);
            }
            p = feed != NULL ? feed + 1 : end;
        }
    }
    if (!same || columns < 2) {
        json_decref(rows);
        rows = NULL;
    }
    return rows;
}

static bool is_text(const struct schema_sample *samples, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        json_t *v = json_stringn(samples[i].data, samples[i].n);
        bool ok = v != NULL && memchr(samples[i].data, '\0', samples[i].n) == NULL;
        json_decref(v);
        if (!ok) {
            return false;
        }
    }
    return true;
}

static json_t *rows_of_csv(const struct schema_sample *samples, size_t n, char *separator)
{
    static const char separators[] = ",|\t;";
    json_t *rows = NULL;
    for (size_t i = 0; rows == NULL && i < strlen(separators) && is_text(samples, n); i++) {
        *separator = separators[i];
        rows = rows_with_separator(samples, n, *separator);
    }
    return rows;
}

/* ---- columns ---- */

/* Names a column after the last component of its path, adding a numeric suffix if that name is
 * taken. */
static void name_column(json_t *names, const char *path, char out[NAME_SIZE])
{
    const char *dot = strrchr(path, '.'), *from = dot != NULL ? dot + 1 : path;
    char plain[PATH_SIZE];
    size_t n = 0;
    for (; *from != '\0'; from++) {
        if (*from != '"') {
            plain[n++] = *from;
        }
    }
    plain[n] = '\0';
    /* Truncate at a character boundary to keep the name valid UTF-8. */
    n = utf8_cut(plain, n, NAME_SIZE - 8);
    snprintf(out, NAME_SIZE, "%.*s", (int)n, plain);
    for (unsigned i = 2; json_object_get(names, out) != NULL; i++) {
        snprintf(out, NAME_SIZE, "%.*s_%u", (int)n, plain, i);
    }
    json_object_set_new(names, out, json_true());
}

static char *text_of(const json_t *v)
{
    return json_dumps(v, JSON_COMPACT | JSON_ENCODE_ANY);
}

static size_t length_of(const json_t *v)
{
    if (json_is_string(v)) {
        return json_string_length(v);
    }
    char *text = text_of(v);
    size_t n = text != NULL ? strlen(text) : 0;
    free(text);
    return n;
}

static json_t *column_of(const json_t *rows, const char *path, const char *name, bool csv)
{
    unsigned kinds = 0;
    size_t longest = 0, i;
    json_t *row;
    json_array_foreach(rows, i, row)
    {
        const json_t *v = json_object_get(row, path);
        kinds |= v != NULL ? kind_of(v, csv) : 0;
        longest = v != NULL ? max_u64(longest, length_of(v)) : longest;
    }
    json_t *column = json_pack("{s:s, s:o}", "Name", name, "SqlType", type_of(kinds, longest));
    if (!csv) {
        json_object_set_new(column, "Mapping", json_string(path));
    }
    return column;
}

/* Returns the paths of all rows as the keys of an object, in order of first appearance. */
static json_t *paths_of(const json_t *rows)
{
    json_t *paths = json_object(), *row, *v;
    const char *path;
    size_t i;
    json_array_foreach(rows, i, row)
    {
        json_object_foreach(row, path, v)
        {
            if (json_object_size(paths) < SCHEMA_COLUMNS_MAX) {
                json_object_set_new(paths, path, json_true());
            }
        }
    }
    return paths;
}

/* ---- result ---- */

static json_t *row_as_strings(const json_t *row, const json_t *paths)
{
    json_t *texts = json_array(), *unused;
    const char *path;
    json_object_foreach((json_t *)(uintptr_t)paths, path, unused)
    {
        json_t *v = json_object_get(row, path);
        if (v == NULL || json_is_null(v) || json_is_string(v)) {
            json_array_append_new(texts, json_is_string(v) ? json_incref(v) : json_string(""));
        } else {
            char *text = text_of(v);
            json_array_append_new(texts, json_string(text != NULL ? text : ""));
            free(text);
        }
    }
    return texts;
}

static json_t *format_of(bool csv, char separator)
{
    const char column[] = {separator, '\0'};
    return csv ? json_pack("{s:s, s:{s:{s:s, s:s}}}", "RecordFormatType", "CSV",
                           "MappingParameters", "CSVMappingParameters", "RecordRowDelimiter", "\n",
                           "RecordColumnDelimiter", column)
               : json_pack("{s:s, s:{s:{s:s}}}", "RecordFormatType", "JSON", "MappingParameters",
                           "JSONMappingParameters", "RecordRowPath", "$");
}

json_t *schema_guess(const struct schema_sample *samples, size_t n, bool arrays, json_t **rows)
{
    char separator = ',';
    json_t *found = rows_of_json(samples, n, arrays), *row, *unused;
    bool csv = found == NULL;
    found = csv ? rows_of_csv(samples, n, &separator) : found;
    json_t *paths = paths_of(found), *names = json_object(), *columns = json_array();
    const char *path;
    size_t i;
    json_object_foreach(paths, path, unused)
    {
        char name[NAME_SIZE];
        name_column(names, path, name);
        json_array_append_new(columns, column_of(found, path, name, csv));
    }
    json_t *schema = NULL;
    if (json_array_size(columns) > 0) {
        schema = json_pack("{s:o, s:s, s:O}", "RecordFormat", format_of(csv, separator),
                           "RecordEncoding", "UTF-8", "RecordColumns", columns);
        *rows = json_array();
        json_array_foreach(found, i, row)
        {
            json_array_append_new(*rows, row_as_strings(row, paths));
        }
    }
    json_decref(columns);
    json_decref(names);
    json_decref(paths);
    json_decref(found);
    return schema;
}
