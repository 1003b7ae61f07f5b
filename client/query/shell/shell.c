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
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum { HISTORY = 1000 };

/* ^C ends a statement, or what is typed of one, and not the shell. */
static volatile int interrupted;
static struct duckdb *running;
static volatile sig_atomic_t typing;
static pthread_t typist;
static sigjmp_buf abandoned; /* while `typing`: libedit does not return when it is interrupted */

static void interrupt(int signal)
{
    interrupted = 1;
    if (typing && pthread_self() != typist) { /* one of DuckDB's threads */
        pthread_kill(typist, signal);
    } else if (typing) {
        typing = 0;
        siglongjmp(abandoned, 1);
    }
    if (running != NULL) {
        running->interrupt(running->connection); /* sets a flag */
    }
}

/* The reason may have a record's text. */
static int failed(const char *reason)
{
    char why[ERR_MAX];
    err_set(why, "%s", reason);
    utf8_tame(why, strlen(why), "\t\n");
    fprintf(stderr, "sluice sql: %s\n", why);
    return 1;
}

/* ---- statements ---- */

static bool to_parquet(struct shell *s, const char *statement, char why[ERR_MAX])
{
    struct sql sql;
    char *bare = statement_bare(statement);
    sql_begin(&sql);
    fprintf(sql.out, "COPY (%s\n) TO ", bare);
    sql_text(sql.out, s->parquet);
    fputs(" (FORMAT parquet)", sql.out);
    fclose(sql.out);
    bool ok = session_prepare(&s->session, bare, why) &&
              session_run_prepared(&s->session, sql.text, s->out, why);
    free(sql.text);
    free(bare);
    return ok;
}

static int run_one(struct shell *s, const char *statement)
{
    char why[ERR_MAX] = "";
    struct timespec from, to;
    clock_gettime(CLOCK_MONOTONIC, &from);
    interrupted = 0;
    running = s->session.duckdb;
    bool ok = queries_know(statement) ? queries_run(&s->session, statement, s->out, why)
              : s->parquet != NULL    ? to_parquet(s, statement, why)
              : s->follow
                  ? follow_run(&s->session, statement, s->out, s->session.cut, &interrupted, why)
                  : session_run(&s->session, statement, s->out, why);
    running = NULL;
    clock_gettime(CLOCK_MONOTONIC, &to);
    if (s->timing) {
        fprintf(s->out, "Time: %.3f ms\n",
                (double)(to.tv_sec - from.tv_sec) * 1e3 +
                    (double)(to.tv_nsec - from.tv_nsec) / 1e6);
    }
    if (!ok && !(s->follow && interrupted)) {
        return failed(why);
    }
    streams_misfits(&s->session.streams, why);
    if (why[0] != '\0') {
        failed(why);
    }
    return 0;
}

/* ---- commands ---- */

