/* spelling.h: edit distance between names, for "did you mean" suggestions. */
#ifndef SLUICE_SPELLING_H
#define SLUICE_SPELLING_H

enum { SPELLING_MAX = 128 };
/* Returns the case-insensitive edit distance: the number of substitutions, insertions, deletions
 * and adjacent swaps. Returns UINT_MAX if a string is longer than SPELLING_MAX. */
unsigned spelling_distance(const char *a, const char *b);

#endif
