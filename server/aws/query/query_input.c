/* query_input.c: see query_input.h. */
#include "server/aws/query/query_input.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/numbers.h"
#include "server/aws/aws_time.h"

enum {
    PATH_SIZE = 512,
    DEPTH_MAX = 8,
    NUMBER_MAX = 63,
    KEY_MAX = 40 /* longer keys match no member and are truncated */
};

static const char
    malformed[] = "The body is not well-formed.",
    bad_number[] = "Values must be numbers from -2^360 to 2^360.",
    bad_text[] =
        "Names must have 1 to 255 printable ASCII characters, and dimension values 1 to 1024.";

/* ---- values ---- */

const char *query_number(double *out, const struct query_value *v)
{
    char text[NUMBER_MAX + 1], *end = text;
    *out = v->number;
    if (v->text.p != NULL) {
        snprintf(text, sizeof text, "%.*s", (int)min_u64(v->text.n, sizeof text), v->text.p);
        *out = strtod(text, &end);
        if (end == text || *end != '\0' || v->text.n >= sizeof text) {
            return bad_number;
        }
    }
    return isfinite(*out) && fabs(*out) <= 0x1p360 ? NULL : bad_number;
}

const char *query_text(struct aws_text *out, const struct query_value *v, size_t max)
{
    for (size_t i = 0; i < v->text.n; i++) {
        if (v->text.p[i] < ' ' || v->text.p[i] > '~') {
            return bad_text;
        }
    }
    *out = v->text;
    return v->text.n > 0 && v->text.n <= max ? NULL : bad_text;
}

const char *query_time(uint64_t *ms, const struct query_value *v)
{
    static const char bad_time[] =
        "Times must be in ISO 8601 format, such as 2026-01-31T12:00:00Z, or in seconds since 1970.";
    int64_t parsed;
    double seconds;
    if (v->text.p != NULL && aws_time_parse_iso(v->text, &parsed)) {
        *ms = parsed > 0 ? (uint64_t)parsed : 0;
        return parsed > 0 ? NULL : bad_time;
    }
    if (query_number(&seconds, v) != NULL || seconds < 0 || seconds > 253402300799.0) {
        return bad_time;
    }
    *ms = (uint64_t)(seconds * 1000 + 0.5);
    return NULL;
}

/* ---- paths ---- */

/* If the next component of *path is `name`, consumes it and returns true. */
bool query_step(struct aws_text *path, const char *name)
{
    size_t n = strlen(name);
    if (path->n < n || memcmp(path->p, name, n) != 0 || (path->n > n && path->p[n] != '.')) {
        return false;
    }
    n += path->n > n;
    path->p += n;
    path->n -= n;
    return true;
}

/* Consumes a list index from *path and returns it, counting from 1. Returns 0 if there is none or
 * it exceeds `max`. */
unsigned query_entry(struct aws_text *path, unsigned max)
{
    unsigned i = 0;
    if (!query_step(path, "member")) {
        return 0;
    }
    while (path->n > 0 && *path->p >= '0' && *path->p <= '9' && i <= max) {
        i = i * 10 + (unsigned)(*path->p - '0');
        path->p++;
        path->n--;
    }
    return i <= max && query_step(path, "") ? i : 0;
}

/* ---- forms ---- */

/* Decodes percent escapes and plus signs in place. Returns false if a percent sign is not followed
 * by two hex digits. */
static bool form_decode(char *p, size_t n, struct aws_text *out)
{
    char *to = p;
    for (const char *at = p, *end = p + n; at < end; at++) {
        if (*at != '%') {
            *to++ = *at == '+' ? ' ' : *at;
            continue;
        }
        if (end - at < 3 || hex_digit(at[1]) < 0 || hex_digit(at[2]) < 0) {
            return false;
        }
        *to++ = (char)(hex_digit(at[1]) * 16 + hex_digit(at[2]));
        at += 2;
    }
    *out = (struct aws_text){p, (size_t)(to - p)};
    return true;
}

const char *query_input_form(char *body, size_t n, query_value_fn handle, void *arg)
{
    for (char *at = body, *end = body + n, *next; at < end; at = next + 1) {
        next = memchr(at, '&', (size_t)(end - at));
        next = next != NULL ? next : end;
        char *is = memchr(at, '=', (size_t)(next - at));
        is = is != NULL ? is : next;
        char *value = is < next ? is + 1 : next;
        struct aws_text path;
        struct query_value v = {.number = NAN};
        if (!form_decode(at, (size_t)(is - at), &path) ||
            !form_decode(value, (size_t)(next - value), &v.text)) {
            return malformed;
        }
        const char *wrong = handle(arg, path, &v);
        if (wrong != NULL) {
            return wrong;
        }
    }
    return NULL;
}

/* ---- CBOR and JSON ---- */

struct query_value_handler {
    query_value_fn handle;
    void *arg;
};

static const char *walk(const struct query_value_handler *t, struct aws_source *s,
                        char path[PATH_SIZE], size_t n, unsigned depth);

static const char *walk_entries(const struct query_value_handler *t, struct aws_source *s,
                                struct aws_level *level, char path[PATH_SIZE], size_t n,
                                unsigned depth)
{
    int more;
    for (unsigned i = 1; (more = aws_source_more(s, level)) == 1; i++) {
        struct aws_text key;
        const char *dot = n > 0 ? "." : "";
        int longer;
        if (!level->json.map) {
            longer = snprintf(path + n, PATH_SIZE - n, "%smember.%u", dot, i);
        } else if (aws_source_key(s, &key)) {
            longer = snprintf(path + n, PATH_SIZE - n, "%s%.*s", dot, (int)min_u64(key.n, KEY_MAX),
                              key.p);
        } else {
            return malformed;
        }
        const char *wrong = walk(t, s, path, n + (size_t)longer, depth + 1);
        if (wrong != NULL) {
            return wrong;
        }
    }
    return more == 0 ? NULL : malformed;
}

static const char *walk(const struct query_value_handler *t, struct aws_source *s,
                        char path[PATH_SIZE], size_t n, unsigned depth)
{
    struct aws_level level;
    struct query_value v = {.number = NAN};
    switch (aws_source_next(s, &level)) {
    case AWS_TOKEN_NULL:
    case AWS_TOKEN_BYTES:
        return NULL;
    case AWS_TOKEN_BOOLEAN:
        v.text = s->in.boolean ? (struct aws_text){"true", 4} : (struct aws_text){"false", 5};
        break;
    case AWS_TOKEN_INTEGER:
        v.number = (double)s->in.integer;
        break;
    case AWS_TOKEN_FLOAT:
        v.number = s->in.number;
        break;
    case AWS_TOKEN_TEXT:
        if (!aws_source_text(s, &v.text)) {
            return malformed;
        }
        break;
    case AWS_TOKEN_LIST:
    case AWS_TOKEN_MAP:
        return depth < DEPTH_MAX ? walk_entries(t, s, &level, path, n, depth) : malformed;
    default:
        return malformed;
    }
    return t->handle(t->arg, (struct aws_text){path, n}, &v);
}

const char *query_input_tree(enum aws_format format, char *body, size_t n, query_value_fn handle,
                             void *arg)
{
    char path[PATH_SIZE] = "";
    struct query_value_handler t = {handle, arg};
    struct aws_source s = {.format = format, .in = {.at = body, .end = body + n}};
    const char *wrong = walk(&t, &s, path, 0, 0);
    return wrong != NULL ? wrong : aws_source_ended(&s) ? NULL : malformed;
}
