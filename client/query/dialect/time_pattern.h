/* time_pattern.h: formats and parses times by the patterns of Java's DateTimeFormatter, in English.
 *
 * This code does not have the rules of named time zones. Its callers apply them. */
#ifndef SLUICE_QUERY_TIME_PATTERN_H
#define SLUICE_QUERY_TIME_PATTERN_H

#include <stdint.h>

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { TIME_PATTERN_MAX = 200, TIME_ZONE_MAX = 64 };

struct zoned_time {
    int64_t local_us;         /* the time on the zone's clocks, since 1970-01-01 00:00 */
    int32_t offset_s;         /* by which those clocks are ahead of UTC */
    bool has_offset;          /* only for parsing: the text has determined offset_s */
    char zone[TIME_ZONE_MAX]; /* such as Europe/Paris; empty if the parsed text has no such name */
};

/* Returns false and fills `err` if the pattern is invalid or has an unsupported letter. */
bool time_pattern_check(const char *pattern, char err[ERR_MAX]);
/* Returns true if a valid pattern has a field for a zone or an offset. */
bool time_pattern_has_zone(const char *pattern);
/* Appends a time, given a valid pattern. */
void time_pattern_format(const char *pattern, const struct zoned_time *t, struct strbuf *out);
/* Parses a whole text, given a valid pattern. Missing fields are those of 1970-01-01 00:00. A
 * number may have fewer digits than its field. Returns false if the text does not match. */
bool time_pattern_parse(const char *pattern, const char *text, struct zoned_time *out);

/* Reads a zone that is a fixed offset, such as Z, -08:00 or UTC+0530. Returns false for others. */
bool time_zone_parse_offset(const char *zone, int32_t *offset_s);

#endif
