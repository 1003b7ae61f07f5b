/* settings_file.c: the configuration file, as people bring it: any line ends, a byte order mark, remarks behind values, values in quotes.
 *
 *   key = value        # a remark
 *   key = "value"      ; quotes keep blanks and # in a value
 *
 * It is read whole before a line of it counts, so a file that cannot be read to its end changes nothing. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/util/err.h"
#include "server/settings_impl.h"

enum { FILE_MAX_BYTES = 1 << 20 };

static const char mark[] = "\xef\xbb\xbf"; /* UTF-8's byte order mark */

/* code: -EIO and the like, or 0 if it is the file that is wrong. A disk may come back, so that another start helps. */
static int refuse_file(const char *path, const char *why, int code, char err[256])
{
    snprintf(err, 256, "cannot read the configuration file %.120s: %s", path, why);
    return code == -EIO || code == -ESTALE || code == -ETIMEDOUT ? -EIO : SLUICE_E_INVALID;
}

/* The text without its byte order mark (free *text), or why there is none. */
static int read_file(const char *path, char **text, char err[256])
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return refuse_file(path, strerror(errno), -errno, err);
    }
    char *p = xmalloc(FILE_MAX_BYTES + 1);
    errno = 0;
    size_t n = fread(p, 1, FILE_MAX_BYTES + 1, file);
    int code = ferror(file) ? -errno : 0;
    const char *why = code != 0 ? strerror(-code) : n > FILE_MAX_BYTES ? "it is larger than 1 MiB" : NULL;
    fclose(file);
    if (why == NULL && n >= 2 && (memcmp(p, "\xff\xfe", 2) == 0 || memcmp(p, "\xfe\xff", 2) == 0)) {
        why = "it is in UTF-16: save it as UTF-8";
    } else if (why == NULL && memchr(p, 0, n) != NULL) {
        why = "it is no text (there are zero bytes in it): save it as UTF-8";
    }
    if (why != NULL) {
        free(p);
        return refuse_file(path, why, code, err);
    }
    p[n] = 0;
    if (strncmp(p, mark, strlen(mark)) == 0) {
        memmove(p, p + strlen(mark), n - strlen(mark) + 1);
    }
    *text = p;
    return 0;
}

/* How long the blank at p is; 0: none. No-break spaces come with text that was copied from a web page. */
static size_t blank(const char *p)
{
    return *p == ' ' || *p == '\t' || *p == '\v' || *p == '\f' ? 1 : strncmp(p, "\xc2\xa0", 2) == 0 ? 2 : 0;
}

static char *skip_blanks(char *p)
{
    while (blank(p) > 0) {
        p += blank(p);
    }
    return p;
}

/* Cuts the text at `end`, and the blanks before it. */
static void cut(char *p, char *end)
{
    char *last = p;
    while (p < end) {
        size_t n = blank(p);
        p += n > 0 ? n : 1;
        last = n > 0 ? last : p;
    }
    *last = 0;
}

static bool remark(const char *p) { return *p == '#' || *p == ';'; }

/* What stands behind the = without blanks and remarks; a value in quotes keeps them (settings_set() takes them off). NULL: the quotes are not closed, or something follows them. */
static char *value_of(char *p)
{
    char *value = skip_blanks(p);
    size_t n = settings_quoted(value);
    if (n > 0) {
        char *rest = skip_blanks(value + n);
        if (*rest != 0 && !remark(rest)) {
            return NULL;
        }
        value[n] = 0;
        return value;
    }
    if (*value == '"') {
        return NULL;
    }
    bool after_blank = value > p;
    char *end = value;
    while (*end != 0 && !(after_blank && remark(end))) {
        after_blank = blank(end) > 0;
        end += after_blank ? blank(end) : 1;
    }
    cut(value, end);
    return value;
}

static int take_line(struct settings *s, char *line, char err[256])
{
    line = skip_blanks(line);
    if (*line == 0 || remark(line)) {
        return 0;
    }
    if (*line == '[') {
        snprintf(err, 256, "sections are not used in the configuration file: %.60s", line);
        return SLUICE_E_INVALID;
    }
    char *equals = line + strcspn(line, "=:");
    if (*equals == 0) {
        snprintf(err, 256, "\"%.60s\" is not of the form key = value", line);
        return SLUICE_E_INVALID;
    }
    char *value = value_of(equals + 1);
    cut(line, equals);
    if (value == NULL) {
        snprintf(err, 256, "setting %.60s: the value begins with a quote, and does not end with one", line);
        return SLUICE_E_INVALID;
    }
    return settings_set(s, line, value, err);
}

int settings_load_file(struct settings *s, const char *path, char err[256])
{
    char *text = NULL;
    err[0] = 0;
    int code = read_file(path, &text, err);
    if (code == 0 && text[0] == 0) {
        snprintf(err, 256, "the configuration file %.60s is empty, so the defaults hold", path);
    }
    unsigned number = 0;
    for (char *line = text, *next; code == 0 && line != NULL; line = next) {
        char *end = line + strcspn(line, "\r\n"); /* \n, \r\n, or \r alone */
        next = *end == 0 ? NULL : end + (strncmp(end, "\r\n", 2) == 0 ? 2 : 1);
        *end = 0;
        number++;
        char why[ERR_MAX];
        code = take_line(s, line, why);
        if (code != 0) {
            snprintf(err, 256, "%.80s, line %u: %.150s", path, number, why);
        }
    }
    free(text);
    return code;
}