static int list_streams(struct shell *s)
{
    struct sluice *handle;
    int code = streams_take(&s->session.streams, &handle);
    if (code != 0) {
        return failed(sluice_error_text(code));
    }
    Sluice__StreamList m = SLUICE__STREAM_LIST__INIT;
    ProtobufCMessage *reply;
    for (bool more = true; more && code == 0;) {
        code = sluice_request(handle, FRAME_STREAM_LIST, &m.base, NULL, &reply);
        if (code != 0) {
            failed(sluice_error_text(code));
            break;
        }
        const Sluice__StreamListReply *r = (const Sluice__StreamListReply *)reply;
        static char after[132];
        for (size_t i = 0; i < r->n_streams; i++) {
            fprintf(s->out, "%s\n", r->streams[i]->name);
            snprintf(after, sizeof after, "%s", r->streams[i]->name);
        }
        m.after = after;
        more = r->more && r->n_streams > 0;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    streams_give(&s->session.streams, handle);
    return code == 0 ? 0 : 1;
}

static int describe(struct shell *s, const char *name)
{
    struct sql sql;
    sql_begin(&sql);
    fputs("SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM ", sql.out);
    sql_name(sql.out, name);
    fputs(")", sql.out);
    fclose(sql.out);
    char why[ERR_MAX] = "";
    struct stream_table *t = streams_table(&s->session.streams, name, why);
    bool ok = t != NULL || why[0] == '\0';
    ok = ok && session_run_prepared(&s->session, sql.text, s->out, why);
    free(sql.text);
    return ok ? 0 : failed(why);
}

static int help(struct shell *s)
{
    fputs("  SELECT ... ;      asks a question; the streams are tables\n"
          "  \\d                lists the streams\n"
          "  \\d NAME           the columns of a stream or table\n"
          "  CREATE QUERY counts AS INSERT INTO ... SELECT ... ;  goes on as records arrive;\n"
          "                    several statements stand between BEGIN and END;\n"
          "  DROP QUERY counts ;\n"
          "  \\dq               lists such queries\n"
          "  \\follow SELECT ;  runs it again as records arrive, until Ctrl+C\n"
          "  \\x                a line for each value, or one for each row again\n"
          "  \\timing           tells how long statements take, or not any more\n"
          "  \\i FILE           runs the statements in a file\n"
          "  \\q                leaves\n",
          s->out);
    return 0;
}

/* To be freed. NULL: said on stderr. */
static char *read_text(FILE *in, const char *name)
{
    char *raw, block[1 << 14];
    size_t n, got;
    FILE *all = open_memstream(&raw, &n);
    sluice_assert(all != NULL);
    while ((got = fread(block, 1, sizeof block, in)) > 0) {
        fwrite(block, 1, got, all);
    }
    const char *wrong = ferror(in) ? strerror(errno) : NULL;
    fclose(all);
    char *text = encoding_text(raw, n, &n);
    free(raw);
    if (wrong == NULL && (text == NULL || memchr(text, 0, n) != NULL)) {
        wrong = "it is no text, or has NUL bytes; save it as UTF-8";
    }
    if (wrong != NULL) {
        fprintf(stderr, "sluice sql: %s: %s\n", name, wrong);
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

/* A line that begins with a backslash. */
static int command(struct shell *s, char *line)
{
    size_t n = strcspn(line, " \t");
    char *word = line + n + strspn(line + n, " \t");
    for (size_t end = strlen(word); end > 0 && strchr(" \t;", word[end - 1]) != NULL;) {
        word[--end] = '\0';
    }
    line[n] = '\0';
    if (strcmp(line, "\\q") == 0) {
        s->leave = true;
        return 0;
    }
    if (strcmp(line, "\\d") == 0 || strcmp(line, "\\dt") == 0) {
        return *word != '\0' ? describe(s, word) : list_streams(s);
    }
    if (strcmp(line, "\\dq") == 0) {
        char why[ERR_MAX];
        return queries_list(&s->session, s->out, why) ? 0 : failed(why);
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
               ? help(s)
               : failed("there is no such command; \\? lists them");
}

int shell_run(struct shell *s, const char *text)
{
    int status = 0;
    while (status == 0 && !s->leave && !statement_empty(text)) {
        text += strspn(text, " \t\r\n;");
        const char *end = *text == '\\' ? text + strcspn(text, "\n") : queries_end(text);
        char *one = end != NULL ? strndup(text, (size_t)(end - text)) : strdup(text);
        sluice_assert(one != NULL);
        status = *one == '\\' ? command(s, one) : run_one(s, one);
        free(one);
        text = end != NULL ? end : "";
    }
    return status;
}

/* ---- typing ---- */

static char *home_file(void)
{
    const char *home = getenv("HOME");
    char *path = NULL;
    return home != NULL && asprintf(&path, "%s/.sluice_history", home) > 0 ? path : NULL;
}

/* The streams and columns that are known so far, and SQL's words. */
static struct streams *completed;

static char *complete(const char *begin, int again)
{
    static const char *const words[] = {
        "SELECT", "FROM",     "WHERE",    "GROUP BY",     "ORDER BY",   "LIMIT",       "COUNT",
        "HAVING", "BETWEEN",  "INTERVAL", "CREATE QUERY", "DROP QUERY", "INSERT INTO", "tumble(",
        "hop(",   "session(", "stagger(", "slide(",       "latest("};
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
    for (size_t t = 0; t < completed->n_tables; t++) {
        TRY(completed->tables[t]->name);
        const struct declared *declared = completed->tables[t]->declared;
        for (size_t f = 0; declared != NULL && f < declared->told->n_columns; f++) {
            TRY(declared->told->columns[f]->name);
        }
        for (size_t f = 0; declared == NULL && f < completed->tables[t]->fields.n; f++) {
            TRY(completed->tables[t]->fields.v[f].name);
        }
    }
#undef TRY
    return NULL;
}

static char **complete_word(const char *word, int from, int to)
{
    (void)from;
    (void)to;
    return rl_completion_matches(word, complete);
}

static void begin_typing(struct shell *s, const char *history)
{
    completed = &s->session.streams;
    rl_attempted_completion_function = complete_word;
    using_history();
    stifle_history(HISTORY);
    if (history != NULL) {
        read_history(history);
    }
    rl_catch_signals = 0;
    typist = pthread_self();
    signal(SIGINT, interrupt);
    fputs("Streams are tables: SELECT * FROM orders LIMIT 10;   \\? tells more.\n", s->out);
}

/* NULL: there are no more, or it was `interrupted`. */
static char *type_line(const char *prompt)
{
    interrupted = 0;
    if (sigsetjmp(abandoned, 1) != 0) {
        putchar('\n');
        return NULL;
    }
    typing = 1;
    char *line = readline(prompt);
    typing = 0;
    return line;
}

/* A statement may take several lines. */
static char *append(char *text, const char *line)
{
    size_t n = text != NULL ? strlen(text) : 0, more = strlen(line);
    text = xrealloc(text, n + more + 2);
    memcpy(text + n, line, more);
    text[n + more] = '\n';
    text[n + more + 1] = '\0';
    return text;
}

/* Words that other shells know, as this one's commands. Takes `text`, and returns what to run. */
static char *familiar(char *text)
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

static int type(struct shell *s)
{
    char *history = home_file(), *text = NULL, *line;
    begin_typing(s, history);
    while (!s->leave &&
           ((line = type_line(text == NULL ? "sluice=> " : "sluice-> ")) != NULL || interrupted)) {
        if (line == NULL) {
            free(text);
            text = NULL;
            continue;
        }
        text = familiar(append(text, line));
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
        return type(s);
    }
    return run_text(s, stdin, "the standard input");
}
