/* misfits.h: finds the records that a query's inferred columns would lose or change, and the
 * columns that hold them. See README.md#inferred-types. */
#ifndef SLUICE_QUERY_MISFITS_H
#define SLUICE_QUERY_MISFITS_H

#include <jansson.h>

#include "client/query/db/fields.h"
#include "client/query/engine/engine_impl.h"

/* ---- misfit_search.c ---- */

/* Examines the records of a source task's call, after they have run. `checks` is a set of enum
 * engine_type_check. Returns the text of an ENGINE_MISFIT, which the caller frees, or NULL. */
char *misfits_search(struct engine_task *t, unsigned checks);
void misfits_close(struct engine *e);

/* ---- misfit_remedy.c ---- */

/* A value, and the fields that lead to it from its column. They have the marks of their uses. */
struct misfit_path {
    const struct field *fields[FIELD_DEPTH_MAX + 1];
    size_t n;
    struct text_span value;
};

/* Returns true if the SQL needs the field to be a number, a time or a Boolean. */
bool misfit_is_computed(const struct field *f);
/* Returns true if the SQL passes the field to something that needs a string. */
bool misfit_is_read_as_text(const struct field *f);

/* Changes a column so that it holds the value. Returns false if the SQL rules that out. */
bool misfit_widen_column(Sluice__QueryColumn *c, const struct misfit_path *path);
/* Appends a column for a member of a record. Returns false if no column can have its name. */
bool misfit_add_column(Sluice__QueryInput *in, struct text_span name, struct text_span value);

enum misfit_effect {
    MISFIT_INVALID,
    MISFIT_NO_EFFECT, /* the query only gains columns that reach no result */
    MISFIT_USABLE
};
/* Plans `wider`, a copy of the engine's query with other columns in the input, and adds to `report`
 * what an update to it involves, if it is usable. */
enum misfit_effect misfit_assess(struct engine *e, const Sluice__Query *wider, size_t input,
                                 json_t *report);

#endif
