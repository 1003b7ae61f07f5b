/* binary_output.h: results in JSON whose binary values are in base64 (engine/record_binary.h). */
#ifndef SLUICE_QUERY_BINARY_OUTPUT_H
#define SLUICE_QUERY_BINARY_OUTPUT_H

#include "client/query/shell/session.h"

/* Like rows_query_json(), but in base64 if the statement's streams have binary data. */
bool binary_output_query(struct sql_session *s, const char *query, const struct rows_sink *sink,
                         char err[ERR_MAX]);

#endif
