/* kinesis_types.c: parses types and intervals, and converts Java's date patterns and regular
 * expressions to DuckDB's syntax. */
#include <ctype.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_tree.h"
#include "proto/base.h"
#include "proto/util/str.h"

/* ---- types ---- */

static const struct {
    const char *name, *sql;
    enum kda_type type;
} types[] = {
    {"BOOLEAN", "BOOLEAN", KDA_OTHER},     {"TINYINT", "TINYINT", KDA_INTEGER},
    {"SMALLINT", "SMALLINT", KDA_INTEGER}, {"INTEGER", "INTEGER", KDA_INTEGER},
    {"INT", "INTEGER", KDA_INTEGER},       {"BIGINT", "BIGINT", KDA_INTEGER},
    {"REAL", "REAL", KDA_NUMBER},          {"FLOAT", "DOUBLE", KDA_NUMBER},
    {"DOUBLE", "DOUBLE", KDA_NUMBER},      {"DECIMAL", "DECIMAL", KDA_NUMBER},
    {"DEC", "DECIMAL", KDA_NUMBER},        {"NUMERIC", "DECIMAL", KDA_NUMBER},
    {"VARCHAR", "VARCHAR", KDA_TEXT},      {"CHAR", "VARCHAR", KDA_TEXT},
    {"CHARACTER", "VARCHAR", KDA_TEXT},    {"DATE", "DATE", KDA_OTHER},
    {"TIME", "TIME", KDA_OTHER},           {"TIMESTAMP", "TIMESTAMP", KDA_TIME},
};

enum kda_type kda_type_of(const char *sql)
{
    static const char *const whole[] = {"HUGEINT", "UBIGINT", "UINTEGER", "USMALLINT", "UTINYINT"};
    if (sql == NULL || sql[0] == '\0') {
        return KDA_ANY;
    }
    if (str_in_list_ignoring_case(sql, whole, ARRAY_LEN(whole))) {
        return KDA_INTEGER;
    }
    size_t n = strcspn(sql, "( ");
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        if (strlen(types[i].name) == n && strncasecmp(sql, types[i].name, n) == 0) {
            return types[i].type;
        }
    }
    return strcasecmp(sql, "TIMESTAMPTZ") == 0 ? KDA_TIME : KDA_OTHER;
}

/* Parses the optional length, or precision and scale, in parentheses after a type into v. Returns
 * how many numbers there were. */
static size_t parse_type_modifiers(struct kda *k, unsigned long v[2])
{
    size_t n = 0;
    if (kda_accept(k, "(")) {
        do {
            const struct kda_token *t = kda_consume(k);
            v[n++] = strtoul(t->text, NULL, 10);
            if (t->kind != KDA_DIGITS || v[n - 1] > 100000000) {
                kda_fail(k, t, "the length of a type is expected here");
            }
        } while (n < 2 && kda_accept(k, ","));
        kda_expect(k, ")");
    }
    return n;
}

struct kda_declared kda_declaration(struct kda *k)
{
    const struct kda_token *t = kda_consume(k);
    size_t i = 0;
    while (i < ARRAY_LEN(types) && !kda_is(t, types[i].name)) {
        i++;
    }
    if (i == ARRAY_LEN(types)) {
        kda_fail(k, t,
                 "the type %s is not supported; use VARCHAR for strings and DOUBLE for numbers",
                 t->kind == KDA_END ? "(missing)" : t->text);
        return (struct kda_declared){.sql = "VARCHAR", .type = KDA_TEXT};
    }
    struct kda_declared d = {.sql = types[i].sql, .type = types[i].type};
    kda_accept(k, kda_is(t, "DOUBLE") ? "PRECISION" : "VARYING");
    unsigned long v[2] = {0, 0};
    size_t n = parse_type_modifiers(k, v);
    if (d.type == KDA_TEXT) {
        d.length = (unsigned)(n > 0 ? v[0] : kda_is(t, "VARCHAR") ? 0 : 1);
    } else if (strcmp(d.sql, "DECIMAL") == 0) {
        d.sql = kda_format(k, "DECIMAL(%lu,%lu)", n > 0 ? v[0] : 19, v[1]);
        if (n > 0 && (v[0] == 0 || v[0] > 38 || v[1] > v[0])) {
            kda_fail(k, t, "the precision of DECIMAL must be 1 to 38");
        }
    }
    if (kda_accept(k, "WITHOUT")) {
        kda_expect(k, "TIME");
        kda_expect(k, "ZONE");
    }
    return d;
}

/* ---- intervals ---- */

