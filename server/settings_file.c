/* settings_file.c: parser of the configuration file. It accepts any line endings, a byte order
 * mark, trailing comments and quoted values.
 *
 *   key = value        # a comment
 *   key = "value"      ; quotes preserve whitespace and # in a value
 *
 * The whole file is read before any line is applied, so a read error changes no setting. */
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

static const char utf8_bom[] = "\xef\xbb\xbf"; /* UTF-8's byte order mark */

/* Writes the message for an unreadable configuration file to `err`. `code` is a negative errno, or
 * 0 if the content is invalid. Returns -EIO for a disk error that a restart may clear, otherwise
 * SLUICE_E_INVALID. */
static int file_error(const char *path, const char *reason, int code, char err[256])
{
    snprintf(err, 256, "cannot read the configuration file %.120s: %s", path, reason);
    return code == -EIO || code == -ESTALE || code == -ETIMEDOUT ? -EIO : SLUICE_E_INVALID;
}

/* Reads the file into *text without its byte order mark; the caller frees *text. Returns 0, or an
 * error code with a message in `err`. */
static int read_file(const char *path, char **text, char err[256])
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return file_error(path, strerror(errno), -errno, err);
    }
    char *p = xmalloc(FILE_MAX_BYTES + 1);
    errno = 0;
    size_t n = fread(p, 1, FILE_MAX_BYTES + 1, file);
    int code = ferror(file) ? -errno : 0;
    const char *reason = code != 0            ? strerror(-code)
                         : n > FILE_MAX_BYTES ? "it is larger than 1 MiB"
                                              : NULL;
    fclose(file);
    if (reason == NULL && n >= 2 &&
        (memcmp(p, "\xff\xfe", 2) == 0 || memcmp(p, "\xfe\xff", 2) == 0)) {
        reason = "it is in UTF-16: save it as UTF-8";
    } else if (reason == NULL && memchr(p, 0, n) != NULL) {
        reason = "it is not a text file (it contains NUL bytes): save it as UTF-8";
    }
    if (reason != NULL) {
        free(p);
        return file_error(path, reason, code, err);
    }
    p[n] = 0;
    if (strncmp(p, utf8_bom, strlen(utf8_bom)) == 0) {
        memmove(p, p + strlen(utf8_bom), n - strlen(utf8_bom) + 1);
    }
    *text = p;
    return 0;
}

static int parse_line(struct settings *s, const struct ini_reader *r, enum ini_result result,
                      char err[ERR_MAX])
{
    switch (result) {
    case INI_SECTION:
        return err_code(SLUICE_E_INVALID, err,
                        "sections are not supported in the configuration file: %.60s", r->key);
    case INI_NO_SEPARATOR:
        return err_code(SLUICE_E_INVALID, err, "\"%.60s\" is not of the form key = value", r->key);
    case INI_BAD_QUOTE:
        return err_code(SLUICE_E_INVALID, err, "setting %.60s: the value has no closing quote",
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
        snprintf(err, 256, "the configuration file %.60s is empty, so the defaults apply", path);
    }
    if (code != 0) {
        return code;
    }
    struct ini_reader r = ini_open(text, INI_NODE);
    for (enum ini_result result; code == 0 && (result = ini_next(&r)) != INI_END;) {
        char reason[ERR_MAX];
        code = parse_line(s, &r, result, reason);
        if (code != 0) {
            snprintf(err, 256, "%.80s, line %u: %.150s", path, r.line, reason);
        }
    }
    free(text);
    return code;
}
