/* edit_results.h: compares the rows that a query has written to its updating targets with those
 * that its new version yields. No I/O. Keys that neither version has are never touched. */
#ifndef SLUICE_QUERY_EDIT_RESULTS_H
#define SLUICE_QUERY_EDIT_RESULTS_H

#include "client/query/engine/engine.h"
#include "proto/util/id_table.h"

struct edit_results { /* all zeros is empty */
    struct id_table table;
    struct edit_result **v; /* in the order of their first use */
    size_t n, cap;
    uint64_t bytes;
};
void edit_results_deinit(struct edit_results *r);

/* Records that the previous version may have written this row or delete record to `target`. */
void edit_results_add_previous(struct edit_results *r, int target, const struct engine_output *o);
/* Applies an output of the new version. All previous ones must have been added. */
void edit_results_add_next(struct edit_results *r, const struct engine_output *o);

enum edit_writes { EDIT_WRITES_CHANGES, EDIT_WRITES_ALL, EDIT_WRITES_DELETES };
struct edit_results_sink {
    enum edit_writes writes;
    uint32_t plan;
    size_t block_max;
    void (*block)(void *user, const void *data, size_t len);
    void *user;
};
/* Passes on a BLOCK_RESULTS for each batch of corrections. No key has more than one. */
void edit_results_save(const struct edit_results *r, const struct edit_results_sink *to);

#endif
