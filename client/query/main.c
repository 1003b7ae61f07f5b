/* main.c: sluice-query, the program that embeds DuckDB. It is a separate process so that DuckDB's
 * memory use and crashes do not affect its callers. */
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/commands/command.h"

int main(int argc, char **argv)
{
    setenv("TZ", "UTC0", 1);        /* times without an offset are UTC */
    setlocale(LC_CTYPE, "C.UTF-8"); /* libedit drops characters that the locale cannot represent */
    if (argc >= 5 && (argc - 5) % 3 == 0 && strcmp(argv[1], "parquet") == 0) {
        return command_parquet(argc - 2, argv + 2);
    }
    if (argc >= 2 && strcmp(argv[1], "convert") == 0) {
        return command_convert(argc > 2 && strcmp(argv[2], "unprotected") == 0);
    }
    if (argc >= 2 && strcmp(argv[1], "sql") == 0) {
        return command_sql(argc - 1, argv + 1);
    }
    if (argc >= 2 && strcmp(argv[1], "engine") == 0) {
        return command_engine(argc - 1, argv + 1);
    }
    if (argc >= 2 && strcmp(argv[1], "plan") == 0) {
        return command_plan(argc > 2 && strcmp(argv[2], "locked") == 0);
    }
    if (argc >= 2 && strcmp(argv[1], "statement") == 0) {
        return command_statement(argc > 2 && strcmp(argv[2], "unprotected") == 0);
    }
    if (argc >= 2 && argc <= 3 && strcmp(argv[1], "complete") == 0) {
        return command_complete(argc - 2, argv + 2);
    }
    if (argc >= 3 && argc <= 4 && strcmp(argv[1], "columns") == 0) {
        return command_columns(argc - 2, argv + 2);
    }
    fputs("Usage: sluice-query parquet ROWS TO COMPRESSION [NAME TYPE PATH]...\n"
          "       sluice-query convert [unprotected] <ROWS >OBJECT\n"
          "       sluice-query sql [OPTION]... [STATEMENT]...\n"
          "       sluice-query plan [locked] <QUERY\n"
          "       sluice-query statement [unprotected] <REQUEST >RESULT\n"
          "       sluice-query engine [unprotected]\n"
          "       sluice-query complete [ENDPOINTS] <QUERY\n"
          "       sluice-query columns STREAM [ENDPOINTS] <COLUMNS\n",
          stderr);
    return 2;
}
