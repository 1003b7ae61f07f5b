/* text_file.c: see text_file.h. */
#include "client/common/text_file.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/common/encoding.h"
#include "proto/base.h"

/* Removes the final line breaks. Returns why the text is invalid, or NULL. */
static const char *finish_text(char *text, size_t n, size_t max)
{
    if (text == NULL) {
        return "it has a UTF-16 or UTF-32 byte order mark, but is not valid in that encoding; "
               "save it as UTF-8";
    }
    if (memchr(text, 0, n) != NULL) {
        return "it contains NUL bytes, so it is binary or UTF-16 without a byte order mark; save "
               "it as UTF-8";
    }
    while (n > 0 && (text[n - 1] == '\n' || text[n - 1] == '\r')) {
        n--;
    }
    text[n] = '\0';
    return n > max ? "it is too long" : NULL;
}

char *text_file_read(const char *path, unsigned kib, char err[ERR_MAX])
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        err_set(err, "cannot open %.800s: %s", path, strerror(errno));
        return NULL;
    }
    size_t max = (size_t)kib << 10, capacity = 4 * max + 8 /* for UTF-32 */, n = 0;
    char *raw = xmalloc(capacity);
    size_t raw_len = fread(raw, 1, capacity, file);
    const char *problem = ferror(file) ? strerror(errno) : NULL;
    if (file != stdin) {
        fclose(file);
    }
    char *text = problem == NULL ? encoding_to_utf8(raw, raw_len, &n) : NULL;
    explicit_bzero(raw, raw_len);
    free(raw);
    problem = problem != NULL ? problem : finish_text(text, n, max);
    if (problem != NULL) {
        err_set(err, "cannot use %.800s: %s (expected at most %u KiB of text)", path, problem, kib);
        free(text);
        return NULL;
    }
    return text;
}
