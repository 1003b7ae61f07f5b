/* prepared.c: see prepared.h. */
#include "client/query/engine/prepared.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/query/engine/encode.h"
#include "client/query/db/sql.h"
#include "proto/util/err.h"
#include "proto/util/str.h"

/* ---- types ---- */

void types_free(struct duckdb *d, struct cell_type *types, size_t n)
{
    for (size_t i = 0; types != NULL && i < n; i++) {
        cell_type_deinit(&types[i], d);
    }
    free(types);
}

bool types_of(struct duckdb *d, const struct plan_columns *c, struct cell_type **types,
              char err[ERR_MAX])
{
    struct sql s;
    duckdb_result r = {.error = NULL};
    *types = xcalloc(c->n + 1, sizeof **types);
    if (c->n == 0) {
        return true;
    }
    sql_begin(&s);
    for (size_t i = 0; i < c->n; i++) {
        fprintf(s.out, "%s CAST(NULL AS %s)", i == 0 ? "SELECT" : ",", c->v[i].type);
    }
    fclose(s.out);
    bool ok = d->query(d->connection, s.text, &r) == 0;
    free(s.text);
    for (size_t i = 0; i < c->n && ok; i++) {
        cell_type_init(&(*types)[i], d, d->column_logical_type(&r, i));
    }
    if (!ok) {
        err_set(err, "%s", d->result_error(&r));
    }
    d->destroy_result(&r);
    return ok;
}

/* ---- preparing ---- */

static bool copy_error(char err[ERR_MAX], const char *error)
{
    return err_fail(err, "%s", error != NULL ? error : "the statement failed");
}

bool prepared_describe(struct prepared *p, struct duckdb *d, const char *sql, char err[ERR_MAX])
{
    *p = (struct prepared){.d = d};
    duckdb_result r = {.error = NULL};
    if (d->prepare(d->connection, sql, &p->statement) != 0) {
        return copy_error(err, d->prepare_error(p->statement));
    }
    bool ok = d->execute_prepared(p->statement, &r) == 0;
    if (ok) {
        p->n = d->column_count(&r);
        p->types = xcalloc(p->n + 1, sizeof *p->types);
        p->names = xcalloc(p->n + 1, sizeof *p->names);
        p->cells = xcalloc(p->n + 1, sizeof *p->cells);
    } else {
        copy_error(err, d->result_error(&r));
    }
    for (size_t i = 0; i < p->n; i++) {
        cell_type_init(&p->types[i], d, d->column_logical_type(&r, i));
        p->names[i] = xstrdup(d->column_name(&r, i));
    }
    d->destroy_result(&r);
    return ok;
}

/* Returns the query with casts around its columns, or NULL if it needs none. */
static char *add_casts(const struct prepared *p, const char *sql, size_t first,
                       const struct plan_columns *wanted, const struct cell_type *types)
{
    struct sql s;
    bool differs = false;
    sql_begin(&s);
    for (size_t i = 0; i < p->n; i++) {
        fputs(i == 0 ? "SELECT " : ", ", s.out);
        bool same = i < first || (wanted != NULL ? cell_type_same(&types[i - first], &p->types[i])
                                                 : encode_known(&p->types[i]));
        if (same) {
            fprintf(s.out, "c%zu", i);
        } else {
            fprintf(s.out, "CAST(c%zu AS %s)", i,
                    wanted != NULL ? wanted->v[i - first].type : "VARCHAR");
        }
        sql_write(s.out, " AS %I", p->names[i]);
        differs |= !same;
    }
    fprintf(s.out, " FROM (%s\n) AS r(", sql);
    for (size_t i = 0; i < p->n; i++) {
        fprintf(s.out, "%sc%zu", i > 0 ? ", " : "", i);
    }
    fputs(")", s.out);
    fclose(s.out);
    if (!differs) {
        free(s.text);
        s.text = NULL;
    }
    return s.text;
}

bool prepared_cast(struct prepared *p, const char *sql, size_t first,
                   const struct plan_columns *wanted, char err[ERR_MAX])
{
    struct duckdb *d = p->d;
    struct cell_type *types = NULL;
    if (p->n < first || (wanted != NULL && p->n != first + wanted->n)) {
        return err_fail(err, "the statement's columns differ from those in its plan");
    }
    bool ok = wanted == NULL || types_of(d, wanted, &types, err);
    char *with_casts = ok ? add_casts(p, sql, first, wanted, types) : NULL;
    if (with_casts != NULL) {
        prepared_close(p);
        ok = prepared_describe(p, d, with_casts, err);
    }
    types_free(d, types, wanted != NULL ? wanted->n : 0);
    free(with_casts);
    return ok;
}

bool prepared_open(struct prepared *p, struct duckdb *d, const char *sql, size_t first,
                   const struct plan_columns *wanted, char err[ERR_MAX])
{
    return prepared_describe(p, d, sql, err) && prepared_cast(p, sql, first, wanted, err);
}

void prepared_close(struct prepared *p)
{
    types_free(p->d, p->types, p->n);
    str_free_list(p->names, p->n);
    free(p->cells);
    if (p->statement != NULL) {
        p->d->destroy_prepare(&p->statement);
    }
    *p = (struct prepared){.d = p->d};
}

/* ---- running ---- */

bool prepared_run(struct prepared *p,
                  void (*each)(void *user, const struct cells *cells, uint64_t row), void *user,
                  char err[ERR_MAX])
{
    struct duckdb *d = p->d;
    duckdb_result r = {.error = NULL};
    bool ok = d->execute_prepared(p->statement, &r) == 0;
    if (!ok) {
        copy_error(err, d->result_error(&r));
    }
    for (void *chunk; ok && (chunk = d->fetch_chunk(r)) != NULL; d->destroy_data_chunk(&chunk)) {
        for (size_t i = 0; i < p->n; i++) {
            cells_open(&p->cells[i], d, &p->types[i], d->data_chunk_get_vector(chunk, i));
        }
        for (uint64_t row = 0, n = d->data_chunk_get_size(chunk); row < n; row++) {
            each(user, p->cells, row);
        }
        for (size_t i = 0; i < p->n; i++) {
            cells_close(&p->cells[i]);
        }
    }
    d->destroy_result(&r);
    return ok;
}
