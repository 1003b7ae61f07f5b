/* err.h: error messages that a function writes into its caller's buffer.
 *
 * A function that explains its failures takes `char err[ERR_MAX]`. Because there is one size, such
 * a buffer can be passed to any function. A longer message is truncated. The arguments of a
 * message must not point into the buffer that receives it. */
#ifndef SLUICE_UTIL_ERR_H
#define SLUICE_UTIL_ERR_H

#include <stdbool.h>

enum { ERR_MAX = 1024 }; /* including the terminating NUL */

/* Replaces the message in err. */
void err_set(char err[ERR_MAX], const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Appends to the message in err. */
void err_append(char err[ERR_MAX], const char *format, ...) __attribute__((format(printf, 2, 3)));

/* `return err_fail(err, ...)` sets the message and returns false; `return err_code(code, err, ...)`
 * returns code. They are macros so that compilers and analyzers see the returned value. */
#define err_fail(err, ...) (err_set(err, __VA_ARGS__), false)
#define err_code(code, err, ...) (err_set(err, __VA_ARGS__), (code))

#endif
