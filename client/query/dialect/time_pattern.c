/* time_pattern.c: see time_pattern.h. */
#include "client/query/dialect/time_pattern.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/util/calendar.h"

enum { HOUR_S = 3600, DAY_S = 86400, SECOND_US = 1000000, OFFSET_MAX_S = 18 * HOUR_S };

static const char *const month_names[] = {"January",   "February", "March",    "April",
                                          "May",       "June",     "July",     "August",
                                          "September", "October",  "November", "December"};
static const char *const day_names[] = {"Sunday",   "Monday", "Tuesday", "Wednesday",
                                        "Thursday", "Friday", "Saturday"};
static const char *const half_names[] = {"AM", "PM"};

/* The abbreviations of common zones. Other zones are formatted as GMT and their offset. */
static const struct zone_abbreviation {
    const char *standard, *daylight;
    int32_t offset_s;  /* of standard time; daylight saving time is an hour ahead */
    const char *zones; /* the last parts of their names, each between spaces */
} abbreviations[] = {
    {"UTC", NULL, 0, " UTC "},
    {"GMT", "BST", 0, " GMT London "},
    {"WET", "WEST", 0, " WET Lisbon "},
    {"CET", "CEST", 1 * HOUR_S,
     " CET Amsterdam Berlin Brussels Budapest Copenhagen Madrid Oslo Paris Prague Rome Stockholm "
     "Vienna Warsaw Zurich "},
    {"EET", "EEST", 2 * HOUR_S, " EET Athens Bucharest Helsinki Kiev Kyiv "},
    {"MSK", NULL, 3 * HOUR_S, " Moscow "},
    {"IST", NULL, 11 * HOUR_S / 2, " Calcutta Kolkata "},
    {"SGT", NULL, 8 * HOUR_S, " Singapore "},
    {"HKT", NULL, 8 * HOUR_S, " Hong_Kong "},
    {"JST", NULL, 9 * HOUR_S, " Tokyo "},
    {"KST", NULL, 9 * HOUR_S, " Seoul "},
    {"AEST", "AEDT", 10 * HOUR_S, " Brisbane Melbourne Sydney "},
    {"NZST", "NZDT", 12 * HOUR_S, " Auckland "},
    {"HST", NULL, -10 * HOUR_S, " Honolulu "},
    {"AKST", "AKDT", -9 * HOUR_S, " Anchorage "},
    {"PST", "PDT", -8 * HOUR_S, " Los_Angeles Pacific Vancouver "},
    {"MST", "MDT", -7 * HOUR_S, " Denver Mountain Phoenix "},
    {"CST", "CDT", -6 * HOUR_S, " Central Chicago "},
    {"EST", "EDT", -5 * HOUR_S, " Eastern New_York Toronto "},
};

/* ---- patterns ---- */

struct pattern_reader {
    const char *p;
    bool quoted;
};

struct pattern_item {
    enum { ITEM_END, ITEM_LITERAL, ITEM_FIELD, ITEM_OPEN, ITEM_CLOSE } kind;
    char letter;
    int count; /* of a field's letters */
};

static struct pattern_item read_item(struct pattern_reader *r)
{
    for (; r->p[0] == '\'' && r->p[1] != '\''; r->p++) {
        r->quoted = !r->quoted;
    }
    struct pattern_item item = {ITEM_LITERAL, *r->p, 1};
    if (item.letter == '\0') {
        return (struct pattern_item){.kind = ITEM_END};
    }
    if (!r->quoted && isalpha((unsigned char)item.letter)) {
        item.kind = ITEM_FIELD;
        item.count = (int)strspn(r->p, (const char[]){item.letter, '\0'});
    } else if (!r->quoted && (item.letter == '[' || item.letter == ']')) {
        item.kind = item.letter == '[' ? ITEM_OPEN : ITEM_CLOSE;
    }
    r->p += item.letter == '\'' ? 2 : item.count;
    return item;
}

static bool is_supported(struct pattern_item field)
{
    static const struct {
        const char *letters;
        int least, most;
    } counts[] = {{"yuMLE", 1, 4}, {"dHhKkms", 1, 2}, {"Dz", 1, 3},  {"S", 1, 9},
                  {"aO", 1, 1},    {"V", 2, 2},       {"XxZ", 1, 5}, {"O", 4, 4}};
    bool found = false;
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        found |= strchr(counts[i].letters, field.letter) != NULL &&
                 field.count >= counts[i].least && field.count <= counts[i].most;
    }
    return found;
}

