/* time_functions.h: SQL functions for the translations of Java's date patterns (time_pattern.h).
 * Their strings are VARCHAR, and their times TIMESTAMP.
 *
 *   __parse_time(text, pattern)              the local time
 *   __parse_zone(text, pattern, zone)        the zone of that time; `zone` if the text has none
 *   __zone_name(zone)                        UTC for a fixed offset, and otherwise `zone`
 *   __zone_offset(zone)                      a fixed offset in seconds, and otherwise 0; a BIGINT
 *   __format_time(local, pattern, utc, zone) the text for a time, given also its value in UTC
 *
 * DuckDB applies named zones, but it refuses +05:30, and ignores the minutes of UTC+05:30. */
#ifndef SLUICE_QUERY_TIME_FUNCTIONS_H
#define SLUICE_QUERY_TIME_FUNCTIONS_H

#include "client/query/db/duckdb.h"

/* Adds the functions to the database, unless it has them. Returns false and fills err on
 * failure. */
bool time_functions_register(struct duckdb *d, char err[ERR_MAX]);

#endif
