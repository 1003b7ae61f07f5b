/* name_hint.h: explains errors that come from an unquoted name such as web-logs. */
#ifndef SLUICE_QUERY_PLAN_NAME_HINT_H
#define SLUICE_QUERY_PLAN_NAME_HINT_H

#include "proto/util/err.h"

/* Appends a hint to `err` if it is a syntax or lookup error, and `sql` seems to have the name of a
 * stream that needs double quotes. */
void name_hint_append(const char *sql, char err[ERR_MAX]);

#endif
