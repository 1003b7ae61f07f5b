#include "proto/util/err.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

void err_set(char err[ERR_MAX], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, ERR_MAX, format, args);
    va_end(args);
}

void err_append(char err[ERR_MAX], const char *format, ...)
{
    size_t len = strnlen(err, ERR_MAX - 1);
    va_list args;
    va_start(args, format);
    vsnprintf(err + len, ERR_MAX - len, format, args);
    va_end(args);
}
