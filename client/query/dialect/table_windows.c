/* table_windows.c: Flink's window functions in FROM.
 *
 *   TABLE(HOP(TABLE t, DESCRIPTOR(ts), slide, size))  ->  hop(t, slide, size, time := ts) */
#include <strings.h>

#include "client/query/dialect/passes.h"
#include "proto/base.h"

enum { ARGUMENTS_MAX = 16 };

struct flink_window {
    size_t stream;
    const char *keys;    /* each preceded by a comma */
    const char *options; /* time := and delay :=, each preceded by a comma */
    const char *intervals[2];
    size_t n_intervals, n_wanted;
    bool has_time;
};

static void add_keys(struct editor *e, struct flink_window *w, struct token_range keys)
{
    if (editor_is(e, keys.begin, "(") && editor_skip(e, keys.begin) == keys.end) {
        keys = editor_inside(e, keys.begin);
    }
    w->keys = editor_format(e, "%s, %s", w->keys, editor_text(e, keys));
}

static void read_stream_argument(struct editor *e, struct flink_window *w, struct token_range a)
{
    w->stream = a.begin + editor_is(e, a.begin, "table");
    if (editor_is(e, w->stream + 1, "partition by")) {
        add_keys(e, w, tokens_between(w->stream + 3, a.end));
    } else if (w->stream + 1 != a.end || !editor_is_identifier(e, w->stream)) {
        editor_fail(e, a.begin,
                    "a window reads a stream by its name. Give a subquery a name with CREATE VIEW "
                    "name AS SELECT ... first");
    }
}

static void read_argument(struct editor *e, struct flink_window *w, struct token_range a)
{
    size_t name = editor_is(e, a.begin + 1, "=|: >|=") ? a.begin : EDITOR_NONE;
    struct token_range value = tokens_between(name != EDITOR_NONE ? name + 3 : a.begin, a.end);
    if (editor_is(e, name, "delay")) { /* replaces the delay of WATERMARK FOR */
        w->options = editor_format(e, "%s, delay := %s", w->options, editor_text(e, value));
    } else if (editor_is(e, value.begin, "descriptor (")) {
        w->has_time = true;
        w->options = editor_format(e, "%s%s", w->options,
                                   dialect_time_option(e, editor_inside(e, value.begin + 1)));
    } else if (editor_is(e, name, "data") || (name == EDITOR_NONE && w->stream == EDITOR_NONE)) {
        read_stream_argument(e, w, value);
    } else if (name == EDITOR_NONE && !w->has_time) {
        add_keys(e, w, value); /* PARTITION BY a, b */
    } else if (editor_is(e, name, "offset") || w->n_intervals == w->n_wanted) {
        editor_fail(e, a.begin,
                    "windows have no offset. Shift their time instead, with time := ts - INTERVAL "
                    "1 HOUR, and add the interval to window_start and window_end");
    } else {
        size_t slot = editor_is(e, name, "size")         ? w->n_wanted - 1
                      : editor_is(e, name, "slide|step") ? 0
                                                         : w->n_intervals;
        w->intervals[slot] = editor_format(e, ", %s", editor_text(e, value));
        w->n_intervals++;
    }
}

static void rewrite_window(struct editor *e, size_t function)
{
    struct token_range arguments[ARGUMENTS_MAX];
    size_t n = editor_split(e, editor_inside(e, function + 1), arguments, ARGUMENTS_MAX);
    bool hop = editor_is(e, function, "hop|cumulate");
    struct flink_window w = {.stream = EDITOR_NONE,
                             .keys = "",
                             .options = "",
                             .intervals = {"", ""},
                             .n_wanted = hop ? 2 : 1};
    for (size_t i = 0; i < min_u64(n, ARGUMENTS_MAX); i++) {
        read_argument(e, &w, arguments[i]);
    }
    if (n > ARGUMENTS_MAX || w.stream == EDITOR_NONE || !w.has_time ||
        w.n_intervals != w.n_wanted) {
        editor_fail(e, function, "expected %s(TABLE stream, DESCRIPTOR(time), %s)",
                    editor_text(e, token_at(function)),
                    hop ? "INTERVAL '10' SECOND, INTERVAL '1' MINUTE" : "INTERVAL '1' MINUTE");
        return;
    }
    struct token_range call = tokens_between(function, editor_skip(e, function + 1));
    if (editor_is(e, function - 2, "table (") && editor_skip(e, function - 1) == call.end + 1) {
        call = tokens_between(function - 2, call.end + 1);
    }
    editor_replace(e, call,
                   editor_format(e, "%s(%s%s%s%s%s)", editor_text(e, token_at(function)),
                                 editor_text(e, token_at(w.stream)), w.intervals[0], w.intervals[1],
                                 w.keys, w.options));
    dialect_replace_column(e, editor_find_select(e, call.begin), "window_time",
                           "(window_end - INTERVAL 1 MILLISECOND)");
}