static const struct {
    const char *name;
    int64_t us, months;
} units[] = {
    {"YEAR", 0, 12},         {"MONTH", 0, 1},         {"DAY", 86400000000, 0},
    {"HOUR", 3600000000, 0}, {"MINUTE", 60000000, 0}, {"SECOND", 1000000, 0},
};

static size_t unit_of(const struct kda_token *t)
{
    size_t i = 0;
    while (i < ARRAY_LEN(units) && !kda_is(t, units[i].name)) {
        i++;
    }
    return i;
}

bool kda_is_unit(const struct kda_token *t)
{
    return unit_of(t) < ARRAY_LEN(units);
}

static size_t parse_unit(struct kda *k)
{
    const struct kda_token *t = kda_consume(k);
    size_t i = unit_of(t);
    if (i == ARRAY_LEN(units)) {
        kda_fail(k, t, "YEAR, MONTH, DAY, HOUR, MINUTE or SECOND is expected here");
        i--;
    }
    unsigned long v[2];
    parse_type_modifiers(k, v);
    return i;
}

bool kda_unit(struct kda *k, int64_t *us, int64_t *months)
{
    size_t i = parse_unit(k);
    *us = units[i].us;
    *months = units[i].months;
    return !k->failed;
}

/* Parses an interval string like '1 02:03:04.5', whose fields have the units `first` to `last`,
 * into the node `to`. Returns false if it is malformed. */
static bool parse_interval(const char *p, size_t first, size_t last, struct kda_node *to)
{
    p += strspn(p, " ");
    int64_t sign = *p == '-' ? -1 : 1;
    p += *p == '-' || *p == '+';
    for (size_t i = first; i <= last; i++) {
        char *end = NULL;
        unsigned long v = isdigit((unsigned char)*p) ? strtoul(p, &end, 10) : ULONG_MAX;
        if (v > 100000000) {
            return false;
        }
        to->us += (int64_t)v * units[i].us;
        to->months += (int64_t)v * units[i].months;
        p = end;
        if (i == last && *p == '.' && units[i].us == 1000000) {
            int64_t part = 100000;
            for (p++; isdigit((unsigned char)*p); p++) {
                to->us += (*p - '0') * part;
                part /= 10;
            }
        }
        if (i < last && strchr(" :-", *p) != NULL && *p != '\0') {
            p++;
        }
    }
    p += strspn(p, " ");
    to->us *= sign;
    to->months *= sign;
    return *p == '\0';
}

struct kda_node *kda_interval(struct kda *k)
{
    int64_t sign = kda_accept(k, "-") ? -1 : 1;
    kda_accept(k, "+");
    const struct kda_token *t = kda_consume(k);
    struct kda_node *n = kda_constant(k, KDA_SPAN, "");
    n->kind = KDA_INTERVAL;
    if (t->kind != KDA_STRING) {
        kda_fail(k, t,
                 "expected a number in single quotes after INTERVAL, as in INTERVAL '1' MINUTE");
    }
    size_t first = parse_unit(k), last = kda_accept(k, "TO") ? parse_unit(k) : first;
    if (last < first || (first < 2) != (last < 2) || !parse_interval(t->text, first, last, n)) {
        kda_fail(k, t, "'%s' is not a valid %s interval", t->text, units[first].name);
    }
    n->us *= sign;
    n->months *= sign;
    return n;
}

/* ---- patterns ---- */

const char *kda_constant_text(struct kda *k, const struct kda_node *n, const char *what)
{
    size_t length = strlen(n->text);
    if (n->kind != KDA_CONSTANT || n->type != KDA_TEXT || length < 2) {
        kda_fail(k, n->at, "%s must be a string literal", what);
        return "";
    }
    char *text = kda_new(k, length), *o = text;
    for (const char *p = n->text + 1; p < n->text + length - 1; p++) {
        *o++ = *p;
        p += *p == '\'';
    }
    return text;
}

/* Maps a Java date pattern letter, repeated at least `from` times, to DuckDB's format specifiers
 * for printing and for parsing. */
