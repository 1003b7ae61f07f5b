/* queries.h: the shell's commands for continuous queries: CREATE QUERY, DROP QUERY and listing. */
#ifndef SLUICE_QUERY_QUERIES_H
#define SLUICE_QUERY_QUERIES_H

#include "client/query/shell/session.h"
#include "proto/util/err.h"

/* Like statement_end() of session.h, but treats CREATE QUERY name AS BEGIN ...; ...; END; as one
 * statement. */
const char *queries_end(const char *text);
/* Returns true if the statement is [EXPLAIN] CREATE [OR REPLACE] QUERY or DROP QUERY. */
bool queries_is_command(const char *statement);
/* Runs such a statement. Returns false and fills err on failure. */
bool queries_run(struct sql_session *s, const char *statement, FILE *to, char err[ERR_MAX]);
/* Prints the name of each continuous query and the streams that it reads. Returns false and fills
 * err on failure. */
bool queries_list(struct sql_session *s, FILE *to, char err[ERR_MAX]);

#endif
