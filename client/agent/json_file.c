#include "client/agent/json_file.h"

#include <stdlib.h>

#include "client/agent/text.h"
#include "client/common/encoding.h"
#include "proto/base.h"
#include "proto/util/err.h"

/* Replaces the comments in the NUL-terminated JSON at p with spaces, keeping newlines. */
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
                return; /* unterminated comment: jansson reports it, with the line number */
            }
            for (; p < end + 2; p++) {
                *p = *p == '\n' ? '\n' : ' ';
            }
        } else {
            p++;
        }
    }
}

int json_file_read(struct json_file *f, const char *bytes, size_t n, char err[ERR_MAX],
                   unsigned *line)
{
    size_t mark;
    struct strbuf t = {0};
    struct encoding_decoder decoder = {.kind = encoding_detect(bytes, n, &mark)};
    *f = (struct json_file){0};
    *line = 0;
    bytes += mark;
    n -= mark;
    if (decoder.kind <= ENCODING_UTF8) {
        text_add_utf8(&t, bytes, n);
    } else {
        size_t made;
        bool good = encoding_decode(&decoder, bytes, n, strbuf_reserve(&t, ENCODING_OUTPUT_MAX(n)),
                                    &made) &&
                    encoding_is_complete(&decoder);
        strbuf_commit(&t, made);
        if (!good) {
            strbuf_free(&t);
            return err_code(-1, err, "starts like %s, but is not valid in that encoding",
                            encoding_name(decoder.kind));
        }
    }
    if (t.len > 0 && memchr(t.data, '\0', t.len) != NULL) {
        strbuf_free(&t);
        return err_code(-1, err, "contains NUL characters, so it is not a text file");
    }
    blank_comments(t.data);
    json_error_t e;
    f->text = t.data;
    f->root = json_loads(f->text, 0, &e);
    if (f->root == NULL) {
        *line = e.line > 0 ? (unsigned)e.line : 0;
        err_set(err, "%s", e.text);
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

/* ---- line numbers; the input is known to be valid JSON ---- */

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

/* Returns the position after the JSON value at p. */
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

/* Finds the member that `path` names in the object or array at p, and sets *value to the start of
 * its value. Of duplicate keys the last wins, as in jansson. Returns the start of the key or array
 * element, or NULL if there is none. */
static const char *find_member(const char *p, const struct json_file_path *path, const char **value)
{
    const char *found = NULL;
    bool object = *p == '{';
    size_t i = 0, len = path->key != NULL ? strlen(path->key) : 0;
    if ((*p != '{' && *p != '[') || object != (path->key != NULL)) {
        return NULL;
    }
    for (p = skip_space(p + 1); *p != '}' && *p != ']'; i++) {
        const char *begin = p;
        if (object) {
            p = skip_string(p);
            bool same = (size_t)(p - begin) == len + 2 && memcmp(begin + 1, path->key, len) == 0;
            p = skip_space(skip_space(p) + 1);
            if (same) {
                found = begin;
                *value = p;
            }
        } else if (i == path->index) {
            *value = p;
            return begin;
        }
        p = skip_space(skip_value(p));
        p = *p == ',' ? skip_space(p + 1) : p;
    }
    return found;
}

/* Returns the start of the value at `path`, or of its nearest ancestor that can be found. Sets
 * *line_at to the start of that value's key. */
static const char *locate_value(const struct json_file *f, const struct json_file_path *path,
                                const char **line_at)
{
    if (path == NULL) {
        return *line_at = skip_space(f->text);
    }
    const char *around = locate_value(f, path->parent, line_at), *value;
    const char *begin = find_member(around, path, &value);
    if (begin == NULL) { /* not found, because the key contains escapes */
        return around;
    }
    *line_at = begin;
    return value;
}

unsigned json_file_line(const struct json_file *f, const struct json_file_path *path)
{
    const char *at;
    unsigned line = 1;
    locate_value(f, path, &at);
    for (const char *p = f->text; p < at; p++) {
        line += *p == '\n';
    }
    return line;
}
