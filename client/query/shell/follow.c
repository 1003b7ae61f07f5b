/* follow.c: see follow.h. */
#include "client/query/shell/follow.h"

#include <jansson.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/query/db/sql.h"
#include "client/query/shell/columns.h"
#include "client/query/shell/record_columns.h"
#include "client/query/shell/rewrite.h"
#include "client/query/shell/stream_decoding.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { PAUSE_MS = 1000 };

/* Returns false after Ctrl+C, a write error, or when the reader of the output has closed it. */
static bool should_continue(FILE *to, const volatile int *stop)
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

/* Returns true if the last round failed only because a registry is unavailable. Prints the reason,
 * unless *is_waiting shows that the previous round has failed likewise. */
static bool waits_for_schema(struct sql_session *s, bool ok, bool *is_waiting, const char *err)
{
    bool waits = atomic_exchange(&s->streams.lacks_schema, false) && !ok;
    if (waits && !*is_waiting) {
        fprintf(stderr, "sluice: %s; waiting\n", err);
    }
    *is_waiting = waits;
    return waits;
}

/* ---- choosing the mode ---- */

/* Returns true if the EXPLAIN plan has only operators that process each row independently. */
static bool plan_is_row_by_row(const json_t *plan)
{
    static const char *const row_operators[] = {"PROJECTION", "FILTER", "SLUICE_STREAM", "UNNEST"};
    const json_t *each;
    size_t i;
    if (json_is_object(plan)) {
        const char *name = json_string_value(json_object_get(plan, "name"));
        bool ok = false;
        for (size_t k = 0; name != NULL && k < ARRAY_LEN(row_operators); k++) {
            ok |= strncmp(name, row_operators[k], strlen(row_operators[k])) == 0;
        }
        return ok && plan_is_row_by_row(json_object_get(plan, "children"));
    }
    bool ok = true;
    json_array_foreach(plan, i, each)
    {
        ok = ok && plan_is_row_by_row(each);
    }
    return ok;
}

static bool on_explain_row(void *user, const struct row_text *values, size_t n)
{
    json_t *plan =
        n > 1 && values[1].p != NULL ? json_loadb(values[1].p, values[1].n, 0, NULL) : NULL;
    *(bool *)user = plan != NULL && plan_is_row_by_row(plan);
    json_decref(plan);
    return false;
}

static bool is_row_by_row(struct sql_session *s, const char *statement)
{
    bool yes = false;
    char err[ERR_MAX];
    const struct rows_sink sink = {.row = on_explain_row, .user = &yes};
    sql_rows(sql_statement("EXPLAIN (FORMAT json) %s", statement), s->duckdb, &sink, err);
    return yes;
}

/* ---- printing new rows ---- */

static void set_resume(struct sql_session *s, bool on)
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

static bool follow_rows(struct sql_session *s, const char *statement, FILE *to,
                        const volatile int *stop, char err[ERR_MAX])
{
    bool ok = true, is_waiting = false;
    set_resume(s, false);
    for (s->rows_alone = false; ok && should_continue(to, stop); wait_a_second(stop)) {
        ok = session_run(s, statement, to, err);
        if (ok) {
            streams_commit(&s->streams);
            s->rows_alone = true;
        }
        ok |= waits_for_schema(s, ok, &is_waiting, err) && !s->has_written;
        set_resume(s, true);
    }
    s->rows_alone = false;
    set_resume(s, false);
    return ok;
}

/* ---- reprinting the result ---- */

/* Replaces the cache table with the newest record of each partition key. A delete record stays for
 * one more round, because older records of its key may still come from a shard that was just split
 * or merged. Returns false and fills err on failure. */
static bool cache_newest_records(struct sql_session *s, struct stream_table *t, bool begin,
                                 char err[ERR_MAX])
{
    struct sql records, sql;
    sql_begin(&records);
    sql_write(records.out, "(SELECT *, true AS __sluice_new FROM sluice_records(%L)", t->name);
    if (!begin) {
        sql_write(records.out, " UNION ALL SELECT *, false FROM %I", t->kept);
    }
    fputs(")", records.out);
    fclose(records.out);
    sql_begin(&sql);
    sql_write(sql.out, "CREATE OR REPLACE TEMP TABLE %I AS SELECT * EXCLUDE (__sluice_new) FROM (",
              t->kept);
    char *versions = stream_table_versions_sql(&s->streams, t, records.text);
    record_columns_write_newest(sql.out, versions);
    free(versions);
    fprintf(sql.out, ") WHERE __sluice_new OR " RECORD_STATE " = %d", RECORD_VALID);
    free(records.text);
    return sql_run(&sql, s->duckdb, err);
}

/* Appends the stream's new records to its temporary cache table, which `begin` creates first.
 * Returns false and fills err on failure. */
static bool cache_records(struct sql_session *s, struct stream_table *t, bool begin,
                          char err[ERR_MAX])
{
    if (t->newest_only) {
        return cache_newest_records(s, t, begin, err);
    }
    struct sql *fill =
        sql_statement(begin ? "CREATE OR REPLACE TEMP TABLE %I AS" : "INSERT INTO %I", t->kept);
    sql_write(fill->out, " SELECT * FROM sluice_records(%L)", t->name);
    bool ok = sql_run(fill, s->duckdb, err);
    if (!ok || t->range.from_ms == 0) {
        return ok;
    }
    /* drop the records that have left the statement's time range */
    struct sql *drop = sql_statement("DELETE FROM %I", t->kept);
    fprintf(drop->out, " WHERE approximate_arrival_time < make_timestamptz(%llu::BIGINT * 1000)",
            (unsigned long long)t->range.from_ms);
    return sql_run(drop, s->duckdb, err);
}

