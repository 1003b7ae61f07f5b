/* fields.c: see fields.h. */
#include "client/query/db/fields.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/json_reader.h"
#include "proto/util/calendar.h"

enum { DEPTH_MAX = 64, NUMBER_MAX = 63, HUGE_DIGITS = 38 };

/* ---- times ---- */

/* A date without a time is rejected. It stays a string, which compares and sorts correctly too. */
bool field_time(const char *p, size_t n, int64_t *us)
{
    unsigned options =
        ISO_SPACE | ISO_OPTIONAL_SECONDS | ISO_EMPTY_FRACTION | ISO_EXACT | ISO_LOOSE_ZONE;
    int64_t seconds;
    uint32_t fraction;
    if (!calendar_parse_iso(p, n, options, &seconds, &fraction)) {
        return false;
    }
    *us = seconds * 1000000 + fraction;
    return true;
}

/* ---- values ---- */

/* Parses a long integer into v. Returns FIELD_BIGINT or FIELD_HUGEINT, or FIELD_TEXT if it has more
 * than 38 digits. */
static enum field_type read_huge(const char *p, const char *end, struct field_value *v)
{
    bool minus = *p == '-';
    p += minus;
    if (end - p > HUGE_DIGITS) {
        return FIELD_TEXT;
    }
    v->huge = 0;
    for (; p < end; p++) {
        v->huge = v->huge * 10 + (*p - '0');
    }
    v->huge = minus ? -v->huge : v->huge;
    v->integer = (int64_t)v->huge;
    return v->huge == v->integer ? FIELD_BIGINT : FIELD_HUGEINT;
}

/* Returns the position after the JSON string whose opening quote precedes p, or NULL if it is
 * unterminated. A quote after an odd number of backslashes is escaped. */
static char *string_end(char *p, const char *end)
{
    const char *start = p;
    while (p < end && (p = memchr(p, '"', (size_t)(end - p))) != NULL) {
        const char *run = p;
        while (run > start && run[-1] == '\\') {
            run--;
        }
        p++;
        if ((p - run) % 2 == 1) {
            return p;
        }
    }
    return NULL;
}

/* Returns the position after the array or object that starts at p, or NULL if it is unbalanced or
 * nested too deeply. Does not validate its contents. */
static char *nested_end(char *p, const char *end)
{
    uint64_t maps = 0;
    unsigned depth = 0;
    while (p < end) {
        char c = *p++;
        if (c == '"') {
            p = string_end(p, end);
            if (p == NULL) {
                return NULL;
            }
        } else if (c == '{' || c == '[') {
            if (++depth == DEPTH_MAX) {
                return NULL;
            }
            maps = maps << 1 | (c == '{');
        } else if (c == '}' || c == ']') {
            if ((maps & 1) != (c == '}')) {
                return NULL;
            }
            maps >>= 1;
            if (--depth == 0) {
                return p;
            }
        }
    }
    return NULL;
}

