/* columns.c: see columns.h. */
#include "client/query/shell/columns.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/query/engine/prepared.h"
#include "client/query/db/sql.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/err.h"

/* ---- declared columns ---- */

static bool declared_init(struct declared_columns *c, struct duckdb *d, char err[ERR_MAX])
{
    const size_t n = c->columns->n_columns;
    struct plan_column *v = xcalloc(n + 1, sizeof *v);
    char reason[ERR_MAX];
    /* validate first, because the types are embedded in SQL */
    bool ok = query_columns_ok(c->columns->columns, n, reason);
    for (size_t i = 0; i < n && ok; i++) {
        v[i] = (struct plan_column){c->columns->columns[i]->name, c->columns->columns[i]->type};
    }
    ok = ok && types_of(d, &(struct plan_columns){v, n}, &c->types, reason) &&
         record_format_init(&c->format, SLUICE__QUERY_FORMAT__QUERY_JSON, "", c->columns->columns,
                            n, c->types, reason);
    if (!ok) {
        err_set(err, "%.500s", reason);
    }
    free(v);
    return ok;
}

struct declared_columns *declared_open(struct duckdb *d, Sluice__StreamColumns *columns,
                                       char err[ERR_MAX])
{
    struct declared_columns *c = xcalloc(1, sizeof *c);
    c->columns = columns;
    if (!declared_init(c, d, err)) {
        declared_close(d, c);
        c = NULL;
    }
    return c;
}

void declared_close(struct duckdb *d, struct declared_columns *c)
{
    if (c != NULL) {
        record_format_deinit(&c->format);
        types_free(d, c->types, c->types != NULL ? c->columns->n_columns : 0);
        sluice__stream_columns__free_unpacked(c->columns, NULL);
        free(c);
    }
}

bool columns_same(const Sluice__StreamColumns *a, const Sluice__StreamColumns *b)
{
    bool same = (a == NULL) == (b == NULL) && (a == NULL || a->n_columns == b->n_columns);
    for (size_t i = 0; same && a != NULL && i < a->n_columns; i++) {
        const Sluice__QueryColumn *x = a->columns[i], *y = b->columns[i];
        same = strcmp(x->name, y->name) == 0 && strcmp(x->type, y->type) == 0 &&
               strcmp(x->path, y->path) == 0;
    }
    return same;
}

/* ---- lists ---- */

Sluice__StreamColumns *columns_new(void)
{
    Sluice__StreamColumns *c = xmalloc(sizeof *c);
    sluice__stream_columns__init(c);
    return c;
}

Sluice__StreamColumns *columns_copy(const Sluice__StreamColumns *c)
{
    size_t n = sluice__stream_columns__get_packed_size(c);
    uint8_t *packed = xmalloc(n + 1);
    sluice__stream_columns__pack(c, packed);
    Sluice__StreamColumns *copy = sluice__stream_columns__unpack(NULL, n, packed);
    sluice_assert(copy != NULL);
    free(packed);
    return copy;
}

Sluice__QueryColumn *columns_add(Sluice__StreamColumns *to, const char *name, size_t name_len,
                                 const char *type, size_t type_len)
{
    Sluice__QueryColumn *c = xmalloc(sizeof *c);
    sluice__query_column__init(c);
    c->name = strndup(name, name_len);
    c->type = strndup(type, type_len);
    sluice_assert(c->name != NULL && c->type != NULL);
    to->columns = xrealloc(to->columns, (to->n_columns + 1) * sizeof *to->columns);
    to->columns[to->n_columns++] = c;
    return c;
}

/* ---- a stream's columns ---- */

struct inferred_columns {
    const struct fields *fields;
    Sluice__StreamColumns *columns;
    size_t at;
};

/* Adds a column for one row of DESCRIBE on the stream's view, whose columns are in the order of the
 * fields. A renamed column gets its member's name as its path. Skips names that start with __,
 * which the engine reserves. */
static bool add_inferred_column(void *user, const struct row_text *v, size_t n)
{
    struct inferred_columns *x = user;
    (void)n;
    if (x->at == x->fields->n) {
        return false;
    }
    const struct field *f = &x->fields->v[x->at++];
    bool plain = memchr(f->name, 0, f->n) == NULL && memchr(f->name, '"', f->n) == NULL;
    if (!plain || f->n > 100 || strncmp(f->name, "__", 2) == 0) {
        return true;
    }
    Sluice__QueryColumn *c = columns_add(x->columns, v[0].p, v[0].n, v[1].p, v[1].n);
    if (strcmp(c->name, f->name) != 0) {
        char path[128];
        snprintf(path, sizeof path, "$.\"%s\"", f->name);
        c->path = xstrdup(path);
    }
    return true;
}

static Sluice__StreamColumns *infer_columns(struct streams *s, const struct stream_table *t,
                                            char err[ERR_MAX])
{
    struct inferred_columns x = {.fields = &t->fields, .columns = columns_new()};
    const struct rows_sink sink = {.row = add_inferred_column, .user = &x};
    struct sql sql;
    sql_begin(&sql);
    fputs("SELECT column_name, column_type FROM (DESCRIBE SELECT * FROM ", sql.out);
    sql_name(sql.out, t->name);
    fputs(")", sql.out);
    fclose(sql.out);
    bool ok = rows_run(s->duckdb, sql.text, &sink, err);
    free(sql.text);
    if (!ok) {
        sluice__stream_columns__free_unpacked(x.columns, NULL);
        return NULL;
    }
    return x.columns;
}

Sluice__StreamColumns *columns_for_stream(struct streams *s, const char *stream, bool *empty,
                                          char err[ERR_MAX])
{
    struct stream_table *t = streams_table(s, stream, err);
    if (t == NULL) {
        return NULL;
    }
    *empty = t->declared == NULL && !t->has_records;
    return t->declared != NULL ? columns_copy(t->declared->columns) : infer_columns(s, t, err);
}