/* Returns true if the call has Flink's arguments. Sluice's own windows have the same names. */
static bool has_flink_arguments(const struct editor *e, size_t function)
{
    struct token_range arguments = editor_inside(e, function + 1);
    return editor_find(e, arguments, "table") != EDITOR_NONE ||
           editor_find(e, arguments, "descriptor (") != EDITOR_NONE;
}

/* Returns true if token i is one of `columns`, or an alias that the SELECT gives to one. */
static bool is_window_column(const struct editor *e, struct token_range select, size_t i,
                             const char *columns)
{
    bool found = editor_is(e, i, columns);
    const char *name = editor_is_identifier(e, i) ? e->tokens[i].token.p : NULL;
    for (size_t k = select.begin; k < select.end && name != NULL && !found; k++) {
        size_t alias = k + 1 + editor_is(e, k + 1, "as"), length = e->tokens[i].token.n;
        found = editor_is(e, k, columns) && editor_is_identifier(e, alias) &&
                e->tokens[alias].token.n == length &&
                strncasecmp(e->tokens[alias].token.p, name, length) == 0;
    }
    return found;
}

static bool combines_windows(const struct editor *e, struct token_range select, bool cumulative)
{
    static const char columns[] = "window_start|window_end|window_time";
    struct token_range groups = editor_find_clause(e, select, "group by");
    /* Cumulative windows share their start. */
    const char *ends = cumulative ? "window_end|window_time" : columns;
    bool per_window = groups.begin == groups.end;
    for (size_t i = groups.begin; i < groups.end && !per_window; i++) {
        per_window = editor_is(e, i, "all") || editor_kind(e, i) == SCRIPT_NUMBER ||
                     is_window_column(e, select, i, ends);
    }
    for (size_t i = select.begin; i < select.end && per_window; i = editor_skip(e, i)) {
        size_t order = editor_is(e, i, "over (")
                           ? editor_find(e, editor_inside(e, i + 1), "order by")
                           : EDITOR_NONE;
        per_window = order == EDITOR_NONE || !is_window_column(e, select, order + 2, columns);
    }
    return !per_window;
}

/* Refuses the SELECTs around a window that would combine several windows in Flink. Here they run
 * once per window, which gives other results. */
static void check_selects_around(struct editor *e, size_t function)
{
    for (size_t i = function; i-- > 0 && !editor_is(e, i, ";") && !e->failed;) {
        struct token_range select =
            editor_is(e, i, "select") ? editor_find_select(e, i + 1) : tokens_between(0, 0);
        if (select.end > function &&
            combines_windows(e, select, editor_is(e, function, "cumulate"))) {
            editor_fail(e, i,
                        "this SELECT combines several windows, but it would run once per window. "
                        "Group by window_end, or select from the window in a separate statement: "
                        "CREATE STREAM name AS SELECT ...");
        }
    }
}

void dialect_rewrite_table_windows(struct editor *e)
{
    for (size_t i = 0; i < e->n && !e->failed; i++) {
        if (!editor_is(e, i, "tumble|hop|session|cumulate (") || !editor_is_call(e, i) ||
            !has_flink_arguments(e, i)) {
            continue;
        }
        check_selects_around(e, i);
        rewrite_window(e, i);
    }
}
