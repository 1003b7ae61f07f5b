/* export_file.h: the file of `sluice sql --to`, which a failed statement must leave unchanged.
 *
 * The result goes to a temporary file that replaces the target at the end. A target that cannot be
 * replaced, such as a device, is written in place, but is not opened before the first output. A
 * process has at most one export. */
#ifndef SLUICE_QUERY_EXPORT_FILE_H
#define SLUICE_QUERY_EXPORT_FILE_H

#include <stdbool.h>
#include <stdio.h>

struct export_file {
    char *target;
    char *temporary; /* NULL if the target is written in place */
    FILE *out;
    int fd;        /* of `out`; -1 before its first write */
    bool is_taken; /* another writer has the path */
};

/* With `in_place`, readers see the output as it grows. Returns false and sets errno on failure. */
bool export_file_open(struct export_file *e, const char *name, bool in_place);
/* Returns the path for a writer that does not use e->out. */
const char *export_file_take_path(struct export_file *e);
/* Closes the file, and replaces the target if `is_complete`. Returns false and sets errno if that
 * fails. */
bool export_file_close(struct export_file *e, bool is_complete);

#endif
