/* calendar.c: the conversions count in eras of 400 years, and let each year begin in March so that
 * the leap day comes last. */
#include "proto/util/calendar.h"

#include <inttypes.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"

enum { DAY_S = 86400, ERA_DAYS = 146097, EPOCH_DAYS = 719468 /* from 0000-03-01 to 1970-01-01 */ };

static const char month_names[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                        "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
static const char weekday_names[7][4] = {"Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"};

static int64_t floor_div(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

static int64_t floor_mod(int64_t a, int64_t b)
{
    return (a % b + b) % b;
}

int64_t calendar_days(int64_t year, unsigned month, unsigned day)
{
    year -= month <= 2;
    int64_t year_of_era = floor_mod(year, 400);
    int64_t day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + (int64_t)day - 1;
    int64_t day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    return floor_div(year, 400) * ERA_DAYS + day_of_era - EPOCH_DAYS;
}

unsigned calendar_month_days(int64_t year, unsigned month)
{
    static const uint8_t days[12] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    sluice_assert(month >= 1 && month <= 12);
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    return days[month - 1] + (month == 2 && leap);
}

struct calendar_time calendar_from_seconds(int64_t seconds)
{
    int64_t days = floor_div(seconds, DAY_S);
    unsigned second_of_day = (unsigned)floor_mod(seconds, DAY_S);
    unsigned day_of_era = (unsigned)floor_mod(days + EPOCH_DAYS, ERA_DAYS);
    unsigned year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    unsigned day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    unsigned from_march = (5 * day_of_year + 2) / 153;
    unsigned month = (from_march + 2) % 12 + 1;
    return (struct calendar_time){
        .year = floor_div(days + EPOCH_DAYS, ERA_DAYS) * 400 + year_of_era + (month <= 2),
        .month = month,
        .day = day_of_year - (153 * from_march + 2) / 5 + 1,
        .hour = second_of_day / 3600,
        .minute = second_of_day / 60 % 60,
        .second = second_of_day % 60,
        .weekday = (unsigned)floor_mod(days + 4, 7), /* 1970-01-01 was a Thursday */
    };
}

int64_t calendar_clamp(int64_t seconds)
{
    const int64_t first = -62167219200, last = 253402300799;
    return seconds < first ? first : seconds > last ? last : seconds;
}

/* ---- formatting ---- */

/* Returns a builder on `out` that holds the date and the time of day. */
static struct strbuf begin_iso(char out[CALENDAR_TEXT_MAX], int64_t seconds)
{
    struct calendar_time t = calendar_from_seconds(seconds);
    struct strbuf b = strbuf_fixed(out, CALENDAR_TEXT_MAX);
    strbuf_printf(&b, "%04" PRId64 "-%02u-%02uT%02u:%02u:%02u", t.year, t.month, t.day, t.hour,
                  t.minute, t.second);
    return b;
}

char *calendar_format_iso(char out[CALENDAR_TEXT_MAX], int64_t seconds)
{
    struct strbuf b = begin_iso(out, seconds);
    strbuf_putc(&b, 'Z');
    return out;
}

char *calendar_format_iso_ms(char out[CALENDAR_TEXT_MAX], uint64_t ms)
{
    struct strbuf b = begin_iso(out, (int64_t)(ms / 1000));
    strbuf_printf(&b, ".%03uZ", (unsigned)(ms % 1000));
    return out;
}

char *calendar_format_basic(char out[CALENDAR_BASIC_MAX], int64_t seconds)
{
    struct calendar_time t = calendar_from_seconds(calendar_clamp(seconds));
    struct strbuf b = strbuf_fixed(out, CALENDAR_BASIC_MAX);
    strbuf_printf(&b, "%04" PRId64 "%02u%02uT%02u%02u%02uZ", t.year, t.month, t.day, t.hour,
                  t.minute, t.second);
    return out;
}

char *calendar_format_http(char out[CALENDAR_HTTP_MAX], int64_t seconds)
{
    struct calendar_time t = calendar_from_seconds(calendar_clamp(seconds));
    struct strbuf b = strbuf_fixed(out, CALENDAR_HTTP_MAX);
    strbuf_printf(&b, "%s, %02u %s %04" PRId64 " %02u:%02u:%02u GMT", weekday_names[t.weekday],
                  t.day, month_names[t.month - 1], t.year, t.hour, t.minute, t.second);
    return out;
}

char *calendar_format_java(char out[CALENDAR_HTTP_MAX], int64_t seconds)
{
    struct calendar_time t = calendar_from_seconds(calendar_clamp(seconds));
    struct strbuf b = strbuf_fixed(out, CALENDAR_HTTP_MAX);
    strbuf_printf(&b, "%s %s %02u %02u:%02u:%02u UTC %04" PRId64, weekday_names[t.weekday],
                  month_names[t.month - 1], t.day, t.hour, t.minute, t.second, t.year);
    return out;
}

/* ---- parsing ---- */

struct date_scanner {
    const char *p, *end;
};

static bool at_end(const struct date_scanner *s)
{
    return s->p == s->end;
}

static bool at_digit(const struct date_scanner *s)
{
    return !at_end(s) && *s->p >= '0' && *s->p <= '9';
}

/* Consumes c if it comes next. */
static bool scan_char(struct date_scanner *s, char c)
{
    bool found = !at_end(s) && *s->p == c;
    s->p += found;
    return found;
}

/* Consumes a number of exactly n digits. Returns false if it is missing or above max. */
static bool scan_number(struct date_scanner *s, unsigned n, unsigned max, unsigned *out)
{
    *out = 0;
    for (unsigned i = 0; i < n; i++) {
        if (!at_digit(s)) {
            return false;
        }
        *out = *out * 10 + (unsigned)(*s->p++ - '0');
    }
    return *out <= max;
}

static bool scan_year(struct date_scanner *s, struct calendar_time *t)
{
    unsigned year;
    bool found = scan_number(s, 4, 9999, &year);
    t->year = year;
    return found;
}

static bool scan_month_name(struct date_scanner *s, struct calendar_time *t)
{
    for (unsigned i = 0; i < 12 && s->end - s->p >= 3; i++) {
        if (memcmp(s->p, month_names[i], 3) == 0) {
            s->p += 3;
            t->month = i + 1;
            return true;
        }
    }
    return false;
}

/* Converts a scanned time. Returns false if its month or day is 0. */
static bool to_seconds(const struct calendar_time *t, int64_t *seconds)
{
    if (t->month == 0 || t->day == 0) {
        return false;
    }
    unsigned second_of_day = t->hour * 3600 + t->minute * 60 + t->second;
    *seconds = calendar_days(t->year, t->month, t->day) * DAY_S + second_of_day;
    return true;
}

bool calendar_parse_basic(const char *p, size_t n, int64_t *seconds)
{
    if (n != 16) {
        return false;
    }
    struct date_scanner s = {p, p + n};
    struct calendar_time t = {0};
    return scan_year(&s, &t) && scan_number(&s, 2, 12, &t.month) &&
           scan_number(&s, 2, 31, &t.day) && scan_char(&s, 'T') &&
           scan_number(&s, 2, 23, &t.hour) && scan_number(&s, 2, 59, &t.minute) &&
           scan_number(&s, 2, 60, &t.second) && scan_char(&s, 'Z') && to_seconds(&t, seconds);
}

bool calendar_parse_http(const char *p, size_t n, int64_t *seconds)
{
    if (n != 29 || memcmp(p + 3, ", ", 2) != 0 || memcmp(p + 25, " GMT", 4) != 0) {
        return false;
    }
    struct date_scanner s = {p + 5, p + n}; /* the weekday is not checked */
    struct calendar_time t = {0};
    return scan_number(&s, 2, 31, &t.day) && scan_char(&s, ' ') && scan_month_name(&s, &t) &&
           scan_char(&s, ' ') && scan_year(&s, &t) && scan_char(&s, ' ') &&
           scan_number(&s, 2, 23, &t.hour) && scan_char(&s, ':') &&
           scan_number(&s, 2, 59, &t.minute) && scan_char(&s, ':') &&
           scan_number(&s, 2, 60, &t.second) && to_seconds(&t, seconds);
}

static bool scan_iso_date(struct date_scanner *s, unsigned options, struct calendar_time *t)
{
    bool partial = options & ISO_PARTIAL_DATE;
    t->month = t->day = 1;
    if (!scan_year(s, t)) {
        return false;
    }
    if (partial && at_end(s)) {
        return true;
    }
    char separator = options & ISO_SLASHES && !at_end(s) && *s->p == '/' ? '/' : '-';
    if (!scan_char(s, separator) || !scan_number(s, 2, 12, &t->month) || t->month == 0) {
        return false;
    }
    if (partial && at_end(s)) {
        return true;
    }
    unsigned days = options & ISO_ANY_DAY ? 31 : calendar_month_days(t->year, t->month);
    return scan_char(s, separator) && scan_number(s, 2, days, &t->day);
}

static bool scan_iso_clock(struct date_scanner *s, unsigned options, struct calendar_time *t)
{
    if (!(scan_char(s, 'T') || (options & ISO_SPACE && scan_char(s, ' '))) ||
        !scan_number(s, 2, 23, &t->hour) || !scan_char(s, ':') ||
        !scan_number(s, 2, 59, &t->minute)) {
        return false;
    }
    if (!scan_char(s, ':')) {
        return options & ISO_OPTIONAL_SECONDS;
    }
    return scan_number(s, 2, options & ISO_LEAP_SECOND ? 60 : 59, &t->second);
}

static bool scan_iso_fraction(struct date_scanner *s, unsigned options,
                              struct calendar_instant *out)
{
    if (!scan_char(s, '.')) {
        return true;
    }
    if (!at_digit(s)) {
        return options & ISO_EMPTY_FRACTION;
    }
    for (uint32_t weight = 100000000; at_digit(s); s->p++, weight /= 10) {
        out->is_truncated |= weight == 0 && *s->p != '0';
        out->ns += (uint32_t)(*s->p - '0') * weight;
    }
    return !(options & ISO_EXACT) || (out->ns % 1000 == 0 && !out->is_truncated);
}

/* Sets *offset_s to the seconds by which the zone is ahead of UTC. */
static bool scan_iso_zone(struct date_scanner *s, unsigned options, int64_t *offset_s)
{
    bool loose = options & ISO_LOOSE_ZONE;
    if (scan_char(s, 'Z') || (loose && at_end(s))) {
        return true;
    }
    unsigned hours, minutes = 0;
    bool west = scan_char(s, '-');
    if (!(west || scan_char(s, '+')) || !scan_number(s, 2, 23, &hours)) {
        return false;
    }
    if (!(loose && at_end(s)) &&
        !((scan_char(s, ':') || loose) && scan_number(s, 2, 59, &minutes))) {
        return false;
    }
    *offset_s = (int64_t)(hours * 60 + minutes) * (west ? -60 : 60);
    return true;
}

bool calendar_parse_instant(const char *p, size_t n, unsigned options, struct calendar_instant *out)
{
    *out = (struct calendar_instant){0};
    if (n < 4) {
        return false;
    }
    struct date_scanner s = {p, p + n};
    struct calendar_time t = {0};
    int64_t offset_s = 0;
    if (!scan_iso_date(&s, options, &t)) {
        return false;
    }
    if (!(options & ISO_PARTIAL_DATE && at_end(&s)) &&
        !(scan_iso_clock(&s, options, &t) && scan_iso_fraction(&s, options, out) &&
          scan_iso_zone(&s, options, &offset_s))) {
        return false;
    }
    if (!at_end(&s) || !to_seconds(&t, &out->seconds)) {
        return false;
    }
    out->seconds -= offset_s;
    return true;
}

bool calendar_parse_iso(const char *p, size_t n, unsigned options, int64_t *seconds, uint32_t *us)
{
    struct calendar_instant t;
    bool ok = calendar_parse_instant(p, n, options, &t);
    *seconds = ok ? t.seconds : *seconds;
    *us = t.ns / 1000;
    return ok;
}
