/* parquet_command.c: sluice-query parquet ROWS TO COMPRESSION [NAME TYPE PATH]...
 *
 * Converts the file ROWS, with one JSON object per line, to the Parquet file TO. Rows whose values
 * do not fit their columns are omitted, and their 0-based numbers are printed. The exit status is
 * 0, or 1 with the reason on standard error. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/query/commands/command.h"
#include "client/query/db/parquet.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { MEMORY_MAX = 1 << 30 };

static void print_rejected_row(int64_t row, void *user)
{
    (void)user;
    printf("%" PRId64 "\n", row);
}

int command_parquet(int n, char **args)
{
    struct parquet_options o = {.rows = args[0],
                                .to = args[1],
                                .compression = args[2],
                                .refused = print_rejected_row,
                                .n_columns = (size_t)(n - 3) / 3};
    struct parquet_column *columns = xcalloc(o.n_columns + 1, sizeof *columns);
    for (size_t i = 0; i < o.n_columns; i++) {
        char **of = args + 3 + 3 * i;
        columns[i] = (struct parquet_column){.name = of[0], .type = of[1], .path = of[2]};
    }
    o.columns = columns;
    char err[ERR_MAX] = "";
    /* one thread keeps the row order, so the output is reproducible */
    struct duckdb *d = duckdb_start(MEMORY_MAX, 1, err);
    bool ok = d != NULL && parquet_write(d, &o, err);
    if (!ok) {
        fprintf(stderr, "sluice-query: %s\n", err);
    }
    if (d != NULL) {
        duckdb_end(d);
    }
    free(columns);
    return ok && fflush(stdout) == 0 ? 0 : 1;
}
