/* json_reader.c: see json_reader.h. */
#include "proto/json_reader.h"

#include "proto/util/json_scan.h"
#include "proto/util/numbers.h"

enum { NUMBER_MAX = 63 }; /* characters of a number: none that makes sense is longer */

static void blanks(struct json_reader *s)
{
    s->at += json_skip_space(s->at, s->end) - s->at;
}

bool json_reader_ended(struct json_reader *s)
{
    blanks(s);
    return s->at == s->end;
}

/* Reads a number, true, false or null. */
static enum json_token read_scalar(struct json_reader *s)
{
    const char *p = s->at, *after = json_scalar_end(p, s->end);
    if (after == NULL || after - p > NUMBER_MAX) {
        return JSON_IS_BAD;
    }
    s->at += after - p;
    if (*p > '9') {
        s->boolean = *p == 't';
        return *p == 'n' ? JSON_IS_NULL : JSON_IS_BOOLEAN;
    }
    struct number x;
    number_i128 v;
    number_parse(p, (size_t)(after - p), &x);
    if (x.is_integer && number_to_scaled(&x, 0, JSON_INTEGER_DIGITS_MAX, &v)) {
        s->integer = (int64_t)v;
        return JSON_IS_INTEGER;
    }
    s->number = number_to_double(&x);
    return JSON_IS_FLOAT;
}

enum json_token json_reader_next(struct json_reader *s, struct json_level *level)
{
    blanks(s);
    if (s->at == s->end) {
        return JSON_IS_BAD;
    }
    switch (*s->at) {
    case '{':
    case '[':
        *level = (struct json_level){.map = *s->at == '{'};
        s->at++;
        return level->map ? JSON_IS_MAP : JSON_IS_LIST;
    case '"':
        s->at++;
        return JSON_IS_TEXT;
    default:
        return read_scalar(s);
    }
}

int json_reader_more(struct json_reader *s, struct json_level *level)
{
    blanks(s);
    if (s->at == s->end) {
        return -1;
    }
    if (*s->at == (level->map ? '}' : ']')) {
        s->at++;
        return 0;
    }
    if (level->begun) {
        if (*s->at != ',') {
            return -1;
        }
        s->at++;
    }
    level->begun = true;
    return 1;
}

bool json_reader_key(struct json_reader *s, const char **text, size_t *n)
{
    blanks(s);
    if (s->at == s->end || *s->at++ != '"' || !json_reader_text(s, text, n)) {
        return false;
    }
    blanks(s);
    return s->at < s->end && *s->at++ == ':';
}

bool json_reader_text(struct json_reader *s, const char **text, size_t *len)
{
    char *start = s->at;
    const char *after = json_read_string(start, s->end, start, len);
    *text = start;
    s->at += after != NULL ? after - start : 0;
    return after != NULL;
}
