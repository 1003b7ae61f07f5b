/* session.c: see session.h. */
#include "client/query/shell/session.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "client/query/shell/conditions.h"
#include "client/query/db/duckdb_api.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { TABLES_MAX = 64, TURNS_MAX = 100 };

bool session_open(struct session *s, const struct session_options *o, char why[ERR_MAX])
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    unsigned threads = o->threads != 0 ? o->threads : cores > 0 ? (unsigned)cores : 1;
    *s = (struct session){.duckdb = duckdb_start(o->memory_max, threads, why)};
    if (s->duckdb == NULL) {
        return false;
    }
    struct duckdb *d = s->duckdb;
    bool ok = d->connect(d->database, &s->bare) == 0;
    ok = ok && streams_open(&s->streams, d, o->client, why);
    if (!ok) {
        d->disconnect(&s->bare);
        duckdb_end(d);
    }
    return ok;
}

void session_close(struct session *s)
{
    s->duckdb->disconnect(&s->bare);
    duckdb_end(s->duckdb); /* first, as it may still hold readers */
    streams_close(&s->streams);
}

/* ---- the streams of a statement ---- */

/* Users' own tables go first, but for the views that were made for streams. */
static bool own_table(struct session *s, const char *name)
{
    struct sql sql;
    sql_begin(&sql);
    fputs("SELECT 'yes' FROM (SELECT table_name AS name FROM duckdb_tables() UNION ALL SELECT "
          "view_name FROM duckdb_views() WHERE NOT temporary) WHERE lower(name) = lower(",
          sql.out);
    sql_text(sql.out, name);
    fputs(") LIMIT 1", sql.out);
    char *yes = sql_value(&sql, s->duckdb);
    free(yes);
    return yes != NULL;
}

/* DuckDB could not tell them apart. */
static void check_case(struct stream_table *const *tables, size_t n, const char *name,
                       char why[ERR_MAX])
{
    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(tables[i]->name, name) == 0 && strcmp(tables[i]->name, name) != 0) {
            err_set(why,
                    "streams %s and %s differ in their case alone, which SQL does not see: one "
                    "statement can ask for one of them",
                    tables[i]->name, name);
        }
    }
}

struct preparing {
    struct session *session;
    struct stream_table *tables[TABLES_MAX];
    size_t n;
    char *why;
};

static void take_name(struct preparing *p, const char *name)
{
    if (p->n == TABLES_MAX || p->why[0] != '\0' || own_table(p->session, name)) {
        return;
    }
    struct stream_table *t = streams_table(&p->session->streams, name, p->why);
    for (size_t i = 0; i < p->n; i++) {
        if (p->tables[i] == t) {
            return;
        }
    }
    if (t != NULL) {
        check_case(p->tables, p->n, name, p->why);
        p->tables[p->n++] = t;
    }
}

/* The names in a part of a statement's tree. */
static void take_names(struct preparing *p, json_t *part)
{
    const char *type = json_string_value(json_object_get(part, "type")), *member;
    const char *table = json_string_value(json_object_get(part, "table_name"));
    const char *schema = json_string_value(json_object_get(part, "schema_name"));
    json_t *value;
    size_t i;
    if (type != NULL && strcmp(type, "BASE_TABLE") == 0 && table != NULL &&
        (schema == NULL || schema[0] == '\0')) {
        take_name(p, table);
    }
    json_object_foreach(part, member, value)
    {
        take_names(p, value);
    }
    json_array_foreach(part, i, value)
    {
        take_names(p, value);
    }
}

/* DuckDB tells no names if the statement needs the columns of tables that it does not know, as USING does. */
static void take_names_of_tree(struct preparing *p, const char *statement)
{
    char *bare = statement_bare(statement), *text = sql_tree(p->session->duckdb, bare);
    json_t *tree = text != NULL ? json_loads(text, 0, NULL) : NULL;
    take_names(p, tree);
    json_decref(tree);
    free(text);
    free(bare);
}

bool session_prepare(struct session *s, const char *statement, char why[ERR_MAX])
{
    struct duckdb *d = s->duckdb;
    struct preparing p = {.session = s, .why = why};
    void *names = d->get_table_names(s->bare, statement, false);
    uint64_t count = names != NULL ? d->get_list_size(names) : 0;
    why[0] = '\0';
    for (size_t i = 0; i < s->streams.n_tables; i++) {
        s->streams.tables[i]->used = false;
    }
    for (uint64_t i = 0; i < count; i++) {
        void *value = d->get_list_child(names, i);
        char *name = d->get_varchar(value);
        take_name(&p, name);
        d->free(name);
        d->destroy_value(&value);
    }
    if (names != NULL) {
        d->destroy_value(&names);
    } else {
        take_names_of_tree(&p, statement);
    }
    if (why[0] == '\0' && p.n > 0) {
        conditions_apply(&s->streams, p.tables, p.n, statement);
    }
    return why[0] == '\0';
}

/* ---- running ---- */

static bool is_query(struct session *s, const char *statement)
{
    char *tree = sql_tree(s->duckdb, statement);
    free(tree);
    return tree != NULL;
}

