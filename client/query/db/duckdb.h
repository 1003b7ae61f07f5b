/* duckdb.h: the part of DuckDB's C API that is in use, from a library that is looked for when the program starts.
 *
 * DuckDB has 70 MB, and no package in Debian. So nothing is linked with it: whoever needs it has it beside the programs
 * (client/query/library), and everything else works without. The C API is stable. */
#ifndef SLUICE_QUERY_DUCKDB_H
#define SLUICE_QUERY_DUCKDB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"

struct duckdb; /* a database in memory, with one connection */

/* Loads the library ahead of duckdb_start(), for a caller that cannot open files later. One thread.
 * Returns false if the library is missing or its version is not supported. */
bool duckdb_load(char why[ERR_MAX]);

/* NULL: `why` says what is missing. memory_max: bytes; threads: at least 1. Files can be read and written. */
struct duckdb *duckdb_start(uint64_t memory_max, unsigned threads, char why[ERR_MAX]);
void duckdb_end(struct duckdb *d);

/* Runs SQL. False: `why` has DuckDB's own words. */
bool duckdb_run(struct duckdb *d, const char *sql, char why[ERR_MAX]);
/* Runs SQL whose answer is one column of BIGINT, and calls each for every value. */
bool duckdb_numbers(struct duckdb *d, const char *sql, void (*each)(int64_t value, void *user),
                    void *user, char why[ERR_MAX]);

#endif
