/* times.c: time columns, durations and date patterns. */
#include <string.h>

#include "client/query/dialect/passes.h"
#include "proto/base.h"

/* ---- virtual columns ---- */

/* Returns true if an input has a column `name`, or the text defines one or uses it for a table. */
static bool is_real_name(const struct editor *e, const char *name)
{
    bool used = false;
    for (size_t i = 0; i < e->n; i++) {
        if (!editor_is_named(e, i, name) || editor_is(e, i + 1, "(")) {
            continue;
        }
        bool repeats = editor_is(e, i - 1, "as") && editor_is_named(e, i - 2, name);
        if ((editor_ends_operand(e, i - 1) && !repeats) || editor_is(e, i - 1, "from|join") ||
            editor_is(e, i + 1, ".|:|timestamp|timestamptz|bigint|varchar|double") ||
            (!used && editor_name_exists(e, i, DIALECT_COLUMN))) {
            return true;
        }
        used = true;
    }
    return false;
}

/* Returns the reference to the column at token i, with its table if it has one. The range is empty
 * if the token is an alias, a function or a member of a nested value. */
static struct token_range find_reference(const struct editor *e, size_t i)
{
    bool qualified = editor_is(e, i - 1, ".");
    if (editor_is(e, i - 1, "as") || editor_is(e, i + 1, "(") || e->tokens[i].replacement != NULL ||
        (qualified && (!editor_is_identifier(e, i - 2) || editor_is(e, i - 3, ".") ||
                       editor_name_exists(e, i - 2, DIALECT_COLUMN)))) {
        return tokens_between(i, i);
    }
    return tokens_between(qualified ? i - 2 : i, i + 1);
}

/* Replaces a column reference. If it is a whole item of the select list, the name is kept. */
static void replace_reference(struct editor *e, struct token_range r, const char *expression)
{
    if (editor_is(e, r.begin - 1, "select|distinct|,") && editor_is(e, r.end, ",|from")) {
        struct token_range select = editor_find_select(e, r.begin);
        if (select.begin < select.end && editor_find(e, select, "from") >= r.end) {
            expression =
                editor_format(e, "%s AS %s", expression, editor_text(e, token_at(r.end - 1)));
        }
    }
    editor_replace(e, r, expression);
}

void dialect_replace_column(struct editor *e, struct token_range select, const char *name,
                            const char *expression)
{
    bool checked = false;
    for (size_t i = select.begin; i < select.end; i++) {
        if (!editor_is_named(e, i, name)) {
            continue;
        }
        if (!checked && is_real_name(e, name)) {
            return;
        }
        checked = true;
        struct token_range r = find_reference(e, i);
        if (r.begin < r.end) {
            replace_reference(e, r, expression);
        }
    }
}

/* Returns the first token of the FROM item that a column reference belongs to, or EDITOR_NONE. */
static size_t find_from_item(struct editor *e, struct token_range column)
{
    struct token_range select = editor_find_select(e, column.begin);
    for (size_t i = column.begin; select.begin == select.end && i-- > 0 && !editor_is(e, i, ";");) {
        select = e->tokens[i].partner > column.begin ? editor_find_select(e, i - 1) : select;
    }
    struct token_range from = editor_find_clause(e, select, "from");
    char table[SCRIPT_NAME_MAX];
    size_t item = from.begin;
    if (column.end - column.begin == 1 || !script_name(&e->tokens[column.begin].token, table)) {
        return from.begin < from.end ? item : EDITOR_NONE;
    }
    for (size_t i = from.begin; i < from.end; i = editor_skip(e, i)) {
        item = editor_is(e, i - 1, "join|,") ? i : item;
        if (!editor_is(e, i + 1, ".") &&
            (editor_is_named(e, i, table) ||
             (i == item && editor_is(e, i + 1, "(") && editor_is_named(e, i + 2, table)))) {
            return item;
        }
    }
    return EDITOR_NONE;
}

