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
#include "proto/util/ini.h"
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

static int take_line(struct settings *s, const struct ini_reader *r, enum ini_result result,
                     char err[ERR_MAX])
{
    switch (result) {
    case INI_SECTION:
        return err_code(SLUICE_E_INVALID, err,
                        "sections are not used in the configuration file: %.60s", r->key);
    case INI_NO_SEPARATOR:
        return err_code(SLUICE_E_INVALID, err, "\"%.60s\" is not of the form key = value", r->key);
    case INI_BAD_QUOTE:
        return err_code(SLUICE_E_INVALID, err,
                        "setting %.60s: the value begins with a quote, and does not end with one",
                        r->key);
    default:
        return settings_set(s, r->key, r->value, err);
    }
}

int settings_load_file(struct settings *s, const char *path, char err[256])
{
    char *text = NULL;
    err[0] = 0;
    int code = read_file(path, &text, err);
    if (code == 0 && text[0] == 0) {
        snprintf(err, 256, "the configuration file %.60s is empty, so the defaults hold", path);
    }
    if (code != 0) {
        return code;
    }
    struct ini_reader r = ini_open(text, INI_NODE);
    for (enum ini_result result; code == 0 && (result = ini_next(&r)) != INI_END;) {
        char why[ERR_MAX];
        code = take_line(s, &r, result, why);
        if (code != 0) {
            snprintf(err, 256, "%.80s, line %u: %.150s", path, r.line, why);
        }
    }
    free(text);
    return code;
}
