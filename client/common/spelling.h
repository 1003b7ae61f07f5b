/* spelling.h: how far one name is from another, for "did you mean". */
#ifndef SLUICE_SPELLING_H
#define SLUICE_SPELLING_H

enum { SPELLING_MAX = 128 };
/* How many letters must be changed, added, left out or swapped to make one of the other; upper and lower case are
 * the same. UINT_MAX if one has more than SPELLING_MAX. */
unsigned spelling_distance(const char *a, const char *b);

#endif