static const struct {
    char letter;
    unsigned char from;
    const char *writes, *reads;
} letters[] = {
    {'y', 3, "%Y", "%Y"},  {'y', 2, "%y", "%y"},    {'y', 1, "%Y", "%Y"},  {'M', 4, "%B", "%B"},
    {'M', 3, "%b", "%b"},  {'M', 2, "%m", "%m"},    {'M', 1, "%-m", "%m"}, {'d', 2, "%d", "%d"},
    {'d', 1, "%-d", "%d"}, {'D', 3, "%j", "%j"},    {'D', 1, "%-j", "%j"}, {'H', 2, "%H", "%H"},
    {'H', 1, "%-H", "%H"}, {'h', 2, "%I", "%I"},    {'h', 1, "%-I", "%I"}, {'m', 2, "%M", "%M"},
    {'m', 1, "%-M", "%M"}, {'s', 2, "%S", "%S"},    {'s', 1, "%-S", "%S"}, {'S', 1, "%g", "%g"},
    {'a', 1, "%p", "%p"},  {'E', 4, "%A", "%A"},    {'E', 1, "%a", "%a"},  {'u', 1, "%u", NULL},
    {'z', 1, "UTC", "%z"}, {'Z', 1, "+0000", "%z"}, {'X', 1, "Z", "%z"},
};

static const char *find_date_specifier(char c, size_t n, bool reads)
{
    for (size_t i = 0; i < ARRAY_LEN(letters); i++) {
        if (letters[i].letter == c && n >= letters[i].from) {
            return reads ? letters[i].reads : letters[i].writes;
        }
    }
    return NULL;
}

const char *kda_time_format(struct kda *k, const struct kda_node *pattern, bool reads, bool *zone)
{
    const char *p = kda_constant_text(k, pattern, "the time pattern");
    char *out = kda_new(k, 6 * strlen(p) + 1), *o = out;
    bool quoted = false, half = strchr(p, 'a') != NULL;
    *zone = false;
    while (*p != '\0') {
        if (*p == '\'') {
            quoted = p[1] == '\'' ? quoted : !quoted;
            *o = '\'';
            o += p[1] == '\'';
            p += p[1] == '\'' ? 2 : 1;
        } else if (!quoted && isalpha((unsigned char)*p)) {
            char c = *p;
            size_t n = strspn(p, (char[]){c, '\0'});
            const char *found = find_date_specifier(c == 'h' && reads && !half ? 'H' : c, n, reads);
            if (found == NULL) {
                kda_fail(k, pattern->at, "the letter %c is not supported in a time pattern", c);
                return "";
            }
            *zone |= strchr("zZX", c) != NULL;
            o = kda_append(o, found);
            p += n;
        } else {
            *o = '%';
            o += *p == '%';
            *o++ = *p++;
        }
    }
    return out;
}

const char *kda_time_prefix(struct kda *k, const char *format)
{
    char *out = kda_new(k, 16 * strlen(format) + 2), *o = out;
    *o++ = '^';
    for (const char *p = format; *p != '\0'; p++) {
        if (*p == '%' && p[1] != '%') {
            p++;
            o = kda_append(o, *p == 'z'                     ? "(?:[+-][0-9:]+|[A-Z]+)"
                              : strchr("aAbBp", *p) != NULL ? "[A-Za-z]+"
                                                            : "[0-9]+");
            continue;
        }
        p += *p == '%';
        if (ispunct((unsigned char)*p)) {
            *o++ = '\\';
        }
        *o++ = *p;
    }
    return out;
}

/* Converts a Java regular expression to RE2's syntax, and sets *groups to its number of capture
 * groups. Reports an error for constructs that RE2 lacks. */
const char *kda_regex(struct kda *k, const struct kda_node *pattern, unsigned *groups)
{
    static const char *const unsupported[] = {"(?=", "(?!", "(?<=", "(?<!", "(?>",
                                              "*+",  "++",  "?+",   "}+"};
    const char *p = kda_constant_text(k, pattern, "a regular expression");
    char *out = kda_new(k, 2 * strlen(p) + 1), *o = out;
    bool inside = false;
    for (*groups = 0; *p != '\0'; p++) {
        for (size_t i = 0; i < ARRAY_LEN(unsupported) && !inside; i++) {
            if (strncmp(p, unsupported[i], strlen(unsupported[i])) == 0) {
                kda_fail(k, pattern->at, "%s in a regular expression is not supported",
                         unsupported[i]);
            }
        }
        if (*p == '\\' && p[1] != '\0') {
            if (isdigit((unsigned char)p[1]) && p[1] != '0') {
                kda_fail(k, pattern->at, "\\%c in a regular expression is not supported", p[1]);
            }
            *o++ = *p++;
        } else if (*p == '[' || *p == ']') {
            inside = *p == '[';
        } else if (*p == '(' && !inside) {
            bool named = strncmp(p, "(?<", 3) == 0;
            *groups += p[1] != '?' || named;
            if (named) {
                o = kda_append(o, "(?P");
                p += 2;
            }
        }
        *o++ = *p;
    }
    return out;
}