static bool run_query(struct session *s, const char *statement, const struct rows_sink *sink,
                      char why[ERR_MAX])
{
    if (s->format != OUTPUT_JSON) {
        return rows_query(s->duckdb, statement, sink, why);
    }
    struct sql sql;
    sql_begin(&sql);
    fprintf(sql.out, "SELECT to_json(r)::VARCHAR FROM (%s\n) r", statement);
    fclose(sql.out);
    bool ok = rows_run(s->duckdb, sql.text, sink, why);
    free(sql.text);
    if (!ok) {
        rows_explain(s->duckdb, statement, why);
    }
    return ok;
}

bool session_run(struct session *s, const char *statement, FILE *to, char why[ERR_MAX])
{
    return session_prepare(s, statement, why) && session_run_prepared(s, statement, to, why);
}

/* Behind "Table with name X does not exist!". It is a stream if it stands where DuckDB's own tables are changed. */
static void tell_streams(struct session *s, char why[ERR_MAX])
{
    char name[132] = "", unseen[ERR_MAX];
    sscanf(strstr(why, "Table with name"), "Table with name %131s does not exist", name);
    bool stream = name[0] != '\0' && streams_table(&s->streams, name, unseen) != NULL;
    if (stream) {
        err_append(why, "\n%s is a stream: SELECT reads it, and sluice put writes to it.", name);
    } else {
        err_append(why, "\nThere is no stream of that name either%s",
                   s->bounds != NULL ? "." : ": \\d lists them.");
    }
}

/* Where the columns of a stream come from, if one is missing. */
static void explain(struct session *session, char why[ERR_MAX])
{
    const struct streams *s = &session->streams;
    bool used = false;
    for (size_t i = 0; i < s->n_tables; i++) {
        used |= s->tables[i]->used;
    }
    if (used && strstr(why, "Referenced column") != NULL) {
        err_append(why,
                   "\nThe columns of a stream are the members of its newest records. Others are "
                   "there as data->>'NAME'.");
    }
    if (strstr(why, "Table with name") != NULL) { /* what DuckDB means instead is one of its own */
        char *guess = strstr(why, "\nDid you mean");
        if (guess != NULL) {
            char *rest = strchr(guess + 1, '\n');
            memmove(guess, rest != NULL ? rest : "", rest != NULL ? strlen(rest) + 1 : 1);
        }
        tell_streams(session, why);
    }
}

bool session_run_prepared(struct session *s, const char *statement, FILE *to, char why[ERR_MAX])
{
    char *text = statement_bare(statement);
    bool ok = true, query = is_query(s, text);
    for (unsigned turn = 0; ok; turn++) {
        struct output *o = output_open(s->format, s->cut, s->rows_alone, to);
        struct rows_sink sink = s->bounds != NULL ? bounds_sink(s->bounds, o) : output_sink(o);
        ok = query ? run_query(s, text, &sink, why) : rows_run(s->duckdb, text, &sink, why);
        if (ok) {
            output_close(o);
            break;
        }
        bool written = output_written(o) && s->bounds == NULL;
        char renew_why[ERR_MAX];
        output_discard(o);
        if (s->bounds != NULL) {
            rewind(to);
        }
        if (strstr(why, "Referenced column") != NULL) { /* it may have come since */
            streams_relearn(&s->streams);
        }
        if (!streams_renew(&s->streams, renew_why)) {
            break;
        }
        ok = !written && turn < TURNS_MAX; /* else the reason says to run it again */
    }
    explain(s, why);
    free(text);
    return ok;
}

/* ---- texts ---- */

/* Behind the quoted text that begins at p; NULL: it has no end. */
static const char *quoted_end(const char *p)
{
    char quote = *p;
    if (quote == '$') { /* $tag$ ... $tag$ */
        size_t n = 1 + strcspn(p + 1, "$ \t\r\n;'\"") + 1;
        if (p[n - 1] != '$') {
            return p + 1;
        }
        const char *end = memmem(p + n, strlen(p + n), p, n);
        return end != NULL ? end + n : NULL;
    }
    const char *end = strchr(p + 1, quote);
    return end != NULL ? end + 1 : NULL; /* two quotes in it: the next one begins at once */
}

/* Behind a remark at p, or p. NULL: it has no end. */
static const char *remark_end(const char *p)
{
    if (strncmp(p, "--", 2) == 0) {
        return p + strcspn(p, "\n");
    }
    if (strncmp(p, "/*", 2) == 0) {
        const char *end = strstr(p + 2, "*/");
        return end != NULL ? end + 2 : NULL;
    }
    return p;
}

const char *statement_end(const char *text)
{
    const char *p = text;
    do {
        const char *behind = remark_end(p);
        if (behind != p) {
            p = behind;
        } else if (*p == ';') {
            return p + 1;
        } else if (*p == '\0') {
            return NULL;
        } else {
            p = strchr("'\"$", *p) != NULL ? quoted_end(p) : p + 1;
        }
    } while (p != NULL);
    return NULL;
}

char *statement_bare(const char *text)
{
    const char *end = statement_end(text);
    size_t n = end != NULL ? (size_t)(end - text) - 1 : strlen(text);
    char *out = xmalloc(n + 1);
    memcpy(out, text, n);
    out[n] = '\0';
    return out;
}

bool statement_empty(const char *text)
{
    const char *p = text;
    do {
        const char *behind = remark_end(p);
        if (behind != p) {
            p = behind;
        } else if (*p == '\0') {
            return true;
        } else if (strchr(" \t\r\n;", *p) == NULL) {
            return false;
        } else {
            p++;
        }
    } while (p != NULL);
    return true;
}
