/* functions_state.h: the state of RANDOM_CUT_FOREST and of HOTSPOTS, for functions.c. Numbers are
 * saved in native byte order, which is little-endian. */
#ifndef SLUICE_QUERY_FUNCTIONS_STATE_H
#define SLUICE_QUERY_FUNCTIONS_STATE_H

#include <stdio.h>

#include "client/query/functions/functions.h"

/* Limits on a forest's size. A forest with ROW_NUMBERS_MAX coordinates takes 360 MB. */
enum { ROW_DIMENSIONS_MAX = 900, ROW_NUMBERS_MAX = 15000000 };

/* The unread part of a saved state. */
struct row_bytes {
    const char *p;
    size_t left;
};
/* returns false if fewer than n bytes remain */
bool row_bytes_read(struct row_bytes *in, void *to, size_t n);

/* Creates a forest, restored from `saved` unless that is NULL. Returns NULL if the saved state is
 * corrupt. The functions below implement the row_state_*() functions of functions.h. */
struct row_forest *row_forest_open(const struct row_function *f, struct row_bytes *saved);
void row_forest_next(struct row_forest *s, const double *v, struct row_result *out);
void row_forest_save(const struct row_forest *s, FILE *out);
void row_forest_close(struct row_forest *s);

struct row_hotspots *row_hotspots_open(const struct row_function *f, struct row_bytes *saved);
void row_hotspots_next(struct row_hotspots *s, const double *v, struct row_result *out);
void row_hotspots_save(const struct row_hotspots *s, FILE *out);
void row_hotspots_close(struct row_hotspots *s);

#endif
