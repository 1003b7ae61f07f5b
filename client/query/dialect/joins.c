/* joins.c: ksqlDB's JOIN ... WITHIN becomes an interval join. Flink's FOR SYSTEM_TIME AS OF
 * becomes a join with latest() or with a reference table. */
#include "client/query/dialect/passes.h"
#include "proto/base.h"

static void wrap_in_slide(struct editor *e, size_t name, const char *size)
{
    editor_replace(e, token_at(name),
                   editor_format(e, "slide(%s, %s)", editor_text(e, token_at(name)), size));
}

/* Returns the column with the records' timestamp of the FROM item that starts with a name at i. */
static const char *get_record_time(struct editor *e, size_t i)
{
    bool has_alias = editor_is_identifier(e, i + 1) && !editor_is(e, i + 1, "inner|join|within");
    size_t alias = has_alias ? i + 1 + editor_is(e, i + 1, "as") : i;
    return editor_format(e, "%s." DIALECT_RECORD_TIME, editor_text(e, token_at(alias)));
}

/* Adds the limit to the condition at `on`. Returns false if the rows lack their records' time. */
static bool limit_by_record_time(struct editor *e, struct token_range from, size_t join, size_t on,
                                 const char *size)
{
    size_t end = min_u64(editor_find(e, tokens_between(on, from.end), "join|,|emit"), from.end);
    while (editor_is(e, end - 1, "left|right|full|outer|inner|cross|semi|anti")) {
        end--;
    }
    if (!editor_is(e, on, "on") || end <= on + 1 || editor_is(e, from.begin + 1, "(") ||
        editor_is(e, join + 2, "(") || !dialect_carry_record_time(e, from.begin) ||
        !dialect_carry_record_time(e, join + 1)) {
        return false;
    }
    const char *a = get_record_time(e, from.begin), *b = get_record_time(e, join + 1);
    editor_replace(
        e, token_at(on),
        editor_format(e, "ON %s BETWEEN %s - %s AND %s + %s AND (", b, a, size, a, size));
    editor_replace(e, token_at(end - 1),
                   editor_format(e, "%s)", editor_text(e, token_at(end - 1))));
    return true;
}

static void rewrite_within(struct editor *e, size_t within)
{
    struct token_range from = editor_find_clause(e, editor_find_select(e, within), "from");
    size_t join = editor_find(e, from, "join"), end = within + 1;
    if (join > within) {
        return;
    }
    const char *size = dialect_read_duration(e, &end);
    if (editor_is(e, end, "grace period")) { /* the join measures the disorder itself */
        end += 2;
        dialect_read_duration(e, &end);
    }
    bool one_join = editor_find(e, tokens_between(join + 1, within), "join") == EDITOR_NONE;
    if (size == NULL || !one_join || editor_is(e, join - 1, "left|right|full|outer") ||
        !editor_is_identifier(e, from.begin) || !editor_is_identifier(e, join + 1)) {
        editor_fail(e, within,
                    "WITHIN is supported for one inner join of two streams, with one duration. "
                    "Otherwise add the limits to ON: b.ts BETWEEN a.ts - INTERVAL 1 HOUR AND a.ts "
                    "+ INTERVAL 1 HOUR, and create the query with --state-lifetime");
        return;
    }
    if (!limit_by_record_time(e, from, join, end, size)) {
        wrap_in_slide(e, from.begin, size);
        wrap_in_slide(e, join + 1, size);
    }
    editor_replace(e, tokens_between(within, end), "");
}

/* Returns true if the text gives a column the name at i, as in `expression AS name`. */
static bool is_defined_by_alias(const struct editor *e, size_t i)
{
    char name[SCRIPT_NAME_MAX];
    bool found = false, valid = script_name(&e->tokens[i].token, name);
    for (size_t k = 0; k < e->n && valid; k++) {
        found |= editor_is(e, k, "as") && editor_is_named(e, k + 1, name);
    }
    return found;
}

/* Rewrites JOIN watermark(stream, ...) FOR SYSTEM_TIME AS OF, whose FOR is at i. Returns false if
 * the joined item is something else. */
static bool rewrite_declared_versions(struct editor *e, size_t i, struct token_range time)
{
    size_t open = editor_is(e, i - 1, ")") ? e->tokens[i - 1].partner : 0;
    if (open < 2 || !editor_is(e, open - 2, "join watermark")) {
        return false;
    }
    editor_replace(e, tokens_between(open - 1, open + 1), "latest(");
    editor_replace(e, tokens_between(i - 1, time.end),
                   editor_format(e, ", as_of := %s)", editor_text(e, time)));
    return true;
}

static void rewrite_system_time(struct editor *e, size_t i)
{
    size_t name = i - 1, last = i + 4;
    while (editor_is(e, last + 1, ".")) {
        last += 2;
    }
    size_t end = editor_is(e, last + 1, "(") ? editor_skip(e, last + 1) : last + 1;
    struct token_range time = tokens_between(i + 4, end);
    if (editor_is_identifier(e, last) && end <= e->n && rewrite_declared_versions(e, i, time)) {
        return;
    }
    if (!editor_is_identifier(e, name) || !editor_is_identifier(e, last) ||
        !editor_is(e, name - 1, "join")) {
        editor_fail(e, i,
                    "FOR SYSTEM_TIME is supported only in a join: JOIN customers FOR SYSTEM_TIME "
                    "AS OF PROCTIME() AS c ON ...");
        return;
    }
    const char *as_of = editor_text(e, time);
    editor_replace(e, tokens_between(i, end), "");
    if (editor_name_exists(e, name, DIALECT_TABLE)) {
        return;
    }
    /* A name that is not a column was computed in Flink's CREATE TABLE, as PROCTIME() is. */
    const char *stream = editor_text(e, token_at(name));
    bool is_column = editor_name_exists(e, last, DIALECT_COLUMN) ||
                     (!e->options->revision_0 && is_defined_by_alias(e, last));
    editor_replace(e, token_at(name),
                   is_column && !dialect_is_arrival_time(e, time)
                       ? editor_format(e, "latest(%s, as_of := %s)", stream, as_of)
                       : editor_format(e, "latest(%s)", stream));
}

void dialect_rewrite_joins(struct editor *e)
{
    for (size_t i = 0; i < e->n && !e->failed; i++) {
        if (editor_is(e, i, "within") &&
            editor_kind(e, i + 1 + editor_is(e, i + 1, "(")) == SCRIPT_NUMBER) {
            rewrite_within(e, i);
        } else if (editor_is(e, i, "for system_time as of")) {
            rewrite_system_time(e, i);
        }
    }
}
