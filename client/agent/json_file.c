#include "client/agent/json_file.h"

#include <stdlib.h>

#include "client/agent/text.h"
#include "client/common/encoding.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/util/json_scan.h"

/* Replaces the comments in the NUL-terminated JSON at p with spaces, keeping newlines. */
static void blank_comments(char *p)
{
    for (const char *text_end = p + strlen(p); p < text_end;) {
        if (*p == '"') {
            p += json_skip_value(p, text_end) - p;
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

/* Finds the member that `path` names in the object or array at p, and sets *value to the start of
 * its value. Of duplicate keys the last wins, as in jansson. Returns the start of the key or array
 * element, or NULL if there is none. */
static const char *find_member(const char *p, const struct json_file_path *path, const char **value)
{
    const char *found = NULL;
    if (*p != (path->key != NULL ? '{' : '[')) {
        return NULL;
    }
    struct json_entries e = json_entries_begin(p, p + strlen(p));
    for (size_t i = 0; json_entries_next(&e); i++) {
        if (path->key != NULL
                ? e.name.n == strlen(path->key) && !memcmp(e.name.p, path->key, e.name.n)
                : i == path->index) {
            found = e.is_object ? e.name.p - 1 : e.p;
            *value = e.p;
        }
        e.p = json_skip_value(e.p, e.end);
    }
    return found;
}

/* Returns the start of the value at `path`, or of its nearest ancestor that can be found. Sets
 * *line_at to the start of that value's key. */
static const char *locate_value(const struct json_file *f, const struct json_file_path *path,
                                const char **line_at)
{
    if (path == NULL) {
        return *line_at = json_skip_space(f->text, f->text + strlen(f->text));
    }
    const char *around = locate_value(f, path->parent, line_at), *value = NULL;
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
