/* array.h: arrays that grow. */
#ifndef SLUICE_UTIL_ARRAY_H
#define SLUICE_UTIL_ARRAY_H

#include "proto/base.h"

/* Makes space for one more element in the malloc'ed array `v`, of which `n` elements are in use. A
 * full array grows to twice its `capacity` plus `step` elements, so an empty one starts with
 * `step`. `v` and `capacity` are evaluated more than once. */
#define ARRAY_GROW(v, n, capacity, step) \
    do { \
        if ((n) == (capacity)) { \
            (capacity) = 2 * (capacity) + (step); \
            (v) = xrealloc(v, (capacity) * sizeof(__typeof__(*(v)))); \
        } \
    } while (0)

#endif
