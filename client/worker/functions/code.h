/* code.h: functions' code, unpacked in a folder of the worker's: once for all functions that have the same.
 *
 * The folder has a bound. What no process uses goes when there is need, the longest unused first. It is emptied
 * when the worker starts: a crash may have left half of a file. */
#ifndef SLUICE_FUNCTION_CODE_H
#define SLUICE_FUNCTION_CODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct codes;
struct code;

enum { CODE_FILES_MAX = 100000 };

/* NULL: why. The folder is made if it is not there. */
struct codes *codes_open(const char *folder, uint64_t max_bytes, char why[ERR_MAX]);
void codes_close(struct codes *c);

struct code_source {
    const Sluice__FunctionCode *code;
    /* Returns the archive, whose hash is right: `code->size` bytes, to be freed. NULL: why. */
    uint8_t *(*fetch)(void *user, char why[ERR_MAX]);
    void *user;
};
/* Fetches and unpacks it if it is not there; others that want the same wait. NULL: why. Any thread. */
struct code *code_take(struct codes *c, const struct code_source *s, char why[ERR_MAX]);
const char *code_folder(const struct code *c);
/* May be NULL. */
void code_return(struct codes *c, struct code *code);

/* Unpacks a zip archive into an empty folder. Links that lead out of it, and names that do, are refused. Files keep
 * whether they may be executed. False: why, and the folder has a part of it. */
bool code_unpack(const void *archive, size_t len, const char *folder, uint64_t *bytes,
                 char why[ERR_MAX]);
/* Removes a folder with all that is in it. */
void code_remove(const char *folder);

#endif
