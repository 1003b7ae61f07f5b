/* shell.c: see shell.h. */
#include "client/query/shell/shell.h"

#include <editline/readline.h>
#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "client/common/encoding.h"
#include "client/query/shell/columns.h"
#include "client/query/db/duckdb_api.h"
#include "client/query/shell/follow.h"
#include "client/query/shell/queries.h"
#include "client/query/db/sql.h"
#include "client/query/shell/show_tables.h"
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum { HISTORY = 1000 };

/* Set by Ctrl+C, which cancels the running statement or the current input, but does not end the
 * shell. */
static volatile int interrupted;
static struct duckdb *running;
static volatile sig_atomic_t in_readline;
static pthread_t readline_thread;
/* valid while in_readline is set; libedit does not return when interrupted */
static sigjmp_buf readline_jump;

static void on_sigint(int signal)
{
    interrupted = 1;
    if (in_readline && pthread_self() != readline_thread) {
        /* the signal reached one of DuckDB's threads: forward it */
        pthread_kill(readline_thread, signal);
    } else if (in_readline) {
        in_readline = 0;
        siglongjmp(readline_jump, 1);
    }
    if (running != NULL) {
        /* only sets a flag, so it is safe in a signal handler */
        running->interrupt(running->connection);
    }
}

/* Prints an error with control characters replaced, because it may quote a record. Returns 1. */
static int print_error(const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "%s", reason);
    utf8_tame(err, strlen(err), "\t\n");
    fprintf(stderr, "sluice sql: %s\n", err);
    return 1;
}

/* ---- statements ---- */

static bool to_parquet(struct shell *s, const char *statement, char err[ERR_MAX])
{
    /* DuckDB writes 128-bit integers to Parquet as doubles */
    static const char is_exact[] =
        "CASE WHEN typeof(COLUMNS(*)) LIKE '%HUGEINT' AND COLUMNS(*)::VARCHAR IS DISTINCT FROM "
        "TRY_CAST(TRY_CAST(COLUMNS(*)::VARCHAR AS DOUBLE) AS HUGEINT)::VARCHAR THEN error('Parquet "
        "would round the HUGEINT ' || COLUMNS(*)::VARCHAR || ': cast its column to DECIMAL(38,0)') "
        "ELSE true END";
    if (s->has_parquet_result) {
        return err_fail(err, "a Parquet file holds the result of one SELECT. Combine the results "
                             "with UNION ALL, or export each to a file of its own");
    }
    if (!session_prepare(&s->session, statement, err)) {
        return false;
    }
    struct sql *sql = sql_statement("COPY (SELECT * FROM (%s\n) WHERE %s) TO %L (FORMAT parquet",
                                    s->session.prepared, is_exact, s->parquet);
    fputs(s->parquet_is_temporary ? ", USE_TMP_FILE false)" : ")", sql->out);
    fclose(sql->out);
    bool ok = session_run_prepared(&s->session, sql->text, s->out, err);
    free(sql->text);
    s->has_parquet_result = ok;
    return ok;
}

static int run_one(struct shell *s, const char *statement)
{
    char err[ERR_MAX] = "";
    struct timespec from, to;
    clock_gettime(CLOCK_MONOTONIC, &from);
    interrupted = 0;
    running = s->session.duckdb;
    bool ok = queries_is_command(statement) ? queries_run(&s->session, statement, s->out, err)
              : s->parquet != NULL          ? to_parquet(s, statement, err)
              : s->follow
                  ? follow_run(&s->session, statement, s->out, s->session.cut, &interrupted, err)
                  : session_run(&s->session, statement, s->out, err);
    running = NULL;
    clock_gettime(CLOCK_MONOTONIC, &to);
    if (s->timing) {
        fprintf(s->out, "Time: %.3f ms\n",
                (double)(to.tv_sec - from.tv_sec) * 1e3 +
                    (double)(to.tv_nsec - from.tv_nsec) / 1e6);
    }
    if (!ok && !(s->follow && interrupted)) {
        return print_error(err);
    }
    streams_get_mismatch(&s->session.streams, err);
    if (err[0] != '\0') {
        print_error(err);
    }
    return 0;
}

/* ---- commands ---- */

static int list_streams(struct shell *s)
{
    char err[ERR_MAX], *names = show_tables_list_streams(&s->session.streams, err);
    if (names == NULL) {
        return print_error(err);
    }
    fputs(names, s->out);
    free(names);
    return 0;
}

static int describe_table(struct shell *s, const char *name)
{
    struct sql *sql =
        sql_statement("SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM %I)", name);
    fclose(sql->out);
    char err[ERR_MAX] = "";
    struct stream_table *t = streams_table(&s->session.streams, name, err);
    bool ok = t != NULL || err[0] == '\0';
    ok = ok && session_run_prepared(&s->session, sql->text, s->out, err);
    free(sql->text);
    return ok ? 0 : print_error(err);
}

