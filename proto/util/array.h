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

/* Returns the index of the first of the `n` elements of `v` in which the string `member` equals
 * `key`, or `n` if there is none. `member` is written with its operator: `.name` or `->name`. The
 * arguments are evaluated more than once. */
#define ARRAY_INDEX_OF(v, n, member, key) ARRAY_INDEX_BY(strcmp, v, n, member, key)
#define ARRAY_HAS(v, n, member, key) (ARRAY_INDEX_OF(v, n, member, key) < (n))
/* The same with another comparison, such as strcasecmp. */
#define ARRAY_HAS_BY(compare, v, n, member, key) (ARRAY_INDEX_BY(compare, v, n, member, key) < (n))
#define ARRAY_INDEX_BY(compare, v, n, member, key) \
    __extension__({ \
        size_t index_ = 0; \
        while (index_ < (n) && compare((v)[index_] member, key) != 0) { \
            index_++; \
        } \
        index_; \
    })

#endif
