/* columns.h: the columns of a stream's records: declared once for all (`sluice stream columns`), or found by the newest
 * of them. */
#ifndef SLUICE_QUERY_COLUMNS_H
#define SLUICE_QUERY_COLUMNS_H

#include "client/query/engine/records.h"
#include "client/query/db/rows.h"
#include "client/query/shell/streams.h"
#include "proto/util/err.h"

/* As a stream has them: records are read by them as in continuous queries. */
struct declared {
    Sluice__StreamColumns *told;
    struct cell_type *types;
    struct record_format format;
};
/* `told` is taken, also if it fails. NULL: `why` names the column that is wrong. */
struct declared *declared_open(struct duckdb *d, Sluice__StreamColumns *told, char why[ERR_MAX]);
void declared_close(struct duckdb *d, struct declared *c); /* c may be NULL */
/* NULL stands for none. */
bool columns_same(const Sluice__StreamColumns *a, const Sluice__StreamColumns *b);

/* Messages, to be freed. */
Sluice__StreamColumns *columns_new(void);
Sluice__StreamColumns *columns_copy(const Sluice__StreamColumns *c);
Sluice__QueryColumn *columns_add(Sluice__StreamColumns *to, const char *name, size_t name_len,
                                 const char *type, size_t type_len);

/* Those of the stream: the declared ones, else as its newest records have them. To be freed. NULL: `why`; "": there is no such
 * stream. *empty: it has neither. */
Sluice__StreamColumns *columns_of(struct streams *s, const char *stream, bool *empty,
                                  char why[ERR_MAX]);

#endif
