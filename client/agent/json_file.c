#include "client/agent/json_file.h"

#include <stdlib.h>

#include "client/agent/text.h"
#include "client/common/encoding.h"
#include "proto/base.h"
#include "proto/util/err.h"

/* Blanks the comments of a text that ends with a NUL. */
static void blank_comments(char *p)
{
    while (*p != '\0') {
        if (*p == '"') {
            for (p++; *p != '\0' && *p != '"'; p++) {
                p += *p == '\\' && p[1] != '\0';
            }
            p += *p != '\0';
        } else if (p[0] == '/' && p[1] == '/') {
            for (; *p != '\0' && *p != '\n'; p++) {
                *p = ' ';
            }
        } else if (p[0] == '/' && p[1] == '*') {
            char *end = strstr(p + 2, "*/");
            if (end == NULL) {
                return; /* jansson complains, with the line */
            }
            for (; p < end + 2; p++) {
                *p = *p == '\n' ? '\n' : ' ';
            }
        } else {
            p++;
        }
    }
}

int json_file_read(struct json_file *f, const char *bytes, size_t n, char why[ERR_MAX],
                   unsigned *line)
{
    size_t mark;
    struct strbuf t = {0};
    struct encoding_decoder decoder = {.kind = encoding_find(bytes, n, &mark)};
    *f = (struct json_file){0};
    *line = 0;
    bytes += mark;
    n -= mark;
    if (decoder.kind <= ENCODING_UTF8) {
        text_add_utf8(&t, bytes, n);
    } else {
        size_t made;
        bool good =
            encoding_decode(&decoder, bytes, n, strbuf_reserve(&t, ENCODING_ROOM(n)), &made) &&
            encoding_whole(&decoder);
        strbuf_commit(&t, made);
        if (!good) {
            strbuf_free(&t);
            return err_code(-1, why, "begins like %s, but is not", encoding_name(decoder.kind));
        }
    }
    if (t.len > 0 && memchr(t.data, '\0', t.len) != NULL) {
        strbuf_free(&t);
        return err_code(-1, why, "has NUL characters: it is no text");
    }
    blank_comments(t.data);
    json_error_t e;
    f->text = t.data;
    f->root = json_loads(f->text, 0, &e);
    if (f->root == NULL) {
        *line = e.line > 0 ? (unsigned)e.line : 0;
        err_set(why, "%s", e.text);
        json_file_free(f);
        return -1;
    }
    return 0;
}

void json_file_free(struct json_file *f)
{
    json_decref(f->root);
    free(f->text);
    *f = (struct json_file){0};
}

/* ---- lines: the text is known to be JSON ----------------------------------------------------- */

static const char *skip_space(const char *p)
{
    return p + strspn(p, " \t\r\n");
}

static const char *skip_string(const char *p)
{
    for (p++; *p != '"'; p++) {
        p += *p == '\\';
    }
    return p + 1;
}

/* Behind the value at p. */
static const char *skip_value(const char *p)
{
    size_t depth = 0;
    do {
        if (*p == '"') {
            p = skip_string(p);
        } else if (*p == '{' || *p == '[') {
            depth++;
            p++;
        } else if (*p == '}' || *p == ']') {
            depth--;
            p++;
        } else if (depth == 0) {
            return p + strcspn(p, ",}] \t\r\n");
        } else {
            p += strcspn(p, "\"{}[]");
        }
    } while (depth > 0);
    return p;
}

/* The member of that place in the object or array at p: where its key, or else it, begins. *value: the
 * value. NULL: there is none. Of equal keys the last counts, as for jansson. */
static const char *member(const char *p, const struct json_place *place, const char **value)
{
    const char *found = NULL;
    bool object = *p == '{';
    size_t i = 0, len = place->key != NULL ? strlen(place->key) : 0;
    if ((*p != '{' && *p != '[') || object != (place->key != NULL)) {
        return NULL;
    }
    for (p = skip_space(p + 1); *p != '}' && *p != ']'; i++) {
        const char *begin = p;
        if (object) {
            p = skip_string(p);
            bool same = (size_t)(p - begin) == len + 2 && memcmp(begin + 1, place->key, len) == 0;
            p = skip_space(skip_space(p) + 1);
            if (same) {
                found = begin;
                *value = p;
            }
        } else if (i == place->index) {
            *value = p;
            return begin;
        }
        p = skip_space(skip_value(p));
        p = *p == ',' ? skip_space(p + 1) : p;
    }
    return found;
}

/* Where the value of that place begins, or of the nearest around it that can be found; *line_at: the
 * same for its key. */
static const char *locate(const struct json_file *f, const struct json_place *place,
                          const char **line_at)
{
    if (place == NULL) {
        return *line_at = skip_space(f->text);
    }
    const char *around = locate(f, place->parent, line_at), *value;
    const char *begin = member(around, place, &value);
    if (begin == NULL) { /* a key with escapes */
        return around;
    }
    *line_at = begin;
    return value;
}

unsigned json_file_line(const struct json_file *f, const struct json_place *place)
{
    const char *at;
    unsigned line = 1;
    locate(f, place, &at);
    for (const char *p = f->text; p < at; p++) {
        line += *p == '\n';
    }
    return line;
}