static bool create_cache_view(struct sql_session *s, struct stream_table *t, char err[ERR_MAX])
{
    char quoted[sizeof t->kept + 2];
    snprintf(quoted, sizeof quoted, "\"%s\"", t->kept);
    return streams_define_view(&s->streams, t, quoted, err);
}

/* Makes the next round read the stream from its start, into a new cache table. */
static void restart_cache(struct stream_table *t)
{
    t->kept[0] = '\0';
    for (size_t k = 0; k < t->n_shards; k++) {
        t->shards[k].next = t->shards[k].reached = 0;
    }
}

/* Infers the columns of streams that had no records when the statement began. */
static void sample_empty_streams(struct sql_session *s)
{
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        struct stream_table *t = s->streams.tables[i];
        if (t->used && t->declared == NULL && !t->has_records) {
            t->sampled = t->view_is_current = false;
            restart_cache(t);
        }
    }
}

/* A cache has all columns, but only those that the statement reads may fail it. Runs the statement
 * on the stream itself to find them. Returns true if the cache can then do without the others. */
static bool skip_unread_columns(struct sql_session *s, struct stream_table *t, char err[ERR_MAX])
{
    struct declared_columns *c = t->declared;
    char reason[ERR_MAX] = "";
    if (!t->has_misfit || c == NULL || c->skips_unread) {
        return false;
    }
    t->has_misfit = t->resumes = c->was_scanned = false;
    memset(c->is_read, 0, c->format.n * sizeof *c->is_read);
    restart_cache(t);
    char *text;
    size_t len;
    FILE *discarded = open_memstream(&text, &len);
    sluice_assert(discarded != NULL);
    bool ok = streams_define_view(&s->streams, t, NULL, reason) &&
              session_run_prepared(s, s->prepared, discarded, reason);
    fclose(discarded);
    free(text);
    restart_cache(t);
    if (!ok || t->declared != c || !c->was_scanned) {
        return false;
    }
    c->skips_unread = true;
    err[0] = '\0';
    return true;
}

/* Reads the new records of the statement's streams into their cache tables. Reloads a stream from
 * its start if a column's type was widened. Returns false and fills err on failure. */
static bool read_new_records(struct sql_session *s, const char *statement, char err[ERR_MAX])
{
    sample_empty_streams(s);
    if (!session_prepare(s, statement, err)) {
        return false;
    }
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        struct stream_table *t = s->streams.tables[i];
        while (t->used) {
            bool begin = t->kept[0] == '\0';
            snprintf(t->kept, sizeof t->kept, "sluice kept %zu", i);
            t->resumes = !begin;
            if (cache_records(s, t, begin, err)) {
                streams_commit(&s->streams);
                if (begin && !create_cache_view(s, t, err)) {
                    return false;
                }
                break;
            }
            if (!t->widened && !skip_unread_columns(s, t, err)) {
                if (begin) {
                    restart_cache(t);
                }
                return false;
            }
            t->widened = false;
            restart_cache(t);
        }
    }
    return true;
}

static void drop_caches(struct sql_session *s)
{
    char err[ERR_MAX];
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        struct stream_table *t = s->streams.tables[i];
        if (t->declared != NULL) {
            t->declared->skips_unread = false;
        }
        if (t->kept[0] != '\0') {
            struct sql sql;
            t->kept[0] = '\0';
            t->view_is_current = false;
            sql_begin(&sql);
            fprintf(sql.out, "DROP TABLE IF EXISTS \"sluice kept %zu\"", i);
            sql_run(&sql, s->duckdb, err);
        }
    }
    set_resume(s, false);
}

static bool follow_results(struct sql_session *s, const char *statement, FILE *to, bool redraw,
                           const volatile int *stop, char err[ERR_MAX])
{
    char *before = NULL;
    bool ok = true, is_waiting = false;
    while (ok && should_continue(to, stop)) {
        char *text;
        size_t len;
        FILE *out = open_memstream(&text, &len);
        sluice_assert(out != NULL);
        ok = read_new_records(s, statement, err) && session_run_prepared(s, s->prepared, out, err);
        fclose(out);
        if (ok && (before == NULL || strcmp(before, text) != 0)) {
            fputs(redraw ? "\x1b[H\x1b[2J" : before != NULL ? "\n" : "", to);
            fwrite(text, 1, len, to);
            fflush(to);
        }
        free(ok ? before : text);
        before = ok ? text : before;
        ok |= waits_for_schema(s, ok, &is_waiting, err);
        wait_a_second(stop);
    }
    free(before);
    drop_caches(s);
    if (!ok && strstr(err, "Out of Memory") != NULL) {
        err_set(err, "the records for this statement exceed --memory: limit them with a condition "
                     "on approximate_arrival_time");
    }
    return ok;
}

bool follow_run(struct sql_session *s, const char *statement, FILE *to, bool redraw,
                const volatile int *stop, char err[ERR_MAX])
{
    char *sql = session_prepare(s, statement, err) ? rewrite_statement(s, s->prepared, err) : NULL;
    if (sql == NULL) {
        return false;
    }
    bool row_by_row = !s->rewrote_calls && is_row_by_row(s, sql);
    free(sql);
    s->streams.follows = true;
    bool ok = row_by_row ? follow_rows(s, statement, to, stop, err)
                         : follow_results(s, statement, to, redraw, stop, err);
    s->streams.follows = false;
    return ok;
}
