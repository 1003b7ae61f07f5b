/* row_time.c: see row_time.h. */
#include "client/common/rows/row_time.h"

#include <ctype.h>
#include <string.h>

#include "proto/util/strbuf.h"

enum { TEXT_MAX = 64, DATE_LEN = 10, FRACTION_AT = 19, NS_PER_S = 1000000000 };

static const char not_time[] = "is not an ISO 8601 or Unix timestamp";
static const char too_fine[] = "is more precise than a nanosecond";

static bool has_epoch_unit(int digits)
{
    return digits <= 19 && digits != 11 && digits != 14 && digits != 17;
}

static const char *parse_epoch(const struct number *x, struct calendar_instant *out)
{
    int digits = x->n_digits + x->exponent;
    if (!has_epoch_unit(digits)) {
        return "is out of range for a Unix timestamp in any unit";
    }
    /* the power of ten that converts the number to nanoseconds */
    int shift = digits <= 10 ? 9 : digits <= 13 ? 6 : digits <= 16 ? 3 : 0;
    number_i128 scaled = 0;
    bool is_exact = number_to_scaled(x, shift, NUMBER_DIGITS_MAX, &scaled);
    int64_t ns = (int64_t)scaled;
    if (!is_exact || ns != scaled) {
        return x->exponent + shift < 0 ? too_fine : "is a time after the year 2262";
    }
    out->seconds = ns / NS_PER_S - (ns % NS_PER_S < 0);
    out->ns = (uint32_t)((ns % NS_PER_S + NS_PER_S) % NS_PER_S);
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

static const char *parse_text(const char *p, size_t n, struct calendar_instant *out)
{
    char text[TEXT_MAX] = "";
    if (n < DATE_LEN || n >= sizeof text || memchr(p, '\0', n) != NULL) {
        return not_time;
    }
    for (size_t i = 0; i < n; i++) {
        text[i] = (i == 4 || i == 7) && p[i] == '/' ? '-' : (char)toupper((uint8_t)p[i]);
    }
    normalize_zone(text);
    char *point = strpbrk(text, ".,");
    if (point != NULL) {
        *point = '.';
    }
    const unsigned options = ISO_PARTIAL_DATE | ISO_SPACE | ISO_OPTIONAL_SECONDS | ISO_LOOSE_ZONE;
    if ((point != NULL && point - text != FRACTION_AT) ||
        !calendar_parse_instant(text, strlen(text), options, out)) {
        return not_time;
    }
    return out->is_truncated ? too_fine : NULL;
}

/* Parses YYYYMMDD[[T]hh[mm[ss[[.]fraction]][zone]]] in the years 1900 to 2099. */
static bool parse_compact(const char *p, size_t n, struct calendar_instant *out)
{
    if (n < 8 || !isdigit((uint8_t)p[4]) || (memcmp(p, "19", 2) != 0 && memcmp(p, "20", 2) != 0)) {
        return false;
    }
    char text[TEXT_MAX];
    struct strbuf iso = strbuf_fixed(text, sizeof text);
    size_t i = 4;
    strbuf_add(&iso, p, i);
    for (const char *mark = "--T::."; *mark != '\0' && i < n; mark++) {
        i += *mark == 'T' && i + 1 < n && (p[i] == 'T' || p[i] == ' ');
        if (!isdigit((uint8_t)p[i])) {
            break;
        }
        size_t len = i + 1 < n ? 2 : 1;
        strbuf_putc(&iso, *mark);
        strbuf_add(&iso, p + i, len);
        i += len;
    }
    strbuf_add(&iso, p + i, n - i);
    strbuf_puts(&iso, iso.len == strlen("YYYY-MM-DDThh") ? ":00" : "");
    return iso.dropped == 0 && parse_text(text, iso.len, out) == NULL;
}

bool row_time_is_compact(const char *text, size_t len)
{
    struct calendar_instant ignored;
    return parse_compact(text, len, &ignored);
}

bool row_time_has_two_meanings(const char *text, size_t len)
{
    struct number x;
    const struct json_node v = {.type = JSON_IS_TEXT, .text = text, .len = (uint32_t)len};
    if (len > TEXT_MAX || !json_node_number(&v, &x)) {
        return false;
    }
    int digits = x.n_digits + x.exponent;
    return digits > 8 && has_epoch_unit(digits) && row_time_is_compact(x.text, x.n);
}

const char *row_time_parse(const struct json_node *v, struct calendar_instant *out,
                           bool *is_ambiguous)
{
    struct number x;
    if (!json_node_number(v, &x)) {
        return parse_compact(v->text, v->len, out) ? NULL : parse_text(v->text, v->len, out);
    }
    int digits = x.n_digits + x.exponent;
    bool is_text = v->type == JSON_IS_TEXT;
    if (parse_compact(x.text, x.n, out)) {
        if (!has_epoch_unit(digits) || (is_text && digits == 8)) {
            return NULL;
        }
        if (digits == 8) {
            return "is ambiguous: it could be a date without separators or a Unix timestamp; write "
                   "it like 2026-01-31";
        }
        if (is_text && row_time_has_two_meanings(v->text, v->len)) {
            return "is ambiguous: " ROW_TIME_TWO_MEANINGS;
        }
        *is_ambiguous = true;
    }
    /* "2026" and "202601" are no seconds of January 1970 */
    bool partial_date = is_text && x.n_digits > 0 && digits < 9;
    return partial_date ? not_time : parse_epoch(&x, out);
}
