/* records.c: see records.h.
 *
 * JSON is read in one go, with each member as its column's type has it. A record in which something is otherwise, such as a
 * number in quotes, is read again value by value: then only what cannot be that type at all does not fit. */
#include "client/query/engine/records.h"

#include <stdlib.h>
#include <strings.h>

#include "client/query/engine/values.h"
#include "client/query/db/vectors.h"
#include "proto/util/csv.h"
#include "proto/util/err.h"

enum { STEPS_MAX = 32, SAMPLE = 60, SENTINEL = 8 };

/* ---- paths ---- */

/* One step at *p: .name, ["name"], ['name'] or [0]. The first may be a name alone. */
static bool read_step(const char **p, bool first, struct field_step *s)
{
    const char *at = *p, *end;
    *s = (struct field_step){0};
    if (*at == '[' && at[1] >= '0' && at[1] <= '9') {
        char *behind;
        s->index = strtoul(at + 1, &behind, 10);
        *p = behind + 1;
        return *behind == ']';
    }
    bool bracket = *at == '[';
    if (bracket || *at == '.') {
        at++;
    } else if (!first) {
        return false;
    }
    if (*at == '"' || (bracket && *at == '\'')) {
        end = strchr(at + 1, *at);
        at++;
        *p = end != NULL ? end + 1 + bracket : at;
        if (end == NULL || (bracket && end[1] != ']')) {
            return false;
        }
    } else {
        end = at + strcspn(at, ".[");
        *p = end;
        if (bracket || end == at) {
            return false;
        }
    }
    s->n = (size_t)(end - at);
    s->name = xmalloc(s->n + 1);
    memcpy(s->name, at, s->n);
    s->name[s->n] = '\0';
    return true;
}

static bool read_path(struct record_column *c, const char *path)
{
    const char *p = *path == '$' ? path + 1 : path;
    c->path = xcalloc(STEPS_MAX, sizeof *c->path);
    for (; *p != '\0'; c->n_path++) {
        if (c->n_path == STEPS_MAX || !read_step(&p, c->n_path == 0, &c->path[c->n_path])) {
            return false;
        }
    }
    return c->n_path > 0 && c->path[0].name != NULL;
}

bool record_format_init(struct record_format *f, Sluice__QueryFormat format, const char *separator,
                        Sluice__QueryColumn *const *declared, size_t n,
                        const struct cell_type *types, char why[ERR_MAX])
{
    *f = (struct record_format){.csv = format == SLUICE__QUERY_FORMAT__QUERY_CSV,
                                .separator = separator[0] != '\0' ? separator[0] : ','};
    f->columns = xcalloc(n + 1, sizeof *f->columns);
    for (size_t i = 0; i < n; i++) {
        struct record_column *c = &f->columns[f->n++];
        *c = (struct record_column){.name = declared[i]->name,
                                    .type_name = declared[i]->type,
                                    .type = &types[i],
                                    .index = i};
        const char *path = declared[i]->path;
        if (!value_type_known(&types[i])) {
            return err_fail(
                why,
                "column %s: records have no values of the type %s. Declare it as JSON or "
                "VARCHAR, and cast it where you use it",
                c->name, c->type_name);
        }
        if (path[0] == '\0' || f->csv) {
            c->path = xcalloc(1, sizeof *c->path);
            c->n_path = 1;
            const char *name = path[0] != '\0' ? path : c->name; /* CSV: as the first line has it */
            c->path[0] = (struct field_step){.name = xstrdup(name), .n = strlen(name)};
        } else if (!read_path(c, path)) {
            return err_fail(why,
                            "column %s: %s is no path to a value. Write it as $.customer.name or "
                            "$.items[0]",
                            c->name, path);
        }
    }
    if (strlen(separator) > 1) {
        err_set(why, "the separator '%s' has more than one character", separator);
    }
    return strlen(separator) <= 1;
}

void record_format_deinit(struct record_format *f)
{
    for (size_t i = 0; i < f->n; i++) {
        for (size_t k = 0; k < f->columns[i].n_path; k++) {
            free(f->columns[i].path[k].name);
        }
        free(f->columns[i].path);
    }
    free(f->columns);
    *f = (struct record_format){0};
}

/* ---- readers ---- */