bool time_pattern_check(const char *pattern, char err[ERR_MAX])
{
    struct pattern_reader r = {.p = pattern};
    int depth = 0;
    if (strlen(pattern) > TIME_PATTERN_MAX) {
        return err_fail(err, "a date pattern can have at most %d bytes", TIME_PATTERN_MAX);
    }
    for (struct pattern_item item; depth >= 0 && (item = read_item(&r)).kind != ITEM_END;) {
        depth += (item.kind == ITEM_OPEN) - (item.kind == ITEM_CLOSE);
        if (item.kind == ITEM_FIELD && !is_supported(item)) {
            return err_fail(err, "the date pattern '%.*s' is not supported: %s", item.count,
                            r.p - item.count,
                            item.letter == 'Y' ? "it is the year of the week. The year is yyyy"
                                               : "quote text, or use strftime() or strptime()");
        }
    }
    return (depth >= 0 && !r.quoted) ||
           err_fail(err, "the date pattern has an unmatched quote or bracket");
}

static bool is_zone_field(struct pattern_item item)
{
    return item.kind == ITEM_FIELD && strchr("VzOXxZ", item.letter) != NULL;
}

bool time_pattern_has_zone(const char *pattern)
{
    struct pattern_reader r = {.p = pattern};
    struct pattern_item item;
    do {
        item = read_item(&r);
    } while (item.kind != ITEM_END && !is_zone_field(item));
    return item.kind != ITEM_END;
}

/* ---- formatting ---- */

/* Appends an offset as `count` letters x do. */
static void format_offset(int32_t offset_s, int count, struct strbuf *out)
{
    const char *colon = count == 3 || count == 5 ? ":" : "";
    int32_t size = abs(offset_s);
    strbuf_printf(out, "%c%02d", offset_s < 0 ? '-' : '+', size / HOUR_S);
    if (count > 1 || size / 60 % 60 != 0) {
        strbuf_printf(out, "%s%02d", colon, size / 60 % 60);
    }
    if (count > 3 && size % 60 != 0) {
        strbuf_printf(out, "%s%02d", colon, size % 60);
    }
}

static void format_gmt_offset(int32_t offset_s, bool is_short, struct strbuf *out)
{
    int32_t minutes = abs(offset_s) / 60;
    strbuf_puts(out, "GMT");
    if (offset_s != 0 && is_short) {
        strbuf_printf(out, "%c%d", offset_s < 0 ? '-' : '+', minutes / 60);
        if (minutes % 60 != 0) {
            strbuf_printf(out, ":%02d", minutes % 60);
        }
    } else if (offset_s != 0) {
        format_offset(offset_s, 5, out);
    }
}

/* Returns NULL if the zone has no known abbreviation at this offset. */
static const char *find_abbreviation(const struct zoned_time *t)
{
    char word[TIME_ZONE_MAX + 2];
    const char *slash = strrchr(t->zone, '/');
    struct strbuf text = strbuf_fixed(word, sizeof word);
    strbuf_printf(&text, " %s ", slash != NULL ? slash + 1 : t->zone);
    for (size_t i = 0; i < ARRAY_LEN(abbreviations); i++) {
        const struct zone_abbreviation *a = &abbreviations[i];
        if (strstr(a->zones, word) != NULL) {
            return t->offset_s == a->offset_s            ? a->standard
                   : t->offset_s == a->offset_s + HOUR_S ? a->daylight
                                                         : NULL;
        }
    }
    return NULL;
}

static void format_zone(struct pattern_item field, const struct zoned_time *t, struct strbuf *out)
{
    int32_t fixed;
    bool is_name = field.letter == 'V' || field.letter == 'z';
    const char *abbreviation = field.letter == 'z' ? find_abbreviation(t) : NULL;
    if (abbreviation != NULL) {
        strbuf_puts(out, abbreviation);
    } else if (field.letter == 'V' || (is_name && time_zone_parse_offset(t->zone, &fixed))) {
        strbuf_puts(out, t->zone);
    } else if (is_name || field.letter == 'O' || (field.letter == 'Z' && field.count == 4)) {
        format_gmt_offset(t->offset_s, field.letter == 'O' && field.count == 1, out);
    } else if (field.letter == 'Z' && field.count < 4) {
        format_offset(t->offset_s, 2, out);
    } else if (t->offset_s == 0 && field.letter != 'x') {
        strbuf_putc(out, 'Z');
    } else {
        format_offset(t->offset_s, field.count, out);
    }
}

static int64_t get_number(struct pattern_item field, const struct calendar_time *c)
{
    switch (field.letter) {
    case 'y':
    case 'u':
        return field.count == 2 ? llabs(c->year) % 100 : c->year;
    case 'M':
    case 'L':
        return c->month;
    case 'd':
        return c->day;
    case 'D':
        return calendar_days(c->year, c->month, c->day) - calendar_days(c->year, 1, 1) + 1;
    case 'H':
        return c->hour;
    case 'k':
        return (c->hour + 23) % 24 + 1;
    case 'K':
        return c->hour % 12;
    case 'h':
        return (c->hour + 11) % 12 + 1;
    case 'm':
        return c->minute;
    default:
        return c->second;
    }
}

