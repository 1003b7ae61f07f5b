/* time_calls.c: the calls of Flink SQL and ksqlDB that parse or format a time with a zone, or with
 * a pattern that strftime() cannot express. They use the functions of time_functions.h. */
#include <string.h>

#include "client/query/dialect/passes.h"
#include "client/query/dialect/time_pattern.h"
#include "proto/base.h"

/* The instant of a local time. Where a change of the clocks skips or repeats that time, Java takes
 * the offset before the change. DuckDB takes the later one for a repeated time. */
#define IN_ZONE(time, zone) "timezone(__zone_name(" zone "), " time ")"
#define OFFSET(zone) "to_seconds(__zone_offset(" zone "))"
#define AS_A_DAY_EARLIER(local, zone) IN_ZONE(local " - INTERVAL 1 DAY", zone) " + INTERVAL 24 HOUR"
#define IS_EARLIER(local, zone) IN_ZONE(AS_A_DAY_EARLIER(local, zone), zone) " = " local
#define CHOOSE(condition, a, b) "CASE WHEN " condition " THEN " a " ELSE " b " END"
#define TO_INSTANT(local, zone) \
    CHOOSE(IS_EARLIER(local, zone), AS_A_DAY_EARLIER(local, zone), IN_ZONE(local, zone)) \
    " - " OFFSET(zone)
#define TO_LOCAL(instant, zone) IN_ZONE(instant, zone) " + " OFFSET(zone)

#define LOCAL "__parse_time($1, $2)"
#define PARSE_IN(zone) "timezone('UTC', " TO_INSTANT(LOCAL, "__parse_zone($1, $2, " zone ")") ")"
#define FORMAT(time) "__format_time(" time ", $2, " time ", 'UTC')"
#define FORMAT_IN_ZONE(instant) \
    "__format_time(" TO_LOCAL(instant, "$3") ", $2, timezone('UTC', " instant "), $3)"

enum time_use {
    TIME_PARSES,
    TIME_FORMATS,
    TIME_CONVERTS /* has no pattern */
};

/* In `sql`, # is the parsed time in UTC. The second argument is the pattern. */
static const struct time_mapping {
    const char *names;
    size_t arguments;
    enum time_use use;
    bool has_plain_form; /* functions.c translates the call if strftime() has its pattern */
    const char *sql;
} mappings[] = {
    {"stringtotimestamp", 2, TIME_PARSES, true, "epoch_ms(#)"},
    {"stringtotimestamp", 3, TIME_PARSES, false, "epoch_ms(#)"},
    {"parse_timestamp|to_timestamp", 2, TIME_PARSES, true, "#"},
    {"parse_timestamp", 3, TIME_PARSES, false, "#"},
    {"to_timestamp_ltz", 2, TIME_PARSES, false, "timezone('UTC', #)"},
    {"to_timestamp_ltz", 3, TIME_PARSES, false, "timezone('UTC', #)"},
    {"unix_timestamp", 2, TIME_PARSES, false, "CAST(floor(epoch(#)) AS BIGINT)"},
    {"parse_date|to_date", 2, TIME_PARSES, true, "CAST(" LOCAL " AS DATE)"},
    {"parse_time", 2, TIME_PARSES, false, "CAST(" LOCAL " AS TIME)"},
    {"stringtodate", 2, TIME_PARSES, false, "(CAST(" LOCAL " AS DATE) - DATE '1970-01-01')"},

    {"date_format|format_date|format_timestamp", 2, TIME_FORMATS, true,
     FORMAT("CAST($1 AS TIMESTAMP)")},
    {"format_timestamp", 3, TIME_FORMATS, false, FORMAT_IN_ZONE("CAST($1 AS TIMESTAMPTZ)")},
    {"timestamptostring", 2, TIME_FORMATS, true, FORMAT("epoch_ms(CAST($1 AS BIGINT))")},
    {"timestamptostring", 3, TIME_FORMATS, false,
     FORMAT_IN_ZONE("make_timestamptz(CAST(($1) * 1000.0 AS BIGINT))")},
    {"from_unixtime", 2, TIME_FORMATS, true, FORMAT("CAST(to_timestamp($1) AS TIMESTAMP)")},
    {"format_time", 2, TIME_FORMATS, false, FORMAT("DATE '1970-01-01' + CAST($1 AS TIME)")},
    {"datetostring", 2, TIME_FORMATS, false, FORMAT("DATE '1970-01-01' + CAST($1 AS INTEGER)")},

    /* takes and returns a string in Flink, and a timestamp in ksqlDB */
    {"convert_tz", 3, TIME_CONVERTS, false,
     "cast_to_type(" TO_LOCAL(TO_INSTANT("CAST($1 AS TIMESTAMP)", "$2"), "$3") ", $1)"},
};

/* Validates a pattern that is a literal. Returns true if the pattern may have a zone. */
static bool check_pattern(struct editor *e, struct token_range pattern)
{
    const struct script_token *t = &e->tokens[pattern.begin].token;
    char text[TIME_PATTERN_MAX + 2], err[ERR_MAX];
    struct strbuf unquoted = strbuf_fixed(text, sizeof text);
    if (pattern.begin + 1 != pattern.end || t->p[0] != '\'') {
        return true;
    }
    for (size_t i = 1; i + 1 < t->n; i += t->p[i] == '\'' ? 2 : 1) {
        strbuf_putc(&unquoted, t->p[i]);
    }
    if (!time_pattern_check(text, err)) {
        editor_fail(e, pattern.begin, "%s", err);
        return false;
    }
    return time_pattern_has_zone(text);
}

static const struct time_mapping *find_mapping(struct editor *e, size_t i,
                                               struct token_range arguments[3])
{
    size_t n = editor_split(e, editor_inside(e, i + 1), arguments, 3);
    for (const struct time_mapping *m = mappings; m < mappings + ARRAY_LEN(mappings); m++) {
        if (m->arguments != n || !editor_is(e, i, m->names)) {
            continue;
        }
        bool is_precision = editor_kind(e, arguments[1].begin) != SCRIPT_STRING && n == 2 &&
                            editor_is(e, i, "to_timestamp_ltz");
        bool is_plain =
            m->has_plain_form && dialect_pattern_converts(e, arguments[1], m->use == TIME_PARSES);
        return is_precision || is_plain ? NULL : m;
    }
    return NULL;
}

bool dialect_rewrite_time_call(struct editor *e, size_t i)
{
    struct token_range arguments[3] = {{0, 0}};
    const struct time_mapping *m = e->options->revision_0 ? NULL : find_mapping(e, i, arguments);
    if (m == NULL || editor_name_exists(e, i, DIALECT_FUNCTION)) {
        return false;
    }
    bool has_zone = m->use != TIME_CONVERTS && check_pattern(e, arguments[1]);
    const char *mark = strchr(m->sql, '#'), *sql = m->sql;
    if (mark != NULL) {
        const char *parsed = m->arguments == 3 ? PARSE_IN("$3")
                             : has_zone        ? PARSE_IN("'UTC'")
                                               : LOCAL;
        sql = editor_format(e, "%.*s%s%s", (int)(mark - sql), sql, parsed, mark + 1);
    }
    editor_replace(e, tokens_between(i, editor_skip(e, i + 1)), dialect_expand(e, sql, arguments));
    return true;
}
