/* parquet_command.c: sluice-query parquet ROWS TO COMPRESSION [NAME TYPE PATH]...
 *
 * ROWS has a JSON object on each line. Prints the numbers of rows, from 0, whose values do not fit their columns: they are
 * not in TO. Exit status 0, or 1 with the reason on the standard error. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/query/commands/command.h"
#include "client/query/db/parquet.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum { MEMORY_MAX = 1 << 30 };

static void say_row(int64_t row, void *user)
{
    (void)user;
    printf("%" PRId64 "\n", row);
}

int command_parquet(int n, char **words)
{
    struct parquet_options o = {.rows = words[0],
                                .to = words[1],
                                .compression = words[2],
                                .refused = say_row,
                                .n_columns = (size_t)(n - 3) / 3};
    struct parquet_column *columns = xcalloc(o.n_columns + 1, sizeof *columns);
    for (size_t i = 0; i < o.n_columns; i++) {
        char **of = words + 3 + 3 * i;
        columns[i] = (struct parquet_column){.name = of[0], .type = of[1], .path = of[2]};
    }
    o.columns = columns;
    char why[ERR_MAX] = "";
    struct duckdb *d =
        duckdb_start(MEMORY_MAX, 1,
                     why); /* one thread: rows keep their order, and the bytes are the same again */
    bool ok = d != NULL && parquet_write(d, &o, why);
    if (!ok) {
        fprintf(stderr, "sluice-query: %s\n", why);
    }
    if (d != NULL) {
        duckdb_end(d);
    }
    free(columns);
    return ok && fflush(stdout) == 0 ? 0 : 1;
}
