/* record_time.c: finds out whether rows have their records' timestamp, which is ksqlDB's time.
 *
 * In ksqlDB, a row keeps that time through every statement. Here it is a column, which is added to
 * the SELECTs in between that handle each row independently. */
#include <strings.h>

#include "client/query/dialect/passes.h"

enum { DEPTH_MAX = 16 };

static bool carry_into_item(struct editor *e, size_t item, unsigned depth);

/* Returns true if the select list already passes the column on. */
static bool selects_record_time(const struct editor *e, struct token_range list)
{
    for (size_t i = list.begin; i < list.end; i = editor_skip(e, i)) {
        bool is_item = editor_is(e, i - 1, "select|,|.");
        if (is_item && (editor_is(e, i, "*") || (editor_is_named(e, i, DIALECT_RECORD_TIME) &&
                                                 editor_is(e, i + 1, ",|from")))) {
            return true;
        }
    }
    return false;
}

/* Makes the SELECT at a token output the column. Returns false unless each row is one record. */
static bool carry_through_select(struct editor *e, size_t at, unsigned depth)
{
    struct token_range select = editor_find_select(e, at);
    struct token_range from = editor_find_clause(e, select, "from");
    if (!editor_is(e, at, "select") || editor_is(e, at + 1, "distinct") || from.begin == from.end ||
        editor_is(e, select.end, "union|except|intersect") ||
        editor_find(e, select, "group by") != EDITOR_NONE ||
        editor_find(e, from, "join|,") != EDITOR_NONE ||
        (editor_is(e, from.begin + 1, "(") && !editor_is(e, from.begin, "(|watermark")) ||
        !carry_into_item(e, from.begin, depth + 1)) {
        return false;
    }
    size_t keyword = from.begin - 1;
    if (!selects_record_time(e, tokens_between(at + 1, keyword))) {
        editor_replace(e, token_at(keyword), ", " DIALECT_RECORD_TIME " FROM");
    }
    return true;
}

static bool carry_into_item(struct editor *e, size_t item, unsigned depth)
{
    char name[SCRIPT_NAME_MAX];
    if (depth == DEPTH_MAX || editor_is(e, item, "(")) {
        return depth < DEPTH_MAX && carry_through_select(e, item + 1, depth);
    }
    item += editor_is(e, item + 1, "(") ? 2 : 0; /* a window or latest() */
    if (item >= e->n || !script_name(&e->tokens[item].token, name)) {
        return false;
    }
    size_t definition = EDITOR_NONE;
    for (size_t i = 0; i < e->n; i++) {
        bool creates = editor_is(e, i - 1, "stream"), writes = editor_is(e, i - 2, "insert into");
        bool is_cte = editor_is(e, i - 1, "with|,") && editor_is(e, i + 1, "as (");
        if (!(creates || writes || is_cte) || !editor_is_named(e, i, name)) {
            continue;
        }
        if (definition != EDITOR_NONE || !editor_is(e, i + 1, "as")) {
            return false; /* its columns are declared, or several statements define them */
        }
        definition = i + 2 + is_cte;
    }
    return definition != EDITOR_NONE ? carry_through_select(e, definition, depth)
                                     : !editor_name_exists(e, item, DIALECT_TABLE);
}

bool dialect_carry_record_time(struct editor *e, size_t item)
{
    return !e->options->revision_0 && carry_into_item(e, item, 0);
}