static bool is_month_name(struct pattern_item field)
{
    return (field.letter == 'M' || field.letter == 'L') && field.count > 2;
}

void time_pattern_format(const char *pattern, const struct zoned_time *t, struct strbuf *out)
{
    int64_t us = (t->local_us % SECOND_US + SECOND_US) % SECOND_US;
    const struct calendar_time c =
        calendar_from_seconds(t->local_us / SECOND_US - (t->local_us % SECOND_US < 0));
    struct pattern_reader r = {.p = pattern};
    for (struct pattern_item item; (item = read_item(&r)).kind != ITEM_END;) {
        if (item.kind != ITEM_FIELD) {
            strbuf_add(out, &item.letter, item.kind == ITEM_LITERAL);
        } else if (is_zone_field(item)) {
            format_zone(item, t, out);
        } else if (item.letter == 'E' || is_month_name(item)) {
            strbuf_printf(out, item.count == 4 ? "%s" : "%.3s",
                          item.letter == 'E' ? day_names[c.weekday] : month_names[c.month - 1]);
        } else if (item.letter == 'a') {
            strbuf_puts(out, half_names[c.hour / 12]);
        } else if (item.letter == 'S') {
            strbuf_printf(out, "%09" PRId64, us * 1000);
            strbuf_truncate(out, out->len - 9 + (size_t)item.count);
        } else {
            strbuf_printf(out, "%0*" PRId64, item.count, get_number(item, &c));
        }
    }
}

/* ---- parsing ---- */

struct time_parser {
    const char *p;
    int year, month, day, hour, minute, second, us;
    int day_of_year, weekday, half; /* -1 if the text has none */
    bool has_12_hours;
    struct zoned_time time;
};

/* Reads 1 to `digits` digits, and returns true if their value is in [least, most]. */
static bool read_number(const char **p, int digits, int least, int most, int *value)
{
    const char *start = *p;
    for (*value = 0; *p - start < digits && isdigit((unsigned char)**p); ++*p) {
        *value = *value * 10 + (**p - '0');
    }
    return *p > start && *value >= least && *value <= most;
}

/* Reads a name, or its first three letters, and sets *index to its position. */
static bool read_name(const char **p, const char *const *names, int n, int *index)
{
    for (*index = 0; *index < n; ++*index) {
        size_t len = strlen(names[*index]);
        len = strncasecmp(*p, names[*index], len) == 0 ? len : min_u64(len, 3);
        if (strncasecmp(*p, names[*index], len) == 0) {
            *p += len;
            return true;
        }
    }
    return false;
}

/* Reads any spelling of an offset. Returns false, and leaves *at unchanged, if there is none. */
static bool read_offset(const char **at, int32_t *offset_s)
{
    const char *p = *at;
    size_t prefix = strncmp(p, "UTC", 3) == 0 || strncmp(p, "GMT", 3) == 0 ? 3
                    : strncmp(p, "UT", 2) == 0 || *p == 'Z'                ? 1 + (*p == 'U')
                                                                           : 0;
    int parts[3] = {0};
    p += prefix;
    char sign = **at != 'Z' ? *p : '\0';
    if (sign == '+' || sign == '-') {
        p++;
        if (!read_number(&p, 2, 0, 18, &parts[0])) {
            return false;
        }
        for (size_t i = 1; i < 3 && strspn(p + (*p == ':'), "0123456789") >= 2; i++) {
            p += *p == ':';
            if (!read_number(&p, 2, 0, 59, &parts[i])) {
                return false;
            }
        }
    } else if (prefix == 0 || isalnum((unsigned char)*p)) {
        return false;
    }
    int32_t size = parts[0] * HOUR_S + parts[1] * 60 + parts[2];
    *offset_s = sign == '-' ? -size : size;
    *at = size <= OFFSET_MAX_S ? p : *at;
    return size <= OFFSET_MAX_S;
}

bool time_zone_parse_offset(const char *zone, int32_t *offset_s)
{
    return read_offset(&zone, offset_s) && *zone == '\0';
}

