/* json_file.h: a configuration in JSON with comments, as people save it, whose values know their lines.
 *
 * jansson reads it. It knows neither comments nor, afterwards, where a value stood; both are added here. */
#ifndef SLUICE_AGENT_JSON_FILE_H
#define SLUICE_AGENT_JSON_FILE_H

#include <jansson.h>
#include <stddef.h>

#include "proto/util/err.h"

struct json_file {
    char *text; /* UTF-8, comments blanked, so that lines are those of the file; ends with a NUL */
    json_t *root;
};
/* n bytes of a file: UTF-8, UTF-16 or UTF-32 with a byte order mark, with comments like these and like //.
 * 0, or -1: it is no JSON, and why says so, with *line where (0: unknown). */
int json_file_read(struct json_file *f, const char *bytes, size_t n, char why[ERR_MAX],
                   unsigned *line);
void json_file_free(struct json_file *f);

/* Where a value stands: its key or index in the one around it. The outermost has parent NULL. */
struct json_place {
    const struct json_place *parent;
    const char *key; /* NULL: an array's element */
    size_t index;
};
/* The line of a key, or of an element, from 1. place NULL: the whole file. */
unsigned json_file_line(const struct json_file *f, const struct json_place *place);

#endif
