/* group_windows.c: windows that belong to a GROUP BY. They move into FROM.
 *
 *   Flink:   FROM t GROUP BY k, TUMBLE(ts, size)
 *   ksqlDB:  FROM t WINDOW TUMBLING (SIZE 1 MINUTE) GROUP BY k
 *   Sluice:  FROM tumble(t, size, time := ...) GROUP BY k, window_start, window_end */
#include "client/query/dialect/passes.h"
#include "proto/base.h"

enum { GROUPS_MAX = 32 };

struct group_window {
    size_t at; /* the token that errors point to */
    struct token_range select;
    const char *function, *intervals, *options;
    bool session;
};

/* Returns the keys of a session, each preceded by a comma: the other items of GROUP BY. */
static const char *session_keys(struct editor *e, const struct group_window *w)
{
    struct token_range items[GROUPS_MAX], where = editor_find_clause(e, w->select, "where");
    size_t n = editor_split(e, editor_find_clause(e, w->select, "group by"), items, GROUPS_MAX);
    const char *keys = "";
    for (size_t i = 0; i < min_u64(n, GROUPS_MAX); i++) {
        if (editor_kind(e, items[i].begin) == SCRIPT_NUMBER ||
            editor_is(e, items[i].begin, "all")) {
            editor_fail(e, items[i].begin, "GROUP BY must name the keys of a session");
        } else if (items[i].begin != w->at) {
            keys = editor_format(e, "%s, %s", keys, editor_text(e, items[i]));
        }
    }
    /* Both dialects filter first, whereas session() sees all rows. With the condition as a key,
     * rows that fail it get sessions of their own, which have no result. */
    return where.begin == where.end
               ? keys
               : editor_format(e, "%s, (%s) IS TRUE", keys, editor_text(e, where));
}

/* Puts the first stream of the SELECT into the window function. */
static void wrap_stream(struct editor *e, const struct group_window *w)
{
    struct token_range from = editor_find_clause(e, w->select, "from");
    size_t name = from.begin;
    if (name == from.end || !editor_is_identifier(e, name) || editor_is(e, name + 1, "(|.") ||
        e->tokens[name].replacement != NULL) {
        editor_fail(e, w->at,
                    "this window needs one stream's name at the start of FROM. Give a subquery or "
                    "a join a name with CREATE VIEW name AS SELECT ... first");
        return;
    }
    const char *keys = w->session ? session_keys(e, w) : "";
    editor_replace(e, token_at(name),
                   editor_format(e, "%s(%s, %s%s%s)", w->function, editor_text(e, token_at(name)),
                                 w->intervals, keys, w->options));
}

/* ---- Flink ---- */

static void replace_boundary_calls(struct editor *e, struct token_range select)
{
    static const char *const calls[][2] = {
        {"tumble_start|hop_start|session_start (", "window_start"},
        {"tumble_end|hop_end|session_end (", "window_end"},
        {"tumble_rowtime|hop_rowtime|session_rowtime|tumble_proctime|hop_proctime|session_proctime "
         "(",
         "(window_end - INTERVAL 1 MILLISECOND)"}};
    for (size_t i = select.begin; i < select.end; i++) {
        for (size_t k = 0; k < ARRAY_LEN(calls); k++) {
            if (editor_is(e, i, calls[k][0])) {
                editor_replace(e, tokens_between(i, editor_skip(e, i + 1)), calls[k][1]);
            }
        }
    }
}

