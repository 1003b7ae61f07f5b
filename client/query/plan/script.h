/* script.h: a query's text taken apart: tokens as DuckDB's parser has them, and the statements that DuckDB does not know.
 *
 * Pure. All pointers are into the text, which ends with a zero. */
#ifndef SLUICE_QUERY_SCRIPT_H
#define SLUICE_QUERY_SCRIPT_H

#include <stdbool.h>
#include <stddef.h>

#include "proto/util/err.h"

enum { SCRIPT_NAME_MAX = 256 };

enum script_token_kind {
    SCRIPT_END,
    SCRIPT_WORD,   /* a name or a keyword */
    SCRIPT_QUOTED, /* a name in "" */
    SCRIPT_STRING, /* a text in '' or $$ */
    SCRIPT_NUMBER,
    SCRIPT_SIGN /* one character */
};
struct script_token {
    enum script_token_kind kind;
    const char *p;
    size_t n;
};
/* The token at *p or behind it; *p moves behind the token. False: a quoted text or a remark at *p has no end. */
bool script_next(const char **p, struct script_token *t);
/* A word in any case, or a sign. */
bool script_is(const struct script_token *t, const char *word);
/* What a name means; false: it is none, or too long. */
bool script_name(const struct script_token *t, char out[SCRIPT_NAME_MAX]);
/* Behind the bracket that closes the one at p; NULL: none does. */
const char *script_closed(const char *p);

/* DuckDB takes `time := ...` for the keyword. Gives the option another name of that length, so that all places stay. */
void script_rename_time(char *text);

/* Where p is in the text; columns are characters. Both begin with 1. */
void script_where(const char *text, const char *p, unsigned *line, unsigned *column);

struct script_piece {
    const char *p; /* NULL: there is none */
    size_t n;
};
struct script_statement {
    bool create; /* CREATE STREAM; else INSERT INTO */
    char schema[SCRIPT_NAME_MAX], name[SCRIPT_NAME_MAX];
    struct script_piece columns; /* what stands in brackets behind the name */
    struct script_piece query;   /* SELECT ... */
    const char *at;
};
/* The statement at *p, which moves behind it. False with an empty `why`: there is no more; else what is wrong at *p. */
bool script_statement(const char **p, struct script_statement *out, char why[ERR_MAX]);

#endif
