/* json_file.h: parses a JSON configuration file that may have comments, and finds the line numbers
 * of its values.
 *
 * jansson does the parsing. It supports neither comments nor source positions, so this module adds
 * both. */
#ifndef SLUICE_AGENT_JSON_FILE_H
#define SLUICE_AGENT_JSON_FILE_H

#include <jansson.h>
#include <stddef.h>

#include "proto/util/err.h"

struct json_file {
    /* NUL-terminated UTF-8 source, with comments replaced by spaces to keep line numbers */
    char *text;
    json_t *root;
};
/* Parses the n bytes of a file: UTF-8, or UTF-16 or UTF-32 with a byte order mark. Block comments
 * and // comments are allowed. Returns 0, or -1 with the reason in err and its line in *line (0 if
 * unknown). */
int json_file_read(struct json_file *f, const char *bytes, size_t n, char err[ERR_MAX],
                   unsigned *line);
void json_file_free(struct json_file *f);

/* The path of a JSON value: its key or index in its parent. Top-level members have parent NULL. */
struct json_file_path {
    const struct json_file_path *parent;
    const char *key; /* object key; NULL for an array element */
    size_t index;
};
/* Returns the 1-based line number of the key or array element at `path`. A NULL path means the root
 * value. */
unsigned json_file_line(const struct json_file *f, const struct json_file_path *path);

#endif
