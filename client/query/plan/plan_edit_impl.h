/* plan_edit_impl.h: declarations that the files of plan_edit.h share.
 *
 *   plan_edit.c     pairs the statements whose state is kept
 *   plan_rebuild.c  decides what else the edit computes and writes */
#ifndef SLUICE_QUERY_PLAN_EDIT_IMPL_H
#define SLUICE_QUERY_PLAN_EDIT_IMPL_H

#include "client/query/plan/meaning.h"
#include "client/query/plan/plan_edit.h"

/* The targets that a statement's results reach, as bits. Both plans use the same numbers. */
struct statement_reach {
    uint64_t updating, appending;
    uint64_t pending; /* those of `appending` that it reaches without an updating relation */
};

struct edit_side {
    const struct plan *plan;
    struct plan_meaning meaning;
    uint64_t *target_bits; /* for each of the plan's targets */
    struct statement_reach *reach;
    struct statement_reach all; /* of all statements together */
};

struct edit_work {
    const struct plan_edit_options *options;
    struct edit_side before, after;
    struct plan_edit *edit;
};

/* Returns true if the statement holds rows whose results it has not written yet. */
bool edit_statement_waits(const struct plan_statement *s);
/* Completes an edit whose kept statements are known. */
void edit_plan_rebuild(struct edit_work *w);

#endif
