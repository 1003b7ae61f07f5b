/* tables.c: see tables.h. */
#include "client/query/engine/tables.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/query/db/sql.h"
#include "proto/util/err.h"

/* ---- DuckDB calls back ---- */

struct reading {
    struct table *table;
    void *own;
};

static struct duckdb *api; /* it does so without a word of where it is */

static void bind(void *info)
{
    struct table *t = api->bind_get_extra_info(info);
    for (size_t i = 0; i < t->n; i++) {
        api->bind_add_result_column(info, t->columns[i].name, t->columns[i].type->logical);
    }
    api->bind_set_bind_data(info, t, NULL);
}

static void end(void *p)
{
    struct reading *r = p;
    if (r->own != NULL) {
        r->table->end(r->own);
    }
    free(r);
}

static void begin(void *info)
{
    struct reading *r = xcalloc(1, sizeof *r);
    r->table = api->init_get_bind_data(info);
    size_t n = api->init_get_column_count(info);
    uint64_t *columns = xcalloc(n + 1, sizeof *columns);
    for (size_t i = 0; i < n; i++) {
        columns[i] = api->init_get_column_index(info, i);
    }
    r->own = r->table->begin(r->table, columns, n);
    free(columns);
    api->init_set_max_threads(info, 1);
    api->init_set_init_data(info, r, end);
}

static void fill(void *info, void *chunk)
{
    struct reading *r = api->function_get_init_data(info);
    api->data_chunk_set_size(chunk, r->table->fill(r->table, r->own, chunk));
}

bool table_open(struct table *t, struct duckdb *d, char why[ERR_MAX])
{
    char name[80];
    snprintf(name, sizeof name, "sluice_%s", t->name);
    api = d;
    t->d = d;
    void *f = d->create_table_function();
    d->table_function_set_name(f, name);
    d->table_function_set_extra_info(f, t, NULL);
    d->table_function_set_bind(f, bind);
    d->table_function_set_init(f, begin);
    d->table_function_set_function(f, fill);
    d->table_function_supports_projection_pushdown(f, true);
    bool ok = d->register_table_function(d->connection, f) == 0;
    d->destroy_table_function(&f);
    if (!ok) {
        return err_fail(why, "DuckDB does not take the table %s", t->name);
    }
    struct sql s;
    sql_begin(&s);
    fputs("CREATE VIEW ", s.out);
    sql_name(s.out, t->name);
    fprintf(s.out, " AS SELECT * FROM %s()", name);
    return sql_run(&s, d, why);
}

/* ---- rows ---- */

struct row_reading {
    size_t n, last_cell; /* last_cell: behind the last one that is needed */
    unsigned *parts;     /* of the chunk's columns */
    int64_t *column;     /* of the chunk, by cell; -1: not needed */
    size_t span, row;
    struct cursor at;
    bool begun;
};

static void *rows_begin(struct table *table, const uint64_t *columns, size_t n)
{
    struct row_table *t = container_of(table, struct row_table, table);
    struct row_reading *r = xcalloc(1, sizeof *r);
    r->parts = xcalloc(n + 1, sizeof *r->parts);
    r->column = xmalloc((t->n_cells + 1) * sizeof *r->column);
    memset(r->column, 0xff, (t->n_cells + 1) * sizeof *r->column);
    r->n = n;
    for (size_t i = 0; i < n; i++) {
        if (columns[i] >= table->n) { /* the number of rows alone */
            r->parts[i] = UINT32_MAX;
            continue;
        }
        r->parts[i] = t->parts[columns[i]];
        if (r->parts[i] >= ROW_CELL) {
            size_t cell = r->parts[i] - ROW_CELL;
            r->column[cell] = (int64_t)i;
            r->last_cell = cell + 1 > r->last_cell ? cell + 1 : r->last_cell;
        }
    }
    return r;
}

static void rows_end(void *p)
{
    struct row_reading *r = p;
    free(r->parts);
    free(r->column);
    free(r);
}

/* NULL: there is none left. */
static const struct row_span *next_row(const struct row_table *t, struct row_reading *r,
                                       struct block_row *row)
{
    while (r->span < t->n_spans) {
        const struct row_span *s = &t->spans[r->span];
        if (!r->begun) {
            r->at = (struct cursor){.p = s->p, .left = (size_t)(s->end - s->p)};
            r->begun = true;
        }
        while (block_take_row(&r->at, row)) {
            if (row->time < s->from || row->time >= s->until) {
                continue;
            }
            size_t number = r->row++;
            if (t->last == 0 || (number >= t->first && number < t->last)) {
                return s;
            }
        }
        sluice_assert(!r->at.bad); /* it was checked when it came */
        r->span++;
        r->begun = false;
    }
    return NULL;
}

static void put_head(struct duckdb *d, unsigned part, void *vector, uint64_t i,
                     const struct row_span *s, const struct block_row *row)
{
    if (part == ROW_KEY) {
        d->vector_assign_string_element_len(vector, i, row->key, row->key_len);
        return;
    }
    const int64_t values[] = {[ROW_TIME] = row->time,
                              [ROW_N] = row->n,
                              [ROW_WINDOW_START] = s->window_start,
                              [ROW_WINDOW_END] = s->window_end};
    ((int64_t *)d->vector_get_data(vector))[i] = values[part];
}

static uint64_t rows_fill(struct table *table, void *reading, void *chunk)
{
    const struct row_table *t = container_of(table, struct row_table, table);
    struct row_reading *r = reading;
    struct duckdb *d = table->d;
    struct block_row row;
    const struct row_span *s;
    uint64_t i = 0;
    for (; i < DUCKDB_VECTOR && (s = next_row(t, r, &row)) != NULL; i++) {
        for (size_t k = 0; k < r->n; k++) {
            if (r->parts[k] < ROW_CELL) {
                put_head(d, r->parts[k], d->data_chunk_get_vector(chunk, k), i, s, &row);
            }
        }
        const uint8_t *p = row.cells;
        for (size_t k = 0; k < r->last_cell; k++) {
            p = r->column[k] < 0
                    ? cell_skip(&t->cells[k], p)
                    : cell_take(&t->cells[k], d,
                                d->data_chunk_get_vector(chunk, (uint64_t)r->column[k]), i, p);
        }
    }
    return i;
}

void row_table_init(struct row_table *t)
{
    t->table.begin = rows_begin;
    t->table.fill = rows_fill;
    t->table.end = rows_end;
}
