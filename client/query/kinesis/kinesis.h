/* kinesis.h: applications of Kinesis Data Analytics for SQL, in Sluice's own language of queries.
 *
 * Each pump becomes an INSERT INTO in the line where the pump stands, so that messages about the result name the
 * user's lines. What becomes of what is in deploy/manual/sql-kinesis.md. */
#ifndef SLUICE_QUERY_KINESIS_H
#define SLUICE_QUERY_KINESIS_H

#include "client/query/plan/plan.h"
#include "proto/util/err.h"

/* The text, to be freed. NULL: `why` says where (line:column of q->text), what is wrong or not supported, and what to
 * write instead where there is something. Only looks at the query; any thread. */
char *kinesis_translate(const Sluice__Query *q, char why[ERR_MAX]);

#endif
