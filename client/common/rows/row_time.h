/* row_time.h: reads a JSON value as a point in time, or says why it is none.
 *
 * A string is a date (2026-01-31, 2026/01/31 or 20260131) or a date and a time of day as in
 * ISO 8601, in UTC unless it has an offset. A number, or a string of one, counts from 1970. Its
 * size gives its unit, and sizes between two units are refused instead of guessed:
 *
 *   up to 10 digits  seconds         15 or 16 digits  microseconds
 *   12 or 13 digits  milliseconds    18 or 19 digits  nanoseconds
 *
 * Quoted digits of these sizes are refused if they also spell a time without separators. Without
 * quotes they are a Unix timestamp: up to 1 in 100 timestamps of some years spell a time, so
 * refusing them would fail correct records at random. Eight digits are the exception: in quotes
 * they are a date, and without quotes they are refused if they spell one. */
#ifndef SLUICE_ROWS_ROW_TIME_H
#define SLUICE_ROWS_ROW_TIME_H

#include "client/common/rows/json_tree.h"
#include "proto/util/calendar.h"

/* What a delivery logs after it has written an ambiguous time. */
#define ROW_TIME_WARNING \
    "a time that could also mean YYYYMMDDhhmm was written as a Unix timestamp; if the digits are " \
    "a date, put a T after the day, as in 20260131T1015"

/* Why a string with two meanings is refused, and what to do. */
#define ROW_TIME_TWO_MEANINGS \
    "the digits could be a date without separators or a Unix timestamp; put a T after the day, " \
    "as in 20260131T1015, or remove a Unix timestamp's quotes"

/* Returns true if the text is a date or a time without separators, such as 202601311015. */
bool row_time_is_compact(const char *text, size_t len);
/* Returns true if the contents of a string are both a Unix timestamp and a time without
 * separators. */
bool row_time_has_two_meanings(const char *text, size_t len);

/* Returns NULL, or a static string that completes "the value ...". Sets *is_ambiguous if a Unix
 * timestamp also spells a time without separators, and otherwise leaves it unchanged. */
const char *row_time_parse(const struct json_node *v, struct calendar_instant *out,
                           bool *is_ambiguous);

#endif
