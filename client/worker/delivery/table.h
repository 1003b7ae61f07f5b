/* table.h: maps the fields of records to the columns of a PostgreSQL table, for sink_postgres.c. */
#ifndef SLUICE_DELIVERY_TABLE_H
#define SLUICE_DELIVERY_TABLE_H

#include "client/worker/delivery/database.h"
#include "client/worker/delivery/sink.h"

enum { TABLE_COLUMNS_MAX = 1600 }; /* PostgreSQL's limit on the columns of a table */

struct pg_table {
    char *name;         /* quoted, schema-qualified name of the table */
    char *marker_table; /* quoted name of the table of progress markers, in the same schema */
    size_t n;
    struct pg_column {
        char *name, *quoted;
        /* path of the column's value in the record's JSON; NULL: the field with the column's
         * name */
        const char *path;
    } * v;
};

/* Reads the table's writable columns from the catalog, or only those that `settings` lists. Returns
 * false, with the session's error set, on failure. */
bool pg_table_describe(struct database_session *u, const Sluice__DeliveryTable *settings,
                       struct pg_table *out);
void table_free(struct pg_table *t);

/* A record that is to be inserted. Rows that have values for the same columns are inserted
 * together, so that the other columns get their defaults. */
struct pg_row {
    size_t record;
    const char *text; /* the record's JSON */
    size_t len;
    uint8_t *fields; /* bitmap of the columns for which the record has a value */
};
/* Sorts rows by their set of columns, and then by record index. */
void table_sort(const struct pg_table *t, struct pg_row *rows, size_t n);
/* Returns the statement that inserts rows $1 to $2-1 of pg_temp.sluice_rows, all of which have the
 * columns in `fields`. The caller frees it. */
char *table_insert(const struct pg_table *t, PGconn *c, const uint8_t *fields);

#endif
