/* forest_tree.h: a random cut tree over a sample of points (Guha, Mishra, Roy, Schrijvers: Robust
 * Random Cut Forest Based Anomaly Detection On Streams, 2016).
 *
 * Each inner node splits its points at a random position in their bounding box, choosing a
 * dimension in proportion to its width. An outlier is therefore isolated near the root. Points are
 * inserted and removed one at a time, and the tree always has the same distribution as one built
 * from its current points. */
#ifndef SLUICE_QUERY_FOREST_TREE_H
#define SLUICE_QUERY_FOREST_TREE_H

#include "client/query/functions/functions_state.h"

struct forest_tree;
struct forest_tree *forest_tree_open(size_t samples, size_t dimensions);
void forest_tree_close(struct forest_tree *t);

/* Offers a point to the tree's sample, which keeps the points with the lowest keys. `random` is the
 * generator's state, which is advanced. */
void forest_tree_offer(struct forest_tree *t, const double *point, double key, uint64_t *random);

/* Returns the point's anomaly score, which is about 1 for a typical point. Unless high is NULL,
 * adds each dimension's contribution to high[] or low[], depending on whether the point is above or
 * below the others. */
double forest_tree_score(struct forest_tree *t, const double *point, double *high, double *low);

void forest_tree_save(const struct forest_tree *t, FILE *out);
/* t must be new; returns false if the data is corrupt */
bool forest_tree_restore(struct forest_tree *t, struct row_bytes *in);

double forest_uniform(uint64_t *random); /* returns a random number in the open interval (0, 1) */
/* Returns the natural logarithm of x. libm's log() differs in its last bits between processors, and
 * scores must be identical on all machines. */
double forest_ln(double x);

#endif
