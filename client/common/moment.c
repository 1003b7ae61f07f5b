/* Timestamp parsing; see moment.h. */
#include "client/common/moment.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/base.h"

#define DIGITS "0123456789"

/* Returns true if the `len` bytes are the unit's letter, or its name in the singular or plural. */
static bool is_unit(const char *p, size_t len, const char *name)
{
    size_t n = strlen(name);
    return (len == 1 || len == n || (len == n + 1 && p[n] == 's')) &&
           strncmp(p, name, len < n ? len : n) == 0;
}

/* Parses "2h" or "2 hours", followed by `suffix`. */
static bool parse_relative_time(const char *text, const char *suffix, uint64_t now_ms, uint64_t *ms)
{
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"second", 1e3},  {"sec", 1e3},     {"minute", 60e3},  {"min", 60e3},
                 {"hour", 3600e3}, {"day", 86400e3}, {"week", 604800e3}};
    const char *unit = text + strspn(text, DIGITS);
    unit += *unit == '.' ? 1 + strspn(unit + 1, DIGITS) : 0;
    unit += *unit == ' ';
    size_t len = strcspn(unit, " ");
    for (size_t i = 0; isdigit((unsigned char)text[0]) && i < ARRAY_LEN(units); i++) {
        if (is_unit(unit, len, units[i].name) && strcmp(unit + len, suffix) == 0) {
            double back = strtod(text, NULL) * units[i].ms;
            *ms = back < (double)now_ms ? now_ms - (uint64_t)back : 0;
            return true;
        }
    }
    return false;
}

/* Parses a UTC offset ("+02:00", "+0200", "+02", "Z", "UTC", "GMT" or empty) that must end the
 * string. Returns false if it is invalid. */
static bool read_offset(const char *p, int64_t *offset_s)
{
    *offset_s = 0;
    if (*p == 'Z' || *p == 'z') {
        return p[1] == '\0';
    }
    if (*p != '+' && *p != '-') {
        return *p == '\0' || strcmp(p, "UTC") == 0 || strcmp(p, "GMT") == 0;
    }
    unsigned digits[4] = {0}, n = 0;
    for (const char *d = p + 1; *d != '\0'; d++) {
        if (isdigit((unsigned char)*d) && n < 4) {
            digits[n++] = (unsigned)(*d - '0');
        } else if (*d != ':' || n != 2) {
            return false;
        }
    }
    unsigned hours = 10 * digits[0] + digits[1], minutes = 10 * digits[2] + digits[3];
    *offset_s = (*p == '-' ? -1 : 1) * (int64_t)(hours * 3600 + minutes * 60);
    return (n == 2 || n == 4) && hours < 24 && minutes < 60;
}

static bool read_date(const char *rest, struct tm *tm, uint64_t *ms)
{
    double fraction = 0;
    int64_t offset_s = 0;
    if (*rest == 'T' || *rest == 't' || *rest == ' ') {
        char *end = strptime(rest + 1, "%H:%M:%S", tm);
        if (end != NULL && (*end == '.' || *end == ',') && isdigit((unsigned char)end[1])) {
            for (double unit = 1; isdigit((unsigned char)*++end);) {
                unit /= 10;
                fraction += (*end - '0') * unit;
            }
        }
        end = end != NULL ? end : strptime(rest + 1, "%H:%M", tm);
        if (end == NULL) {
            return false;
        }
        end += *end == ' ' && end[1] != '\0';
        if (!read_offset(end, &offset_s)) {
            return false;
        }
    } else if (strcmp(rest, "Z") != 0 && *rest != '\0') {
        return false;
    }
    int day = tm->tm_mday;
    /* normalizes February 31 to a day in March, which the next line detects */
    int64_t s = timegm(tm);
    if (tm->tm_mday != day || s - offset_s < 0) {
        return false;
    }
    *ms = (uint64_t)(s - offset_s) * 1000 + (uint64_t)(fraction * 1000 + 0.5);
    return true;
}

bool moment_parse(const char *text, uint64_t now_ms, uint64_t *ms)
{
    enum { SECONDS_DIGITS_MAX = 11 };
    struct tm tm = {0};
    if (text[0] == '-') {
        return parse_relative_time(text + 1, "", now_ms, ms);
    }
    if (parse_relative_time(strcmp(text, "now") == 0 ? "0s ago" : text, " ago", now_ms, ms)) {
        return true;
    }
    char *end = strptime(text, "%Y-%m-%d", &tm);
    if (end != NULL) {
        return read_date(end, &tm, ms);
    }
    size_t digits = strspn(text, "0123456789");
    double n = strtod(text, &end);
    if (digits == 0 || *end != '\0' || strspn(text, "0123456789.") != strlen(text) || n > 1e15) {
        return false;
    }
    *ms = digits > SECONDS_DIGITS_MAX ? (uint64_t)n : (uint64_t)(n * 1000 + 0.5);
    return true;
}