/* How the reader of JSON gives values that the column takes without a second look. */
static enum field_type quick_type(const struct record_column *c)
{
    if (c->n_path > 1 || c->type->json) {
        return FIELD_RAW;
    }
    switch (c->type->id) {
    case DUCKDB_BOOLEAN:
        return FIELD_BOOLEAN;
    case DUCKDB_BIGINT:
        return FIELD_BIGINT;
    case DUCKDB_HUGEINT:
        return FIELD_HUGEINT;
    case DUCKDB_DOUBLE:
        return FIELD_DOUBLE;
    case DUCKDB_TIMESTAMP:
    case DUCKDB_TIMESTAMP_TZ:
        return FIELD_TIME;
    case DUCKDB_VARCHAR:
        return FIELD_TEXT;
    default:
        return FIELD_RAW;
    }
}

/* Two columns may be of the same member. */
static size_t add_field(struct record_reader *r, const struct record_column *c)
{
    enum field_type type = quick_type(c);
    for (size_t i = 0; i < r->n_fields; i++) {
        if (r->fields[i].n == c->path->n &&
            memcmp(r->fields[i].name, c->path->name, c->path->n) == 0) {
            r->fields[i].type = r->fields[i].type == type ? type : FIELD_RAW;
            return i;
        }
    }
    r->fields[r->n_fields] = (struct field){.name = c->path->name, .n = c->path->n, .type = type};
    return r->n_fields++;
}

void record_reader_init(struct record_reader *r, struct duckdb *d, const struct record_format *f,
                        const uint64_t *columns, const size_t *at, size_t n)
{
    *r = (struct record_reader){.format = f, .d = d, .n_wanted = n};
    r->wanted = xcalloc(n + 1, sizeof *r->wanted);
    r->fields = xcalloc(n + 1, sizeof *r->fields);
    r->raw = xcalloc(n + 1, sizeof *r->raw);
    r->pointers = xcalloc(n + 1, sizeof *r->pointers);
    r->raw_pointers = xcalloc(n + 1, sizeof *r->raw_pointers);
    r->values = xcalloc(n + 1, sizeof *r->values);
    for (size_t i = 0; i < n; i++) {
        const struct record_column *c = &f->columns[columns[i]];
        r->wanted[i] =
            (struct record_wanted){.column = c, .at = at[i], .field = f->csv ? 0 : add_field(r, c)};
    }
    for (size_t i = 0; i < r->n_fields; i++) {
        r->raw[i] = r->fields[i];
        r->raw[i].type = FIELD_RAW;
        r->pointers[i] = &r->fields[i];
        r->raw_pointers[i] = &r->raw[i];
    }
}

void record_reader_deinit(struct record_reader *r)
{
    free(r->wanted);
    free(r->fields);
    free(r->raw);
    free(r->pointers);
    free(r->raw_pointers);
    free(r->values);
    out_free(&r->copy);
}

void record_reader_chunk(struct record_reader *r, void *chunk)
{
    for (size_t i = 0; i < r->n_wanted; i++) {
        r->wanted[i].vector = r->d->data_chunk_get_vector(chunk, r->wanted[i].at);
    }
}

static bool misfit(const struct record_column *c, const char *text, size_t n, char why[ERR_MAX])
{
    bool cut = n > SAMPLE;
    n = cut ? SAMPLE : n;
    while (cut && n > 0 && ((uint8_t)text[n] & 0xc0) == 0x80) {
        n--;
    }
    return err_fail(why, "column %.60s is %.40s: %.*s%s does not fit", c->name, c->type_name,
                    (int)n, text, cut ? "..." : "");
}

/* ---- JSON ---- */

static char *copy(struct record_reader *r, const void *data, size_t n)
{
    r->copy.len = 0;
    char *text = (char *)out_reserve(&r->copy, n + SENTINEL);
    memcpy(text, data, n);
    return text;
}

static bool put_raw(struct record_reader *r, const struct record_wanted *w, uint64_t row,
                    const struct field_value *v, char why[ERR_MAX])
{
    struct out_buffer own = {0}; /* other columns may be of the same text */
    out_append(&own, v->text, v->there ? v->n : 0);
    char *text = (char *)own.data;
    size_t n = own.len;
    bool there = v->there && (w->column->n_path == 1 ||
                              field_find(&text, &n, w->column->path + 1, w->column->n_path - 1));
    bool ok = true;
    if (!there) {
        vector_null(r->d, w->vector, row);
    } else if (!value_put_json(r->d, w->column->type, w->vector, row, text, n)) {
        ok = misfit(w->column, text, n, why);
    }
    out_free(&own);
    return ok;
}

