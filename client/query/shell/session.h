/* session.h: statements of SQL over streams, one after another. */
#ifndef SLUICE_QUERY_SESSION_H
#define SLUICE_QUERY_SESSION_H

#include "client/query/shell/bounds.h"
#include "client/query/shell/output.h"
#include "client/query/shell/streams.h"
#include "proto/util/err.h"

struct session {
    struct duckdb *duckdb;
    void *bare; /* a connection that does not see the streams' views, and so tells their names */
    struct streams streams;
    enum output_format format;
    bool cut;        /* long values, on a terminal */
    bool rows_alone; /* without names and numbers of rows, as more of the same */
    struct bounds *
        bounds; /* `to` is memory that nobody has seen before the end, and keeps so much. NULL: no bounds */
};

struct session_options {
    const struct sluice_client_options *client; /* its texts must stay */
    uint64_t memory_max;                        /* bytes that statements may use */
    unsigned threads;                           /* 0: one for each processor */
};
/* False: `why`. */
bool session_open(struct session *s, const struct session_options *o, char why[ERR_MAX]);
void session_close(struct session *s);
/* Runs one statement and writes its rows. False: `why`; rows that were written before are not all. */
bool session_run(struct session *s, const char *statement, FILE *to, char why[ERR_MAX]);
/* The same for one whose streams were found. */
bool session_run_prepared(struct session *s, const char *statement, FILE *to, char why[ERR_MAX]);
/* Finds the streams that a statement names. False: `why`. */
bool session_prepare(struct session *s, const char *statement, char why[ERR_MAX]);

/* The end of the first statement in `text`, behind its semicolon; NULL: it has no end yet. Quotes and remarks
 * are respected. */
const char *statement_end(const char *text);
/* The first statement without its semicolon, to be freed: a text that goes into another one. */
char *statement_bare(const char *text);
/* Is there anything but blanks and remarks? */
bool statement_empty(const char *text);

#endif
