/* cells.h: serialized SQL values, of which the rows in blocks and in state consist.
 *
 *   cell = u8 0: NULL | u8 1, then by type
 *     fixed (numbers, times)   DuckDB's memory layout, little-endian
 *     text (VARCHAR, BLOB)     u32 length, bytes
 *     list (LIST, MAP)         u32 length of what follows, u32 count, cells
 *     struct                   u32 length of what follows, cells
 *
 * Cells are stored data, so this format must not change. */
#ifndef SLUICE_QUERY_CELLS_H
#define SLUICE_QUERY_CELLS_H

#include "client/query/db/duckdb_api.h"
#include "proto/util/cursor.h"

enum cell_form { CELL_FIXED, CELL_TEXT, CELL_LIST, CELL_STRUCT, CELL_OTHER };
struct cell_type {
    enum cell_form form;
    int id;                /* enum duckdb_type */
    uint8_t width;         /* FIXED: bytes */
    uint8_t scale, digits; /* DECIMAL */
    bool json;             /* the type is JSON, an alias of VARCHAR */
    bool trimmed;          /* DECIMAL: written without trailing zeros (open_numbers.h) */
    bool base64;           /* BLOB: written in base64 */
    struct cell_type *children;
    size_t n_children; /* LIST: 1, STRUCT: its members, MAP: a STRUCT of key and value */
    char **names;      /* STRUCT: member names; ENUM: values */
    size_t n_names;
    void *logical; /* DuckDB's logical type */
};
/* Takes ownership of `logical`. */
void cell_type_init(struct cell_type *t, struct duckdb *d, void *logical);
void cell_type_deinit(struct cell_type *t, struct duckdb *d);
/* Returns false for types without cells, such as UNION and BIT, which must be cast to VARCHAR. */
bool cell_type_known(const struct cell_type *t);
bool cell_type_same(const struct cell_type *a, const struct cell_type *b);

/* A reader of one DuckDB vector. */
struct cells {
    const struct cell_type *type;
    const uint8_t *data;
    const uint64_t *valid; /* validity mask; NULL if no value is NULL */
    struct cells *children;
};
void cells_open(struct cells *c, struct duckdb *d, const struct cell_type *t, void *vector);
void cells_close(struct cells *c);
static inline bool cells_null(const struct cells *c, uint64_t row)
{
    return c->valid != NULL && (c->valid[row / 64] >> (row % 64) & 1) == 0;
}
static inline const char *cells_text(const struct cells *c, uint64_t row, size_t *n)
{
    const duckdb_string *s = (const duckdb_string *)(const void *)c->data + row;
    *n = s->here.length;
    return *n <= DUCKDB_STRING_HERE ? s->here.text : s->there.text;
}
/* Returns NAN if the value is NULL or not a number. */
double cells_number(const struct cells *c, uint64_t row);
/* Appends the value of a row as a cell. */
void cells_put(const struct cells *c, uint64_t row, struct out_buffer *out);
/* Appends the cells of one row of n columns. It is faster than cells_put() for each. */
void cells_put_row(const struct cells *columns, size_t n, uint64_t row, struct out_buffer *out);

/* Validates a cell and advances past it. Sets c->bad if it is not a cell of this type. The
 * following functions take only validated cells. */
void cell_check(const struct cell_type *t, struct cursor *c);
/* Returns the position after a cell. */
static inline const uint8_t *cell_skip(const struct cell_type *t, const uint8_t *p)
{
    if (*p++ == 0) {
        return p;
    }
    return t->form == CELL_FIXED ? p + t->width : p + 4 + get_u32(p);
}
/* Compares two cells as ORDER BY does, with NULL last and NaN after all numbers. Returns -1, 0
 * or 1. Equal cells may differ in their bytes, as 0.0 and -0.0 do. */
int cell_compare(const struct cell_type *t, const uint8_t *a, const uint8_t *b);
/* Compares bytes lexicographically; a prefix comes first. Returns -1, 0 or 1. */
int cell_compare_bytes(const uint8_t *a, size_t a_len, const uint8_t *b, size_t b_len);
/* Stores a cell in a row of a vector. Returns the position after the cell. */
const uint8_t *cell_take(const struct cell_type *t, struct duckdb *d, void *vector, uint64_t row,
                         const uint8_t *p);

#endif