static void rewrite_flink_window(struct editor *e, size_t group_by)
{
    struct token_range select = editor_find_select(e, group_by), arguments[3];
    size_t call = editor_find(e, editor_find_clause(e, select, "group by"), "tumble|hop|session (");
    if (call == EDITOR_NONE || editor_name_exists(e, call, DIALECT_FUNCTION)) {
        return;
    }
    size_t n = editor_split(e, editor_inside(e, call + 1), arguments, ARRAY_LEN(arguments));
    bool hop = editor_is(e, call, "hop");
    if (n != (hop ? 3 : 2)) {
        editor_fail(e, call, "expected GROUP BY %s(time, %s), without an offset",
                    editor_text(e, token_at(call)), hop ? "slide, size" : "interval");
        return;
    }
    const struct group_window w = {
        .at = call,
        .select = select,
        .function = editor_text(e, token_at(call)),
        .intervals = editor_text(e, tokens_between(arguments[1].begin, arguments[n - 1].end)),
        .options = dialect_time_option(e, arguments[0]),
        .session = editor_is(e, call, "session")};
    wrap_stream(e, &w);
    editor_replace(e, tokens_between(call, editor_skip(e, call + 1)), "window_start, window_end");
    replace_boundary_calls(e, select);
}

/* ---- ksqlDB ---- */

/* Reads the durations of the window whose type is at token i. Returns them, or NULL on error. Sets
 * *grace if the window has a grace period. */
static const char *read_ksql_intervals(struct editor *e, size_t i, const char **grace)
{
    struct token_range options = editor_inside(e, i + 1);
    size_t at = options.begin + editor_is(e, options.begin, "size");
    const char *size = dialect_read_duration(e, &at), *advance = NULL;
    bool ok = size != NULL;
    while (ok && at < options.end) {
        /* RETENTION does not matter, because results are records of a stream */
        bool is_advance = editor_is(e, at, ", advance by"),
             one_word = editor_is(e, at, ", retention");
        ok = is_advance || one_word || editor_is(e, at, ", grace period");
        at += one_word ? 2 : 3;
        const char *duration = dialect_read_duration(e, &at);
        ok = ok && duration != NULL;
        advance = is_advance ? duration : advance;
        *grace = is_advance || one_word ? *grace : duration;
    }
    if (!ok || (advance != NULL) != editor_is(e, i, "hopping")) {
        editor_fail(e, i,
                    "expected TUMBLING (SIZE 1 MINUTE), HOPPING (SIZE 1 MINUTE, ADVANCE BY 10 "
                    "SECONDS) or SESSION (30 SECONDS)");
        return NULL;
    }
    return advance != NULL ? editor_format(e, "%s, %s", advance, size) : size;
}

static void rewrite_ksql_window(struct editor *e, size_t i)
{
    bool session = editor_is(e, i + 1, "session"), hop = editor_is(e, i + 1, "hopping");
    const char *grace = NULL;
    struct group_window w = {.at = i,
                             .select = editor_find_select(e, i),
                             .function = session ? "session"
                                         : hop   ? "hop"
                                                 : "tumble",
                             .intervals = read_ksql_intervals(e, i + 1, &grace),
                             .session = session};
    struct token_range groups = editor_find_clause(e, w.select, "group by");
    if (w.intervals == NULL || groups.begin == groups.end) {
        editor_fail(e, i, "this WINDOW needs a GROUP BY");
        return;
    }
    w.options =
        dialect_record_time_options(e, editor_find_clause(e, w.select, "from").begin, grace);
    wrap_stream(e, &w);
    editor_replace(e, tokens_between(i, editor_skip(e, i + 2)), "");
    /* These are milliseconds in ksqlDB, where a session ends with its last row. */
    dialect_replace_column(e, w.select, "windowstart", "epoch_ms(window_start)");
    dialect_replace_column(e, w.select, "windowend",
                           session ? editor_format(e, "epoch_ms(window_end - %s)", w.intervals)
                                   : "epoch_ms(window_end)");
    if (!editor_is(e, groups.begin, "all")) {
        struct token_range last = token_at(groups.end - 1);
        editor_replace(e, last,
                       editor_format(e, "%s, window_start, window_end", editor_text(e, last)));
    }
}

void dialect_rewrite_group_windows(struct editor *e)
{
    for (size_t i = 0; i < e->n && !e->failed; i++) {
        if (editor_is(e, i, "group by")) {
            rewrite_flink_window(e, i);
        } else if (editor_is(e, i, "window tumbling|hopping|session (")) {
            rewrite_ksql_window(e, i);
        }
    }
}
