/* calendar.h: the proleptic Gregorian calendar in UTC, and the date formats that Sluice uses.
 * Times count from 1970-01-01T00:00:00Z. Nothing here depends on the locale or the time zone. */
#ifndef SLUICE_UTIL_CALENDAR_H
#define SLUICE_UTIL_CALENDAR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct calendar_time {
    int64_t year;
    unsigned month, day; /* from 1 */
    unsigned hour, minute, second;
    unsigned weekday; /* 0 is Sunday */
};

/* Returns the number of days from 1970-01-01 to the date. A day past the end of the month counts
 * into the next month. */
int64_t calendar_days(int64_t year, unsigned month, unsigned day);
/* Returns the length of a month, which must be 1 to 12. */
unsigned calendar_month_days(int64_t year, unsigned month);
struct calendar_time calendar_from_seconds(int64_t seconds);
/* Returns the nearest time within the years 0 to 9999, which have four digits. */
int64_t calendar_clamp(int64_t seconds);

/* ---- formatting: each function returns `out` ---- */

enum { CALENDAR_TEXT_MAX = 40, CALENDAR_BASIC_MAX = 17, CALENDAR_HTTP_MAX = 32 };

/* Writes "2015-08-30T12:36:00Z". */
char *calendar_format_iso(char out[CALENDAR_TEXT_MAX], int64_t seconds);
/* Writes "2015-08-30T12:36:00.500Z". */
char *calendar_format_iso_ms(char out[CALENDAR_TEXT_MAX], uint64_t ms);
/* Writes "20150830T123600Z", as in AWS signatures. The time is clamped. */
char *calendar_format_basic(char out[CALENDAR_BASIC_MAX], int64_t seconds);
/* Writes "Sun, 30 Aug 2015 12:36:00 GMT", as in HTTP headers. The time is clamped. */
char *calendar_format_http(char out[CALENDAR_HTTP_MAX], int64_t seconds);
/* Writes "Sun Aug 30 12:36:00 UTC 2015", as in AWS error messages. The time is clamped. */
char *calendar_format_java(char out[CALENDAR_HTTP_MAX], int64_t seconds);

/* ---- parsing: each function reads exactly n bytes and returns false if they are invalid ---- */

/* These two accept a leap second, and the days 1 to 31 in every month. */
bool calendar_parse_basic(const char *p, size_t n, int64_t *seconds);
bool calendar_parse_http(const char *p, size_t n, int64_t *seconds);

/* Options of calendar_parse_iso(). Without any, it accepts YYYY-MM-DDThh:mm:ss, an optional
 * fraction, and either Z or an offset of the form +hh:mm. */
enum {
    ISO_PARTIAL_DATE = 1 << 0,     /* also YYYY, YYYY-MM and YYYY-MM-DD */
    ISO_ANY_DAY = 1 << 1,          /* the days 1 to 31 in every month */
    ISO_SPACE = 1 << 2,            /* a space in place of the T */
    ISO_OPTIONAL_SECONDS = 1 << 3, /* also hh:mm */
    ISO_LEAP_SECOND = 1 << 4,      /* also second 60 */
    ISO_EMPTY_FRACTION = 1 << 5,   /* a decimal point without digits */
    ISO_EXACT = 1 << 6,            /* rejects a fraction that is finer than a microsecond */
    ISO_LOOSE_ZONE = 1 << 7,       /* also +hh, +hhmm, and no zone, which means UTC */
    ISO_SLASHES = 1 << 8           /* also YYYY/MM/DD */
};

struct calendar_instant {
    int64_t seconds;
    uint32_t ns;
    bool is_truncated; /* the fraction was finer than a nanosecond */
};
/* Parses ISO 8601. The fraction is rounded down. */
bool calendar_parse_instant(const char *p, size_t n, unsigned options,
                            struct calendar_instant *out);
/* Like calendar_parse_instant(), with the fraction in microseconds, rounded down. */
bool calendar_parse_iso(const char *p, size_t n, unsigned options, int64_t *seconds, uint32_t *us);

#endif
