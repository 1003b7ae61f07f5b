/* program_path.h: locates the running program, and the files that are installed with it.
 *
 * Symbolic links to the program are resolved. This module needs only libc, because the function
 * launcher compiles it too. */
#ifndef SLUICE_PROGRAM_PATH_H
#define SLUICE_PROGRAM_PATH_H

#include <limits.h>
#include <stdbool.h>

/* Executing this path runs the same program, even after an upgrade has replaced its file. */
#define PROGRAM_SELF "/proc/self/exe"

/* Gets the absolute path of the running program. On failure, sets errno, leaves `path` empty and
 * returns false. */
bool program_path_self(char path[PATH_MAX]);
/* Appends `relative` to the running program's directory. The file need not exist. Fails as
 * program_path_self() does. */
bool program_path_relative(const char *relative, char path[PATH_MAX]);
/* Searches for an executable file in the running program's directory, and then in PATH, whose empty
 * entries are ignored. Returns false with errno set to ENOENT if there is none. */
bool program_path_find(const char *name, char path[PATH_MAX]);

#endif
