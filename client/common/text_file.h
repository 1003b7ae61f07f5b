/* text_file.h: reads a short text, such as a secret or a policy, from a file. */
#ifndef SLUICE_TEXT_FILE_H
#define SLUICE_TEXT_FILE_H

#include "proto/util/err.h"

/* Reads at most `kib` KiB of text from `path`, or from standard input if that is "-". Returns it as
 * a malloc'ed string, converted to UTF-8 if it has a byte order mark, and without the line breaks
 * at its end. Returns NULL with the reason in `err` on failure. */
char *text_file_read(const char *path, unsigned kib, char err[ERR_MAX]);

#endif