static bool json_row(struct record_reader *r, uint64_t row, const void *data, size_t n,
                     char why[ERR_MAX])
{
    size_t wrong;
    enum field_type type;
    const struct field *fields = r->fields;
    enum fields_result result =
        fields_read(r->pointers, r->n_fields, copy(r, data, n), n, r->values, &wrong, &type);
    if (result == FIELDS_MISMATCH) {
        fields = r->raw;
        result = fields_read(r->raw_pointers, r->n_fields, copy(r, data, n), n, r->values, &wrong,
                             &type);
    }
    if (result != FIELDS_READ) {
        return err_fail(why, "it is no JSON object");
    }
    for (size_t i = 0; i < r->n_wanted; i++) {
        const struct record_wanted *w = &r->wanted[i];
        if (fields[w->field].type != FIELD_RAW) {
            vector_field(r->d, w->vector, row, &fields[w->field], &r->values[w->field]);
        } else if (!put_raw(r, w, row, &r->values[w->field], why)) {
            return false;
        }
    }
    return true;
}

/* ---- CSV (RFC 4180) ---- */

/* The value at *p, in place, and *p behind its separator. False: there is none. */
static bool csv_value(char **p, char *end, char separator, char **value, size_t *n, bool *quoted)
{
    if (*p > end) {
        return false;
    }
    struct csv_field field;
    *value = *p;
    *p += csv_read_field(*p, (size_t)(end - *p), separator, &field) + 1;
    *quoted = field.quoted != NULL;
    *n = quoted_decode(*value, field.quoted, field.quoted_len, '"');
    memmove(*value + *n, field.plain, field.plain_len); /* text after the closing quote is kept */
    *n += field.plain_len;
    return true;
}

static bool csv_row(struct record_reader *r, uint64_t row, const void *data, size_t n,
                    char why[ERR_MAX])
{
    char *p = copy(r, data, n), *value;
    while (n > 0 && (p[n - 1] == '\n' || p[n - 1] == '\r')) {
        n--;
    }
    char *end = p + n;
    size_t len;
    bool quoted;
    for (size_t i = 0; i < r->n_wanted; i++) {
        vector_null(r->d, r->wanted[i].vector, row);
    }
    for (size_t column = 0; csv_value(&p, end, r->format->separator, &value, &len, &quoted);
         column++) {
        for (size_t i = 0; i < r->n_wanted; i++) {
            const struct record_wanted *w = &r->wanted[i];
            if (w->column->index != column || (len == 0 && !quoted)) {
                continue;
            }
            r->d->vector_get_validity(w->vector)[row / 64] |= 1ULL << (row % 64);
            if (!value_put_text(r->d, w->column->type, w->vector, row, value, len)) {
                return misfit(w->column, value, len, why);
            }
        }
    }
    return true;
}

bool record_format_header(struct record_format *f, const char *line, size_t n)
{
    static const char mark[] = "\xef\xbb\xbf"; /* spreadsheets begin with it */
    struct out_buffer copy = {0};
    size_t skip = n >= 3 && memcmp(line, mark, 3) == 0 ? 3 : 0;
    bool some = false;
    out_append(&copy, line + skip, n - skip);
    while (copy.len > 0 && (copy.data[copy.len - 1] == '\n' || copy.data[copy.len - 1] == '\r')) {
        copy.len--;
    }
    char *p = (char *)copy.data, *end = p + copy.len, *name;
    size_t len;
    bool quoted;
    for (size_t i = 0; i < f->n; i++) {
        f->columns[i].index = SIZE_MAX;
    }
    for (size_t at = 0; csv_value(&p, end, f->separator, &name, &len, &quoted); at++) {
        for (; len > 0 && *name == ' '; len--) {
            name++;
        }
        while (len > 0 && name[len - 1] == ' ') {
            len--;
        }
        for (size_t i = 0; i < f->n; i++) {
            const struct field_step *s = f->columns[i].path;
            if (len > 0 && s->n == len && strncasecmp(s->name, name, len) == 0) {
                f->columns[i].index = at;
                some = true;
            }
        }
    }
    out_free(&copy);
    return some;
}

bool record_reader_row(struct record_reader *r, uint64_t row, const void *data, size_t n,
                       char why[ERR_MAX])
{
    if (r->n_wanted == 0) {
        return true;
    }
    bool ok = r->format->csv ? csv_row(r, row, data, n, why) : json_row(r, row, data, n, why);
    for (size_t i = 0; i < r->n_wanted && !ok; i++) { /* the next one may have values there */
        uint64_t *valid = r->d->vector_get_validity(r->wanted[i].vector);
        if (valid != NULL) {
            valid[row / 64] |= 1ULL << (row % 64);
        }
    }
    return ok;
}
