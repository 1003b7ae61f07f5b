/* duckdb.h: a small wrapper around DuckDB, whose library is loaded at run time.
 *
 * DuckDB is 70 MB and has no Debian package, so nothing links against it. Installations that need
 * it provide the library (see client/query/library), and everything else works without it. DuckDB's
 * C API is stable. */
#ifndef SLUICE_QUERY_DUCKDB_H
#define SLUICE_QUERY_DUCKDB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

struct duckdb; /* an in-memory database with one connection */

/* Loads the library ahead of duckdb_start(), for a caller that cannot open files later. One thread.
 * Returns false if the library is missing or its version is not supported. */
bool duckdb_load(char err[ERR_MAX]);

/* Opens an in-memory database with file access enabled. memory_max is in bytes, and threads is at
 * least 1. Returns NULL and fills err on failure. */
struct duckdb *duckdb_start(uint64_t memory_max, unsigned threads, char err[ERR_MAX]);
void duckdb_end(struct duckdb *d);
/* Closes the connection and the database. The function table stays valid until duckdb_end(). */
void duckdb_close_database(struct duckdb *d);

/* Runs SQL and discards the result. Returns false on failure, with DuckDB's message in err. */
bool duckdb_run(struct duckdb *d, const char *sql, char err[ERR_MAX]);

#endif