static bool is_whitespace(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool is_number_char(char c)
{
    return (c >= '0' && c <= '9') || c == '-' || c == '+' || c == '.' || c == 'e' || c == 'E';
}

/* Parses a number that is too long for the JSON reader as a double. The result may be infinite,
 * which shows in a sum; the exact digits remain in the `data` column. Returns false if the next
 * token is not such a number. */
static bool read_long_number(struct json_reader *j, double *number)
{
    size_t n = 0;
    while (j->at + n < j->end && is_number_char(j->at[n])) {
        n++;
    }
    if (n <= NUMBER_MAX || j->at + n == j->end) {
        /* inside an object, a number is never the last token */
        return false;
    }
    char *end;
    *number = strtod(j->at, &end);
    bool whole = end == j->at + n;
    j->at = end;
    return whole;
}

static void skip_whitespace(struct json_reader *j)
{
    while (j->at < j->end && is_whitespace(*j->at)) {
        j->at++;
    }
}

static bool is_integer(const char *p, const char *end)
{
    while (p < end && *p != '.' && *p != 'e' && *p != 'E') {
        p++;
    }
    return p == end;
}

/* Reads the next JSON value into v, and its narrowest type into *type. Returns false if it is
 * malformed. */
static bool read_value(struct json_reader *j, struct field_value *v, enum field_type *type)
{
    struct json_level level;
    skip_whitespace(j);
    *v = (struct field_value){.there = true, .text = j->at};
    char *start = j->at;
    if (read_long_number(j, &v->number)) {
        v->n = (size_t)(j->at - start);
        *type = FIELD_DOUBLE;
        return true;
    }
    enum json_token token = json_reader_next(j, &level);
    switch (token) {
    case JSON_IS_NULL:
        v->there = false;
        *type = FIELD_UNKNOWN;
        break;
    case JSON_IS_BOOLEAN:
        v->boolean = j->boolean;
        *type = FIELD_BOOLEAN;
        break;
    case JSON_IS_INTEGER:
        v->integer = j->integer;
        v->huge = j->integer;
        v->number = (double)j->integer;
        *type = FIELD_BIGINT;
        break;
    case JSON_IS_FLOAT:
        v->number = j->number;
        *type = FIELD_DOUBLE;
        if (is_integer(start, j->at)) { /* an integer too large for the JSON reader */
            *type = read_huge(start, j->at, v);
        }
        break;
    case JSON_IS_TEXT:
        if (!json_reader_text(j, &v->text, &v->n)) {
            return false;
        }
        *type = field_time(v->text, v->n, &v->integer) ? FIELD_TIME : FIELD_TEXT;
        return true;
    case JSON_IS_LIST:
    case JSON_IS_MAP:
        j->at = nested_end(start, j->end);
        *type = FIELD_JSON;
        break;
    default:
        return false;
    }
    v->n = j->at != NULL ? (size_t)(j->at - start) : 0;
    return j->at != NULL;
}

static char *digits_end(char *p, const char *end)
{
    while (p < end && *p >= '0' && *p <= '9') {
        p++;
    }
    return p;
}

/* Returns the position after the JSON number at p, of any length, without computing its value.
 * Returns NULL if it is malformed. */
static char *number_end(char *p, const char *end)
{
    p += *p == '-';
    char *whole = p;
    p = digits_end(p, end);
    bool ok = p > whole && (*whole != '0' || p == whole + 1);
    if (ok && p < end && *p == '.') {
        char *fraction = ++p;
        p = digits_end(p, end);
        ok = p > fraction;
    }
    if (ok && p < end && (*p == 'e' || *p == 'E')) {
        p++;
        p += p < end && (*p == '-' || *p == '+');
        char *exponent = p;
        p = digits_end(p, end);
        ok = p > exponent;
    }
    return ok ? p : NULL;
}

static bool skip_value(struct json_reader *j)
{
    struct json_level level;
    skip_whitespace(j);
    if (j->at == j->end) {
        return false;
    }
    if (*j->at == '"') {
        j->at = string_end(j->at + 1, j->end);
    } else if (*j->at == '{' || *j->at == '[') {
        j->at = nested_end(j->at, j->end);
    } else if (is_number_char(*j->at)) {
        j->at = number_end(j->at, j->end);
    } else {
        return json_reader_next(j, &level) != JSON_IS_BAD;
    }
    return j->at != NULL;
}

enum field_type field_type_widen(enum field_type a, enum field_type b)
{
    if (a == b || b == FIELD_UNKNOWN) {
        return a;
    }
    if (a == FIELD_UNKNOWN) {
        return b;
    }
    if ((a == FIELD_BIGINT && b == FIELD_HUGEINT) || (a == FIELD_HUGEINT && b == FIELD_BIGINT)) {
        return FIELD_HUGEINT;
    }
    bool numbers =
        (a == FIELD_BIGINT || a == FIELD_DOUBLE) && (b == FIELD_BIGINT || b == FIELD_DOUBLE);
    return numbers ? FIELD_DOUBLE : FIELD_TEXT;
}

/* ---- records ---- */

static struct field *find_or_add_field(struct fields *f, const char *name, size_t n)
{
    for (size_t i = 0; i < f->n; i++) {
        if (f->v[i].n == n && memcmp(f->v[i].name, name, n) == 0) {
            return &f->v[i];
        }
    }
    if (f->n == FIELDS_MAX || n == 0) {
        return NULL;
    }
    if (f->n == f->cap) {
        f->cap = f->cap * 2 + 16;
        f->v = xrealloc(f->v, f->cap * sizeof *f->v);
    }
    f->v[f->n] = (struct field){.name = xmalloc(n + 1), .n = n};
    memcpy(f->v[f->n].name, name, n);
    f->v[f->n].name[n] = '\0';
    return &f->v[f->n++];
}

/* Collects the members first and merges them into f afterwards, because the record may turn out to
 * be malformed at its end. */
bool fields_infer(struct fields *f, char *text, size_t n)
{
    struct json_reader j = {.at = text, .end = text + n};
    struct json_level level;
    struct seen_member {
        const char *name;
        size_t n;
        enum field_type type;
    } *seen = NULL;
    size_t n_seen = 0, cap = 0;
    struct field_value v;
    int more = json_reader_next(&j, &level) == JSON_IS_MAP ? 1 : -1;
    while (more > 0 && (more = json_reader_more(&j, &level)) > 0) {
        if (n_seen == cap) {
            cap = cap * 2 + 16;
            seen = xrealloc(seen, cap * sizeof *seen);
        }
        struct seen_member *s = &seen[n_seen++];
        if (!json_reader_key(&j, &s->name, &s->n) || !read_value(&j, &v, &s->type)) {
            more = -1;
        }
    }
    bool ok = more == 0 && json_reader_ended(&j);
    for (size_t i = 0; ok && i < n_seen; i++) {
        struct field *x = find_or_add_field(f, seen[i].name, seen[i].n);
        if (x != NULL) {
            x->type = field_type_widen(x->type, seen[i].type);
        }
    }
    free(seen);
    return ok;
}

void fields_free(struct fields *f)
{
    for (size_t i = 0; i < f->n; i++) {
        free(f->v[i].name);
    }
    free(f->v);
    *f = (struct fields){0};
}

/* Returns the index of the field `name` in wanted, or n_wanted if it is absent. The search starts
 * at `from`, after the previous match, because records usually have their members in the same
 * order. */
static size_t wanted_find(const struct field *const *wanted, size_t n_wanted, size_t from,
                          const char *name, size_t n)
{
    for (size_t k = 0; k < n_wanted; k++) {
        size_t i = from + k < n_wanted ? from + k : from + k - n_wanted;
        if (wanted[i]->n == n && memcmp(wanted[i]->name, name, n) == 0) {
            return i;
        }
    }
    return n_wanted;
}

/* Reads the next JSON value verbatim, for a FIELD_RAW. Returns false if it is malformed. */
static bool read_raw(struct json_reader *j, struct field_value *v)
{
    skip_whitespace(j);
    char *start = j->at;
    bool ok = skip_value(j);
    size_t n = ok ? (size_t)(j->at - start) : 0;
    *v = (struct field_value){
        .there = ok && !(n == 4 && memcmp(start, "null", 4) == 0), .text = start, .n = n};
    return ok;
}

static bool read_wanted(struct json_reader *j, const struct field *f, struct field_value *v,
                        enum field_type *is)
{
    return f->type == FIELD_RAW ? read_raw(j, v) : read_value(j, v, is);
}

static bool type_fits(enum field_type value, enum field_type column)
{
    return column == FIELD_RAW || column == FIELD_TEXT || column == FIELD_UNKNOWN ||
           field_type_widen(column, value) == column;
}

enum fields_result fields_read(const struct field *const *wanted, size_t n_wanted, char *text,
                               size_t n, struct field_value *out, size_t *mismatch,
                               enum field_type *type)
{
    struct json_reader j = {.at = text, .end = text + n};
    struct json_level level;
    enum fields_result result = FIELDS_READ;
    memset(out, 0, n_wanted * sizeof *out);
    int more = json_reader_next(&j, &level) == JSON_IS_MAP ? 1 : -1;
    for (size_t next = 0; more > 0 && (more = json_reader_more(&j, &level)) > 0;) {
        const char *name;
        size_t len;
        if (!json_reader_key(&j, &name, &len)) {
            more = -1;
            break;
        }
        size_t i = wanted_find(wanted, n_wanted, next, name, len);
        enum field_type is = FIELD_UNKNOWN;
        if (i == n_wanted ? !skip_value(&j) : !read_wanted(&j, wanted[i], &out[i], &is)) {
            more = -1;
        } else if (i < n_wanted) {
            next = i + 1;
            if (!type_fits(is, wanted[i]->type)) {
                result = FIELDS_MISMATCH;
                *mismatch = i;
                *type = field_type_widen(wanted[i]->type, is);
            }
        }
    }
    if (more != 0 || !json_reader_ended(&j)) {
        memset(out, 0, n_wanted * sizeof *out);
        return FIELDS_NO_OBJECT;
    }
    return result;
}

/* ---- nested values ---- */

/* Advances the reader to the member or element that `step` names. Returns false if there is
 * none. */
static bool step_into(struct json_reader *j, const struct field_step *step)
{
    struct json_level level;
    const char *name;
    size_t n, entry = 0;
    enum json_token is = json_reader_next(j, &level);
    if (is != (step->name != NULL ? JSON_IS_MAP : JSON_IS_LIST)) {
        return false;
    }
    while (json_reader_more(j, &level) > 0) {
        if (step->name != NULL) {
            if (!json_reader_key(j, &name, &n)) {
                return false;
            }
            if (n == step->n && memcmp(name, step->name, n) == 0) {
                return true;
            }
        } else if (entry++ == step->index) {
            return true;
        }
        if (!skip_value(j)) {
            return false;
        }
    }
    return false;
}

bool field_find(char **text, size_t *n, const struct field_step *path, size_t n_path)
{
    struct json_reader j = {.at = *text, .end = *text + *n};
    for (size_t i = 0; i < n_path; i++) {
        if (!step_into(&j, &path[i])) {
            return false;
        }
    }
    struct field_value v;
    bool found = read_raw(&j, &v) && v.there;
    *text = (char *)(uintptr_t)v.text;
    *n = v.n;
    return found;
}

bool field_string(char **text, size_t *n)
{
    struct json_reader j = {.at = *text, .end = *text + *n};
    struct json_level level;
    const char *out;
    if (json_reader_next(&j, &level) != JSON_IS_TEXT || !json_reader_text(&j, &out, n)) {
        return false;
    }
    *text = (char *)(uintptr_t)out;
    return json_reader_ended(&j);
}

bool field_json_valid(char *text, size_t n)
{
    struct json_reader j = {.at = text, .end = text + n};
    struct json_level levels[DEPTH_MAX];
    size_t depth = 0;
    const char *s;
    size_t len;
    do {
        int more = depth > 0 ? json_reader_more(&j, &levels[depth - 1]) : 1;
        if (more < 0) {
            return false;
        }
        if (more == 0) {
            depth--;
            continue;
        }
        if (depth > 0 && levels[depth - 1].map && !json_reader_key(&j, &s, &len)) {
            return false;
        }
        enum json_token is = depth < DEPTH_MAX ? json_reader_next(&j, &levels[depth]) : JSON_IS_BAD;
        depth += is == JSON_IS_LIST || is == JSON_IS_MAP;
        if (is == JSON_IS_BAD || (is == JSON_IS_TEXT && !json_reader_text(&j, &s, &len))) {
            return false;
        }
    } while (depth > 0);
    return json_reader_ended(&j);
}