/* An offset determines the instant, even if the text also has a zone's name. */
static bool read_zone(struct time_parser *t, struct pattern_item field)
{
    int32_t offset_s;
    bool is_name = field.letter == 'V' || field.letter == 'z';
    bool found = read_offset(&t->p, &offset_s);
    size_t n = 0;
    while (!found && is_name && t->p[n] != '\0' &&
           (isalpha((unsigned char)t->p[n]) || (n > 0 && strchr("0123456789/_+-", t->p[n])))) {
        n++;
    }
    if (!found && (n == 0 || n >= TIME_ZONE_MAX)) {
        return false;
    }
    memcpy(t->time.zone, t->p, n);
    t->time.zone[n] = '\0';
    t->p += n;
    for (size_t i = 0; i < ARRAY_LEN(abbreviations) && !found && field.letter == 'z'; i++) {
        const struct zone_abbreviation *a = &abbreviations[i];
        bool is_daylight = a->daylight != NULL && strcmp(t->time.zone, a->daylight) == 0;
        found = is_daylight || strcmp(t->time.zone, a->standard) == 0;
        offset_s = a->offset_s + is_daylight * HOUR_S;
    }
    if (found && !(is_name && t->time.has_offset)) {
        t->time.has_offset = true;
        t->time.offset_s = offset_s;
    }
    return true;
}

static bool read_fraction(struct time_parser *t)
{
    const char *start = t->p;
    int ns;
    bool ok = read_number(&t->p, 9, 0, INT32_MAX, &ns);
    for (ptrdiff_t n = t->p - start; n < 9; n++) {
        ns *= 10;
    }
    t->us = ns / 1000;
    return ok;
}

static bool read_field(struct time_parser *t, struct pattern_item field)
{
    bool ok;
    switch (field.letter) {
    case 'y':
    case 'u':
        ok = read_number(&t->p, field.count == 2 ? 2 : 4, 0, 9999, &t->year);
        t->year += field.count == 2 ? 2000 : 0;
        return ok;
    case 'M':
    case 'L':
        ok = is_month_name(field) ? read_name(&t->p, month_names, 12, &t->month)
                                  : read_number(&t->p, 2, 1, 12, &t->month);
        t->month += is_month_name(field);
        return ok;
    case 'd':
        return read_number(&t->p, 2, 1, 31, &t->day);
    case 'D':
        return read_number(&t->p, 3, 1, 366, &t->day_of_year);
    case 'E':
        return read_name(&t->p, day_names, 7, &t->weekday);
    case 'a':
        return read_name(&t->p, half_names, 2, &t->half);
    case 'H':
    case 'k':
        t->has_12_hours = false;
        return read_number(&t->p, 2, field.letter == 'k', 23 + (field.letter == 'k'), &t->hour);
    case 'h':
    case 'K':
        t->has_12_hours = true;
        return read_number(&t->p, 2, field.letter == 'h', 11 + (field.letter == 'h'), &t->hour);
    case 'm':
        return read_number(&t->p, 2, 0, 59, &t->minute);
    case 's':
        return read_number(&t->p, 2, 0, 59, &t->second);
    case 'S':
        return read_fraction(t);
    default:
        return read_zone(t, field);
    }
}

/* Reads up to the end of the pattern or of an optional section, also if the text does not match.
 * Returns true if it does. */
static bool read_section(struct time_parser *t, struct pattern_reader *r)
{
    bool ok = true;
    for (struct pattern_item item = read_item(r); item.kind != ITEM_END && item.kind != ITEM_CLOSE;
         item = read_item(r)) {
        if (item.kind == ITEM_OPEN) {
            struct time_parser optional = *t;
            *t = read_section(&optional, r) ? optional : *t;
        } else if (item.kind == ITEM_FIELD) {
            ok = ok && read_field(t, item);
        } else {
            ok = ok && *t->p == item.letter;
            t->p += ok;
        }
    }
    return ok;
}

bool time_pattern_parse(const char *pattern, const char *text, struct zoned_time *out)
{
    struct time_parser t = {.p = text,
                            .year = 1970,
                            .month = 1,
                            .day = 1,
                            .day_of_year = -1,
                            .weekday = -1,
                            .half = -1};
    if (!read_section(&t, &(struct pattern_reader){.p = pattern}) || *t.p != '\0' ||
        t.day > (int)calendar_month_days(t.year, (unsigned)t.month)) {
        return false;
    }
    int64_t days = t.day_of_year > 0 ? calendar_days(t.year, 1, 1) + t.day_of_year - 1
                                     : calendar_days(t.year, (unsigned)t.month, (unsigned)t.day);
    int64_t hour = t.has_12_hours ? t.hour % 12 + (t.half == 1 ? 12 : 0) : t.hour % 24;
    *out = t.time;
    out->local_us =
        (days * DAY_S + hour * HOUR_S + (int64_t)t.minute * 60 + t.second) * SECOND_US + t.us;
    return days < calendar_days(t.year + 1, 1, 1);
}
