/* queries.h: continuous queries in the shell: CREATE QUERY, DROP QUERY, and a list of them. */
#ifndef SLUICE_QUERY_QUERIES_H
#define SLUICE_QUERY_QUERIES_H

#include "client/query/shell/session.h"
#include "proto/util/err.h"

/* statement_end() of session.h, but that CREATE QUERY name AS BEGIN ...; ...; END; is one statement. */
const char *queries_end(const char *text);
/* Is it one about queries? */
bool queries_know(const char *statement);
/* Runs it. False: `why`. */
bool queries_run(struct session *s, const char *statement, FILE *to, char why[ERR_MAX]);
/* Their names, and which streams they read. False: `why`. */
bool queries_list(struct session *s, FILE *to, char why[ERR_MAX]);

#endif