/* Returns true if token i is directly within the parentheses of OVER or of a named window. */
static bool is_in_window_definition(const struct editor *e, size_t i)
{
    while (i < e->n && !editor_is(e, i, "(|select|;")) {
        i = e->tokens[i].partner - 1;
    }
    return editor_is(e, i - 1, "over|as (");
}

/* ROWTIME is the record's timestamp. OVER (ORDER BY rowtime) is not ksqlDB's but Flink's spelling
 * of the order in which rows are processed. */
static const char *choose_row_time(struct editor *e, struct token_range r)
{
    bool orders = editor_is(e, r.begin - 2, "order by") && is_in_window_definition(e, r.begin);
    size_t item = orders ? EDITOR_NONE : find_from_item(e, r);
    return item != EDITOR_NONE && dialect_carry_record_time(e, item) ? DIALECT_RECORD_TIME
                                                                     : DIALECT_ARRIVAL_TIME;
}

/* Replaces ROWTIME or PROCTIME. The value of ROWTIME is in milliseconds, except where it orders
 * rows. */
static void replace_time_column(struct editor *e, const char *name, bool is_rowtime)
{
    if (is_real_name(e, name)) {
        return;
    }
    for (size_t i = 0; i < e->n; i++) {
        struct token_range r = editor_is_named(e, i, name) ? find_reference(e, i) : token_at(e->n);
        if (r.begin < r.end && r.begin < e->n) {
            const char *column =
                editor_format(e, "%s%s", editor_text(e, tokens_between(r.begin, i)),
                              is_rowtime ? choose_row_time(e, r) : DIALECT_ARRIVAL_TIME);
            bool number = is_rowtime && !editor_is(e, r.begin - 2, "order by");
            replace_reference(e, r, number ? editor_format(e, "epoch_ms(%s)", column) : column);
        }
    }
}

void dialect_rewrite_time_columns(struct editor *e)
{
    replace_time_column(e, "rowtime", true);
    replace_time_column(e, "proctime", false);
}

bool dialect_is_arrival_time(struct editor *e, struct token_range time)
{
    char name[SCRIPT_NAME_MAX];
    size_t column = time.begin + (editor_is(e, time.begin + 1, ".") ? 2 : 0);
    if (editor_is(e, time.begin, "proctime ( )")) {
        return time.begin + 3 == time.end;
    }
    if (column + 1 != time.end || column >= e->n || !script_name(&e->tokens[column].token, name)) {
        return false;
    }
    for (size_t i = 0; i < e->n; i++) {
        if (editor_is(e, i, "proctime ( )") &&
            editor_is_named(e, i + 3 + editor_is(e, i + 3, "as"), name)) {
            return true;
        }
    }
    return editor_is_named(e, column, DIALECT_ARRIVAL_TIME) ||
           ((editor_is_named(e, column, "rowtime") || editor_is_named(e, column, "proctime")) &&
            !is_real_name(e, name));
}

const char *dialect_time_option(struct editor *e, struct token_range time)
{
    return dialect_is_arrival_time(e, time)
               ? ""
               : editor_format(e, ", time := %s", editor_text(e, time));
}

/* Records without a timestamp have their arrival time, and their windows close by the clock. The
 * default delay covers producers whose clocks or batches differ. */
const char *dialect_record_time_options(struct editor *e, size_t i, const char *grace)
{
    if (!dialect_carry_record_time(e, i)) {
        return "";
    }
    return editor_format(e,
                         ", time := " DIALECT_RECORD_TIME ", delay := %s, close_when_idle := true",
                         grace != NULL ? editor_format(e, "least(%s, INTERVAL 1 DAY)", grace)
                                       : "INTERVAL 10 SECOND");
}

/* ---- durations ---- */

const char *dialect_read_duration(struct editor *e, size_t *i)
{
    static const char units[] =
        "millisecond|milliseconds|second|seconds|minute|minutes|hour|hours|day|days";
    if (editor_kind(e, *i) != SCRIPT_NUMBER || !editor_is(e, *i + 1, units)) {
        return NULL;
    }
    *i += 2;
    return editor_format(e, "INTERVAL %s", editor_text(e, tokens_between(*i - 2, *i)));
}

