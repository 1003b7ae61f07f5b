/* rows.c: see rows.h. */
#include "client/query/db/rows.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/db/duckdb_api.h"
#include "client/query/db/fields.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "proto/util/json_escape.h"
#include "proto/util/strbuf.h"

struct row_reader {
    struct duckdb *d;
    const struct rows_sink *sink;
    size_t n;
    struct row_text *values;
    char (*numbers)[24];
    int *types;
};

static struct row_text cell_text(struct row_reader *t, void *chunk, size_t column, uint64_t row)
{
    void *vector = t->d->data_chunk_get_vector(chunk, column);
    const uint64_t *valid = t->d->vector_get_validity(vector);
    if (valid != NULL && (valid[row / 64] >> (row % 64) & 1) == 0) {
        return (struct row_text){NULL, 0};
    }
    void *data = t->d->vector_get_data(vector);
    if (t->types[column] == DUCKDB_BIGINT) {
        int n = snprintf(t->numbers[column], sizeof t->numbers[column], "%lld",
                         (long long)((int64_t *)data)[row]);
        return (struct row_text){t->numbers[column], (size_t)n};
    }
    if (t->types[column] != DUCKDB_VARCHAR) {
        return (struct row_text){NULL, 0};
    }
    const duckdb_string *s = &((const duckdb_string *)data)[row];
    return (struct row_text){s->here.length <= DUCKDB_STRING_HERE ? s->here.text : s->there.text,
                             s->here.length};
}

/* Passes the rows of a chunk to the sink. Returns false if the sink asked to stop. */
static bool deliver_chunk(struct row_reader *t, void *chunk)
{
    uint64_t n = t->d->data_chunk_get_size(chunk);
    for (uint64_t i = 0; i < n; i++) {
        for (size_t c = 0; c < t->n; c++) {
            t->values[c] = cell_text(t, chunk, c, i);
        }
        if (!t->sink->row(t->sink->user, t->values, t->n)) {
            return false;
        }
    }
    return true;
}

/* Fetches a result and passes it to the sink. Returns false and fills err on failure; a streaming
 * result reports its error only while it is fetched. */
static bool deliver_result(struct duckdb *d, duckdb_result *r, const struct rows_sink *sink,
                           char err[ERR_MAX])
{
    struct row_reader t = {.d = d, .sink = sink, .n = d->column_count(r)};
    t.values = xcalloc(t.n + 1, sizeof *t.values);
    t.numbers = xcalloc(t.n + 1, sizeof *t.numbers);
    t.types = xcalloc(t.n + 1, sizeof *t.types);
    const char **names = xcalloc(t.n + 1, sizeof *names);
    for (size_t i = 0; i < t.n; i++) {
        names[i] = d->column_name(r, i);
        t.types[i] = d->column_type(r, i);
    }
    bool more = sink->begin == NULL || sink->begin(sink->user, names, t.n);
    for (void *chunk; more && (chunk = d->fetch_chunk(*r)) != NULL; d->destroy_data_chunk(&chunk)) {
        more = deliver_chunk(&t, chunk);
    }
    const char *error = more ? d->result_error(r) : NULL;
    if (error != NULL) {
        err_set(err, "%s", error);
    }
    free(names);
    free(t.types);
    free(t.numbers);
    free(t.values);
    return error == NULL;
}

bool rows_run(struct duckdb *d, const char *sql, const struct rows_sink *sink, char err[ERR_MAX])
{
    void *prepared = NULL, *pending = NULL;
    duckdb_result r = {.error = NULL};
    const char *error = NULL;
    bool ok = false;
    if (d->prepare(d->connection, sql, &prepared) != 0) {
        error = d->prepare_error(prepared);
    } else if (d->pending_prepared_streaming(prepared, &pending) != 0) {
        error = d->pending_error(pending);
    } else if (d->execute_pending(pending, &r) != 0) {
        error = d->result_error(&r);
    } else {
        ok = deliver_result(d, &r, sink, err);
    }
    if (error != NULL) {
        err_set(err, "%s", error);
    }
    d->destroy_result(&r);
    d->destroy_pending(&pending);
    d->destroy_prepare(&prepared);
    return ok;
}