static int print_help(struct shell *s)
{
    fputs("  SELECT ... ;      run a query; streams are tables\n"
          "  \\d                list the streams\n"
          "  \\d NAME           show the columns of a stream or table\n"
          "  CREATE [OR REPLACE] MATERIALIZED VIEW totals AS SELECT ... ;\n"
          "                    create a table that stays equal to the result of the SELECT\n"
          "  DROP MATERIALIZED VIEW totals ;\n"
          "  CREATE QUERY counts AS INSERT INTO ... SELECT ... ;\n"
          "                    create a continuous query; put several statements between BEGIN and "
          "END;\n"
          "  [EXPLAIN] CREATE OR REPLACE QUERY counts AS ... ;\n"
          "                    update it; EXPLAIN only shows which state is kept\n"
          "  DROP QUERY counts ;\n"
          "  \\dq               list the continuous queries\n"
          "  \\follow SELECT ;  rerun a query as records arrive, until Ctrl+C\n"
          "  \\x                toggle expanded output (one line per value)\n"
          "  \\timing           toggle the timing of statements\n"
          "  \\i FILE           run the statements in a file\n"
          "  \\q                quit\n",
          s->out);
    return 0;
}

/* Reads all of `in` and converts it to UTF-8. Returns the text, which the caller frees, or prints
 * an error and returns NULL. */
static char *read_text(FILE *in, const char *name)
{
    char *raw, block[1 << 14];
    size_t n, got;
    FILE *all = open_memstream(&raw, &n);
    sluice_assert(all != NULL);
    while ((got = fread(block, 1, sizeof block, in)) > 0) {
        fwrite(block, 1, got, all);
    }
    const char *problem = ferror(in) ? strerror(errno) : NULL;
    fclose(all);
    char *text = encoding_to_utf8(raw, n, &n);
    free(raw);
    if (problem == NULL && (text == NULL || memchr(text, 0, n) != NULL)) {
        problem = "it is not valid text, or contains NUL bytes; save it as UTF-8";
    }
    if (problem != NULL) {
        fprintf(stderr, "sluice sql: %s: %s\n", name, problem);
        free(text);
        return NULL;
    }
    return text;
}

static int run_text(struct shell *s, FILE *in, const char *name)
{
    char *text = read_text(in, name);
    int status = text != NULL ? shell_run(s, text) : 1;
    free(text);
    return status;
}

int shell_run_file(struct shell *s, const char *path)
{
    FILE *in = fopen(path, "re");
    if (in == NULL) {
        fprintf(stderr, "sluice sql: %s: %s\n", path, strerror(errno));
        return 1;
    }
    int status = run_text(s, in, path);
    fclose(in);
    return status;
}

/* Runs a backslash command. Returns an exit status. */
static int run_command(struct shell *s, char *line)
{
    size_t n = strcspn(line, " \t");
    char *word = line + n + strspn(line + n, " \t");
    for (size_t end = strlen(word); end > 0 && strchr(" \t;", word[end - 1]) != NULL;) {
        word[--end] = '\0';
    }
    line[n] = '\0';
    if (strcmp(line, "\\q") == 0) {
        s->quit = true;
        return 0;
    }
    if (strcmp(line, "\\d") == 0 || strcmp(line, "\\dt") == 0) {
        return *word != '\0' ? describe_table(s, word) : list_streams(s);
    }
    if (strcmp(line, "\\dq") == 0) {
        char err[ERR_MAX];
        return queries_list(&s->session, s->out, err) ? 0 : print_error(err);
    }
    if (strcmp(line, "\\x") == 0) {
        s->session.format = s->session.format == OUTPUT_LIST ? OUTPUT_TABLE : OUTPUT_LIST;
        return 0;
    }
    if (strcmp(line, "\\timing") == 0) {
        s->timing = !s->timing;
        return 0;
    }
    if (strcmp(line, "\\i") == 0) {
        return shell_run_file(s, word);
    }
    if (strcmp(line, "\\follow") == 0) {
        s->follow = true;
        int status = run_one(s, word);
        s->follow = false;
        return status;
    }
    return strcmp(line, "\\?") == 0 || strcmp(line, "\\h") == 0
               ? print_help(s)
               : print_error("unknown command; type \\? for help");
}

int shell_run(struct shell *s, const char *text)
{
    int status = 0;
    while (status == 0 && !s->quit && !statement_empty(text)) {
        text += strspn(text, " \t\r\n;");
        const char *end = *text == '\\' ? text + strcspn(text, "\n") : queries_end(text);
        char *one = end != NULL ? strndup(text, (size_t)(end - text)) : strdup(text);
        sluice_assert(one != NULL);
        status = *one == '\\' ? run_command(s, one) : run_one(s, one);
        free(one);
        text = end != NULL ? end : "";
    }
    return status;
}

/* ---- interactive input ---- */

static char *history_path(void)
{
    const char *home = getenv("HOME");
    char *path = NULL;
    return home != NULL && asprintf(&path, "%s/.sluice_history", home) > 0 ? path : NULL;
}

