/* show_tables.h: lists the streams. DuckDB itself has only those that a statement has read. */
#ifndef SLUICE_QUERY_SHELL_SHOW_TABLES_H
#define SLUICE_QUERY_SHELL_SHOW_TABLES_H

#include "client/query/shell/streams.h"

/* Returns the names of all streams, each followed by a newline. The caller frees the result.
 * Returns NULL and fills err on failure. */
char *show_tables_list_streams(struct streams *s, char err[ERR_MAX]);
/* Returns true for SHOW TABLES, SHOW STREAMS and SHOW TOPICS. */
bool show_tables_matches(const char *statement);
/* Returns a query for the names of the streams and of the user's tables and views. The caller frees
 * it. Returns NULL and fills err on failure. */
char *show_tables_build_query(struct streams *s, char err[ERR_MAX]);

#endif