/* ---- date patterns ---- */

/* Returns the strftime() conversion for a run of n equal letters, or NULL if there is none. */
static const char *find_conversion(const char *letters, size_t n)
{
    static const char *const conversions[][2] = {
        {"yyyy", "%Y"}, {"uuuu", "%Y"},   {"yy", "%y"},  {"MMMM", "%B"}, {"MMM", "%b"},
        {"MM", "%m"},   {"M", "%-m"},     {"dd", "%d"},  {"d", "%-d"},   {"DDD", "%j"},
        {"EEEE", "%A"}, {"EEE", "%a"},    {"E", "%a"},   {"HH", "%H"},   {"H", "%-H"},
        {"hh", "%I"},   {"h", "%-I"},     {"mm", "%M"},  {"m", "%-M"},   {"ss", "%S"},
        {"s", "%-S"},   {"SSSSSS", "%f"}, {"SSS", "%g"}, {"a", "%p"}};
    for (size_t i = 0; i < ARRAY_LEN(conversions); i++) {
        if (strlen(conversions[i][0]) == n && memcmp(conversions[i][0], letters, n) == 0) {
            return conversions[i][1];
        }
    }
    return NULL;
}

bool dialect_pattern_converts(struct editor *e, struct token_range pattern, bool parses)
{
    const struct script_token *t = &e->tokens[pattern.begin].token;
    bool quoted = false, has_year = false;
    bool converts = pattern.begin + 1 == pattern.end && t->p[0] == '\'';
    for (size_t i = 1, n; i + 1 < t->n && converts; i += n) {
        const char *p = t->p + i;
        n = *p == '\'' ? 2 : 1;
        quoted ^= *p == '\'';
        if (!quoted && (*p == '[' || ((*p | 32) >= 'a' && (*p | 32) <= 'z'))) {
            n = strspn(p, (const char[]){*p, '\0'});
            const char *conversion = find_conversion(p, n);
            converts = conversion != NULL;
            has_year |= converts && strcmp(conversion, "%Y") == 0;
        }
    }
    /* strptime() takes a missing year as 1900, and two digits as a year from 1969. */
    return converts && (has_year || !parses);
}

const char *dialect_convert_pattern(struct editor *e, struct token_range pattern)
{
    if (pattern.begin + 1 != pattern.end || e->tokens[pattern.begin].token.p[0] != '\'') {
        editor_fail(e, pattern.begin, "a date pattern must be a literal, such as 'yyyy-MM-dd'");
        return NULL;
    }
    const struct script_token *t = &e->tokens[pattern.begin].token;
    struct strbuf out = {0};
    bool quoted = false;
    strbuf_putc(&out, '\'');
    for (size_t i = 1, n; i + 1 < t->n && !e->failed; i += n) {
        const char *p = t->p + i;
        n = 1;
        if (*p == '\'') { /* SQL doubles each quote, and Java doubles a literal one again */
            n = i + 4 < t->n && p[2] == '\'' ? 4 : 2;
            quoted = n == 2 ? !quoted : quoted;
            strbuf_puts(&out, n == 4 ? "''" : "");
        } else if (quoted || (*p | 32) < 'a' || (*p | 32) > 'z') {
            strbuf_add(&out, *p == '%' ? "%%" : p, *p == '%' ? 2 : 1);
        } else {
            n = strspn(p, (const char[]){*p, '\0'});
            const char *conversion = find_conversion(p, n);
            if (conversion == NULL) {
                editor_fail(e, pattern.begin,
                            "the date pattern '%.*s' is not supported: use strftime() or "
                            "strptime(), with a format such as '%%Y-%%m-%%d %%H:%%M:%%S%%z'",
                            (int)min_u64(n, 20), p);
            }
            strbuf_puts(&out, conversion != NULL ? conversion : "");
        }
    }
    const char *literal = e->failed ? NULL : editor_format(e, "%s'", out.data);
    strbuf_free(&out);
    return literal;
}
