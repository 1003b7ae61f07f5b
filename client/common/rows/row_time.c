/* row_time.c: see row_time.h. */
#include "client/common/rows/row_time.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "client/common/rows/exact_number.h"
#include "proto/util/calendar.h"

enum { TEXT_MAX = 64, DATE_LEN = 10, NS_PER_S = 1000000000 };

static const char not_time[] = "is not an ISO 8601 or Unix timestamp";
static const char too_fine[] = "is more precise than a nanosecond";

static const char *parse_epoch(const struct exact_number *x, struct row_time *out)
{
    int digits = exact_number_magnitude(x);
    if (digits > 19 || digits == 11 || digits == 14 || digits == 17) {
        return "is out of range for a Unix timestamp in any unit";
    }
    /* the power of ten that converts the number to nanoseconds */
    int shift = digits <= 10 ? 9 : digits <= 13 ? 6 : digits <= 16 ? 3 : 0;
    int64_t ns;
    if (!exact_number_to_int64(x, shift, &ns)) {
        return x->exponent + shift < 0 ? too_fine : "is a time after the year 2262";
    }
    out->seconds = ns / NS_PER_S - (ns % NS_PER_S < 0);
    out->ns = (uint32_t)((ns % NS_PER_S + NS_PER_S) % NS_PER_S);
    return NULL;
}

/* Removes the fraction of a second from `text`, and converts it. */
static const char *cut_fraction(char *text, uint32_t *ns)
{
    char *point = strpbrk(text, ".,");
    size_t n = point != NULL ? strspn(point + 1, "0123456789") : 0;
    *ns = 0;
    if (point == NULL) {
        return NULL;
    }
    if (point - text != sizeof "2026-01-31T12:00:00" - 1 || n == 0) {
        return not_time;
    }
    if (n > 9 && strspn(point + 10, "0") < n - 9) {
        return too_fine;
    }
    for (size_t i = 1; i <= 9; i++) {
        *ns = *ns * 10 + (i <= n ? (uint32_t)(point[i] - '0') : 0);
    }
    memmove(point, point + 1 + n, strlen(point + 1 + n) + 1);
    return NULL;
}

/* Rewrites the zones " UTC", " GMT" and " +0100" as ISO 8601 spells them. */
static void normalize_zone(char *text)
{
    char *space = strlen(text) > DATE_LEN ? strchr(text + DATE_LEN + 1, ' ') : NULL;
    if (space != NULL && (strcmp(space, " UTC") == 0 || strcmp(space, " GMT") == 0)) {
        *space = '\0';
    } else if (space != NULL && (space[1] == '+' || space[1] == '-' || space[1] == 'Z')) {
        memmove(space, space + 1, strlen(space));
    }
}

static const char *parse_text(const char *p, size_t n, struct row_time *out)
{
    char text[TEXT_MAX] = "";
    if (n < DATE_LEN || n >= sizeof text || memchr(p, '\0', n) != NULL) {
        return not_time;
    }
    for (size_t i = 0; i < n; i++) {
        text[i] = (i == 4 || i == 7) && p[i] == '/' ? '-' : (char)toupper((uint8_t)p[i]);
    }
    normalize_zone(text);
    const char *problem = cut_fraction(text, &out->ns);
    uint32_t us;
    const unsigned options = ISO_PARTIAL_DATE | ISO_SPACE | ISO_OPTIONAL_SECONDS | ISO_LOOSE_ZONE;
    if (problem == NULL && !calendar_parse_iso(text, strlen(text), options, &out->seconds, &us)) {
        return not_time;
    }
    return problem;
}

static bool parse_compact_date(const char *p, size_t n, struct row_time *out)
{
    if (n != 8 || (memcmp(p, "19", 2) != 0 && memcmp(p, "20", 2) != 0)) {
        return false;
    }
    char text[DATE_LEN + 1];
    int len = snprintf(text, sizeof text, "%.4s-%.2s-%.2s", p, p + 4, p + 6);
    return parse_text(text, (size_t)len, out) == NULL;
}

const char *row_time_parse(const struct json_node *v, struct row_time *out)
{
    struct exact_number x;
    if (parse_compact_date(v->text, v->len, out)) {
        return v->type == JSON_IS_TEXT
                   ? NULL
                   : "is ambiguous: it could be a date or a Unix timestamp in seconds";
    }
    if (!exact_number_parse(v->text, v->len, &x)) {
        return parse_text(v->text, v->len, out);
    }
    /* "2026" and "202601" are no seconds of January 1970 */
    bool partial_date = v->type == JSON_IS_TEXT && x.n_digits > 0 && exact_number_magnitude(&x) < 9;
    return partial_date ? not_time : parse_epoch(&x, out);
}