void rows_explain(struct duckdb *d, const char *query, char err[ERR_MAX])
{
    void *prepared = NULL;
    if (d->prepare(d->connection, query, &prepared) != 0) {
        err_set(err, "%s", d->prepare_error(prepared));
    }
    d->destroy_prepare(&prepared);
}

/* Runs the query with `expression`, which uses COLUMNS(*), applied to each of its columns. */
static bool query_with_expression(struct duckdb *d, const char *query, const char *expression,
                                  const struct rows_sink *sink, char err[ERR_MAX])
{
    bool ok = sql_rows(sql_statement("SELECT %s FROM (%s\n)", expression, query), d, sink, err);
    if (!ok) {
        rows_explain(d, query, err);
    }
    return ok;
}

bool rows_query(struct duckdb *d, const char *query, const struct rows_sink *sink,
                char err[ERR_MAX])
{
    return query_with_expression(d, query, "CAST(COLUMNS(*) AS VARCHAR)", sink, err);
}

/* ---- rows as JSON ---- */

struct json_rows {
    const struct rows_sink *sink;
    const char *const *names;
    struct strbuf line;
};

/* Appends a JSON value without whitespace, and puts NaN and the infinities in quotes. */
static void append_strict_json(struct strbuf *out, const char *p, const char *end)
{
    while ((p = json_skip_space(p, end)) < end) {
        const char *after = *p == '{' || *p == '[' ? NULL : json_value_end(p, end);
        const struct text_span token = {p, after != NULL ? (size_t)(after - p) : 1};
        if (field_is_nan_text(token)) {
            json_add_string(out, token.p, token.n);
        } else {
            strbuf_add(out, token.p, token.n);
        }
        p += token.n;
    }
}

static bool begin_json_rows(void *user, const char *const *names, size_t n)
{
    static const char *const name = "row";
    struct json_rows *j = user;
    (void)n;
    j->names = names; /* deliver_result() keeps them until the last row */
    return j->sink->begin == NULL || j->sink->begin(j->sink->user, &name, 1);
}

static bool deliver_json_row(void *user, const struct row_text *values, size_t n)
{
    struct json_rows *j = user;
    strbuf_truncate(&j->line, 0);
    for (size_t i = 0; i < n; i++) {
        strbuf_putc(&j->line, i == 0 ? '{' : ',');
        json_add_string(&j->line, j->names[i], strlen(j->names[i]));
        strbuf_putc(&j->line, ':');
        if (values[i].p != NULL) {
            append_strict_json(&j->line, values[i].p, values[i].p + values[i].n);
        } else {
            strbuf_puts(&j->line, "null");
        }
    }
    strbuf_putc(&j->line, '}');
    return j->sink->row(j->sink->user, &(struct row_text){j->line.data, j->line.len}, 1);
}

bool rows_query_json(struct duckdb *d, const char *query, const char *cases,
                     const struct rows_sink *sink, char err[ERR_MAX])
{
    /* to_json() would round the long numbers inside JSON values, and large decimals */
    struct strbuf expression = {0};
    strbuf_printf(&expression,
                  "CASE WHEN typeof(COLUMNS(*)) = 'JSON' THEN CAST(COLUMNS(*) AS VARCHAR) %s "
                  "ELSE CAST(to_json(COLUMNS(*)) AS VARCHAR) END",
                  cases);
    struct json_rows j = {.sink = sink};
    const struct rows_sink adapter = {
        .begin = begin_json_rows, .row = deliver_json_row, .user = &j};
    bool ok = query_with_expression(d, query, expression.data, &adapter, err);
    strbuf_free(&expression);
    strbuf_free(&j.line);
    return ok;
}

/* ---- single values ---- */

static bool keep_first(void *user, const struct row_text *values, size_t n)
{
    char **out = user;
    if (n > 0 && values[0].p != NULL) {
        *out = xmalloc(values[0].n + 1);
        memcpy(*out, values[0].p, values[0].n);
        (*out)[values[0].n] = '\0';
    }
    return false;
}

char *rows_value(struct duckdb *d, const char *sql, char err[ERR_MAX])
{
    char *out = NULL;
    const struct rows_sink sink = {.row = keep_first, .user = &out};
    err[0] = '\0';
    rows_run(d, sql, &sink, err);
    return out;
}
