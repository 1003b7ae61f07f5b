/* follow.c: see follow.h. */
#include "client/query/shell/follow.h"

#include <jansson.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { PAUSE_MS = 1000 };

/* Until Ctrl+C, or until whoever reads the result has gone. */
static bool is_wanted(FILE *to, const volatile int *stop)
{
    struct pollfd reader = {.fd = fileno(to)};
    return !*stop && !ferror(to) && (poll(&reader, 1, 0) != 1 || (reader.revents & POLLERR) == 0);
}

static void wait_a_second(const volatile int *stop)
{
    for (unsigned i = 0; i < 10 && !*stop; i++) {
        nanosleep(&(struct timespec){.tv_nsec = PAUSE_MS / 10 * 1000000L}, NULL);
    }
}

/* ---- which of the two ---- */

/* Operators that make of each row some rows of its own. */
static bool by_rows(const json_t *plan)
{
    static const char *const fine[] = {"PROJECTION", "FILTER", "SLUICE_STREAM", "UNNEST"};
    const json_t *each;
    size_t i;
    if (json_is_object(plan)) {
        const char *name = json_string_value(json_object_get(plan, "name"));
        bool ok = false;
        for (size_t k = 0; name != NULL && k < ARRAY_LEN(fine); k++) {
            ok |= strncmp(name, fine[k], strlen(fine[k])) == 0;
        }
        return ok && by_rows(json_object_get(plan, "children"));
    }
    bool ok = true;
    json_array_foreach(plan, i, each)
    {
        ok = ok && by_rows(each);
    }
    return ok;
}

static bool plan_taken(void *user, const struct row_text *values, size_t n)
{
    json_t *plan =
        n > 1 && values[1].p != NULL ? json_loadb(values[1].p, values[1].n, 0, NULL) : NULL;
    *(bool *)user = plan != NULL && by_rows(plan);
    json_decref(plan);
    return false;
}

static bool is_by_rows(struct session *s, const char *statement)
{
    bool yes = false;
    char why[ERR_MAX];
    struct sql sql;
    const struct rows_sink sink = {.row = plan_taken, .user = &yes};
    sql_begin(&sql);
    fprintf(sql.out, "EXPLAIN (FORMAT json) %s", statement);
    fclose(sql.out);
    rows_run(s->duckdb, sql.text, &sink, why);
    free(sql.text);
    return yes;
}

/* ---- rows as they come ---- */

static void resume(struct session *s, bool on)
{
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        s->streams.tables[i]->resumes = on;
        for (size_t k = 0; k < s->streams.tables[i]->n_shards; k++) {
            struct stream_shard *x = &s->streams.tables[i]->shards[k];
            x->next = on ? x->next : 0;
            x->reached = 0;
        }
    }
}

static bool run_rows(struct session *s, const char *statement, FILE *to, const volatile int *stop,
                     char why[ERR_MAX])
{
    bool ok = true;
    resume(s, false);
    for (bool first = true; ok && is_wanted(to, stop); first = false) {
        s->rows_alone = !first;
        ok = session_run(s, statement, to, why);
        if (ok) {
            streams_commit(&s->streams);
        }
        resume(s, true);
        wait_a_second(stop);
    }
    s->rows_alone = false;
    resume(s, false);
    return ok;
}

/* ---- results that change ---- */

/* The records of a stream that were read so far, under the stream's name. */
static bool keep(struct session *s, struct stream_table *t, bool begin, char why[ERR_MAX])
{
    struct sql sql;
    sql_begin(&sql);
    fputs(begin ? "CREATE OR REPLACE TEMP TABLE " : "INSERT INTO ", sql.out);
    sql_name(sql.out, t->kept);
    fputs(begin ? " AS SELECT * FROM sluice_stream(" : " SELECT * FROM sluice_stream(", sql.out);
    sql_text(sql.out, t->name);
    fputs(")", sql.out);
    if (!sql_run(&sql, s->duckdb, why)) {
        return false;
    }
    sql_begin(&sql);
    fputs("DELETE FROM ", sql.out); /* what the conditions have left behind */
    sql_name(sql.out, t->kept);
    fprintf(sql.out, " WHERE approximate_arrival_time < make_timestamptz(%llu::BIGINT * 1000)",
            (unsigned long long)t->range.from_ms);
    return t->range.from_ms == 0 ? (fclose(sql.out), free(sql.text), true)
                                 : sql_run(&sql, s->duckdb, why);
}

static bool show_kept(struct session *s, struct stream_table *t, char why[ERR_MAX])
{
    struct sql sql;
    sql_begin(&sql);
    fputs("CREATE OR REPLACE TEMP VIEW ", sql.out);
    sql_name(sql.out, t->name);
    fputs(" AS SELECT * FROM ", sql.out);
    sql_name(sql.out, t->kept);
    return sql_run(&sql, s->duckdb, why);
}

/* Reads on. A column that became wider begins all anew. */
static bool read_on(struct session *s, const char *statement, char why[ERR_MAX])
{
    if (!session_prepare(s, statement, why)) {
        return false;
    }
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        struct stream_table *t = s->streams.tables[i];
        while (t->used) {
            bool begin = t->kept[0] == '\0';
            snprintf(t->kept, sizeof t->kept, "sluice kept %zu", i);
            t->resumes = !begin;
            if (keep(s, t, begin, why)) {
                streams_commit(&s->streams);
                if (begin && !show_kept(s, t, why)) {
                    return false;
                }
                break;
            }
            if (!t->widened) {
                return false;
            }
            t->widened = false;
            t->kept[0] = '\0';
            for (size_t k = 0; k < t->n_shards; k++) {
                t->shards[k].next = t->shards[k].reached = 0;
            }
        }
    }
    return true;
}

static void forget_kept(struct session *s)
{
    char why[ERR_MAX];
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        struct stream_table *t = s->streams.tables[i];
        if (t->kept[0] != '\0') {
            struct sql sql;
            t->kept[0] = '\0';
            t->viewed = false;
            sql_begin(&sql);
            fprintf(sql.out, "DROP TABLE IF EXISTS \"sluice kept %zu\"", i);
            sql_run(&sql, s->duckdb, why);
        }
    }
    resume(s, false);
}

static bool run_results(struct session *s, const char *statement, FILE *to, bool redraw,
                        const volatile int *stop, char why[ERR_MAX])
{
    char *before = NULL;
    bool ok = true;
    while (ok && is_wanted(to, stop)) {
        char *text;
        size_t len;
        FILE *out = open_memstream(&text, &len);
        sluice_assert(out != NULL);
        ok = read_on(s, statement, why) && session_run_prepared(s, statement, out, why);
        fclose(out);
        if (ok && (before == NULL || strcmp(before, text) != 0)) {
            fputs(redraw ? "\x1b[H\x1b[2J" : before != NULL ? "\n" : "", to);
            fwrite(text, 1, len, to);
            fflush(to);
        }
        free(before);
        before = text;
        wait_a_second(stop);
    }
    free(before);
    forget_kept(s);
    if (!ok && strstr(why, "Out of Memory") != NULL) {
        err_set(why, "the records that this needs do not fit into --memory: a condition on "
                     "approximate_arrival_time makes them fewer");
    }
    return ok;
}

bool follow_run(struct session *s, const char *statement, FILE *to, bool redraw,
                const volatile int *stop, char why[ERR_MAX])
{
    if (!session_prepare(s, statement, why)) {
        return false;
    }
    return is_by_rows(s, statement) ? run_rows(s, statement, to, stop, why)
                                    : run_results(s, statement, to, redraw, stop, why);
}
