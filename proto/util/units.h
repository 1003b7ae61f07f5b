/* units.h: parses and formats sizes ("5MiB") and durations ("5m") as users write them. */
#ifndef SLUICE_UTIL_UNITS_H
#define SLUICE_UTIL_UNITS_H

#include <stdbool.h>
#include <stdint.h>

enum { UNITS_TEXT_MAX = 32 };

enum {
    UNITS_SECOND_MS = 1000,
    UNITS_HOUR_MS = 3600 * UNITS_SECOND_MS,
    UNITS_DAY_MS = 24 * UNITS_HOUR_MS,
    UNITS_MIB = 1 << 20
};

/* Parses a whole number followed by B, KiB, MiB, GiB or TiB, or by the former suffixes k, m and g
 * in either case. A number without a suffix is multiplied by `bare_bytes`. Returns false if the
 * text is invalid or the result overflows. */
bool units_parse_size(const char *text, uint64_t bare_bytes, uint64_t *bytes);
/* Like units_parse_size(), for the suffixes ms, s, m, h, d and w. */
bool units_parse_duration(const char *text, uint64_t bare_ms, uint64_t *ms);

/* Both use the largest unit that represents the value exactly, except that one day is "24h" and
 * weeks are not used. They return `text`. */
const char *units_format_size(uint64_t bytes, char text[UNITS_TEXT_MAX]);
const char *units_format_duration(uint64_t ms, char text[UNITS_TEXT_MAX]);

#endif