/* The streams whose names and columns tab completion offers, in addition to SQL keywords. */
static struct streams *completion_streams;

static char *next_completion(const char *begin, int again)
{
    static const char *const words[] = {
        "SELECT",      "FROM",    "WHERE",    "GROUP BY",         "ORDER BY",     "LIMIT",
        "COUNT",       "HAVING",  "BETWEEN",  "INTERVAL",         "CREATE QUERY", "DROP QUERY",
        "INSERT INTO", "tumble(", "hop(",     "cumulate(",        "session(",     "stagger(",
        "slide(",      "latest(", "changes(", "MATERIALIZED VIEW"};
    static size_t at;
    size_t n = strlen(begin), i = 0;
    at = again ? at : 0;
#define TRY(word) \
    if (i++ == at) { \
        at++; \
        if (strncasecmp(word, begin, n) == 0) { \
            return strdup(word); \
        } \
    }
    for (size_t k = 0; k < ARRAY_LEN(words); k++) {
        TRY(words[k]);
    }
    for (size_t k = 0; k < STREAM_COLUMNS; k++) {
        TRY(stream_columns[k]);
    }
    for (size_t t = 0; t < completion_streams->n_tables; t++) {
        TRY(completion_streams->tables[t]->name);
        const struct declared_columns *declared = completion_streams->tables[t]->declared;
        for (size_t f = 0; declared != NULL && f < declared->columns->n_columns; f++) {
            TRY(declared->columns->columns[f]->name);
        }
        for (size_t f = 0; declared == NULL && f < completion_streams->tables[t]->fields.n; f++) {
            TRY(completion_streams->tables[t]->fields.v[f].name);
        }
    }
#undef TRY
    return NULL;
}

static char **complete_word(const char *word, int from, int to)
{
    (void)from;
    (void)to;
    return rl_completion_matches(word, next_completion);
}

static void init_line_editor(struct shell *s, const char *history)
{
    completion_streams = &s->session.streams;
    rl_attempted_completion_function = complete_word;
    using_history();
    stifle_history(HISTORY);
    if (history != NULL) {
        read_history(history);
    }
    rl_catch_signals = 0;
    readline_thread = pthread_self();
    signal(SIGINT, on_sigint);
    fputs("Streams are tables: SELECT * FROM orders LIMIT 10;   Type \\? for help.\n", s->out);
}

/* Reads a line from the terminal. Returns NULL at the end of the input, or after Ctrl+C, which sets
 * `interrupted`. */
static char *read_input_line(const char *prompt)
{
    interrupted = 0;
    if (sigsetjmp(readline_jump, 1) != 0) {
        putchar('\n');
        return NULL;
    }
    in_readline = 1;
    char *line = readline(prompt);
    in_readline = 0;
    return line;
}

/* Appends a line and a newline to the statement being typed, which may be NULL. Returns the
 * reallocated string. */
static char *append_line(char *text, const char *line)
{
    size_t n = text != NULL ? strlen(text) : 0, more = strlen(line);
    text = xrealloc(text, n + more + 2);
    memcpy(text + n, line, more);
    text[n + more] = '\n';
    text[n + more + 1] = '\0';
    return text;
}

/* Translates commands of other shells, such as "exit", to backslash commands. Takes ownership of
 * `text`, and returns the string to run. */
static char *expand_alias(char *text)
{
    static const char *const words[][2] = {
        {"exit", "\\q\n"}, {"quit", "\\q\n"}, {"help", "\\?\n"}, {"show tables", "\\d\n"}};
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        size_t n = strlen(words[i][0]);
        if (strncasecmp(text, words[i][0], n) == 0 &&
            text[n + strspn(text + n, " \t;\n")] == '\0') {
            free(text);
            return xstrdup(words[i][1]);
        }
    }
    return text;
}

static int run_repl(struct shell *s)
{
    char *history = history_path(), *text = NULL, *line;
    init_line_editor(s, history);
    while (!s->quit &&
           ((line = read_input_line(text == NULL ? "sluice=> " : "sluice-> ")) != NULL ||
            interrupted)) {
        if (line == NULL) {
            free(text);
            text = NULL;
            continue;
        }
        text = expand_alias(append_line(text, line));
        free(line);
        bool whole = *text == '\\' || statement_empty(text) || queries_end(text) != NULL;
        if (whole) {
            if (!statement_empty(text)) {
                text[strlen(text) - 1] = '\0';
                add_history(text);
            }
            shell_run(s, text);
            free(text);
            text = NULL;
        }
    }
    free(text);
    if (history != NULL) {
        write_history(history);
    }
    free(history);
    return 0;
}

int shell_interactive(struct shell *s)
{
    if (isatty(STDIN_FILENO) == 1 && isatty(STDOUT_FILENO) == 1) {
        return run_repl(s);
    }
    return run_text(s, stdin, "standard input");
}
